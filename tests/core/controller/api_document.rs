//! docs/APIS.md is generated from the table of APIs.

use std::{collections::BTreeMap, fs};

use kraftd::controller::apis::APIS;

#[test]
fn the_docs_have_the_current_table_of_apis() {
    let path = testing::repository("docs/APIS.md");
    let document = fs::read_to_string(&path).expect("docs/APIS.md");
    let mark = "<!-- generated: apis -->\n";
    let (before, rest) = document.split_once(mark).expect("the mark of the table");
    let (_, after) = rest.split_once("<!-- end -->").expect("its end");
    let expected = format!("{before}{mark}{}<!-- end -->{after}", table());
    let updates = std::env::var_os("UPDATE").is_some();
    if updates {
        fs::write(&path, &expected).expect("writes the document");
    }
    assert!(
        document == expected || updates,
        "docs/APIS.md differs from src/controller/apis.rs: regenerate it with UPDATE=1 cargo test --test core api_document"
    );
}

fn table() -> String {
    let mut text = "| permission | APIs and their versions |\n|---|---|\n".to_owned();
    let mut rows: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for api in APIS {
        let (first, last) = (api.versions.start(), api.versions.end());
        let versions = match first == last {
            true => first.to_string(),
            false => format!("{first}–{last}"),
        };
        let mark = if api.forwardable { "†" } else { "" };
        let row = rows.entry(api.permission.to_string()).or_default();
        row.push(format!("{}{mark} {versions}", api.key.name()));
    }
    for (permission, apis) in rows {
        text += &format!("| {permission} | {} |\n", apis.join(", "));
    }
    text
}
