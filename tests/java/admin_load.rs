//! Changes the metadata while a test changes the quorum, and checks that every acknowledged change is there.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Arc, Mutex, Weak},
    thread,
    time::Duration,
};

use kraftd::protocol::{
    ErrorCode,
    api::{Request, Response},
    record_batch::RecordBatch,
    records::MetadataRecord,
};

use super::{
    client::{self, Client},
    cluster::{Cluster, ELECTION_TIMEOUT, Node},
    metadata_log,
    process::wait_for,
    requests,
};

/// The settings with which nodes keep ACLs, and still serve the test and each other.
pub const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// A thread that creates topics, quotas and SCRAM users in turn, each with a name of its own. Topics need an unfenced
/// broker. The thread ends when this is dropped.
pub struct AdminLoad {
    acknowledged: Arc<Mutex<Vec<String>>>,
}

impl AdminLoad {
    pub fn start(cluster: &Cluster, per_second: u32) -> AdminLoad {
        let addresses: Vec<SocketAddr> = cluster.controllers.iter().map(Node::address).collect();
        let acknowledged = Arc::new(Mutex::new(Vec::new()));
        let (list, pause) = (
            Arc::downgrade(&acknowledged),
            Duration::from_secs(1) / per_second,
        );
        thread::spawn(move || write(&addresses, pause, &list));
        AdminLoad { acknowledged }
    }

    /// Returns the names of the changes that were acknowledged so far.
    pub fn acknowledged(&self) -> Vec<String> {
        self.acknowledged.lock().expect("the list").clone()
    }

    /// Waits until this many more changes are acknowledged.
    #[track_caller]
    pub fn wait_for_more(&self, more: usize) {
        let target = self.acknowledged().len() + more;
        wait_for("acknowledged writes", ELECTION_TIMEOUT, || {
            match self.acknowledged().len() {
                now if now >= target => Ok(()),
                now => Err(format!("{now} of {target}")),
            }
        });
    }

    /// Checks that the leader has every change that was acknowledged so far. Returns their number.
    #[track_caller]
    pub fn check(&self, cluster: &Cluster) -> usize {
        let acknowledged = self.acknowledged();
        assert_written_once(&acknowledged, &metadata_log::snapshot_and_log(cluster));
        acknowledged.len()
    }
}

/// Writes to one controller until it refuses or fails, and then to the next. No change is sent twice.
fn write(addresses: &[SocketAddr], pause: Duration, acknowledged: &Weak<Mutex<Vec<String>>>) {
    let mut number: usize = 0;
    for address in addresses.iter().cycle() {
        let mut connection = Client::connect_to(*address, client::TIMEOUT);
        loop {
            thread::sleep(pause);
            number += 1;
            let name = format!("write-{number}");
            let (version, request) = change(number, &name);
            let answer = connection.as_mut().ok();
            let answer = answer.and_then(|client| client.exchange(version, &request).ok());
            let Some(acknowledged) = acknowledged.upgrade() else {
                return;
            };
            if !answer.is_some_and(|answer| error_code(&answer).is_ok()) {
                break;
            }
            acknowledged.lock().expect("the list").push(name);
        }
    }
}

/// Returns a request with its version.
fn change(number: usize, name: &str) -> (i16, Request) {
    let rate = [("producer_byte_rate", Some(1e6))];
    match number % 4 {
        0 => (
            7,
            requests::create(vec![requests::topic(name, 1, 1)], false),
        ),
        1 => (0, requests::upsert_scram(name, 1, 4_096)),
        2 => (1, requests::quota(&[("user", Some(name))], &rate, false)),
        _ => (
            1,
            requests::quota(&[("client-id", Some(name))], &rate, false),
        ),
    }
}

#[track_caller]
pub fn assert_written_once(names: &[String], batches: &[RecordBatch]) {
    let records = metadata_log::records(batches);
    let mut written = BTreeSet::new();
    let subjects = records.iter().filter_map(|(_, record)| subject(record));
    for name in subjects.filter(|name| name.starts_with("write-")) {
        assert!(written.insert(name), "{name} was written twice");
    }
    let is_lost = |name: &&String| !written.contains(name.as_str());
    let lost: Vec<&String> = names.iter().filter(is_lost).collect();
    assert!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");
}

/// Returns the name of the topic, user or client that a record is about.
pub fn subject(record: &MetadataRecord) -> Option<&str> {
    match record {
        MetadataRecord::Topic(record) => Some(&record.name),
        MetadataRecord::Config(record) => Some(&record.resource_name),
        MetadataRecord::ClientQuota(record) => record.entity.first()?.entity_name.as_deref(),
        MetadataRecord::UserScramCredential(record) => Some(&record.name),
        MetadataRecord::AccessControlEntry(record) => Some(&record.resource_name),
        _ => None,
    }
}

/// Sends a request for one change to the leader until the change is made.
#[track_caller]
pub fn commit(cluster: &Cluster, version: i16, request: &Request) {
    // An earlier attempt may have taken effect without a response.
    const DONE: [ErrorCode; 4] = [
        ErrorCode::NONE,
        ErrorCode::TOPIC_ALREADY_EXISTS,
        ErrorCode::DUPLICATE_VOTER,
        ErrorCode::VOTER_NOT_FOUND,
    ];
    cluster.ask_leader(version, request, |answer| {
        DONE.contains(&error_code(answer))
    });
}

fn error_code(answer: &Response) -> ErrorCode {
    match answer {
        Response::CreateTopics(answer) => answer.topics[0].error_code,
        Response::IncrementalAlterConfigs(answer) => answer.responses[0].error_code,
        Response::AlterClientQuotas(answer) => answer.entries[0].error_code,
        Response::AlterUserScramCredentials(answer) => answer.results[0].error_code,
        Response::CreateAcls(answer) => answer.results[0].error_code,
        Response::AddRaftVoter(answer) => answer.error_code,
        Response::RemoveRaftVoter(answer) => answer.error_code,
        other => panic!("{other:?} is no response to a change"),
    }
}
