//! A node that was formatted with `--standalone`. A start script may have done that to the lost volume of a voter. So
//! the node first asks its bootstrap servers. If one of them knows an epoch, it gives up for good, and joins. They may
//! all be down, so it keeps asking until it has a topic.

use kraftd_base::time::Now;
use kraftd_protocol::{Epoch, Offset};

use crate::{
    Raft,
    stored::{FOUNDED_AGAIN, FOUNDED_AGAIN_REMEDY, Standing},
};

impl Raft {
    /// Takes note whether the metadata may have topics. A founder gives way to another quorum only if it has none.
    pub fn set_may_have_topics(&mut self, may_have_topics: bool) {
        self.may_have_topics = may_have_topics;
    }

    /// Returns whether this node was formatted as the only voter, and knows of no other.
    fn is_lone_founder(&self) -> bool {
        let base = self.history.base();
        base.kraft_version > 0 && base.voters.is_only(self.own_key()) && self.is_only_voter()
    }

    pub(super) fn is_founder_without_topics(&self) -> bool {
        !self.may_have_topics && self.is_leader() && self.is_lone_founder()
    }

    pub(crate) fn looks_for_older_quorum(&self) -> bool {
        let mut servers = self.options.bootstrap_servers.iter();
        let is_about_to_found = self.is_blank() && self.is_lone_founder();
        (is_about_to_found || self.is_founder_without_topics())
            && servers.any(|it| *it != self.options.advertised)
    }

    pub(crate) fn has_given_up_founding(&self) -> bool {
        self.state.standing == Standing::FoundedAgain
    }

    /// Gives up founding a quorum if another node has opened an epoch before this one has written a record.
    pub(crate) fn give_up_founding_if_late(&mut self) {
        if self.log.end > Offset(0) || self.state.epoch == Epoch(0) {
            return;
        }
        let own = self.options.node_id;
        let voted = self.state.voted.map(|voted| voted.id);
        let is_own_epoch = voted == Some(own) || self.state.leader == Some(own);
        if !is_own_epoch && self.is_lone_founder() && !self.has_given_up_founding() {
            self.give_up_founding();
        }
    }

    pub(super) fn stop_for_older_quorum(&mut self, now: Now) {
        self.become_resigned(now, "an older quorum has the same cluster id");
        self.give_up_founding();
        self.fail(format!("{FOUNDED_AGAIN}. {FOUNDED_AGAIN_REMEDY}"));
    }

    fn give_up_founding(&mut self) {
        self.state.voters.clear();
        self.set_standing(Standing::FoundedAgain);
    }
}
