//! Golden scripts of what raft does: `tests/core/scripts/raft/*.txt`. Each begins with `voters`. [`text`] defines how
//! the scripts write what the nodes do under each command.
//!
//! Messages arrive in the order in which they were sent, at once and without time passing, unless their link is held.
//! Before the next command, everything happens that needs no time.

mod bank;
mod cases;
mod messages;
mod random;
mod rim;
mod text;
mod world;

use kraftd::{
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, Uuid,
        messages::{
            add_raft_voter::{AddRaftVoterRequest, Listener},
            remove_raft_voter::RemoveRaftVoterRequest,
        },
    },
    raft::Endpoint,
};
use testing::memory_log::Damage;

use crate::script::{self, Command};
use world::{Shows, World};

#[test]
fn raft_scripts() {
    script::check("raft", World::default, play);
}

fn play(world: &mut World, command: &mut Command) -> Result<String, String> {
    match command.name.as_str() {
        // voters 1 2 3 [old=3] [alone=3] [fetch-bytes=1] [kraft-version=1]: the nodes start with blank disks. An old
        // node speaks the versions of Kafka 3.9, and one that is alone is configured as the only voter. With
        // kraft.version 1, the disks are formatted with these voters, and the log keeps them. `delay=2` is the time for
        // which a leader may hold back a new high watermark.
        "voters" => {
            world.is_dynamic = command.value("kraft-version")? == Some(1);
            world.old = nodes(command.list("old")?.unwrap_or_default());
            world.alone = nodes(command.list("alone")?.unwrap_or_default());
            if let Some(bytes) = command.value("fetch-bytes")? {
                world.fetch_max_bytes = bytes;
            }
            world.high_watermark_delay_ms = command.value("delay")?.unwrap_or(0);
            world.begin(nodes(command.words()?));
        }
        "show" => {
            world.shows = match command.word::<String>()?.as_str() {
                "nothing" => Shows::Nothing,
                "outcome" => Shows::Outcome,
                "messages" => Shows::Messages,
                other => return Err(format!("no such view: {other}")),
            }
        }

        // Only the clock of this node advances, until the node stops waiting for the others.
        "elect" => world.elect(node(command)?)?,
        // advance 500: this many milliseconds pass.
        "advance" => world.advance(command.word()?),
        // await-leader 5000: time passes until a node is elected, but at most this many milliseconds. The links of this
        // node are held from its election on, so no other node learns of it.
        "await-leader" => world.await_leader(command.word()?),
        // set-back 60000: all wall clocks are set back by this many milliseconds.
        "set-back" => world.set_back_ms += command.word::<i64>()?,
        // without-claims 1 2: from now on, only these nodes say nothing about their history, like Java.
        "without-claims" => world.without_claims = nodes(command.words()?),
        // alone 3: from their next starts on, only these nodes are configured as the only voter.
        "alone" => world.alone = nodes(command.words()?),
        // The controller of this node says that the metadata has no topics.
        "no-topics" => world.with(node(command)?, |raft, _| raft.set_may_have_topics(false)),
        // slow-saves 1 700: the disk needs this many milliseconds to save the epoch and the vote.
        "slow-saves" => {
            let id = node(command)?;
            world.slow_saves(id, command.word()?);
        }
        // bootstrap 1 via=2,3: from its next start on, the node has these bootstrap servers, at their newest addresses.
        "bootstrap" => {
            let id = node(command)?;
            world.set_bootstrap_servers(id, nodes(command.list("via")?.ok_or("via whom?")?));
        }
        // stand-still 1 500: the process is suspended for this many milliseconds.
        "stand-still" => {
            let id = node(command)?;
            world.suspend(id, command.word()?);
        }

        // propose 1 a b: the leader appends a batch for each value.
        "propose" => {
            let leader = node(command)?;
            for value in command.words::<String>()? {
                world.propose(leader, &value)?;
            }
        }
        // join 4 via=1 [auto=1]: a node starts that is no voter. It asks this other node for the leader. If it joins by
        // itself, it asks the leader to make it a voter.
        "join" => {
            let id = node(command)?;
            let via = command.value("via")?.map(NodeId).ok_or("via whom?")?;
            let auto_join = command.value("auto")? == Some(1);
            world.join(id, via, auto_join);
        }
        // add 4 leader=1: an administrator asks the leader to make node 4 a voter.
        "add" => {
            let (id, leader) = (node(command)?, leader(command)?);
            let Endpoint {
                listener_name: name,
                host,
                port,
            } = testing::voters::endpoint(id);
            let request = AddRaftVoterRequest {
                cluster_id: None,
                voter_id: id,
                voter_directory_id: world.directory_of(id),
                listeners: vec![Listener {
                    name,
                    host,
                    port,
                    ..Default::default()
                }],
                ..Default::default()
            };
            world.administer(leader, request.into());
        }
        // remove 2 leader=1: an administrator asks the leader to remove node 2, with the directory id that it has in
        // the leader's voters.
        "remove" => {
            let (id, leader) = (node(command)?, leader(command)?);
            let raft = world.raft(leader).ok_or("the leader is down")?;
            let key = raft.voters().key(id);
            let request = RemoveRaftVoterRequest {
                cluster_id: None,
                voter_id: id,
                voter_directory_id: key.map_or(Uuid::ONE, |key| key.directory_id),
                ..Default::default()
            };
            world.administer(leader, request.into());
        }
        // move 2 new-host: from its next start on, node 2 has another host name, and the old one leads nowhere.
        "move" => {
            let id = node(command)?;
            world.change_host(id, command.word()?);
        }
        // names 2 host2 other: these host names lead to node 2, whichever one it announces.
        "names" => {
            let id = node(command)?;
            world.node(id).names = command.words()?;
        }
        // The leader of a static quorum moves the voters into the log, or says why it does not.
        "upgrade" => {
            let id = node(command)?;
            let mut outcome = Err("it is down".to_owned());
            world.with(id, |raft, now| {
                let voters = raft.voters_for_log(now);
                outcome = voters.map(|voters| raft.move_voters_into_log(now, &voters));
            });
            if let Err(why) = outcome {
                return Ok(format!("{why}\n"));
            }
        }
        // reconfigure 2 via=1: from its next start on, the configuration of node 2 does not list the voters. It asks
        // this other node for the leader.
        "reconfigure" => {
            let id = node(command)?;
            let via = command.value("via")?.map(NodeId).ok_or("via whom?")?;
            world.reconfigure(id, via);
        }
        // Prints the voters that each node knows, with the first letter of their directory ids.
        "known-voters" => return Ok(world.known_voters()),
        "resign" => world.with(node(command)?, |raft, now| raft.resign(now)),
        "shutdown" => world.with(node(command)?, |raft, now| raft.shutdown(now)),
        // snapshot 1 [keep-log]: the node writes a snapshot of what is committed, and drops the log before it.
        "snapshot" => {
            let id = node(command)?;
            let keeps_log = command.words::<String>()? == ["keep-log"];
            world.snapshot(id, keeps_log)?;
        }
        // fetch 101 2 [offset=0 last-epoch=0 epoch=0 wait=500 committed=3]: an observer fetches from a voter.
        "fetch" => {
            let (broker, voter) = (node(command)?, node(command)?);
            let epoch = Epoch(command.value("epoch")?.unwrap_or(0));
            let wait_ms = command.value("wait")?.unwrap_or(0);
            let high_watermark = command.value("committed")?.map(Offset);
            world.observe(
                broker,
                voter,
                epoch,
                log_end(command)?,
                high_watermark,
                wait_ms,
            );
        }

        // hold 1 2->3: messages of these nodes and links wait until they are delivered or dropped.
        "hold" => {
            let links = links(world, command)?;
            world.held.extend(links);
        }
        // hold-only 1->2 3: these links are held, and messages flow again on all others.
        "hold-only" => {
            let links = links(world, command)?;
            world.hold_only(&links);
        }
        "deliver" => {
            let links = links(world, command)?;
            world.deliver(&links);
        }
        "drop" => {
            let links = links(world, command)?;
            world.drop(&links);
        }
        // put-aside 2->3: the messages that wait on this link stay away until the command `late`.
        "put-aside" => {
            let links = links(world, command)?;
            world.delay_messages(&links);
        }
        "ask-vote" => {
            let (from, to) = (node(command)?, node(command)?);
            let epoch = Epoch(command.value("epoch")?.unwrap_or(0));
            world.ask_vote(from, to, epoch, log_end(command)?);
        }
        // wrong-name 3 2 1: when node 3 connects to node 2, node 1 answers.
        "wrong-name" => {
            let (id, name, other) = (node(command)?, node(command)?, node(command)?);
            world.wrong.insert((id, name), other);
        }
        "right-names" => world.correct_names(),
        "late" => world.deliver_delayed(),
        // Copies of the requests that were put aside arrive. The requests themselves stay away until `late`.
        "repeat" => world.deliver_copies(),
        // Messages flow again. Those that waited arrive first.
        "free" => world.free(),
        // disconnect 1 2: node 1 closes the connection that node 2 has to it.
        "disconnect" => {
            let (peer, id) = (node(command)?, node(command)?);
            world.disconnect(peer, id);
        }
        // reject 1 2: the same, and the next connection is refused, although node 1 may run.
        "reject" => {
            let (peer, id) = (node(command)?, node(command)?);
            world.reject(peer, id);
        }

        // The process dies, and its connections break.
        "kill" => world.kill(node(command)?),
        // The host dies, and what was not synced is lost. The other nodes are not told.
        "cut-power" => world.cut_power(node(command)?),
        "restart" => world.restart(node(command)?),
        // replace-disk 2 [new-id=1] [joins=1] [via=1]: a node that is down gets a blank disk, with its old directory id
        // or a new one. A node that joins always has a new one, and its configuration does not list the voters. `via`
        // is the node that it asks for the leader. With `standalone=1`, the disk is formatted as that of the only
        // voter.
        "replace-disk" => {
            let id = node(command)?;
            if command.value("new-id")? == Some(1) {
                world.renew_directory_id(id);
            }
            let joins = command.value("joins")? == Some(1);
            match command.value("standalone")? {
                Some(1) => world.format_standalone(id),
                Some(_) | None => world.replace_disk(id, joins),
            }
            if let Some(via) = command.value("via")?.map(NodeId) {
                world.set_bootstrap_servers(id, vec![via]);
            }
        }
        // damage 2 tail-lost 7: the disk of a node that is down loses synced data. Another number damages another
        // place.
        "damage" => {
            let (id, damage) = (node(command)?, damage(command)?);
            world.damage(id, damage, command.word()?);
        }
        // rot-last 2: the last batch on the disk of a node that is down becomes corrupt.
        "rot-last" => world.rot_last(node(command)?),
        // Until `resume` or the next start, the disk syncs appends and installs snapshots only when told to `sync`.
        "stall" => nodes(command.words()?)
            .into_iter()
            .for_each(|id| world.stall(id)),
        "sync" => nodes(command.words()?)
            .into_iter()
            .for_each(|id| world.sync(id)),
        // sync-one 1: a sync ends that began when only the next record was written.
        "sync-one" => world.sync_one(node(command)?),
        // resume 1 2: these disks no longer stall.
        "resume" => nodes(command.words()?)
            .into_iter()
            .for_each(|id| world.resume(id)),

        // Prints the records of each log by epoch. L is a LeaderChange.
        "logs" => return Ok(world.logs()),
        "roles" => return Ok(world.roles()),
        other => return Err(format!("no such command: {other}")),
    }
    world.settle();
    Ok(world.take_text())
}

fn nodes(ids: Vec<i32>) -> Vec<NodeId> {
    ids.into_iter().map(NodeId).collect()
}

fn node(command: &mut Command) -> Result<NodeId, String> {
    command.word().map(NodeId)
}

fn leader(command: &mut Command) -> Result<NodeId, String> {
    let leader = command.value("leader")?.map(NodeId);
    leader.ok_or("which leader?".to_owned())
}

fn damage(command: &mut Command) -> Result<Damage, String> {
    match command.word::<String>()?.as_str() {
        "rot" => Ok(Damage::Rot),
        "misdirected" => Ok(Damage::Misdirected),
        "cut-undone" => Ok(Damage::CutUndone),
        "tail-lost" => Ok(Damage::TailLost),
        "voter-state-lost" => Ok(Damage::VoterStateLost),
        other => Err(format!("no such damage: {other}")),
    }
}

/// `1->2` is one link, and `1` is all links from and to a node. Without any word, returns all links.
fn links(world: &World, command: &mut Command) -> Result<Vec<(NodeId, NodeId)>, String> {
    let words: Vec<String> = command.words()?;
    let mut links = Vec::new();
    for word in &words {
        let id = |text: &str| {
            text.parse()
                .map(NodeId)
                .map_err(|error| format!("{word}: {error}"))
        };
        match word.split_once("->") {
            Some((from, to)) => links.push((id(from)?, id(to)?)),
            None => {
                let id = id(word)?;
                let all = world.links().into_iter();
                links.extend(all.filter(|(from, to)| *from == id || *to == id));
            }
        }
    }
    Ok(if words.is_empty() {
        world.links()
    } else {
        links
    })
}

fn log_end(command: &mut Command) -> Result<OffsetAndEpoch, String> {
    Ok(OffsetAndEpoch {
        offset: Offset(command.value("offset")?.unwrap_or(0)),
        epoch: Epoch(command.value("last-epoch")?.unwrap_or(0)),
    })
}
