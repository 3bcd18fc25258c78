//! `kraftd status` judges a node by what it does, not by whether its name or address works.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    process::{Child, Output, Stdio},
    time::Duration,
};

use testing::limit::{RunInTime, WaitInTime};

use crate::cli::home::{CLUSTER_ID, free_ports, kraftd, text, wait_until};

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait_in_time();
    }
}

/// One process must not count as two voters. It knows no leader, so only its id gives it away.
#[test]
fn another_node_at_the_address_of_a_voter_does_not_count() {
    let dir = tempfile::tempdir().expect("a folder");
    let [port, nobody] = free_ports();
    let write = |id: i32, voters: &str| {
        let file = dir.path().join(format!("{id}.properties"));
        let properties = format!(
            "process.roles=controller\nnode.id={id}\ncontroller.quorum.voters={voters}\ncontroller.listener.names=CONTROLLER\n\
             listeners=CONTROLLER://127.0.0.1:{port}\nlog.dirs={}\n",
            dir.path().join(id.to_string()).display()
        );
        fs::write(&file, properties).expect("writes");
        file
    };
    let [running, asking] =
        [102, 2].map(|id| write(id, &format!("{id}@127.0.0.1:{port},3@127.0.0.1:{nobody}")));
    let formatted = kraftd(&["storage", "format", "-t", CLUSTER_ID, "-c"])
        .arg(&running)
        .output_in_time();
    assert!(formatted.expect("runs").status.success());
    let server = kraftd(&["server"])
        .arg(running)
        .stdout(Stdio::null())
        .spawn();
    let _running = Running(server.expect("starts"));
    let mut said = String::new();
    wait_until("an answer", || {
        let status = kraftd(&["status", "--timeout", "5s"])
            .arg(&asking)
            .output_in_time();
        said = text(&status.expect("runs").stdout);
        said.contains("Node 102 responds at the address of controller 2")
    });
    assert!(said.contains("0 of 2 voters available"), "{said}");
}

/// In Kubernetes, the name of a pod may be published only after `status` has exited with 0.
#[test]
fn a_single_voter_is_healthy_before_its_name_resolves() {
    let dir = tempfile::tempdir().expect("a folder");
    let [port] = free_ports();
    let (file, log) = (dir.path().join("server.properties"), dir.path().join("log"));
    let properties = format!(
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@kafka-0.invalid:{port}\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://127.0.0.1:{port}\nlog.dirs={}\n",
        dir.path().join("data").display()
    );
    fs::write(&file, properties).expect("writes");
    let file = file.to_str().expect("a path in ASCII");
    let run =
        |words: &[&str]| -> Output { kraftd(words).arg(file).output_in_time().expect("runs") };
    let formatted = run(&["storage", "format", "-t", CLUSTER_ID, "-c"]);
    assert_eq!(formatted.status.code(), Some(0), "{formatted:?}");
    let output = fs::File::create(&log).expect("creates");
    let server = kraftd(&["server", file])
        .stdout(output)
        .stderr(Stdio::null())
        .spawn();
    let _running = Running(server.expect("starts"));
    let mut said = String::new();
    wait_until("the status of a node that commits", || {
        let status = run(&["status", "--timeout", "5s"]);
        said = text(&status.stdout);
        status.status.code() == Some(0)
    });
    let headline = "; 1 of 1 voter available, 1 needed.";
    assert!(said.contains(headline), "{said}");
    let told = format!(
        "! Node 1 is running, but is unreachable at its own address kafka-0.invalid:{port}: "
    );
    assert!(said.contains(&told), "{said}");
    assert!(said.contains("publishNotReadyAddresses: true"), "{said}");

    // This client got the address of the controller by mistake. It sends Metadata, version 0, for all topics.
    let mut client = TcpStream::connect(("127.0.0.1", port)).expect("connects");
    client
        .set_read_timeout(Some(Duration::from_secs(30)))
        .expect("a timeout");
    let request = b"\0\0\0\x0e\0\x03\0\0\0\0\0\x01\xff\xff\0\0\0\0";
    client.write_all(request).expect("asks");
    assert_eq!(client.read(&mut [0]).expect("an end"), 0);
    let told = "Metadata (key 3) is not served by controllers: clients must connect to a broker";
    wait_until("what became of the client", || {
        fs::read_to_string(&log).is_ok_and(|log| log.contains(told))
    });
}
