//! Directories that kraftd gives back to Java, and the commands for both directions.

use super::*;

#[test]
fn exported_files_equal_those_of_java() {
    let (log, id) = (log(), snapshot_id(5, 1));
    let java = Java::new(&[
        (FIRST, bytes(&log)),
        (&format!("{id}.checkpoint"), snapshot(header())),
    ]);
    let imported = start(java.path()).expect("starts");
    let exported = export(java.path()).expect("exports");
    let Exported::Done {
        start: begin,
        end,
        kept,
        new_directory_id: None,
    } = exported
    else {
        panic!("{exported:?}");
    };
    assert_eq!((begin, end), (id, Offset(10)));
    assert_eq!(
        kept,
        fs::canonicalize(java.beside(".from-kraftd.1")).expect("is kept")
    );
    let found = files(&java.log());
    let expected = [
        ("00000000000000000005.log", bytes(&log[5..])),
        (
            "00000000000000000005-0000000001.checkpoint",
            snapshot(header()),
        ),
        ("leader-epoch-checkpoint", b"0\n2\n1 5\n2 6\n".to_vec()),
        (
            "quorum-state",
            VOTE.replace(r#"{"voterId":1},{"voterId":2}"#, "").into(),
        ),
    ];
    let expected = expected.map(|(name, content)| (PathBuf::from(name), content));
    assert_eq!(found, BTreeMap::from(expected));
    assert!(matches!(export(java.path()), Ok(Exported::Already)));
    // Java goes on with it, and kraftd takes over what is new.
    let more = [bytes(&log[5..]), bytes(&[batch(Offset(10), 7, 9)])].concat();
    java.write("00000000000000000005.log", more);
    java.write(
        "quorum-state",
        VOTE.replace("\"leaderEpoch\":3", "\"leaderEpoch\":8"),
    );
    let (recovered, batches) = start(java.path()).expect("starts");
    assert_eq!(
        (recovered.quorum_state.epoch, recovered.end),
        (Epoch(8), Offset(11))
    );
    assert!(batches.starts_with(&imported.1) && batches.len() == imported.1.len() + 1);
    assert!(java.beside(".from-java.2").exists() && java.beside(".from-kraftd.1").exists());
}

#[test]
fn a_candidate_is_exported_into_the_next_epoch() {
    let java = Java::whole();
    let own_vote = format!("\"votedId\":{NODE}");
    java.write("quorum-state", VOTE.replace("\"votedId\":2", &own_vote));
    start(java.path()).expect("starts");
    export(java.path()).expect("exports");
    let state = fs::read_to_string(java.log().join("quorum-state")).expect("a file");
    assert!(state.contains(r#""leaderEpoch":4,"votedId":-1"#), "{state}");
}

#[test]
fn an_interrupted_export_loses_nothing() {
    let java = Java::whole();
    start(java.path()).expect("starts");
    // Before the exchange.
    fs::create_dir(java.beside(".export")).expect("creates");
    fs::write(java.beside(".export").join(FIRST), "a part").expect("writes");
    assert_eq!(start(java.path()).expect("starts").1, log());
    assert!(!java.beside(".export").exists());
    // After it.
    export(java.path()).expect("exports");
    fs::rename(java.beside(".from-kraftd.1"), java.beside(".export")).expect("moves");
    assert!(matches!(export(java.path()), Ok(Exported::Already)));
    assert!(!java.beside(".export").exists() && java.beside(".from-kraftd.1").exists());
    assert_eq!(start(java.path()).expect("starts").1, log());
}

#[test]
fn only_a_voter_that_may_vote_is_exported() {
    let java = Java::whole();
    fs::remove_file(java.log().join("quorum-state")).expect("removes");
    start(java.path()).expect("starts");
    let before = files(&java.log());
    let error = export(java.path()).expect_err("is refused").to_string();
    assert!(
        error.contains("must not vote now, but a Java controller would"),
        "{error}"
    );
    assert_eq!(files(&java.log()), before);
}

#[test]
fn a_directory_without_records_is_given_to_java() {
    let empty = tempfile::tempdir().expect("a folder");
    assert!(matches!(export(empty.path()), Ok(Exported::Nothing)));
    start(empty.path()).expect("starts");
    assert!(matches!(
        export(empty.path()),
        Ok(Exported::Done { end: Offset(0), .. })
    ));
    assert!(matches!(export(empty.path()), Ok(Exported::Already)));
    start(empty.path()).expect("starts");
}

/// Runs kraftd on the file of the node. Returns whether it succeeded, and what it printed.
fn kraftd(words: &[&str], file: &Path) -> (bool, String) {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    let output = command
        .args(words)
        .arg(file)
        .output_in_time()
        .expect("kraftd runs");
    let printed = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&printed).into_owned(),
    )
}

#[test]
fn the_commands_support_directories_of_java() {
    let java = Java::whole();
    let shown = java.path().display();
    let properties = |roles: &str, listeners: &str| {
        format!(
            "process.roles={roles}\nnode.id=1\ncontroller.quorum.voters=1@localhost:9,2@localhost:19\n\
             controller.listener.names=CONTROLLER\nlisteners={listeners}\nlog.dirs={shown}\n"
        )
    };
    let file = java.path().join("controller.properties");
    fs::write(&file, properties("controller", "CONTROLLER://localhost:9")).expect("writes");
    let meta = format!(
        "version=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qk\nnode.id=1\ndirectory.id={DIRECTORY}\n"
    );
    fs::write(java.path().join("meta.properties"), meta).expect("writes");
    let (_, printed) = kraftd(&["check"], &file);
    let expected = format!(
        "warning: {shown}/{LOG} has the log of a Java controller (offsets 0 to 10, epoch 3). A start of kraftd takes it over"
    );
    assert!(printed.contains(&expected), "{printed}");
    let (has_dumped, of_java) = kraftd(&["dump"], java.path());
    assert!(
        has_dumped && of_java.contains("baseOffset: 9 lastOffset: 9"),
        "{of_java}"
    );
    let (is_done, printed) = kraftd(&["storage", "export", "-c"], &file);
    assert!(
        is_done && printed.contains("already has the log of a Java controller"),
        "{printed}"
    );
    start(java.path()).expect("starts");
    assert_eq!(kraftd(&["dump"], java.path()), (true, of_java));
    let (is_done, printed) = kraftd(&["storage", "export", "-c"], &file);
    assert!(
        is_done && printed.contains("exported offsets 0 to 10 for a Java controller"),
        "{printed}"
    );
    assert!(java.log().join(FIRST).is_file());
    let both = "PLAINTEXT://localhost:8,CONTROLLER://localhost:9";
    fs::write(&file, properties("broker,controller", both)).expect("writes");
    let of_broker = java.path().join("broker");
    fs::create_dir(&of_broker).expect("creates");
    fs::write(
        of_broker.join("meta.properties"),
        "version=1\ncluster.id=a\nnode.id=101",
    )
    .expect("writes");
    let (is_done, printed) = kraftd(&["storage", "export", "-c"], &file);
    assert!(!is_done && printed.contains("has both roles"), "{printed}");
}
