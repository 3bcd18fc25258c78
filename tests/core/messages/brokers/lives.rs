//! What happens to brokers: they start, stop, crash and lose the controllers.

use std::collections::BTreeMap;

use kraftd::protocol::NodeId;

use super::{Cluster, Connection, Late, Port};

impl Cluster {
    pub fn heartbeat(&mut self, id: i32, flag: &str) -> String {
        let broker = &self.brokers[&id];
        if !broker.is_running || broker.is_cut_off() {
            return String::new();
        }
        let offline = broker.failed_disk;
        let offline = offline.map_or(String::new(), |disk| format!("offline={id}{disk}"));
        let applied = broker.late.as_ref().map(|late| late.applied);
        let applied = applied.map_or(String::new(), |offset| format!("offset={offset}"));
        self.note_heartbeat(id, flag == "want-shutdown");
        let broker = self.broker(id);
        broker.listed.append(&mut broker.refused_reports);
        self.play(&format!("heartbeat {id} {flag} {offline} {applied}"))
    }

    /// Time passes while all brokers send heartbeats that can.
    pub fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds.div_ceil(2) {
            for id in self.running() {
                self.heartbeat(id, "");
            }
            self.advance(2_000);
        }
    }

    pub fn start(&mut self, id: i32) {
        let is_registered = self.world.state().brokers.contains(NodeId(id));
        let broker = self.broker(id);
        if broker.is_running {
            return;
        }
        broker.failed_disk = None;
        broker.known.clear();
        broker.first_steps.clear();
        // Only a registration shows that the stop was that of the last process.
        let is_orderly = broker.proves_orderly_stop() && is_registered;
        for replica in broker.replicas.values_mut() {
            replica.is_uncertain |= !is_orderly;
        }
        broker.is_recovering = !is_orderly;
        let how = match broker.reports_orderly_stop() {
            true if broker.is_old_copy => "old-copy",
            true => "clean",
            false => "",
        };
        let disks: Vec<String> = broker
            .disks
            .iter()
            .map(|disk| format!("{id}{disk}"))
            .collect();
        let rack = self.setup.rack_option(id);
        let register = format!("register {id} dirs={}{rack} {how}", disks.join(","));
        // If the host was down, the controller learns only now that the old process has ended.
        if is_registered {
            self.refuse(id, Connection::Closed);
            // The first attempt to register may be slow. Only setups with probes tell the controller of connections.
            if self.setup.has_probes {
                self.report_unregistered(id);
            }
        }
        for _ in 0..8 {
            let before = self.world.state().clone();
            if self.play(&register).starts_with("epoch") {
                self.check_orderly_stop_is_believed(id, &before);
                self.broker(id).marked_disks.clear();
                self.broker(id).is_old_copy = false;
                self.broker(id).is_running = true;
                self.connect(id);
                self.heartbeat(id, "");
                return;
            }
            self.report_unregistered(id);
            self.wait(2);
        }
        panic!("broker {id} cannot register\n{}", self.script);
    }

    pub fn kill(&mut self, id: i32) {
        if self.broker(id).is_running {
            self.note(&format!("{id} is killed"));
            let is_reachable = !self.broker(id).is_cut_off();
            self.end_process(id);
            if is_reachable {
                self.refuse(id, Connection::Closed);
            }
        }
    }

    fn end_process(&mut self, id: i32) {
        let broker = self.broker(id);
        broker.is_running = false;
        broker.old_metadata = None;
        broker.late = None;
    }

    /// A broker ends without having written its newest messages to the disk.
    pub fn cut_power(&mut self, id: i32, lost: usize) {
        if !self.broker(id).is_running {
            return;
        }
        self.end_process(id);
        self.set_port(id, Port::Silent);
        self.note(&format!(
            "{id} has lost power, and its last {lost} messages"
        ));
        self.broker(id).lose_messages(lost);
    }

    pub fn stop(&mut self, id: i32) {
        if !self.broker(id).is_running || self.broker(id).is_cut_off() {
            return;
        }
        for _ in 0..8 {
            if self
                .heartbeat(id, "want-shutdown")
                .contains("should shut down")
            {
                let broker = self.broker(id);
                broker.is_running = false;
                // After its restart, it reads all metadata.
                broker.late = None;
                broker.marked_disks = broker.disks.clone();
                broker
                    .marked_disks
                    .retain(|disk| Some(*disk) != broker.failed_disk);
                self.set_port(id, Port::Refuses);
                return;
            }
            // The others must know the new leaders.
            self.read_on();
            for other in self.running().into_iter().filter(|other| *other != id) {
                self.heartbeat(other, "");
            }
            self.advance(2_000);
        }
        panic!("broker {id} is not allowed to stop\n{}", self.script);
    }

    pub fn cut_off(&mut self, id: i32) {
        if self.broker(id).reads_metadata() {
            self.note(&format!("{id} is cut off from the controllers"));
            self.broker(id).old_metadata = Some(self.world.state().clone());
            self.set_port(id, Port::Silent);
        }
    }

    /// From now on a broker reads no metadata, but its requests reach the controller.
    pub fn fall_behind(&mut self, id: i32) {
        if !self.broker(id).reads_metadata() {
            return;
        }
        self.note(&format!("{id} reads no metadata for a while"));
        let late = Late {
            state: self.world.state().clone(),
            applied: self.world.state_end().plus(-1),
            answered: BTreeMap::new(),
        };
        self.broker(id).late = Some(late);
    }

    pub fn reconnect(&mut self) {
        self.note("all reach the controllers again, and have read the metadata");
        self.read_on();
        for id in self.running() {
            if let Some(old) = self.broker(id).old_metadata.take() {
                self.connect(id);
                self.catch_up(id, old, &BTreeMap::new());
            }
        }
        for id in self.running() {
            self.heartbeat(id, "");
        }
    }
}
