//! Checks the rules of docs/ARCHITECTURE.md that can be checked automatically.

use std::{
    fs,
    path::{Path, PathBuf},
};

use regex::Regex;
use testing::{
    kafka::{NEWEST_VERSION, RELEASE},
    repository, samples,
};

/// A row of the table of modules in src/README.md.
struct Module {
    name: String,
    /// Whether the same inputs always lead to the same outputs.
    is_pure: bool,
    may_import: Vec<String>,
}

/// Every module may use these.
const FOR_ALL: [&str; 3] = ["installation", "time", "words"];

/// The crates that make every decision.
const CORE: [&str; 6] = [
    "base",
    "protocol",
    "security",
    "raft",
    "metadata",
    "controller",
];
/// The crates whose modules are in the table.
const IN_TABLE: [&str; 2] = ["node", "tools"];

/// What the table may name besides its rows, each with the path by which code names it.
const OUTSIDE_TABLE: [(&str, &str); 13] = [
    ("time", "kraftd_base::time"),
    ("words", "kraftd_base::words"),
    ("meters", "kraftd_base::meters"),
    ("stopping", "kraftd_base::stopping"),
    ("properties", "kraftd_base::properties"),
    ("keys", "kraftd_base::keys"),
    ("protocol", "kraftd_protocol"),
    ("security", "kraftd_security"),
    ("stored", "kraftd_raft::stored"),
    ("raft", "kraftd_raft"),
    ("metadata", "kraftd_metadata"),
    ("controller", "kraftd_controller"),
    ("x509", "x509"),
];

/// Files and folders outside of the pure modules that are pure, too.
const PURE_FILES: [&str; 3] = ["/log/recovery.rs", "/log/loss.rs", "/zookeeper/convert/"];

fn modules() -> Vec<Module> {
    let page = fs::read_to_string(repository("src/README.md")).expect("a readable page");
    let (_, below) = page
        .split_once("| module | content | uses |")
        .expect("the table");
    let mut modules: Vec<Module> = Vec::new();
    for row in below
        .lines()
        .skip(2)
        .take_while(|line| line.starts_with('|'))
    {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let outside = OUTSIDE_TABLE.iter().map(|(name, _)| name.to_string());
        let above = outside.chain(modules.iter().map(|module| module.name.clone()));
        let may_import: Vec<String> = match cells[3] {
            "–" => Vec::new(),
            list => list.split(", ").map(str::to_owned).collect(),
        };
        for name in &may_import {
            assert!(
                above.clone().any(|it| it == *name),
                "{name} is not above {row}"
            );
        }
        modules.push(Module {
            name: cells[1].split('`').nth(1).expect("a name").to_owned(),
            is_pure: cells[1].ends_with("(pure)"),
            may_import,
        });
    }
    modules
}

/// Code that would make the core depend on I/O, time or chance.
const IMPURE: &[&str] = &[
    "tokio",
    "std::fs",
    "std::net",
    "std::thread",
    "std::env",
    "std::process",
    "Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
    "rand::rng",
    "thread_rng",
    "SysRng",
    "make_rng",
];

/// Marks of unfinished work, and shortcuts that could panic in production.
const UNFINISHED: &[&str] = &[
    "TODO",
    "FIXME",
    "XXX",
    "todo!",
    "unimplemented!",
    ".unwrap()",
];

/// These macros panic if standard output cannot be written to. The functions in `console.rs` do not.
const PANICKING_PRINTS: &[&str] = &["println!", "print!(", "dbg!"];

/// Longer files must be split.
const MAX_LINES: usize = 800;

struct Source {
    path: PathBuf,
    /// The folder of its crate.
    folder: String,
    /// The first component below that folder, without `.rs`.
    module: String,
    /// The code without comments and without its unit tests.
    code: String,
    text: String,
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    collect(&root, &mut files);
    assert!(
        files.len() > 5,
        "the sources were not found below {}",
        root.display()
    );
    files
        .into_iter()
        .map(|path| {
            let text = fs::read_to_string(&path).expect("a readable source file");
            let below = path.strip_prefix(&root).expect("a path below src");
            let mut parts = below
                .iter()
                .map(|it| it.to_string_lossy().trim_end_matches(".rs").to_owned());
            let [folder, module] = [(); 2].map(|()| parts.next().unwrap_or_default());
            let product = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
            let code = product
                .lines()
                .map(|line| line.split("//").next().unwrap_or_default())
                .collect::<Vec<_>>()
                .join("\n");
            Source {
                path,
                folder,
                module,
                code,
                text,
            }
        })
        .collect()
}

fn collect(dir: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).expect("a readable folder") {
        let path = entry.expect("a folder entry").path();
        match path.is_dir() {
            true => collect(&path, files),
            false if path.extension().is_some_and(|ending| ending == "rs") => files.push(path),
            false => {}
        }
    }
}

/// Reports all violations at once, so that one run shows everything that must be fixed.
fn assert_none(rule: &str, breaches: Vec<String>) {
    assert!(breaches.is_empty(), "{rule}:\n  {}", breaches.join("\n  "));
}

/// Returns every line of the code and the full path of every import, with line numbers.
fn named(code: &str) -> Vec<(usize, String)> {
    let (mut found, mut at) = (Vec::new(), 0);
    for (number, line) in (1..).zip(code.lines()) {
        found.push((number, line.to_owned()));
        if let Some((visibility, _)) = line.trim_start().split_once("use ")
            && (visibility.is_empty() || visibility.starts_with("pub") && visibility.ends_with(' '))
        {
            let statement = code[at..].split(';').next().unwrap_or_default();
            let (_, tree) = statement.split_once("use ").expect("on this line");
            let mut paths = Vec::new();
            expand("", tree, &mut paths);
            found.extend(paths.into_iter().map(|path| (number, path)));
        }
        at += line.len() + 1;
    }
    found
}

/// Adds the full paths of a `use` tree to `paths`.
fn expand(prefix: &str, tree: &str, paths: &mut Vec<String>) {
    let Some((head, branches)) = tree.split_once('{') else {
        if !tree.trim().is_empty() {
            paths.push(format!("{prefix}{}", tree.trim()));
        }
        return;
    };
    let prefix = format!("{prefix}{}", head.trim());
    let (branches, _) = branches.rsplit_once('}').expect("a tree that is closed");
    let mut depth = 0;
    let between = |letter| {
        match letter {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        letter == ',' && depth == 0
    };
    branches
        .split(between)
        .for_each(|branch| expand(&prefix, branch, paths));
}

/// Whether a line or a path uses one of our modules.
fn names(line: &str, module: &str) -> bool {
    let paths = match OUTSIDE_TABLE.iter().find(|(name, _)| *name == module) {
        Some((_, path)) => vec![path.to_string()],
        None => vec![format!("crate::{module}"), format!("kraftd_node::{module}")],
    };
    // The log may use the stored values without the rest of their crate.
    let is_longer = |rest: &str| {
        rest.starts_with(|next: char| next.is_alphanumeric() || next == '_')
            || module == "raft" && rest.starts_with("::stored")
    };
    let mut after = paths
        .iter()
        .flat_map(|path| line.split(path.as_str()).skip(1));
    after.any(|rest| !is_longer(rest))
}

#[test]
fn nested_imports_are_expanded() {
    let code = "use std::fmt;\nuse crate::{\n    log::{Log, engine::{self, EngineLog}}, raft,\n};\nfn f() {}";
    let paths: Vec<_> = named(code)
        .into_iter()
        .filter(|(_, path)| !code.lines().any(|line| line == path))
        .collect();
    let at = |number, path: &str| (number, path.to_owned());
    assert_eq!(
        paths,
        [
            at(1, "std::fmt"),
            at(2, "crate::log::Log"),
            at(2, "crate::log::engine::self"),
            at(2, "crate::log::engine::EngineLog"),
            at(2, "crate::raft"),
        ]
    );
    assert!(names("kraftd_raft::Raft", "raft") && names("x(crate::log::Log)", "log"));
    assert!(names("kraftd_node::log", "log") && names("kraftd_raft::stored::Origin", "stored"));
    assert!(!names("crate::logs::Log", "log") && !names("kraftd_raft::stored::Origin", "raft"));
}

#[test]
fn modules_import_only_what_the_table_allows() {
    let modules = modules();
    let mut breaches = Vec::new();
    let rows = modules.iter().map(|module| module.name.as_str());
    let all = Vec::from_iter(rows.chain(OUTSIDE_TABLE.map(|(name, _)| name)));
    let is_in_table = |it: &Source| IN_TABLE.contains(&it.folder.as_str()) && it.module != "lib";
    for source in sources().into_iter().filter(is_in_table) {
        let path = source.path.display();
        let Some(own) = modules.iter().find(|module| module.name == source.module) else {
            breaches.push(format!("{path}: module not in the table"));
            continue;
        };
        let is_allowed = |other: &str| {
            other == own.name
                || own.may_import.iter().any(|it| it == other)
                || FOR_ALL.contains(&other)
        };
        for (number, line) in named(&source.code) {
            for other in &all {
                if names(&line, other) && !is_allowed(other) {
                    breaches.push(format!(
                        "{path}:{number}: {} must not name {other}",
                        own.name
                    ));
                }
            }
        }
    }
    assert_none("dependencies point one way (src/README.md)", breaches);
}

/// Cargo cannot check these arrows, because they begin or end inside a crate.
#[test]
fn the_core_uses_only_the_parts_of_base_that_it_needs() {
    let mut breaches = Vec::new();
    let sources = sources().into_iter();
    for source in sources.filter(|it| CORE.contains(&it.folder.as_str())) {
        let may_use: &[&str] = match source.folder.as_str() {
            "security" | "metadata" => &["keys"],
            "controller" => &["keys", "meters"],
            _ => &[],
        };
        let is_allowed = |part: &str| {
            FOR_ALL.contains(&part) || may_use.contains(&part) || source.module == part
        };
        let forbidden = OUTSIDE_TABLE
            .iter()
            .filter(|(part, path)| path.starts_with("kraftd_base") && !is_allowed(part));
        for (number, line) in named(&source.code) {
            let line = match source.folder.as_str() {
                "base" => line.replace("crate::", "kraftd_base::"),
                _ => line,
            };
            let uses_raft = source.module == "stored"
                && line.contains("crate::")
                && !line.contains("crate::stored");
            if uses_raft || forbidden.clone().any(|(part, _)| names(&line, part)) {
                breaches.push(format!("{}:{number}: {line}", source.path.display()));
            }
        }
    }
    assert_none(
        "dependencies point one way (docs/ARCHITECTURE.md)",
        breaches,
    );
}

/// Both would hide from readers and tools which crate owns a file or a name.
#[test]
fn no_module_has_a_path_attribute_or_a_glob_export() {
    let mut breaches = Vec::new();
    for source in sources() {
        let statements = source.code.split("pub use ").skip(1);
        let mut exports = statements.filter_map(|rest| rest.split(';').next());
        if source.code.contains("#[path") || exports.any(|it| it.contains('*')) {
            breaches.push(source.path.display().to_string());
        }
    }
    assert_none("a folder is a crate, and names its exports", breaches);
}

#[test]
fn no_code_uses_printing_macros_that_panic() {
    let mut breaches = Vec::new();
    for source in sources() {
        for (number, line) in (1..).zip(source.code.lines()) {
            for word in PANICKING_PRINTS.iter().filter(|word| line.contains(**word)) {
                breaches.push(format!("{}:{number}: {word}", source.path.display()));
            }
        }
    }
    assert_none("what is said goes by way of console.rs", breaches);
}

#[test]
fn the_core_has_no_io_clock_or_randomness() {
    let mut breaches = Vec::new();
    let modules = modules();
    let is_pure = |source: &&Source| {
        let mut pure = modules.iter().filter(|module| module.is_pure);
        CORE.contains(&source.folder.as_str())
            || pure.any(|module| module.name == source.module)
            || PURE_FILES
                .iter()
                .any(|file| source.path.to_string_lossy().contains(file))
    };
    let sources = sources();
    assert!(
        sources.iter().filter(is_pure).count() > 100,
        "the table marks no modules as pure"
    );
    for source in sources.iter().filter(is_pure) {
        for (number, line) in named(&source.code) {
            for word in IMPURE.iter().filter(|word| line.contains(**word)) {
                breaches.push(format!("{}:{number}: {word}", source.path.display()));
            }
        }
    }
    assert_none(
        "no IO, clock, chance or unordered map in the core",
        breaches,
    );
}

/// The server and the tests must not differ in how they perform the effects of the core. Otherwise a test could pass
/// on behaviour that no server has.
#[test]
fn only_the_driver_performs_effects() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for folder in ["src", "tests", "benches", "fuzz/fuzz_targets"] {
        collect(&root.join(folder), &mut files);
    }
    let of_core = ["src/raft", "src/controller"].map(|folder| root.join(folder));
    files.retain(|path| !of_core.iter().any(|folder| path.starts_with(folder)));
    // In two parts, because this file is searched, too.
    let variant = concat!("Effect", "::");
    let names_variant = |path: &PathBuf| {
        let text = fs::read_to_string(path).expect("a readable source file");
        let mut code = text.lines().filter_map(|line| line.split("//").next());
        code.any(|line| line.contains(variant))
    };
    files.retain(names_variant);
    assert_eq!(files, [root.join("src/node/driver/effects.rs")]);
}

#[test]
fn no_code_is_unfinished_or_panics() {
    let mut breaches = Vec::new();
    for source in sources() {
        for (number, line) in source.code.lines().enumerate() {
            for word in UNFINISHED.iter().filter(|word| line.contains(**word)) {
                breaches.push(format!("{}:{}: {word}", source.path.display(), number + 1));
            }
        }
    }
    assert_none("no unfinished or panicking code outside tests", breaches);
}

#[test]
fn files_begin_with_a_summary_and_are_not_too_long() {
    let mut breaches = Vec::new();
    for source in sources() {
        let name = source.path.display();
        if !source.text.starts_with("//!") {
            breaches.push(format!("{name}: does not open with its purpose (//!)"));
        }
        let lines = source.text.lines().count();
        if lines > MAX_LINES {
            breaches.push(format!("{name}: {lines} lines, at most {MAX_LINES}"));
        }
    }
    assert_none("files a reader can finish", breaches);
}

/// Returns all pages of the repository.
fn pages() -> Vec<PathBuf> {
    let pages = samples::pages().into_iter().map(|it| samples::path(&it));
    let others = [
        "README.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "src/README.md",
        "tests/BUG-BANK.md",
        "tests/DEVIATIONS.md",
        "tests/FAULTS.md",
        "tests/SUITES.md",
        "tests/TWINS.md",
    ];
    pages.chain(others.map(repository)).collect()
}

/// Whether a page has a heading that a link can name by this anchor.
fn has_heading(page: &Path, anchor: &str) -> bool {
    let text = fs::read_to_string(page).expect("a readable page");
    let mut headings = text.lines().filter(|line| line.starts_with('#'));
    headings.any(|heading| anchor_of(heading.trim_start_matches('#')) == anchor)
}

fn anchor_of(heading: &str) -> String {
    let mut words = heading.trim().to_lowercase();
    words.retain(|letter| letter.is_alphanumeric() || " -_".contains(letter));
    words.replace(' ', "-")
}

#[test]
fn every_link_in_the_docs_leads_to_a_file() {
    let mut breaches = Vec::new();
    for page in pages() {
        let text = fs::read_to_string(&page).expect("a readable page");
        let links = text.split("](").skip(1);
        let links = links.filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            if !target.exists() || !(anchor.is_empty() || has_heading(&target, anchor)) {
                breaches.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert_none("links lead somewhere", breaches);
}

/// Messages name sections, and comments name pages.
#[test]
fn the_code_names_only_pages_and_sections_that_exist() {
    let mut files = Vec::new();
    for folder in ["src", "tests", "benches"] {
        collect(&repository(folder), &mut files);
    }
    let others = ["charts/kraftd/alerts.yml", "examples/containers/Dockerfile"];
    files.extend(others.map(repository));
    let link = Regex::new(r"\b((?:docs|tests)/[A-Z-]+\.md)(?:#([a-z0-9-]+))?").expect("a pattern");
    // A call of `installation::section`, or a text in which the folder is filled in later.
    let section = r#"(?:section\(\s*|\\)"(.+?)(?:",\s*"|\\" in \{manual})([A-Z-]+\.md)"#;
    let section = Regex::new(section).expect("a pattern");

    let mut breaches = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("a readable file");
        let with_folders = text.replace("{manual}", "docs/");
        let links = link.captures_iter(&with_folders).map(|it| {
            let anchor = it.get(2).map(|anchor| anchor.as_str().to_owned());
            (repository(&it[1]), anchor)
        });
        let sections = section
            .captures_iter(&text)
            .map(|it| (samples::path(&it[2]), Some(anchor_of(&it[1]))));
        for (page, anchor) in links.chain(sections) {
            if !page.exists() || anchor.as_ref().is_some_and(|it| !has_heading(&page, it)) {
                breaches.push(format!("{}: {} {anchor:?}", file.display(), page.display()));
            }
        }
    }
    assert_none("the code leads to the manual", breaches);
}

#[test]
fn the_docs_list_each_of_our_tagged_fields() {
    let code = fs::read_to_string(repository("src/protocol/own_tags.rs")).expect("the list");
    let page = fs::read_to_string(samples::path("APIS.md")).expect("a readable page");
    let constants = code.lines().filter_map(|line| line.split_once(": u32 = "));
    let declared = Vec::from_iter(constants.map(|(_, tag)| tag.replace(['_', ';'], "")));
    let (_, table) = page.split_once("| tag |").expect("the table");
    let rows = table.lines().skip(2).take_while(|it| it.starts_with('|'));
    let listed = Vec::from_iter(rows.filter_map(|row| row.split(' ').nth(1)));
    assert_eq!(declared, listed);
}

/// Returns the places in `files` whose line `is_wrong`. This file is left out, because it names what is wrong.
fn lines_where(files: Vec<PathBuf>, is_wrong: impl Fn(&str) -> bool) -> Vec<String> {
    let mut places = Vec::new();
    for file in files.iter().filter(|file| !file.ends_with(file!())) {
        let text = fs::read_to_string(file).expect("a readable file");
        let wrong = (1..).zip(text.lines()).filter(|(_, line)| is_wrong(line));
        places.extend(wrong.map(|(number, _)| format!("{}:{number}", file.display())));
    }
    places
}

/// rustfmt does not wrap comments.
#[test]
fn comments_have_at_most_120_columns() {
    let mut files = Vec::new();
    for folder in ["src", "tests", "benches", "fuzz/fuzz_targets"] {
        collect(&repository(folder), &mut files);
    }
    let is_wide = |line: &str| line.trim_start().starts_with("//") && line.chars().count() > 120;
    assert_none("comments fit on a screen", lines_where(files, is_wide));
}

/// A second mention would stay behind when the release is raised.
#[test]
fn the_release_of_kafka_is_named_once() {
    let mut files = vec![repository("tests/support/kafka-jars/pom.xml")];
    for folder in ["src", "tests", "benches"] {
        collect(&repository(folder), &mut files);
    }
    let scripts = fs::read_dir(repository("scripts")).expect("a readable folder");
    let scripts = scripts.map(|entry| entry.expect("a folder entry").path());
    files.extend(scripts.filter(|path| path.is_file()));
    let names_it = |line: &str| line.contains(RELEASE) && !line.contains("const KAFKA_RELEASE");
    assert_none("use KAFKA_RELEASE", lines_where(files, names_it));

    let readme = fs::read_to_string(repository("README.md")).expect("a readable page");
    for newest in [RELEASE, NEWEST_VERSION] {
        assert!(readme.contains(newest), "the README does not name {newest}");
    }
}

/// The chart takes the tag of the image from it.
#[test]
fn the_chart_has_the_version_of_the_program() {
    let chart = fs::read_to_string(repository("charts/kraftd/Chart.yaml")).expect("the chart");
    for key in ["version", "appVersion"] {
        let line = format!("{key}: {}", env!("CARGO_PKG_VERSION"));
        assert!(chart.lines().any(|it| it == line), "{line} is missing");
    }
}

#[test]
fn no_test_command_names_another_profile() {
    let mut files = pages();
    collect(&repository("tests"), &mut files);
    let breaches = lines_where(files, |line| {
        let command = line.split_once("cargo test").map_or("", |(_, rest)| rest);
        command.contains("--release") || command.contains("--profile")
    });
    assert_none("another profile compiles everything again", breaches);
}

#[test]
fn tests_start_and_await_processes_through_the_shared_functions() {
    let mut files = Vec::new();
    collect(&repository("tests"), &mut files);
    let own = ["support/src/process/mod.rs", "support/src/limit.rs"];
    files.retain(|file| !own.iter().any(|own| file.ends_with(own)));
    let plain = [" Command::new(", "::Command::new(", ".wait()", ".output()"];
    let breaches = lines_where(files, |line| {
        plain.iter().any(|call| line.contains(call))
            || line.contains(".wait_with_output()") && !line.contains("in_time(")
    });
    assert_none(
        "use `new_command`, `wait_in_time` and `output_in_time`",
        breaches,
    );
}

#[test]
fn tests_create_namespaces_through_the_shared_function() {
    let mut files = Vec::new();
    collect(&repository("tests"), &mut files);
    // Hosts get further namespaces inside those of the shared function.
    let own = ["support/src/namespaces.rs", "java/hosts.rs"];
    files.retain(|file| !own.iter().any(|own| file.ends_with(own)));
    let breaches = lines_where(files, |line| line.contains("unshare"));
    assert_none("use `testing::namespaces`", breaches);
}

/// The test commands run the unit tests of the default members.
#[test]
fn every_crate_is_a_default_member() {
    let manifest = fs::read_to_string(repository("Cargo.toml")).expect("the manifest");
    let (_, rest) = manifest.split_once("default-members = [").expect("a list");
    let (members, _) = rest.split_once(']').expect("its end");
    let mut missing = Vec::new();
    for parent in ["src", "tests"] {
        for folder in fs::read_dir(repository(parent))
            .expect("a folder")
            .flatten()
        {
            let name = format!("\"{parent}/{}\"", folder.file_name().display());
            if folder.path().join("Cargo.toml").exists() && !members.contains(&name) {
                missing.push(name);
            }
        }
    }
    assert_none("plain `cargo test` runs all unit tests", missing);
}

/// If a repository has several packages with programs, `cargo install --git URL` asks which one to install.
#[test]
fn the_repository_has_one_package() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let ignored = fs::read_to_string(root.join(".gitignore")).expect("a list");
    let folders = fs::read_dir(root).expect("our folder").flatten();
    let others = folders.filter(|folder| folder.path().join("Cargo.toml").exists());
    let paths = others.map(|folder| format!("/{}/Cargo.toml", folder.file_name().display()));
    let packages = paths.filter(|path| !ignored.lines().any(|line| line == path));
    assert_none("packages beside ours", packages.collect());
}
