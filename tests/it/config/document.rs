//! docs/CONFIGURATION.md is generated from the table of keys, and documents every environment variable.

use std::{fs, path::Path};

use kraftd::keys::broker_keys::{BROKER_KEYS, BrokerKey, Usage};

/// The generated tables in the document, by their markers.
const TABLES: &[(&str, Usage)] = &[
    ("controller", Usage::Controller),
    ("java class", Usage::JavaClass),
    ("java security", Usage::JavaSecurity),
    ("unserved", Usage::Unserved),
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn the_docs_have_the_current_table_of_keys() {
    let path = root().join("docs/CONFIGURATION.md");
    let document = fs::read_to_string(&path).expect("docs/CONFIGURATION.md");
    let mut expected = document.clone();
    for (mark, usage) in TABLES {
        let mark = format!("<!-- generated: {mark} -->\n");
        let (before, rest) = expected.split_once(&mark).expect("the mark of a table");
        let (_, after) = rest.split_once("<!-- end -->").expect("its end");
        expected = format!("{before}{mark}{}<!-- end -->{after}", table(*usage));
    }
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, &expected).expect("writes the document");
    }
    assert!(
        document == expected || std::env::var_os("UPDATE").is_some(),
        "docs/CONFIGURATION.md is not what the table of keys says: UPDATE=1 cargo test --test it \
         config::document writes it anew"
    );
}

/// Kafka's docs explain its keys. So a key gets an item of its own only if it concerns the quorum, or if kraftd treats
/// it in its own way.
fn table(usage: Usage) -> String {
    const OF_QUORUM: [&str; 4] = [
        "broker.session.",
        "controller.quorum.",
        "leader.",
        "metadata.",
    ];
    let keys = BROKER_KEYS.iter().filter(|it| it.usage == usage);
    let (explained, others): (Vec<&BrokerKey>, _) = keys.partition(|BrokerKey { key, .. }| {
        OF_QUORUM.iter().any(|it| key.name.starts_with(it)) || key.documentation.contains("kraftd")
    });
    let mut text = String::new();
    for BrokerKey { key, .. } in explained {
        text += &format!("- `{}`: {}\n", key.name, key.documentation);
    }

    // Neighbours with the same prefix share a line, and so do all keys whose prefix is rare.
    let prefix = |it: &BrokerKey| {
        let parts = if it.key.name.starts_with("group.") {
            2
        } else {
            1
        };
        Vec::from_iter(it.key.name.split('.').take(parts))
    };
    let (mut groups, rare): (Vec<_>, Vec<_>) = others
        .chunk_by(|one, next| prefix(one) == prefix(next))
        .partition(|group| group.len() > 3);
    let rare = rare.concat();
    groups.push(&rare);
    for group in groups {
        let names = Vec::from_iter(group.iter().map(|it| format!("`{}`", it.key.name)));
        text += &format!("- {}\n", names.join(", "));
    }
    text
}

/// Documented variables without the prefix of kraftd or Kafka.
const OTHERS: &[&str] = &["LOG_DIR", "SIGNAL"];

/// The document has every environment variable that the code mentions.
#[test]
fn every_environment_variable_is_documented() {
    let document = fs::read_to_string(root().join("docs/CONFIGURATION.md")).expect("the document");
    let is_variable = |text: &&str| {
        let ours = ["KRAFTD_", "KAFKA_"].iter().any(|prefix| {
            text.strip_prefix(prefix)
                .is_some_and(|rest| !rest.is_empty())
        });
        let is_name = text
            .bytes()
            .all(|letter| letter.is_ascii_uppercase() || letter.is_ascii_digit() || letter == b'_');
        OTHERS.contains(text) || ours && is_name
    };
    let mut found = 0;
    for source in sources(&root().join("src")) {
        let code = fs::read_to_string(&source).expect("a source file");
        for name in code.split('"').filter(is_variable) {
            let source = source.display();
            assert!(
                document.contains(name),
                "{source} has {name}, which docs/CONFIGURATION.md does not tell"
            );
            found += 1;
        }
    }
    assert!(
        found > 10,
        "only {found} variables were found: are they written otherwise now?"
    );
}

fn sources(dir: &Path) -> Vec<std::path::PathBuf> {
    let entries = fs::read_dir(dir).expect("a folder of sources");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let below = paths.map(|path| match path.is_dir() {
        true => sources(&path),
        false => vec![path],
    });
    below.flatten().collect()
}
