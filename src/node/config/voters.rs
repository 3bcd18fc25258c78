//! The keys `controller.quorum.voters`, which lists the voters and their addresses, and
//! `controller.quorum.bootstrap.servers`, which lists addresses at which to ask for the voters (`QuorumConfig`).

use std::fmt;

use kraftd_protocol::{NodeId, control_records};

use super::{
    Problem,
    listeners::{HOST_LETTERS, NON_ROUTABLE, host_port, is_host, split_host_port},
    problem::MAX_MISTAKES,
    values::Values,
};

const KEY: &str = "controller.quorum.voters";
pub const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

/// A member of the quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    pub id: NodeId,
    pub host: String,
    pub port: u16,
}

impl fmt::Display for Voter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.id, self.address())
    }
}

impl Voter {
    /// Returns a voter of the log with its first address, if it has one.
    pub fn of_record(voter: &control_records::Voter) -> Option<Voter> {
        let endpoint = voter.endpoints.first()?;
        Some(Voter {
            id: voter.voter_id,
            host: endpoint.host.clone(),
            port: endpoint.port,
        })
    }

    /// Returns `host:port`.
    pub fn address(&self) -> String {
        host_port(&self.host, self.port)
    }

    /// Returns the voter under the id that an adoption with this offset gives it.
    pub fn raised(&self, offset: i32) -> Voter {
        Voter {
            id: NodeId(self.id.0.saturating_add(offset)),
            ..self.clone()
        }
    }
}

/// Parses `id@host:port,...`.
pub fn parse(values: &Values) -> Result<Vec<Voter>, Problem> {
    let mut voters: Vec<Voter> = Vec::new();
    for item in values.list(KEY)? {
        let voter = parse_one(&item).map_err(|problem| values.shown(KEY, problem))?;
        if voters.iter().any(|other| other.id == voter.id) {
            // Kafka would use the last of them.
            let id = voter.id;
            let problem = Problem::new(format!(
                "Invalid value {item} for configuration {KEY}: the id {id} is listed twice"
            ));
            return Err(values.shown(KEY, problem));
        }
        voters.push(voter);
    }
    Ok(voters)
}

/// Returns a problem for each entry of the two keys that cannot be parsed.
pub fn mistakes(values: &Values) -> Vec<Problem> {
    let items = |key| values.list(key).unwrap_or_default().into_iter();
    let voters = items(KEY).filter_map(|item| parse_one(&item).err());
    let servers = items(BOOTSTRAP_SERVERS).filter_map(|item| parse_server(&item).err());
    let voters = voters.map(|problem| values.shown(KEY, problem));
    let servers = servers.map(|problem| values.shown(BOOTSTRAP_SERVERS, problem));
    voters.chain(servers).take(MAX_MISTAKES).collect()
}

/// Refuses addresses to which other nodes cannot connect. Kafka can parse such an address, but refuses to
/// start with it (`QuorumConfig.parseVoterConnections`).
pub(crate) fn refuse_unroutable(voters: &[Voter]) -> Result<(), Problem> {
    match voters.iter().find(|voter| voter.host == NON_ROUTABLE) {
        None => Ok(()),
        Some(Voter { id, host, .. }) => Err(Problem::new(format!(
            "Host string ({host}) is not routeable"
        ))
        .hint(format!(
            "{KEY} has this host for voter {id}: use a name or address at which other nodes can \
             reach that voter"
        ))),
    }
}

fn parse_one(item: &str) -> Result<Voter, Problem> {
    let form = "Each entry should be in the form `{id}@{host}:{port}`.";
    let Some((id, address)) = item.split_once('@').filter(|(_, rest)| !rest.contains('@')) else {
        let message = format!("Invalid configuration value for {KEY}. {form}");
        let problem = Problem::new(message).hint_at_typo_in(item);
        return Err(problem.or_hint(match item {
            "" => "remove the extra comma".to_owned(),
            item => format!("the invalid entry is {item}"),
        }));
    };
    let Ok(id @ 0..) = id.parse::<i32>() else {
        let message = format!("Failed to parse voter ID as an integer from {id}");
        let problem = Problem::new(message).hint_at_typo_in(item);
        return Err(problem.or_hint(format!(
            "the id before the @ in {item} must be a number, 0 or more"
        )));
    };
    let (host, port) = parse_address(address, item, &format!("entry {item}"), KEY, form)?;
    Ok(Voter {
        id: NodeId(id),
        host,
        port,
    })
}

/// Parses `host:port,...`.
pub fn bootstrap_servers(values: &Values) -> Result<Vec<(String, u16)>, Problem> {
    let servers = values.list(BOOTSTRAP_SERVERS)?;
    let parsed: Result<_, _> = servers.iter().map(|item| parse_server(item)).collect();
    parsed.map_err(|problem| values.shown(BOOTSTRAP_SERVERS, problem))
}

fn parse_server(item: &str) -> Result<(String, u16), Problem> {
    let form = "Each entry should be in the form \"{host}:{port}\"";
    parse_address(item, item, item, BOOTSTRAP_SERVERS, form)
}

/// Parses `host:port`, with brackets around an IPv6 address. `item` is the item in the value
/// of `key` that contains it.
fn parse_address(
    address: &str,
    item: &str,
    what: &str,
    key: &str,
    form: &str,
) -> Result<(String, u16), Problem> {
    let unreadable = |hint: &str| {
        let message =
            format!("Failed to parse host name from {what} for the configuration {key}. {form}");
        Problem::new(message).hint_at_typo_in(item).or_hint(hint)
    };
    let (host, port) = split_host_port(address).ok_or_else(|| unreadable("the port is missing"))?;
    if host.is_empty() || !is_host(host) {
        return Err(unreadable(HOST_LETTERS));
    }
    let port: u32 = port
        .parse()
        .map_err(|_| unreadable("the port is not a number"))?;
    let port = u16::try_from(port).map_err(|_| {
        Problem::new(format!("port out of range:{port}")).hint(format!(
            "correct {item} in {key}: the highest port is 65535"
        ))
    })?;
    Ok((host.to_owned(), port))
}
