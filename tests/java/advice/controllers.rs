//! Stories in which controllers are down, slow or set up wrongly.

use std::{fs, sync::Arc, time::Duration};

use kraftd::{
    security::sasl::{Login, Mechanism, Password},
    status::Code,
};
use rustix::process::Signal;
use testing::{
    process::{Process, free_port},
    requests,
};

use super::stage::{
    Quorum::{self, Dynamic, Static},
    Stage,
};

/// The words of the step at which the operator wakes a controller that hangs.
const ENDS_HANG: &str = "Check the host and the network";

impl Stage {
    /// Returns a controller that is not the leader, and on whose host the operator is not.
    pub fn follower(&self) -> i32 {
        if self.leader() == 3 { 2 } else { 3 }
    }

    pub fn lose_controller(&mut self, id: i32) {
        self.lose(id);
        self.knows(Code::ControllersDown, "disk is lost");
        self.knows(Code::ControllersDown, "lost its disk");
        self.knows(Code::ControllersDown, "lost their disks");
    }

    pub fn hang_controller(&mut self, id: i32) {
        self.signal_all(id, Signal::STOP);
        self.at_step(ENDS_HANG, move |stage| {
            stage.signal_all(id, Signal::CONT);
        });
    }

    /// This also ends a hang, so no step needs to.
    pub fn kill_all_controllers(&mut self) {
        self.kill(&self.controller_ids());
        self.repairs.retain(|(words, _)| *words != ENDS_HANG);
    }

    /// Restarts a node with a mistake in its file. The operator corrects it at a step with these words.
    pub fn mistype(&mut self, id: i32, (right, wrong): (String, String), words: &'static str) {
        self.kill(&[id]);
        self.edit(id, &right, &wrong);
        self.start(&[id]);
        self.at_step(words, move |stage| {
            stage.edit(id, &wrong, &right);
            stage.restart(&[id]);
        });
    }

    /// Gives these stopped controllers wrong ports for all other voters. The operator corrects them when told to.
    fn mistype_other_voters(&mut self, ids: [i32; 2]) {
        let right = self.quorum_line(ids[0]);
        for id in ids {
            let port = |other| match other == id {
                true => self.node(id).port,
                false => free_port(),
            };
            let wrong = [1, 2, 3].map(|other| format!("{other}@127.0.0.1:{}", port(other)));
            let wrong = format!("controller.quorum.voters={}", wrong.join(","));
            self.edit(id, &right, &wrong);
        }
        self.knows(Code::ControllersDown, "at another address");
        self.at_step("Correct the address", move |stage| {
            for id in ids {
                stage.edit(id, &stage.quorum_line(id), &right);
            }
            stage.restart(&ids);
        });
    }

    /// Returns a quorum whose leader does not resign without a majority, and its followers. The operator is on the
    /// leader's host.
    fn with_patient_leader() -> (Stage, [i32; 2]) {
        let timeout = "controller.quorum.fetch.timeout.ms=600000";
        let mut stage = Stage::running(&Stage::settings(Static, 3, 0).with(timeout));
        let leader = stage.leader();
        stage.ask_on(leader);
        (stage, [leader % 3 + 1, (leader + 1) % 3 + 1])
    }

    /// Delays the syncs of a controller by a minute, until the result is dropped.
    fn stall_disk(&mut self, id: i32) -> Process {
        self.node_mut(id).delay_syncs(Duration::from_secs(60))
    }
}

pub fn a_controller_is_stopped() -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.stop(&[2]);
    stage
}

pub fn all_dynamic_voters_are_stopped() -> Stage {
    let mut stage = Stage::controllers(Dynamic);
    stage.kill(&[1, 2, 3]);
    let found = stage.findings(&stage.view).expect("a report");
    assert_eq!(found.len(), 1, "{found:#?}");
    stage
}

pub fn a_static_voter_has_lost_its_disk() -> Stage {
    without_disks(Static, &[2])
}

pub fn a_dynamic_voter_has_lost_its_disk() -> Stage {
    without_disks(Dynamic, &[2])
}

pub fn two_dynamic_voters_have_lost_their_disks() -> Stage {
    without_disks(Dynamic, &[2, 3])
}

fn without_disks(quorum: Quorum, ids: &[i32]) -> Stage {
    let mut stage = Stage::controllers(quorum);
    ids.iter().for_each(|id| stage.lose_controller(*id));
    // Without a leader, only a controller's own host shows that brokers are fenced.
    stage.is_seen_everywhere = stage.broker_ids().is_empty() || ids.len() == 1;
    stage
}

pub fn a_controller_hangs() -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.hang_controller(stage.follower());
    stage
}

pub fn a_static_host_is_lost() -> Stage {
    without_host(Static)
}

pub fn a_dynamic_host_is_lost() -> Stage {
    without_host(Dynamic)
}

fn without_host(quorum: Quorum) -> Stage {
    let mut stage = Stage::controllers(quorum);
    let id = stage.follower();
    stage.signal_all(id, Signal::STOP);
    stage.knows(Code::ControllersUnreachable, "its host is lost");
    stage
}

/// Controller 1 has this address for controller 3.
fn with_address(wrong: &str) -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.mistype(
        1,
        (stage.node(3).endpoint(), wrong.to_owned()),
        "Correct the address of controller 3",
    );
    stage.ask_on(1);
    stage
}

pub fn a_file_has_the_wrong_port() -> Stage {
    let mut stage = with_address(&format!("127.0.0.1:{}", free_port()));
    stage.knows(Code::ControllersDown, "at another address");
    stage
}

pub fn a_file_has_the_wrong_name() -> Stage {
    let mut stage = with_address("no-such-host.invalid:9093");
    stage.knows(Code::UnresolvedName, "the name is wrong");
    stage
}

pub fn a_file_swaps_two_addresses() -> Stage {
    let mut stage = Stage::controllers(Static);
    let [second, third] = [2, 3].map(|id| stage.node(id).endpoint());
    let lists = (
        format!("2@{second},3@{third}"),
        format!("2@{third},3@{second}"),
    );
    stage.mistype(1, lists, "Correct the address of controllers 2 and 3");
    stage.ask_on(1);
    stage
}

pub fn the_voters_do_not_reach_each_other() -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.kill(&[1, 2, 3]);
    stage.mistype_other_voters([2, 3]);
    // Only controller 1 can win an election. It begins one only if it was a follower, and then leads without followers.
    stage.node(1).add_property(
        "controller.quorum.election.timeout.ms=3600000\ncontroller.quorum.fetch.timeout.ms=3600000",
    );
    stage.start(&[2, 3, 1]);
    let address = stage.node(1).endpoint() + &stage.login_option();
    stage.view.1 = format!("kraftd status --bootstrap-controller {address}");
    stage.knows(Code::NoLeader, "still no leader");
    stage
}

pub fn a_controller_has_another_password() -> Stage {
    let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" password=\"right\" \
                user_admin=\"right\";";
    let mut settings = Stage::settings(Static, 3, 0)
        .with("listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT")
        .with("sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN")
        .with(&format!(
            "listener.name.controller.plain.sasl.jaas.config={jaas}"
        ));
    settings.login = Some(Arc::new(Login {
        mechanism: Mechanism::named("PLAIN").expect("a mechanism"),
        name: "admin".to_owned(),
        password: Password::new("right"),
        is_token: false,
    }));
    let mut stage = Stage::running(&settings);
    let passwords = ("\"right\"".to_owned(), "\"wrong\"".to_owned());
    stage.mistype(
        3,
        passwords,
        "Correct the security settings of controller 3",
    );
    stage.ask_on(1);
    stage
}

pub fn a_controller_has_another_cluster_id() -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.kill(&[3]);
    stage.mount_empty_disks(3);
    let format = "kraftd storage format -t QkM2RDM0MkQ1MDc1QkVFNw -c FILE";
    stage.run(3, &format!("{format} {}", stage.setup.format_options()));
    stage.start(&[3]);
    stage.knows(
        Code::WrongCluster,
        "controller 3 was formatted with the wrong --cluster-id",
    );
    stage
}

pub fn each_new_controller_has_its_own_cluster_id() -> Stage {
    let mut stage = Stage::formatted(&Stage::settings(Static, 3, 0));
    for id in [2, 3] {
        stage.mount_empty_disks(id);
        stage.run(
            id,
            "kraftd storage format -t $(kraftd storage random-uuid) -c FILE",
        );
    }
    stage.start(&[1, 2, 3]);
    stage.ask_on(1);
    stage.knows(Code::WrongCluster, "the cluster is new");
    stage.at_step("Format each of them", |stage| {
        [2, 3].into_iter().for_each(|id| stage.format(id, ""))
    });
    stage
}

pub fn the_local_disk_stalls() -> Stage {
    let mut stage = Stage::controllers(Static);
    let id = stage.follower();
    let stall = stage.stall_disk(id);
    stage.at_step("Check the disk", |_| drop(stall));
    stage.ask_on(id);
    stage
}

pub fn a_remote_disk_stalls() -> Stage {
    let mut stage = the_local_disk_stalls();
    stage.view = stage.view_of(1);
    stage.knows(Code::VoterBehind, "does not catch up");
    stage
}

pub fn the_disks_of_both_followers_stall() -> Stage {
    let (mut stage, followers) = Stage::with_patient_leader();
    let stalls = followers.map(|id| stage.stall_disk(id));
    stage.at_step("Check the disks", |_| drop(stalls));
    stage.at_step("Check the network", |_| ());
    stage
}

pub fn the_followers_no_longer_reach_their_leader() -> Stage {
    let (mut stage, followers) = Stage::with_patient_leader();
    stage.kill(&followers);
    stage.mistype_other_voters(followers);
    stage.start(&followers);
    stage
}

pub fn a_dynamic_voter_advertises_a_closed_port() -> Stage {
    let mut stage = Stage::controllers(Dynamic);
    let id = stage.follower();
    let wrong = format!(
        "advertised.listeners=CONTROLLER://127.0.0.1:{}",
        free_port()
    );
    stage.node(id).add_property(&wrong);
    stage.restart(&[id]);
    stage.at_step("correct its advertised.listeners", move |stage| {
        stage.edit(id, &wrong, "");
        stage.restart(&[id]);
    });
    stage
}

pub fn a_voter_copies_slowly() -> Stage {
    let mut stage = Stage::controllers(Static);
    let id = stage.follower();
    let leader = stage.leader();
    stage.format_again(id, "");
    // The new voter gets one small batch with each fetch.
    let mut client = stage.node(leader).connect().expect("connects");
    for value in 1000..6000 {
        let value = value.to_string();
        let change = [(
            "log.segment.delete.delay.ms",
            requests::SET,
            Some(value.as_str()),
        )];
        client
            .exchange(1, &requests::alter((requests::BROKER, ""), &change, false))
            .expect("a response");
    }
    stage
        .node(id)
        .add_property("controller.quorum.fetch.max.bytes=1");
    stage.view = stage.view_of(leader);
    stage.start(&[id]);
    stage
}

pub fn the_file_is_on_another_host() -> Stage {
    let mut stage = Stage::controllers(Static);
    let text = fs::read_to_string(stage.node(1).properties()).expect("a file");
    fs::write(
        stage.disk(1, "copy.properties"),
        format!("{text}log.dirs=elsewhere\n"),
    )
    .expect("writes");
    stage.ask_on(1);
    stage.view.1 = "kraftd status copy.properties".to_owned();
    stage.knows(Code::LocalNodeSilent, "only want to see the quorum");
    stage
}

pub fn a_file_names_the_directory_of_another_node() -> Stage {
    let mut stage = Stage::controllers(Static);
    let dirs = ("node-3/data".to_owned(), "node-2/data".to_owned());
    stage.mistype(3, dirs, "Correct node.id or log.dirs");
    stage.ask_on(3);
    stage
}

pub fn a_file_has_lost_its_voters() -> Stage {
    let mut stage = Stage::controllers(Static);
    let servers = format!(
        "controller.quorum.bootstrap.servers={}",
        stage.node(1).endpoint()
    );
    stage.mistype(
        3,
        (stage.quorum_line(3), servers),
        "Copy controller.quorum.voters",
    );
    stage.ask_on(3);
    stage
}

/// Returns three stopped controllers of a new dynamic quorum, formatted with these options.
pub fn new_quorum(options: [&str; 3]) -> Stage {
    let mut stage = Stage::formatted(&Stage::settings(Dynamic, 3, 0));
    (1..)
        .zip(options)
        .for_each(|(id, options)| stage.format_again(id, options));
    stage
}

pub fn no_controller_was_formatted_as_a_voter() -> Stage {
    let mut stage = new_quorum(["--no-initial-controllers"; 3]);
    stage.start(&[1, 2, 3]);
    stage.ask_on(1);
    stage.knows(Code::NoVoters, "the cluster is new");
    stage
}

pub fn two_controllers_were_never_added() -> Stage {
    let mut stage = new_quorum([
        "--standalone",
        "--no-initial-controllers",
        "--no-initial-controllers",
    ]);
    stage.start(&[1, 2, 3]);
    stage
}

pub fn a_dynamic_voter_was_formatted() -> Stage {
    let mut stage = Stage::controllers(Dynamic);
    stage.format_again(2, "--no-initial-controllers");
    stage.start(&[2]);
    stage
}

/// The variable would win over the node that runs on a host.
pub fn a_variable_names_the_cluster() -> Stage {
    let mut stage = a_dynamic_voter_was_formatted();
    stage.shell.profile = vec![("KRAFTD_BOOTSTRAP_CONTROLLER", stage.node(1).endpoint())];
    stage
}

pub fn a_voter_has_moved() -> Stage {
    let mut stage = Stage::controllers(Dynamic);
    let old = format!("://{}", stage.node(3).endpoint());
    stage.stop(&[3]);
    stage.node_mut(3).port = free_port();
    stage.edit(3, &old, &format!("://{}", stage.node(3).endpoint()));
    stage.start(&[3]);
    stage.ask_on(1);
    stage
}

pub fn a_new_controller_has_the_wrong_servers() -> Stage {
    let mut stage = new_quorum([
        "--standalone",
        "--no-initial-controllers",
        "--no-initial-controllers",
    ]);
    stage.start(&[1, 3]);
    let wrong = format!(
        "controller.quorum.bootstrap.servers=127.0.0.1:{}",
        free_port()
    );
    stage.mistype(
        2,
        (stage.quorum_line(2), wrong),
        "Correct controller.quorum.bootstrap.servers",
    );
    stage.ask_on(2);
    stage.knows(Code::NoVoters, "runs at other addresses");
    stage
}

pub fn a_file_omits_a_voter() -> Stage {
    let mut stage = Stage::controllers(Static);
    let (id, leader) = (stage.follower(), stage.leader());
    let shorter = [id, leader].map(|it| format!("{it}@{}", stage.node(it).endpoint()));
    let lines = (
        stage.quorum_line(id),
        format!("controller.quorum.voters={}", shorter.join(",")),
    );
    stage.mistype(id, lines, "Copy controller.quorum.voters");
    stage.ask_on(id);
    stage.knows(Code::VotersDiffer, "Unless you are adding a voter");
    stage
}

pub fn a_file_lists_a_removed_voter() -> Stage {
    let mut stage = Stage::controllers(Dynamic);
    let voters = [1, 2, 3].map(|id| format!("{id}@{}", stage.node(id).endpoint()));
    stage.edit(
        1,
        &stage.quorum_line(1),
        &format!("controller.quorum.voters={}", voters.join(",")),
    );
    stage.restart(&[1]);
    stage.run(1, "kraftd status FILE --wait --timeout 2m");
    let remove = requests::remove_voter(&stage.cluster.cluster_id, 3, stage.node(3).directory_id());
    stage.cluster.ask_leader(0, &remove, |answer| {
        format!("{answer:?}").contains("error_code: NONE")
    });
    stage.kill(&[3]);
    stage.ask_on(1);
    stage
}
