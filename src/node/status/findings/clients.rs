//! Findings about clients that fail, although all nodes run and all partitions have leaders.

use kraftd_base::words::{brokers, counted, escaped, is_or_are, joined, listed};
use kraftd_metadata::{health::Health, topics::refused_topics::INTERNAL_TOPICS};
use kraftd_protocol::node_remarks::{RefusedTopic, UnreachableListener};

use super::{Code, Commands, Finding, Step, distinct};
use crate::status::Level;

pub(super) fn unreachable(listeners: &[UnreachableListener]) -> Option<Finding> {
    let sentences = listeners.iter().map(|it| {
        let flaw = match it.is_local {
            true => "other hosts cannot reach",
            false => "does not answer the active controller",
        };
        format!(
            "Broker {} advertises {}, which {flaw}.\n",
            it.broker,
            escaped(&it.listener)
        )
    });
    let what = String::from_iter(sentences)
        + "Clients and followers that use such an address probably fail.";
    let ids = distinct(listeners.iter().map(|it| it.broker));
    let action = format!(
        "Correct advertised.listeners of {}. Also check listeners, the DNS and the firewall. \
         Restart each broker whose file you have changed.",
        brokers(&ids)
    );
    (!ids.is_empty())
        .then(|| Finding::new(Code::BrokerUnreachable, what).first([Step::new(action).on(&ids)]))
}

pub(super) fn shared_addresses(health: &Health) -> Option<Finding> {
    let shared = &health.shared_addresses;
    let sentences = shared.iter().map(|(address, ids)| {
        format!(
            "Brokers {} advertise the same address, {}.\n",
            listed(ids),
            escaped(address)
        )
    });
    let what = String::from_iter(sentences)
        + "Clients there reach the wrong broker, so their requests fail.";
    let ids = distinct(shared.values().flatten().copied());
    let action = format!(
        "Correct advertised.listeners of {}, so that each has its own host or port. Restart each \
         broker whose file you have changed.",
        brokers(&ids)
    );
    (!ids.is_empty()).then(|| {
        Finding::new(Code::SharedAddress, what)
            .at(Level::Critical)
            .first([Step::new(action).on(&ids)])
    })
}

pub(super) fn refused_topic(topic: &RefusedTopic, commands: &Commands) -> Finding {
    let (factor, avoided) = (topic.replication_factor, &topic.avoided);
    let count = topic.brokers.len().saturating_sub(avoided.len());
    let mut cause = format!(
        "it needs {factor} replicas, but the cluster has {}",
        counted(count, "broker")
    );
    if !avoided.is_empty() {
        let verb = is_or_are(avoided.len());
        cause += &format!(
            " besides {}, which {verb} drained or cordoned",
            brokers(avoided)
        );
    }
    let end_drain = (!avoided.is_empty()).then(|| {
        Step::new("If it has cordoned.log.dirs, remove that setting. If it is drained, run this.")
            .run(commands.kraftd(&format!("broker drain {} --cancel", joined(avoided))))
    });
    let internal = INTERNAL_TOPICS
        .iter()
        .find(|it| Some(it.name) == topic.internal_name.as_deref());
    let (what, lower) = match internal {
        Some(it) => {
            let set = Step::new("Set this in the file of each broker.").on(&topic.brokers);
            let set = set.line(format!("{}={count}", it.factor_key));
            // The default of such a minimum is 2.
            let minimum = it
                .minimum_key
                .filter(|_| count == 1)
                .map(|key| format!("{key}=1"));
            let restart = Step::new("Restart the brokers, one at a time.").on(&topic.brokers);
            (
                format!(
                    "The active controller cannot create {}: {cause}.\n{} hang.",
                    it.name, it.users
                ),
                vec![minimum.into_iter().fold(set, Step::line), restart],
            )
        }
        None => (
            format!(
                "The active controller keeps refusing a topic: {cause}.\nIts log names the topic."
            ),
            vec![Step::new(
                "Create the topic with fewer replicas, or lower default.replication.factor in the \
                 files of all nodes.",
            )],
        ),
    };
    let add = Step::new(format!(
        "Add brokers until there are {factor}. If one has not registered, its log says why."
    ));
    Finding::new(Code::TopicRefused, what)
        .critical_if(topic.internal_name.is_some())
        .when("If such a broker should take replicas again", end_drain)
        .when("If the cluster should have more brokers", [add])
        .when("If it has all its brokers", lower)
}
