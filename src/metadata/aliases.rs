//! Methods that earlier versions have offered. Nothing in kraftd calls them.

use std::{collections::BTreeSet, sync::Arc};

use kraftd_base::time::Time;
use kraftd_protocol::{NodeId, Uuid};
use kraftd_security::{Acl, AclFilter};

use crate::{
    Options, State,
    access::acls::Acls,
    brokers::{Session, processes::Processes},
    configs::minimum::Minimum,
    moves::operator_requests::{Mode, OperatorRequests},
};

impl State {
    #[deprecated = "use `has_open_operator_requests`"]
    pub fn has_open_wishes(&self) -> bool {
        self.has_open_operator_requests()
    }

    #[deprecated = "use `minimum`"]
    pub fn default_min_isr(&self, options: &Options) -> usize {
        self.replication_of(options, "").min_insync_replicas.max(1) as usize
    }

    #[deprecated = "use `replication_of`"]
    pub fn min_insync_replicas(&self, options: &Options, topic: &str) -> i32 {
        self.replication_of(options, topic).min_insync_replicas
    }

    #[deprecated = "use `Minimum::stored`"]
    pub fn stored_min_isr(&self, topic_id: Uuid) -> usize {
        Minimum::stored(self).of_topic(self, topic_id)
    }

    #[deprecated = "use `replication_of`"]
    pub fn unclean_leader_election_enabled(&self, options: &Options, topic: &str) -> bool {
        self.replication_of(options, topic).allows_unclean
    }
}

impl Acls {
    #[deprecated = "use `describe_acls::handle`"]
    pub fn matching(&self, filter: &AclFilter) -> Vec<(Arc<Acl>, Uuid)> {
        let (found, _) = self.search(filter);
        Vec::from_iter(found.into_iter().map(|(acl, id)| (acl.clone(), id)))
    }
}

impl OperatorRequests {
    #[deprecated = "use `maintains` and `mode`"]
    pub fn spares(&self, id: NodeId) -> bool {
        self.maintains(id) || self.mode(id) == Some(Mode::Draining)
    }

    #[deprecated = "use `maintained` and `draining`"]
    pub fn spared(&self) -> BTreeSet<NodeId> {
        self.maintained().chain(self.draining()).collect()
    }
}

impl Processes {
    #[deprecated = "a restart brings no leaders back early, so this list is empty"]
    pub fn restarted(&self, _now: Time) -> Vec<Session> {
        Vec::new()
    }
}
