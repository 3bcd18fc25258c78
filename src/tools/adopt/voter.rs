//! Replaces the voter of a stopped node by one with its other id, if the voters are in the log. With static voters,
//! these functions do nothing.

use std::{
    fs::File,
    path::PathBuf,
    process::{Child, Stdio},
};

use kraftd_node::{
    client::connection::Connector,
    config::{Environment, SHARED_OPTIONS, listeners::host_port},
    console::say,
    log::{
        adopted::{Handover, Stage},
        lost_majority::{self, NewQuorum, Survivor},
    },
};
use kraftd_protocol::{
    Epoch, NodeId, ReplicaKey, control_records,
    messages::{
        add_raft_voter::{AddRaftVoterRequest, Listener},
        remove_raft_voter::RemoveRaftVoterRequest,
    },
};

use super::node::StoppedNode;
use crate::{
    failure::{Outcome, fail},
    first_voters::FirstVoters,
    machine::now_ms,
    supervisor::{
        child_process::kraftd_command,
        combined::{CONTROLLER_FILE, GENERATED_MARK},
        layout::Layout,
        role_files::RoleFiles,
    },
    voters::quorum::{ANSWER_TIMEOUT, Step, View},
};

const REPEAT: &str = "Run the command again when that is fixed. It continues where it has stopped.";

/// Fails if the quorum would be at risk if the node stopped now.
pub(crate) fn check_can_stop(node: &StoppedNode) -> Outcome {
    let quorum = node.quorum();
    weakness(node, &quorum.view()?, &quorum.target.connector).map_or(Ok(()), |it| Err(it.into()))
}

/// Returns whether the node is still the voter that it was under Java, with its log.
pub(super) fn is_unchanged(node: &StoppedNode) -> Outcome<bool> {
    let mut is_voter = true;
    if needs_quorum(node) {
        let asked = node.quorum().change(|view| {
            is_voter = view.voters().any(|it| it.id == node.id());
            Ok(Step::Done)
        });
        asked.map_err(|reason| {
            format!(
                "Cannot tell whether node {} is still a voter: {reason}. {REPEAT}",
                node.id()
            )
        })?;
    }
    Ok(is_voter && node.log.has_records())
}

/// Removes the voters that this node has been, before this stage gives its directory another id.
pub(super) fn remove(node: &StoppedNode, handover: &mut Handover, stage: Stage) -> Outcome {
    let next = if stage == Stage::Returning {
        node.id()
    } else {
        node.adoption.controller_id
    };
    // If it has that id, the removal is committed. The new voter may be added already, and the quorum may need it.
    if !needs_quorum(node) || handover.owner()?.is_some_and(|owner| owner.id == next) {
        return Ok(());
    }
    let quorum = node.quorum();
    let mut removed = None;
    let changed = quorum.change(|view| {
        if let Some(obstacle) = weakness(node, view, &quorum.target.connector) {
            return Ok(Step::Wait(obstacle));
        }
        let Some(old) = view.voters().find(|it| is_own(node, it.id)) else {
            return Ok(Step::Done);
        };
        if view.answers(old.id, &quorum.target.connector) {
            return fail!(
                "voter {} is running elsewhere, or another process has its address",
                old.id
            );
        }
        handover.begin(stage)?;
        removed = Some(old.id);
        let request = RemoveRaftVoterRequest {
            cluster_id: Some(node.properties.cluster_id.clone()),
            voter_id: old.id,
            voter_directory_id: old.directory_id,
            ..Default::default()
        };
        Ok(Step::Send(request.into()))
    });
    changed.map_err(|reason| format!("Cannot remove the old voter: {reason}. {REPEAT}"))?;
    if let Some(id) = removed {
        say!("Removed voter {id}. The leader has committed that.");
    }
    Ok(())
}

/// Makes the owner of the controller's directory a voter. The controller runs for as long as that takes.
pub(super) fn add(node: &StoppedNode, handover: &Handover) -> Outcome {
    let Some(key) = handover
        .owner()?
        .filter(|_| node.adoption.has_voters_in_log)
    else {
        return Ok(());
    };
    if !needs_quorum(node) {
        return make_only_voter(node, handover, key);
    }
    let mut controller = Controller::start(node, handover, key.id)?;
    let changed = node.quorum().change(|view| {
        controller.check()?;
        // A controller that starts with an empty log takes a new directory id.
        let key = handover.owner()?.unwrap_or(key);
        let request = AddRaftVoterRequest {
            cluster_id: Some(node.properties.cluster_id.clone()),
            timeout_ms: ANSWER_TIMEOUT.as_millis() as i32 / 2,
            voter_id: key.id,
            voter_directory_id: key.directory_id,
            listeners: listeners(node),
            ..Default::default()
        };
        Ok(match view.voters().any(|voter| voter == key) {
            true if view.has_kept_up(key.id) => Step::Done,
            true => Step::Wait("it has not caught up".to_owned()),
            false => Step::Send(request.into()),
        })
    });
    let (id, output) = (key.id, controller.output.display());
    changed.map_err(|reason| {
        format!(
            "Cannot add voter {id}: {reason}. Its log is {output}. Stop no other voter. {REPEAT}"
        )
    })?;
    say!("Added voter {id}. The leader has committed that.");
    Ok(())
}

/// Fails if the node's log says that it is no voter. The command would make it one.
pub(crate) fn refuse_observer(node: &StoppedNode) -> Outcome {
    let voters = voters_in_log(&node.log);
    if node.noted.is_some()
        || voters.is_empty()
        || voters.iter().any(|voter| is_own(node, voter.voter_id))
    {
        return Ok(());
    }
    fail!(
        "Node {} is not a voter. Add it with `kraftd voter add` first, or run it with process.roles=broker.",
        node.id()
    )
}

/// Whether other voters must agree to a change. The only voter has appended every change of the voters itself.
pub(crate) fn needs_quorum(node: &StoppedNode) -> bool {
    let is_only = matches!(voters_in_log(&node.log), [only] if is_own(node, only.voter_id));
    node.adoption.has_voters_in_log && !is_only
}

fn voters_in_log(log: &Survivor) -> &[control_records::Voter] {
    log.voters.as_ref().map_or(&[], |record| &record.voters)
}

fn is_own(node: &StoppedNode, id: NodeId) -> bool {
    id == node.id() || id == node.adoption.controller_id
}

/// Returns why the other voters might lose their majority without this node, if they might.
fn weakness(node: &StoppedNode, view: &View, connector: &Connector) -> Option<String> {
    let others: Vec<NodeId> = view
        .voters()
        .map(|it| it.id)
        .filter(|id| !is_own(node, *id))
        .collect();
    // A new node is no voter yet, and takes nothing away.
    if others.len() < 2 && others.len() < view.voters().count() {
        return Some(
            "the quorum has fewer than two other voters, so it needs this one for its majority. \
             Add another one first, or finish an interrupted `kraftd adopt` on its node"
                .to_owned(),
        );
    }
    let weak = others
        .iter()
        .find(|id| !view.has_kept_up(**id) || !view.answers(**id, connector))?;
    Some(format!("voter {weak} is down or behind"))
}

/// Returns the addresses of the controller. If its file names no host, the one that the quorum has used so far stays.
fn listeners(node: &StoppedNode) -> Vec<Listener> {
    let own = voters_in_log(&node.log)
        .iter()
        .filter(|voter| is_own(node, voter.voter_id));
    let known: Vec<_> = own.flat_map(|voter| &voter.endpoints).collect();
    let each = node.config.listeners().map(|listener| {
        let advertised = &listener.advertised;
        let known = known
            .iter()
            .find(|it| it.name == advertised.name && listener.is_host_guessed);
        Listener {
            name: advertised.name.clone(),
            host: known.map_or(&advertised.host, |it| &it.host).clone(),
            port: advertised.port,
            ..Default::default()
        }
    });
    each.collect()
}

/// Appends a record that makes `own` the only voter. No other node has a say, and none runs a later epoch.
fn make_only_voter(node: &StoppedNode, handover: &Handover, own: ReplicaKey) -> Outcome {
    let dir = handover.controller_dir();
    let log = Survivor::read(&dir)?;
    if voters_in_log(&log)
        .iter()
        .any(|voter| voter.voter_id == own.id && voter.voter_directory_id == own.directory_id)
    {
        return Ok(());
    }
    let Listener { host, port, .. } = listeners(node).remove(0);
    let voter = format!("{}@{}:{}", own.id, host_port(&host, port), own.directory_id);
    let quorum = NewQuorum {
        own,
        epoch: Epoch(log.epoch.0.saturating_add(1)),
        first_records: FirstVoters::parse(&voter, node.identity())?.with_leader(own.id),
        changes: Vec::new(),
        now_ms: now_ms(),
    };
    lost_majority::restart_quorum(&dir, &log, &quorum)?;
    say!("Made {} the only voter.", own.id);
    Ok(())
}

/// A controller without its broker. It stops when this value is dropped, or this process ends.
struct Controller {
    process: Child,
    output: PathBuf,
}

impl Controller {
    fn start(node: &StoppedNode, handover: &Handover, id: NodeId) -> Outcome<Controller> {
        let (task, environment) = (node.task, Environment::of_process());
        let layout = Layout::Adopted(node.adoption);
        let files = RoleFiles::of(
            &task.file,
            &task.overrides,
            &environment,
            node.identity(),
            layout,
            GENERATED_MARK,
        )?;
        let dir = handover.controller_dir();
        let (file, output) = (dir.join(CONTROLLER_FILE), dir.join("adopt.out"));
        files.controller.write(&file)?;
        let mut command = kraftd_command(&["server", "--supervised", "--half-of"])?;
        command.env(SHARED_OPTIONS, "1");
        command.arg(&task.file).arg(file);
        for key in ["node.id", "broker.id"] {
            command.args(["--override", &format!("{key}={id}")]);
        }
        let started = File::create(&output).and_then(|output| {
            command
                .stdin(Stdio::piped())
                .stdout(output.try_clone()?)
                .stderr(output)
                .spawn()
        });
        let process = started.map_err(|error| {
            format!(
                "Cannot start controller {id} in {}: {error}.",
                dir.display()
            )
        })?;
        Ok(Controller { process, output })
    }

    fn check(&mut self) -> Outcome {
        match self.process.try_wait() {
            Ok(Some(status)) => fail!("the controller has ended ({status})"),
            Ok(None) | Err(_) => Ok(()),
        }
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ended = self.process.wait();
    }
}
