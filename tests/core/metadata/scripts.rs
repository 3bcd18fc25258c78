//! Runs the scripts in `scripts/metadata`. They show the requests of brokers and clients, the controller's responses,
//! and the records that it writes. Each script covers one topic, and names the Kafka classes whose rules it follows.

use std::fs;

use crate::{metadata_world::World, script};

#[test]
fn metadata_scripts() {
    script::check("metadata", World::default, World::play);
}

/// The last cell of each row in the tables of differences from Kafka must name an existing script or test file.
#[test]
fn differences_from_kafka_are_shown_by_scripts() {
    let root = testing::repository("");
    let table = fs::read_to_string(root.join("tests/DEVIATIONS.md")).expect("the table");
    let has_tests = |block: &&str| {
        block
            .lines()
            .next()
            .is_some_and(|it| it.ends_with("| test |"))
    };
    let tables = table.split("\n\n").filter(has_tests);
    let rows: Vec<&str> = tables.flat_map(|table| table.lines().skip(2)).collect();
    assert!(rows.len() > 10, "{rows:?}");
    for row in rows {
        let cells = row.trim_end_matches('|').rsplit('|');
        let named: Vec<&str> = cells.take(1).flat_map(|cell| cell.split('`')).collect();
        let named = named.into_iter().skip(1).step_by(2);
        let paths = named.map(|name| match name.contains('/') {
            true => root.join(name),
            false => root.join(format!("tests/core/scripts/metadata/{name}.txt")),
        });
        let paths: Vec<_> = paths.collect();
        assert!(!paths.is_empty(), "no script shows: {row}");
        for path in paths {
            assert!(path.exists(), "{} is not there: {row}", path.display());
        }
    }
}
