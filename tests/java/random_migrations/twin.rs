//! One of the clusters on which a runbook is played. It runs each node as a service manager does, and writes down what
//! an operator would see.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::process::ExitStatusExt,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;

use super::operator::{Operator, QUICK, VOTERS};
use crate::{
    hosts::TIMEOUT,
    java_hosts::{CLUSTER_ID, FIRST_VOTERS, JavaHosts, has_lost_bootstrap_records},
    kafka,
    process::{Process, tail, wait_for},
    tutorial::profile,
    verifying_client::VerifyingClient,
};

pub type Host = &'static str;

pub const SPARES: [Host; 2] = ["hadoop105", "hadoop106"];
pub const KAFKA: &str = "/opt/module/kafka";
/// Java's node crashes with these words if it knows no voters yet, and an answer names a leader without its address.
pub const NO_ENDPOINTS: &str = "Unknown leader endpoints";
const QUORUM_TOOL: &str = "kafka-run-class.sh org.apache.kafka.tools.MetadataQuorumCommand";

/// How kraftd has come to the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Way {
    Java,
    /// The scripts of the tarball have founded it.
    Fresh,
    /// Java has founded it. `kraftd adopt` and `kraftd install-scripts` have followed.
    Adopted,
    /// Java has founded it. Then `JAVA_HOME` was changed.
    Launcher,
}

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub hosts: &'static [Host],
    pub is_dynamic: bool,
    pub release: &'static str,
}

struct Service {
    process: Process,
    output: PathBuf,
}

pub struct Twin {
    pub way: Way,
    pub operator: Operator,
    pub cluster_id: &'static str,
    /// What the operator has seen during the current step.
    pub seen: Vec<String>,
    is_dynamic: bool,
    /// The way by which nodes start now.
    scripts: Way,
    services: BTreeMap<Host, Service>,
    starts: usize,
    application: Option<VerifyingClient>,
}

impl Twin {
    /// Returns a cluster that has messages.
    pub fn found(way: Way, shape: Shape) -> Twin {
        let Shape {
            hosts,
            is_dynamic,
            release,
        } = shape;
        let operator = Operator {
            site: JavaHosts::install(release, hosts, &SPARES, is_dynamic, QUICK),
            release,
            is_adopted: false,
        };
        let mut twin = Twin {
            way,
            operator,
            cluster_id: CLUSTER_ID,
            seen: Vec::new(),
            is_dynamic,
            scripts: if way == Way::Fresh { way } else { Way::Java },
            services: BTreeMap::new(),
            starts: 0,
            application: None,
        };
        let first_voters = format!("--initial-controllers {FIRST_VOTERS}");
        for host in hosts {
            if let [only] = hosts {
                twin.operator
                    .set(host, VOTERS, Some(format!("2@{only}:9093")));
            }
            twin.format(
                host,
                &format!("-r 3.9 {}", if is_dynamic { &first_voters } else { "" }),
            );
        }
        twin.start_all(hosts);
        let mut services = twin.services.values();
        if services.any(|it| has_lost_bootstrap_records(&it.output)) {
            drop(twin);
            return Twin::found(way, shape);
        }
        twin.note_who_serves();
        // On a busy machine, Java's controllers may hold another election at any time.
        let brokers = wait_for("the brokers", TIMEOUT, || {
            let status = twin.status()?;
            let brokers = status["metadata"]["brokers"].as_array();
            brokers.cloned().ok_or_else(|| status.to_string())
        });
        let ids = brokers.iter().map(|it| format!(" {}", it["id"]));
        let log = twin.operator.shared("application.log");
        let mut application =
            VerifyingClient::start(twin.operator.site.application("VerifyingClient"), log);
        application.tell(&format!("create orders{}", String::from_iter(ids)));
        twin.application = Some(application);
        twin.check_messages();
        if twin.scripts != way {
            twin.switch(hosts);
        }
        twin.seen.clear();
        twin
    }

    fn switch(&mut self, hosts: &[Host]) {
        for together in hosts.chunks(if self.is_dynamic { 1 } else { hosts.len() }) {
            self.scripts = Way::Java;
            match together {
                [host] => self.stop(host),
                all => self.kill_all(all),
            }
            for host in together.iter().filter(|_| self.way == Way::Adopted) {
                self.run(
                    host,
                    &format!("kraftd adopt FILE && kraftd install-scripts {KAFKA}"),
                );
            }
            self.scripts = self.way;
            self.start_all(together);
            self.check_messages();
        }
        for host in SPARES.iter().filter(|_| self.way == Way::Adopted) {
            self.run(host, &format!("kraftd install-scripts {KAFKA}"));
        }
    }

    /// Returns a line for a shell in which the commands of Kafka are those of this twin.
    fn shell(&self, line: &str) -> String {
        let (ours, launcher) = match self.scripts {
            Way::Fresh => ("/opt/module/kafka2/bin:", ""),
            Way::Launcher => ("", "/opt/module/kafka2/launcher"),
            Way::Java | Way::Adopted => ("", ""),
        };
        let profile = profile(self.operator.release);
        format!("{profile} export PATH={ours}{KAFKA}/bin:$PATH JAVA_HOME={launcher}; {line}")
    }

    #[track_caller]
    pub fn run(&self, host: Host, line: &str) -> String {
        self.operator.run(host, &self.shell(line))
    }

    pub fn format(&self, host: Host, options: &str) {
        self.run(
            host,
            &format!(
                "kafka-storage.sh format -t {} -c FILE {options}",
                self.cluster_id
            ),
        );
    }

    /// Formats what is not formatted of a node whose cluster exists.
    pub fn format_again(&self, host: Host, release: &str) {
        let joins = self.is_dynamic && self.has_role(host, "controller");
        self.format(
            host,
            &format!(
                "-g -r {release} {}",
                if joins {
                    "--no-initial-controllers"
                } else {
                    ""
                }
            ),
        );
    }

    pub fn has_role(&self, host: Host, role: &str) -> bool {
        self.operator.settings(host)["process.roles"].contains(role)
    }

    pub fn hosts(&self) -> Vec<Host> {
        self.services.keys().copied().collect()
    }

    fn spawn(&mut self, host: Host) -> Service {
        self.starts += 1;
        let line = format!(
            "echo $$ >/opt/newest; exec kafka-server-start.sh {}",
            crate::java_hosts::FILE
        );
        let hosts = &self.operator.site.hosts;
        let (command, output) = (
            hosts.admin(&["ssh", host, &self.shell(&line)]),
            hosts.opt(host).join(format!("{}.out", self.starts)),
        );
        let process = Process::start(host, command, &output);
        Service { process, output }
    }

    /// Waits until a node has started or ended, or has printed these words. Returns its output unless it has started.
    fn outcome(
        &self,
        host: Host,
        service: &mut Service,
        words: Option<&str>,
    ) -> Result<(), String> {
        let outcome = wait_for(
            &format!("the start of {host} ({:?})", self.way),
            TIMEOUT,
            || {
                let has_ended = service.process.ended().is_some();
                let said = fs::read_to_string(&service.output).unwrap_or_default();
                match () {
                    () if has_ended || words.is_some_and(|it| said.contains(it)) => Ok(Err(said)),
                    () if said.contains("Kafka Server started") => Ok(Ok(())),
                    () => Err(tail(&service.output)),
                }
            },
        );
        outcome.inspect(|()| drop(self.run(host, "cp /opt/newest /opt/pid")))
    }

    pub fn start_all(&mut self, hosts: &[Host]) {
        let services = Vec::from_iter(hosts.iter().map(|host| self.spawn(host)));
        for (host, mut service) in hosts.iter().zip(services) {
            let began = Instant::now();
            while let Err(said) = self.outcome(host, &mut service, None) {
                assert!(
                    self.way == Way::Java
                        && said.contains(NO_ENDPOINTS)
                        && began.elapsed() < TIMEOUT,
                    "{host} ({:?}) does not start: {}",
                    self.way,
                    tail(&service.output)
                );
                self.seen.push(NO_ENDPOINTS.to_owned());
                service = self.spawn(host);
            }
            self.services.insert(host, service);
        }
    }

    /// Starts a node while its old process may still be stopping. Java's start then fails now and then.
    pub fn start_at_once(&mut self, host: Host) {
        let (mut old, mut new) = (
            self.services.remove(host).expect("a node"),
            self.spawn(host),
        );
        let outcome = self.outcome(host, &mut new, None);
        self.note_end(&mut old);
        match outcome {
            Ok(()) => drop(self.services.insert(host, new)),
            Err(_) if self.way == Way::Java => self.start_all(&[host]),
            Err(said) => panic!("{host} ({:?}) stays down: {said}", self.way),
        }
    }

    /// Starts a new node. If the start names other voters, this follows that advice.
    pub fn start_new(&mut self, host: Host) {
        let mut service = self.spawn(host);
        let Err(said) = self.outcome(host, &mut service, Some("restart the broker:")) else {
            return drop(self.services.insert(host, service));
        };
        let line = said
            .lines()
            .find_map(|it| it.trim().strip_prefix("controller.quorum.voters="));
        let voters = line
            .and_then(|it| it.split(' ').next())
            .unwrap_or_else(|| panic!("{host} does not start: {said}"));
        self.seen.push("other voters advised".to_owned());
        self.operator.set(host, VOTERS, Some(voters.to_owned()));
        self.run(host, "kill -9 $(cat /opt/newest)");
        service.process.wait_for_end(TIMEOUT);
        self.start_all(&[host]);
    }

    /// Starts a node that must refuse for this reason.
    pub fn start_in_vain(&mut self, host: Host, reason: &str) {
        let mut service = self.spawn(host);
        let said = self
            .outcome(host, &mut service, None)
            .expect_err("a refusal");
        self.note_end(&mut service);
        assert!(said.contains(reason), "{:?}: {said}", self.way);
        self.seen.push(reason.to_owned());
    }

    pub fn signal(&self, host: Host, signal: &str) {
        self.run(host, &format!("kill -s {signal} $(cat /opt/pid)"));
    }

    pub fn stop(&mut self, host: Host) {
        self.signal(host, "TERM");
        self.await_end(host);
    }

    /// The last of several brokers would wait five minutes for a quorum.
    pub fn kill_all(&mut self, hosts: &[Host]) {
        for host in hosts {
            self.operator.stop(host, "KILL");
            self.await_end(host);
        }
    }

    pub fn await_end(&mut self, host: Host) {
        let mut service = self.services.remove(host).expect("a node");
        self.note_end(&mut service);
    }

    fn note_end(&mut self, service: &mut Service) {
        let status = service.process.wait_for_end(TIMEOUT);
        self.seen.push(match (status.code(), status.signal()) {
            (Some(code), _) => format!("exit {code}"),
            (None, signal) => format!("signal {}", signal.expect("a code or a signal")),
        });
    }

    fn controllers(&self) -> String {
        let hosts = self
            .hosts()
            .into_iter()
            .filter(|it| self.has_role(it, "controller"));
        Vec::from_iter(hosts.map(|it| format!("{it}:9093"))).join(",")
    }

    fn status(&self) -> Result<Value, String> {
        let line = format!(
            "kraftd status --json --bootstrap-controller {} 2>/dev/null",
            self.controllers()
        );
        let json = self.operator.try_run(SPARES[0], &line)?;
        serde_json::from_str(&json).map_err(|error| error.to_string())
    }

    /// Waits until exactly the roles in the files serve, under the program of this twin.
    pub fn note_who_serves(&mut self) {
        let with_role = |role| {
            BTreeSet::from_iter(
                self.hosts()
                    .into_iter()
                    .filter(|it| self.has_role(it, role)),
            )
        };
        let wanted = [with_role("controller"), with_role("broker")];
        let program = if self.scripts == Way::Java {
            "java"
        } else {
            "kraftd"
        };
        wait_for(&format!("{wanted:?} ({:?})", self.way), TIMEOUT, || {
            let status = self.status()?;
            let voters = status["voters"].as_array().into_iter().flatten();
            let voters = voters.filter(|it| {
                ["leader", "follower"]
                    .iter()
                    .any(|role| it["state"] == *role)
            });
            let voters = voters
                .filter(|it| it["program"]["name"] == program)
                .filter_map(|it| it["host"].as_str());
            let brokers = status["metadata"]["brokers"]
                .as_array()
                .into_iter()
                .flatten();
            let brokers = brokers.filter(|it| it["state"] == "active");
            let brokers = brokers.filter_map(|it| it["address"].as_str()?.split(':').next());
            let found: [BTreeSet<&str>; 2] = [voters.collect(), brokers.collect()];
            (found == wanted)
                .then_some(())
                .ok_or_else(|| status.to_string())
        });
        self.seen.push(format!(
            "{} voters and {} brokers serve",
            wanted[0].len(),
            wanted[1].len()
        ));
    }

    /// If a broker reports its new directory id only after it is unfenced, Java's controller elects no leader for its
    /// partitions. A further start helps.
    pub fn restart_java_while_offline(&mut self, host: Host) {
        const PATIENCE: Duration = Duration::from_secs(10);
        let (began, mut started) = (Instant::now(), Instant::now());
        while self.way == Way::Java
            && !self
                .status()
                .is_ok_and(|it| it["metadata"]["counts"]["offline"] == 0)
        {
            assert!(
                began.elapsed() < TIMEOUT,
                "partitions stay offline under Java"
            );
            if started.elapsed() > PATIENCE {
                self.stop(host);
                self.seen.pop();
                self.start_all(&[host]);
                started = Instant::now();
            }
            thread::sleep(PATIENCE / 50);
        }
    }

    pub fn check_messages(&mut self) {
        let application = self.application.as_mut().expect("an application");
        application.tell("write");
        application.tell("read old");
    }

    /// Returns the entry of a host among the voters, if it has one.
    pub fn voter_on(&self, host: Host) -> Option<Value> {
        let status = wait_for("a leader", TIMEOUT, || self.status());
        let mut voters = status["voters"].as_array().expect("voters").iter();
        voters.find(|it| it["host"] == host).cloned()
    }

    /// Makes the controller of a host a voter, unless it is one.
    pub fn make_voter(&mut self, host: Host) {
        match self.voter_on(host) {
            Some(voter) if voter["hasNewDirectory"] == false => return,
            Some(old) => self.remove_voter(&old),
            None => {}
        }
        self.seen.push("voter added by hand".to_owned());
        let line = format!(
            "{QUORUM_TOOL} --command-config FILE --bootstrap-controller {} add-controller",
            self.controllers()
        );
        wait_for("a new voter", TIMEOUT, || {
            self.operator.try_run(host, &self.shell(&line))
        });
    }

    pub fn remove_voter(&self, voter: &Value) {
        let (tool, id) = (
            format!(
                "{QUORUM_TOOL} --bootstrap-controller {}",
                self.controllers()
            ),
            voter["id"].to_string(),
        );
        wait_for("the removal of a voter", TIMEOUT, || {
            let run = |words: &str| {
                self.operator
                    .try_run(SPARES[0], &self.shell(&format!("{tool} {words}")))
            };
            let table = run("describe --replication")?;
            let mut rows = table
                .lines()
                .map(|it| Vec::from_iter(it.split_whitespace()));
            match rows.find(|it| it.first() == Some(&id.as_str()) && it.last() != Some(&"Observer"))
            {
                Some(row) => run(&format!(
                    "remove-controller -i {id} --controller-directory-id={}",
                    row[1]
                ))
                .map(drop),
                None => Ok(()),
            }
        });
    }

    /// Replaces the jars of a host by those of the newest release.
    pub fn install_newest_kafka(&mut self, host: Host) {
        let jars = kafka::classpath(kafka::RELEASE);
        self.operator.release = kafka::RELEASE;
        self.run(
            host,
            &format!("ln -sfn {} {KAFKA}/libs", jars.trim_end_matches("/*")),
        );
    }
}
