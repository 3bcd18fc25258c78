//! Stories in which drains and maintenance do not end.

use kraftd::status::Code;

use super::stage::Stage;

/// Drains broker 101, while broker 102 is in maintenance and the only target.
fn waiting_drain() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101");
    stage.run(1, "kraftd broker maintain 102 -c FILE");
    stage.run(1, "kraftd broker drain 101 --execute --no-wait -c FILE");
    stage
}

pub fn a_target_is_in_maintenance() -> Stage {
    let mut stage = waiting_drain();
    stage.knows(Code::MovesBlocked, "the maintenance is over");
    stage
}

pub fn a_plan_is_given_up() -> Stage {
    let mut stage = waiting_drain();
    stage.knows(Code::MovesBlocked, "not to wait");
    stage
}

pub fn another_tool_reassigns() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101");
    stage.fill("large", "101 follower.replication.throttled.replicas=*");
    (0..30).for_each(|_| stage.produce("large"));
    stage.client("set broker 102 follower.replication.throttled.rate=1");
    stage.client("reassign large 102");
    stage.run(1, "kraftd broker drain 101 --execute --no-wait -c FILE");
    stage.at_step("Wait for those reassignments", |stage| {
        stage.client("set broker 102 follower.replication.throttled.rate=1000000000")
    });
    stage
}

/// The tool lowers a replication factor, and keeps the replica on a lost broker. That never ends.
pub fn another_tool_keeps_a_lost_replica() -> Stage {
    let mut stage = Stage::brokers(3);
    stage.fill("orders", "101:103");
    stage.fill("clicks", "103:101");
    stage.stop(&[103]);
    stage.lose(103);
    stage.client("reassign clicks 103");
    stage.run(1, "kraftd broker drain 103 --execute --no-wait -c FILE");
    stage.knows(Code::BrokersDown, "will not return");
    stage.at_step("Cancel these reassignments", |stage| {
        stage.client("reassign clicks cancel")
    });
    stage
}

/// The partition grows after the plan was made.
pub fn the_throttle_is_too_low() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101");
    stage.run(1, "kraftd broker maintain 102 -c FILE");
    let login = stage.login_option().replace("--command-", "--broker-");
    let server = stage.address_of_broker(101).to_owned() + &login;
    let options = format!("--throttle 100kB --max-disk-use 100 --bootstrap-server {server}");
    stage.run(
        1,
        &format!("kraftd broker drain 101 --execute --no-wait {options} -c FILE"),
    );
    (0..150).for_each(|_| stage.produce("orders"));
    stage.run(1, "kraftd broker resume 102 -c FILE");
    stage.knows(Code::MovesStalled, "producers write faster");
    stage
}

pub fn a_drain_has_left_an_offline_replica() -> Stage {
    let mut stage = Stage::brokers(3);
    stage.fill("orders", "101:102");
    stage.fill("single", "101");
    stage.stop(&[101]);
    let said = stage.shell.run(
        1,
        &stage.fill_in(1, "kraftd broker drain 101 --execute -c FILE"),
    );
    assert!(!said.has_succeeded, "{}", said.stdout);
    stage
}

pub fn no_maintenance_was_ended() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102,102:101");
    stage.maintain_all();
    stage
}

impl Stage {
    pub fn maintain_all(&mut self) {
        for id in self.broker_ids() {
            self.run(1, &format!("kraftd broker maintain {id} --no-wait -c FILE"));
        }
        self.knows(Code::AllInMaintenance, "the maintenance is over");
    }
}
