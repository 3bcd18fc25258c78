//! A quorum as a value: voters with their disks, and everything in flight. [`Quorum::steps`] returns what may happen
//! next, and [`Quorum::take`] makes it happen.
//!
//! Clocks stand still, except when a node waits ([`Step::Wait`]): then its clock jumps further than any timer
//! reaches. So a timer is either due at once or not before such a jump, and states that differ only in their times
//! count as the same.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use kraftd::{
    protocol::{Epoch, NodeId, Offset},
    raft::{Raft, SendError, majority},
    stored::Standing,
};
use testing::{memory_log::MemoryLog, voters::first_voters};

use crate::search::{
    apart::Stranger,
    message::{Asker, Content, Message},
    node::Node,
    step::{Left, Step},
};

/// What stays the same during one search.
#[derive(Clone, Debug)]
pub struct Setting {
    pub voters: i32,
    /// The voters are in the log, and each is a bootstrap server.
    pub is_dynamic: bool,
    /// Voters that speak the versions of Kafka 3.9.
    pub old: BTreeSet<NodeId>,
    /// Nothing happens that should depose the leader, so a second leader is a fault.
    pub keeps_leader: bool,
    /// The search does not go on beyond this epoch.
    pub last_epoch: Epoch,
}

#[derive(Clone)]
pub struct Quorum {
    pub(crate) setting: Arc<Setting>,
    pub(crate) nodes: BTreeMap<NodeId, Arc<Node>>,
    /// What happens next, in this order.
    pub(crate) events: VecDeque<Event>,
    delayed: Vec<Arc<Message>>,
    /// Links on which every message is lost. The lower node comes first.
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Senders of requests that were lost there, or whose responses were.
    lost: Vec<Asker>,
    /// Names that lead to the wrong node: the node that uses the name and the one that it means, with the one that it
    /// reaches.
    pub(crate) names: BTreeMap<(NodeId, NodeId), NodeId>,
    history: Arc<History>,
    /// Whether nodes tell each other the ids of their histories. Java does not.
    pub has_claims: bool,
    /// Whether a stranger was elected. A voter with uncommitted records of the old history may then stop.
    pub has_new_history: bool,
    pub left: Left,
}

#[derive(Clone)]
pub(crate) enum Event {
    Message(Arc<Message>),
    /// The node's disk has written what it was given.
    Written(NodeId),
}

/// What was ever committed, and which nodes have ever led.
#[derive(Clone, Default, Hash)]
struct History {
    /// The epoch of every committed record.
    committed: Vec<Epoch>,
    leaders: BTreeMap<Epoch, NodeId>,
}

impl Quorum {
    /// Creates a quorum of nodes that do not run.
    pub fn of(nodes: impl IntoIterator<Item = Node>, setting: Arc<Setting>) -> Quorum {
        Quorum {
            setting,
            nodes: nodes.into_iter().map(|it| (it.id, Arc::new(it))).collect(),
            events: VecDeque::new(),
            delayed: Vec::new(),
            cut: BTreeSet::new(),
            lost: Vec::new(),
            names: BTreeMap::new(),
            history: Arc::default(),
            has_claims: true,
            has_new_history: false,
            left: Left::NOTHING,
        }
    }

    /// Creates a quorum with two committed batches on every disk, in which only the followers' Fetches are in flight.
    pub fn led_by(leader: NodeId, setting: Setting) -> Quorum {
        let mut nodes: Vec<Node> = (1..=setting.voters).map(NodeId).map(Node::new).collect();
        if setting.is_dynamic {
            let voters = first_voters(nodes.iter().map(Node::key));
            for node in &mut nodes {
                node.disk.log = MemoryLog::formatted(node.key(), voters.clone());
            }
        }
        let mut quorum = Quorum::of(nodes, Arc::new(setting));
        for id in quorum.nodes.keys().copied().collect::<Vec<_>>() {
            quorum.run(&Step::Start(id));
        }
        while quorum.history.leaders.is_empty() {
            quorum.run(&Step::Wait(leader));
        }
        quorum.run(&Step::Propose(leader));
        let records = if quorum.setting.is_dynamic { 4 } else { 2 };
        assert_eq!(quorum.committed(), records, "{leader} leads");
        quorum
    }

    /// Takes a step, and handles all events that follow from it.
    pub fn run(&mut self, step: &Step) {
        self.run_without(step, |_| false);
    }

    /// Does the same, but delays some messages.
    pub fn run_without(&mut self, step: &Step, is_delayed: impl Fn(&Message) -> bool) {
        let fine = "nothing goes wrong here";
        self.perform(step).expect(fine);
        while let Some(event) = self.events.front() {
            let delays = matches!(event, Event::Message(message) if is_delayed(message));
            let next = if delays { Step::Delay } else { Step::Next };
            self.perform(&next).expect(fine);
        }
    }

    /// Loses every message between the two nodes from now on.
    pub fn cut(&mut self, a: NodeId, b: NodeId) {
        self.cut.insert((a.min(b), a.max(b)));
    }

    /// Sends a message, unless its link is cut.
    pub(crate) fn carry(&mut self, message: Message) {
        let Asker { id, called, .. } = message.asker;
        let reached = *self.names.get(&(id, called)).unwrap_or(&called);
        if self.cut.contains(&(id.min(reached), id.max(reached))) {
            self.lost.push(message.asker);
        } else {
            self.events.push_back(Event::Message(Arc::new(message)));
        }
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        Arc::make_mut(self.nodes.get_mut(&id).expect("a voter"))
    }

    /// Returns everything that may happen next.
    pub fn steps(&self) -> Vec<Step> {
        match (self.events.is_empty(), self.left.delays) {
            (true, _) => self.beginnings(),
            (false, 0) => vec![Step::Next],
            (false, _) => vec![Step::Next, Step::Delay],
        }
    }

    /// Describes the role and epoch of each running node.
    pub fn roles(&self) -> String {
        let running = self.nodes.values().filter_map(|node| node.raft.as_ref());
        let roles = running.map(|raft| {
            format!(
                "{} {} of epoch {}",
                raft.id(),
                raft.role().name(),
                raft.epoch()
            )
        });
        roles.collect::<Vec<_>>().join(", ")
    }

    /// Whether [`Step::Next`] is all that may happen.
    pub fn has_only_one_next_step(&self) -> bool {
        let left = &self.left;
        !self.events.is_empty() && left.delays + left.crashes == 0
    }

    fn beginnings(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for node in self.nodes.values() {
            match &node.raft {
                Some(raft) => self.beginnings_at(node, raft, &mut steps),
                None if node.stranger == Some(Stranger::Stopped) => {}
                None => steps.push(Step::Start(node.id)),
            }
        }
        let cut = self.cut.iter().flat_map(|(a, b)| [*a, *b]);
        let cut: BTreeSet<NodeId> = cut.collect();
        steps.extend(cut.into_iter().map(Step::Connect));
        for (at, message) in self.delayed.iter().enumerate() {
            steps.push(Step::Release(at));
            if self.left.repeats > 0 && matches!(message.content, Content::Request(_)) {
                steps.push(Step::Repeat(at));
            }
        }
        steps
    }

    fn beginnings_at(&self, node: &Node, raft: &Raft, steps: &mut Vec<Step>) {
        let (id, left) = (node.id, &self.left);
        let leader = raft.quorum_state().leader;
        let mut may = |can: bool, step: Step| {
            if can {
                steps.push(step);
            }
        };
        may(left.proposals > 0 && raft.is_leader(), Step::Propose(id));
        may(node.stalls, Step::Resume(id));
        may(left.waits > 0, Step::Wait(id));
        let has_unsynced = node.disk.log.synced_end() < node.disk.log.end();
        may(left.crashes > 0, Step::Kill(id));
        may(left.crashes > 0 && has_unsynced, Step::CutPower(id));
        may(left.lost_disks > 0, Step::LoseDisk(id));
        may(left.lost_disks > 0, Step::LoseLastBatch(id));
        may(left.cuts > 0, Step::CutOff(id));
        may(left.strangers > 0, Step::AskedByStranger(id));
        if left.runs_apart > 0 {
            steps.extend(self.ways_apart().map(|apart| Step::RunApart(id, apart)));
        }
        if left.changes > 0 && raft.is_leader() {
            steps.extend(self.changes(raft));
        }
        if left.wrong_names > 0 {
            let others = || self.nodes.keys().copied().filter(|other| *other != id);
            let pairs = others().flat_map(|name| others().map(move |reached| (name, reached)));
            let pairs = pairs.filter(|(name, reached)| name != reached);
            steps.extend(pairs.map(|(name, reached)| Step::Mislead(id, name, reached)));
        }
        if let Some(leader) = leader.filter(|leader| *leader != id)
            && left.broken_connections > 0
        {
            steps.push(Step::Disconnect(id, leader));
        }
    }

    /// Describes a step for a report.
    pub fn describe(&self, step: &Step) -> String {
        let event = match self.events.front() {
            Some(Event::Message(message)) => message.to_string(),
            Some(Event::Written(id)) => format!("{id} has written its log"),
            None => String::new(),
        };
        match step {
            Step::Next => event,
            Step::NextInterrupted(save) => format!("{event}, and the power goes after save {save}"),
            Step::Delay => format!("{event}: delayed"),
            Step::Release(at) => format!("{}, delayed until now", self.delayed[*at]),
            Step::Repeat(at) => format!("{}, which will come again", self.delayed[*at]),
            other => format!("{other:?}"),
        }
    }

    /// Takes a step. Returns the number of saves after which the node has more to do: a power cut after any of them
    /// makes a difference.
    pub fn take(&mut self, step: &Step) -> Result<usize, String> {
        self.left.spend(step);
        let saves = self.perform(step)?;
        self.check()?;
        Ok(saves)
    }

    fn perform(&mut self, step: &Step) -> Result<usize, String> {
        match step {
            Step::Next => return self.next(None),
            Step::NextInterrupted(save) => return self.next(Some(*save)),
            Step::Delay => match self.events.pop_front().expect("an event") {
                Event::Message(message) => self.delayed.push(message),
                Event::Written(id) => {
                    self.node(id).stalls = true;
                    self.rehash(id);
                }
            },
            Step::Release(at) => {
                let message = self.delayed.swap_remove(*at);
                self.events.push_back(Event::Message(message));
            }
            Step::Repeat(at) => {
                let message = self.delayed[*at].clone();
                self.events.push_back(Event::Message(message));
            }
            Step::Resume(id) => {
                self.node(*id).stalls = false;
                self.rehash(*id);
                self.events.push_back(Event::Written(*id));
            }
            Step::Start(id) => return self.start(*id),
            Step::Wait(id) => return self.wait(*id),
            Step::Kill(id) => self.stop(*id),
            Step::CutPower(id) => {
                self.stop(*id);
                self.lose_unsynced(*id);
            }
            Step::LoseDisk(id) => {
                self.stop(*id);
                self.node(*id).replace_disk();
                self.rehash(*id);
            }
            Step::LoseLastBatch(id) => {
                self.stop(*id);
                self.lose_last_batch(*id);
            }
            Step::RunApart(id, apart) => self.run_apart(*id, *apart),
            Step::AddOrRemove(leader, id) => return self.add_or_remove(*leader, *id),
            Step::Propose(id) => return self.propose(*id),
            Step::CutOff(id) => {
                let others: Vec<NodeId> = self.nodes.keys().copied().collect();
                let others = others.into_iter().filter(|other| other != id);
                others.for_each(|other| self.cut(*id, other));
            }
            Step::Connect(id) => self.cut.retain(|(a, b)| a != id && b != id),
            Step::Mislead(id, name, reached) => {
                self.names.insert((*id, *name), *reached);
            }
            Step::AskedByStranger(id) => return self.request_vote_as_stranger(*id),
            Step::Disconnect(id, leader) => {
                return self.act(*id, |raft, now| raft.on_disconnect(now, *leader), None);
            }
        }
        Ok(0)
    }

    /// Handles the next event. If `dies_after` is given, the node loses power after that many saves.
    fn next(&mut self, dies_after: Option<usize>) -> Result<usize, String> {
        match self.events.pop_front().expect("an event") {
            Event::Message(message) => {
                let Asker { id, called, .. } = message.asker;
                let misled = self.names.get(&(id, called)).copied();
                let misled = misled.filter(|_| matches!(message.content, Content::Request(_)));
                self.deliver(misled.unwrap_or(message.to), &message, dies_after)
            }
            Event::Written(id) => self.sync(id, dies_after),
        }
    }

    fn sync(&mut self, id: NodeId, dies_after: Option<usize>) -> Result<usize, String> {
        let node = self.node(id);
        let waits = |raft: &Raft| raft.durable_end() < raft.end_offset();
        if node.stalls || !node.raft.as_ref().is_some_and(waits) {
            return Ok(0);
        }
        let end = node.sync();
        self.act(id, |raft, now| raft.on_durable(now, end), dies_after)
    }

    /// Lets the clock of the node jump: its unanswered requests time out, and its timers fire.
    fn wait(&mut self, id: NodeId) -> Result<usize, String> {
        self.node(id).jump();
        let delayed = self.delayed.iter().map(|message| message.asker);
        let unanswered = delayed.chain(std::mem::take(&mut self.lost));
        let (own, others): (Vec<Asker>, Vec<Asker>) = unanswered.partition(|asker| asker.id == id);
        self.lost = others;
        let awaited = own.into_iter().filter(|asker| self.is_awaited(asker));
        for asker in awaited.collect::<Vec<Asker>>() {
            let fail = |raft: &mut Raft, now| {
                raft.on_response(now, asker.peer, asker.request, Err(SendError::TimedOut));
            };
            self.act(id, fail, None)?;
        }
        self.act(id, |raft, now| raft.on_timeout(now), None)
    }

    /// Drops all responses to a process that has ended. Its own requests stay in flight.
    pub(crate) fn forget_answers_to(&mut self, id: NodeId) {
        let stays =
            |message: &Message| matches!(message.content, Content::Request(_)) || message.to != id;
        self.delayed.retain(|message| stays(message));
        self.events.retain(|event| match event {
            Event::Message(message) => stays(message),
            Event::Written(writer) => *writer != id,
        });
    }

    /// Notes that a node leads, and checks that it is the only leader of the epoch.
    pub(crate) fn note_leader(&mut self, id: NodeId, epoch: Epoch) -> Result<(), String> {
        if !self.history.leaders.contains_key(&epoch) {
            Arc::make_mut(&mut self.history).leaders.insert(epoch, id);
        }
        match self.history.leaders[&epoch] {
            first if first != id => Err(format!("{first} and {id} lead epoch {epoch}")),
            _ => Ok(()),
        }
    }

    /// A node reports everything below `end` as committed. Checks that the other nodes have committed the same
    /// records.
    pub(crate) fn note_committed(&mut self, id: NodeId, end: Offset) -> Result<(), String> {
        let raft = self.nodes[&id].raft.as_ref().expect("a running process");
        let epochs = &raft.log().epochs;
        let history = Arc::make_mut(&mut self.history);
        for offset in 0..end.0 {
            let known = epochs.iter().rfind(|(_, first)| first.0 <= offset);
            let (epoch, _) = *known.expect("a record of the log");
            match history.committed.get(offset as usize) {
                None => history.committed.push(epoch),
                Some(known) if *known == epoch => {}
                Some(known) => {
                    return Err(format!(
                        "record {offset} of epoch {known} was committed; to {id} it is one of epoch {epoch}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that no majority can elect a leader without a committed record, now or after power cuts.
    fn check(&self) -> Result<(), String> {
        let History { committed, leaders } = &*self.history;
        if self.setting.keeps_leader && leaders.len() > 1 {
            return Err("a healthy leader was deposed".to_owned());
        }
        let Some(last) = committed.last() else {
            return Ok(());
        };
        let has = |node: &Node, end: Offset| {
            let mut batches = node.disk.log.batches().iter();
            let batch = batches.find(|it| it.end_offset().0 >= committed.len() as i64);
            end.0 >= committed.len() as i64 && batch.is_some_and(|batch| batch.epoch() == *last)
        };
        for node in self.members() {
            let leads = |raft: &&Raft| raft.is_leader() && raft.epoch() > *last;
            if node.raft.as_ref().filter(leads).is_some() && !has(node, node.disk.log.end()) {
                return Err(format!(
                    "{} leads, and lacks the last of {} committed records",
                    node.id,
                    committed.len()
                ));
            }
        }
        if self.setting.is_dynamic {
            // Which majority can elect depends on the log of each candidate.
            return Ok(());
        }
        let lacks = |node: &&Arc<Node>| {
            let is_sound = node.disk.log.saved_quorum_state().standing == Standing::Sound;
            is_sound && !has(node, node.disk.log.synced_end())
        };
        let lacking = self.members().filter(lacks).map(|node| node.id);
        let lacking: Vec<i32> = lacking.map(|id| id.0).collect();
        match lacking.len() >= majority(self.nodes.len()) {
            true => Err(format!(
                "{} records are committed, and {lacking:?} can elect a leader without the last",
                committed.len()
            )),
            false => Ok(()),
        }
    }

    /// Returns the nodes that have not run apart.
    pub fn members(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.values().filter(|node| node.stranger.is_none())
    }

    /// Returns the number of committed records.
    pub fn committed(&self) -> usize {
        self.history.committed.len()
    }

    fn is_awaited(&self, asker: &Asker) -> bool {
        let node = self.nodes.get(&asker.id);
        let node = node.filter(|node| node.life == asker.life);
        let raft = node.and_then(|node| node.raft.as_ref());
        raft.is_some_and(|raft| raft.awaits(asker.peer, asker.request))
    }

    /// Whether this state is beyond the last epoch or a stated limit, so that the search does not go on from it.
    pub fn is_beyond(&self) -> bool {
        let mut rafts = self.members().filter_map(|node| node.raft.as_ref());
        rafts.any(|raft| raft.epoch() > self.setting.last_epoch) || self.has_perfect_double()
    }

    /// Whether a stranger leads the very epoch that its former disk has led, and sends no claim. Nothing in Kafka's
    /// Fetch tells the two apart (docs/QUORUM.md).
    pub(crate) fn has_perfect_double(&self) -> bool {
        let strangers = self.nodes.values().filter(|it| it.stranger.is_some());
        let mut leaders = strangers
            .filter_map(|it| it.raft.as_ref())
            .filter(|it| it.is_leader());
        !self.has_claims
            && leaders.any(|it| self.history.leaders.get(&it.epoch()) == Some(&it.id()))
    }

    pub(crate) fn rehash(&mut self, id: NodeId) {
        self.node(id).rehash();
    }

    /// Returns a hash that is equal for two quorums if the same may happen to both from now on.
    pub fn fingerprint(&self) -> u64 {
        let of_message = |message: &Message| {
            let mut hasher = DefaultHasher::new();
            (message.hash, self.is_awaited(&message.asker)).hash(&mut hasher);
            hasher.finish()
        };
        let mut hasher = DefaultHasher::new();
        for node in self.nodes.values() {
            node.hash.hash(&mut hasher);
            for asker in node.askers.values() {
                (asker.id, asker.called, self.is_awaited(asker)).hash(&mut hasher);
            }
        }
        for event in &self.events {
            match event {
                Event::Message(message) => of_message(message).hash(&mut hasher),
                Event::Written(id) => id.hash(&mut hasher),
            }
        }
        // The order in which messages were delayed does not matter.
        let delayed = self.delayed.iter().map(|message| of_message(message));
        delayed.fold(0u64, u64::wrapping_add).hash(&mut hasher);
        (&self.cut, &self.names, &*self.history, self.left).hash(&mut hasher);
        hasher.finish()
    }
}
