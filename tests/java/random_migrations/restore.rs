//! All nodes crash and lose their metadata. The operator runs the commands that `kraftd recover` prints.

use std::fs;

use super::operator::{METADATA_DISK, Operator};
use crate::{hosts::TIMEOUT, java_hosts::DATA, process::wait_for};

const START: &str = "kafka-server-start.sh -daemon FILE";

/// What the operator has besides the backup.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Evidence {
    None,
    /// The brokers' metadata logs.
    Logs,
    Listings,
}

impl Operator {
    /// The nodes return in the order of `hosts`.
    pub fn lose_and_restore(&mut self, evidence: Evidence, hosts: [&str; 3]) {
        hosts.iter().for_each(|host| self.stop(host, "KILL"));
        let mut command = format!("kraftd recover FILE {}", self.shared("backup").display());
        for host in hosts {
            if evidence == Evidence::Logs {
                command += &self.copy_log(host);
            }
            self.run(
                host,
                &format!("rm -rf {METADATA_DISK} {DATA}/__cluster_metadata-*"),
            );
            if evidence == Evidence::Listings {
                let listing = self.shared(&format!("{host}.json")).display().to_string();
                self.run(
                    host,
                    &format!("kraftd storage list-partitions -c FILE > {listing}"),
                );
                command += &format!(" --partitions {listing}");
            }
        }
        let (first, mut others) = (hosts[0], &hosts[1..]);
        self.format(first);
        for line in ["kraftd server --check FILE", "kraftd adopt FILE"] {
            let refusal = self
                .try_run(first, line)
                .expect_err("an empty log beside partitions");
            assert!(refusal.contains("kraftd recover"), "{line}: {refusal}");
        }
        let mut report = self.run(first, &command);
        if report.contains("Set controller.quorum.voters") {
            println!("  advised to list the voters again");
            self.list_voters(true);
            report = self.run(first, &command);
        }
        assert_eq!(
            report.contains("WARNING"),
            evidence == Evidence::None,
            "{report}"
        );
        let steps = self.run(first, report.lines().last().expect("a command"));
        fs::write(self.shared("recover.out"), report + &steps).expect("writes");

        if let [copy, rest @ ..] = &commands_after(&steps, "On this host:")[..] {
            let copied = self.shared("recovered").display().to_string();
            let local = |line: &str| {
                line.replace("scp ", "cp ")
                    .replace("HOST:", "")
                    .replace("/tmp/recovered", &copied)
            };
            self.run(first, &format!("rm -rf {copied}; {}", local(copy)));
            self.run(others[0], &local(&rest.join(" && ")));
            self.run(others[0], START);
            others = &others[1..];
        }
        self.run(first, START);
        for host in others {
            wait_for("a leader", TIMEOUT, || {
                self.try_run(first, "kraftd status FILE")
            });
            self.run(
                host,
                &commands_after(&steps, "On each other node").join(" && "),
            );
            self.run(host, START);
        }
        self.is_adopted = true;
    }

    /// Copies the metadata log of a host's broker, and returns the argument that names it.
    fn copy_log(&self, host: &str) -> String {
        let copy = self.shared(&format!("log-of-{host}")).display().to_string();
        let dir = self
            .settings(host)
            .remove("metadata.log.dir")
            .unwrap_or(DATA.to_owned());
        let below = if self.is_adopted {
            "__cluster_metadata-*/broker"
        } else {
            ""
        };
        self.run(
            host,
            &format!("rm -rf {copy}; mkdir {copy}; cd {dir}/{below} && cp -r __cluster_metadata-0 meta.properties {copy}"),
        );
        format!(" {copy}")
    }
}

/// Returns the commands of the numbered step with these words.
fn commands_after<'a>(steps: &'a str, words: &str) -> Vec<&'a str> {
    let step = steps
        .lines()
        .skip_while(|line| !line.contains(words))
        .skip(1);
    step.take_while(|line| line.starts_with(' '))
        .filter_map(|line| line.strip_prefix("     "))
        .collect()
}
