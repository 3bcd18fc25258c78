//! Random histories that have once failed, cut down to the events that matter.

use kraftd::protocol::NodeId;

use super::{
    brokers::{Cluster, Connection, Setup},
    histories::{BROKERS, Event::*, play},
};

/// Kafka elects a replica that was reassigned away and back, because it stays eligible. In the second history, it is
/// empty.
#[test]
fn a_replica_that_was_reassigned_away_and_back_is_no_reason_to_stop_waiting() {
    let reassign = |partition, to| Reassign {
        partition,
        to: vec![to],
    };
    let (is_orderly, keeps_files) = (true, true);
    let with_its_messages = vec![
        Kill(1),
        reassign(1, 1),
        RecreateAll {
            is_orderly,
            keeps_files,
        },
        reassign(0, 1),
        reassign(0, 3),
        Start(3),
        Command("unregister 1"),
    ];
    play((Setup::plain(""), with_its_messages));
    let without_them = vec![
        FailDisk(2),
        FailDisk(1),
        reassign(1, 3),
        Stop(3),
        TakeDisk {
            broker: 3,
            is_replaced: true,
        },
        reassign(1, 1),
        Start(3),
    ];
    play((
        Setup::plain("cluster kraftd.elect.replaced.replicas=false"),
        without_them,
    ));
}

/// The operator elects a replica whose folder was moved. It stops before the complete one has caught up.
#[test]
fn a_complete_replica_stays_eligible_when_a_replacement_is_elected() {
    let elected = [
        Stop(2),
        Stop(1),
        RetireDisk(1),
        Stop(3),
        Start(1),
        ElectUncleanly,
    ];
    play((
        Setup::plain(""),
        [&elected[..], &[Start(3), Stop(1)]].concat(),
    ));
}

/// Kafka elects a broker that led before the ELR feature was turned off, although another one has led since.
#[test]
fn an_outdated_last_leader_is_no_reason_to_stop_waiting() {
    let cut_power = CutPower { broker: 3, lost: 1 };
    let events = vec![
        Wait(4),
        cut_power.clone(),
        Reconnect,
        FailDisk(1),
        Kill(2),
        Wait(12),
        Command("update-feature eligible.leader.replicas.version=0 downgrade"),
        Start(2),
        Start(3),
        ProposeIsr {
            partition: 1,
            kept: u8::MAX,
        },
        Stop(2),
        cut_power,
        TakeDisk {
            broker: 3,
            is_replaced: true,
        },
        Command("update-feature eligible.leader.replicas.version=1"),
    ];
    play((
        Setup::plain("cluster kraftd.elect.replaced.replicas=false"),
        events,
    ));
}

/// Kafka elects an outdated eligible replica when it fences the dead leader. A failover delays that by a whole session.
#[test]
fn a_failover_renews_the_session_of_a_dead_leader() {
    let events = vec![
        CutOff(2),
        FallBehind(1),
        Command("alter-config topic/a min.insync.replicas=3"),
        CutOff(3),
        Wait(12),
        Reconnect,
        Command("alter-config topic/a unclean.leader.election.enable=true"),
        Command("update-feature eligible.leader.replicas.version=0 downgrade"),
        ProposeIsr {
            partition: 0,
            kept: 0,
        },
        Kill(1),
        Command("restart-controller"),
        Wait(12),
    ];
    play((Setup::with_early_fencing(), events));
}

/// The last doubt about the death of broker 3 ends just after its session. No unclean election may wait for that
/// session.
#[test]
fn a_broker_whose_session_has_ended_is_not_fenced_early() {
    let events = vec![
        Advance(400),
        Command("alter-config broker/1 kraftd.maintenance=true"),
        Advance(400),
        Advance(400),
        Advance(400),
        CutPower { broker: 4, lost: 1 },
        Wait(4),
        Command("alter-config topic/a unclean.leader.election.enable=true"),
        RecreateAll {
            is_orderly: false,
            keeps_files: false,
        },
        Advance(400),
        Advance(400),
        Start(2),
        Start(1),
        Start(3),
    ];
    play((Setup::with_early_fencing(), events));
}

/// A Fetch extends the first session of broker 1. The controller finds it dead after Kafka's session would have ended.
#[test]
fn no_unclean_election_waits_for_a_long_first_session() {
    let events = vec![
        Command("alter-config topic/a unclean.leader.election.enable=true"),
        ProposeIsr {
            partition: 0,
            kept: 0,
        },
        Kill(3),
        Command("restart-controller"),
        Command("alter-config broker/1 kraftd.drain=running"),
        Advance(400),
        PauseController,
        RestartProxy(2, Connection::Open),
        Kill(1),
        Stop(2),
    ];
    play((Setup::with_early_fencing(), events));
}

/// Within one command, the session of broker 1 ends, the postponed election follows, and broker 3 is fenced early.
#[test]
fn an_election_that_is_due_may_precede_the_early_fencing_of_the_last_leader() {
    let events = vec![
        Kill(1),
        RecreateAll {
            is_orderly: true,
            keeps_files: false,
        },
        Start(4),
        Advance(400),
        Start(3),
        Start(2),
        Advance(1_600),
        Command("alter-config topic/a unclean.leader.election.enable=true"),
        Kill(3),
        TakeDisk {
            broker: 3,
            is_replaced: true,
        },
        Start(3),
    ];
    play((Setup::with_early_fencing(), events));
}

/// Within one command, the session of broker 2 ends, an unclean election chooses broker 1, and that is fenced, too.
#[test]
fn a_postponed_unclean_election_counts_even_if_its_leader_is_fenced_at_once() {
    let events = vec![
        Command("alter-config topic/a unclean.leader.election.enable=true"),
        ProposeIsr {
            partition: 0,
            kept: 0,
        },
        Kill(1),
        Start(1),
        Kill(2),
        ElectUncleanly,
        ElectUncleanly,
        Kill(1),
        RecreateAll {
            is_orderly: true,
            keeps_files: true,
        },
        Command("alter-config topic/a unclean.leader.election.enable=false"),
    ];
    let setup = Setup {
        has_probes: true,
        fences_early: true,
        ..Setup::plain("update-feature eligible.leader.replicas.version=0 downgrade")
    };
    play((setup, events));
}

/// The sessions of brokers 1 and 2 end during the pause.
#[test]
fn a_postponed_unclean_election_follows_a_pause_of_the_controller() {
    let events = vec![
        Stop(1),
        CutPower { broker: 2, lost: 1 },
        Start(2),
        Command("alter-config topic/a unclean.leader.election.enable=true"),
        Start(1),
        RecreateAll {
            is_orderly: false,
            keeps_files: false,
        },
        Start(2),
        PauseController,
        Advance(50),
    ];
    play((Setup::with_early_fencing(), events));
}

/// The dead broker is the last replica in sync of one partition, and a follower of another.
#[test]
fn no_high_watermark_waits_for_a_dead_follower() {
    let mut cluster = Cluster::new(BROKERS, Setup::with_early_fencing());
    cluster.play("create-topic a replicas=1,2,3;2,3,1");
    cluster.propose_isr(0, |_| false);
    cluster.kill(1);
    let is_active = cluster.world.state().brokers.is_active(NodeId(1));
    assert!(!is_active, "no early fencing\n{}", cluster.script);
}

/// The successor of broker 3 has a blank disk, and reports it with the epoch of the dead process.
#[test]
fn a_late_heartbeat_of_a_dead_process_does_not_vouch_for_its_successor() {
    let events = vec![
        Kill(1),
        Reconnect,
        Wait(4),
        Wait(4),
        FailDisk(2),
        Kill(3),
        TakeDisk {
            broker: 3,
            is_replaced: true,
        },
        Wait(2),
        LateHeartbeat(3),
    ];
    play((Setup::with_early_fencing(), events));
}
