//! A short scenario with Kafka's brokers and clients. tests/java has the long ones, and compares them with Java's
//! controllers.

use kraftd::protocol::{ErrorCode, api::Response};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings},
    load::Load,
    requests,
};

const TOPIC: &str = "orders";
const MESSAGES_PER_SECOND: usize = 200;

#[test]
fn no_message_is_lost_when_the_leader_dies_and_a_broker_stops() {
    let mut cluster = Cluster::start(&Settings::new(Kind::Kraftd, 3, 2));
    let create = requests::create(vec![requests::topic(TOPIC, 4, 2)], false);
    cluster.ask_leader(7, &create, |response| {
        let done = [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS];
        matches!(response, Response::CreateTopics(created) if done.contains(&created.topics[0].error_code))
    });
    let mut load = Load::start(&cluster, TOPIC, 1_000, MESSAGES_PER_SECOND);
    load.wait_until_consumed_more(MESSAGES_PER_SECOND);

    let old = cluster.wait_for_leader(ELECTION_TIMEOUT);
    cluster.controllers[old.index].kill();
    // The new leader must move the partitions of this broker, or the producer cannot finish.
    cluster.brokers[0].stop(ELECTION_TIMEOUT);
    load.wait_until_consumed_more(MESSAGES_PER_SECOND);
    load.finish();
}
