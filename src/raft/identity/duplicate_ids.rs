//! Tells a static voter from another node with its id, such as a broker that had both roles. Static voters have no
//! directory ids, so the Fetch of that node looks like an acknowledgement, and could commit records that no majority
//! has.
//!
//! A directory that fetches counts, as in Kafka. While two fetch under one id, the leader names them in
//! BeginQuorumEpoch requests to the voter's address, and counts only one that is accepted there. A denied one does not
//! count in this epoch, unless the address accepts it later. Silence is no denial: the voter may have a new address.

use std::{
    collections::BTreeMap,
    hash::{Hash, Hasher},
};

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{NodeId, Offset, ReplicaKey, Uuid};

use super::{Doubt, Verdict};
use crate::{Raft, role::Role};

/// What a leader knows about the directories that fetch under the id of each other voter.
#[derive(Clone, Debug, Default)]
pub(crate) struct DuplicateIds(BTreeMap<NodeId, Directories>);

#[derive(Clone, Debug, Default)]
struct Directories {
    /// The last two that have fetched, the newest first, and until when each is taken to fetch again.
    fetching: [Option<(Uuid, Time)>; 2],
    /// The next one to ask about.
    doubted: Option<Uuid>,
    accepted: Option<Uuid>,
    denied: Option<Uuid>,
}

impl Directories {
    fn counts(&self, now: Time, directory: Uuid) -> bool {
        let is_rival = |(other, until): &(Uuid, Time)| {
            *other != directory && now < *until && self.denied != Some(*other)
        };
        let has_rival = self.fetching.iter().flatten().any(is_rival);
        self.denied != Some(directory) && (self.accepted == Some(directory) || !has_rival)
    }
}

impl DuplicateIds {
    pub(crate) fn has_doubts(&self, voter: NodeId) -> bool {
        self.0.get(&voter).is_some_and(|it| it.doubted.is_some())
    }

    pub(crate) fn fingerprint(&self, now: Now, hasher: &mut impl Hasher) {
        for (id, it) in &self.0 {
            let fetching = it
                .fetching
                .map(|it| it.map(|(directory, until)| (directory, now.time < until)));
            (id, fetching, it.doubted, it.accepted, it.denied).hash(hasher);
        }
    }
}

impl Raft {
    /// A voter that has lost records names no directory. Brokers name theirs since Kafka 3.9.
    fn names_directory_of_static_voter(&self, replica: ReplicaKey) -> bool {
        self.has_static_voters()
            && self.voters().contains(replica.id)
            && replica.directory_id != Uuid::ZERO
    }

    pub(super) fn may_have_duplicate_id(&self, now: Now, replica: ReplicaKey) -> bool {
        let leader = self.role.as_leader();
        let known = leader.and_then(|it| it.fetchers.duplicate_ids.0.get(&replica.id));
        self.names_directory_of_static_voter(replica)
            && known.is_some_and(|it| !it.counts(now.time, replica.directory_id))
    }

    pub(super) fn note_directory(&mut self, now: Now, replica: ReplicaKey, verdict: Verdict) {
        let (directory, until) = (
            replica.directory_id,
            now.time.plus_ms(self.options.fetch_timeout_ms),
        );
        let is_doubted = verdict == Verdict::DoNotCount(Doubt::DuplicateId);
        if (is_doubted || verdict == Verdict::Accept)
            && self.names_directory_of_static_voter(replica)
            && let Some(fetchers) = self.fetchers_mut()
        {
            let known = fetchers.duplicate_ids.0.entry(replica.id).or_default();
            let other = known
                .fetching
                .into_iter()
                .flatten()
                .find(|(it, _)| *it != directory);
            known.fetching = [Some((directory, until)), other];
            if is_doubted && known.denied != Some(directory) {
                known.doubted = Some(directory);
            }
        }
    }

    /// Returns the directory that the next BeginQuorumEpoch request to this voter asks about, if any.
    pub(crate) fn take_doubted_directory(&mut self, voter: NodeId) -> Option<Uuid> {
        let known = self.fetchers_mut()?.duplicate_ids.0.get_mut(&voter)?;
        known.doubted.take().filter(|_| self.has_static_voters())
    }

    /// Handles the answer of a voter's address to a BeginQuorumEpoch request, which may have `asked` about a directory.
    pub(crate) fn on_directory_answer(
        &mut self,
        voter: NodeId,
        asked: Option<Uuid>,
        is_accepted: bool,
    ) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let Some(known) = leader.fetchers.duplicate_ids.0.get_mut(&voter) else {
            return;
        };
        let Some(directory) = asked else {
            // The denial may have come from another node, to which the voter's name led for a while.
            known.doubted = known.doubted.or(known.denied.filter(|_| is_accepted));
            return;
        };
        known.doubted.take_if(|it| *it == directory);
        // The acknowledgements so far may be those of the other directory.
        leader.progress.forget_from(voter, Offset::NONE);
        if is_accepted {
            known.accepted = asked;
            known.denied.take_if(|it| *it == directory);
        } else if known.denied.replace(directory) != asked {
            tracing::warn!(
                "a node with directory.id={directory} fetches as voter {voter}, but another node answers at the address of that \
                 voter, so it does not count. If it is a broker, give it another node.id, or see `kraftd adopt`"
            );
        }
    }
}
