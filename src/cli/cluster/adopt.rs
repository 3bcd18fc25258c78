//! `kraftd cluster adopt`: moves the Java nodes with both roles of all hosts to kraftd, in the order that their quorum
//! needs. It can be repeated after a failure.

use std::{slice, time::Duration};

use kraftd::{
    console::say,
    failure::{Outcome, fail},
    installation,
    log::adopted::{Adoption, Stage},
};

use super::{
    host::{Host, StopOutcome},
    others, start_one, wait, wait_until_all_serve,
};

/// How long a Java node may take to stop after the quorum has lost its majority. It would wait for five minutes for a
/// controller's permission.
const WITHOUT_MAJORITY: Duration = Duration::from_secs(15);

pub fn run(hosts: &[Host], timeout: Duration) -> Outcome {
    // An adopted node that was left stopped would make the checks of the others fail.
    let is_voter = |it: Adoption| it.stage == Stage::Adopted && it.has_voters_in_log;
    hosts
        .iter()
        .filter(|host| host.adoption.is_some_and(is_voter))
        .try_for_each(start_one)?;
    let mut waiting = Vec::new();
    let mut is_rolling = false;
    // A node that an earlier run has left stopped comes first: no other one may stop before it is back.
    let (running, stopped): (Vec<&Host>, Vec<&Host>) =
        hosts.iter().partition(|host| host.answers());
    for host in stopped.iter().chain(&running).copied() {
        let verdict = host
            .check_adoption()
            .map_err(|error| format!("{error}\nNo node was stopped."))?;
        is_rolling |= verdict.one_at_a_time;
        if !verdict.manual_steps.is_empty() {
            return fail!(
                "{}: {}\nThis command cannot do that, so no node was stopped. See {}.",
                host.name,
                verdict.manual_steps.join("\n"),
                installation::section("Adopt nodes with both roles", "ALTERNATIVES.md")
            );
        }
        for warning in &verdict.warnings {
            say!("{}: {warning}", host.name);
        }
        // Obstacles count only when it is the turn of this node.
        if !verdict.is_adopted {
            waiting.push(host);
        }
    }
    match is_rolling {
        true => waiting.iter().try_for_each(|host| one(host, timeout))?,
        false => all_at_once(hosts, &waiting, timeout)?,
    }
    let adopted: Outcome<Vec<Host>> = hosts.iter().map(Host::read_again).collect();
    let adopted = adopted?;
    if !is_rolling {
        adopted.iter().try_for_each(start_one)?;
    }
    wait_until_all_serve(&adopted, timeout)
}

/// Adopts one node while the others serve.
fn one(host: &Host, timeout: Duration) -> Outcome {
    let mut checked = Ok(None);
    wait(
        "waiting until the cluster can spare a node",
        timeout,
        || {
            checked = host.check_adoption().map(|it| it.obstacle);
            checked == Ok(None)
        },
    );
    if let Some(obstacle) = checked? {
        return fail!("{}: {obstacle}", host.name);
    }
    say!("{}: stopping node {}", host.name, host.node_id());
    if host.stop_java("TERM", timeout)? == StopOutcome::StillRunning {
        return Err(still_runs(host, timeout).into());
    }
    adopt(host, None)?;
    let adopted = host.read_again()?;
    adopted.start()?;
    wait_until_all_serve(slice::from_ref(&adopted), timeout)
}

/// Stops all static voters that still run on Java, and adopts them.
fn all_at_once(hosts: &[Host], waiting: &[&Host], timeout: Duration) -> Outcome {
    if let Some(others) = others(hosts).filter(|_| !waiting.is_empty()) {
        return fail!(
            "{others}, and all must change together. List all hosts in --hosts. No node was stopped."
        );
    }
    let mut running = waiting.to_vec();
    let count_running = |running: &mut Vec<&Host>| {
        running
            .retain(|host| host.stop_java("TERM", Duration::ZERO) != Ok(StopOutcome::NotRunning));
        running.len()
    };
    wait("stopping the nodes", timeout, || {
        count_running(&mut running) <= hosts.len() / 2
    });
    if running.len() > hosts.len() / 2 {
        return Err(still_runs(running[0], timeout).into());
    }
    wait("waiting for the last nodes", WITHOUT_MAJORITY, || {
        count_running(&mut running) == 0
    });
    for host in running {
        say!(
            "{}: killing node {}, which waits for a quorum that has stopped",
            host.name,
            host.node_id()
        );
        host.stop_java("KILL", timeout)?;
    }
    // The first host chooses the offset for all.
    let mut id_offset = hosts.iter().find_map(Host::id_offset);
    for host in waiting {
        adopt(host, id_offset)?;
        id_offset = host.read_again()?.id_offset();
    }
    Ok(())
}

/// Gives a host with a new disk the ids of an adopted node, if other hosts have such ids. These hosts must be running.
pub fn new_disk(host: &mut Host, id_offset: Option<i32>) -> Outcome {
    if host.broker.is_some() && id_offset.is_some() {
        adopt(host, id_offset)?;
        *host = host.read_again()?;
    }
    Ok(())
}

fn adopt(host: &Host, id_offset: Option<i32>) -> Outcome {
    for line in host.adopt(id_offset)?.lines() {
        say!("{}: {line}", host.name);
    }
    Ok(())
}

fn still_runs(host: &Host, timeout: Duration) -> String {
    let (name, id, seconds) = (host.name, host.node_id(), timeout.as_secs());
    format!(
        "{name}: node {id} still runs after {seconds} s. Run the command again when it has stopped."
    )
}
