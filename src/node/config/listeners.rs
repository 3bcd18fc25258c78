//! `listeners`, `advertised.listeners` and the map from their names to security protocols
//! (`SocketServerConfigs`, `AbstractKafkaConfig`).

use std::{collections::BTreeMap, fmt, net::IpAddr};

pub use kraftd_protocol::hosts::{host_port, is_any};

use super::{Problem, problem::MAX_MISTAKES, values::Values};

const MAP: &str = "listener.security.protocol.map";
/// The names of the security protocols, by their ids (`SecurityProtocol`).
pub const PROTOCOLS: &[&str] = &["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// An endpoint on which a node listens, or which it advertises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// In capitals, whatever the case in the file.
    pub name: String,
    /// Empty for all addresses of the machine.
    pub host: String,
    pub port: u16,
    pub security_protocol: String,
}

impl Listener {
    /// Returns the number of the security protocol in registrations (`SecurityProtocol.id`).
    pub(crate) fn security_protocol_id(&self) -> i16 {
        let at = PROTOCOLS
            .iter()
            .position(|name| *name == self.security_protocol);
        at.unwrap_or_default() as i16
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.name, host_port(&self.host, self.port))
    }
}

/// Returns the listeners with these names, in the order of the names.
pub fn in_order<'a>(
    listeners: &'a [Listener],
    names: &[String],
) -> impl Iterator<Item = &'a Listener> {
    let named = |name: &String| listeners.iter().find(|listener| listener.name == *name);
    names.iter().filter_map(named)
}

/// A host to which other nodes cannot connect (`QuorumConfig.NON_ROUTABLE_HOST`).
pub(crate) const NON_ROUTABLE: &str = "0.0.0.0";

/// Splits `HOST:PORT`, and removes the brackets around an IPv6 address.
pub(super) fn split_host_port(address: &str) -> Option<(&str, &str)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').unwrap_or(host);
    let host = host.strip_suffix(']').unwrap_or(host);
    Some((host, port))
}

/// Returns the entries of a value that Kafka parses as a map (`Csv.parseCsvMap`). In a valid
/// entry, a colon separates key and value.
pub(crate) fn map_entries(text: &str) -> impl Iterator<Item = &str> {
    // Java ignores commas at the end of the value. Two commas in the middle make an empty entry.
    let entries = text.trim_end_matches([',', ' ']).split(',').map(str::trim);
    entries.filter(|_| !text.is_empty())
}

/// Returns the key that replaces `key` for one listener.
pub fn own_key(listener: &str, key: &str) -> String {
    format!("listener.name.{}.{key}", listener.to_lowercase())
}

/// The security protocol of each listener, by name.
pub struct Protocols(BTreeMap<String, String>);

impl Protocols {
    /// Reads the map. If it is not set, the controllers' listeners use PLAINTEXT, unless a listener is named after
    /// another protocol (`effectiveListenerSecurityProtocolMap`).
    pub fn of(values: &Values) -> Result<Protocols, Problem> {
        let mut map = BTreeMap::new();
        let text = values.text(MAP).unwrap_or_default();
        for entry in map_entries(text) {
            let parsed = parse_entry(entry, text);
            let (name, protocol) = parsed.map_err(|problem| values.shown(MAP, problem))?;
            map.insert(name, protocol);
        }
        let controllers = values.list("controller.listener.names")?;
        let listeners = values.list("listeners")?;
        let names = listeners.iter().filter_map(|text| text.split(':').next());
        let mut names = names.chain(controllers.iter().map(String::as_str));
        let is_secure =
            |name: &str| name != "PLAINTEXT" && PROTOCOLS.contains(&name.to_uppercase().as_str());
        if !values.is_set(MAP) && !names.any(is_secure) {
            map.extend(
                controllers
                    .into_iter()
                    .map(|name| (name, "PLAINTEXT".to_owned())),
            );
        }
        Ok(Protocols(map))
    }

    pub fn get(&self, listener: &str) -> Option<&str> {
        self.0.get(listener).map(String::as_str)
    }
}

fn parse_entry(entry: &str, all: &str) -> Result<(String, String), Problem> {
    let Some((name, protocol)) = entry.rsplit_once(':') else {
        let message = format!("Error parsing configuration property '{MAP}': {all}");
        return Err(Problem::new(message).hint(format!(
            "'{entry}' is not of the form NAME:PROTOCOL, for example CONTROLLER:PLAINTEXT"
        )));
    };
    let (name, protocol) = (name.trim(), protocol.trim());
    let known = protocol.to_uppercase();
    if !PROTOCOLS.contains(&known.as_str()) {
        let message = format!("Invalid security protocol `{protocol}` defined in {MAP}");
        let problem = Problem::new(message).hint_at_typo_in(protocol);
        return Err(problem.or_hint(format!("it must be one of {}", PROTOCOLS.join(", "))));
    }
    if name.is_empty() {
        return Err(
            Problem::new("The provided listener name is null or empty string")
                .hint(format!("{MAP} has an entry without a name: '{entry}'")),
        );
    }
    Ok((name.to_uppercase(), known))
}

/// Returns all listeners in the value of a key. With `distinct_ports`, no two of them may have the same port. This
/// is required for `listeners`, but not for `advertised.listeners`: behind a proxy, two of these may share a port.
pub fn parse_list(
    values: &Values,
    key: &str,
    protocols: &Protocols,
    distinct_ports: bool,
) -> Result<Vec<Listener>, Problem> {
    let texts = values.list(key)?;
    let in_list = |problem: Problem| in_list(values, key, &texts, problem);
    let parsed = texts.iter().map(|text| parse(text, protocols));
    let all: Vec<Listener> = parsed.collect::<Result<_, _>>().map_err(in_list)?;
    for (at, one) in all.iter().enumerate() {
        let listed = texts.join(", ");
        for other in &all[..at] {
            let what = match () {
                () if one.name == other.name => "name",
                () if distinct_ports
                    && one.port != 0
                    && one.port == other.port
                    && !differ_in_ip_version(one, other) =>
                {
                    "port"
                }
                () => continue,
            };
            let message =
                format!("Each listener must have a different {what}, listeners: [{listed}]");
            return Err(in_list(Problem::new(message)));
        }
    }
    Ok(all)
}

fn in_list(values: &Values, key: &str, texts: &[String], problem: Problem) -> Problem {
    let context = format!(
        "Error creating broker listeners from '[{}]'",
        texts.join(", ")
    );
    values.shown(key, problem.within(&context))
}

/// Returns a problem for each entry of the map and of the lists of listeners that cannot be parsed.
pub fn mistakes(values: &Values) -> Vec<Problem> {
    let map = values.text(MAP).unwrap_or_default();
    let entries = map_entries(map)
        .filter_map(|entry| parse_entry(entry, map).err())
        .take(MAX_MISTAKES);
    let mut problems: Vec<Problem> = entries.map(|problem| values.shown(MAP, problem)).collect();
    for key in ["listeners", "advertised.listeners"] {
        let texts = values.list(key).unwrap_or_default();
        let wrong = texts.iter().filter_map(|text| split(text).err());
        problems.extend(
            wrong
                .take(MAX_MISTAKES)
                .map(|problem| in_list(values, key, &texts, problem)),
        );
    }
    problems
}

/// Returns whether one host is an IPv4 address and the other one an IPv6 address. These may use the same port.
fn differ_in_ip_version(one: &Listener, other: &Listener) -> bool {
    let is_v6 = |listener: &Listener| listener.host.parse().ok().map(|ip: IpAddr| ip.is_ipv6());
    matches!((is_v6(one), is_v6(other)), (Some(one), Some(other)) if one != other)
}

/// Splits `NAME://host:port`, with brackets around an IPv6 address.
fn split(text: &str) -> Result<(&str, &str, u16), Problem> {
    let problem = |hint: &str| {
        let message = format!("Unable to parse {text} to a broker endpoint");
        Problem::new(message).hint_at_typo_in(text).or_hint(hint)
    };
    let (name, address) = text
        .split_once("://")
        .ok_or_else(|| problem("write NAME://host:port"))?;
    let (host, port) =
        split_host_port(address).ok_or_else(|| problem("the port is missing after the host"))?;
    if !is_host(host) {
        return Err(problem(HOST_LETTERS));
    }
    let port = port
        .parse()
        .map_err(|_| problem("the port must be a number from 0 to 65535"))?;
    Ok((name, host, port))
}

fn parse(text: &str, protocols: &Protocols) -> Result<Listener, Problem> {
    let (name, host, port) = split(text)?;
    let name = name.to_uppercase();
    let security_protocol = protocols.get(&name).map(str::to_owned).ok_or_else(|| {
        let message = format!("No security protocol defined for listener {name}");
        let problem = Problem::new(message).hint_at_typo_in(&name);
        problem.or_hint(format!("add it to {MAP}, for example {name}:PLAINTEXT"))
    })?;
    Ok(Listener {
        name,
        host: host.to_owned(),
        port,
        security_protocol,
    })
}

pub(crate) const HOST_LETTERS: &str =
    "a host may contain only letters, digits, '-', '.', '_' and ':'";

/// Returns whether a text has only the characters that Kafka allows in a host (`Utils.validHostPattern`).
pub fn is_host(text: &str) -> bool {
    text.chars()
        .all(|letter| letter.is_ascii_alphanumeric() || "-%._:".contains(letter))
}
