//! What a node tells systemd. The test plays its socket and its journal. `scripts/try-deb.sh` runs the real one.

use std::{
    fs::{self, File},
    net::TcpStream,
    os::unix::{fs::MetadataExt, net::UnixDatagram},
    time::Duration,
};

use testing::limit::RunInTime;

use crate::cli::home::{Node, START, text};

const FILE: &str = "config/kraft/server.properties";

#[test]
fn a_node_is_ready_when_it_listens() {
    let node = Node::new(7_600, FILE, "controller", "").formatted();
    let path = node.home().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    let mut start = node.command(&[START, "-daemon", FILE]);
    let started = start
        .env("NOTIFY_SOCKET", path)
        .output_in_time()
        .expect("runs");
    assert!(started.status.success(), "{started:?}");
    socket
        .set_read_timeout(Some(Duration::from_secs(60)))
        .expect("a timeout");
    let mut message = [0; 64];
    let length = socket.recv(&mut message).expect("a message");
    assert_eq!(text(&message[..length]), "READY=1\n");
    TcpStream::connect(("127.0.0.1", node.port)).expect("it listens");
}

#[test]
fn only_the_journal_gets_the_priority_of_an_error() {
    let unformatted = Node::new(7_601, FILE, "controller", "");
    let path = unformatted.home().join("journal");
    for (file, is_journal) in [(FILE, true), ("missing", true), (FILE, false)] {
        let journal = File::create(&path).expect("creates");
        let found = journal.metadata().expect("a file");
        let stream = format!("{}:{}", found.dev(), found.ino() + u64::from(!is_journal));
        let mut start = unformatted.command(&[START, file]);
        start
            .stdout(journal.try_clone().expect("twice"))
            .stderr(journal);
        let ended = start.env("JOURNAL_STREAM", stream).status_in_time();
        assert_eq!(ended.expect("runs").code(), Some(1));
        let said = fs::read_to_string(&path).expect("what it said");
        let last = said.lines().last().expect("a line");
        assert_eq!(last.starts_with("<3>"), is_journal, "{said}");
        assert!(
            !said
                .lines()
                .any(|it| it.starts_with('<') && it.contains(" INFO ")),
            "{said}"
        );
    }
}
