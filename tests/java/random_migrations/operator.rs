//! An operator who types what the manual says, and follows the advice of each command that refuses.

use std::{collections::BTreeMap, fs, path::PathBuf};

use kraftd::properties;

use crate::{
    hosts::TIMEOUT,
    java_hosts::{CLUSTER_ID, DATA, FILE, FIRST_VOTERS, JavaHosts, KRAFTD},
    kafka,
    process::wait_for,
    tutorial::HOSTS,
};

pub const METADATA_DISK: &str = "/opt/metadata";
/// These lines shorten waits.
pub const QUICK: &str = "group.initial.rebalance.delay.ms=0\nbroker.heartbeat.interval.ms=500\n";
pub const VOTERS: &str = "controller.quorum.voters";
pub const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

pub struct Operator {
    pub site: JavaHosts,
    pub release: &'static str,
    pub is_adopted: bool,
}

impl Operator {
    /// Starts Java nodes with features of an older release. Voters in the log need those of 3.9.
    pub fn found(release: &'static str, is_static: bool, has_metadata_disk: bool) -> Operator {
        let options = match is_static {
            true if release == kafka::RELEASE => "--release-version 3.9".to_owned(),
            true => "--release-version 3.7".to_owned(),
            false => format!("--release-version 3.9 --initial-controllers {FIRST_VOTERS}"),
        };
        let mut lines = QUICK.to_owned();
        // As in every cluster after an hour, there are snapshots, and they are out of date.
        lines += "metadata.log.max.record.bytes.between.snapshots=5000\n";
        if has_metadata_disk {
            lines += &format!("metadata.log.dir={METADATA_DISK}\n");
        }
        Operator {
            site: JavaHosts::start_with(release, &HOSTS, &options, &lines),
            release,
            is_adopted: false,
        }
    }

    /// Returns a path that is the same on all hosts.
    pub fn shared(&self, name: &str) -> PathBuf {
        self.site.hosts.opt(HOSTS[0]).with_file_name(name)
    }

    pub fn back_up(&self) {
        self.run(
            HOSTS[0],
            &format!("kraftd backup {} -c FILE", self.shared("backup").display()),
        );
    }

    /// With Kafka 4, this also moves static voters into the log. The files keep their list until a command objects.
    pub fn raise_features(&self) {
        let tool = "/opt/module/kafka/bin/kafka-run-class.sh org.apache.kafka.tools.FeatureCommand";
        let option = if self.release == kafka::RELEASE {
            "--release-version"
        } else {
            "--metadata"
        };
        let (version, _) = self.release.rsplit_once('.').expect("a release");
        self.run(
            HOSTS[0],
            &format!(
                "{tool} --bootstrap-server {}:9092 upgrade {option} {version}",
                HOSTS[0]
            ),
        );
    }

    pub fn add_disk(&self, host: &str, is_first: bool) {
        self.stop(host, "TERM");
        let old = self.settings(host).remove("log.dirs").expect("directories");
        let new = format!("/opt/disk-{}", old.split(',').count());
        self.set(
            host,
            "log.dirs",
            Some(if is_first { [new, old] } else { [old, new] }.join(",")),
        );
        self.format(host);
        if let Err(advice) = self.try_run(host, "kraftd check FILE")
            && advice.contains("Found unexpected metadata location")
        {
            println!("  advised to set metadata.log.dir");
            self.set(host, "metadata.log.dir", Some(DATA.to_owned()));
        }
        self.start(&[host]);
    }

    pub fn switch(&mut self) {
        if self.is_adopted {
            return self.give_back();
        }
        self.site.cluster("adopt");
        self.is_adopted = true;
    }

    fn give_back(&mut self) {
        let check = "kraftd adopt --undo --check FILE";
        if let Err(advice) = self.try_run(HOSTS[0], check)
            && advice.contains(&format!("Replace {VOTERS} with {BOOTSTRAP_SERVERS}"))
        {
            println!("  advised to replace the list of voters");
            self.list_voters(false);
            for host in HOSTS {
                self.stop(host, "TERM");
                self.start(&[host]);
            }
        }
        self.is_adopted = false;
        let await_turn = |host| {
            wait_for("a cluster that can spare a node", TIMEOUT, || {
                self.try_run(host, check)
            })
        };
        if await_turn(HOSTS[0]).contains("Stop all of them") {
            self.site.cluster("stop");
            HOSTS
                .iter()
                .for_each(|host| drop(self.run(host, "kraftd adopt --undo FILE")));
            return self.start(&HOSTS);
        }
        for host in HOSTS {
            await_turn(host);
            self.stop(host, "TERM");
            self.run(host, "kraftd adopt --undo FILE");
            self.start(&[host]);
        }
    }

    /// Makes all files name the voters, or only their addresses.
    pub fn list_voters(&self, with_ids: bool) {
        let voters = HOSTS
            .iter()
            .zip(2..)
            .map(|(host, id)| format!("{id}@{host}:9093"));
        let voters = Vec::from_iter(voters).join(",");
        for host in HOSTS {
            self.set(host, VOTERS, with_ids.then(|| voters.clone()));
            self.set(
                host,
                BOOTSTRAP_SERVERS,
                (!with_ids).then(|| self.site.addresses(9093)),
            );
        }
    }

    pub fn format(&self, host: &str) {
        let joins = if self.settings(host).contains_key(VOTERS) {
            ""
        } else {
            "--no-initial-controllers"
        };
        self.run(
            host,
            &format!("kraftd storage format -t {CLUSTER_ID} -c FILE --ignore-formatted {joins}"),
        );
    }

    pub fn stop(&self, host: &str, signal: &str) {
        self.run(
            host,
            &format!(
                "SIGNAL={signal} kraftd stop --java-too --wait {}",
                TIMEOUT.as_secs()
            ),
        );
    }

    fn start(&self, hosts: &[&str]) {
        match self.is_adopted {
            true => drop(self.site.cluster("start")),
            false => self.site.start_java(hosts),
        }
    }

    #[track_caller]
    pub fn run(&self, host: &str, line: &str) -> String {
        self.try_run(host, line)
            .unwrap_or_else(|said| panic!("`{line}` on {host}: {said}"))
    }

    /// Runs a command as the manual and the messages write it, and returns its output.
    pub fn try_run(&self, host: &str, line: &str) -> Result<String, String> {
        let (programs, line) = (
            KRAFTD.trim_end_matches("/kraftd"),
            line.replace("FILE", FILE),
        );
        let output = self
            .site
            .hosts
            .typed(host, &format!("PATH={programs}:$PATH; exec 2>&1; {line}"));
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            Ok(said)
        } else {
            Err(said)
        }
    }

    pub fn file(&self, host: &str) -> PathBuf {
        self.site
            .hosts
            .opt(host)
            .join(FILE.trim_start_matches("/opt/"))
    }

    pub fn settings(&self, host: &str) -> BTreeMap<String, String> {
        properties::parse(&fs::read_to_string(self.file(host)).expect("reads")).expect("parses")
    }

    pub fn set(&self, host: &str, key: &str, value: Option<String>) {
        let mut settings = self.settings(host);
        settings.remove(key);
        settings.extend(value.map(|value| (key.to_owned(), value)));
        let lines = settings
            .iter()
            .map(|(key, value)| format!("{key}={value}\n"));
        fs::write(self.file(host), String::from_iter(lines)).expect("writes");
    }
}
