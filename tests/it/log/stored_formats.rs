//! Starts quorums from directories that earlier builds wrote. docs/STORAGE.md lists the formats, and CONTRIBUTING.md
//! says how to add one.

use std::{fs, path::PathBuf, time::Duration};

use kraftd::{
    log::lost_majority::Survivor,
    protocol::{
        Epoch, ErrorCode, NodeId, Offset, Uuid,
        api::{Request, Response},
        messages::{describe_acls::DescribeAclsRequest, describe_quorum::ResponsePartitionData},
    },
};
use serde_json::{Value, json};
use tempfile::TempDir;
use testing::{
    client::Client,
    cluster::{describe_quorum, kraftd},
    isolate,
    limit::RunInTime,
    process::{Process, free_port, new_command, run_to_end, tail, wait_for},
    repository,
    requests::{self, BROKER, SET, TOPIC},
};

use crate::cli::home;

const TIMEOUT: Duration = Duration::from_secs(60);
const VOTERS: [usize; 3] = [1, 2, 3];
/// The ports on which the voters listened when the archives were written.
const STORED_PORTS: [u16; 3] = [24901, 24902, 24903];

/// An archive, and what its voters have stored.
struct Archive {
    name: &'static str,
    /// The end offset of all three logs.
    end: usize,
    /// There are 60 topics, whose names end with their number.
    topic_prefix: &'static str,
    partitions: usize,
    /// The offset of the last change of a topic's `retention.ms`, and the number of that topic. No snapshot has it.
    last_change: (usize, usize),
}

const FORMAT_1: Archive = Archive {
    name: "format-1",
    end: 595,
    topic_prefix: "t0-66042-",
    partitions: 300,
    last_change: (583, 9),
};

const FORMAT_2: Archive = Archive {
    name: "format-2",
    end: 558,
    topic_prefix: "t0-41322-",
    partitions: 240,
    last_change: (546, 19),
};

const FORMAT_4: Archive = Archive {
    name: "format-4",
    end: 395,
    topic_prefix: "topic-",
    partitions: 120,
    last_change: (394, 19),
};

/// The quorum of format 4 after an upgrade.
const FORMAT_5: Archive = Archive {
    name: "format-5",
    end: 401,
    ..FORMAT_4
};

#[test]
fn a_quorum_starts_from_format_5() {
    let quorum = Quorum::unpack(&FORMAT_5, VOTERS.map(|_| free_port()));
    quorum.start_twice(|leader| {
        let epoch = Epoch(31_119_724);
        let mut fetch =
            requests::fetch_request("4L6g3nShT-eMCtK--X86sw", epoch, Offset(5000), epoch);
        let mut error_of = |id| {
            fetch.replica_state.replica_id = NodeId(id);
            leader
                .call(17, fetch.clone())
                .expect("a response")
                .error_code
        };
        // The voters have stored that node 77 has this newer log.
        assert_eq!(
            [77, 78].map(&mut error_of),
            [ErrorCode::INVALID_REQUEST, ErrorCode::NONE]
        );
    });
    assert_eq!(quorum.history_id().to_string(), "B3OpxsrCRYC3QbVDjfCD3g");
}

#[test]
fn a_quorum_starts_from_format_4() {
    let quorum = Quorum::unpack(&FORMAT_4, VOTERS.map(|_| free_port()));
    let history = |id: usize| {
        let mut command = kraftd("history");
        command
            .args(["--topic", &quorum.topic(19), "-c"])
            .arg(quorum.path(id, ".properties"));
        run_to_end("kraftd history", command)
    };
    let stored = VOTERS.map(history);
    for lines in &stored {
        assert_eq!(lines.matches("retention.ms").count(), 4, "{lines}");
    }
    assert!(
        stored
            .concat()
            .contains("from 100139 to 100199  (by User:ANONYMOUS")
    );
    quorum.start_twice(|_| assert_eq!(VOTERS.map(history), stored));
    assert_ne!(quorum.history_id(), Uuid::ZERO);
}

#[test]
fn a_quorum_starts_from_format_1() {
    let quorum = Quorum::unpack(&FORMAT_1, VOTERS.map(|_| free_port()));
    quorum.start_twice(|leader| {
        let retention = setting(leader, (BROKER, ""), "log.retention.ms");
        assert_eq!(retention, "123456");
    });
}

/// Three nodes with both roles, which Kafka 3.9 ran first. A script stands in for their brokers.
#[test]
fn a_quorum_starts_from_format_3() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut unpack = new_command("tar");
    unpack
        .arg("-xzf")
        .arg(repository("tests/it/log/stored/format-3.tar.gz"))
        .arg("-C")
        .arg(dir.path());
    run_to_end("tar", unpack);
    let kafka = home::fake_kafka(
        dir.path(),
        "3.9.2",
        "#!/bin/sh\necho the broker runs\nexec sleep 600\n",
    );
    let nodes = [2, 3, 4].map(|id| (id, free_port()));
    let voters = nodes
        .map(|(id, port)| format!("{id}@localhost:{port}"))
        .join(",");
    let path = |id: i32, ending: &str| dir.path().join(format!("n{id}{ending}"));
    let mut running = nodes.map(|(id, port)| {
        let text = format!(
            "process.roles=broker,controller\n\
             node.id={id}\n\
             controller.quorum.voters={voters}\n\
             controller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:{port}\n\
             log.dirs={}\n",
            path(id, "").display()
        );
        fs::write(path(id, ".properties"), text).expect("writes");
        let mut command = kraftd("server");
        command
            .arg(path(id, ".properties"))
            .env("KAFKA_HOME", &kafka);
        Process::start("a node", command, &path(id, ".out"))
    });
    for (id, _) in nodes {
        // A broker starts when the quorum commits.
        let output = || fs::read_to_string(path(id, ".out")).unwrap_or_default();
        wait_for("the broker", TIMEOUT, || {
            output()
                .contains("the broker runs")
                .then_some(())
                .ok_or_else(output)
        });
        assert!(
            output().contains(&format!("starts controller 10{id}")),
            "{}",
            output()
        );
        let mut dump = kraftd("dump");
        dump.arg("--json").arg(path(id, ""));
        let records = run_to_end("kraftd dump", dump);
        for topic in ["java", "kraftd"] {
            assert!(
                records.contains(&format!(r#""name":"{topic}""#)),
                "{records}"
            );
        }
    }
    running.iter().for_each(Process::signal_to_end);
    for node in &mut running {
        assert!(node.wait_for_end(TIMEOUT).success());
    }
}

/// The log has the addresses of the voters, so they need their old ports. Other processes may use these on the host.
#[test]
fn a_quorum_starts_from_format_2() {
    isolate!();
    let quorum = Quorum::unpack(&FORMAT_2, STORED_PORTS);
    let records = quorum.records(1);
    assert_eq!(records[2]["type"], "KRAFT_VOTERS");
    assert_eq!(records[10]["type"], "USER_SCRAM_CREDENTIAL_RECORD");
    assert_eq!(records[555]["type"], "ACCESS_CONTROL_ENTRY_RECORD");
    let running = quorum.start_twice(|leader| {
        // Resource type 2 is a topic, operation 3 is READ, and permission type 3 is ALLOW.
        let acl = json!([2, "orders", "User:alice", "*", 3, 3]);
        assert_eq!(acls(leader), [acl]);
    });

    // Controllers do not describe SCRAM credentials, but they refuse to delete one that they do not have.
    let (mut leader, _) = quorum.wait_until_caught_up(0);
    let mut deletes = || match ask(&mut leader, 0, &requests::delete_scram("alice", 1)) {
        Response::AlterUserScramCredentials(answer) => answer.results[0].error_code.is_ok(),
        other => panic!("{other:?}"),
    };
    assert_eq!([deletes(), deletes()], [true, false]);
    drop(running);
}

/// The directories of three voters, unpacked from an archive.
struct Quorum {
    archive: &'static Archive,
    folder: TempDir,
    ports: [u16; 3],
}

impl Quorum {
    fn unpack(archive: &'static Archive, ports: [u16; 3]) -> Quorum {
        let folder = tempfile::tempdir().expect("a folder");
        let mut tar = new_command("tar");
        tar.args(["--no-same-owner", "-xzf"])
            .arg(repository("tests/it/log/stored").join(format!("{}.tar.gz", archive.name)))
            .current_dir(&folder);
        run_to_end("tar", tar);
        let quorum = Quorum {
            archive,
            folder,
            ports,
        };
        for id in VOTERS {
            let file = quorum.path(id, ".properties");
            let mut text = fs::read_to_string(&file).expect("a configuration");
            // In two passes, because a new port may be the stored port of another voter.
            for (index, stored) in STORED_PORTS.iter().enumerate() {
                text = text.replace(&format!(":{stored}"), &format!(":<{index}>"));
            }
            for (index, port) in ports.iter().enumerate() {
                text = text.replace(&format!(":<{index}>"), &format!(":{port}"));
            }
            let text = text.replace("@DIR@", &quorum.folder.path().to_string_lossy());
            // Otherwise the voters would delete the oldest records because of their age.
            fs::write(file, text + "\nmetadata.max.retention.ms=-1\n").expect("writes");
        }
        quorum
    }

    /// Starts the quorum, commits a change, kills the voters, and does it all again. `check` examines the leader after
    /// each start. Returns the running voters.
    fn start_twice(&self, check: impl Fn(&mut Client)) -> [Process; 3] {
        let stored = self.records(1);
        self.assert_is_complete(&stored);
        VOTERS.into_iter().for_each(|id| self.assert_is_sound(id));
        let round = |number: usize| {
            let running = VOTERS.map(|id| self.start(id));
            let (mut leader, state) = self.wait_until_caught_up(self.archive.end);
            assert!(state.leader_epoch.0 > number as i32, "{state:?}");
            self.assert_has_topics(&mut leader);
            check(&mut leader);
            if number > 1 {
                assert_eq!(setting(&mut leader, (BROKER, ""), "num.io.threads"), "1");
            }
            set_for_all_brokers(&mut leader, "num.io.threads", &number.to_string());
            self.wait_until_caught_up(state.high_watermark.0 as usize);
            for id in VOTERS {
                let records = self.records(id);
                assert!(records.starts_with(&stored), "voter {id} has other records");
            }
            running
        };
        drop(round(1));
        round(2)
    }

    /// Checks that a log has the offsets, topics and partitions of the archive.
    fn assert_is_complete(&self, records: &[Value]) {
        let offsets = records.iter().map(|record| record["offset"].as_u64());
        assert!(offsets.eq((0..self.archive.end as u64).map(Some)));
        let count = |kind: &str| records.iter().filter(|it| it["type"] == kind).count();
        assert_eq!(count("TOPIC_RECORD"), 60);
        assert_eq!(count("PARTITION_RECORD"), self.archive.partitions);
        let (offset, topic) = self.archive.last_change;
        assert_eq!(records[offset]["data"]["resourceName"], self.topic(topic));
    }

    /// Checks that the leader has loaded the newest snapshot, and replayed the log after it.
    fn assert_has_topics(&self, leader: &mut Client) {
        let mut retention = |topic| setting(leader, (TOPIC, &self.topic(topic)), "retention.ms");
        assert_eq!(retention(self.archive.last_change.1), "100199");
        // The values 100000 to 100199 were set in turn, so each topic has one of the last 60.
        let mut values: Vec<String> = (0..60).map(retention).collect();
        values.sort();
        let expected = (100_140..100_200).map(|ms: u32| ms.to_string());
        assert_eq!(values, expected.collect::<Vec<_>>());
    }

    /// Checks that a voter finds no loss. It runs alone, because it could repair a loss with the help of a leader.
    fn assert_is_sound(&self, id: usize) {
        let meta_properties = || fs::read(self.path(id, "/meta.properties")).expect("reads");
        let before = meta_properties();
        let _running = self.start(id);
        let standing = wait_for("the status of a voter", TIMEOUT, || {
            let mut status = kraftd("status");
            status.args(["--json", "--timeout", "1s"]);
            let output = status.arg(self.path(id, ".properties")).output_in_time();
            let output = output.expect("kraftd status runs").stdout;
            let report: Value = serde_json::from_slice(&output).unwrap_or_default();
            let standing = report["node"]["standing"]["state"].as_str();
            standing.map(str::to_owned).ok_or_else(|| self.logs())
        });
        assert_eq!(standing, "sound", "{}", self.logs());
        assert_eq!(
            meta_properties(),
            before,
            "voter {id} has a new directory id"
        );
    }

    fn start(&self, id: usize) -> Process {
        let mut server = kraftd("server");
        server.arg(self.path(id, ".properties"));
        Process::start(&format!("voter {id}"), server, &self.path(id, ".log"))
    }

    /// Waits until a leader has committed beyond `offset`, and all three voters have everything that is committed.
    /// Returns a connection to the leader, and its view of the quorum.
    fn wait_until_caught_up(&self, offset: usize) -> (Client, ResponsePartitionData) {
        let caught_up = |id: usize| {
            let mut client = Client::connect(self.ports[id - 1]).ok()?;
            let state = describe_quorum(&mut client, NodeId(id as i32))?;
            let voters = state.current_voters.iter();
            let voters = voters.filter(|voter| voter.log_end_offset >= state.high_watermark);
            let is_done = voters.count() == VOTERS.len() && state.high_watermark.0 > offset as i64;
            is_done.then_some((client, state))
        };
        wait_for("a leader and two followers", TIMEOUT, || {
            let leader = VOTERS.into_iter().find_map(caught_up);
            leader.ok_or_else(|| self.logs())
        })
    }

    /// Returns the records in a voter's log.
    fn records(&self, id: usize) -> Vec<Value> {
        let mut dump = kraftd("dump");
        dump.args(["--json", "__cluster_metadata-0"])
            .current_dir(self.path(id, ""));
        let parse = |line| serde_json::from_str(line).expect("JSON");
        let lines = run_to_end("kraftd dump", dump);
        lines.lines().map(parse).collect()
    }

    /// Returns the history id that all voters have stored.
    fn history_id(&self) -> Uuid {
        let origins = VOTERS.map(|id| Survivor::read(&self.path(id, "")).expect("a log").origin);
        assert_eq!(origins, [origins[0]; 3]);
        origins[0].id().unwrap_or(Uuid::ZERO)
    }

    fn topic(&self, number: usize) -> String {
        format!("{}{number}", self.archive.topic_prefix)
    }

    /// Returns the path of a voter's directory, with a suffix.
    fn path(&self, id: usize, suffix: &str) -> PathBuf {
        self.folder.path().join(format!("c{id}{suffix}"))
    }

    fn logs(&self) -> String {
        VOTERS.map(|id| tail(&self.path(id, ".log"))).join("\n")
    }
}

fn ask(leader: &mut Client, version: i16, request: &Request) -> Response {
    leader.exchange(version, request).expect("a response")
}

/// Returns the value of a setting of a topic, or of all brokers.
fn setting(leader: &mut Client, resource: (i8, &str), key: &str) -> String {
    let request = requests::describe(resource, Some(&[key]), false, false);
    let Response::DescribeConfigs(answer) = ask(leader, 4, &request) else {
        panic!("unexpected response type");
    };
    let mut settings = answer.results[0].configs.iter();
    let value = settings.find_map(|it| it.value.clone().filter(|_| it.name == key));
    value.unwrap_or_else(|| panic!("{resource:?} has no {key}: {answer:?}"))
}

fn set_for_all_brokers(leader: &mut Client, key: &str, value: &str) {
    let request = requests::alter((BROKER, ""), &[(key, SET, Some(value))], false);
    let Response::IncrementalAlterConfigs(answer) = ask(leader, 1, &request) else {
        panic!("unexpected response type");
    };
    assert!(answer.responses[0].error_code.is_ok(), "{answer:?}");
}

/// Returns each ACL as its resource type and name, principal, host, operation and permission type.
fn acls(leader: &mut Client) -> Vec<Value> {
    const ANY: i8 = 1;
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    let Response::DescribeAcls(answer) = ask(leader, 3, &request.into()) else {
        panic!("unexpected response type");
    };
    let mut acls = Vec::new();
    for resource in &answer.resources {
        acls.extend(resource.acls.iter().map(|acl| {
            json!([
                resource.resource_type,
                resource.resource_name,
                acl.principal,
                acl.host,
                acl.operation,
                acl.permission_type
            ])
        }));
    }
    acls
}
