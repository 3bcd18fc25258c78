//! The tests of the core run without Java, so they read its answers from files. This asks Kafka the same questions
//! again. With `UPDATE=1`, it writes the new answers into the files.

use std::fs;

use testing::{cluster::SMALL_JVM, repository, samples::is_updating};

use crate::{
    kafka::{self, RELEASE},
    process::run_to_end,
};

#[test]
fn the_recorded_answers_are_those_of_the_release() {
    let recorder = repository("tests/java/oracles/Recorder.java");
    let options = [SMALL_JVM, &["-Dfile.encoding=UTF-8"]].concat();
    for entry in fs::read_dir(repository("tests/core/metadata/data")).expect("a folder") {
        let file = entry.expect("a file").path();
        let mut command = kafka::jvm(RELEASE, &options, &recorder.to_string_lossy());
        command.arg(&file);
        let answers = run_to_end("Recorder.java", command);
        if is_updating() {
            fs::write(&file, &answers).expect("writes");
        }
        assert!(
            answers == fs::read_to_string(&file).expect("reads"),
            "Kafka {RELEASE} answers differently. Run this test with UPDATE=1, and read \
             `git diff {}`.",
            file.display()
        );
    }
}
