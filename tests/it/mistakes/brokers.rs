//! Tests brokers that cannot be served. Each gets the right error, and the log says what is wrong and what to
//! do.

use kraftd::protocol::{ErrorCode, messages::broker_registration::BrokerRegistrationRequest};

use super::site::{CLUSTER_ID, OTHER_CLUSTER, Site, kraftd};
use testing::{
    client::Client,
    process::run_to_end,
    requests::{assigned, create, heartbeat, registration},
};

const OLD: &str = "It is older than the features of this cluster: upgrade it, or lower the feature with \
    kafka-features.sh downgrade.";
const NEW: &str = "It is newer than the features of this cluster: raise the feature with kafka-features.sh \
    upgrade once all nodes support it, or start an older release of the broker.";

/// The id of a broker, what is wrong with its registration, the expected error, and the expected line of the
/// log.
type Refused = (
    i32,
    fn(&mut BrokerRegistrationRequest),
    ErrorCode,
    &'static str,
);

fn offers(request: &mut BrokerRegistrationRequest, name: &str, min: i16, max: i16) {
    let mut features = request.features.iter_mut();
    let feature = features.find(|feature| feature.name == name);
    let feature = feature.expect("a feature of all brokers");
    (feature.min_supported_version, feature.max_supported_version) = (min, max);
}

const REFUSED: &[Refused] = &[
    (
        101,
        |request| offers(request, "metadata.version", 1, 21),
        ErrorCode::UNSUPPORTED_VERSION,
        "Unable to register because the broker does not support finalized version 30 of metadata.version. \
         The broker wants a version between 1 and 21, inclusive. It is older than this cluster: upgrade it. If the cluster has \
         no data yet, you can instead empty the controllers' directories, and format them with --release-version (in \
         kraftd's image, set KRAFTD_RELEASE_VERSION).",
    ),
    (
        102,
        |request| offers(request, "metadata.version", 31, 40),
        ErrorCode::UNSUPPORTED_VERSION,
        "Unable to register because the broker does not support finalized version 30 of metadata.version. \
         The broker wants a version between 31 and 40, inclusive. {new}",
    ),
    (
        103,
        |request| {
            request
                .features
                .retain(|feature| feature.name != "share.version")
        },
        ErrorCode::UNSUPPORTED_VERSION,
        "Unable to register because the broker does not support finalized version 1 of share.version. The \
         broker wants a version between 0 and 0, inclusive. {old}",
    ),
    (
        104,
        |request| request.features.clear(),
        ErrorCode::UNSUPPORTED_VERSION,
        "Request features do not contain 'metadata.version': it runs Kafka 3.0 to 3.2, in which KRaft was a preview \
         that does not work with kraftd. Use Kafka 3.3 or later.",
    ),
    (
        105,
        |request| request.is_migrating_zk_broker = true,
        ErrorCode::BROKER_ID_NOT_REGISTERED,
        "Controller does not support registering ZK brokers.",
    ),
    (
        106,
        |request| request.cluster_id = OTHER_CLUSTER.to_owned(),
        ErrorCode::INCONSISTENT_CLUSTER_ID,
        "Expected cluster ID MkU3OEVBNTcwNTJENDM2Qk, but got cluster ID QkM2RDM0MkQ1MDc1QkVFNw. Either the \
         broker was formatted with a wrong --cluster-id, or its configuration names this controller by \
         mistake.",
    ),
];

#[test]
fn a_rejected_broker_registration_is_answered_and_logged() {
    let site = Site::formatted();
    let _running = site.start();
    site.wait_until_it_leads();
    let mut client = Client::connect(site.port).expect("a connection");
    for (broker, spoil, error, told) in REFUSED {
        let mut request = registration(CLUSTER_ID, *broker, 1);
        spoil(&mut request);
        let answer = client.call(4, request).expect("an answer");
        assert_eq!(answer.error_code, *error, "broker {broker}");
        let line = format!("registration of broker {broker} refused: ");
        let told = told.replace("{old}", OLD).replace("{new}", NEW);
        assert_eq!(site.wait_for_lines(&line), [format!("{line}{told}")]);
    }
    let answer = client.call(4, registration(CLUSTER_ID, 107, 1));
    assert!(answer.expect("an answer").error_code.is_ok());
}

#[test]
fn status_names_fenced_brokers_and_partitions_without_a_leader() {
    let site = Site::formatted();
    let _running = site.start();
    site.wait_until_it_leads();
    let status = || {
        let mut status = kraftd(&["status", "--timeout", "5s"]);
        status.arg(site.file());
        run_to_end("kraftd status", status)
    };
    let mut client = Client::connect(site.port).expect("a connection");
    let answer = client.call(4, registration(CLUSTER_ID, 101, 1));
    let epoch = answer.expect("an answer").broker_epoch;
    let mut beat = |want_fence| {
        let answer = client.call(1, heartbeat((101, epoch), epoch.0, want_fence, false));
        assert_eq!(answer.expect("an answer").is_fenced, want_fence);
    };
    beat(false);
    let healthy = status();
    assert!(
        !healthy.contains("fenced") && !healthy.contains("no leader"),
        "{healthy}"
    );

    let topic = create(vec![assigned("orders", &[&[101]])], false);
    let mut other = Client::connect(site.port).expect("a connection");
    other.exchange(7, &topic).expect("an answer");
    beat(true);
    let of_controller = status();
    // On the host of a broker, no local controller describes the partitions.
    site.set("process.roles", "broker");
    site.set("node.id", "101");
    site.set("listeners", "PLAINTEXT://127.0.0.1:9092");
    let of_broker = status();
    let told = "! Broker 101 is fenced.\n  1 partition has no leader until broker 101 is back: \
                orders-0.\n  Start broker 101 with its disks.";
    for said in [&of_controller, &of_broker] {
        assert!(
            said.contains(told) && said.matches("\n! ").count() == 1,
            "{said}"
        );
        // A drain cannot move a partition without a leader.
        assert!(
            said.contains("This loses all messages of orders-0.") && !said.contains("drain"),
            "{said}"
        );
    }
}
