//! The commands that ask a running quorum about its brokers and partitions.

use std::{
    fs,
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    process::Output,
    thread,
    time::Duration,
};

use kraftd::protocol::{
    BrokerEpoch, Epoch, NodeId,
    api::{ApiKey, Request, Response},
    header::RequestHeader,
    messages::{
        api_versions::{ApiVersion, ApiVersionsResponse},
        fetch,
    },
    wire::Reader,
};
use serde_json::{Value, json};
use testing::{
    cluster::{Cluster, Kind, Settings},
    limit::RunInTime,
    requests::{self, SET, TOPIC},
};

use crate::cli::{
    home::{kraftd, text, wait_until},
    moves::says,
};

/// Starts controllers with these settings, and three brokers that send no heartbeats.
pub fn start(voters: usize, properties: &[&str]) -> (Cluster, [BrokerEpoch; 3]) {
    let mut settings =
        Settings::new(Kind::Kraftd, voters, 0).with("broker.session.timeout.ms=3600000");
    for property in properties {
        settings = settings.with(property);
    }
    let cluster = Cluster::start(&settings);
    let epochs = [101, 102, 103].map(|id| cluster.fake_broker(id));
    (cluster, epochs)
}

pub fn send(cluster: &Cluster, version: i16, request: &Request) -> Response {
    let is_active = |answer: &Response| !format!("{answer:?}").contains("NOT_CONTROLLER");
    cluster.ask_leader(version, request, is_active)
}

pub fn create(cluster: &Cluster, name: &str, replicas: &[&[i32]], min_isr: &str) {
    let topic = requests::configured(
        requests::assigned(name, replicas),
        &[("min.insync.replicas", Some(min_isr))],
    );
    send(cluster, 7, &requests::create(vec![topic], false));
}

pub fn set_retention(cluster: &Cluster, topic: &str, value: &str) {
    send(
        cluster,
        1,
        &requests::alter((TOPIC, topic), &[("retention.ms", SET, Some(value))], false),
    );
}

pub fn fence(cluster: &Cluster, broker: (i32, BrokerEpoch)) {
    send(
        cluster,
        1,
        &requests::heartbeat(broker, i64::MAX, true, false).into(),
    );
}

/// Runs a command with the address of the first controller.
pub fn remote(cluster: &Cluster, words: &str) -> Output {
    let mut command = kraftd(&Vec::from_iter(words.split(' ')));
    let address = cluster.controllers[0].address().to_string();
    command.args(["--bootstrap-controller", &address]);
    command
        .current_dir(cluster.folder())
        .output_in_time()
        .expect("runs")
}

/// Runs a command with the file of the first controller.
pub fn local(cluster: &Cluster, words: &str) -> Output {
    let mut command = kraftd(&Vec::from_iter(words.split(' ')));
    command.arg("-c").arg(cluster.controllers[0].properties());
    command.output_in_time().expect("runs")
}

/// Returns some fields of each item of a list in the output.
#[track_caller]
pub fn fields(output: &Output, list: &str, names: &[&str]) -> Value {
    let all: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let items = all[list].as_array().expect("a list").iter();
    items
        .map(|item| Value::from_iter(names.iter().map(|name| item[name].clone())))
        .collect()
}

#[test]
fn a_fenced_broker_shows_in_every_list() {
    let (cluster, epochs) = start(3, &[]);
    create(&cluster, "safe", &[&[101, 102, 103]], "2");
    create(&cluster, "strict", &[&[101, 102]], "2");
    create(&cluster, "single", &[&[101], &[103]], "1");
    fence(&cluster, (101, epochs[0]));

    let brokers = remote(&cluster, "broker list --json");
    let expected = json!([
        [101, "fenced", 3, 0],
        [102, "active", 2, 2],
        [103, "active", 2, 1]
    ]);
    assert_eq!(
        fields(&brokers, "brokers", &["id", "state", "replicas", "leaders"]),
        expected
    );
    let list = |options: &str| {
        let output = remote(&cluster, &format!("partition list --json {options}"));
        fields(&output, "partitions", &["topic", "state", "reason"])
    };
    let offline = json!(["single", "offline", "waits for broker 101"]);
    let (strict, safe) = (
        json!(["strict", "under-min-isr", null]),
        json!(["safe", "under-replicated", null]),
    );
    assert_eq!(list("--offline"), json!([offline]));
    assert_eq!(list("--under-min-isr"), json!([offline, strict]));
    assert_eq!(list("--under-replicated"), json!([safe, offline, strict]));
    assert_eq!(list("--reassigning"), json!([]));
    assert_eq!(
        list("--topic single --broker 103"),
        json!([["single", "healthy", null]])
    );

    let counts = "3 brokers, 3 topics, 4 partitions: 1 offline, 2 under min.insync.replicas, 3 under-replicated, 0 reassigning.";
    for run in [remote, local] {
        wait_until(counts, || {
            text(&run(&cluster, "status").stdout).contains(counts)
        });
        let said = text(&run(&cluster, "status").stdout);
        assert!(
            said.contains("fenced broker")
                && said.contains("1 partition is below min.insync.replicas"),
            "{said}"
        );
    }
    for (words, reason) in [
        ("partition list --topic nope", "There is no topic nope"),
        ("broker can-stop 7", "There is no broker 7"),
    ] {
        let refused = remote(&cluster, words);
        assert!(
            !refused.status.success() && text(&refused.stderr).contains(reason),
            "{refused:?}"
        );
    }
}

#[test]
fn can_stop_names_the_partitions_that_need_a_broker() {
    let (cluster, epochs) = start(1, &[]);
    create(&cluster, "safe", &[&[101, 102, 103]], "2");
    let ask = |words: &str| {
        let output = remote(&cluster, &format!("broker can-stop --json {words}"));
        (
            output.status.code(),
            fields(&output, "obstacles", &["topic", "harm", "isPermanent"]),
        )
    };
    // Broker 103 is not fenced, but may be dead.
    let _first = cluster.keep_fetching(&[101, 102]);
    assert_eq!(
        ask("101"),
        (Some(1), json!([["safe", "under-min-isr", false]]))
    );
    let _last = cluster.keep_fetching(&[103]);
    assert_eq!(ask("101"), (Some(0), json!([])));
    assert_eq!(
        ask("101 102 --wait"),
        (Some(1), json!([["safe", "under-min-isr", true]]))
    );
    assert_eq!(
        ask("101,102,103"),
        (Some(1), json!([["safe", "offline", true]]))
    );
    fence(&cluster, (101, epochs[0]));
    assert_eq!(ask("101"), (Some(0), json!([])));
    assert_eq!(
        ask("102 --wait --timeout 300ms"),
        (Some(1), json!([["safe", "under-min-isr", false]]))
    );
    thread::scope(|scope| {
        let waiting = scope.spawn(|| ask("102 --wait --timeout 30s"));
        thread::sleep(Duration::from_millis(500));
        assert!(!waiting.is_finished());
        send(&cluster, 5, &requests::delete_by_name(&["safe"]));
        assert_eq!(waiting.join().expect("ends"), (Some(0), json!([])));
    });
}

#[test]
fn can_stop_counts_maintenance_a_typed_minimum_and_colocated_voters() {
    let mut cluster = Cluster::format(
        &Settings::new(Kind::Kraftd, 3, 0).with("broker.session.timeout.ms=3600000"),
    );
    for node in &cluster.controllers {
        node.add_property(&format!("kraftd.colocated.broker.id=10{}", node.id));
    }
    cluster.start_nodes();
    let epochs = [101, 102, 103, 104, 105].map(|id| cluster.fake_broker(id));
    let _fetching = cluster.keep_fetching(&[101, 102, 103, 104, 105]);
    let topics = vec![
        requests::assigned("double", &[&[104, 105]]),
        requests::assigned("single", &[&[105]]),
    ];
    send(&cluster, 7, &requests::create(topics, false));
    let ask = |cluster: &Cluster, words: &str| remote(cluster, &format!("broker can-stop {words}"));
    says(&ask(&cluster, "104 --all-in-sync"), 0, "Yes");
    says(
        &ask(&cluster, "104 --min-insync-replicas 2"),
        1,
        "1 would be in sync, 2 needed",
    );
    says(
        &ask(&cluster, "105 --accept-outage"),
        0,
        "accepted, 1 partition would go offline",
    );
    says(
        &ask(&cluster, "104 105 --accept-outage --wait"),
        1,
        "1 partition would go offline",
    );
    says(
        &remote(&cluster, "broker maintain 105"),
        0,
        "is in maintenance",
    );
    says(
        &ask(&cluster, "104 --accept-outage"),
        1,
        "does not count on broker 105",
    );
    fence(&cluster, (104, epochs[3]));
    says(&ask(&cluster, "101"), 0, "Yes");
    says(
        &ask(&cluster, "101 --all-in-sync"),
        1,
        "not all replicas are in sync",
    );

    let leader = cluster.leader().expect("a leader").index;
    let follower = if leader == 1 { 2 } else { 1 };
    cluster.controllers[follower].kill();
    says(
        &ask(&cluster, "101 --accept-outage"),
        1,
        "would lose its majority",
    );
    says(&ask(&cluster, &format!("{}", 101 + follower)), 0, "Yes");
}

/// Before metadata.version 4.0, the metadata has no default for the minimum.
#[test]
fn can_stop_asks_for_a_minimum_that_only_the_brokers_know() {
    let mut settings = Settings::new(Kind::Kraftd, 1, 0).with("broker.session.timeout.ms=3600000");
    settings.format_arguments = vec!["--release-version=3.9".to_owned()];
    let cluster = Cluster::start(&settings);
    let brokers = [101, 102, 103, 104];
    let _epochs = brokers.map(|id| cluster.fake_broker(id));
    let _fetching = cluster.keep_fetching(&brokers);
    create(&cluster, "known", &[&[104, 102, 103]], "2");
    let topic = requests::assigned("unknown", &[&[101, 102, 103]]);
    send(&cluster, 7, &requests::create(vec![topic], false));
    for (words, code, expected) in [
        ("101", 1, "Add --min-insync-replicas N"),
        ("101 --wait", 1, "1 partition may fall below"),
        ("101 --json", 1, "unknown-min-isr"),
        (
            "101 --min-insync-replicas 3",
            1,
            "2 would be in sync, 3 needed",
        ),
        ("101 --min-insync-replicas 2", 0, "Yes"),
        ("101 --accept-outage", 0, "Yes"),
        ("104", 0, "Yes"),
    ] {
        says(
            &remote(&cluster, &format!("broker can-stop {words}")),
            code,
            expected,
        );
    }
}

#[test]
fn a_command_leaves_another_cluster_than_that_of_its_file_alone() {
    let (cluster, epochs) = start(1, &[]);
    fence(&cluster, (101, epochs[0]));
    let other = Cluster::format(&Settings::new(Kind::Kraftd, 1, 0));
    let address = cluster.controllers[0].address();
    other.controllers[0].add_property(&format!("controller.quorum.voters=1@{address}"));
    for words in [
        "broker unregister 101",
        "broker drain 102 --execute",
        "broker maintain 102",
        "broker can-stop 102",
        "rebalance --execute",
        "voter remove 1",
    ] {
        says(&local(&other, words), 1, "belongs to another cluster");
    }
    fs::write(other.controllers[0].data().join("meta.properties"), "").expect("writes");
    says(
        &local(&other, "broker unregister 101"),
        1,
        "cannot check that the file",
    );
    says(&local(&other, "broker list"), 0, "101");
    says(
        &local(&cluster, "broker unregister 101"),
        0,
        "is no longer registered",
    );
}

/// Plays a leader of Kafka 3 whose log has no metadata.version (KAFKA-20839).
fn serve_empty_log(mut socket: TcpStream) -> Option<()> {
    loop {
        let mut length = [0; 4];
        socket.read_exact(&mut length).ok()?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        socket.read_exact(&mut frame).ok()?;
        let header = RequestHeader::read(&mut Reader::new(&frame.into())).ok()?;
        let response: Response = if header.api_key() == ApiKey::FETCH {
            let mut partition = fetch::PartitionData::default();
            (
                partition.current_leader.leader_id,
                partition.current_leader.leader_epoch,
            ) = (NodeId(1), Epoch(1));
            let topic = fetch::FetchableTopicResponse {
                partitions: vec![partition],
                ..Default::default()
            };
            fetch::FetchResponse {
                responses: vec![topic],
                ..Default::default()
            }
            .into()
        } else {
            let fetch = ApiVersion {
                api_key: ApiKey::FETCH.0,
                max_version: 17,
                ..Default::default()
            };
            ApiVersionsResponse {
                api_keys: vec![fetch],
                ..Default::default()
            }
            .into()
        };
        let parts = response
            .encode_frame(header.request_api_version, header.correlation_id)
            .ok()?;
        socket.write_all(&parts.concat()).ok()?;
    }
}

#[test]
fn a_log_without_a_metadata_version_is_named_as_the_cause() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    thread::spawn(move || {
        listener
            .incoming()
            .flatten()
            .for_each(|it| _ = serve_empty_log(it))
    });
    let output = kraftd(&["broker", "list", "--bootstrap-controller", &address]).output_in_time();
    says(
        &output.expect("runs"),
        1,
        "the metadata log has no metadata.version",
    );
}

#[test]
fn the_password_in_a_url_is_printed_nowhere() {
    let (cluster, _) = start(
        1,
        &["sasl.oauthbearer.token.endpoint.url=https://me:hunter2@localhost/token"],
    );
    for url in [
        "me:hunter2@localhost/keys",
        "me:a/b@hunter2@localhost/keys",
        "me:hunter2?@localhost",
        "localhost/?Secret=hunter2",
    ] {
        cluster.write(
            "listener.name.clients.sasl.oauthbearer.jwks.endpoint.url",
            &format!("https://{url}"),
        );
    }
    let node = &cluster.controllers[0];
    says(
        &remote(&cluster, "history"),
        0,
        "https://[hidden]@localhost/keys",
    );
    // Until the controller has begun its history, the command answers from the log.
    wait_until("the last change in the stored history", || {
        let json = text(&local(&cluster, "history --json").stdout);
        json.contains(r#""source":"controller""#) && json.contains("/?[hidden]")
    });
    let of_file = |command, path| kraftd(&[command]).arg(path).output_in_time().expect("runs");
    for output in [
        local(&cluster, "history --json"),
        of_file("dump", node.metadata_folder()),
        of_file("config", node.properties()),
    ] {
        says(&output, 0, "endpoint.url");
        assert!(!text(&output.stdout).contains("hunter2"), "{output:?}");
    }
    assert!(!node.log_text().contains("hunter2"));
}
