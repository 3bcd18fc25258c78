//! Carries out the procedures of the manual. The order of the steps and their commands come from its pages.

use std::fs;

use kraftd::status::Code;
use testing::{
    cluster::shared_turn,
    kafka::RELEASE,
    needs,
    process::{free_port, wait_for},
};

use super::{
    manual::{self, BACKUPS, Instruction, RUNNING, TROUBLESHOOTING},
    setup::Setup,
    stage::{Quorum, Stage, TIMEOUT},
};
use crate::{
    java_hosts::{FILE, JavaHosts, KRAFTD},
    tutorial::HOSTS,
};

#[test]
fn controllers_are_restarted_one_at_a_time() {
    for quorum in [Quorum::Static, Quorum::Dynamic] {
        let mut stage = Stage::controllers(quorum);
        stage.restart_one_at_a_time(stage.controller_ids());
        stage.heal(&[]);
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn nodes_with_both_roles_are_restarted_one_at_a_time() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let site = JavaHosts::start(RELEASE, &HOSTS, "");
    site.visit(&["java"]);
    site.cluster("adopt");
    let steps = manual::procedure(RUNNING, "Rolling restart");
    let wait = steps
        .iter()
        .find(|it| it.title == "Wait until it has caught up")
        .expect("a step");
    let wait = wait.commands[0]
        .replace("kraftd", KRAFTD)
        .replace("FILE", FILE);
    for host in HOSTS {
        let start = KRAFTD.replace("bin/kraftd", "bin/kafka-server-start.sh");
        site.hosts.ssh(
            host,
            &format!("{KRAFTD} stop {FILE} --wait && {start} -daemon {FILE}"),
        );
        let report = site.hosts.ssh(host, &wait);
        assert!(
            report.contains(" 0 under-replicated") && !report.contains("\n! "),
            "{report}"
        );
    }
    site.visit(&["java", "kraftd"]);
}

#[test]
fn a_backup_of_a_dynamic_quorum_is_restored() {
    restore_a_backup(Quorum::Dynamic);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_backup_of_a_static_quorum_is_restored() {
    restore_a_backup(Quorum::Static);
}

fn restore_a_backup(quorum: Quorum) {
    let mut stage = Stage::running(&Stage::settings(quorum, 3, 2));
    stage.fill("older", "101:102,102:101");
    let backups = stage.cluster.folder().join("backups");
    fs::create_dir(&backups).expect("creates");
    let backups = backups.display().to_string();
    for command in manual::commands(&manual::section(BACKUPS, "Take a backup")) {
        stage.type_in(1, &command, &[("/backups", &backups)]);
    }
    stage.produce("older");
    stage.fill("newer", "102:101");
    stage
        .controller_ids()
        .into_iter()
        .for_each(|id| stage.lose(id));
    stage.restore(&format!("{backups}/*"));
    stage.heal(&[]);
}

impl Stage {
    /// Carries out the procedure that a step of a remedy names.
    pub fn follow_manual(&mut self, action: &str, nodes: &[i32]) {
        let heading = action.split('"').nth(1).expect("a heading");
        let first = action
            .split_once("from step ")
            .map_or(1, |(_, rest)| rest[..1].parse().expect("a number"));
        match heading {
            "Replace a disk" => nodes.iter().for_each(|id| self.replace_disk(*id, first)),
            "Replace a host" => nodes.iter().for_each(|id| self.replace_host(*id)),
            "Recover a lost majority" => self.recover(),
            "Bring back a disk of a broker" => {
                nodes.iter().for_each(|id| self.bring_back_disk(*id))
            }
            // The first paragraph of that procedure says so.
            "Give a broker an empty disk" if self.setup == Setup::BothRoles => nodes
                .iter()
                .for_each(|id| self.replace_disk(self.file_id(*id), 1)),
            "Give a broker an empty disk" => nodes.iter().for_each(|id| self.give_empty_disk(*id)),
            "Elect another replica" => {
                let (before, _) = action.split_once(" for LOST").expect("the lost brokers");
                let (_, lost) = before.rsplit_once(' ').expect("their ids");
                let (_, partitions) = action.split_once("copy of ").expect("partitions");
                let partitions = partitions.split([',', ' ']).filter(|it| it.contains('-'));
                partitions.for_each(|it| self.elect_newest(it.trim_end_matches('.'), lost));
            }
            _ => panic!("the operator does not know {heading}"),
        }
    }

    /// Runs a command of the manual with these values for its placeholders, and returns its output.
    #[track_caller]
    fn type_in(&mut self, host: i32, command: &str, values: &[(&str, &str)]) -> String {
        // Tests that run at the same time must not share /tmp.
        let own = format!("{}/", self.cluster.folder().display());
        let line = self.fill_in(host, &command.replace("/tmp/", &own));
        let line = line.split(' ').map(|word| {
            values
                .iter()
                .fold(word.to_owned(), |word, it| with_value(&word, *it))
        });
        let line = Vec::from_iter(line).join(" ");
        println!("{host}$ {line}");
        self.run(host, &line)
    }

    #[track_caller]
    fn type_all(&mut self, host: i32, step: &Instruction, values: &[(&str, &str)]) -> String {
        assert!(!step.commands.is_empty(), "{} has no command", step.title);
        step.commands
            .iter()
            .map(|it| self.type_in(host, it, values))
            .collect()
    }

    fn restart_one_at_a_time(&mut self, mut ids: Vec<i32>) {
        let steps = manual::procedure(RUNNING, "Rolling restart");
        let (mut at, mut node) = (0, ids[0]);
        while let Some(step) = steps.get(at) {
            at += 1;
            match step.title.as_str() {
                "Find the leader" => {
                    let report = self.type_all(node, step, &[]);
                    ids.sort_by_key(|id| report.contains(&format!("the leader is {id},")));
                }
                "Restart one controller" => {
                    node = ids.remove(0);
                    self.restart(&[node]);
                }
                "Wait until it has caught up" => drop(self.type_all(node, step, &[])),
                "Repeat" if ids.is_empty() => {}
                "Repeat" => at = 1,
                _ => unknown(step),
            }
        }
    }

    fn replace_disk(&mut self, id: i32, first_step: usize) {
        for step in &manual::procedure(TROUBLESHOOTING, "Replace a disk")[first_step - 1..] {
            match step.title.as_str() {
                "Check the other voters" => {
                    for other in self.controller_ids().into_iter().filter(|it| *it != id) {
                        self.type_all(other, step, &[]);
                    }
                }
                "Stop the node" => self.stop(&[id]),
                "Mount the empty disk" => self.mount_empty_disks(id),
                "Format it" | "Wait until it has caught up" => drop(self.type_all(id, step, &[])),
                "Start the node" => self.start(&[id]),
                "Make it a voter again" if self.quorum == Quorum::Static => {}
                "Make it a voter again" => {
                    let view = (id, self.fill_in(id, &step.commands[0]));
                    let codes = [Code::NewDirectory.name(), Code::NotAVoter.name()];
                    let finding = wait_for("the steps that make it a voter", TIMEOUT, || {
                        let mut found = self.findings(&view)?;
                        let at = found.iter().position(|it| codes.contains(&&*it.code));
                        at.map(|at| found.remove(at)).ok_or(format!("{found:#?}"))
                    });
                    self.view = view;
                    finding.steps.iter().for_each(|it| self.take(it));
                }
                _ => unknown(step),
            }
        }
    }

    /// A test cannot change what a name resolves to, so the new host has another address.
    fn replace_host(&mut self, id: i32) {
        let old = self.node(id).endpoint();
        for step in &manual::procedure(TROUBLESHOOTING, "Replace a host") {
            match step.title.as_str() {
                "Make sure that the old machine cannot come back" => self.lose(id),
                "Install kraftd on the new machine" => self.node_mut(id).port = free_port(),
                "Give it an address" => self.edit(id, &old, &self.node(id).endpoint()),
                "Replace its disk" => self.replace_disk(id, 1),
                "Update the other files" => {
                    let others =
                        |ids: Vec<i32>| Vec::from_iter(ids.into_iter().filter(|it| *it != id));
                    others(self.ids())
                        .iter()
                        .for_each(|it| self.edit(*it, &old, &self.node(id).endpoint()));
                    if self.quorum == Quorum::Static {
                        self.restart_one_at_a_time(others(self.controller_ids()));
                        self.broker_ids().iter().for_each(|it| self.restart(&[*it]));
                    }
                }
                _ => unknown(step),
            }
        }
    }

    fn recover(&mut self) {
        let (controllers, mut said) = (self.controller_ids(), String::new());
        let host = controllers[controllers.len() - 1];
        for step in &manual::procedure(TROUBLESHOOTING, "Recover a lost majority") {
            match step.title.as_str() {
                "Look for disks that still work" => self.start(&controllers),
                "Stop all controllers" => self.stop(&controllers),
                "Choose the controller" => {
                    controllers.iter().for_each(|id| _ = self.lost.remove(id));
                    self.type_all(host, step, &[]);
                }
                "Collect the remaining logs" => {
                    for id in self.ids() {
                        if id != host && self.node(id).metadata_folder().exists() {
                            let (id, dir) =
                                (id.to_string(), self.node(id).data().display().to_string());
                            self.type_all(host, step, &[("ID", &id), ("DIR", &dir)]);
                        }
                    }
                }
                "Compare the logs" => said = self.type_all(host, step, &[]),
                "Recover" => said = self.run(host, said.lines().last().expect("a command")),
                "Restore the other controllers" => self.restore_controllers(host, &said),
                // `kraftd status` names the brokers that are refused.
                "Check the running brokers" => {}
                "Do the same before you start a broker that was down" => {
                    for id in self.broker_ids() {
                        if !self.is_running(id) {
                            self.move_away(id, "data/__cluster_metadata-0");
                        }
                    }
                }
                _ => unknown(step),
            }
        }
    }

    /// Follows what `kraftd recover` has `said` about the controllers.
    fn restore_controllers(&mut self, host: i32, said: &str) {
        let mut with_log = vec![host];
        let mut others = Vec::from_iter(self.controller_ids().into_iter().filter(|id| *id != host));
        for item in manual::numbered(said) {
            let commands = Vec::from_iter(item.lines().filter_map(|it| it.strip_prefix("     ")));
            if item.starts_with("Before you start any controller, copy this log to 1 more") {
                let (copy, other) = (
                    commands[0].replace("HOST:/tmp/", "HOST:../"),
                    others.remove(0),
                );
                self.run(host, &copy);
                commands[1..]
                    .iter()
                    .for_each(|it| drop(self.type_in(other, it, &[])));
                with_log.push(other);
            } else if item.starts_with("Start ") {
                self.start(&with_log);
                self.leader();
            } else {
                assert!(item.contains("move its old log directory away"), "{said}");
                for &id in &others {
                    self.keep_only_broker_folders(id);
                    for line in item.lines().skip(1) {
                        match line.strip_prefix("     ") {
                            Some(command) => drop(self.type_in(id, command, &[])),
                            None if line.to_lowercase().contains("start it") => self.start(&[id]),
                            None => panic!("an unknown step: {line}"),
                        }
                    }
                }
            }
        }
    }

    /// Moves the directories of a controller away, except for the messages of a node with both roles.
    fn keep_only_broker_folders(&self, id: i32) {
        for name in ["data", "second"] {
            let (away, disk) = (self.move_away(id, name).join("broker"), self.disk(id, name));
            if away.exists() {
                fs::create_dir(&disk).expect("creates");
                fs::rename(away, disk.join("broker")).expect("moves");
            }
        }
    }

    fn restore(&mut self, backup: &str) {
        for step in &manual::procedure(BACKUPS, "Restore a backup") {
            match step.title.as_str() {
                "Stop all nodes" => {
                    self.stop(&self.ids());
                    self.ids()
                        .iter()
                        .for_each(|id| drop(self.move_away(*id, "data/__cluster_metadata-0")));
                }
                "Format new disks" => {
                    for id in std::mem::take(&mut self.lost) {
                        self.type_all(id, step, &[]);
                    }
                }
                "List the partitions" => {
                    for id in self.broker_ids() {
                        self.type_all(id, step, &[("ID", &id.to_string())]);
                    }
                }
                "Recover" => {
                    let report = self.type_all(1, step, &[("BACKUP", backup)]);
                    let said = self.run(1, report.lines().last().expect("a command"));
                    self.restore_controllers(1, &said);
                }
                "Start the brokers" => self.start(&self.broker_ids()),
                "Repeat the later changes" => {}
                _ => unknown(step),
            }
        }
    }

    fn bring_back_disk(&mut self, id: i32) {
        for step in &manual::procedure(TROUBLESHOOTING, "Bring back a disk of a broker") {
            match step.title.as_str() {
                "Stop the broker" => self.stop(&[id]),
                "Mount the disk" => assert!(self.repair(&step.title), "there is no disk to mount"),
                "Keep one copy of each partition" => {
                    for partition in
                        Vec::from_iter(self.messages.keys().map(|topic| format!("{topic}-0")))
                    {
                        let copies = ["data", "second"].map(|disk| format!("{disk}/{partition}"));
                        if copies.iter().all(|it| self.disk(id, it).exists()) {
                            let size =
                                |copy: &&String| self.run(id, &format!("cat {copy}/*.log")).len();
                            self.move_away(id, copies.iter().min_by_key(size).expect("two copies"));
                        }
                    }
                }
                "Start the broker" => self.start(&[id]),
                _ => unknown(step),
            }
        }
    }

    fn give_empty_disk(&mut self, id: i32) {
        for step in &manual::procedure(TROUBLESHOOTING, "Give a broker an empty disk") {
            match step.title.as_str() {
                "Stop the broker" => self.stop(&[id]),
                "Mount the empty disk" => {
                    self.lost.remove(&id);
                    self.repair(&step.title);
                }
                "Format it" => drop(self.type_all(id, step, &[])),
                "Start the broker" => self.start(&[id]),
                _ => unknown(step),
            }
        }
    }

    fn elect_newest(&mut self, partition: &str, lost: &str) {
        let (topic, index) = partition.rsplit_once('-').expect("a partition");
        let mut copies = Vec::new();
        for step in &manual::procedure(TROUBLESHOOTING, "Elect another replica") {
            match step.title.as_str() {
                "Compare the copies" => {
                    for id in self.running_among(self.broker_ids()) {
                        let table = self.type_all(id, step, &[]);
                        let row = table
                            .lines()
                            .find_map(|it| it.strip_prefix(&format!("{partition} ")));
                        let end = |row: &str| {
                            Vec::from_iter(
                                row.split_whitespace()
                                    .map(|it| it.parse::<i64>().expect("a number")),
                            )
                        };
                        copies.extend(row.map(|row| (end(row), id)));
                    }
                }
                "Elect the newest copy" => {
                    let newest = copies.iter().max().expect("a copy").1.to_string();
                    self.type_all(
                        1,
                        step,
                        &[
                            ("LOST", lost),
                            ("NEWEST", &newest),
                            ("TOPIC", topic),
                            ("PARTITION", index),
                        ],
                    );
                }
                _ => unknown(step),
            }
        }
    }
}

/// Replaces a placeholder in a word, unless it is part of a longer name.
fn with_value(word: &str, (placeholder, value): (&str, &str)) -> String {
    let is_letter = |it: char| it.is_ascii_alphanumeric();
    word.match_indices(placeholder)
        .map(|(at, _)| (&word[..at], &word[at + placeholder.len()..]))
        .find(|(before, after)| !before.ends_with(is_letter) && !after.starts_with(is_letter))
        .map_or(word.to_owned(), |(before, after)| {
            format!("{before}{value}{after}")
        })
}

#[test]
fn the_random_name_of_a_folder_hides_no_placeholder() {
    let filled = with_value("/tmp/test-6tIDsN/logs/ID", ("ID", "2"));
    assert_eq!(filled, "/tmp/test-6tIDsN/logs/2");
}

fn unknown(step: &Instruction) -> ! {
    panic!(
        "the manual has a step that the operator does not know: {}",
        step.title
    )
}
