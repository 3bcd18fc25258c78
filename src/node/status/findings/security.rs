//! Findings about controllers that refuse the command, and about their certificates.

use kraftd_base::words::shell_word;
use kraftd_protocol::NodeId;

use super::{Code, Finding, Step, named};
use crate::{
    installation,
    status::{Report, VoterReport},
};

/// `what` says how these controllers have refused. `ids` is empty if they are bootstrap servers.
pub(super) fn refusal(what: String, ids: &[NodeId], report: &Report) -> Finding {
    // Both sides of a handshake give the cause in these words.
    if what.contains("certificate has expired") {
        return renewal(what, ids);
    }
    let controllers = if ids.is_empty() {
        "the controllers".to_owned()
    } else {
        named("controller", ids)
    };
    let action = format!(
        "Correct the security settings of {controllers}, or those of this command. Both sides need \
         the same protocol in listener.security.protocol.map. For TLS, each \
         truststore must trust the certificate of the other side. For SASL, \
         sasl.mechanism.controller.protocol and the passwords in sasl.jaas.config must agree. A SCRAM \
         user must also be in the metadata, with that password. With an authorizer, super.users must have the user of the nodes. Restart each node whose file \
         you have changed."
    );
    let check = report.file_node_id.map(|_| {
        Step::new("Check the file of this node.").run(format!(
            "{} check {}",
            installation::program(),
            shell_word(&report.file)
        ))
    });
    Finding::new(Code::SecurityMismatch, what)
        .first([Step::new(action).on(ids)])
        .when("If you do not see the mistake", check)
}

/// Reports the bootstrap servers that refuse this command, if it knows no voters.
pub(super) fn of_bootstrap_servers(report: &Report) -> Option<Finding> {
    let refusing = report
        .bootstrap_servers
        .iter()
        .filter(|it| it.refuses_command());
    let refusals = refusing.filter_map(|it| {
        let error = it.error.as_ref()?;
        Some(format!(
            "The controller at {} runs, but cannot be asked: {} ({error}).",
            it.address, error.kind
        ))
    });
    let what = Vec::from_iter(refusals).join("\n");
    (report.voters.is_empty() && !report.is_local_only && !what.is_empty())
        .then(|| refusal(what, &[], report))
}

pub(super) fn expiring_certificates(report: &Report) -> Option<Finding> {
    let sentence = |voter: &VoterReport| {
        let expires = voter.certificate?.warning(report.now_ms / 1000)?;
        Some((
            voter.id,
            format!("The certificate of controller {} {expires}.", voter.id),
        ))
    };
    let (ids, sentences): (Vec<NodeId>, Vec<String>) =
        report.voters.iter().filter_map(sentence).unzip();
    (!ids.is_empty()).then(|| renewal(sentences.join("\n"), &ids))
}

fn renewal(what: String, ids: &[NodeId]) -> Finding {
    let action = format!(
        "Renew each such certificate, as {} says. Restart no node before that: its open \
         connections survive the expiry. A broker keeps its old certificate, so then restart each \
         node with both roles, one at a time.",
        installation::section("Renew a certificate", "SECURITY.md")
    );
    Finding::new(Code::CertificateExpires, what).first([Step::new(action).on(ids)])
}
