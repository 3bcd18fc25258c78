//! The first voters of a quorum that keeps them in the log (KIP-853), as `--standalone` or `--initial-controllers` name
//! them. The form and the errors are Kafka's (`DynamicVoters`, `DynamicVoter`).

use std::collections::BTreeMap;

use kraftd_node::{config::Identity, console::complain};
use kraftd_protocol::{
    NodeId, Uuid,
    control_records::{self, ControlRecord, LeaderChangeMessage, LeaderChangeVoter},
    hosts::{Spread, host_port, is_local},
};
use kraftd_raft::{Endpoint, KRAFT_VERSIONS, Voter, VoterSet};

use crate::failure::{Outcome, fail};

pub struct FirstVoters(VoterSet);

impl FirstVoters {
    /// Returns a quorum of this controller alone.
    pub fn standalone(identity: &Identity, directory_id: Uuid) -> Outcome<FirstVoters> {
        if !identity.is_controller {
            return fail!("You can only use --standalone on a controller.");
        }
        FirstVoters::alone(identity, directory_id, &[])
    }

    /// Returns a quorum of this controller alone, which replaces the voters `before` in a recovered log.
    pub fn recovered(
        identity: &Identity,
        directory_id: Uuid,
        before: &[control_records::Voter],
    ) -> Outcome<FirstVoters> {
        let voters = FirstVoters::alone(identity, directory_id, before)?;
        voters.check_addresses(identity)?;
        Ok(voters)
    }

    fn alone(
        identity: &Identity,
        directory_id: Uuid,
        before: &[control_records::Voter],
    ) -> Outcome<FirstVoters> {
        let own = identity
            .voter_endpoint(before)
            .map_err(|problem| problem.to_string())?;
        let voter = voter(&own.name, &own.host, own.port, directory_id);
        Ok(FirstVoters(VoterSet::of([(identity.node_id, voter)])))
    }

    /// Parses `id@host:port:directory,...`.
    pub fn parse(text: &str, identity: &Identity) -> Outcome<FirstVoters> {
        let names = identity.values.list("controller.listener.names");
        let names = names.map_err(|problem| problem.to_string())?;
        let listener_name = names.first().cloned().unwrap_or_default().to_uppercase();
        let mut voters = BTreeMap::new();
        for item in text.trim().split(',').filter(|item| !item.is_empty()) {
            let (id, voter) = parse_one(item.trim(), &listener_name)?;
            if voters.insert(id, voter).is_some() {
                return fail!("Node id {id} was specified more than once.");
            }
        }
        if voters.is_empty() {
            fail!("No voters given.")
        } else {
            Ok(FirstVoters(VoterSet::of(voters)))
        }
    }

    /// Refuses a voter with a local host, such as `localhost`, in a quorum on several machines. Prints a warning if the
    /// other nodes may all run on the same machine.
    pub fn check_addresses(&self, identity: &Identity) -> Outcome {
        let voters = self.0.to_record().voters;
        let Some(problem) = local_address(identity, &voters) else {
            return Ok(());
        };
        match identity.spread(&voters) {
            Spread::Local => {}
            Spread::OneMachine => complain!("hint: {problem}"),
            Spread::SeveralMachines => {
                return fail!("The quorum runs on several machines, but {problem}");
            }
        }
        Ok(())
    }

    /// Returns the directory id of a node, if it is one of the voters.
    pub fn directory_id(&self, id: NodeId) -> Option<Uuid> {
        self.0.get(id).map(|voter| voter.directory_id)
    }

    pub fn records(&self) -> Vec<ControlRecord> {
        self.0.records(1).into()
    }

    /// Returns the records with which the only voter begins an epoch in an existing log.
    pub(crate) fn with_leader(&self, id: NodeId) -> Vec<ControlRecord> {
        let voter = LeaderChangeVoter {
            voter_id: id,
            ..Default::default()
        };
        let leader = ControlRecord::LeaderChange(LeaderChangeMessage {
            leader_id: id,
            voters: vec![voter.clone()],
            granting_voters: vec![voter],
            ..Default::default()
        });
        [vec![leader], self.records()].concat()
    }
}

/// Describes the first voter that would have a local host, if there is one.
fn local_address(identity: &Identity, voters: &[control_records::Voter]) -> Option<String> {
    // When this node starts, the address in its file replaces the one in the list.
    let own = identity.voter_endpoint(voters).ok();
    let own = own.filter(|_| voters.iter().any(|it| it.voter_id == identity.node_id));
    let own = own.iter().map(|own| {
        (
            identity.node_id,
            &own.host,
            own.port,
            "advertised.listeners",
        )
    });
    let listed = voters.iter().flat_map(|voter| {
        let keys = "--initial-controllers and in the advertised.listeners of that controller";
        voter
            .endpoints
            .iter()
            .map(move |it| (voter.voter_id, &it.host, it.port, keys))
    });
    let (id, host, port, keys) = own.chain(listed).find(|(_, host, ..)| is_local(host))?;
    Some(format!(
        "voter {id} would have the address {}, which other machines cannot reach. Set a host that they can reach in \
         {keys}.",
        host_port(host, port)
    ))
}

fn voter(listener_name: &str, host: &str, port: u16, directory_id: Uuid) -> Voter {
    Voter {
        directory_id,
        endpoints: vec![Endpoint {
            listener_name: listener_name.to_owned(),
            host: host.to_owned(),
            port,
        }],
        kraft_versions: KRAFT_VERSIONS,
    }
}

fn parse_one(item: &str, listener_name: &str) -> Outcome<(NodeId, Voter)> {
    let (id, rest) = item
        .split_once('@')
        .ok_or("No @ found in dynamic voter string.")?;
    if id.is_empty() {
        return fail!("Invalid @ at beginning of dynamic voter string.");
    }
    let id: i32 = id
        .parse()
        .map_err(|_| "Failed to parse node id in dynamic voter string.")?;
    if id < 0 {
        return fail!("Invalid negative node id {id} in dynamic voter string.");
    }
    if rest.is_empty() {
        return fail!("No hostname found after node id.");
    }
    let (host, rest) = match rest.strip_prefix('[') {
        Some(rest) => rest
            .split_once(']')
            .ok_or("Hostname began with left bracket, but no right bracket was found.")?,
        None => {
            let colon = rest
                .find(':')
                .ok_or("No colon following hostname could be found.")?;
            rest.split_at(colon)
        }
    };
    let rest = rest
        .strip_prefix(':')
        .ok_or("Port section must start with a colon.")?;
    let (port, directory_id) = rest
        .split_once(':')
        .ok_or("No colon following port could be found.")?;
    let port: i32 = port
        .parse()
        .map_err(|_| "Failed to parse port in dynamic voter string.")?;
    let port =
        u16::try_from(port).map_err(|_| format!("Invalid port {port} in dynamic voter string."))?;
    let directory_id = directory_id
        .parse()
        .map_err(|_| "Failed to parse directory ID in dynamic voter string.")?;
    Ok((NodeId(id), voter(listener_name, host, port, directory_id)))
}
