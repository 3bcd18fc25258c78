//! A stand-in for a Java broker, which runs as a separate process. It registers, sends heartbeats, and asks for
//! permission to shut down, like `BrokerLifecycleManager`. It has no log and serves no clients, so it starts
//! within milliseconds.

use std::{
    collections::BTreeMap,
    env, fs, io,
    net::ToSocketAddrs,
    path::Path,
    process,
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

use kraftd::protocol::{
    ErrorCode,
    ids::{BrokerEpoch, Uuid},
};
use tokio::signal::unix::{SignalKind, signal};

use testing::{client::Client, requests};

/// The environment variable that names the broker's configuration file. If it is set, the test below acts as
/// the broker.
const FILE: &str = "KRAFTD_STAND_IN_BROKER";

/// What the broker prints when it has started and when it ends.
pub const STARTED: &str = "the broker has started";
pub const ENDED_CLEANLY: &str = "the broker ended with permission";
const ENDED_STARTING: &str = "the broker ended before it had started";

/// The exit code of a JVM after SIGTERM.
const EXIT_CODE: i32 = 143;

/// The same intervals as in Kafka (`broker.heartbeat.interval.ms` and `BrokerLifecycleManager`).
const INTERVAL: Duration = Duration::from_secs(2);
const INTERVAL_STARTING: Duration = Duration::from_millis(10);
const SECOND_REQUEST_TO_LEAVE: Duration = Duration::from_millis(50);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);
/// How long `BrokerServer.shutdown` waits for permission.
const TIMEOUT: Duration = Duration::from_secs(300);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a shell script that runs the broker with the configuration file that is its argument.
pub fn start_script() -> String {
    let program = env::current_exe().expect("this program");
    format!(
        "#!/bin/sh\n{FILE}=\"$1\" exec {} --exact stopping::broker::run_the_broker_process --ignored --nocapture\n",
        program.display()
    )
}

#[test]
#[ignore = "other tests start it"]
fn run_the_broker_process() {
    if let Some(file) = env::var_os(FILE) {
        let signals = listen();
        process::exit(Broker::read(Path::new(&file)).run(&signals));
    }
}

/// Handles the signals at which a JVM shuts down, and SIGQUIT, at which it prints its threads.
fn listen() -> Receiver<()> {
    let (told, signals) = mpsc::channel();
    for kind in [
        SignalKind::terminate(),
        SignalKind::interrupt(),
        SignalKind::hangup(),
        SignalKind::quit(),
    ] {
        let told = told.clone();
        let (ready, is_ready) = mpsc::channel();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.expect("a runtime").block_on(async {
                let mut signals = signal(kind).expect("a handler");
                ready.send(()).expect("somebody waits");
                while signals.recv().await.is_some() {
                    match kind == SignalKind::quit() {
                        true => println!("threads of the broker"),
                        false => drop(told.send(())),
                    }
                }
            });
        });
        is_ready
            .recv_timeout(testing::limit::LIMIT)
            .expect("it listens");
    }
    signals
}

struct Broker {
    id: i32,
    cluster_id: String,
    /// Host and port of each controller.
    voters: Vec<String>,
    /// The controller that answered last.
    active: Option<Client>,
    next_voter: usize,
    epoch: Option<BrokerEpoch>,
}

/// The part of a heartbeat's response that matters here.
struct Permission {
    is_fenced: bool,
    may_leave: bool,
}

impl Broker {
    fn read(file: &Path) -> Broker {
        let set = properties(file);
        let dir = set["log.dirs"].split(',').next().expect("a directory");
        let formatted = properties(&Path::new(dir).join("meta.properties"));
        let voters = set["controller.quorum.voters"].split(',');
        let address = |voter: &str| voter.split_once('@').expect("id@address").1.to_owned();
        Broker {
            id: set["node.id"].parse().expect("an id"),
            cluster_id: formatted["cluster.id"].clone(),
            voters: voters.map(address).collect(),
            active: None,
            next_voter: 0,
            epoch: None,
        }
    }

    fn run(&mut self, signals: &Receiver<()>) -> i32 {
        let mut pause = Duration::ZERO;
        let mut has_started = false;
        while let Err(RecvTimeoutError::Timeout) = signals.recv_timeout(pause) {
            pause = match self.beat(false) {
                Ok(Permission {
                    is_fenced: false, ..
                }) => {
                    if !has_started {
                        has_started = true;
                        println!("{STARTED}");
                    }
                    INTERVAL
                }
                Ok(_) => INTERVAL_STARTING,
                Err(_) => PAUSE_AFTER_FAILURE,
            };
        }
        let told = Instant::now();
        println!("the broker was told to stop");
        // A Java broker that is still starting shuts down without permission.
        if !has_started {
            println!("{ENDED_STARTING}");
            return EXIT_CODE;
        }
        let mut pause = SECOND_REQUEST_TO_LEAVE;
        while told.elapsed() < TIMEOUT {
            match self.beat(true) {
                Ok(Permission {
                    may_leave: true, ..
                }) => {
                    println!("{ENDED_CLEANLY} after {} ms", told.elapsed().as_millis());
                    return EXIT_CODE;
                }
                Ok(_) => {
                    thread::sleep(pause);
                    pause = INTERVAL;
                }
                Err(error) => {
                    println!("no permission to leave: {error}");
                    thread::sleep(PAUSE_AFTER_FAILURE);
                }
            }
        }
        println!("the broker ended without permission");
        EXIT_CODE
    }

    /// Sends a heartbeat to the active controller. Registers first if necessary.
    fn beat(&mut self, want_shut_down: bool) -> io::Result<Permission> {
        let sent = self.try_beat(want_shut_down);
        if sent.is_err() {
            self.active = None;
            self.next_voter += 1;
        }
        sent
    }

    fn try_beat(&mut self, want_shut_down: bool) -> io::Result<Permission> {
        let client = match &mut self.active {
            Some(client) => client,
            none => {
                let address = &self.voters[self.next_voter % self.voters.len()];
                let address = address.to_socket_addrs()?.next().expect("an address");
                none.insert(Client::connect_to(address, ANSWER_TIMEOUT)?)
            }
        };
        let epoch = match self.epoch {
            Some(epoch) => epoch,
            None => {
                let mut request = requests::registration(&self.cluster_id, self.id, 0);
                request.incarnation_id = incarnation();
                let answer = client.call(4, request)?;
                check(answer.error_code)?;
                *self.epoch.insert(answer.broker_epoch)
            }
        };
        let beat = requests::heartbeat((self.id, epoch), i64::MAX, false, want_shut_down);
        let answer = client.call(1, beat)?;
        check(answer.error_code)?;
        Ok(Permission {
            is_fenced: answer.is_fenced,
            may_leave: answer.should_shut_down,
        })
    }
}

fn check(error: ErrorCode) -> io::Result<()> {
    match error.is_ok() {
        true => Ok(()),
        false => Err(io::Error::other(error.to_string())),
    }
}

/// Returns an id that is unique for each process.
fn incarnation() -> Uuid {
    let mut id = [0x77; 16];
    id[..4].copy_from_slice(&process::id().to_be_bytes());
    Uuid(id)
}

/// Reads a simple properties file.
fn properties(file: &Path) -> BTreeMap<String, String> {
    let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let settings = lines.filter_map(|line| line.split_once('='));
    settings
        .map(|(key, value)| (key.to_owned(), value.replace('\\', "")))
        .collect()
}
