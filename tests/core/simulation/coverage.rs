//! Counts what the runs have reached. A simulator that finds no bug proves nothing unless every fault fired and every
//! rare branch was taken. That is asserted after the usual seeds.

use std::{cmp::Ordering, collections::BTreeMap};

use kraftd::{
    metadata::{State, topics::TopicIdPartition},
    protocol::{
        ErrorCode, OffsetAndEpoch,
        api::Response,
        records::{MetadataRecord, PartitionChangeRecord},
    },
};

use crate::simulation::{
    crossing::{Input, Situation},
    images::elected_uncleanly,
    nemesis::Fault,
};

/// Something that must happen in some of the runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// Only if the plan has the processes of brokers.
    DeathProven,
    FencedEarly,
    ReplacedEarly,
    DiedWithController,
    /// An address that had answered refused a probe, although its broker lives.
    LiveBrokerRefused,
    Elected,
    PreVoteGranted,
    PreVoteRefused,
    PreVoteUnsupported,
    VoteRefused,
    Resigned,
    /// A follower asked for pre-votes because its fetch timeout had passed.
    LeaderSilent,
    /// A static voter with a blank or damaged disk started with a file that does not list the voters.
    LostDataAndVoterList,
    SucceededByCall,
    Committed,
    Diverged,
    /// The leader has no record of the epoch of the follower's last record.
    DivergedOverEpochs,
    Truncated,
    LogDropped,
    SnapshotOffered,
    SnapshotInstalled,
    SnapshotGoneMeanwhile,
    /// A node began to fetch another snapshot before it had all of the previous one.
    SnapshotAbandoned,
    FencedEpoch,
    UnknownEpoch,
    TornTail,
    CrashedBetweenEffects,
    SyncFailed,
    /// A process stopped as soon as it was started, because no sync on its disk succeeds.
    StartFailedOnWornDisk,
    CommittedBesideWornDisk,
    SentToWrongName,
    /// A request arrived after the process that sent it had ended and another one had taken its place.
    RequestOutlivedSender,
    WriteFailed,
    DiskFull,
    WrongDiskRefused,
    BlankDisk,
    /// Only if the voters are in the log.
    VoterRemoved,
    VoterReplaced,
    /// A node has started with a log that has a new address of a voter.
    AddressChanged,
    LogRotted,
    WriteMisdirected,
    TailLost,
    CutUndone,
    VoterStateLost,
    SnapshotRotted,
    SnapshotLost,
    SnapshotRotRefused,
    ReleaseChanged,
    Amnesiac,
    Recovered,
    StoodStillInSync,
    /// One sync made several batches durable.
    SyncShared,
    /// A controller was told to stop, and has ended by itself.
    StoppedGracefully,
    /// A connection has answered a heartbeat without the controller.
    HeartbeatAnsweredEarly,
    ImageCompared,
    Activated,
    HugeTopicCreated,
    /// A controller has continued a large operation.
    Resumed,
    /// The records of one event took more than a second to process.
    BusyForASecond,
    BrokerFenced,
    BrokerUnfenced,
    BrokerInControlledShutdown,
    BrokerLeftInOrder,
    /// An administrator has unregistered it.
    BrokerRemoved,
    DuplicateBrokerRefused,
    /// A second process has the id of a live broker. It is refused, or takes over if that one was silent for long
    /// enough.
    TwinRefused,
    TwinTookOver,
    StaleBrokerEpochRefused,
    NotController,
    StaleIsrChangeRefused,
    /// A broker proposed an ISR member that is fenced or has restarted since.
    IneligibleReplicaRefused,
    IsrShrunk,
    IsrExpanded,
    LeaderMoved,
    LeaderMovedFromFailedDisk,
    /// The preferred replica leads again, although the previous leader could have gone on.
    BackToPreferred,
    /// The same, without a request from an administrator.
    Rebalanced,
    /// The new leader may lack messages.
    UncleanElection,
    /// A leader is gone and all remaining replicas may lack messages, so no leader is elected.
    UncleanElectionRefused,
    InElr,
    /// The ELR of all partitions of a topic, or of all topics, was cleared.
    ElrCleared,
    ElectedFromElr,
    ReassignmentEnded,
    /// A broker in maintenance has given up a partition.
    LeaderHandedOver,
    MoveEnded,
    MoveUndone,
    MovesPaused,
    /// Moves were under way when another controller became active.
    MovesOutlastedLeader,
    Drained,
    /// The plan of an operator was carried out to its end.
    PlanCompleted,
    PlanOutlastedLeader,
    /// A move of such a plan had a target that was down.
    TargetAwaited,
    /// A request for a throttle arrived while the last moves ended.
    ThrottleAfterMoves,
    /// A heartbeat from before a controlled shutdown arrived when the broker was fenced.
    HeartbeatAfterShutdown,
    /// A healthy voter took over from a leader with a lasting fault.
    BrokenLeaderReplaced,
    /// A voter of the healthy majority needed a snapshot when the lasting faults began.
    SnapshotNeededBesideBrokenVoter,
    /// All links were slow. A large write cost its leader the office, or was committed.
    TooLargeForAllLinks,
    CommittedOverSlowLinks,
    AllFollowersSlow,
    /// A healthy leader lost its office, because a pre-vote from before its election arrived after it.
    DeposedByLatePreVote,
    /// A large write met its time limit only because the limit counts from its append.
    LargeWriteHeld,
    /// The administrator did not remove a voter, because the leader lacked the history id.
    VoterKeptForHistoryId,
    /// No Fetch reached the active controller for a second.
    GapInAllFetches,
    /// A node stood still when the faults ended, and went on without a restart.
    StalledNodeWentOn,
    /// A static voter stood in the first election, and restarted without the list of voters.
    BlankCandidateWithoutVoterList,
    /// A session has passed a check only because it counts from the answer to its last heartbeat.
    SessionLastedFromAnswer,
    /// A broker has registered in the batch that unregistered its predecessor.
    RegisteredInBatchOfRemoval,
    /// A broker has fetched with records of an epoch before the first one in the leader's log.
    BrokerHadFailedFirstEpoch,
    /// A broker that was downloading a snapshot has been told to ask another voter.
    DownloadSentElsewhere,
    /// A write has waited longer than any answer may take, and earlier records are still not committed.
    WriteBehindBacklog,
    TransactionAborted,
    StateLoadedFromSnapshot,
}

impl Mark {
    /// Reached by raft alone, and also by controllers.
    pub const OF_RAFT: &[Mark] = &[
        Mark::StalledNodeWentOn,
        Mark::Elected,
        Mark::PreVoteGranted,
        Mark::PreVoteRefused,
        Mark::PreVoteUnsupported,
        Mark::VoteRefused,
        Mark::Resigned,
        Mark::LeaderSilent,
        Mark::LostDataAndVoterList,
        Mark::SucceededByCall,
        Mark::Committed,
        Mark::Diverged,
        Mark::DivergedOverEpochs,
        Mark::Truncated,
        Mark::LogDropped,
        Mark::SnapshotOffered,
        Mark::SnapshotInstalled,
        Mark::SnapshotGoneMeanwhile,
        Mark::FencedEpoch,
        Mark::UnknownEpoch,
        Mark::TornTail,
        Mark::CrashedBetweenEffects,
        Mark::SyncFailed,
        Mark::StartFailedOnWornDisk,
        Mark::CommittedBesideWornDisk,
        Mark::SentToWrongName,
        Mark::RequestOutlivedSender,
        Mark::WriteFailed,
        Mark::DiskFull,
        Mark::WrongDiskRefused,
        Mark::BlankDisk,
        Mark::LogRotted,
        Mark::WriteMisdirected,
        Mark::TailLost,
        Mark::VoterStateLost,
        Mark::SnapshotRotted,
        Mark::SnapshotLost,
        Mark::SnapshotRotRefused,
        Mark::ReleaseChanged,
        Mark::Amnesiac,
        Mark::Recovered,
        Mark::StoodStillInSync,
        Mark::SyncShared,
    ];

    /// Reached by raft alone. With controllers, of which fewer seeds run, they are too rare.
    pub const OF_RAFT_ALONE: &[Mark] = &[Mark::CutUndone, Mark::SnapshotAbandoned];

    /// What seeds that keep the voters in the log must reach.
    pub const OF_VOTERS_IN_LOG: &[Mark] =
        &[Mark::BlankDisk, Mark::VoterRemoved, Mark::VoterReplaced];

    /// Reached only by controllers.
    pub const OF_CONTROLLERS: &[Mark] = &[
        Mark::StoppedGracefully,
        Mark::HeartbeatAnsweredEarly,
        Mark::ImageCompared,
        Mark::Activated,
        Mark::HugeTopicCreated,
        Mark::Resumed,
        Mark::BusyForASecond,
        Mark::BrokerFenced,
        Mark::BrokerUnfenced,
        Mark::BrokerInControlledShutdown,
        Mark::BrokerLeftInOrder,
        Mark::BrokerRemoved,
        Mark::DuplicateBrokerRefused,
        Mark::TwinRefused,
        Mark::TwinTookOver,
        Mark::StaleBrokerEpochRefused,
        Mark::NotController,
        Mark::StaleIsrChangeRefused,
        Mark::IneligibleReplicaRefused,
        Mark::IsrShrunk,
        Mark::IsrExpanded,
        Mark::LeaderMoved,
        Mark::LeaderMovedFromFailedDisk,
        Mark::BackToPreferred,
        Mark::Rebalanced,
        Mark::UncleanElection,
        Mark::UncleanElectionRefused,
        Mark::InElr,
        Mark::ElrCleared,
        Mark::ElectedFromElr,
        Mark::ReassignmentEnded,
        Mark::StateLoadedFromSnapshot,
    ];

    /// What the runs with lasting faults must reach.
    pub const OF_LASTING_FAULTS: &[Mark] = &[
        Mark::BrokenLeaderReplaced,
        Mark::SnapshotNeededBesideBrokenVoter,
        Mark::TooLargeForAllLinks,
        Mark::CommittedOverSlowLinks,
        Mark::AllFollowersSlow,
    ];

    /// What the runs with the processes of brokers must reach.
    pub const OF_PROCESSES: &[Mark] = &[
        Mark::DeathProven,
        Mark::FencedEarly,
        Mark::ReplacedEarly,
        Mark::DiedWithController,
        Mark::LiveBrokerRefused,
        Mark::TwinRefused,
        Mark::BackToPreferred,
    ];

    /// Reached by controllers that move replicas.
    pub const OF_MOVES: &[Mark] = &[
        Mark::LeaderHandedOver,
        Mark::MoveEnded,
        Mark::MoveUndone,
        Mark::MovesPaused,
        Mark::MovesOutlastedLeader,
        Mark::Drained,
        Mark::PlanCompleted,
        Mark::PlanOutlastedLeader,
        Mark::TargetAwaited,
    ];
}

/// How often each thing happened.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    pub marks: BTreeMap<Mark, u64>,
    pub faults: BTreeMap<Fault, u64>,
    pub crossings: BTreeMap<(Input, Situation), u64>,
}

impl Coverage {
    pub fn reach(&mut self, mark: Mark) {
        *self.marks.entry(mark).or_default() += 1;
    }

    pub fn fired(&mut self, fault: Fault) {
        *self.faults.entry(fault).or_default() += 1;
    }

    pub fn cross(&mut self, input: Input, situations: Vec<Situation>) {
        for situation in situations {
            *self.crossings.entry((input, situation)).or_default() += 1;
        }
    }

    pub fn add(&mut self, other: &Coverage) {
        for (pair, count) in &other.crossings {
            *self.crossings.entry(*pair).or_default() += count;
        }
        for (mark, count) in &other.marks {
            *self.marks.entry(*mark).or_default() += count;
        }
        for (fault, count) in &other.faults {
            *self.faults.entry(*fault).or_default() += count;
        }
    }

    /// Returns what was never reached.
    pub fn gaps(&self, marks: &[Mark], faults: &[Fault]) -> Vec<String> {
        let marks = marks.iter().filter(|mark| !self.marks.contains_key(mark));
        let marks = marks.map(|mark| format!("{mark:?}"));
        let faults = faults
            .iter()
            .filter(|fault| !self.faults.contains_key(fault));
        let faults = faults.map(|fault| format!("the fault {fault:?}"));
        marks.chain(faults).collect()
    }

    /// Notes what a response shows. `pre_vote` says whether a Vote response is one to a pre-vote, and `fetched` is
    /// the offset and epoch that a Fetch started from.
    pub fn on_answer(
        &mut self,
        response: &Response,
        pre_vote: bool,
        fetched: Option<OffsetAndEpoch>,
    ) {
        let (error, mark) = match response {
            Response::Fetch(fetch) => {
                let Some(topic) = fetch.responses.first() else {
                    return;
                };
                let partition = &topic.partitions[0];
                let diverging = partition.diverging_epoch.epoch.known();
                let snapshot = partition.snapshot_id.epoch.known().is_some();
                let same_epoch = fetched.is_none_or(|from| Some(from.epoch) == diverging);
                let mark = match (diverging, snapshot) {
                    (Some(_), _) if same_epoch => Some(Mark::Diverged),
                    (Some(_), _) => Some(Mark::DivergedOverEpochs),
                    (None, true) => Some(Mark::SnapshotOffered),
                    (None, false) => None,
                };
                (partition.error_code, mark)
            }
            Response::FetchSnapshot(chunk) => match chunk.topics.first() {
                Some(topic) => (topic.partitions[0].error_code, None),
                None if chunk.error_code == ErrorCode::BROKER_NOT_AVAILABLE => {
                    return self.reach(Mark::DownloadSentElsewhere);
                }
                None => return,
            },
            Response::Vote(answer) => {
                let Some(topic) = answer.topics.first() else {
                    return;
                };
                let partition = &topic.partitions[0];
                let mark = match (pre_vote, partition.vote_granted) {
                    (true, true) => Some(Mark::PreVoteGranted),
                    (true, false) => Some(Mark::PreVoteRefused),
                    (false, true) => None,
                    (false, false) => Some(Mark::VoteRefused),
                };
                (partition.error_code, mark)
            }
            Response::EndQuorumEpoch(answer) => {
                let heard = answer.topics.first();
                let heard = heard.is_some_and(|topic| topic.partitions[0].error_code.is_ok());
                (answer.error_code, heard.then_some(Mark::SucceededByCall))
            }
            Response::CreateTopics(answer) => {
                let topic = &answer.topics[0];
                let is_huge = topic.num_partitions >= 1_000 && topic.error_code.is_ok();
                (topic.error_code, is_huge.then_some(Mark::HugeTopicCreated))
            }
            Response::BrokerRegistration(answer) => (answer.error_code, None),
            Response::BrokerHeartbeat(answer) => {
                let mark = answer.should_shut_down.then_some(Mark::BrokerLeftInOrder);
                (answer.error_code, mark)
            }
            Response::AllocateProducerIds(answer) => (answer.error_code, None),
            Response::AlterPartition(answer) => {
                let partition = answer.topics.first().map(|topic| &topic.partitions[0]);
                let error = partition.map_or(answer.error_code, |partition| partition.error_code);
                (error, None)
            }
            _ => return,
        };
        let mark = mark.or(match error {
            ErrorCode::FENCED_LEADER_EPOCH => Some(Mark::FencedEpoch),
            ErrorCode::UNKNOWN_LEADER_EPOCH => Some(Mark::UnknownEpoch),
            ErrorCode::SNAPSHOT_NOT_FOUND => Some(Mark::SnapshotGoneMeanwhile),
            ErrorCode::DUPLICATE_BROKER_REGISTRATION => Some(Mark::DuplicateBrokerRefused),
            ErrorCode::STALE_BROKER_EPOCH => Some(Mark::StaleBrokerEpochRefused),
            ErrorCode::NOT_CONTROLLER => Some(Mark::NotController),
            ErrorCode::INELIGIBLE_REPLICA => Some(Mark::IneligibleReplicaRefused),
            ErrorCode::INVALID_UPDATE_VERSION => Some(Mark::StaleIsrChangeRefused),
            _ => None,
        });
        mark.into_iter().for_each(|mark| self.reach(mark));
    }

    /// Notes what a committed record shows. `before` is the state that it changes.
    pub fn on_committed(&mut self, before: &State, record: &MetadataRecord) {
        match record {
            MetadataRecord::BrokerRegistrationChange(change) => {
                match change.fenced {
                    1 => self.reach(Mark::BrokerFenced),
                    -1 => self.reach(Mark::BrokerUnfenced),
                    _ => {}
                }
                if change.in_controlled_shutdown == 1 {
                    self.reach(Mark::BrokerInControlledShutdown);
                }
            }
            MetadataRecord::PartitionChange(change) => self.on_partition_change(before, change),
            MetadataRecord::UnregisterBroker(_) => self.reach(Mark::BrokerRemoved),
            MetadataRecord::ClearElr(_) => self.reach(Mark::ElrCleared),
            MetadataRecord::AbortTransaction(_) => self.reach(Mark::TransactionAborted),
            _ => {}
        }
    }

    fn on_partition_change(&mut self, before: &State, change: &PartitionChangeRecord) {
        let id = TopicIdPartition {
            topic_id: change.topic_id,
            partition_id: change.partition_id,
        };
        let Some(old) = before.topics.partition(id) else {
            return;
        };
        if let Some(isr) = &change.isr {
            match isr.len().cmp(&old.isr.len()) {
                Ordering::Less => self.reach(Mark::IsrShrunk),
                Ordering::Equal => {}
                Ordering::Greater => self.reach(Mark::IsrExpanded),
            }
        }
        let elr = change.eligible_leader_replicas.as_ref();
        if elr.is_some_and(|elr| !elr.is_empty()) {
            self.reach(Mark::InElr);
        }
        let moves = change.replicas.is_some() && old.is_reassigning();
        if moves && change.adding_replicas.as_ref().is_some_and(Vec::is_empty) {
            self.reach(Mark::ReassignmentEnded);
        }
        let keeps_replicas = change.isr.is_none() && change.replicas.is_none();
        let leaves = old
            .leader
            .filter(|leader| old.isr.contains(leader) && *leader != change.leader);
        if keeps_replicas && leaves.is_some() && old.replicas.first() == Some(&change.leader) {
            self.reach(Mark::BackToPreferred);
        }
        let is_unclean = || {
            let new = old.merge(change);
            new.is_ok_and(|new| elected_uncleanly(&old, &new).is_some())
        };
        match change.leader.0 {
            -2 => {}
            -1 => self.reach(Mark::UncleanElectionRefused),
            _ if is_unclean() => self.reach(Mark::UncleanElection),
            _ if old.elr.contains(&change.leader) => self.reach(Mark::ElectedFromElr),
            _ => self.reach(Mark::LeaderMoved),
        }
    }
}
