//! Logs which partitions an operation has left without a leader, and which got a leader that may lack messages.
//!
//! What happens to brokers is logged in `metadata`, where it is decided. Changes of leaders
//! are found here, in the records of all operations, since one operation can change the
//! leaders of many partitions, with one record for each.

use kraftd_base::words::counted;
use kraftd_metadata::{
    State,
    changes::Author,
    partitions::{NO_LEADER_CHANGE, Partition},
    replaced_leaders::ReplacedLeaders,
    topics::TopicIdPartition,
};
use kraftd_protocol::{
    NodeId, Offset,
    api::Request,
    records::{MetadataRecord, PartitionChangeRecord, UNFENCE},
};
use kraftd_security::Sender;

/// Maximum number of unclean elections that get a line each. The others are only counted.
const MAX_LINES: usize = 10;

/// What to log about an operation when its records have been accepted.
#[derive(Default)]
pub(super) struct Decisions {
    without_leader: Vec<TopicIdPartition>,
    unclean: Vec<(TopicIdPartition, String)>,
    unclean_count: usize,
    replaced_leaders: ReplacedLeaders,
    unfenced: Vec<NodeId>,
}

impl Decisions {
    /// Examines a record that is about to change `state`.
    pub(super) fn look_at(&mut self, state: &State, record: &MetadataRecord) {
        match record {
            MetadataRecord::PartitionChange(change) => self.look_at_partition(state, change),
            MetadataRecord::BrokerRegistrationChange(change) if change.fenced == UNFENCE => {
                self.unfenced.push(change.broker_id);
            }
            _ => {}
        }
    }

    fn look_at_partition(&mut self, state: &State, change: &PartitionChangeRecord) {
        let key = TopicIdPartition::of(change);
        // After an unclean election, the leader is the only member of the ISR.
        let has_followers = change.isr.as_ref().is_some_and(|isr| isr.len() > 1);
        let is_clean_election = has_followers && change.leader != NodeId::NONE;
        if change.leader == NO_LEADER_CHANGE || is_clean_election {
            return;
        }
        let Some(before) = state.topics.partition(key) else {
            return;
        };
        if before.leader.is_some() && change.leader == NodeId::NONE {
            self.without_leader.push(key);
        }
        if let Some(replaced_leaders) = self.replaced_leaders.with(state, change) {
            self.replaced_leaders = replaced_leaders;
        }
        if before
            .merge(change)
            .is_ok_and(|after| before.elects_uncleanly(&after))
        {
            self.unclean_count += 1;
            if self.unclean.len() < MAX_LINES {
                self.unclean.push((key, difference(&before, change)));
            }
        }
    }

    /// Writes the log lines. `state` is the state after the records.
    pub(super) fn log(mut self, state: &State) {
        for (key, difference) in &self.unclean {
            // The wording is Kafka's.
            tracing::warn!(
                "UNCLEAN partition change for {}-{} with topic ID {}: {difference}",
                state.topics.name(key.topic_id).map_or("", |name| name),
                key.partition_id,
                key.topic_id
            );
        }
        if self.unclean_count > MAX_LINES {
            let more = counted(self.unclean_count - MAX_LINES, "more partition");
            tracing::warn!("UNCLEAN partition change for {more}");
        }
        for leader in self.replaced_leaders.iter() {
            tracing::warn!("{} {}", leader.warning(), leader.remedy());
        }
        for id in &self.unfenced {
            let leaderless = state.topics.without_leader_on(*id);
            let stay = leaderless.filter(|(_, it)| state.missing_directory(it, *id).is_some());
            self.without_leader.extend(stay.map(|(key, _)| key));
        }
        let is_offline = |key: &TopicIdPartition| {
            let partition = state.topics.partition(*key);
            partition.is_some_and(|partition| partition.leader.is_none())
        };
        self.without_leader.retain(is_offline);
        log_offline(state, &self.without_leader);
    }
}

/// Logs the client that asks for a change of the voters. Raft logs what comes of it.
pub(super) fn log_voter_change(sender: &Sender, request: &Request) {
    let (verb, id) = match request {
        Request::AddRaftVoter(request) => ("add", request.voter_id),
        Request::RemoveRaftVoter(request) => ("remove", request.voter_id),
        _ => return,
    };
    let author = Author::of(sender, Offset::NONE);
    tracing::info!("{author}: asks to {verb} voter {id}");
}

/// Logs why partitions have no leader. Partitions with the same reason share a line.
fn log_offline(state: &State, partitions: &[TopicIdPartition]) {
    let explained = state.explain_offline(partitions.iter().copied());
    for partitions in &explained {
        tracing::warn!("{} {}", partitions.reason(), partitions.remedy());
    }
    let count: usize = explained.iter().map(|group| group.partitions.count).sum();
    match partitions.len().saturating_sub(count) {
        0 => {}
        1 => tracing::warn!("1 more partition has no leader"),
        more => tracing::warn!("{more} more partitions have no leader"),
    }
}

/// Describes what an unclean election changes, in the format of `PartitionRegistration.diff`.
fn difference(before: &Partition, change: &PartitionChangeRecord) -> String {
    let ids = |ids: &[NodeId]| {
        let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
        format!("[{}]", ids.join(", "))
    };
    let isr = change.isr.as_deref().unwrap_or(before.isr);
    let leader = before.leader.unwrap_or(NodeId::NONE);
    format!(
        "isr: {} -> {}, leader: {leader} -> {}, leaderEpoch: {} -> {}",
        ids(before.isr),
        ids(isr),
        change.leader,
        before.leader_epoch,
        before.leader_epoch.0 + 1
    )
}
