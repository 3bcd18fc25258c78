//! `kraftd adopt` and `--undo` are killed at one of their syncs, while the other voters run. Either command must then
//! finish.

use std::{fs, path::PathBuf, process::Output};

use kraftd::{
    log::{adopted::Adoption, lost_majority::Survivor, meta_properties},
    protocol::NodeId,
};
use serde_json::Value;
use testing::{limit::RunInTime, needs, process::new_command, seeds};

use crate::cli::{
    home::{fake_kafka, text, wait_until},
    recover::quorum::Quorum,
};

/// More than either command has. Four times as many seeds cover every case.
const SYNCS: u64 = 61;

/// Two running voters, and a stopped node with both roles and a log of Java.
struct MixedQuorum {
    quorum: Quorum,
    kafka: PathBuf,
}

#[test]
fn either_command_follows_an_interrupted_one() {
    needs!(Strace);
    let mixed = MixedQuorum::start();
    let mut interrupted = 0;
    for seed in seeds::to_run(12) {
        let (first_undoes, second_undoes, sync) = (
            seed & 1 == 1,
            seed & 2 == 2,
            (2 + seed / 4 * 11) % SYNCS + 1,
        );
        println!("seed {seed}: killed at sync {sync}");
        mixed.finish(!first_undoes);
        let kill = format!("--inject=fsync:signal=KILL:when={sync}");
        let first = mixed.run(
            &["strace", "--trace=fsync", "-o/dev/null", &kill],
            first_undoes,
            &[],
        );
        assert!(
            first.status.code().is_none_or(|code| code == 0),
            "{first:?}"
        );
        interrupted += u32::from(!first.status.success());
        mixed.finish(second_undoes);
    }
    assert!(interrupted > 0);
}

#[test]
fn a_check_says_in_json_why_the_node_must_not_stop() {
    let mut mixed = MixedQuorum::start();
    wait_until("a yes", || {
        mixed
            .run(&["env"], false, &["--check", "--json"])
            .status
            .success()
    });
    mixed.quorum.kill(1);
    let checked = mixed.run(&["env"], false, &["--check", "--json"]);
    let verdict: Value = serde_json::from_slice(&checked.stdout).expect("JSON");
    assert!(
        verdict["oneAtATime"] == true
            && verdict["isAdopted"] == false
            && verdict["controllerId"] == 101,
        "{verdict}"
    );
    assert!(
        !checked.status.success() && verdict["obstacle"].is_string(),
        "{checked:?}"
    );
}

#[test]
fn a_new_disk_takes_the_id_of_the_voter_at_its_address() {
    let mixed = MixedQuorum::start();
    assert!(
        mixed
            .run(&["env"], false, &["--id-offset=1000"])
            .status
            .success()
    );
    mixed.quorum.lose_disk(0);
    let adopted = mixed.run(&["env"], false, &[]);
    assert!(
        text(&adopted.stdout).contains("Added voter 1001."),
        "{adopted:?}"
    );
}

impl MixedQuorum {
    fn start() -> MixedQuorum {
        let mut quorum = Quorum::start_with(true, "controller.quorum.auto.join.enable=false\n");
        wait_until("a sound voter", || {
            Survivor::read(&quorum.data(0)).is_ok_and(|it| it.loss.is_none())
        });
        quorum.kill(0);
        let exported = quorum.kraftd(&["storage", "export", "-c"], 0, &[]);
        assert!(exported.status.success(), "{exported:?}");
        let file = fs::read_to_string(quorum.file(0)).expect("reads");
        let file = file
            .replace("roles=", "roles=broker,")
            .replace("listeners=", "listeners=PLAINTEXT://localhost:0,");
        fs::write(quorum.file(0), file).expect("writes");
        MixedQuorum {
            kafka: fake_kafka(
                quorum.cluster.folder(),
                testing::kafka::RELEASE,
                "#!/bin/sh\n",
            ),
            quorum,
        }
    }

    fn run(&self, wrapper: &[&str], undoes: bool, options: &[&str]) -> Output {
        let mut command = new_command(wrapper[0]);
        command
            .args(&wrapper[1..])
            .arg(testing::kraftd())
            .arg("adopt")
            .args(undoes.then_some("--undo"))
            .args(options);
        command
            .arg(self.quorum.file(0))
            .env("KAFKA_HOME", &self.kafka)
            .output_in_time()
            .expect("runs")
    }

    /// Runs a command, and checks that the directory is then that of the third voter.
    fn finish(&self, undoes: bool) {
        let done = self.run(&["env"], undoes, &[]);
        assert!(done.status.success(), "{done:?}");
        let dir = self.quorum.data(0);
        let note = Adoption::read(&dir).expect("reads");
        assert!(
            note.is_none_or(|it| it.check_finished(&dir, &dir).is_ok()) && self.quorum.has_value(0)
        );
        let own = meta_properties::read(&note.map_or(dir.clone(), |it| it.controller_dir(&dir)))
            .expect("reads")
            .expect("an identity");
        assert_eq!(own.node_id, NodeId(if undoes { 1 } else { 101 }));
        if let Some(note) = note {
            let of_broker = Survivor::read(&note.controller_dir(&dir).join("broker"));
            assert!(
                of_broker.is_ok_and(|it| it.has_records()),
                "the broker starts without metadata"
            );
        }
        wait_until("three voters", || {
            let voters = Survivor::read(&self.quorum.data(1))
                .ok()
                .and_then(|it| it.voters)
                .unwrap_or_default()
                .voters;
            voters.len() == 3
                && voters.iter().any(|it| {
                    (it.voter_id, Some(it.voter_directory_id)) == (own.node_id, own.directory_id)
                })
        });
    }
}
