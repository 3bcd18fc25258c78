//! Writes the commands of remedies, so that they reach the cluster of the report.

use super::{Step, named, plural};
use crate::{
    metadata::overview::{BrokerState, BrokerView},
    protocol::{NodeId, program::Program},
    status::Report,
    words::{escaped, shell_word},
};

#[derive(Default)]
pub(super) struct Commands<'a> {
    /// The options with which kraftd's commands name the cluster, each after a space.
    options: &'a str,
    /// Whether the controllers use TLS or SASL.
    is_secured: bool,
    /// A running broker, by preference one that needs no login.
    broker: Option<&'a BrokerView>,
    /// Whether the leader is Java's controller, which makes no moves for kraftd's commands.
    pub has_java_leader: bool,
}

impl<'a> Commands<'a> {
    pub fn of(report: &'a Report) -> Commands<'a> {
        let program = report.leading_voter().and_then(|it| it.program.as_ref());
        let brokers = report.metadata.as_ref().map(|it| &it.overview.brokers[..]);
        Commands {
            options: &report.options,
            is_secured: report.is_secured,
            has_java_leader: matches!(program, Some(Program::Java(_))),
            ..Commands::of_brokers(brokers.unwrap_or_default())
        }
    }

    pub fn of_brokers(brokers: &'a [BrokerView]) -> Commands<'a> {
        // A broker chooses its own address, so that may be any text.
        let is_usable = |it: &&BrokerView| {
            it.state == BrokerState::Active
                && it.address.as_ref().is_some_and(|it| escaped(it) == *it)
        };
        Commands {
            broker: brokers
                .iter()
                .filter(is_usable)
                .min_by_key(|it| it.is_secured),
            ..Commands::default()
        }
    }

    pub fn kraftd(&self, words: &str) -> String {
        format!("kraftd {words}{}", self.options)
    }

    /// Returns a command that makes the moves of a plan. If it can ask a broker, it checks the free space.
    pub fn moves(&self, words: &str) -> String {
        let broker = self.broker.filter(|it| !it.is_secured && !self.is_secured);
        let server = broker.map(bootstrap_server).unwrap_or_default();
        self.kraftd(&format!("{words} --execute{server}"))
    }

    /// Returns a step that runs one of Kafka's tools against a broker, once for each of the `arguments`. Returns `None`
    /// if no broker runs.
    pub fn kafka(
        &self,
        action: &str,
        tool: &str,
        arguments: impl IntoIterator<Item = String>,
    ) -> Option<Step> {
        let broker = self.broker?;
        let login = match broker.is_secured {
            true => " The listener uses TLS or SASL, so add the option for your client settings.",
            false => "",
        };
        let command = |it| format!("{tool}{} {it}", bootstrap_server(broker));
        let commands = arguments.into_iter().map(command);
        Some(commands.fold(Step::new(format!("{action}{login}")), Step::run))
    }

    pub fn wait_for_voters(&self) -> Step {
        Step::new("Wait until it has caught up. Keep all other voters running until then.")
            .run(self.kraftd("status --wait --timeout 5m"))
    }
}

/// Returns the step that asks controllers on their own hosts. Only there does kraftd know a file and a disk.
pub(super) fn status_on(ids: &[NodeId], reason: &str) -> Step {
    let (hosts, controllers) = (plural(ids, "host", "hosts"), named("controller", ids));
    Step::new(format!(
        "Run this command on the {hosts} of {controllers}. {reason}"
    ))
    .on(ids)
    .run("kraftd status".to_owned())
}

fn bootstrap_server(broker: &BrokerView) -> String {
    let address = broker.address.as_deref().unwrap_or_default();
    format!(" --bootstrap-server {}", shell_word(address))
}
