//! Writes the commands of remedies, so that they reach the cluster of the report.

use kraftd_base::words::{brokers, escaped, shell_word};
use kraftd_metadata::overview::{BrokerState, BrokerView};
use kraftd_protocol::{NodeId, program::Program};

use super::{Step, named, plural};
use crate::{
    installation,
    status::{ADDRESS_VARIABLE, Report},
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
    pub cluster_id: Option<&'a str>,
    /// Whether a variable names the cluster. It would win over the node that runs on a host.
    has_address_variable: bool,
}

impl<'a> Commands<'a> {
    pub(super) fn of(report: &'a Report) -> Commands<'a> {
        let program = report.leading_voter().and_then(|it| it.program.as_ref());
        let brokers = report.metadata.as_ref().map(|it| &it.overview.brokers[..]);
        Commands {
            options: &report.options,
            is_secured: report.is_secured,
            cluster_id: report.cluster_id.as_deref(),
            has_address_variable: report.has_address_variable,
            has_java_leader: matches!(program, Some(Program::Java(_))),
            ..Commands::of_brokers(brokers.unwrap_or_default())
        }
    }

    pub(crate) fn of_brokers(brokers: &'a [BrokerView]) -> Commands<'a> {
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

    pub(super) fn kraftd(&self, words: &str) -> String {
        format!("{} {words}{}", installation::program(), self.options)
    }

    /// Returns a command that makes the moves of a plan. If it can ask a broker, it checks the free space.
    pub(super) fn moves(&self, words: &str) -> String {
        let broker = self.broker.filter(|it| !it.is_secured && !self.is_secured);
        let server = broker.map(bootstrap_server).unwrap_or_default();
        self.kraftd(&format!("{words} --execute{server}"))
    }

    /// Returns the step that unregisters these brokers, or `None` if there is none.
    pub(super) fn unregister(&self, ids: &[NodeId]) -> Option<Step> {
        let step = (!ids.is_empty()).then(|| Step::new(format!("Unregister {}.", brokers(ids))))?;
        let command = |id| self.kraftd(&format!("broker unregister {id}"));
        Some(ids.iter().map(command).fold(step, Step::run))
    }

    /// Returns the step that asks controllers on their own hosts. Only there does kraftd know a file and a disk.
    /// The path of this program says nothing about those hosts, so the command has none.
    pub(crate) fn status_on(&self, ids: &[NodeId], reason: &str) -> Step {
        let (hosts, controllers) = (plural(ids, "host", "hosts"), named("controller", ids));
        let command = match self.has_address_variable {
            true => format!("env -u {ADDRESS_VARIABLE} kraftd status"),
            false => "kraftd status".to_owned(),
        };
        Step::new(format!(
            "Run this command on the {hosts} of {controllers}. {reason}"
        ))
        .on(ids)
        .run(command)
    }

    pub(super) fn wait_for_voters(&self) -> Step {
        Step::new("Wait until it has caught up. Keep all other voters running until then.")
            .run(self.kraftd("status --wait --timeout 5m"))
    }
}

/// Returns a command that asks the controller at this address, and logs in as the report's command has.
pub(super) fn at_address(words: &str, address: &str, report: &Report) -> String {
    let (address, login) = (shell_word(address), &report.login_option);
    let kraftd = installation::program();
    format!("{kraftd} {words} --bootstrap-controller {address}{login}")
}

fn bootstrap_server(broker: &BrokerView) -> String {
    let address = broker.address.as_deref().unwrap_or_default();
    format!(" --bootstrap-server {}", shell_word(address))
}
