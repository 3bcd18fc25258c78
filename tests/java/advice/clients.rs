//! Stories in which all nodes run, but clients fail.

use kraftd::status::Code;

use super::stage::Stage;

/// The brokers of these tests ask for two replicas.
pub fn there_are_too_few_brokers_for_the_offsets() -> Stage {
    let mut stage = Stage::brokers(1);
    stage.fill("orders", "101");
    stage.wait_for_verdict(0);
    assert_eq!(stage.try_client("consume orders 100 3"), Ok("0".to_owned()));
    stage.wait_for_verdict(2);
    assert_eq!(
        stage
            .node(1)
            .log_text()
            .matches("Refused to create the topic __consumer_offsets")
            .count(),
        1
    );
    stage.knows(Code::TopicRefused, "has all its brokers");
    stage.at_step("Restart the brokers", |stage| {
        stage.restart(&[101]);
        assert_eq!(stage.try_client("consume orders 100"), Ok("100".to_owned()));
    });
    stage
}

pub fn a_broker_has_the_address_of_another() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101,102");
    let [first, second] = [101, 102].map(|id| {
        let line = stage.advertising(stage.address_of_broker(id));
        stage.node(id).add_property(&line);
        line
    });
    stage.stop(&[102]);
    stage.mistype(
        102,
        (second, first),
        "Correct advertised.listeners of brokers 101 and 102",
    );
    stage.wait_for_verdict(2);
    let files = [101, 102].map(|id| stage.fill_in(id, "FILE")).join(" ");
    assert!(
        stage
            .run(1, &format!("kraftd check {files}"))
            .contains("has the same address")
    );
    stage
}

pub fn a_drain_has_left_too_few_brokers_for_the_offsets() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101");
    stage.run(1, "kraftd broker drain 102 --execute -c FILE");
    assert_eq!(stage.try_client("consume orders 100 3"), Ok("0".to_owned()));
    stage.knows(Code::TopicRefused, "take replicas again");
    stage
}
