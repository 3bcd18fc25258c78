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
    config::{Config, Warning},
    console::{self, complain, say},
    failure::{Outcome, exit_with, fail},
    log::engine,
    machine::ServerArguments,
    server::{self, signals::Startup},
    supervisor::{child_process::stop_at_end_of_input, combined},
};
use tracing::{info, warn};

use self::logging::Logging;
use super::KAFKA_RELEASE;

pub fn run(arguments: &ServerArguments) -> Outcome {
    let ServerArguments {
        file: Some(file),
        overrides,
        check,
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
    let startup = if *check {
        None
    } else {
        Some(Startup::begin()?)
    };
    // Errors name the file that the user edits. The file for a single role is generated at each start.
    let edited = arguments.half_of.as_ref().unwrap_or(file);
    let config = Config::load(file, overrides);
    let mut config = config.map_err(|error| error.in_file(edited))?;
    let is_half = arguments.half_of.is_some();
    if is_half {
        // The broker runs the exporter.
        config.monitoring.exporter = None;
    }
    let logging = Logging::from_env()?;
    if arguments.with_java_broker.is_some() && !config.identity.is_broker {
        let file = file.display();
        return fail!("--with-java-broker: process.roles in {file} does not include broker");
    }
    if let Some(startup) = startup {
        logging.start(is_half || config.identity.is_broker)?;
        return serve(arguments, file, config, startup);
    }
    // A check prints warnings. A start writes them to the log.
    for warning in warnings(&config).filter(|_| !is_half) {
        complain!("{}: {warning}", file.display());
    }
    match config.identity.is_broker {
        true => combined::check(&with_broker(arguments, file, &config))?,
        false => server::check(&config)?,
    }
    Ok(())
}

/// Runs the node until it is told to stop. The logging must have started.
pub fn serve(
    arguments: &ServerArguments,
    file: &Path,
    config: Config,
    startup: Startup,
) -> Outcome {
    if config.identity.is_broker {
        return exit_with(combined::run(
            &with_broker(arguments, file, &config),
            startup,
        )?);
    }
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
        stop_at_end_of_input();
    }
    stop_on_panic(config.identity.metadata_log_dir.clone());
    server::run(&config, startup, edited, arguments.half_of.is_some())?;
    Ok(())
}

fn with_broker<'a>(
    arguments: &'a ServerArguments,
    file: &'a Path,
    config: &'a Config,
) -> combined::Start<'a> {
    combined::Start {
        file,
        overrides: &arguments.overrides,
        identity: &config.identity,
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
