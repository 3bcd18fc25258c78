//! What `kraftd check --cluster` learns from the controllers of a running quorum instead of their log: their releases,
//! their roles, and the settings of the leader.

use std::path::Path;

use kraftd_base::words::listed;
use kraftd_metadata::State;
use kraftd_node::{
    client::{
        connection::Connector,
        probe,
        quorum::{self, FETCH_VERSION},
    },
    config::{Voter, java_classes, monitor_warnings, values::Values},
};
use kraftd_protocol::{
    NodeId,
    api::ApiKey,
    features::{self, KRAFT_VERSION, METADATA_VERSION},
    messages::api_versions::{ApiVersionsResponse, FinalizedFeatureKey},
};

use super::one_line;
use crate::supervisor::layout::way_in;

/// Set on controllers of Kafka 3.9 until a migration from ZooKeeper is finalized (KIP-866).
const MIGRATION: &str = "zookeeper.metadata.migration.enable";

/// The answers of the controllers.
pub(crate) struct LiveNodes {
    /// Each voter, and its APIs if it has answered.
    voters: Vec<(NodeId, Option<ApiVersionsResponse>)>,
    finalized: Vec<FinalizedFeatureKey>,
    /// The settings of the leader, or why they are unknown.
    settings: Result<Values, String>,
}

impl LiveNodes {
    /// Asks the leader and the voters. `address` is that of any controller.
    pub(super) fn ask(address: (&str, u16), connector: &Connector) -> LiveNodes {
        let Some(leader) = quorum::leader(address, connector) else {
            return LiveNodes {
                voters: Vec::new(),
                finalized: Vec::new(),
                settings: Err("its address is unknown".to_owned()),
            };
        };
        let voters =
            quorum::voters_in_log((&leader.host, leader.port), connector).unwrap_or_default();
        let with_release = |it: &Voter| (it.id, api_versions((&it.host, it.port), connector));
        let versions = api_versions((&leader.host, leader.port), connector);
        LiveNodes {
            voters: voters.iter().map(with_release).collect(),
            finalized: versions.map_or_else(Vec::new, |it| it.finalized_features),
            settings: settings(&leader, connector),
        }
    }

    /// Returns what keeps kraftd from replacing the controllers.
    pub(super) fn errors(&self) -> Vec<String> {
        let voters = self.voters.iter();
        let old = voters.filter_map(|(id, apis)| {
            Some(format!("controller {id} {}", old_release(apis.as_ref()?)?))
        });
        let mut errors: Vec<String> = old.collect();
        errors.extend(unsupported_levels(&self.finalized));
        let Ok(settings) = &self.settings else {
            return errors;
        };
        errors.extend(java_classes(settings).iter().map(one_line));
        let migrates = settings.all_set().get(MIGRATION);
        if migrates.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            errors.push(format!(
                "the cluster is migrating from ZooKeeper ({MIGRATION}=true), which kraftd cannot \
                 continue. Finalize the migration first"
            ));
        }
        errors
    }

    /// Returns a warning that names the way to kraftd, if voters are also brokers.
    pub(crate) fn both_roles(&self, state: &State) -> Option<String> {
        let voters = self.voters.iter().map(|(id, _)| *id);
        let brokers: Vec<NodeId> = voters.filter(|id| state.brokers.contains(*id)).collect();
        let is_dynamic = self
            .finalized
            .iter()
            .any(|it| it.name == KRAFT_VERSION && it.max_version_level > 0);
        let way = way_in(Path::new("FILE"), !is_dynamic);
        let way = way.trim_end_matches('.');
        (!brokers.is_empty())
            .then(|| format!("some nodes have both roles ({}). {way}", listed(&brokers)))
    }

    /// Returns what could not be checked, and the reporters that would end.
    pub(super) fn warnings(&self) -> Vec<String> {
        let unknown = [
            self.voters.is_empty().then(|| {
                "the leader did not report the voters, so their releases and roles were not checked"
                    .to_owned()
            }),
            self.settings.as_ref().err().map(|reason| {
                format!(
                    "the settings of the leader were not checked: {reason}. Run kraftd check FILE \
                     on each controller"
                )
            }),
        ];
        let silent = self.voters.iter().filter(|(_, apis)| apis.is_none());
        let silent = silent.map(|(id, _)| {
            format!("controller {id} does not respond, so its release was not checked")
        });
        let monitors = self
            .settings
            .iter()
            .flat_map(monitor_warnings)
            .map(|it| it.text);
        unknown
            .into_iter()
            .flatten()
            .chain(silent)
            .chain(monitors)
            .collect()
    }
}

/// Returns an error for each feature whose level kraftd does not support.
pub(crate) fn unsupported_levels(finalized: &[FinalizedFeatureKey]) -> Vec<String> {
    let error = |feature: &FinalizedFeatureKey| {
        let (name, level) = (&feature.name, feature.max_version_level);
        let range = features::supported_range(name, false);
        let remedy = if level < range.min {
            ". Raise it with kafka-features.sh upgrade"
        } else {
            ""
        };
        (!range.contains(level)).then(|| {
            format!(
                "{name} is finalized at level {level}, but kraftd supports levels {} to {}{remedy}",
                range.min, range.max
            )
        })
    };
    finalized.iter().filter_map(error).collect()
}

/// Returns the rest of a sentence about this controller, if its release cannot share a quorum with kraftd.
pub(super) fn too_old(address: (&str, u16), connector: &Connector) -> Option<String> {
    old_release(&api_versions(address, connector)?)
}

fn old_release(answer: &ApiVersionsResponse) -> Option<String> {
    let mut apis = answer.api_keys.iter();
    let fetch = apis.find(|api| api.api_key == ApiKey::FETCH.0)?;
    let mut features = answer.supported_features.iter();
    let is_preview = !features.any(|feature| feature.name == METADATA_VERSION);
    if fetch.max_version >= FETCH_VERSION {
        return None;
    }
    let release = if is_preview {
        "3.0 to 3.2, in which KRaft was a preview"
    } else {
        "3.3 to 3.8"
    };
    Some(format!(
        "runs Kafka {release}. Upgrade the controllers to 3.9 or later, and the brokers to 3.3 or later"
    ))
}

fn api_versions(address: (&str, u16), connector: &Connector) -> Option<ApiVersionsResponse> {
    connector.connect(address).ok()?.versions().ok().cloned()
}

/// Returns the values that are set on a controller, except for secrets.
fn settings(node: &Voter, connector: &Connector) -> Result<Values, String> {
    let set = probe::settings(node, None, connector).map_err(|error| error.to_string())?;
    Ok(Values::of(set))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn errors_with(key: &str, value: &str) -> Vec<String> {
        let set = BTreeMap::from([(key.to_owned(), value.to_owned())]);
        let nodes = LiveNodes {
            voters: Vec::new(),
            finalized: Vec::new(),
            settings: Ok(Values::of(set)),
        };
        nodes.errors()
    }

    #[test]
    fn a_voter_that_does_not_answer_is_named() {
        let nodes = LiveNodes {
            voters: vec![(NodeId(2), None)],
            finalized: Vec::new(),
            settings: Ok(Values::default()),
        };
        assert_eq!(
            nodes.warnings(),
            ["controller 2 does not respond, so its release was not checked"]
        );
    }

    #[test]
    fn java_classes_and_a_migration_are_errors() {
        let standard = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        for (key, value, count) in [
            ("authorizer.class.name", standard, 0),
            ("authorizer.class.name", "com.example.Authorizer", 1),
            ("create.topic.policy.class.name", "com.example.Policy", 1),
            (MIGRATION, "false", 0),
            (MIGRATION, "true", 1),
        ] {
            let errors = errors_with(key, value);
            assert_eq!(errors.len(), count, "{key}={value}: {errors:?}");
            assert!(errors.iter().all(|error| error.contains(key)), "{errors:?}");
        }
    }
}
