//! Findings about brokers that run without the messages that they had.

use kraftd_base::{
    keys::own_keys::ELECT_REPLACED_REPLICAS,
    words::{brokers, counted, listed},
};
use kraftd_metadata::{health::FailedDisk, replaced_leaders::ReplacedLeader};
use kraftd_protocol::NodeId;

use super::{
    Code, Commands, Finding, Step, distinct,
    offline::{Offline, bring_back, is_active, is_truncated, lost_for_good},
    plural,
};
use crate::status::Level;

/// Returns the step that gives brokers empty disks in place of lost ones.
pub(super) fn empty_disk(ids: &[NodeId]) -> Step {
    Step::follow(
        "Give a broker an empty disk",
        &format!(" for {}", brokers(ids)),
    )
    .on(ids)
}

/// Reports the brokers that lack a log directory. `offline` are the partitions whose messages were there.
pub(super) fn missing(offline: &Offline, commands: &Commands) -> Option<Finding> {
    let failed = &offline.health.failed_disks;
    let ids = failed
        .iter()
        .map(|it| it.broker)
        .chain(offline.without_directory());
    let ids = distinct(ids);
    let what = match ids[..] {
        [] => return None,
        [id] => format!(
            "Broker {id} lacks a log directory. That disk has failed, is not mounted, or was replaced."
        ),
        _ => format!(
            "Brokers {} lack log directories. Those disks have failed, are not mounted, or were replaced.",
            listed(&ids)
        ),
    };
    let mut finding = Finding::new(Code::BrokerDiskMissing, what);
    finding.add_outages(offline.reasons());
    finding.add_effects(failed.iter().map(|FailedDisk { broker, partitions }| {
        format!("Broker {broker} runs without its replicas of {partitions}.")
    }));
    if offline.groups.is_empty() {
        let wait = Step::new("Wait until the replicas have been copied from their leaders.");
        let finding = finding
            .when("If you can mount or repair the disk", [bring_back(&ids)])
            .when("If the disk is lost", [empty_disk(&ids)])
            .when("If you have already replaced it", [wait]);
        return Some(finding);
    }
    let lost = offline.without_directory();
    let finding = offline.add_rescues(finding).when(
        &lost_for_good(&offline.lost()),
        give_up(offline, &lost, commands),
    );
    if offline.has_copies() || commands.has_java_leader {
        return Some(finding);
    }
    let elect = |id: &NodeId| offline.elect(&format!(" --leader {id}"), commands);
    let step = Step::new("Let the empty replicas lead.")
        .losing(format!("all messages of {}", offline.without_copy()));
    let condition =
        format!("If you have already replaced it, and {ELECT_REPLACED_REPLICAS} is false");
    Some(finding.when(&condition, [lost.iter().map(elect).fold(step, Step::run)]))
}

/// Returns the steps that give up the disks of the `lost` brokers. An empty disk comes only after all elections, in a
/// later report: an empty leader would make the other brokers delete their copies.
pub(super) fn give_up(offline: &Offline, lost: &[NodeId], commands: &Commands) -> Vec<Step> {
    let mut steps = offline.elections(commands);
    steps.push(match offline.has_copies() {
        true => Step::new("Run kraftd status again, before you give any broker an empty disk."),
        false => empty_disk(lost).losing(format!(
            "all messages of {}. If you do not need the topics at all, delete them instead",
            offline.without_copy()
        )),
    });
    steps
}

/// Reports running brokers that do not lead the partitions that wait for them. Java's controller leaves them so when
/// they report a new directory.
pub(super) fn emptied(offline: &Offline, commands: &Commands) -> Option<Finding> {
    let (mut ids, partitions) = (offline.awaited(), offline.partitions());
    ids.retain(|id| is_active(*id, offline.health));
    let (subject, it) = (brokers(&ids), plural(&ids, "it", "them"));
    let what = format!(
        "The messages of {} were on {subject}, which probably came back with an empty disk: {partitions}.\n\
         Do not restart {it} yet. Java's controller would elect the empty replicas, and any other copies would be \
         deleted.",
        counted(partitions.count, "partition")
    );
    let restart = Step::new(format!("Restart {subject}.")).on(&ids);
    let stop = Step::new(format!("Stop {subject}.")).on(&ids);
    let others = offline.stopped_holders();
    let start = (!others.is_empty()).then(|| {
        Step::new(format!(
            "Start {}, for the older copies there.",
            brokers(&others)
        ))
        .on(&others)
    });
    let ask = Step::new(format!(
        "Run kraftd status again, and take its steps for a lost disk. Do not start {subject} before they say so."
    ));
    let steps = match others.is_empty() && !offline.has_copies() && !is_truncated(offline.health) {
        true => vec![Some(
            restart
                .clone()
                .losing(format!("all messages of {partitions}")),
        )],
        false => vec![
            start,
            Some(stop),
            offline.choice(),
            Some(offline.election(commands)),
            Some(ask),
        ],
    };
    (!ids.is_empty()).then(|| {
        Finding::new(Code::BrokerDiskMissing, what)
            .at(Level::Critical)
            .when(
                "If you can mount or repair the old disk",
                [bring_back(&ids)],
            )
            .when("If you have copied all messages to the new disk", [restart])
            .when(&lost_for_good(&ids), steps.into_iter().flatten())
    })
}

pub(super) fn started_over(leader: &ReplacedLeader, commands: &Commands) -> Finding {
    let id = leader.broker;
    let stop = format!(
        "Stop the other brokers of these partitions, and broker {id} last. In any other order, a leader without the messages \
         deletes them. This command lists the brokers."
    );
    let steps = [
        Step::new(stop).run(commands.kraftd(&format!("partition list --broker {id}"))),
        Step::new("Mount their old disks, and back them up."),
        Step::new("Start those brokers.").losing(format!(
            "what was written to {} since that election",
            leader.partitions
        )),
    ];
    let done = "Do nothing. This finding ends 24 hours after the election.";
    Finding::new(Code::LeaderStartedOver, leader.warning())
        .when("If that disk is only not mounted", steps)
        .when(
            "If you have replaced or retired that disk, or have just brought it back",
            [Step::new(done)],
        )
}
