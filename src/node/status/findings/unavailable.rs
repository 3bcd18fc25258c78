//! The finding for a voter that does not respond. The remedy depends on where its address comes from:
//! `controller.quorum.voters`, or the voters in the log.

use super::report::{Finding, NodeError, Report, VoterReport};
use crate::transport::PeerError;

/// Reports a voter whose request failed, and says why.
pub fn unreachable_voter(voter: &VoterReport, report: &Report) -> Option<Finding> {
    let error = voter.error?;
    let (id, address) = (voter.id, voter.address());
    let reason = voter.error_reason.as_deref().unwrap_or_default();
    let is_local = report.node_id == Some(id);
    if is_local && report.node.is_some() {
        return Some(Finding::new(
            format!(
                "Node {id} is running, but is unreachable at its own address {address}: {reason}."
            ),
            local_remedy(error, report),
        ));
    }
    if is_local && report.node_error == Some(NodeError::NotRunning) {
        // The finding about the local node covers this.
        return None;
    }
    if voter.slow_lookup {
        return Some(Finding::new(
            format!("Controller {id} ({address}) could not be queried: {reason}."),
            "Find out why the lookup is slow (/etc/resolv.conf, getent hosts NAME), add the name to /etc/hosts, or \
             increase --timeout.",
        ));
    }
    let details = match error {
        // The message of the operating system adds nothing to these.
        PeerError::Refused | PeerError::Closed => String::new(),
        _ => format!(" ({reason})"),
    };
    Some(Finding::new(
        format!("Controller {id} ({address}) is unavailable: {error}{details}."),
        remote_remedy(error, report),
    ))
}

/// Returns the remedy if the local node is running, but cannot be reached over the network.
fn local_remedy(error: PeerError, report: &Report) -> String {
    const COMPARE: &str =
        "listeners matches controller.quorum.voters, which the other nodes use to connect";
    match error {
        PeerError::UnknownName => unknown_name_remedy(report),
        _ if report.has_voters_in_log => {
            "Check that listeners matches advertised.listeners, which the other nodes use to connect. If the request only \
             timed out, increase --timeout."
                .to_owned()
        }
        PeerError::TimedOut => format!("Increase --timeout. If the problem persists, check that {COMPARE}."),
        _ => format!("Check that {COMPARE}."),
    }
}

fn remote_remedy(error: PeerError, report: &Report) -> String {
    let setting = address_setting(report);
    match error {
        PeerError::Refused => format!(
            "The host is up, but no process is listening on the port. Start the controller, or correct its address in \
             {setting}."
        ),
        PeerError::Unreachable => {
            "The host is down, or there is no route to it. Check the host and the network.".to_owned()
        }
        PeerError::UnknownName => unknown_name_remedy(report),
        PeerError::TimedOut => {
            "The host is down, a firewall is dropping packets, or the process is stalled. If the network is only slow, \
             increase --timeout."
                .to_owned()
        }
        PeerError::Closed => {
            "The controller is shutting down, or another program is listening on the port. Check the controller's log."
                .to_owned()
        }
        PeerError::NotKafka => {
            format!("Another program is listening on the port. Correct the controller's address in {setting}.")
        }
        PeerError::Tls => {
            "Check that the truststore of each controller trusts the certificate of the other.".to_owned()
        }
        PeerError::Authentication => {
            "Compare sasl.jaas.config and sasl.mechanism.controller.protocol in the configuration files of both controllers."
                .to_owned()
        }
        PeerError::Other => "The error in parentheses gives the cause.".to_owned(),
    }
}

/// Returns the setting in which the address of a voter can be corrected.
fn address_setting(report: &Report) -> &'static str {
    if report.has_voters_in_log {
        "its advertised.listeners (the other nodes learn the new address when it restarts)"
    } else {
        "controller.quorum.voters"
    }
}

fn unknown_name_remedy(report: &Report) -> String {
    format!(
        "Make the name resolve on this machine (DNS, /etc/hosts), or correct the controller's address in {}. Running nodes \
         repeat the lookup at each attempt. In Kubernetes, controllers must resolve each other's names before they are \
         ready, so set publishNotReadyAddresses: true in the headless service.",
        address_setting(report)
    )
}
