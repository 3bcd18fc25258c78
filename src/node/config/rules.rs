//! The rules between keys (`KafkaConfig.validateValues`), and checks for what kraftd does not
//! support. The rules for listeners are in `endpoints`.
//!
//! Kafka's group coordinator, share coordinator and remote storage have rules for their own
//! keys. Checking these is left to the brokers.

use std::iter;

use kraftd_base::keys::{
    broker_keys::{BROKER_KEYS, BrokerKey, Usage},
    config_defs::{ConfigType, Valid},
};
use kraftd_protocol::NodeId;
use kraftd_security::{Principal, authorizer::STANDARD_AUTHORIZER};

use super::{
    ConfigError, ControllerListener, Endpoints, Identity, Monitoring, Problem, Voter, Warning,
    access::{self, AUTHORIZER, QUOTA_CLASS, STRIMZI_QUOTAS},
    connections,
    listeners::{Listener, own_key},
    monitor_warnings,
    problem::{COMMENT_HINT, QUOTES_HINT, has_comment, is_quoted, requirement},
    values::Values,
};

const HOUR_MS: i64 = 3_600_000;
const MINUTE_MS: i64 = 60_000;
const VOTERS: &str = "controller.quorum.voters";
const IDLE: &str = "connections.max.idle.ms";
const DELAY: &str = "connection.failed.authentication.delay.ms";

/// The classes whose work kraftd does, besides Kafka's defaults.
const BUILT_IN: [(&str, &str); 3] = [
    (AUTHORIZER, STANDARD_AUTHORIZER),
    (QUOTA_CLASS, STRIMZI_QUOTAS),
    // It adds the token to Kafka's principal, in a tagged field. Only Strimzi's own authorizer reads that.
    (
        "principal.builder.class",
        "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder",
    ),
];

/// Checks the rules that apply to brokers and controllers alike.
pub(crate) fn of_every_node(identity: &Identity) -> Result<Vec<Problem>, ConfigError> {
    let values = &identity.values;
    let mut problems = numbers(values)?;
    let (node_id, broker_id) = ("node.id", "broker.id");
    if values.is_set(node_id)
        && values.is_set(broker_id)
        && values.optional_number(node_id)? != values.optional_number(broker_id)?
    {
        problems.push(Problem::new(format!(
            "`{node_id}` and `{broker_id}` must be set to the same value. `{broker_id}` is \
             deprecated, please use `{node_id}` instead."
        )));
    }
    problems.extend(voters(identity));
    problems.extend(connections::check(values));
    problems.extend(Monitoring::of(values).err());
    match Endpoints::of(identity) {
        Ok(endpoints) => {
            problems.extend(endpoints.check(identity)?);
            let own = endpoints.controller_listeners().next();
            let own = own.filter(|_| identity.is_controller);
            problems.extend(own.and_then(|own| {
                listens_on_address_of_other_voter(identity.node_id, &identity.voters, own)
            }));
        }
        Err(problem) => problems.push(problem),
    }
    Ok(problems)
}

/// Returns what keeps kraftd from running a controller that Java could run.
pub(super) fn of_controller(identity: &Identity) -> Vec<Problem> {
    if !identity.is_controller {
        return Vec::new();
    }
    let mut problems = java_classes(&identity.values);
    problems.extend(ControllerListener::obstacles(identity));
    problems
}

/// Returns the mistakes that can be found whatever else is wrong with a configuration.
pub(crate) fn of_single_keys(values: &Values) -> Vec<Problem> {
    let mut problems = super::voters::mistakes(values);
    problems.extend(super::listeners::mistakes(values));
    problems.extend(Monitoring::of(values).err());
    problems
}

/// Checks numbers that depend on each other.
fn numbers(values: &Values) -> Result<Vec<Problem>, ConfigError> {
    let number = |key: &str| values.number::<i64>(key, i64::MIN);
    let scaled = |key: &str, ms: i64| -> Result<Option<i64>, Problem> {
        let value = values.optional_number(key)?;
        Ok(value.map(|value| value.saturating_mul(ms)))
    };
    let first = |keys: &[(&str, i64)]| -> Result<i64, Problem> {
        for (key, ms) in keys {
            if let Some(value) = scaled(key, *ms)? {
                return Ok(value);
            }
        }
        Ok(0)
    };
    let roll = first(&[("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)])?;
    let jitter = first(&[
        ("log.roll.jitter.ms", 1),
        ("log.roll.jitter.hours", HOUR_MS),
    ])?;
    let retention = first(&[
        ("log.retention.ms", 1),
        ("log.retention.minutes", MINUTE_MS),
        ("log.retention.hours", HOUR_MS),
    ])?;
    let dedupe = number("log.cleaner.dedupe.buffer.size")?;
    let cleaners = number("log.cleaner.threads")?.max(1);
    let wait = number("replica.fetch.wait.max.ms")?;
    let queued = number("queued.max.request.bytes")?;
    let idle = number(IDLE)?;
    let delay = number(DELAY)?;
    let request = number("socket.request.max.bytes")?;
    let failed_late = format!(
        "{DELAY}={} should always be less than {IDLE}={} to prevent failed authentication responses from \
         timing out",
        values.printed(DELAY, delay),
        values.printed(IDLE, idle)
    );
    let rules = [
        (roll >= 1, "log.roll.ms must be greater than or equal to 1"),
        (
            jitter >= 0,
            "log.roll.jitter.ms must be greater than or equal to 0",
        ),
        (
            retention != 0,
            "log.retention.ms must be unlimited (-1) or, greater than or equal to 1",
        ),
        (
            dedupe / cleaners > 1 << 20,
            "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.",
        ),
        (
            wait <= number("replica.socket.timeout.ms")?,
            "replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms to prevent \
             unnecessary socket timeouts",
        ),
        (
            wait <= number("replica.lag.time.max.ms")?,
            "replica.fetch.wait.max.ms should always be less than or equal to replica.lag.time.max.ms to \
             prevent frequent changes in ISR",
        ),
        (
            queued <= 0 || queued >= request,
            "queued.max.request.bytes must be larger or equal to socket.request.max.bytes",
        ),
        (idle < 0 || delay < idle, &failed_late),
    ];
    let broken = rules.iter().filter(|(holds, _)| !holds);
    Ok(broken.map(|(_, what)| requirement(what)).collect())
}

/// Checks the list of voters, and whether this node belongs in it.
fn voters(identity: &Identity) -> Option<Problem> {
    let Identity {
        node_id,
        voters,
        values,
        ..
    } = identity;
    let listed = voters.iter().any(|voter| voter.id == *node_id);
    let ids: Vec<String> = voters.iter().map(|voter| voter.id.to_string()).collect();
    let set = format!("{VOTERS}=Set({})", ids.join(", "));
    if voters.is_empty() && values.text("controller.quorum.bootstrap.servers").is_none() {
        let problem = Problem::new(
            "If using process.roles, either controller.quorum.bootstrap.servers must contain the set of \
             bootstrap controllers or controller.quorum.voters must contain a parseable set of \
             controllers.",
        );
        return Some(problem.hint(values.why_missing(VOTERS).unwrap_or_else(|| {
            format!("set {VOTERS}=id@host:port,... with all controllers, the same on every node")
        })));
    }
    if identity.is_controller && !voters.is_empty() && !listed {
        return Some(
            requirement(format!(
                "If process.roles contains the 'controller' role, the node id {node_id} must be \
                 included in the set of voters {set}"
            ))
            .hint("give this node one of these ids, or add it to the voters on every node"),
        );
    }
    if identity.is_broker && !identity.is_controller && listed {
        return Some(
            requirement(format!(
                "If process.roles contains just the 'broker' role, the node id {node_id} must not \
                 be included in the set of voters {set}"
            ))
            .hint("ids must be unique among brokers and controllers: give the broker another id"),
        );
    }
    None
}

/// Returns a problem if this voter listens on the address of another one. This happens if a file was copied and not
/// completely adapted. Kafka starts such a node, and then two nodes have the same id.
pub fn listens_on_address_of_other_voter(
    id: NodeId,
    voters: &[Voter],
    own: &Listener,
) -> Option<Problem> {
    let is_here =
        |voter: &&Voter| voter.port == own.port && voter.host.eq_ignore_ascii_case(&own.host);
    let other = voters.iter().find(is_here)?.id;
    let voter = voters.iter().find(|voter| voter.id == id)?;
    let Listener {
        name, host, port, ..
    } = own;
    (!is_here(&voter)).then(|| {
        Problem::new(format!(
            "node.id={id}, but listeners={name}://{host}:{port} is the address of node {other} in \
             {VOTERS}"
        ))
        .hint("was this file copied from another node? Correct node.id or listeners")
    })
}

/// Describes a node that does not listen where the others expect it.
pub fn address_mismatch(listener: &Listener, voter: &Voter) -> String {
    format!("listeners has {listener}, but {VOTERS} has {voter}. One of the two is wrong.")
}

/// Returns a problem for each setting that selects a Java class. Such a class decides
/// something, so it would not be safe to ignore the setting.
pub fn java_classes(values: &Values) -> Vec<Problem> {
    let mut problems = Vec::new();
    let deciding = BROKER_KEYS
        .iter()
        .filter(|known| known.usage == Usage::JavaClass || known.key.name == AUTHORIZER);
    for known in deciding.map(|known| &known.key) {
        let overridden = values.all_set().keys().filter(|key| {
            let of_listener = key.strip_prefix("listener.name.");
            let of_listener = of_listener.and_then(|rest| rest.split_once('.'));
            *key == known.name || of_listener.is_some_and(|(_, base)| base == known.name)
        });
        for key in overridden {
            let class = values.text(key).unwrap_or_default();
            let is_known = Some(class) == known.default || BUILT_IN.contains(&(known.name, class));
            if !class.is_empty() && !is_known {
                problems.push(values.shown(key, java_class(known.name, key, class)));
            }
        }
    }
    problems
}

fn java_class(name: &str, key: &str, class: &str) -> Problem {
    let problem = Problem::new(format!(
        "{key}={class} names a Java class, which kraftd cannot run"
    ));
    if name == AUTHORIZER {
        return problem.hint(format!(
            "set {STANDARD_AUTHORIZER} on every node (kraftd implements it), and create the ACLs \
             with kafka-acls.sh"
        ));
    }
    problem.hint(
        "the controller would make different decisions without this class: remove the key if the cluster does not need it",
    )
}

/// Returns warnings about settings that work, but probably not as intended. `listeners` are the names of the controller
/// listeners. `node` is the principal of other nodes on the first one, if it is known.
pub(super) fn warnings(
    identity: &Identity,
    listeners: &[&str],
    node: Option<&Principal>,
) -> Result<Vec<Warning>, Problem> {
    let values = &identity.values;
    let (heartbeat, session) = ("broker.heartbeat.interval.ms", "broker.session.timeout.ms");
    let (interval, timeout) = (values.ms(heartbeat)?, values.ms(session)?);
    let mut warnings = values.warnings.clone();
    warnings.extend(access::warnings(values, listeners, node)?);
    warnings.extend(monitor_warnings(values));
    if let Err(problem) = values.java.check_complete() {
        let text = format!(
            "{}. Until then, the launcher refuses a controller with these options",
            problem.on_one_line()
        );
        warnings.push(Warning::new("", text));
    }
    if interval.saturating_mul(2) > timeout {
        let text = format!(
            "{heartbeat} ({} ms) must be less than or equal to half of the {session} ({} ms), or a single late \
             heartbeat gets a broker fenced",
            values.printed(heartbeat, interval),
            values.printed(session, timeout)
        );
        warnings.push(Warning::new(session, text));
    }
    for known in BROKER_KEYS
        .iter()
        .filter(|known| known.usage == Usage::Unserved)
    {
        let of_listeners = listeners.iter().map(|name| own_key(name, known.key.name));
        for key in iter::once(known.key.name.to_owned()).chain(of_listeners) {
            if values.is_set(&key) && values.text(&key) != known.key.default {
                let effect = if identity.is_broker {
                    "no effect on the controller"
                } else {
                    "no effect"
                };
                let text = format!("{key} has {effect}: kraftd does not support it yet");
                warnings.push(Warning::new(key, text));
            }
        }
    }
    Ok(warnings)
}

/// Returns warnings about values that Kafka accepts, although they are hardly ever intended.
pub(crate) fn odd_values(values: &Values) -> Vec<Warning> {
    let mut warnings = odd_directories(values);
    // For the other keys, there are rules that refuse such a value.
    let is_free_text = |known: &&BrokerKey| {
        known.key.config_type == ConfigType::String
            && matches!(known.key.valid, Valid::Anything)
            && (known.usage != Usage::Controller || known.key.name.starts_with("ssl."))
            && !known.key.name.starts_with("inter.broker.")
    };
    for key in BROKER_KEYS
        .iter()
        .filter(is_free_text)
        .map(|known| known.key.name)
    {
        let value = values.text(key).unwrap_or_default();
        let why = match () {
            () if has_comment(value) => COMMENT_HINT,
            () if is_quoted(value) => QUOTES_HINT,
            () => continue,
        };
        let shown = values.printed(key, value);
        warnings.push(Warning::new(key, format!("{key} is {shown}: {why}")));
    }
    warnings
}

fn odd_directories(values: &Values) -> Vec<Warning> {
    let dirs = values.list(values.log_dirs_key()).unwrap_or_default();
    let of_key = |key: &'static str, dirs: Vec<String>| dirs.into_iter().map(move |dir| (key, dir));
    let metadata = "metadata.log.dir";
    let metadata_dir = values
        .text(metadata)
        .map(str::to_owned)
        .into_iter()
        .collect();
    let all = of_key(values.log_dirs_key(), dirs).chain(of_key(metadata, metadata_dir));
    let warning = |(key, dir): (&str, String)| {
        let why = odd(&dir)?;
        let shown = values.printed(key, &dir);
        Some(Warning::new(
            key,
            format!("{key} has the directory {shown}: {why}"),
        ))
    };
    all.filter_map(warning).collect()
}

fn odd(dir: &str) -> Option<&'static str> {
    match dir {
        dir if has_comment(dir) => Some(COMMENT_HINT),
        dir if dir.contains(['"', '\'']) => {
            Some("the quotes are read as part of its name; remove them")
        }
        dir if !dir.starts_with('/') => Some(
            "a relative path depends on the working directory of each command; use an absolute path",
        ),
        _ => None,
    }
}
