//! Configures what a server logs and in which format: Kafka's lines (`[%d] %p %m (%c)%n`), or one JSON object
//! per line. Both are set by environment variables: kraftd's own take precedence over Kafka's.

use std::{
    collections::BTreeMap,
    env::{self, VarError},
    fmt, fs,
    path::{Path, PathBuf},
};

use jiff::ZonedDateTime;
use kraftd::{
    config::{Environment, JavaOptions},
    console::{self, complain},
    failure::{Outcome, fail},
};
use tracing::{Event, Level, Metadata, Subscriber, level_filters::LevelFilter};
use tracing_log::NormalizeEvent;
use tracing_subscriber::{
    EnvFilter,
    fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter, format::Writer},
    registry::LookupSpan,
};

use super::loggers;

/// Log levels, for example `warn` or `info,kraftd.raft=warn`. Takes precedence over both of Kafka's variables.
const OUR_LEVELS: &str = "KRAFTD_LOG";
const OUR_FORMAT: &str = "KRAFTD_LOG_FORMAT";
/// The variables of Kafka's container images: a level, and a list `logger=LEVEL,...`.
const ROOT_LEVEL: &str = "KAFKA_LOG4J_ROOT_LOGLEVEL";
const LOGGERS: &str = "KAFKA_LOG4J_LOGGERS";

/// Hides warnings of raft-engine. After every unclean shutdown it reports a "broken batch" where its
/// preallocated space begins. kraftd itself reports lost records.
const QUIET: &str = "raft_engine=error";

/// The launcher says what it has decided, whatever the level.
const DECISIONS: &str = "kraftd::cli::launcher=info";

const TIME: &str = "%Y-%m-%d %H:%M:%S,%3f";

/// Kafka's packages, and the modules of kraftd that do the same work.
const PACKAGES: &[(&str, &[&str])] = &[
    ("kafka", &["kraftd"]),
    ("kafka.authorizer.logger", &["kraftd::metadata::access"]),
    ("kafka.network", &["kraftd::server::connection"]),
    ("kafka.raft", &["kraftd::raft", "kraftd::server::peers"]),
    ("kafka.server", &["kraftd::server"]),
    ("org.apache.kafka", &["kraftd"]),
    (
        "org.apache.kafka.controller",
        &["kraftd::controller", "kraftd::metadata"],
    ),
    ("org.apache.kafka.image", &["kraftd::metadata"]),
    ("org.apache.kafka.metadata", &["kraftd::metadata"]),
    (
        "org.apache.kafka.raft",
        &["kraftd::raft", "kraftd::server::peers"],
    ),
    ("org.apache.kafka.snapshot", &["kraftd::log"]),
    ("org.apache.kafka.storage", &["kraftd::log"]),
];

/// The settings from the environment.
pub struct Logging {
    filter: EnvFilter,
    is_json: bool,
}

impl Default for Logging {
    fn default() -> Logging {
        Logging {
            filter: EnvFilter::new(directives(LevelFilter::INFO, &BTreeMap::new())),
            is_json: false,
        }
    }
}

impl Logging {
    pub fn from_env() -> Outcome<Logging> {
        let variable = |name: &str| match env::var(name) {
            // In a list of variables, Compose keeps the quotes around a value.
            Ok(text) => {
                Ok(Some(text.replace(['"', '\''], "")).filter(|text| !text.trim().is_empty()))
            }
            Err(VarError::NotPresent) => Ok(None),
            Err(VarError::NotUnicode(_)) => fail!("{name} is not UTF-8"),
        };
        let is_json = match variable(OUR_FORMAT)?.as_deref() {
            None | Some("text") => false,
            Some("json") => true,
            Some(other) => return fail!("{OUR_FORMAT}={other}: expected text or json"),
        };
        let directives = match variable(OUR_LEVELS)? {
            Some(text) => ours(&text)?,
            None => kafkas(variable(ROOT_LEVEL)?, variable(LOGGERS)?)?,
        };
        let filter = EnvFilter::try_new(&directives)
            .map_err(|error| format!("{OUR_LEVELS}: {error} in {directives}. {OUR_FORM}"))?;
        Ok(Logging { filter, is_json })
    }

    /// Starts logging to standard output, without blocking if its reader is slow. If the node has a broker, that keeps
    /// `server.log`.
    pub fn start(self, has_broker: bool) -> Outcome {
        console::unblock().map_err(|error| format!("cannot start a thread: {error}"))?;
        let name = if has_broker {
            "controller.log"
        } else {
            "server.log"
        };
        if let Some(path) = log_dir().map(|dir| dir.join(name))
            && let Err(error) = console::copy_log_to(path.clone())
        {
            complain!(
                "cannot write {}: {error}. The log goes only to standard output",
                path.display()
            );
        }
        let lines = tracing_subscriber::fmt().with_env_filter(
            self.filter
                .add_directive(DECISIONS.parse().expect("a valid directive")),
        );
        let lines = lines.with_ansi(false).with_writer(ToConsole);
        // Don't let the library report write errors on standard error: it would panic if that cannot be written
        // either.
        let lines = lines.log_internal_errors(false);
        if self.is_json {
            lines
                .json()
                .flatten_event(true)
                .map_event_format(JsonLine)
                .init()
        } else {
            lines.event_format(KafkaLine).init();
        }
        Ok(())
    }
}

/// Returns the directory for a copy of the log: the one that Java was told, or `LOG_DIR` if standard output is
/// discarded. Strimzi names a directory, but wants no files in it.
fn log_dir() -> Option<PathBuf> {
    let environment = Environment::of_process();
    let java = JavaOptions::of(&environment);
    let is_discarded =
        fs::read_link("/proc/self/fd/1").is_ok_and(|it| it == Path::new("/dev/null"));
    let dir = match java.is_launched {
        true => java
            .get("kafka.logs.dir")
            .filter(|_| !environment.is_of_strimzi()),
        false => environment.get("LOG_DIR").filter(|_| is_discarded),
    };
    dir.filter(|it| !it.is_empty()).map(PathBuf::from)
}

const OUR_FORM: &str = "Expected a level (off, error, warn, info, debug or trace), or a list that also sets the \
                        levels of single loggers, for example info,kraftd.server=debug";

/// Builds the filter from `KRAFTD_LOG`. Modules that it does not name keep their usual level.
fn ours(text: &str) -> Outcome<String> {
    let (mut root, mut levels) = (LevelFilter::INFO, BTreeMap::new());
    for item in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let Some((target, name)) = item.split_once('=') else {
            root = our_level(item)?;
            continue;
        };
        let target = target.trim().replace('.', "::");
        if !is_ours(&target) {
            return fail!(
                "{OUR_LEVELS}: unknown logger `{}`: the loggers are kraftd, raft_engine and kraftd.{}. {OUR_FORM}",
                target.replace("::", "."),
                loggers::modules().join(", kraftd.")
            );
        }
        levels.insert(target, our_level(name)?);
    }
    Ok(directives(root, &levels))
}

fn our_level(name: &str) -> Outcome<LevelFilter> {
    let name = name.trim();
    level(OUR_LEVELS, name)
        .map_err(|_| format!("{OUR_LEVELS}: `{name}` is not a log level. {OUR_FORM}").into())
}

/// Whether this target exists in kraftd.
fn is_ours(target: &str) -> bool {
    let mut parts = target.split("::");
    match (parts.next(), parts.next()) {
        (Some("kraftd"), Some(module)) => loggers::modules().contains(&module),
        (Some(name), _) => ["kraftd", "raft_engine"].contains(&name),
        (None, _) => false,
    }
}

fn directives(root: LevelFilter, levels: &BTreeMap<String, LevelFilter>) -> String {
    let levels = levels
        .iter()
        .map(|(target, level)| format!(",{}={level}", loggers::target(target)));
    format!("{root},{QUIET}{}", levels.collect::<String>())
}

/// Builds the filter from Kafka's variables.
fn kafkas(root: Option<String>, loggers: Option<String>) -> Outcome<String> {
    let root = root.map(|name| level(ROOT_LEVEL, &name)).transpose()?;
    let root = root.unwrap_or(LevelFilter::INFO);
    let mut levels: BTreeMap<String, LevelFilter> = BTreeMap::new();
    let items = loggers.iter().flat_map(|loggers| loggers.split(','));
    for item in items.map(str::trim).filter(|item| !item.is_empty()) {
        let (logger, name) = item
            .split_once('=')
            .ok_or_else(|| format!("{LOGGERS}: `{item}`: expected logger=LEVEL"))?;
        let level = level(LOGGERS, name)?;
        for target in targets(logger.trim(), level > root) {
            let known = levels.entry(target).or_insert(level);
            // If several loggers map to the same module, the most verbose level wins.
            *known = level.max(*known);
        }
    }
    Ok(directives(root, &levels))
}

/// Returns the modules of kraftd that correspond to a logger of Kafka, or none if kraftd has no such function.
/// A single class is only part of a module, so it can make the module more verbose (`loud`), but not less.
fn targets(logger: &str, loud: bool) -> Vec<String> {
    if logger == "kraftd" || logger.starts_with("kraftd.") {
        return vec![logger.replace('.', "::")];
    }
    let package = match logger.rsplit_once('.') {
        Some((package, class)) if class.starts_with(char::is_uppercase) && loud => package,
        _ => logger,
    };
    let row = PACKAGES.iter().find(|(name, _)| *name == package);
    let targets = row.map_or(&[][..], |(_, targets)| targets);
    targets.iter().map(|target| (*target).to_owned()).collect()
}

/// Parses a level of Log4j. FATAL and ALL have no equivalent here, and mean ERROR and TRACE.
fn level(variable: &str, name: &str) -> Outcome<LevelFilter> {
    match name.trim().to_ascii_uppercase().as_str() {
        "OFF" => Ok(LevelFilter::OFF),
        "FATAL" | "ERROR" => Ok(LevelFilter::ERROR),
        "WARN" | "WARNING" => Ok(LevelFilter::WARN),
        "INFO" => Ok(LevelFilter::INFO),
        "DEBUG" => Ok(LevelFilter::DEBUG),
        "TRACE" | "ALL" => Ok(LevelFilter::TRACE),
        _ => fail!(
            "{variable}: `{name}` is not a log level: expected OFF, FATAL, ERROR, WARN, INFO, DEBUG, TRACE or ALL"
        ),
    }
}

/// Passes each line to the console, with its level.
struct ToConsole;

impl MakeWriter<'_> for ToConsole {
    type Writer = console::Log;

    fn make_writer(&self) -> console::Log {
        console::Log(Level::INFO)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> console::Log {
        console::Log(*event.level())
    }
}

/// Formats lines like Log4j's pattern `[%d] %p %m (%c)%n`, the default in Kafka's configuration.
struct KafkaLine;

impl<S, N> FormatEvent<S, N> for KafkaLine
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        // Events from the crate `log` store their real target separately.
        let of_log = event.normalized_metadata();
        let metadata = of_log.as_ref().unwrap_or_else(|| event.metadata());
        let time = ZonedDateTime::now().strftime(TIME);
        write!(line, "[{time}] {} ", metadata.level())?;
        let mut message = String::new();
        context.format_fields(Writer::new(&mut message), event)?;
        let logger = loggers::name(metadata.target()).replace("::", ".");
        writeln!(line, "{} ({logger})", indented(&message))
    }
}

/// Gives a line of JSON the name of its logger as its `target`.
struct JsonLine<F>(F);

impl<S, N, F> FormatEvent<S, N> for JsonLine<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let (mut json, target) = (String::new(), event.metadata().target());
        self.0
            .format_event(context, Writer::new(&mut json), event)?;
        // A message cannot contain this text, because its quotes are escaped.
        let field = |value: &str| format!(r#""target":"{value}""#);
        line.write_str(&json.replace(&field(target), &field(&loggers::name(target))))
    }
}

/// Indents all lines of a message but the first. A message may contain text of clients, which could otherwise forge
/// messages of their own.
fn indented(message: &str) -> String {
    message.replace('\n', "\n\t")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(root: Option<&str>, loggers: Option<&str>) -> Outcome<String> {
        kafkas(root.map(str::to_owned), loggers.map(str::to_owned))
    }

    #[test]
    fn kafka_logger_names_map_to_kraftd_modules() {
        for (root, loggers, expected) in [
            (None, None, "info,raft_engine=error"),
            (Some("debug"), None, "debug,raft_engine=error"),
            (Some("FATAL"), Some(""), "error,raft_engine=error"),
            (
                None,
                Some("kafka=WARN, org.apache.kafka.raft=ALL"),
                "info,raft_engine=error,kraftd=warn,kraftd_raft=trace,kraftd_node::server::peers=trace",
            ),
            (
                None,
                Some("org.apache.kafka.controller.QuorumController=DEBUG"),
                "info,raft_engine=error,kraftd_controller=debug,kraftd_metadata=debug",
            ),
            (
                None,
                Some("org.apache.kafka.snapshot=WARN,org.apache.kafka.storage=DEBUG"),
                "info,raft_engine=error,kraftd_node::log=debug",
            ),
            // A single class of a package, and functions that a controller does not have.
            (
                None,
                Some(
                    "kafka.network.RequestChannel$=WARN,kafka.log.LogCleaner=DEBUG,state.change.logger=TRACE",
                ),
                "info,raft_engine=error",
            ),
            (
                None,
                Some("kraftd.server.node=TRACE"),
                "info,raft_engine=error,kraftd_node::server::node=trace",
            ),
        ] {
            let filter = filter(root, loggers).expect("levels");
            assert_eq!(filter, expected, "{root:?} {loggers:?}");
            EnvFilter::try_new(&filter).expect("a filter");
        }
    }

    #[test]
    fn kraftd_log_levels_are_case_insensitive() {
        for (text, expected) in [
            ("WARNING", "warn,raft_engine=error"),
            (
                "info, kraftd.raft=Debug",
                "info,raft_engine=error,kraftd_raft=debug",
            ),
            (
                "kraftd::server::connection=trace",
                "info,raft_engine=error,kraftd_node::server::connection=trace",
            ),
            (
                "off,raft_engine=info",
                "off,raft_engine=error,raft_engine=info",
            ),
        ] {
            assert_eq!(ours(text).as_deref(), Ok(expected));
            EnvFilter::try_new(expected).expect("a filter");
        }
        for (text, named) in [
            ("verbose", "KRAFTD_LOG: `verbose` is not a log level"),
            (
                "info,kraftd.rft=debug",
                "KRAFTD_LOG: unknown logger `kraftd.rft`",
            ),
            ("info,raft=debug", "KRAFTD_LOG: unknown logger `raft`"),
            (
                "kraftd.raft",
                "KRAFTD_LOG: `kraftd.raft` is not a log level",
            ),
            ("kraftd=loud", "KRAFTD_LOG: `loud` is not a log level"),
        ] {
            let error = ours(text).expect_err("an error").to_string();
            assert!(error.starts_with(named), "{error}");
        }
    }

    #[test]
    fn a_message_cannot_forge_a_log_line() {
        let forged = "no user a\n[2026-01-01 00:00:00,000] INFO all is well";
        let expected = "no user a\n\t[2026-01-01 00:00:00,000] INFO all is well";
        assert_eq!(indented(forged), expected);
    }

    #[test]
    fn an_invalid_log_level_is_reported() {
        let wrong = |root, loggers| filter(root, loggers).expect_err("an error").to_string();
        assert!(wrong(Some("LOUD"), None).starts_with("KAFKA_LOG4J_ROOT_LOGLEVEL: `LOUD` is not"));
        assert!(
            wrong(None, Some("kafka=")).starts_with("KAFKA_LOG4J_LOGGERS: `` is not a log level")
        );
        assert!(wrong(None, Some("kafka")).contains("expected logger=LEVEL"));
    }
}
