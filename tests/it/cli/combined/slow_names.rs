//! Name lookups that take longer than a first try waits, as they do if a name server is down.

use std::{fs, process::Command};

use testing::{
    limit::{RunInTime, WaitInTime},
    needs,
};

use super::{CombinedNode, FILE};
use crate::cli::home::{CLUSTER_ID, START, text};

#[test]
fn a_blank_node_joins_and_reports_its_leader() {
    needs!(Strace);
    let (first, blank) = (CombinedNode::new(1), CombinedNode::new(2));
    for (node, voters) in [
        (&first, "--standalone"),
        (&blank, "--no-initial-controllers"),
    ] {
        node.write(&format!(
            "controller.quorum.voters=\ncontroller.quorum.bootstrap.servers=localhost:{}\n",
            first.port
        ));
        let format = [
            "bin/kafka-storage.sh",
            "format",
            "-t",
            CLUSTER_ID,
            voters,
            "-c",
            FILE,
        ];
        let formatted = node.typed(&format, None);
        assert!(formatted.status.success(), "{formatted:?}");
    }
    let leader = first.foreground();

    let joined = blank.spawn(with_slow_names(&blank, &[START, FILE], 1_100));
    blank.wait_for(&blank.hello());
    let status = with_slow_names(&blank, &["bin/kraftd", "status", FILE], 2_100).output_in_time();
    let said = text(&status.expect("runs").stdout);
    assert!(said.contains("the leader is 1,"), "{said}");
    let trace = fs::read_to_string(blank.home().join("lookups")).expect("reads");
    assert!(trace.contains("DELAYED"), "{trace}");

    for (node, mut running) in [(&blank, joined), (&first, leader)] {
        assert_eq!(node.stop().status.code(), Some(0));
        running.wait_in_time().expect("ends");
    }
}

/// Returns a command of this node in which each lookup in /etc/hosts takes so many milliseconds.
fn with_slow_names(node: &CombinedNode, words: &[&str], ms: u64) -> Command {
    let plain = node.command(words, Some(&node.kafka("4.3.1")));
    let mut strace = needs::strace();
    strace
        .args([
            "-Df",
            "--seccomp-bpf",
            "-P/etc/hosts",
            "--trace=openat",
            "-olookups",
        ])
        .arg(format!("--inject=openat:delay_enter={}", ms * 1000))
        .arg(plain.get_program())
        .args(plain.get_args())
        .envs(plain.get_envs().filter_map(|(key, it)| Some((key, it?))))
        .current_dir(node.home());
    strace
}
