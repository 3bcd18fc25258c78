//! Stories in which real brokers stop, or lose their disks.

use std::fs;

use kraftd::{log::meta_properties, protocol::NodeId, status::Code};
use testing::{
    cluster::{Kind, Settings},
    kafka::RELEASE,
    process::{free_port, wait_for},
    requests,
};

use super::stage::{Quorum, Stage, TIMEOUT};

impl Stage {
    pub fn lose_broker(&mut self, id: i32) {
        self.lose(id);
        self.knows(Code::BrokersDown, "its disk is lost");
        self.knows(Code::BrokersDown, "lost for good");
    }

    /// Moves partition 0 of these topics to the second disk of a broker, and waits until the controller knows that.
    pub fn place_on_second_disk(&mut self, id: i32, topics: &[&str]) {
        let disk = self.disk(id, "second");
        let meta = meta_properties::read(&disk).expect("meta.properties");
        let directory = meta.and_then(|it| it.directory_id).expect("a directory id");
        for topic in topics {
            wait_for("the replica to move", TIMEOUT, || {
                self.try_client(&format!("move {topic} {id} {}", disk.display()))?;
                let state = self.metadata();
                let mut partitions = state.topics.by_name();
                let is_known = partitions.any(|(name, key, it)| {
                    name == *topic
                        && key.partition_id == 0
                        && it.directory(NodeId(id)) == Some(directory)
                });
                (is_known && disk.join(format!("{topic}-0")).is_dir())
                    .then_some(())
                    .ok_or_else(String::new)
            });
        }
    }

    /// Takes the second disk from a running broker. It can be repaired.
    pub fn fail_disk(&mut self, id: i32) {
        let away = self.move_away(id, "second");
        self.knows(Code::BrokerDiskMissing, "you can mount or repair");
        self.at_step("Mount the disk", move |stage| {
            fs::rename(away, stage.disk(id, "second")).expect("moves")
        });
    }

    fn lose_second_disk(&mut self, id: i32) {
        self.move_away(id, "second");
        self.knows(Code::BrokerDiskMissing, "is lost");
    }

    /// Writes messages to a topic while these brokers are stopped. They may be lost.
    fn write_without(&mut self, ids: &[i32], topic: &str) {
        self.stop(ids);
        self.client(&format!("produce {topic} 50"));
    }

    /// Returns the line with which a broker advertises this address.
    pub fn advertising(&self, address: &str) -> String {
        let name = self.setup.broker_listener();
        format!("advertised.listeners={name}://{address}")
    }

    /// Restarts a broker with a wrong port. The operator corrects it at a step with these words.
    fn advertise_wrongly(&mut self, id: i32, words: &'static str) {
        let lines = (
            self.advertising(self.address_of_broker(id)),
            self.advertising(&format!("127.0.0.1:{}", free_port())),
        );
        self.stop(&[id]);
        self.node(id).add_property(&lines.0);
        self.mistype(id, lines, words);
    }

    /// Accepts that a topic starts over.
    fn give_up(&mut self, topic: &str) {
        self.messages.insert(topic.to_owned(), 0);
        self.knows(Code::LeaderStartedOver, "replaced or retired that disk");
    }
}

pub fn all_brokers_are_stopped() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102,102:101");
    stage.fill("single", "101");
    stage.stop(&[101]);
    stage.produce("orders");
    stage.stop(&[102]);
    stage
}

pub fn a_broker_has_lost_its_disk() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102,102:101");
    stage.lose_broker(102);
    stage
}

pub fn a_broker_will_not_return() -> Stage {
    retired("101:103,103:102")
}

pub fn an_empty_broker_will_not_return() -> Stage {
    retired("101:102")
}

pub fn a_broker_was_unregistered_before_its_drain() -> Stage {
    let stage = a_broker_will_not_return();
    unregister(&stage, 103);
    stage
}

pub fn the_cluster_has_shrunk() -> Stage {
    let mut stage = Stage::brokers(3);
    stage.fill("orders", "101:102:103,103:101:102");
    stage.fill("clicks", "103:102");
    stage.lose(103);
    stage.knows(Code::BrokersDown, "will not return");
    stage
}

/// Before Kafka 4.1, the metadata has no minimum.
pub fn only_the_brokers_know_their_minimum() -> Stage {
    let mut settings = Stage::settings(Quorum::Static, 1, 3).at_version("3.9-IV0");
    settings
        .broker_properties
        .push("min.insync.replicas=2".to_owned());
    let mut stage = Stage::running(&settings);
    stage.fill("orders", "101:102:103");
    stage.stop(&[103]);
    stage.wait_for_verdict(1);
    stage.stop(&[102]);
    assert!(stage.try_client("produce orders 1 3").is_err());
    stage.wait_for_verdict(2);
    stage
}

fn unregister(stage: &Stage, id: i32) {
    let server = stage.address_of_broker(102).to_owned() + &stage.login_option();
    stage.run(
        102,
        &format!("kafka-cluster.sh unregister --bootstrap-server {server} --id {id}"),
    );
}

fn retired(replicas: &str) -> Stage {
    let mut stage = Stage::brokers(3);
    stage.fill("orders", replicas);
    stage.lose(103);
    stage.knows(Code::BrokersDown, "will not return");
    stage
}

pub fn the_last_broker_in_sync_is_lost() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102,102:101");
    stage.fill("single", "101");
    stage.write_without(&[102], "orders");
    stage.lose_broker(101);
    stage.give_up("single");
    stage
}

/// Fills a cluster in which broker 101 is the last in sync, and has the only copy of a topic. Then loses its disk.
fn many_older_copies(settings: &Settings) -> Stage {
    let mut stage = Stage::running(settings);
    stage.fill("orders", &["101:102"; 25].join(","));
    stage.fill("single", "101");
    stage.write_without(&[102], "orders");
    stage.stop(&[101]);
    stage.lose_broker(101);
    stage.start(&[102]);
    stage.give_up("single");
    stage
}

/// Below metadata.version 3.7, the controller cannot tell an empty disk from the old one.
pub fn a_disk_is_lost_at_an_old_metadata_version() -> Stage {
    many_older_copies(&Stage::settings(Quorum::Static, 1, 2).at_version("3.6-IV2"))
}

/// Java's controller leaves the partitions without a leader if the new disk is reported after the unfencing, and
/// otherwise elects the empty replicas at once. That is a race, so the story plays this one life of broker 101 itself.
pub fn an_empty_broker_runs_under_java() -> Stage {
    let mut settings = Stage::settings(Quorum::Static, 1, 2)
        .at_version("3.9-IV0")
        .with("broker.session.timeout.ms=3600000");
    settings.voters = vec![Kind::Java("3.9.2")];
    let mut stage = many_older_copies(&settings);
    let broker = (101, stage.cluster.fake_broker(101));
    let disk = requests::registration(&stage.cluster.cluster_id, 101, 1).log_dirs[0];
    for (_, key, _) in stage.metadata().topics.by_name() {
        let report = requests::assign_dirs(broker, disk, key.topic_id, key.partition_id);
        stage.cluster.ask_leader(0, &report, |_| true);
    }
    stage.knows(Code::BrokerDiskMissing, "lost for good");
    stage.at_step("Stop broker 101", move |stage| {
        let heartbeat = requests::heartbeat(broker, i64::MAX, true, false);
        stage.cluster.ask_leader(1, &heartbeat.into(), |_| true);
    });
    stage
}

pub fn an_empty_broker_runs_under_java_while_the_other_is_stopped() -> Stage {
    let mut stage = an_empty_broker_runs_under_java();
    stage.stop(&[102]);
    stage
}

pub fn a_broker_advertises_the_wrong_address() -> Stage {
    let mut stage = Stage::brokers(3);
    stage.fill("orders", "101");
    stage.advertise_wrongly(101, "Correct advertised.listeners of broker 101");
    stage
}

pub fn a_broker_has_another_cluster_id() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102");
    stage.kill(&[102]);
    stage.mount_empty_disks(102);
    stage.run(
        102,
        "kraftd storage format -t QkM2RDM0MkQ1MDc1QkVFNw -c FILE",
    );
    stage.node_mut(102).start();
    stage.knows(Code::BrokersDown, "already running");
    stage.at_step("its meta.properties the cluster id", |stage| {
        stage.kill(&[102]);
        stage.at_step("Mount the empty disk", |stage| stage.mount_empty_disks(102));
        stage.follow_manual("Follow \"Give a broker an empty disk\"", &[102]);
    });
    stage
}

pub fn a_reassignment_waits_for_a_lost_broker() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101");
    stage.stop(&[102]);
    stage.lose(102);
    stage.client("reassign orders 102");
    stage.knows(Code::BrokersDown, "will not return");
    stage.at_step("Cancel these reassignments", |stage| {
        stage.client("reassign orders cancel")
    });
    stage
}

pub fn a_leader_advertises_the_wrong_address() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102");
    stage.stop(&[102]);
    stage.produce("orders");
    stage.advertise_wrongly(101, "advertised.listeners: broker 101 at");
    stage.start(&[102]);
    stage.knows(Code::ReplicasOutOfSync, "do not catch up");
    stage
}

/// Fills a cluster in which broker 101 is the last in sync. Broker 102 lacks more messages than broker 103.
fn two_older_copies() -> Stage {
    let mut stage = Stage::brokers(3);
    stage.fill("orders", "101:102:103");
    stage.stop(&[102]);
    stage.produce("orders");
    stage.write_without(&[103], "orders");
    stage
}

fn wait_for_a_refusal_to_guess(stage: &Stage) {
    wait_for("a refusal to guess", TIMEOUT, || {
        let said = stage
            .shell
            .run(1, "kraftd partition elect --lost 101 --execute");
        let has_refused = !said.has_succeeded && said.stdout.contains("Choose one with --leader");
        has_refused.then_some(()).ok_or(said.stdout)
    });
}

pub fn two_brokers_have_older_copies() -> Stage {
    let mut stage = two_older_copies();
    stage.lose_broker(101);
    stage.start(&[102, 103]);
    wait_for_a_refusal_to_guess(&stage);
    stage
}

pub fn an_empty_broker_runs_beside_two_older_copies() -> Stage {
    let mut stage = two_older_copies();
    stage.kill(&[101]);
    stage.mount_empty_disks(101);
    stage.format(101, "");
    stage.start(&[101, 102, 103]);
    stage.knows(Code::BrokerDiskMissing, "lost for good");
    // With only one running copy, the finding would have a command instead of the procedure.
    wait_for_a_refusal_to_guess(&stage);
    stage
}

pub fn the_last_broker_in_sync_was_unregistered() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102");
    stage.write_without(&[102], "orders");
    stage.stop(&[101]);
    stage.lose_broker(101);
    stage.start(&[102]);
    unregister(&stage, 101);
    stage
}

pub fn a_failed_disk_can_be_repaired() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102");
    stage.fill("single", "101");
    stage.place_on_second_disk(101, &["orders", "single"]);
    stage.fail_disk(101);
    stage
}

pub fn a_disk_with_followers_is_lost() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "102:101");
    stage.place_on_second_disk(101, &["orders"]);
    stage.lose_second_disk(101);
    stage
}

pub fn a_disk_with_the_newest_messages_is_lost() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102");
    stage.fill("single", "101");
    stage.place_on_second_disk(101, &["orders", "single"]);
    stage.write_without(&[102], "orders");
    stage.lose_second_disk(101);
    wait_for("the failure", TIMEOUT, || {
        let said = stage.run(1, "kraftd partition list --offline -c FILE");
        (said.contains("orders") && said.contains("single"))
            .then_some(())
            .ok_or(said)
    });
    stage.start(&[102]);
    stage.give_up("single");
    stage
}

/// The messages were copied to a formatted volume, while the other replica was behind.
pub fn a_disk_has_another_id() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102");
    stage.place_on_second_disk(101, &["orders"]);
    stage.stop(&[102]);
    stage.produce("orders");
    stage.kill(&[101]);
    stage.move_away(101, "second/meta.properties");
    stage.format(101, "");
    stage.start(&[101, 102]);
    stage.knows(
        Code::BrokerDiskMissing,
        "has the messages of all partitions",
    );
    stage
}

pub fn a_volume_was_not_mounted() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102,102:101");
    stage.stop(&[101, 102]);
    let volumes =
        [101, 102].map(|id| ["data", "second"].map(|name| (id, name, stage.move_away(id, name))));
    [101, 102].iter().for_each(|id| stage.format(*id, ""));
    stage.start(&[101, 102]);
    // Only a controller knows when the election was.
    stage.ask_on(1);
    stage.knows(Code::LeaderStartedOver, "only not mounted");
    stage.at_step("and broker 102 last", |stage| stage.stop(&[101, 102]));
    stage.at_step("Mount their old disks", |stage| {
        for (id, name, volume) in volumes.into_iter().flatten() {
            stage.move_away(id, name);
            fs::rename(volume, stage.disk(id, name)).expect("moves");
        }
    });
    stage.at_step("Start those brokers", |stage| {
        stage.start(&[101, 102]);
        stage.facts = vec![(Code::LeaderStartedOver, "have just brought it back")];
    });
    stage
}

pub fn a_throttle_was_left_behind() -> Stage {
    let mut stage = Stage::brokers(2);
    stage.fill("orders", "101:102 leader.replication.throttled.replicas=*");
    stage.client("set broker 101 leader.replication.throttled.rate=1");
    stage.stop(&[102]);
    (0..30).for_each(|_| stage.produce("orders"));
    stage.start(&[102]);
    stage.knows(Code::ReplicasOutOfSync, "do not catch up");
    stage.at_step("the replication throttles", |stage| {
        stage.client("set broker 101 leader.replication.throttled.rate=1000000000")
    });
    stage
}

pub fn a_broker_is_too_old() -> Stage {
    let mut stage = Stage::formatted(&Stage::settings(Quorum::Static, 1, 1));
    stage.start(&[1]);
    stage.mark();
    stage.format_again(101, "--release-version 3.9");
    stage.node_mut(101).kind = Kind::Java("3.9.2");
    stage.node_mut(101).start();
    stage.at_step("with a release of Kafka that supports", |stage| {
        stage.kill(&[101]);
        stage.node_mut(101).kind = Kind::Java(RELEASE);
        stage.start(&[101]);
    });
    stage
}

/// The voter has the id 1, and its directory has the name that an adoption gives it. The broker knows it as voter 0.
pub fn a_new_broker_has_the_old_ids() -> Stage {
    let mut stage = Stage::formatted(&Stage::settings(Quorum::Static, 1, 1));
    let dir = stage.disk(1, "data/__cluster_metadata-1");
    stage
        .node(1)
        .add_property(&format!("log.dirs={}", dir.display()));
    stage.format_again(1, "");
    stage.start(&[1]);
    stage.edit(101, "voters=1@", "voters=0@");
    stage.node_mut(101).start();
    stage.ask_on(1);
    stage.knows(Code::UnregisteredNode, "a new broker");
    stage
}

pub fn a_file_has_the_old_ids() -> Stage {
    let mut stage = a_new_broker_has_the_old_ids();
    stage.ask_on(101);
    stage
}
