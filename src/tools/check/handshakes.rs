//! Tries what the nodes will do when they connect to a controller: the TLS handshake under the controller's name, and
//! the SASL exchange. It happens in memory, so no node needs to run.

use std::{cell::OnceCell, fmt, path::PathBuf, sync::Arc};

use kraftd_base::words::shell_word;
use kraftd_node::{
    config::{Config, ControllerListener, Identity, login_of, tls::Tls as Settings, voters},
    driver::{RestoredAccounts, shared::Credentials},
    server::security::{ScramAccounts, SigningKeys, Tls},
    transport::{
        tls::client_config,
        trial::{self, Refused},
    },
};
use kraftd_security::{
    Principal,
    certificate::Certificate,
    sasl::{Login, Mechanism},
};
use rustls::ClientConfig;

use super::{CheckedNode, Findings, names::Names, one_line, scram_users};

pub(crate) const OTHER_CERTIFICATES: &str =
    "The certificates of other hosts were not checked. Run this command on each host.";
const OTHER_USERS: &str =
    "The SCRAM users of controllers on other hosts were not checked. Run this command there.";

/// A node as a client of the controllers.
struct Client<'a> {
    node: &'a CheckedNode<'a>,
    is_sure: bool,
    /// With its own settings, and without the check of a server's name.
    tls: Option<[Arc<ClientConfig>; 2]>,
    login: Option<Arc<Login>>,
}

/// A controller, with the listener on which nodes reach it.
struct Server<'a> {
    node: &'a CheckedNode<'a>,
    is_sure: bool,
    is_here: bool,
    config: Config,
    tls: Option<Tls>,
    /// The SCRAM users on its disk. They are read only if a client needs them.
    users: OnceCell<RestoredAccounts>,
}

/// Why a node cannot connect.
enum Failure {
    Certain(String),
    /// The metadata may have what is missing.
    Likely(String),
}

/// `is_here` says whether a node runs on this machine.
pub(super) fn check(
    nodes: &[CheckedNode],
    names: &Names,
    is_here: impl Fn(&CheckedNode) -> bool,
    findings: &mut Findings,
) {
    // The same path on another host may lead to another file.
    let is_sure = |node: &CheckedNode| {
        let own = keystore_path(node);
        let mut others = nodes.iter().filter(|other| other.file != node.file);
        is_here(node) || own.is_none() || !others.any(|other| keystore_path(other) == own)
    };
    let (mut clients, mut servers) = (Vec::new(), Vec::new());
    for node in nodes {
        let (is_sure, is_here) = (is_sure(node), is_here(node));
        servers.extend(Server::of(node, is_sure, is_here, findings));
        clients.extend(Client::of(node, is_sure, findings));
    }
    for server in &servers {
        // A controller stands for the voters that cannot be tried. Otherwise only commands connect with its own file.
        let is_tried = |id| {
            clients
                .iter()
                .any(|it| it.is_sure && it.node.is_controller && it.node.id == Some(id))
        };
        let voters = &server.node.voters;
        let stands_for_others = voters.is_empty() || !voters.iter().all(|voter| is_tried(voter.id));
        let stands_for_others = stands_for_others && !server.may_trust_only_others();
        for client in &clients {
            let is_itself = client.node.file == server.node.file;
            let matters = !is_itself || stands_for_others || client.node.is_broker;
            let to = match is_itself {
                true if matters => {
                    "Nodes with these settings cannot connect to this controller".to_owned()
                }
                true => "Commands such as kraftd status cannot connect to this controller with \
                         this file"
                    .to_owned(),
                false => format!(
                    "This node cannot connect to the controller of {}",
                    server.node.file.display()
                ),
            };
            let file = client.node.file;
            let voter = client
                .node
                .voters
                .iter()
                .find(|voter| Some(voter.id) == server.node.id);
            let listener = &server.config.listener;
            let host = voter.map_or(&listener.advertised.host, |voter| &voter.host);
            // A guessed name is that of this machine, on which the controller may not run.
            let is_guessed = voter.is_none() && listener.is_host_guessed;
            // The certificate on this machine is not meant for another host.
            findings
                .notes
                .extend((!server.is_sure).then_some(OTHER_CERTIFICATES));
            let name = (!is_guessed && server.is_sure).then_some(host.as_str());
            let outcome = server.try_client(client, name);
            if is_guessed
                && server.is_sure
                && outcome.is_ok()
                && let Err(failure) = server.try_client(client, Some(host))
            {
                findings.warning(
                    file,
                    format!("{to}, if it runs on this machine: {failure}."),
                );
            }
            match outcome {
                Ok(principal) if !is_itself => server.check_rights(client, principal, findings),
                Ok(_) => {}
                Err(Failure::Likely(_)) if !server.is_here => {
                    _ = findings.notes.insert(OTHER_USERS)
                }
                Err(failure) if !(client.is_sure && server.is_sure) => {
                    findings.warning(
                        file,
                        format!(
                            "{to}, if their hosts have the same stores as this machine: {failure}."
                        ),
                    );
                }
                Err(Failure::Certain(why)) if matters => {
                    findings.error(file, format!("{to}: {why}."))
                }
                Err(failure) => findings.warning(file, format!("{to}: {failure}.")),
            }
        }
    }
    for client in clients
        .iter()
        .filter(|it| it.tls.is_some() && it.node.voters.is_empty())
    {
        check_bootstrap_names(client, &servers, names, findings);
    }
}

/// Reports names in `controller.quorum.bootstrap.servers` that lead to a controller on this machine, and that its
/// certificate lacks.
fn check_bootstrap_names(
    client: &Client,
    servers: &[Server],
    names: &Names,
    findings: &mut Findings,
) {
    let listed = voters::bootstrap_servers(&client.node.values).unwrap_or_default();
    for (host, port) in listed.iter().filter(|(host, _)| names.is_here(host)) {
        let there = servers
            .iter()
            .filter(|it| it.is_here && it.config.listener.bound.port == *port);
        let mut tried = there
            .filter(|it| it.try_client(client, None).is_ok())
            .peekable();
        if tried.peek().is_some()
            && tried.all(|server| server.try_client(client, Some(host)).is_err())
        {
            let key = voters::BOOTSTRAP_SERVERS;
            let text = format!(
                "{key} has {host}, but the certificate of the controller there lacks that name. Add it to the subject \
                 alternative names, or use another name."
            );
            findings.error(client.node.file, text);
        }
    }
}

fn keystore_path(node: &CheckedNode) -> Option<PathBuf> {
    let identity = Identity::of(node.values.clone()).ok()?;
    Settings::to_controllers(&identity)
        .ok()??
        .keystore?
        .path()
        .cloned()
}

impl<'a> Client<'a> {
    /// Returns `None` if its settings cannot be used. Java may use those of a broker all the same.
    fn of(node: &'a CheckedNode, is_sure: bool, findings: &mut Findings) -> Option<Client<'a>> {
        let identity = Identity::of(node.values.clone()).ok()?;
        let tls = Settings::to_controllers(&identity).ok()?;
        let both = |tls: Settings| {
            let own = client_config(&tls)?;
            Ok([
                own,
                client_config(&Settings {
                    verifies_hosts: false,
                    ..tls
                })?,
            ])
        };
        let tls = tls.map(both).transpose();
        if let (Err(problem), false) = (&tls, node.is_controller) {
            findings.warning(node.file, not_tried(node, &one_line(problem)));
        }
        Some(Client {
            node,
            is_sure,
            tls: tls.ok()?,
            login: login_of(&identity).ok()?.map(Arc::new),
        })
    }
}

fn not_tried(node: &CheckedNode, why: &str) -> String {
    let command = format!("kraftd check {}", shell_word(node.file.display()));
    format!(
        "The connections of this node were not tried. {why} If it runs on another host, run `{command}` there."
    )
}

impl<'a> Server<'a> {
    /// Reads the stores and the keys of all listeners, as a start does. Other rules report what is wrong with the
    /// settings.
    fn of(
        node: &'a CheckedNode,
        is_sure: bool,
        is_here: bool,
        findings: &mut Findings,
    ) -> Option<Server<'a>> {
        let config = Config::of(node.values.clone()).ok()?;
        let read = |listener: &ControllerListener| {
            listener
                .identity_provider()
                .map(SigningKeys::new)
                .transpose()?;
            listener.tls.as_ref().map(Tls::new).transpose()
        };
        match config.listeners().map(read).collect::<Result<Vec<_>, _>>() {
            Ok(all) => {
                for (listener, tls) in config.listeners().zip(&all).filter(|_| is_sure) {
                    if let Some(text) = tls
                        .as_ref()
                        .and_then(|it| it.expiry_warning(&listener.bound.name))
                    {
                        findings.warning(node.file, text);
                    }
                }
                let tls = all.into_iter().next().flatten();
                return Some(Server {
                    node,
                    is_sure,
                    is_here,
                    config,
                    tls,
                    users: OnceCell::new(),
                });
            }
            Err(problem) if is_here => findings.problems(node.file, &[problem]),
            Err(problem) => findings.warning(node.file, not_tried(node, &one_line(&problem))),
        }
        None
    }

    /// Returns whether it has signed its own certificate, and does not trust it. Then each node may trust just the
    /// others.
    fn may_trust_only_others(&self) -> bool {
        let of_stores = |tls: &Settings| {
            let own = tls
                .keystore
                .as_ref()?
                .key_entry()
                .ok()?
                .chain
                .into_iter()
                .next()?;
            let is_self_signed =
                Certificate::parse(&own).is_ok_and(|it| it.subject() == it.issuer());
            Some(
                is_self_signed
                    && !tls.truststore.is_of_system()
                    && !tls.truststore.trusted_certificates().ok()?.contains(&own),
            )
        };
        self.config
            .listener
            .tls
            .as_ref()
            .and_then(of_stores)
            .unwrap_or_default()
    }

    /// Returns the principal that a client gets under this name of the host, or under any name. Returns `None` if they
    /// differ in their protocol, which another rule reports.
    fn try_client(
        &self,
        client: &Client,
        host: Option<&str>,
    ) -> Result<Option<Principal>, Failure> {
        let listener = &self.config.listener;
        if client.tls.is_some() != self.tls.is_some()
            || client.login.is_some() != listener.sasl.is_some()
        {
            return Ok(None);
        }
        let mut principal = None;
        if let Some(([own, trusting], tls)) = client.tls.as_ref().zip(self.tls.as_ref()) {
            let (own, host) = host.map_or((trusting, "localhost"), |host| (own, host));
            let certificate = trial::handshake(own, &tls.server_config(), host).map_err(certain)?;
            if listener.sasl.is_none() {
                let mapped = tls.principal(certificate.as_ref());
                principal = Some(mapped.map_err(|error| Failure::Certain(error.to_string()))?);
            }
        }
        if let Some((login, sasl)) = client.login.as_ref().zip(listener.sasl.as_ref()) {
            let users = match login.mechanism {
                Mechanism::Scram(_) => self
                    .users
                    .get_or_init(|| scram_users::read(&self.config.identity.metadata_log_dir))
                    .clone(),
                Mechanism::Plain | Mechanism::OAuthBearer => RestoredAccounts::default(),
            };
            let credentials = Arc::new(Credentials::committed(users));
            let accounts = ScramAccounts::new(credentials, None, sasl.login.clone(), None);
            principal = Some(match trial::log_in(login, &sasl.server, &accounts) {
                Err(Refused::ByServer(why)) if login.mechanism != Mechanism::Plain => {
                    return Err(Failure::Likely(why));
                }
                outcome => outcome.map_err(certain)?,
            });
        }
        Ok(principal)
    }

    fn check_rights(&self, client: &Client, principal: Option<Principal>, findings: &mut Findings) {
        if let Some((principal, authorizer)) =
            principal.zip(self.config.metadata.authorizer.as_ref())
            && client.node.is_controller
            && !authorizer.super_users.contains(&principal)
        {
            let other = client.node.file.display();
            let text = format!(
                "super.users does not include {principal}, the principal of {other}. This controller will refuse its votes. Add \
                 it to super.users."
            );
            findings.warning(self.node.file, text);
        }
    }
}

fn certain(refused: Refused) -> Failure {
    Failure::Certain(match refused {
        Refused::ByClient(why) => format!("the connecting node would log \"{why}\""),
        Refused::ByServer(why) => format!("the controller would log \"{why}\""),
    })
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Failure::Certain(why) => f.write_str(why),
            Failure::Likely(why) => write!(
                f,
                "the controller would log \"{why}\", unless that user was created after the last record on the controller's \
                 disk. A password in a file is not enough: create the user with kafka-configs.sh. For a new cluster, \
                 format every controller with --add-scram for this user"
            ),
        }
    }
}
