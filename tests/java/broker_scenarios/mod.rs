//! Ordinary days of a cluster with real brokers. kraftd must get through each at least as well as Java's controller
//! does. `KRAFTD_DAYS_ON_JAVA=1` plays them with that controller, and `KAFKA_RELEASE` chooses the release of the
//! brokers.

pub mod disks;
mod reassignments;
mod runbooks;

use std::{env, fs, path::PathBuf, sync::RwLockWriteGuard, time::Duration};

use crate::{
    cluster::{Cluster, Kind, Settings, kraftd, turn},
    oracle::Oracle,
    process::{run_to_end, wait_for},
    releases,
    status::{PATIENT, status, text},
};

const TIMEOUT: Duration = Duration::from_secs(90);
/// The id of the first broker.
const FIRST: i32 = 101;

/// One controller, its brokers from 101 on, and their operator.
pub struct Day {
    cluster: Cluster,
    operator: Oracle,
    _turn: RwLockWriteGuard<'static, ()>,
}

/// A partition as clients see it.
#[derive(Debug)]
struct Partition {
    name: String,
    leader: i32,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    offline: Vec<i32>,
}

impl Day {
    /// Returns the settings of a cluster with brokers of this release.
    pub fn settings(brokers: usize, (release, version): (&'static str, &str)) -> Settings {
        let kind = match env::var_os("KRAFTD_DAYS_ON_JAVA") {
            Some(_) => Kind::Java(release),
            None => Kind::Kraftd,
        };
        let mut settings = Settings::new(kind, 1, 0).at_version(version);
        settings.brokers = vec![release; brokers];
        let own = [
            "offsets.topic.replication.factor=1",
            "broker.heartbeat.interval.ms=500",
        ];
        settings.broker_properties = own.map(str::to_owned).to_vec();
        settings
    }

    /// Starts a controller and this many brokers.
    fn begin(brokers: usize) -> Day {
        Day::with(&Day::settings(brokers, releases::named()), &["data"])
    }

    /// Starts a cluster whose brokers have these log directories.
    pub fn with(settings: &Settings, disks: &[&str]) -> Day {
        let turn = turn();
        let cluster = Cluster::unformatted(settings);
        cluster.controllers[0].format(&cluster.cluster_id, &settings.format_arguments);
        let mut day = Day {
            cluster,
            operator: Oracle::of_operating(),
            _turn: turn,
        };
        for id in (FIRST..).take(settings.brokers.len()) {
            day.set_disks(id, disks);
            day.format(id);
        }
        day.cluster.start_nodes();
        day.run(&day.cluster.bootstrap_servers());
        day
    }

    /// Runs a command of oracles/Operator.java, and returns its answer.
    #[track_caller]
    pub fn run(&mut self, command: &str) -> String {
        let answer = self.attempt(command);
        answer.unwrap_or_else(|error| panic!("{command}: {error}"))
    }

    fn attempt(&mut self, command: &str) -> Result<String, String> {
        let answer = self.operator.ask(&[command.to_owned()]).remove(0);
        match answer.starts_with("error") {
            true => Err(answer),
            false => Ok(answer),
        }
    }

    /// Creates a topic, and writes messages to it. `topic` has its name, its replicas and its settings.
    pub fn fill(&mut self, topic: &str, messages: usize) {
        self.run(&format!("create {topic}"));
        let name = topic.split(' ').next().unwrap_or_default();
        self.wait_until("the topic", |all| {
            all.iter().any(|it| it.name == format!("{name}-0"))
        });
        self.run(&format!("produce {name} {messages}"));
    }

    /// Waits until a topic has exactly this many messages. A new leader counts them only when its followers have
    /// fetched.
    #[track_caller]
    pub fn expect_messages(&mut self, topic: &str, count: usize) {
        self.wait_for_answer(&format!("count {topic}"), &count.to_string());
    }

    #[track_caller]
    fn wait_for_answer(&mut self, command: &str, wanted: &str) {
        wait_for(&format!("{command} to answer {wanted}"), TIMEOUT, || {
            let answer = self.attempt(command)?;
            (answer == wanted).then_some(()).ok_or(answer)
        });
    }

    fn partitions(&mut self) -> Result<Vec<Partition>, String> {
        let ids = |list: &str| {
            let ids = list.split(['[', ']', ',', ' ']);
            ids.filter_map(|id| id.parse().ok()).collect()
        };
        let parse = |text: &str| {
            let fields: Vec<&str> = text.split('/').collect();
            Partition {
                name: fields[0].to_owned(),
                leader: fields[1].parse().expect("a leader"),
                replicas: ids(fields[2]),
                isr: ids(fields[3]),
                offline: ids(fields[4]),
            }
        };
        let answer = self.attempt("partitions")?;
        Ok(answer.split_terminator(';').map(parse).collect())
    }

    #[track_caller]
    fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&[Partition]) -> bool) {
        wait_for(what, TIMEOUT, || {
            let all = self.partitions()?;
            holds(&all).then_some(()).ok_or(format!("{all:?}"))
        });
    }

    /// Waits until every partition has a leader, and all its replicas are online and in sync.
    #[track_caller]
    pub fn wait_until_whole(&mut self) {
        self.wait_until("all replicas to be in sync", |all| {
            let is_whole = |it: &Partition| {
                it.leader >= 0 && it.isr.len() == it.replicas.len() && it.offline.is_empty()
            };
            !all.is_empty() && all.iter().all(is_whole)
        });
    }

    /// Waits until exactly these partitions have no leader.
    #[track_caller]
    pub fn wait_until_offline(&mut self, names: &[&str]) {
        self.wait_until(&format!("only {names:?} to have no leader"), |all| {
            !all.is_empty()
                && all
                    .iter()
                    .all(|it| (it.leader < 0) == names.contains(&&*it.name))
        });
    }

    /// Checks what `kraftd status` says, if the controller is kraftd.
    #[track_caller]
    pub fn expect_status(&self, words: &str) {
        let controller = &self.cluster.controllers[0];
        if controller.kind == Kind::Kraftd {
            let said = text(&status(controller, PATIENT));
            let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(said.contains(words), "{said}");
        }
    }

    /// Stops brokers in order, one after the other.
    pub fn stop(&mut self, ids: &[i32]) {
        for id in ids {
            self.cluster.brokers[(id - FIRST) as usize].stop(TIMEOUT);
        }
    }

    pub fn kill(&mut self, id: i32) {
        self.cluster.brokers[(id - FIRST) as usize].kill();
    }

    /// Starts brokers together, and waits until they are unfenced.
    pub fn start(&mut self, ids: &[i32]) {
        let brokers = self.cluster.brokers.iter_mut();
        let mut started = Vec::new();
        for broker in brokers.filter(|it| ids.contains(&it.id)) {
            let starts = broker.log_text().matches("Kafka Server started").count();
            broker.start();
            started.push((broker, starts + 1));
        }
        started
            .iter()
            .for_each(|(broker, starts)| broker.wait_until_started(*starts));
    }

    /// Returns the path of a broker's log directory.
    pub fn disk(&self, id: i32, name: &str) -> PathBuf {
        self.cluster.brokers[(id - FIRST) as usize]
            .folder
            .join(name)
    }

    fn set_disks(&self, id: i32, names: &[&str]) {
        let paths = names
            .iter()
            .map(|name| self.disk(id, name).display().to_string());
        let line = format!("log.dirs={}", paths.collect::<Vec<_>>().join(","));
        self.cluster.brokers[(id - FIRST) as usize].add_property(&line);
    }

    /// Writes a `meta.properties` with a new id into each log directory that has none.
    fn format(&self, id: i32) {
        let mut format = kraftd("storage");
        format.args([
            "format",
            "--ignore-formatted",
            "--cluster-id",
            &self.cluster.cluster_id,
        ]);
        format
            .arg("--config")
            .arg(self.disk(id, "server.properties"));
        format.args(["--release-version", "3.3-IV3"]);
        run_to_end("kraftd storage format", format);
    }

    /// Gives brokers that are down an empty volume.
    pub fn wipe(&self, ids: &[i32]) {
        for id in ids {
            fs::remove_dir_all(self.disk(*id, "data")).expect("the volume");
            self.format(*id);
        }
    }

    /// Gives the volumes of brokers that are down new ids, and leaves their files.
    pub fn format_again(&self, ids: &[i32]) {
        for id in ids {
            fs::remove_file(self.disk(*id, "data/meta.properties")).expect("meta.properties");
            self.format(*id);
        }
    }
}
