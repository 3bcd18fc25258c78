//! The topics for which the active controller has found no replicas. A broker asks again and again for a topic that a
//! client needs, and that client only hangs. So the log and `kraftd status` must give the reason.

use std::collections::BTreeMap;

use kraftd_base::time::Time;
use kraftd_protocol::node_remarks::RefusedTopic;

use super::placement::is_avoided;
use crate::State;

const REPORTED_MS: u64 = 300_000;
const LOG_INTERVAL_MS: u64 = 60_000;
const MAX_TOPICS: usize = 20;
/// An operator who asks for a topic sees the error, and gives up sooner.
const REPEATED: u32 = 10;

/// A topic that brokers create when a client first needs it.
pub struct InternalTopic {
    pub name: &'static str,
    pub users: &'static str,
    pub factor_key: &'static str,
    pub minimum_key: Option<&'static str>,
}

pub const INTERNAL_TOPICS: [InternalTopic; 3] = [
    InternalTopic {
        name: "__consumer_offsets",
        users: "Consumer groups",
        factor_key: "offsets.topic.replication.factor",
        minimum_key: None,
    },
    InternalTopic {
        name: "__transaction_state",
        users: "Transactional producers",
        factor_key: "transaction.state.log.replication.factor",
        minimum_key: Some("transaction.state.log.min.isr"),
    },
    InternalTopic {
        name: "__share_group_state",
        users: "Share groups",
        factor_key: "share.coordinator.state.topic.replication.factor",
        minimum_key: Some("share.coordinator.state.topic.min.isr"),
    },
];

#[derive(Default)]
pub struct RefusedTopics(BTreeMap<String, Refusal>);

struct Refusal {
    factor: i16,
    count: u32,
    last: Time,
    logged: Time,
}

impl RefusedTopics {
    /// Returns whether this refusal should be logged.
    pub(super) fn note(&mut self, name: &str, factor: i16, now: Time) -> bool {
        self.0.retain(|_, it| now.ms_since(it.last) < REPORTED_MS);
        let earlier = self.0.remove(name);
        if self.0.len() >= MAX_TOPICS && earlier.is_none() && !is_internal(name) {
            return false;
        }
        let count = earlier.as_ref().map_or(1, |it| it.count.saturating_add(1));
        let logged = earlier
            .map(|it| it.logged)
            .filter(|at| now.ms_since(*at) < LOG_INTERVAL_MS);
        let refusal = Refusal {
            factor,
            count,
            last: now,
            logged: logged.unwrap_or(now),
        };
        self.0.insert(name.to_owned(), refusal);
        logged.is_none()
    }

    /// Returns the refusals that would be repeated now, because too few brokers take new replicas.
    pub fn lasting(&self, state: &State, now: Time) -> Vec<RefusedTopic> {
        let brokers = Vec::from_iter(state.brokers.iter().map(|(id, _)| id));
        let avoided = state
            .brokers
            .iter()
            .filter(|(id, broker)| is_avoided(state, *id, broker));
        let avoided = Vec::from_iter(avoided.map(|(id, _)| id));
        let mut lasting = Vec::new();
        for (name, refusal) in &self.0 {
            let is_wanted = now.ms_since(refusal.last) < REPORTED_MS
                && (is_internal(name) || refusal.count >= REPEATED)
                && !state.topics.contains(name);
            let topic = RefusedTopic {
                internal_name: is_internal(name).then(|| name.clone()),
                replication_factor: refusal.factor,
                brokers: brokers.clone(),
                avoided: avoided.clone(),
            };
            if is_wanted
                && (1..refusal.factor as usize).contains(&(brokers.len() - avoided.len()))
                && !lasting.contains(&topic)
            {
                lasting.push(topic);
            }
        }
        lasting
    }
}

fn is_internal(name: &str) -> bool {
    INTERNAL_TOPICS.iter().any(|it| it.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_a_few_topics_is_logged_once_a_minute() {
        let mut refused = RefusedTopics::default();
        let mut note = |name: &str, ms| refused.note(name, 3, Time(0).plus_ms(ms));
        assert_eq!(
            [0, 0, 59_000, 60_000].map(|ms| note("a", ms)),
            [true, false, false, true]
        );
        assert_eq!(
            (0..100).filter(|it| note(&it.to_string(), 60_000)).count(),
            MAX_TOPICS - 1
        );
        assert!(note("__consumer_offsets", 60_000));
    }
}
