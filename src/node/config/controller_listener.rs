//! The listeners of a controller. A quorum has several while it changes to another security protocol: first every node
//! gets both listeners, then the nodes switch to the new one, and then the old one is removed.

use kraftd_protocol::{
    control_records,
    hosts::{Spread, is_local},
};

use super::{
    ConfigError, Endpoints, Identity, IdentityProvider, Principal, Problem, Sasl, Warning,
    listeners::{Listener, is_any, own_key},
    tls::Tls,
    unknown,
    values::Values,
    voters::Voter,
};

const MAX_CONNECTIONS: &str = "max.connections";

/// A listener of a controller, with the security of its connections.
#[derive(Clone, Debug)]
pub struct ControllerListener {
    /// Where this node listens.
    pub bound: Listener,
    /// The endpoint to which others are told to connect.
    pub advertised: Listener,
    /// Whether no key gives the host, so that this is the name of the machine. Other nodes may not know it.
    pub is_host_guessed: bool,
    /// `None` if the listener does not use TLS.
    pub tls: Option<Tls>,
    /// `None` if clients do not authenticate with SASL.
    pub sasl: Option<Sasl>,
}

impl ControllerListener {
    /// Returns the first listener in `controller.listener.names`, on which controllers reach each other, and the
    /// others.
    pub fn all(
        identity: &Identity,
    ) -> Result<(ControllerListener, Vec<ControllerListener>), ConfigError> {
        let endpoints = Endpoints::of(identity)?;
        let bound: Vec<&Listener> = endpoints.controller_listeners().collect();
        let (first, further) = bound.split_first().ok_or_else(no_listener)?;
        if !further.is_empty() {
            bound
                .iter()
                .try_for_each(|listener| refuse_own_limit(identity, listener))?;
        }
        let first = ControllerListener::of(identity, &endpoints, first, identity.own_voter())?;
        let further = further.iter().map(|listener| {
            // `controller.quorum.voters` has the port of the first listener.
            let host = identity.own_voter().map(|own| Voter {
                port: listener.port,
                ..own.clone()
            });
            ControllerListener::of(identity, &endpoints, listener, host.as_ref())
        });
        let further: Result<Vec<_>, ConfigError> = further.collect();
        Ok((first, further?))
    }

    /// Returns everything that kraftd cannot follow in the security of any controller listener.
    pub(super) fn obstacles(identity: &Identity) -> Vec<Problem> {
        let (values, endpoints) = (&identity.values, Endpoints::of(identity));
        let mut all = Vec::new();
        for bound in endpoints.iter().flat_map(Endpoints::controller_listeners) {
            let (name, protocol) = (&bound.name, &bound.security_protocol);
            let mut problems = values.check_prefixed(&own_key(name, ""));
            if problems.is_empty() {
                if protocol.starts_with("SASL_") {
                    problems.extend(Sasl::of(values, name).err().unwrap_or_default());
                }
                let tls = Tls::of(values, name, protocol);
                problems.extend(tls.err().into_iter().flat_map(|it| it.problems));
            }
            problems.retain(|it| !all.contains(it));
            all.extend(problems);
        }
        all
    }

    fn of(
        identity: &Identity,
        endpoints: &Endpoints,
        bound: &Listener,
        own: Option<&Voter>,
    ) -> Result<ControllerListener, ConfigError> {
        let (values, name) = (&identity.values, &bound.name);
        ConfigError::of(values.check_prefixed(&own_key(name, "")))?;
        let has_sasl = bound.security_protocol.starts_with("SASL_");
        let sasl = has_sasl.then(|| Sasl::of(values, name));
        let (advertised, is_host_guessed) = advertised(endpoints, bound, own);
        Ok(ControllerListener {
            advertised,
            is_host_guessed,
            sasl: sasl.transpose()?,
            tls: Tls::of(values, name, &bound.security_protocol)?,
            bound: bound.clone(),
        })
    }

    /// Returns the provider whose signed tokens it accepts, if there is one.
    pub fn identity_provider(&self) -> Option<&IdentityProvider> {
        self.sasl.as_ref()?.provider.as_ref()
    }

    /// Returns warnings about its settings.
    pub(super) fn warnings(&self, values: &Values) -> Vec<Warning> {
        let mut warnings = unknown::of_listener(values.all_set(), &self.bound.name);
        warnings.extend(self.tls.iter().flat_map(|tls| tls.warnings.clone()));
        warnings.extend(self.sasl.iter().flat_map(Sasl::warnings));
        warnings
    }

    /// Returns the name that other nodes have on this listener, if it is known. With TLS alone, this reads the
    /// keystore.
    pub(crate) fn principal_of_nodes(&self) -> Option<Principal> {
        match (&self.sasl, &self.tls) {
            (Some(sasl), _) => Some(Principal::user(&sasl.login.name)),
            (None, Some(tls)) => tls.own_principal(),
            (None, None) => Some(Principal::anonymous()),
        }
    }
}

impl Identity {
    /// Returns where the quorum runs, according to this file and the hosts of these voters.
    pub fn spread(&self, voters: &[control_records::Voter]) -> Spread {
        let servers = self.bootstrap_servers.iter().map(|(host, _)| host.as_str());
        let in_file = self.voters.iter().map(|voter| voter.host.as_str());
        let names = self.values.list("controller.listener.names");
        let name = names
            .unwrap_or_default()
            .into_iter()
            .next()
            .unwrap_or_default();
        let endpoints = voters.iter().flat_map(|voter| &voter.endpoints);
        let for_peers = endpoints.filter(|it| it.name.eq_ignore_ascii_case(&name));
        Spread::of(
            servers
                .chain(in_file)
                .chain(for_peers.map(|it| it.host.as_str())),
        )
    }

    /// Returns the host that the voters in the log have for a listener of this node. It is better than a guess, because
    /// other nodes may not know the name of this machine. A local host counts only if the whole quorum is local.
    pub(crate) fn host_in_log<'a>(
        &self,
        voters: &'a [control_records::Voter],
        listener_name: &str,
    ) -> Option<&'a str> {
        let own = voters.iter().find(|voter| voter.voter_id == self.node_id)?;
        let endpoint = own.endpoints.iter().find(|it| it.name == listener_name)?;
        let is_usable = !is_local(&endpoint.host) || self.spread(voters) == Spread::Local;
        is_usable.then_some(&endpoint.host)
    }

    /// Returns the endpoint of this controller for a new set of voters. `voters` are those in its log so far. If no key
    /// gives the host, it is the one in the log, `localhost` in a local quorum, or else the name of this machine.
    pub fn voter_endpoint(&self, voters: &[control_records::Voter]) -> Result<Listener, Problem> {
        let endpoints = Endpoints::of(self)?;
        let bound = endpoints.controller_listeners().next();
        let bound = bound.ok_or_else(|| Problem::new("No controller listeners found."))?;
        let (mut listener, is_guessed) = advertised(&endpoints, bound, self.own_voter());
        let local = (self.spread(voters) == Spread::Local).then_some("localhost");
        if is_guessed && let Some(host) = self.host_in_log(voters, &listener.name).or(local) {
            listener.host = host.to_owned();
        }
        Ok(listener)
    }
}

fn no_listener() -> Problem {
    Problem::new("listeners has no controller listener")
        .hint("add one whose name is in controller.listener.names")
}

/// Refuses a limit for one of several listeners, because their clients share one limit.
fn refuse_own_limit(identity: &Identity, listener: &Listener) -> Result<(), Problem> {
    let key = own_key(&listener.name, MAX_CONNECTIONS);
    if identity.values.is_set(&key) {
        Err(Problem::new(format!(
            "{key} limits one of several controller listeners, and kraftd has only one limit for \
             all of them"
        ))
        .hint(format!("set {MAX_CONNECTIONS} instead")))
    } else {
        Ok(())
    }
}

/// Returns the endpoint that is advertised for a listener. If no key gives a host, this is the address of this node in
/// the list of voters (`own`), or the name of this host if there is no list
/// (`KafkaConfig.effectiveAdvertisedControllerListeners`). Also returns whether it is the latter.
fn advertised(endpoints: &Endpoints, bound: &Listener, own: Option<&Voter>) -> (Listener, bool) {
    let mut told = endpoints.advertised.iter();
    let told = told.find(|told| told.name == bound.name);
    let known = match own {
        Some(own) => (own.host.clone(), own.port),
        None => (host_name(), bound.port),
    };
    let (host, port) = match told {
        Some(told) if told.host.is_empty() => (None, told.port),
        Some(told) => (Some(told.host.clone()), told.port),
        None if is_any(&bound.host) => (None, known.1),
        None => (Some(bound.host.clone()), bound.port),
    };
    let is_guessed = host.is_none() && own.is_none();
    let listener = Listener {
        host: host.unwrap_or(known.0),
        port,
        ..bound.clone()
    };
    (listener, is_guessed)
}

/// Returns the name of this host.
fn host_name() -> String {
    let system = rustix::system::uname();
    system.nodename().to_string_lossy().into_owned()
}
