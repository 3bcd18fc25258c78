//! The commands of golden scripts for what the controller's sockets show of brokers. Broker 1 listens on port 9101.

use kraftd::{
    client::quorum,
    metadata::brokers::{detection, listeners::ProbeResult, processes::ConnectionEvent},
    protocol::{NodeId, api::Response},
};

use crate::{
    metadata_world::{CONTROLLER, World},
    script::Command,
};

const FIRST_PORT: u16 = 9100;

impl World {
    /// `connect 1 2 [fetch] [from-here] [listens-here]`: each broker opens a connection for heartbeats, or for fetches.
    /// The other flags say that the connection, or a listener, has an address of the controller's host.
    pub(crate) fn connect(&mut self, command: &mut Command) -> Result<String, String> {
        let event = match command.flag("fetch") {
            true => ConnectionEvent::Fetches,
            false => ConnectionEvent::Heartbeats,
        };
        let addresses = [
            ("from-here", ConnectionEvent::ComesFromThisHost),
            ("listens-here", ConnectionEvent::ListensOnThisHost),
        ];
        let addresses = addresses.map(|(flag, it)| command.flag(flag).then_some(it));
        let ids = command.words()?;
        for shown in addresses.into_iter().flatten() {
            self.report(&ids, shown)?;
        }
        self.report(&ids, event)
    }

    /// `disconnect 1 2 [here]`: each broker closes one connection. With `here`, the controller does.
    pub(crate) fn disconnect(&mut self, command: &mut Command) -> Result<String, String> {
        let event = match command.flag("here") {
            true => ConnectionEvent::ClosedHere,
            false => ConnectionEvent::ClosedByPeer,
        };
        self.report(&command.words()?, event)
    }

    /// `listen 9101 9102 [refuse|mute|close]`: these ports answer probes from now on, refuse them, accept and say
    /// nothing, or accept and close.
    pub(crate) fn listen(&mut self, command: &mut Command) -> Result<String, String> {
        let (refuses, is_mute) = (command.flag("refuse"), command.flag("mute"));
        let closes = command.flag("close");
        for port in command.words::<u16>()? {
            let result = match () {
                () if refuses => ProbeResult::Refused,
                () if closes => ProbeResult::Closed,
                () if is_mute => ProbeResult::Nothing,
                () => ProbeResult::Answered(([127, 0, 0, 1], port).into()),
            };
            self.quorum.ports.insert(port, result);
        }
        Ok(String::new())
    }

    /// `kill 1 2`: the port of each broker refuses from now on, and its one connection closes. Then 10 ms pass.
    pub(crate) fn kill(&mut self, command: &mut Command) -> Result<String, String> {
        let ids: Vec<i32> = command.words()?;
        let refusing = ids
            .iter()
            .map(|id| (FIRST_PORT + *id as u16, ProbeResult::Refused));
        self.quorum.ports.extend(refusing);
        self.report(&ids, ConnectionEvent::ClosedByPeer)?;
        self.quorum.run_for(10);
        Ok(String::new())
    }

    /// `fetch 1 2`: each broker fetches at the end of the metadata log.
    pub(crate) fn fetch(&mut self, command: &mut Command) -> Result<String, String> {
        for id in command.words()? {
            self.broker(id)?.fetch(&mut self.quorum);
        }
        Ok(String::new())
    }

    /// Returns whether the controller would fence each broker at once after a crash, as commands learn it.
    pub(crate) fn crash_detection(&mut self) -> String {
        let Response::DescribeQuorum(response) = self
            .quorum
            .call(quorum::VERSION, quorum::describe_request())
        else {
            panic!("no response to DescribeQuorum");
        };
        let detections = detection::read(&response.topics[0].partitions[0]).into_iter();
        detections
            .map(|(id, it)| format!("{id}: {}\n", it.name()))
            .collect()
    }

    /// `pause-controller 3000`: this many milliseconds pass in which the controller does nothing.
    pub(crate) fn pause_controller(&mut self, command: &mut Command) -> Result<String, String> {
        self.quorum
            .set_time(self.quorum.now.time.plus_ms(command.word()?));
        Ok(String::new())
    }

    /// Returns what the metrics count of fencings.
    pub(crate) fn fencings(&self) -> String {
        let measured = self
            .quorum
            .node(NodeId(CONTROLLER))
            .measurements(self.quorum.now);
        let counts = measured.fencings.iter().filter(|(_, count)| *count > 0);
        let counts: String = counts
            .map(|(cause, count)| format!("{cause:?}={count} "))
            .collect();
        format!("{counts}mistaken={}\n", measured.mistaken_fencings)
    }

    fn report(&mut self, ids: &[i32], event: ConnectionEvent) -> Result<String, String> {
        for id in ids {
            let broker = self.broker(*id)?;
            self.quorum.give(NodeId(CONTROLLER), |controller, now| {
                controller.on_broker_connection(now, (broker.id, broker.epoch), event);
            });
        }
        Ok(String::new())
    }
}
