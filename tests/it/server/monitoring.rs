//! The HTTP server of a node: metrics with the names of Kafka's exporters, and what it refuses.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    io::{self, Read, Write},
    net::{Shutdown, TcpStream},
    path::Path,
    thread,
    time::Duration,
};

use rustix::fs::{CWD, FileType, Mode, mknodat};
use testing::{
    cluster::{Cluster, Kind, Settings},
    issuer::{Issuer, NODE, Order, by},
    monitors::scrape,
    process::wait_for,
};

use crate::cli::home::{self, Node, START, free_ports, text};

const FILE: &str = "config/controller.properties";

/// What the public dashboards and alert rules for KRaft controllers query, in Strimzi's names.
const QUERIED: &[&str] = &[
    "kafka_controller_controllerstats_uncleanleaderelections_total",
    "kafka_controller_kafkacontroller_activebrokercount",
    "kafka_controller_kafkacontroller_activecontrollercount",
    "kafka_controller_kafkacontroller_fencedbrokercount",
    "kafka_controller_kafkacontroller_globalpartitioncount",
    "kafka_controller_kafkacontroller_globaltopiccount",
    "kafka_controller_kafkacontroller_lastappliedrecordlagms",
    "kafka_controller_kafkacontroller_metadataerrorcount",
    "kafka_controller_kafkacontroller_offlinepartitionscount",
    "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
    "kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount",
    "kafka_server_raftchannelmetrics_incoming_byte_total",
    "kafka_server_raftchannelmetrics_outgoing_byte_total",
    "kafka_server_raftchannelmetrics_request_total",
    "kafka_server_raftchannelmetrics_response_total",
    "kafka_server_raftmetrics_append_records_rate",
    "kafka_server_raftmetrics_commit_latency_avg",
    "kafka_server_raftmetrics_current_epoch",
    "kafka_server_raftmetrics_current_leader",
    "kafka_server_raftmetrics_current_state",
    "kafka_server_raftmetrics_current_vote",
    "kafka_server_raftmetrics_fetch_records_rate",
    "kafka_server_raftmetrics_high_watermark",
    "kafka_server_raftmetrics_log_end_offset",
    "process_open_fds",
];

/// A running node that serves HTTP.
pub struct Watched {
    node: Node,
    pub port: u16,
}

impl Watched {
    pub fn start(id: usize, lines: &str) -> Watched {
        let [port] = free_ports();
        let node = Node::new(id, FILE, "controller", "");
        node.write(&format!("kraftd.http.listener=127.0.0.1:{port}\n{lines}"));
        let node = node.formatted();
        let started = node.typed(&[START, "-daemon", FILE]);
        assert!(started.status.success(), "{started:?}");
        node.wait_until("serves", || node.serves());
        Watched { node, port }
    }

    fn get(&self, path: &str) -> (String, String) {
        exchange(
            self.port,
            &format!("GET {path} HTTP/1.1\r\nHost: kraftd\r\n\r\n"),
        )
    }

    /// Returns each sample by its name and labels.
    fn samples(&self) -> BTreeMap<String, f64> {
        let (head, body) = self.get("/metrics");
        assert!(head.starts_with("HTTP/1.1 200 OK"), "{head}");
        let samples = body.lines().filter(|line| !line.starts_with('#'));
        let sample = |line: &str| {
            let (name, value) = line.rsplit_once(' ').expect("a value");
            (name.to_owned(), value.parse().expect("a number"))
        };
        samples.map(sample).collect()
    }

    /// Waits until the node leads and has committed its first records, and returns its metrics.
    pub fn samples_of_leader(&self) -> BTreeMap<String, f64> {
        const ACTIVE: &str = "kafka_controller_kafkacontroller_activecontrollercount";
        const VERSION: &str = "kafka_server_metadataloader_currentmetadataversion";
        const NO_BROKER: &str = "kraftd_verdict{code=\"\",level=\"warning\"}";
        let mut samples = BTreeMap::new();
        self.node.wait_until("leads", || {
            samples = self.samples();
            samples[ACTIVE] == 1.0
                && samples.contains_key(VERSION)
                && samples.contains_key(NO_BROKER)
        });
        samples
    }
}

/// Sends this text, and returns the head and the body of the answer.
fn exchange(port: u16, request: &str) -> (String, String) {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("connects");
    // The server may refuse a large request before it has read all of it.
    let _refused = stream.write_all(request.as_bytes());
    let mut answer = Vec::new();
    let _reset = stream.read_to_end(&mut answer);
    let answer = text(&answer);
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
    (head.to_owned(), body.to_owned())
}

/// Removes the labels from the name of a sample.
fn family(sample: &str) -> &str {
    sample.split('{').next().unwrap_or_default()
}

/// The names, types and labels of all metrics. `UPDATE=1 cargo test --test it monitoring` writes the file again.
#[test]
fn metrics_have_the_names_of_strimzi() {
    let watched = Watched::start(300, "");
    let samples = watched.samples_of_leader();
    let families: BTreeSet<&str> = samples.keys().map(|name| family(name)).collect();
    let missing = QUERIED.iter().filter(|name| !families.contains(**name));
    assert_eq!(missing.collect::<Vec<_>>(), Vec::<&&str>::new());

    let (_, body) = watched.get("/metrics");
    let version = format!("version=\"{}\"", env!("CARGO_PKG_VERSION"));
    let without_value = |line: &str| match line.starts_with('#') {
        true => line.to_owned(),
        false => line
            .rsplit_once(' ')
            .map_or("", |(name, _)| name)
            .to_owned(),
    };
    let shown: Vec<String> = body.lines().map(without_value).collect();
    let shown = shown.join("\n").replace(&version, "version=\"VERSION\"") + "\n";
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/server/monitoring/strimzi.txt");
    if env::var_os("UPDATE").is_some() {
        fs::write(&path, &shown).expect("writes");
    }
    let expected = fs::read_to_string(&path).expect("the expected metrics");
    assert!(shown == expected, "not as in {}:\n{shown}", path.display());

    let document = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/MONITORING.md");
    let document = fs::read_to_string(document).expect("docs/MONITORING.md");
    let is_told = |name: &&&str| {
        let parts = ["_bucket", "_sum", "_count"];
        let base = parts.iter().find_map(|part| name.strip_suffix(part));
        document.contains(&format!("`{name}`"))
            || base.is_some_and(|base| document.contains(&format!("`{base}`")))
    };
    let untold: Vec<&&str> = families.iter().filter(|name| !is_told(name)).collect();
    assert!(untold.is_empty(), "docs/MONITORING.md lacks {untold:?}");
}

#[test]
fn metrics_have_correct_values() {
    let watched = Watched::start(301, "");
    let samples = watched.samples_of_leader();
    let id = watched.node.id as f64;
    for (name, expected) in [
        ("kafka_controller_kafkacontroller_activebrokercount", 0.0),
        ("kafka_controller_kafkacontroller_globaltopiccount", 0.0),
        ("kafka_server_raftmetrics_current_leader", id),
        ("kafka_server_raftmetrics_current_vote", id),
        ("kafka_server_raftmetrics_number_of_voters", 1.0),
        (
            "kafka_server_raftmetrics_current_state{current_state=\"leader\"}",
            1.0,
        ),
        ("kafka_server_metadataloader_currentmetadataversion", 30.0),
        ("kraftd_elections_total{cause=\"no_leader\"}", 1.0),
    ] {
        assert_eq!(samples.get(name), Some(&expected), "{name}");
    }
    let committed = |samples: &BTreeMap<String, f64>| samples["kraftd_commit_seconds_count"];
    let before = committed(&samples);
    watched.node.wait_until("commits an idle record", || {
        committed(&watched.samples()) > before
    });
    // A scrape may come just between the append of a record and its commit.
    watched.node.wait_until("has committed everything", || {
        let samples = watched.samples();
        let end = samples["kafka_server_raftmetrics_log_end_offset"];
        samples["kafka_server_raftmetrics_high_watermark"] == end
    });
    let samples = watched.samples();
    let parts = ["queue", "disk", "replication"];
    let part = |part| samples[&format!("kraftd_commit_part_seconds_sum{{part=\"{part}\"}}")];
    let (sum, total) = (
        parts.map(part).iter().sum::<f64>(),
        samples["kraftd_commit_seconds_sum"],
    );
    assert!(
        (sum - total).abs() < 1e-6 && total > 0.0,
        "{sum} of {total}"
    );
    assert!(samples["kraftd_disk_sync_seconds_count"] > 0.0);
}

/// Prometheus requires that the values of a metric are in a row, below one header.
#[test]
fn metrics_of_several_brokers_have_one_header() {
    let [port] = free_ports();
    let listener = format!("kraftd.http.listener=127.0.0.1:{port}");
    let cluster = Cluster::start(&Settings::new(Kind::Kraftd, 1, 0).with(&listener));
    cluster.fake_broker(11);
    cluster.fake_broker(12);
    let (_, body) = exchange(port, "GET /metrics HTTP/1.0\r\n\r\n");
    assert_eq!(body.matches("{broker=\"12\"}").count(), 2, "{body}");
    let mut headers = BTreeSet::new();
    for header in body.lines().filter(|line| line.starts_with("# TYPE")) {
        assert!(headers.insert(header), "twice: {header}");
    }
}

#[test]
fn metric_names_depend_on_the_configured_dialect() {
    for (id, dialect, expected) in [
        (
            302,
            "jmx-exporter",
            "kafka_server_raft_metrics_current_state{state=\"leader\"}",
        ),
        (
            303,
            "Confluent",
            "kafka_controller_controllerstats_uncleanleaderelectionspersec",
        ),
    ] {
        let watched = Watched::start(id, &format!("kraftd.metrics.dialect={dialect}\n"));
        let samples = watched.samples_of_leader();
        assert!(samples.contains_key(expected), "{samples:#?}");
        assert!(samples.contains_key("kafka_server_raft_metrics_commit_latency_max"));
    }
}

#[test]
fn the_expiry_of_a_certificate_follows_its_renewal() {
    const SERIES: &str = "kraftd_certificate_expiry_timestamp_seconds{depth=\"0\",listener=\"CONTROLLER\",subject=\"CN=node\"} ";
    let (issuer, [port]) = (Issuer::with_authority(), free_ports());
    let settings = Settings::new(Kind::Kraftd, 1, 0)
        .with(&format!("kraftd.http.listener=127.0.0.1:{port}"))
        .with("listener.security.protocol.map=CONTROLLER:SSL")
        .with(&issuer.stores("node", &["ca"]));
    let mut cluster = Cluster::format(&settings);
    cluster.controllers[0].start();
    cluster.controllers[0].wait_until_started(1);
    let shows_expiry = || {
        let seconds = issuer
            .shell("date +%s -d \"$(openssl x509 -in node.crt -noout -enddate | cut -d = -f 2)\"");
        wait_for(&seconds, Duration::from_secs(30), || {
            let metrics = scrape(port);
            metrics
                .contains(&format!("{SERIES}{seconds}"))
                .then_some(())
                .ok_or(metrics)
        });
    };
    shows_expiry();
    issuer.issue(
        "node",
        Order {
            sign: "-days 90",
            ..by("ca", NODE)
        },
    );
    shows_expiry();
}

#[test]
fn every_alert_finds_its_metric_in_every_dialect() {
    let alerts = include_str!("../../../examples/prometheus/alerts.yml");
    for (id, dialect) in (8_040..).zip(["strimzi", "strimzi-reporter", "jmx-exporter", "confluent"])
    {
        let mut samples =
            Watched::start(id, &format!("kraftd.metrics.dialect={dialect}\n")).samples_of_leader();
        // This node has no TLS.
        samples.insert(
            "kraftd_certificate_expiry_timestamp_seconds".to_owned(),
            0.0,
        );
        for alert in alerts.split("- alert:").skip(1) {
            let mut words = alert.split([' ', '(', ')', '[']);
            assert!(
                words.any(|it| samples.keys().any(|name| family(name) == family(it))),
                "{dialect}:{alert}"
            );
        }
    }
}

#[test]
fn invalid_http_requests_are_rejected() {
    let watched = Watched::start(304, "");
    let long = "x".repeat(20_000);
    for (request, status) in [
        (
            "POST /metrics HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
            "405",
        ),
        ("GET /nothing HTTP/1.1\r\nHost: a\r\n\r\n", "404"),
        ("GET /../../etc/passwd HTTP/1.1\r\nHost: a\r\n\r\n", "404"),
        ("no HTTP at all\r\n\r\n", "400"),
        (&format!("GET /{long} HTTP/1.1\r\nHost: a\r\n\r\n"), "4"),
        (&format!("GET / HTTP/1.1\r\nX: {long}\r\n\r\n"), "431"),
    ] {
        let (head, _) = exchange(watched.port, request);
        let start = format!("HTTP/1.1 {status}");
        // The end of a connection with unread data may overtake the answer.
        let is_refused = head.starts_with(&start) || head.is_empty() && request.len() > 10_000;
        assert!(is_refused, "{}: {head}", &request[..30.min(request.len())]);
    }
}

/// As `nc -N` does.
#[test]
fn http_clients_that_close_their_side_after_the_request_get_a_response() {
    let watched = Watched::start(329, "");
    for _ in 0..20 {
        let mut stream = TcpStream::connect(("127.0.0.1", watched.port)).expect("connects");
        let request = b"GET /healthz HTTP/1.1\r\nHost: kraftd\r\n\r\n";
        stream.write_all(request).expect("sends");
        stream.shutdown(Shutdown::Write).expect("closes");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        assert!(response.starts_with("HTTP/1.1 "), "{response}");
    }
}

/// Clients that send nothing keep others out for some seconds at most, and never the quorum.
#[test]
fn silent_http_clients_are_disconnected() {
    let watched = Watched::start(305, "");
    let connect = |_| TcpStream::connect(("127.0.0.1", watched.port)).expect("connects");
    let mut silent: Vec<TcpStream> = (0..100).map(connect).collect();
    assert!(watched.node.serves());
    for stream in &mut silent {
        let patience = Duration::from_secs(10);
        stream.set_read_timeout(Some(patience)).expect("a timeout");
        let ended = stream.read_to_end(&mut Vec::new());
        let is_reset = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionReset;
        let is_closed = matches!(&ended, Ok(0)) || ended.as_ref().is_err_and(is_reset);
        assert!(is_closed, "{ended:?}");
    }
    thread::sleep(Duration::from_millis(100));
    assert!(watched.get("/metrics").0.starts_with("HTTP/1.1 200"));
}

#[test]
fn errors_explain_an_invalid_http_listener() {
    let [taken] = free_ports();
    let _holder = std::net::TcpListener::bind(("127.0.0.1", taken)).expect("binds");
    for (lines, expected) in [
        ("kraftd.http.listener=9404\n".to_owned(), "write HOST:PORT"),
        (
            "kraftd.http.listener=http://localhost:9404\n".to_owned(),
            "write HOST:PORT",
        ),
        (
            "kraftd.http.listener=localhost:0\n".to_owned(),
            "the port must be a number from 1 to 65535",
        ),
        (
            "kraftd.metrics.dialect=datadog\n".to_owned(),
            "it must be one of strimzi, jmx-exporter, confluent",
        ),
        (
            "kraftd.http.listner=localhost:9404\n".to_owned(),
            "did you mean kraftd.http.listener?",
        ),
        (
            format!("kraftd.http.listener=127.0.0.1:{taken}\n"),
            &format!(
                "cannot listen on kraftd.http.listener=127.0.0.1:{taken}: Address already in use"
            ),
        ),
    ] {
        let node = home::Node::new(306, FILE, "controller", "");
        node.write(&lines);
        let checked = node.typed(&["bin/kraftd", "check", FILE]);
        let said = text(&checked.stdout);
        assert!(
            said.to_lowercase().contains(&expected.to_lowercase()),
            "{said}"
        );
    }
}

#[test]
fn health_checks_return_the_reason() {
    let watched = Watched::start(307, "");
    watched.samples_of_leader();
    for path in ["/healthz", "/readyz"] {
        let (head, body) = watched.get(path);
        assert!(head.starts_with("HTTP/1.1 200"), "{path}: {head}");
        assert_eq!(body, "ok\n");
        let request = format!("HEAD {path} HTTP/1.1\r\nHost: kraftd\r\n\r\n");
        let (head, body) = exchange(watched.port, &request);
        assert!(
            head.starts_with("HTTP/1.1 200") && body.is_empty(),
            "{path}: {head}"
        );
    }
    // Two of these three voters do not exist.
    let [port, other, another] = free_ports();
    let node = Node::new(308, FILE, "controller", "");
    let (id, own) = (node.id, node.port);
    node.write(&format!(
        "kraftd.http.listener=127.0.0.1:{port}\n\
         controller.quorum.voters={id}@localhost:{own},1@localhost:{other},2@localhost:{another}\n"
    ));
    let node = node.formatted();
    assert!(node.typed(&[START, "-daemon", FILE]).status.success());
    node.wait_until("serves", || node.serves());
    let lonely = Watched { node, port };
    assert!(lonely.get("/healthz").0.starts_with("HTTP/1.1 200"));
    let (head, body) = lonely.get("/readyz");
    assert!(head.starts_with("HTTP/1.1 503"), "{head}");
    assert!(
        body.starts_with("this voter knows no leader in epoch "),
        "{body}"
    );
}

#[test]
fn the_web_page_gets_the_status_report() {
    let watched = Watched::start(309, "");
    watched.samples_of_leader();
    let (head, body) = watched.get("/");
    assert!(head.contains("content-type: text/html"), "{head}");
    // The page must work without access to the internet.
    for outside in ["http://", "https://", "<link", "@import", "src="] {
        let body = body.replace("http://www.w3.org/2000/svg", "");
        let body = body.replace("<link rel=\"icon\" href=\"data:,\">", "");
        assert!(!body.contains(outside), "the page has {outside}");
    }
    let (head, body) = watched.get("/status.json");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    let data: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    let id = watched.node.id;
    assert_eq!(data["report"]["leader"]["id"], id);
    assert_eq!(data["report"]["findings"], serde_json::json!([]));
    assert_eq!(data["leaders"][0]["leader"], id);
    assert!(data["commits"][0]["count"].as_u64() > Some(0));
}

/// The disk hangs: here, a file in the directory is a pipe that has no writer.
#[test]
fn reports_and_a_stop_do_not_wait_for_a_hanging_disk() {
    let watched = Watched::start(310, "");
    let threads = || watched.samples()["process_threads"];
    watched.get("/status.json");
    let before = threads();
    let file = watched.node.home().join("data/meta.properties");
    fs::remove_file(&file).expect("removes");
    mknodat(CWD, &file, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).expect("a pipe");
    for _ in 0..3 {
        // Longer than a report is shown.
        thread::sleep(Duration::from_millis(1_100));
        let (head, _) = watched.get("/status.json");
        assert!(head.starts_with("HTTP/1.1 200 OK"), "{head}");
    }
    let more = threads() - before;
    assert!(more <= 1.0, "{more} more threads");
    let status = watched.node.typed(&["bin/kraftd.sh", "status", FILE]);
    assert_eq!(status.status.code(), Some(0), "{status:?}");
    let stopped = watched.node.stop();
    assert_eq!(stopped.status.code(), Some(0), "{stopped:?}");
}
