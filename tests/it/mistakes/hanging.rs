//! Tests what hangs: a leader whose connections stay open although it does not answer, and a disk.

use std::{
    fs,
    io::{self, Write},
    net::TcpStream,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use kraftd::{log::directory, stopping::DISK_TIMEOUT};
use rustix::{
    fs::{CWD, FileType, Mode, mknodat},
    process::Signal,
};

use super::{
    crowds::{quorum, times_leader, wait_for_leader, wait_for_quorum},
    disks::with_mounts,
    site::{Site, TIMEOUT, exit_code_and_output},
};
use testing::{
    client::Client,
    needs,
    process::{Process, free_port, wait_for},
    programs::write_program,
    requests,
};

/// Twice the default, and twice the request timeout.
const FETCH_TIMEOUT: Duration = Duration::from_secs(4);
const STILL_BLOCKED: &str = "has exited, but is still blocked on disk I/O";

#[test]
fn a_hanging_leader_is_replaced_after_the_fetch_timeout() {
    let sites = quorum();
    for site in &sites {
        let timeout_ms = FETCH_TIMEOUT.as_millis().to_string();
        site.set("controller.quorum.fetch.timeout.ms", &timeout_ms);
    }
    let nodes = sites.each_ref().map(|site| site.start());
    let leader = wait_for_quorum(&sites);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let before = times_leader(&sites);

    // A pause that is shorter costs no election.
    nodes[leader].signal(Signal::STOP);
    thread::sleep(FETCH_TIMEOUT / 2);
    nodes[leader].signal(Signal::CONT);
    thread::sleep(Duration::from_secs(1));
    assert_eq!(times_leader(&sites), before, "the leader remains");

    nodes[leader].signal(Signal::STOP);
    let start = Instant::now();
    wait_for_leader(&sites, &others, &before);
    let (took, expected) = (start.elapsed(), FETCH_TIMEOUT * 3 / 4..FETCH_TIMEOUT * 2);
    assert!(expected.contains(&took), "{took:?}");
}

/// Creates the node's disk, mounts it, and formats the node.
const MOUNT: &str = "truncate -s 64M \"$FILE.disk\"; mkfs.ext4 -q \"$FILE.disk\"; mkdir -p \"$DATA\"; \
     mount -o loop \"$FILE.disk\" \"$DATA\"; trap 'fsfreeze -u \"$DATA\" || true' EXIT; \
     \"$KRAFTD\" storage format -t \"$CLUSTER_ID\" -c \"$FILE\" >/dev/null;";
const START: &str = "KRAFTD_LOG=info env --default-signal=INT \"$KRAFTD\" server \"$FILE\" >\"$FILE.out\" & node=$!;";
/// From now on, whatever writes to the disk hangs.
const FREEZE: &str = "fsfreeze -f \"$DATA\"; touch \"$FILE.frozen\";";
const UNTIL_IT_LEADS: &str =
    "until grep -qs 'Becoming the active controller' \"$FILE.out\"; do sleep 0.1; done; sleep 0.5;";

/// Returns the path of a file with which a test and its script wait for each other.
fn beside(site: &Site, ending: &str) -> PathBuf {
    PathBuf::from(format!("{}.{ending}", site.file().display()))
}

fn wait_until_frozen(site: &Site) {
    wait_for("a frozen disk", TIMEOUT, || {
        let is_frozen = beside(site, "frozen").exists();
        is_frozen.then_some(()).ok_or_else(String::new)
    });
}

/// Asks `/healthz` until it fails or the time is up, and returns the last response.
fn failed_health_check(port: u16) -> io::Result<String> {
    let start = Instant::now();
    loop {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n")?;
        let response = io::read_to_string(stream)?;
        if !response.starts_with("HTTP/1.0 200") || start.elapsed() > Duration::from_secs(10) {
            return Ok(response);
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// An only voter whose disk hangs says so, and ends with all its connections when it is told to stop, although the
/// kernel cannot end the thread that waits for the disk.
#[test]
fn a_node_on_a_hanging_disk_is_reported_and_closes_its_connections() {
    needs!(Namespaces, LoopDevice);
    let site = Site::new();
    let http = free_port();
    site.set("kraftd.http.listener", &format!("127.0.0.1:{http}"));
    let script = format!(
        "{MOUNT} {START} {UNTIL_IT_LEADS} {FREEZE} until [ -e \"$FILE.asked\" ]; do sleep 0.1; done; sleep 4; \
         code=0; \"$KRAFTD\" status \"$FILE\" || code=$?; echo \"status ends with $code\"; \
         until [ -e \"$FILE.checked\" ]; do sleep 0.1; done; \
         kill $node; until [ -e \"$FILE.closed\" ]; do sleep 0.1; done; \
         fsfreeze -u \"$DATA\"; code=0; wait $node || code=$?; exit $code"
    );
    let (code, said) = thread::scope(|scope| {
        let client = scope.spawn(|| {
            wait_until_frozen(&site);
            let mut client = Client::connect(site.port).expect("it still serves");
            let change = ("a.value", requests::SET, Some("1"));
            let write = requests::alter((requests::BROKER, ""), &[change], false);
            fs::write(beside(&site, "asked"), "").expect("writes");
            // The answer comes when the node gives up its leadership.
            let answer = client.exchange(1, &write).expect("an answer");
            let end = client.receive(write.api_key(), 1);
            // The listener closes a moment after the connections.
            let mut tries = (0..20).inspect(|_| thread::sleep(Duration::from_millis(100)));
            let is_refused = tries.any(|_| TcpStream::connect(("127.0.0.1", site.port)).is_err());
            fs::write(beside(&site, "closed"), "").expect("writes");
            (format!("{answer:?}"), end.is_err(), is_refused)
        });
        let health = scope.spawn(|| {
            wait_until_frozen(&site);
            let response = failed_health_check(http);
            fs::write(beside(&site, "checked"), "").expect("writes");
            response.expect("a response")
        });
        let ended = exit_code_and_output(with_mounts(&site, &script));
        let health = health.join().expect("no panic");
        assert!(health.starts_with("HTTP/1.0 503"), "{health}");
        assert!(health.contains("the disk is stalled"), "{health}");
        let (answer, has_ended, is_refused) = client.join().expect("no panic");
        assert!(answer.contains("NOT_CONTROLLER"), "{answer}");
        assert_eq!((has_ended, is_refused), (true, true));
        ended
    });
    assert_eq!(code, Some(0), "{said}");
    for expected in ["has been waiting for its disk for", "status ends with 1"] {
        assert!(said.contains(expected), "{said}");
    }
}

/// Starts a node on a disk that hangs, and runs a command that stops it. The kernel cannot end a thread that waits for
/// the disk, and keeps open what its process has open. The node must stop listening all the same.
fn check_stops_listening(site: &Site, start: &str, stop: &str) {
    let script = format!(
        "{MOUNT} {start} until [ -e \"$FILE.asked\" ]; do sleep 0.1; done; {stop}; \
         until [ -e \"$FILE.closed\" ]; do sleep 0.1; done; fsfreeze -u \"$DATA\"; wait $node || true"
    );
    let connect = || TcpStream::connect(("127.0.0.1", site.port));
    thread::scope(|scope| {
        let client = scope.spawn(|| {
            wait_until_frozen(site);
            let mut tries = (0..100).inspect(|_| thread::sleep(Duration::from_millis(100)));
            let has_listened = tries.any(|_| connect().is_ok());
            fs::write(beside(site, "asked"), "").expect("writes");
            let has_stopped = tries.any(|_| connect().is_err());
            fs::write(beside(site, "closed"), "").expect("writes");
            (has_listened, has_stopped)
        });
        let (code, said) = exit_code_and_output(with_mounts(site, &script));
        assert_eq!(client.join().expect("no panic"), (true, true), "{said}");
        assert_eq!(code, Some(0), "{said}");
    });
}

#[test]
fn a_node_that_is_stopped_while_it_starts_on_a_hanging_disk_stops_listening() {
    needs!(Namespaces, LoopDevice);
    let start = format!("{FREEZE} {START}");
    check_stops_listening(&Site::new(), &start, "kill $node");
}

/// A start takes a free lock as the sign that the previous process has ended. Here, a pipe in place of a file of the
/// history delays that end.
#[test]
fn a_node_keeps_its_lock_as_long_as_its_port() {
    let site = Site::formatted();
    let first = site.start();
    let end = site.metadata().join("history/end");
    wait_for("the end of the history", TIMEOUT, || {
        fs::remove_file(&end).map_err(|error| error.to_string())
    });
    mknodat(CWD, &end, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    first.signal_to_end();
    wait_for("a free lock", TIMEOUT, || {
        let is_locked = directory::is_in_use(&site.data()).expect("a lock file");
        (!is_locked).then_some(()).ok_or_else(String::new)
    });
    site.start();
}

/// Gives a node both roles, with a broker that only sleeps. Returns the commands that start it and freeze its disk.
fn start_both_roles_and_freeze(site: &Site) -> String {
    let kafka = site.folder().join("kafka");
    for folder in ["libs", "bin"] {
        fs::create_dir_all(kafka.join(folder)).expect("a folder");
    }
    fs::write(kafka.join("libs/kafka_2.13-4.3.1.jar"), "").expect("writes");
    let broker = kafka.join("bin/kafka-server-start.sh");
    write_program(&broker, "#!/bin/sh\nexec sleep 1000\n");
    let listeners = format!(
        "PLAINTEXT://127.0.0.1:{},CONTROLLER://127.0.0.1:{}",
        free_port(),
        site.port
    );
    site.set("listeners", &listeners);
    site.set("process.roles", "broker,controller");
    format!(
        "export KAFKA_HOME='{}'; {START} {UNTIL_IT_LEADS} {FREEZE}",
        kafka.display()
    )
}

#[test]
fn a_second_interrupt_ends_the_controller_of_both_roles_on_a_hanging_disk() {
    needs!(Namespaces, LoopDevice);
    let site = Site::new();
    let start = start_both_roles_and_freeze(&site);
    let stop = "sleep 1; kill -INT $node; sleep 1.2; kill -INT $node";
    check_stops_listening(&site, &start, stop);
}

/// Stops a node with both roles on a frozen disk. Runs `then` when its controller has exited, and returns all output.
fn stop_both_roles_on_a_frozen_disk(then: &str) -> String {
    let site = Site::new();
    let start = start_both_roles_and_freeze(&site);
    let script = format!(
        "{MOUNT} {start} sleep 1; kill $node; \
         until grep -qs 'exiting without waiting' \"$FILE.out\"; do sleep 0.1; done; {then}; cat \"$FILE.out\""
    );
    // The controller and then its supervisor may each wait for the disk.
    let output = beside(&site, "said");
    let mut process = Process::start("kraftd", with_mounts(&site, &script), &output);
    let status = process.wait_for_end(TIMEOUT + DISK_TIMEOUT * 2);
    let said = fs::read_to_string(output).expect("its output");
    assert!(status.success(), "{said}");
    said
}

/// The last thread of the controller keeps the port and the lock. If the node ended first, its next start would fail.
#[test]
fn a_node_with_both_roles_waits_for_the_last_thread_of_its_controller() {
    needs!(Namespaces, LoopDevice);
    let said = stop_both_roles_on_a_frozen_disk("sleep 3; fsfreeze -u \"$DATA\"; wait $node");
    assert!(!said.contains(STILL_BLOCKED), "{said}");
}

#[test]
fn a_node_with_both_roles_ends_although_its_disk_hangs() {
    needs!(Namespaces, LoopDevice);
    let said = stop_both_roles_on_a_frozen_disk("wait $node");
    assert!(said.contains(STILL_BLOCKED), "{said}");
}
