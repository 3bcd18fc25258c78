//! `kafka-server-start.sh FILE`: runs a controller. If the file asks for a broker, too, runs Java's Kafka
//! beside it.

mod loggers;
pub mod logging;

use std::{
    panic,
    path::{Path, PathBuf},
    process::{self},
};

use kraftd::{
    adopt::at_start,
    config::{Config, ConfigError, Environment, HttpListener, Identity, JmxPort, Warning},
    console::{self, complain, say},
    failure::{Outcome, exit_with, fail},
    log::engine,
    machine::{ServerArguments, predecessor},
    protocol::program::KAFKA_RELEASE,
    server::{self, signals::Startup},
    supervisor::{
        child_process::stop_at_end_of_input,
        combined,
        java_kafka::JavaKafka,
        jmx,
        other_voters::{self, Others},
        stored_node::StoredNode,
    },
};
use tracing::{info, warn};

use self::logging::Logging;

/// The settings of a node that kraftd can run.
pub enum Setup {
    /// It may have the broker role, too.
    Controller(Box<Config>),
    Broker(Box<Identity>),
}

impl Setup {
    /// `java_broker` is the value of `--with-java-broker`.
    pub fn load(
        file: &Path,
        overrides: &[String],
        java_broker: Option<&Path>,
    ) -> Result<Setup, ConfigError> {
        let config = Config::load(file, overrides).map(|it| Setup::Controller(Box::new(it)));
        config.or_else(|error| {
            let has_kafka = !matches!(JavaKafka::find(java_broker), Ok(None));
            let was_ours = |node| StoredNode::of(node).is_ok_and(|it| it.second_id().is_some());
            match Identity::load_available(file, overrides) {
                Ok(node) if !node.is_controller && (has_kafka || was_ours(&node)) => {
                    Ok(Setup::Broker(Box::new(node)))
                }
                Ok(_) | Err(_) => Err(error),
            }
        })
    }

    pub fn identity(&self) -> &Identity {
        match self {
            Setup::Controller(config) => &config.identity,
            Setup::Broker(identity) => identity,
        }
    }
}

pub fn run(arguments: &ServerArguments) -> Outcome {
    let ServerArguments {
        file: Some(file),
        overrides,
        ..
    } = arguments
    else {
        say!("{KAFKA_RELEASE} (kraftd {})", env!("CARGO_PKG_VERSION"));
        return Ok(());
    };
    if !arguments.words.is_empty() {
        // This is Kafka's message.
        let words = arguments.words.join(",");
        return fail!("Found non argument parameters: {words}");
    }
    let startup = (!arguments.check).then(Startup::begin).transpose()?;
    // Errors name the file that the user edits. The file for a single role is generated at each start.
    let edited = arguments.half_of.as_ref().unwrap_or(file);
    let setup = Setup::load(file, overrides, arguments.with_java_broker.as_deref());
    let setup = setup.map_err(|error| error.in_file(edited))?;
    let logging = Logging::from_env()?;
    let identity = setup.identity();
    if arguments.with_java_broker.is_some() && !identity.is_broker {
        let file = file.display();
        return fail!("--with-java-broker: process.roles in {file} does not include broker");
    }
    let unknown = Environment::of_process().unknown_variables();
    let unknown = unknown.iter().filter(|_| arguments.half_of.is_none());
    let Some(startup) = startup else {
        unknown.for_each(|it| complain!("{it}"));
        return check(arguments, file, &setup);
    };
    logging.start(arguments.half_of.is_some() || identity.is_broker)?;
    unknown.for_each(|it| warn!("{it}"));
    if arguments.half_of.is_none() {
        predecessor::wait_for_end(&StoredNode::of(identity)?);
    }
    serve(arguments, file, setup, startup)
}

/// Fails if a start would. It prints the warnings that a start would log.
pub fn check(arguments: &ServerArguments, file: &Path, setup: &Setup) -> Outcome {
    let identity = setup.identity();
    if let (Setup::Controller(config), true) = (setup, arguments.half_of.is_some()) {
        return Ok(server::check(config)?);
    }
    let stored = StoredNode::of(identity)?;
    match setup {
        Setup::Controller(config) => {
            warnings(config).for_each(|it| complain!("{}: {it}", file.display()))
        }
        Setup::Broker(_) => drop(old_ids(identity, &stored).inspect(|it| complain!("{it}"))),
    }
    if predecessor::is_stopping(&stored) {
        // Its locks and ports would fail the other checks.
        return Ok(());
    }
    match setup {
        Setup::Controller(config) if !stored.needs_supervisor() => {
            other_voters::refuse_founding(&stored, identity, None, false)?;
            Ok(server::check(config)?)
        }
        _ => Ok(combined::check(&supervised(arguments, file, identity))?),
    }
}

/// Runs the node until it is told to stop. The logging must have started, and a predecessor must have had time to end.
pub fn serve(arguments: &ServerArguments, file: &Path, setup: Setup, startup: Startup) -> Outcome {
    let setup = match setup {
        Setup::Controller(config) if arguments.half_of.is_some() => {
            return run_controller(arguments, file, *config, startup);
        }
        other => other,
    };
    let identity = setup.identity();
    let stored = StoredNode::of(identity)?;
    match setup {
        Setup::Controller(config) if !stored.needs_supervisor() => {
            other_voters::refuse_founding(&stored, &config.identity, None, true)?;
            run_controller(arguments, file, *config, startup)
        }
        _ => {
            let start = supervised(arguments, file, identity);
            if !identity.is_controller {
                old_ids(identity, &stored).inspect(|it| warn!("{it}"));
            } else if stored.is_undecided()
                && let Others::Adopted { id_offset } = Others::await_answer(identity)
            {
                at_start::follow_others(&start, id_offset)?;
            }
            exit_with(combined::run(&start, startup)?)
        }
    }
}

/// kraftd corrects the ids of the voters only for an adopted node.
fn old_ids(broker: &Identity, stored: &StoredNode) -> Option<String> {
    stored
        .adoption()
        .is_none()
        .then(|| other_voters::old_ids(broker))?
}

fn run_controller(
    arguments: &ServerArguments,
    file: &Path,
    mut config: Config,
    startup: Startup,
) -> Outcome {
    let edited = arguments.half_of.as_deref().unwrap_or(file);
    let source = match &arguments.half_of {
        Some(whole) => format!(
            "{} (through the generated {})",
            whole.display(),
            file.display()
        ),
        None => file.display().to_string(),
    };
    info!("{}", describe(&config, &source, &arguments.overrides));
    for warning in warnings(&config) {
        warn!("{}: {warning}", edited.display());
    }
    if arguments.supervised {
        stop_at_end_of_input(arguments.half_of.is_some());
    }
    if let Some(address) = arguments.metrics_on {
        let (host, port) = (address.ip().to_string(), address.port());
        config.monitoring.exporter = Some(HttpListener { host, port });
    }
    stop_on_panic(config.identity.metadata_log_dir.clone());
    let has_broker = arguments.half_of.is_some() && config.metadata.colocated_broker.is_some();
    // The nodes of a quickstart share one environment, and so would compete for one port.
    let is_whole_node = !arguments.supervised || arguments.half_of.is_some();
    let monitor = |source| {
        if is_whole_node && let Ok(Some(port)) = JmxPort::of(&config.identity.values) {
            jmx::serve(port, source);
        }
    };
    Ok(server::run_monitored(
        &config, startup, edited, has_broker, monitor,
    )?)
}

fn supervised<'a>(
    arguments: &'a ServerArguments,
    file: &'a Path,
    identity: &'a Identity,
) -> combined::Start<'a> {
    combined::Start {
        file,
        overrides: &arguments.overrides,
        identity,
        java_broker: arguments.with_java_broker.as_deref(),
        is_check: arguments.check,
    }
}

fn warnings(config: &Config) -> impl Iterator<Item = Warning> {
    config
        .warnings
        .iter()
        .cloned()
        .chain(config.port_mismatch_warning())
}

/// Describes the node in the first line of the log. Of overridden properties it names only the keys, since a
/// value may be a password.
fn describe(config: &Config, source: &str, overrides: &[String]) -> String {
    let identity = &config.identity;
    let keys = overrides.iter().filter_map(|text| text.split_once('='));
    let keys: Vec<&str> = keys.map(|(key, _)| key.trim()).collect();
    let overridden = if keys.is_empty() {
        String::new()
    } else {
        format!(" (overridden: {})", keys.join(", "))
    };
    let voters: Vec<String> = identity.voters.iter().map(ToString::to_string).collect();
    let voters = if voters.is_empty() {
        "in the log".to_owned()
    } else {
        voters.join(",")
    };
    let listeners = config
        .listeners()
        .map(|listener| listener.bound.to_string());
    let listeners: Vec<String> = listeners.collect();
    format!(
        "kraftd {} starts controller {} from {source}{overridden}: metadata in {}, listens on {}, voters {}",
        env!("CARGO_PKG_VERSION"),
        identity.node_id,
        identity.metadata_log_dir.display(),
        listeners.join(","),
        voters
    )
}

/// Ends the process if a thread panics: the node cannot work without that thread.
fn stop_on_panic(metadata_log_dir: PathBuf) {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if let Some(error) = engine::failed_sync(panic, &metadata_log_dir) {
            server::die(&error.to_string());
        }
        console::abort_soon();
        report(panic);
        console::flush();
        process::abort();
    }));
}
