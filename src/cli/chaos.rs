//! `kraftd chaos`: prepares a run, starts it in its sandbox, and kills whatever is left when it ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    ffi::OsString,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Subcommand, value_parser};
use kraftd::{
    chaos::{
        self,
        day::Day,
        fault::{self, Fault, Kind},
        host,
        inject::{self, RUN_VARIABLE, Request},
        options::{self, Controllers, OPTIONS_FILE, Options, Property},
        sandbox::Sandbox,
        settings::{self, RESERVED_KEYS},
        stored,
        verdict::Verdict,
    },
    console::{complain, say},
    failure::{Outcome, exit_with, fail},
    installation,
    machine::now_ms,
    protocol::features::MetadataVersion,
    protocol::program::KAFKA_RELEASE,
    supervisor::{directory_lock, java_kafka::JavaKafka},
    words::{listed, shell_word},
};

use super::maven;

const VIOLATED: u8 = 1;
pub const COULD_NOT_RUN: u8 = 2;
/// The exit code of the process in the sandbox after a violation. The tools around it exit with 1 if they fail.
const VIOLATED_INSIDE: u8 = 3;

const DEFAULT_DURATION: Duration = Duration::from_secs(120);
/// A blackout and a pause take half of this.
const DURATION_FOR_SERVICE: Duration = Duration::from_secs(360);
/// The history is kept in memory, and grows by about half a gigabyte in an hour.
const MAX_DURATION: Duration = Duration::from_secs(6 * 3600);
/// How long to wait for another run that downloads Kafka.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(3600);
/// Older controllers lack the versions of DescribeQuorum and Fetch that a run uses.
const OLDEST_RELEASE: &str = "3.9";

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true, after_help = fault::help())]
pub struct Arguments {
    /// Decides the faults and their order. [default: a new one]
    #[arg(long)]
    seed: Option<u64>,
    /// Begin no round of faults after this time, such as 90s or 2m; at most 6h. [default: until the program exits, or
    /// else 2m, and 6m with --service]
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    duration: Option<Duration>,
    /// Play at most this many rounds. A round has one or two faults.
    #[arg(long)]
    rounds: Option<usize>,
    /// Names of faults or of actions, separated by commas. `default` is what Kafka promises to survive. `all` adds
    /// damaged disks of controllers. `flaky` has reset, reject, delay-packets, vanish and late-clients, which are in
    /// neither. With `none`, faults come only from `kraftd chaos inject`.
    #[arg(long, value_delimiter = ',', default_value = "default", value_parser = |word: &str| Kind::named(word.trim()))]
    faults: Vec<Vec<Kind>>,
    /// What the controllers run. With `mixed`, they begin on Java, and switch to kraftd and back, one in every second
    /// round.
    #[arg(long, value_enum, default_value_t = Controllers::Kraftd)]
    controllers: Controllers,
    /// Keep the voters in the log (KIP-853). This adds the removal of a voter to the faults.
    #[arg(long)]
    dynamic_quorum: bool,
    /// The number of controllers.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..=9))]
    voters: u8,
    /// The number of brokers. Four or more add drains to the faults.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..=20))]
    brokers: u8,
    /// A setting of all controllers. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = property)]
    controller_property: Vec<Property>,
    /// A setting of all brokers. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = property)]
    broker_property: Vec<Property>,
    /// A setting of the workload's producers outside transactions, such as acks=1. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = property)]
    producer_property: Vec<Property>,
    /// A setting of the workload's consumer group, such as group.protocol=consumer. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = property)]
    consumer_property: Vec<Property>,
    /// A shell command that runs your service in the foreground. The run kills, stops, pauses and restarts it.
    #[arg(long, value_name = "COMMAND")]
    service: Option<String>,
    /// End the program if it runs longer than this. That counts as its failure.
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "program")]
    timeout: Option<Duration>,
    /// Begin the faults only when the program runs `kraftd chaos ready`, and not when it first connects.
    #[arg(long, requires = "program")]
    wait_for_ready: bool,
    /// Run the nodes in this machine's network. This leaves out full disks, and faults of the network between them.
    #[arg(long)]
    no_namespaces: bool,
    /// Each run gets a new folder in this one. Kafka is downloaded there, unless KAFKA_HOME is set.
    #[arg(long, default_value = "chaos-data")]
    dir: PathBuf,
    /// A program to run under the faults. It finds the brokers in KAFKA_BOOTSTRAP_SERVERS.
    #[arg(last = true)]
    program: Vec<OsString>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Begin a fault in a run with --faults none.
    #[command(after_help = fault::help())]
    Inject {
        fault: Kind,
        /// The id of the node, the partition as TOPIC-NUMBER, or the group. [default: the seed chooses one]
        subject: Option<String>,
        /// End the fault after this time.
        #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = duration)]
        duration: Duration,
        #[command(flatten)]
        run: RunDir,
    },
    /// Let the planned faults begin, or continue after `heal`.
    Ready(RunDir),
    /// End all faults, and wait until all nodes have caught up. No planned fault comes until `ready`.
    Heal(RunDir),
    /// Check the history of a run again, and print its verdict.
    Check {
        /// The folder of the run, such as chaos-data/seed-7.
        dir: PathBuf,
    },
    /// Perform a run that is prepared in this folder.
    #[command(hide = true)]
    Inside { dir: PathBuf },
    /// Play the day in this file, and print what the clients have felt. The caller provides the sandbox.
    #[command(hide = true)]
    Day { file: PathBuf },
}

#[derive(clap::Args)]
struct RunDir {
    /// The folder of the run. The program that the run has started does not need this.
    #[arg(long)]
    dir: Option<PathBuf>,
}

pub fn run(mut arguments: Arguments) -> Outcome {
    let outcome = match arguments.command.take() {
        None => prepare(arguments).and_then(supervise),
        Some(Command::Check { dir }) => stored::check(&dir)
            .map(|it| exit_code(&it, VIOLATED))
            .map_err(Into::into),
        Some(Command::Ready(run)) => ask(run, &Request::Ready),
        Some(Command::Inside { dir }) => inside(&dir),
        Some(Command::Day { file }) => play_day(&file),
        Some(Command::Heal(run)) => ask(run, &Request::Heal),
        Some(Command::Inject {
            fault,
            subject,
            duration,
            run,
        }) => ask(
            run,
            &Request::Inject(Fault {
                kind: fault,
                subject,
                dice: 0,
                lasts: duration,
            }),
        ),
    };
    exit_with(outcome.map_err(|it| it.with_code(COULD_NOT_RUN))?)
}

fn prepare(arguments: Arguments) -> Outcome<Options> {
    check_program(&arguments.program)?;
    check_jdk()?;
    let dir = &arguments.dir;
    let created = fs::create_dir_all(dir).and_then(|()| dir.canonicalize());
    let dir = created.map_err(|error| {
        format!(
            "cannot create {}: {error}. Choose another folder with --dir.",
            dir.display()
        )
    })?;
    if dir.to_str().is_none_or(|it| it.contains([',', ':'])) {
        return fail!(
            "Kafka cannot use {}: the path must be UTF-8, without commas and colons. Choose another folder with --dir.",
            dir.display()
        );
    }
    let (jars, kafka_version, metadata_version) = kafka(&dir)?;
    let seed = arguments.seed.unwrap_or(now_ms() as u64 % 1_000_000);
    let has_limit = !arguments.program.is_empty() || arguments.duration.is_some();
    let makes_trip = arguments.controllers == Controllers::Mixed
        && !has_limit
        && !arguments.faults.concat().is_empty();
    let rounds = arguments
        .rounds
        .or(makes_trip.then_some(4 * usize::from(arguments.voters)));
    let is_open_ended = !arguments.program.is_empty() || rounds.is_some();
    let mut options = Options {
        seed,
        faults: Vec::new(),
        duration: arguments.duration.unwrap_or(if is_open_ended {
            MAX_DURATION
        } else if arguments.service.is_some() {
            DURATION_FOR_SERVICE
        } else {
            DEFAULT_DURATION
        }),
        rounds,
        controllers: arguments.controllers,
        has_dynamic_quorum: arguments.dynamic_quorum,
        voters: arguments.voters,
        brokers: arguments.brokers,
        controller_properties: arguments.controller_property,
        broker_properties: arguments.broker_property,
        node_properties: BTreeMap::new(),
        producer_properties: arguments.producer_property,
        consumer_properties: arguments.consumer_property,
        program: arguments.program,
        timeout: arguments.timeout,
        waits_for_ready: arguments.wait_for_ready,
        service: arguments.service,
        relay: Vec::new(),
        kafka_version,
        dir,
        jars,
        metadata_version: metadata_version.to_string(),
        sandbox: match arguments.no_namespaces {
            true => Sandbox::without("--no-namespaces is set"),
            false => Sandbox::probe(),
        },
        repeat: command_line(arguments.seed.is_none().then_some(seed)),
    };
    let meant = arguments.faults.iter().flat_map(|word| {
        word.iter()
            .filter(|it| word.len() == 1 || options.implies(**it))
    });
    options.faults = BTreeSet::from_iter(meant.copied()).into_iter().collect();
    if options.faults.is_empty() {
        options.faults = arguments.faults.concat();
    }
    settings::check(&options)?;
    tell_what_is_left_out(&options)?;
    options.dir = create_run_dir(&options.dir, seed).map_err(|error| {
        format!(
            "cannot create a folder in {}: {error}",
            options.dir.display()
        )
    })?;
    Ok(options)
}

fn supervise(mut options: Options) -> Outcome<u8> {
    complain!(
        "Seed {}. The files of this run are in {}.",
        options.seed,
        options.dir.display()
    );
    let _lock = stored::create(&options.dir, Verdict::of(&options))?;
    let code = host::supervise(&mut options);
    let _of_no_further_use = fs::remove_dir_all(options.dir.join("run"));
    let reason = match code.map(|it| it.map(|code| code as u8)) {
        Ok(Some(code @ (0 | COULD_NOT_RUN))) => return Ok(code),
        Ok(Some(VIOLATED_INSIDE)) => return Ok(VIOLATED),
        Ok(Some(code)) => format!("The run ended with exit code {code}."),
        Ok(None) => "The run was interrupted.".to_owned(),
        Err(error) => format!("The run could not be performed: {error}."),
    };
    stored::report_early_end(&options.dir, reason)?;
    Ok(COULD_NOT_RUN)
}

fn inside(dir: &Path) -> Outcome<u8> {
    let options = serde_json::from_slice(&fs::read(dir.join(OPTIONS_FILE))?)?;
    match chaos::run::run(options) {
        Ok(verdict) => return Ok(exit_code(&verdict, VIOLATED_INSIDE)),
        Err(error) => {
            stored::report_early_end(dir, format!("The run could not be performed. {error}"))?
        }
    }
    Ok(COULD_NOT_RUN)
}

fn exit_code(verdict: &Verdict, violated: u8) -> u8 {
    match (verdict.violations.is_empty(), verdict.has_passed()) {
        (false, _) => violated,
        (true, false) => COULD_NOT_RUN,
        (true, true) => 0,
    }
}

fn play_day(file: &Path) -> Outcome<u8> {
    let (options, day): (Options, Day) = serde_json::from_slice(&fs::read(file)?)?;
    say!("{}", serde_json::to_string(&day.play(options)?)?);
    Ok(0)
}

fn ask(run: RunDir, request: &Request) -> Outcome<u8> {
    let dir = run
        .dir
        .or_else(|| env::var_os(RUN_VARIABLE).map(PathBuf::from));
    let dir = dir.ok_or(
        "No run has started this program. Use `kraftd chaos -- PROGRAM`, or name the folder of a \
         run with --dir.",
    )?;
    let reply = inject::ask(&dir, request).map_err(|error| {
        format!(
            "No run answers in {}: {error}. Wait until the run prints the addresses of its \
             brokers, and pass its folder with --dir.",
            dir.display()
        )
    })?;
    say!(
        "{}",
        reply.map_err(|reason| format!("The run could not do this: {reason}."))?
    );
    Ok(0)
}

/// Returns the folder with Kafka's jars, their release, and its metadata.version.
fn kafka(dir: &Path) -> Outcome<(PathBuf, String, MetadataVersion)> {
    let Some(kafka) = JavaKafka::find(None)? else {
        let _lock = directory_lock::lock(dir, DOWNLOAD_TIMEOUT)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let jars = runtime
            .block_on(maven::fetch(dir))
            .map_err(|error| format!("{error}\nOr unpack Kafka, and set KAFKA_HOME."))?;
        return Ok((
            jars,
            KAFKA_RELEASE.to_owned(),
            MetadataVersion::LATEST_PRODUCTION,
        ));
    };
    match kafka
        .metadata_version()
        .unwrap_or(MetadataVersion::LATEST_PRODUCTION)
    {
        version if Some(version) >= MetadataVersion::parse(OLDEST_RELEASE, false) => Ok((
            kafka.jars().canonicalize()?,
            kafka.version().to_owned(),
            version,
        )),
        _ => fail!(
            "{kafka}, but this command needs {OLDEST_RELEASE} or later. Without KAFKA_HOME, it downloads {KAFKA_RELEASE}."
        ),
    }
}

/// The workload's clients are a source file, which only a JDK can run.
fn check_jdk() -> Outcome {
    let reason = match options::java().arg("--list-modules").output() {
        Ok(output) if String::from_utf8_lossy(&output.stdout).contains("jdk.compiler") => {
            return Ok(());
        }
        Ok(_) => "this Java has no compiler".to_owned(),
        Err(error) => format!("cannot run java: {error}"),
    };
    fail!("{reason}. Install JDK 17 or later, or set JAVA_HOME.")
}

/// A mistyped name must not show only after the cluster has started, nor count as a violation.
fn check_program(words: &[OsString]) -> Outcome {
    let Some(program) = words.first().map(Path::new) else {
        return Ok(());
    };
    let can_run = |path: &Path| {
        fs::metadata(path).is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    };
    let is_found = match program.to_string_lossy().contains('/') {
        true => can_run(program),
        false => {
            program == "kraftd"
                || env::split_paths(&env::var_os("PATH").unwrap_or_default())
                    .any(|dir| can_run(&dir.join(program)))
        }
    };
    is_found.then_some(()).ok_or_else(|| {
        format!(
            "cannot run {}: there is no such executable file.",
            program.display()
        )
        .into()
    })
}

fn tell_what_is_left_out(options: &Options) -> Outcome {
    let mut left_out: BTreeMap<String, Vec<Kind>> = BTreeMap::new();
    for (reason, kind) in options
        .faults
        .iter()
        .filter_map(|kind| Some((options.obstacle(*kind)?, *kind)))
    {
        left_out.entry(reason).or_default().push(kind);
    }
    for (reason, kinds) in &left_out {
        complain!(
            "These faults are left out, because {reason}: {}.",
            listed(kinds)
        );
    }
    match left_out.values().map(Vec::len).sum::<usize>() {
        count if count > 0 && count == options.faults.len() => {
            fail!("No fault is left to inject.")
        }
        _ => Ok(()),
    }
}

/// Creates `seed-7`, or `seed-7.2` if that exists: the files of an earlier run may be the only evidence of a failure.
fn create_run_dir(parent: &Path, seed: u64) -> io::Result<PathBuf> {
    let mut dir = parent.join(format!("seed-{seed}"));
    for number in 2.. {
        match fs::create_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                dir = parent.join(format!("seed-{seed}.{number}"))
            }
            created => {
                created?;
                break;
            }
        }
    }
    DirBuilder::new().mode(0o700).create(dir.join("run"))?;
    Ok(dir)
}

/// Returns the command line of this process, with the seed that it has chosen.
fn command_line(chosen_seed: Option<u64>) -> String {
    let words = env::args_os()
        .skip(2)
        .map(|word| shell_word(word.display()));
    let start = [format!("{} chaos", installation::program())]
        .into_iter()
        .chain(chosen_seed.map(|it| format!("--seed {it}")));
    start.chain(words).collect::<Vec<_>>().join(" ")
}

fn duration(text: &str) -> Result<Duration, String> {
    let parsed = super::duration::with_unit(text)
        .ok()
        .filter(|it| *it <= MAX_DURATION);
    parsed.ok_or_else(|| {
        "expected a number with the unit ms, s, m or h, such as 90s, and at most 6h".to_owned()
    })
}

fn property(text: &str) -> Result<Property, String> {
    let is_key = |key: &str| {
        !key.is_empty()
            && key
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
    };
    let parts = text
        .split_once('=')
        .map(|(key, value)| (key.trim(), value.trim()));
    match parts
        .filter(|(key, _)| is_key(key))
        .ok_or("expected KEY=VALUE")?
    {
        (key, _) if RESERVED_KEYS.contains(&key) => Err(format!("the run sets {key} itself")),
        (key, value) => Ok((key.to_owned(), value.to_owned())),
    }
}
