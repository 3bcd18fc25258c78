//! Finds the listeners of running brokers that clients probably cannot reach.
//!
//! Silence alone says little, because a firewall may keep only the controllers out. So each listener is compared with
//! those of the same name on the other brokers.

use std::collections::BTreeMap;

use kraftd_protocol::{
    NodeId,
    hosts::{Spread, is_local},
    node_remarks::UnreachableListener,
    records::BrokerEndpoint,
};

/// What this controller knows of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Answers,
    Silent,
    Unknown,
}

pub(super) type Listeners<'a> = BTreeMap<NodeId, Vec<(&'a BrokerEndpoint, Reach)>>;

/// `colocated` is the broker on the host of this controller.
pub(super) fn find(brokers: &Listeners, colocated: Option<NodeId>) -> Vec<UnreachableListener> {
    let silence_counts = |id: NodeId, most_answer: bool| {
        let are_all_silent = brokers[&id]
            .iter()
            .all(|(_, reach)| *reach == Reach::Silent);
        match colocated {
            None => most_answer,
            // A load balancer may not lead back to the host that connects to it.
            Some(own) if own == id => most_answer && are_all_silent,
            // The broker on this host must reach all others.
            Some(_) => most_answer || are_all_silent,
        }
    };
    let mut by_name: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (id, listeners) in brokers {
        for (endpoint, reach) in listeners {
            by_name
                .entry(&endpoint.name)
                .or_default()
                .push((*id, *endpoint, *reach));
        }
    }

    let mut found = Vec::new();
    for namesakes in by_name.values() {
        let answering = namesakes
            .iter()
            .filter(|(.., reach)| *reach == Reach::Answers);
        let most_answer = 2 * answering.count() > namesakes.len();
        let spread = Spread::of(
            namesakes
                .iter()
                .map(|(_, endpoint, _)| endpoint.host.as_str()),
        );
        for &(broker, endpoint, reach) in namesakes {
            let is_local = spread == Spread::SeveralMachines && is_local(&endpoint.host);
            if is_local || reach == Reach::Silent && silence_counts(broker, most_answer) {
                let listener = format!("{}://{}", endpoint.name, endpoint.address());
                found.push(UnreachableListener {
                    broker,
                    listener,
                    is_local,
                });
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each broker is a list of hosts, one for each listener. A host that ends with `!` is silent.
    fn reported(brokers: [&str; 3], colocated: Option<i32>) -> Vec<i32> {
        let listener = |(index, host): (usize, &str)| {
            let endpoint = BrokerEndpoint {
                name: index.to_string(),
                host: host.replace('!', ""),
                ..Default::default()
            };
            (
                endpoint,
                if host.ends_with('!') {
                    Reach::Silent
                } else {
                    Reach::Answers
                },
            )
        };
        let brokers =
            brokers.map(|hosts| Vec::from_iter(hosts.split(' ').enumerate().map(listener)));
        let brokers = brokers.iter().map(|all| {
            all.iter()
                .map(|(endpoint, reach)| (endpoint, *reach))
                .collect()
        });
        let found = find(
            &(1..).map(NodeId).zip(brokers).collect(),
            colocated.map(NodeId),
        );
        found.iter().map(|it| it.broker.0).collect()
    }

    #[test]
    fn a_listener_is_compared_with_its_namesakes() {
        assert_eq!(reported(["a a", "b x!", "c c"], None), [2]);
        assert_eq!(reported(["a", "b", "localhost"], None), [3]);
        assert_eq!(reported(["a!", "b!", "c!"], Some(1)), [2, 3]);
    }

    #[test]
    fn firewalls_and_ports_of_containers_are_not_reported() {
        assert!(reported(["a!", "b!", "c!"], None).is_empty());
        assert!(reported(["a x!", "b y!", "c z!"], Some(1)).is_empty());
        assert!(reported(["a localhost", "b localhost!", "c localhost!"], Some(1)).is_empty());
        assert!(reported(["a x!", "b y", "c z"], Some(1)).is_empty());
        assert!(reported(["a", "a", "localhost"], None).is_empty());
    }
}
