//! The voters of the quorum, and the rules for nodes that are voters and those that are not (KIP-853).
//!
//! In a *static* quorum (kraft.version 0), `controller.quorum.voters` lists the voters on every node, and they never
//! change. In a *dynamic* one (kraft.version 1), the voters are in the log. These rules keep it safe:
//!
//! - A voter is a node id and a directory id. With another disk, a node is another replica.
//! - The newest voters in the log count, committed or not. [`history`] restores earlier ones when the log is truncated.
//! - The leader changes one voter at a time ([`change`]). It first commits the previous change and a record of its own
//!   epoch. So any majority before a change and any majority after it have a voter in common.
//! - A voter is added only when it has reached the end of the leader's log in this epoch. Otherwise the quorum could
//!   not commit anything until it had copied the log.
//! - A leader that removes itself does not count itself, and resigns when its removal is committed.
//! - A node may lack the newest voters. So it follows leaders and votes for candidates that it does not know, and votes
//!   although it does not know that it is a voter. Candidates and leaders count only their own voters.
//! - A removed voter stands for election only until its removal is committed. Until then its vote, or its log, may be
//!   needed to elect any leader at all (Ongaro's dissertation, section 4.2.2).
//!
//! The leader handles requests in [`add_voter`], [`remove_voter`] and [`update_voter`], and followers send them in
//! [`join`]. [`new_address`] checks addresses, and [`upgrade`] moves static voters into the log.

mod add_voter;
mod change;
mod history;
mod join;
mod new_address;
mod remove_voter;
mod set;
mod update_voter;
mod upgrade;

pub(super) use change::{Change, default_refusal};
pub(super) use history::History;
use kraftd_base::time::Now;
use kraftd_protocol::{
    NodeId, Offset, Uuid, control_records::ControlRecord, features::VersionRange,
};
pub(super) use new_address::{NewAddress, tries_address};
pub use set::{Endpoint, Voter, VoterSet, majority, needed_logs};

use super::{Peer, Raft, role::Role};

/// The levels of kraft.version that a node of this release supports.
pub const KRAFT_VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

impl Raft {
    /// Returns the newest voters in the log, committed or not.
    pub fn voters(&self) -> &VoterSet {
        &self.history.newest().voters
    }

    /// Returns the level of kraft.version: 0 if the voters are static, 1 if they are in the log.
    pub fn kraft_version(&self) -> i16 {
        self.history.newest().kraft_version
    }

    /// Returns whether the voters are those of `controller.quorum.voters`. A node without this key does not know the
    /// voters before it has copied a part of the log.
    pub fn has_static_voters(&self) -> bool {
        self.kraft_version() == 0 && self.voters().size() > 0
    }

    /// Returns whether this node is one of the newest voters.
    pub fn is_voter(&self) -> bool {
        self.voters().has(self.own_key())
    }

    pub fn is_only_voter(&self) -> bool {
        self.voters().is_only(self.own_key())
    }

    /// Returns the directory id of a voter, which a request for this voter names. It is `Uuid::ZERO` if it is not
    /// known.
    pub(super) fn directory_of(&self, id: NodeId) -> Uuid {
        let key = self.voters().key(id);
        key.map_or(Uuid::ZERO, |key| key.directory_id)
    }

    /// Returns whether this node may be needed as a leader.
    pub(super) fn may_stand(&self) -> bool {
        if self.would_pass_for_static_voter() {
            return false;
        }
        let committed = self.committed_end();
        self.has_static_voters() || self.history.may_need(self.own_key(), committed)
    }

    /// Returns whether this node leads a quorum from which it has been removed.
    pub(super) fn leads_as_removed(&self) -> bool {
        let high_watermark = self.leader_high_watermark();
        let is_committed = high_watermark.is_some_and(|end| self.history.newest_offset() < end);
        is_committed && !self.is_voter()
    }

    /// Returns what the voters should contain for this node.
    pub(super) fn own_voter(&self) -> Voter {
        let mut endpoints = self.options.further_endpoints.clone();
        endpoints.push(self.options.advertised.clone());
        endpoints.sort();
        Voter {
            directory_id: self.options.directory_id,
            endpoints,
            kraft_versions: KRAFT_VERSIONS,
        }
    }

    /// Returns whether the voters have an old endpoint of this node, or other old data.
    pub(super) fn is_outdated_voter(&self) -> bool {
        let known = self.voters().get(self.options.node_id);
        self.is_voter() && known != Some(&self.own_voter())
    }

    pub(super) fn bootstrap_servers(&self) -> impl Iterator<Item = Peer> + use<> {
        (0..self.options.bootstrap_servers.len()).map(Peer::Bootstrap)
    }

    /// Returns the endpoint at which this node sends requests to a peer, if the voters are not static.
    pub fn peer_endpoint(&self, peer: Peer) -> Option<&Endpoint> {
        let peer = match peer {
            Peer::Node(id) => id,
            Peer::Bootstrap(at) => return self.options.bootstrap_servers.get(at),
            Peer::NewAddress(id) => return self.new_endpoint(id),
            Peer::OldAddress => return self.endpoint_in_log(self.options.node_id),
        };
        let listener_name = &self.options.advertised.listener_name;
        let told = self.leader_address.as_ref();
        let told = told.filter(|told| told.leader == peer && told.epoch == self.state.epoch);
        let joining = self
            .role
            .as_leader()
            .and_then(|leader| leader.change.as_ref());
        let joining = joining.and_then(|change| change.joining.as_ref());
        let joining = joining.filter(|joining| joining.key.id == peer);
        self.found_endpoint(peer)
            .or(told.and_then(|told| told.endpoint(listener_name)))
            .or(self.voters().endpoint(peer, listener_name))
            .or_else(|| {
                let mut endpoints = joining?.endpoints.iter();
                endpoints.find(|endpoint| endpoint.listener_name == *listener_name)
            })
    }

    /// Returns the records about the voters for a snapshot of the log up to `end`. A static quorum has none.
    pub fn snapshot_voters(&self, end: Offset) -> Vec<ControlRecord> {
        let membership = self.history.at(end);
        let records = membership.map(|known| known.voters.records(known.kraft_version));
        records.into_iter().flatten().collect()
    }

    /// Makes a leader count the newest voters.
    pub(super) fn count_newest_voters(&mut self, now: Now) {
        let voters = &self.history.newest().voters;
        if let Role::Leader(leader) = &mut self.role {
            leader.progress.count(voters);
        }
        self.raise_high_watermark(now);
    }
}
