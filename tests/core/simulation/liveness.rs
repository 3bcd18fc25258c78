//! Faults that never end. The other runs heal everything before they ask for a commit, so they cannot see a leader
//! that is only half broken. These runs check the promises in "When writes commit" of docs/QUORUM.md. The idea is that
//! of TigerBeetle's liveness mode.
//!
//! A run begins with some seconds of the usual faults. When the quorum has recovered, the lasting ones begin.

use kraftd::{
    protocol::{Epoch, NodeId, Offset},
    raft::{Raft, Token},
    time::Time,
};
use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;
use testing::requests::set_many;

use crate::simulation::{
    assert_reached,
    coverage::Mark,
    disks::is_sound,
    nemesis::Fault,
    plan::Plan,
    run_case, run_seeds, seeds,
    world::{World, run},
};

pub const SEEDS: u64 = 300;
/// A large write has some values of this size. No other write is as large as one of them.
const VALUE_BYTES: usize = 30_000;
const VALUES: usize = 8;
const LARGE_BYTES: u64 = (VALUES * VALUE_BYTES) as u64;
const LARGE_WRITES: usize = 3;
/// A broker with a sound link catches up within this many fetch timeouts. It loses one for each broken voter that it
/// happens to ask for the leader.
const BROKER_TIMEOUTS: u64 = 20;
/// The quorum has recovered from the usual faults by then.
const RECOVERED_AT_LATEST: Time = Time(60_000_000);
/// No other request has this token. The log shows whether the write was committed.
const TOKEN: Token = Token(u64::MAX - 2);

/// Which faults last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lasting {
    /// A minority of the voters has any [`Defect`]s.
    BrokenMinority,
    /// The links of a minority are both slow and long. Seeds seldom draw that.
    FarAndSlowMinority,
    /// All voters send equally slowly, also to the brokers. A large write need not commit, but the next ones must.
    SlowLinks,
    /// All followers need about a fetch timeout for a sync. A minority may be down.
    SlowFollowers,
}

#[derive(Clone, Copy, Debug)]
enum Defect {
    SlowLinks,
    LossyLinks,
    WrongMtu,
    LongLinks,
    CutLinks,
    Firewall,
    SlowDisk,
    Down,
}

const DEFECTS: [Defect; 10] = [
    Defect::SlowLinks,
    Defect::SlowLinks,
    Defect::LossyLinks,
    Defect::WrongMtu,
    Defect::WrongMtu,
    Defect::LongLinks,
    Defect::CutLinks,
    Defect::Firewall,
    Defect::SlowDisk,
    Defect::Down,
];

#[test]
fn writes_commit_despite_lasting_faults() {
    let seeds = seeds(SEEDS);
    let test = "writes_commit_despite_lasting_faults";
    let coverage = run_seeds(test, seeds.clone(), Plan::with_lasting_faults);
    let lacking = [Fault::Rush];
    assert_reached(&coverage, seeds, SEEDS, Mark::OF_LASTING_FAULTS, &lacking);
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn seeds_at_the_limits_of_the_promise_pass() {
    for (seed, case) in [
        (30, Mark::GapInAllFetches),
        (7_401_755, Mark::LargeWriteHeld),
        (106_535, Mark::VoterKeptForHistoryId),
    ] {
        run_case(Plan::with_lasting_faults(seed), case);
    }
    // These seeds have met such cases by chance. The script `late_pre_vote.txt` keeps that of the last one.
    for seed in [1_203, 1_499, 3_407, 3_931, 111_518, 118_815, 647_478_346] {
        run(Plan::with_lasting_faults(seed));
    }
}

/// With a short timeout, the leader held a Fetch for a quarter of it. That left too little time for the next sync.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_held_fetch_leaves_time_for_a_slow_sync() {
    for seed in [
        7_300_236, 7_301_026, 7_301_687, 7_305_387, 7_305_949, 7_406_042,
    ] {
        run_case(Plan::with_lasting_faults(seed), Mark::AllFollowersSlow);
    }
}

/// Seed 650 has met such a leader by chance. In seed 200,584, it was elected again before a follower knew of its
/// resignation. The script `slow_leader.txt` keeps that case.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_far_and_slow_leader_is_replaced_in_time() {
    run(Plan::with_lasting_faults(650));
    let plan = |seed| Plan {
        lasting: Some(Lasting::FarAndSlowMinority),
        nodes: 3,
        ..Plan::with_lasting_faults(seed)
    };
    run(plan(200_584));
    // A follower got small responses after its restart, and needed too many round trips to catch up.
    for seed in [7_300_315, 7_300_485, 7_300_650] {
        run(plan(seed));
    }
    let (test, seeds) = ("a_far_and_slow_leader_is_replaced_in_time", seeds(SEEDS));
    let coverage = run_seeds(test, seeds.clone(), plan);
    assert_reached(
        &coverage,
        seeds,
        SEEDS,
        &[Mark::BrokenLeaderReplaced],
        &[Fault::Rush],
    );
}

/// Two leaders with a wrong MTU took turns, because a voter counted their offers of a snapshot as progress. The script
/// `snapshot_only_offered.txt` keeps that case, whatever becomes of this seed.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_offer_of_a_snapshot_protects_no_leader() {
    run(Plan::with_lasting_faults(104_856));
}

/// Two leaders with a wrong MTU took turns. Each refused the pre-votes of the healthy voters, and timed out just later.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_stalled_leader_goes_last_also_if_it_times_out_last() {
    run(Plan::with_lasting_faults(7_406_988));
}

/// A leader with lossy links stayed too long, because it counted the request for the first chunk as progress. The
/// script `snapshot_only_requested.txt` keeps that case.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn the_request_for_a_snapshot_protects_no_leader() {
    run(Plan::with_lasting_faults(2_584_632_828));
}

/// Each new leader asked for 640 directories in one batch, which the slow links could not carry. So it was deposed.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn questions_for_directories_fit_through_slow_links() {
    run(Plan::with_lasting_faults(3_310_233_924));
}

impl Plan {
    /// The plan of a seed with lasting faults. Its timeouts are Kafka's defaults, or a fraction of them.
    pub fn with_lasting_faults(seed: u64) -> Plan {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // The first stream chooses the usual faults.
        rng.set_stream(2);
        let mut drawn = match rng.random_ratio(1, 6) {
            true => Plan::with_controllers(seed),
            false => Plan::of_seed(seed),
        };
        if rng.random() {
            // The snapshots of raft alone have no voters.
            drawn = drawn.with_voters_in_log().with(Fault::Snapshot, None);
        }
        let election_timeout_ms = rng.random_range(400..=1_000);
        Plan {
            lasting: Some(match rng.random_range(0..10) {
                0 => Lasting::SlowLinks,
                1 => Lasting::SlowFollowers,
                _ => Lasting::BrokenMinority,
            }),
            nodes: if rng.random() { 3 } else { 5 },
            election_timeout_ms,
            fetch_timeout_ms: 2 * election_timeout_ms,
            request_timeout_ms: 2 * election_timeout_ms,
            session_timeout_ms: 9_000,
            fetch_max_bytes: 1 << 20,
            snapshot_chunk_bytes: 1 << 20,
            snapshot_bytes: LARGE_BYTES,
            skew_percent: drawn.skew_percent.min(4),
            propose_every_ms: 250,
            more_observers: 0,
            observer_pause_ms: 100,
            old_node: false,
            faults_until_ms: 4_000,
            ends_at_ms: 1_000_000,
            ..drawn.with(Fault::Rush, None)
        }
    }
}

/// What must hold while the faults last.
struct Promise {
    faults: String,
    /// The links of these voters are sound, or as good as any.
    healthy: Vec<NodeId>,
    /// Whether a write is under way that no link may be able to carry. It may cost a healthy voter its office.
    is_overloaded: bool,
    /// The healthy voter that leads, once there is one.
    leader: Option<(NodeId, Epoch)>,
    /// Whether another voter got a pre-vote for a later epoch before that leader began. It may still open that epoch,
    /// as under Java (`late_pre_vote` in tests/java).
    has_rival: bool,
    /// The longest time without a commit, and the longest that a large write takes.
    limit_ms: u64,
    /// The end of the committed log, and since when it has been there.
    committed: (Offset, Time),
}

impl World {
    pub fn run_with_lasting_faults(&mut self, lasting: Lasting) {
        self.spread_voters();
        let leader = self.await_recovery();
        let timeout_ms = self.plan.fetch_timeout_ms;
        let mut promise = Promise {
            faults: format!("{lasting:?}"),
            healthy: self.node_ids(),
            is_overloaded: false,
            leader: None,
            has_rival: false,
            limit_ms: timeout_ms,
            committed: (Offset(0), self.now),
        };
        match lasting {
            Lasting::BrokenMinority | Lasting::FarAndSlowMinority => {
                self.break_minority(leader, &mut promise)
            }
            Lasting::SlowLinks => self.slow_down_links(&mut promise),
            Lasting::SlowFollowers => self.slow_down_followers(leader, &mut promise),
        }
        tracing::info!(
            ms = self.now.0 / 1000,
            promise.faults,
            "the lasting faults begin"
        );
        for _ in 0..LARGE_WRITES {
            if lasting == Lasting::SlowLinks {
                promise.is_overloaded = true;
                self.try_large_write(&mut promise);
                self.await_brokers(&mut promise);
                (promise.is_overloaded, promise.leader) = (false, None);
            } else {
                self.commit_large_write(&mut promise);
                self.await_brokers(&mut promise);
            }
            let until = self.now.plus_ms(self.rng.random_range(0..4 * timeout_ms));
            while self.now < until {
                self.step_and_check(&mut promise);
            }
        }
        if promise.leader.is_some_and(|(id, _)| id != leader) {
            self.coverage.reach(Mark::BrokenLeaderReplaced);
        }
        if self.plan.controllers {
            let latest = self.checker.images.latest().stable();
            self.checker.history.check(latest);
        }
    }

    /// Gives each pair of voters a distance of its own.
    fn spread_voters(&mut self) {
        let max_us = self.plan.election_timeout_ms * self.rng.random_range(1..=20);
        for (a, b) in self.links().into_iter().filter(|(a, b)| a < b) {
            let us = self.rng.random_range(0..max_us);
            self.links.between(a, b).distance_us = us;
            self.links.between(b, a).distance_us = us;
        }
    }

    /// Waits until all nodes are sound voters, and the last delayed message has arrived. Returns their leader.
    fn await_recovery(&mut self) -> NodeId {
        self.run_until(Time(0).plus_ms(self.plan.faults_until_ms + 5_000));
        loop {
            self.run_until(self.now.plus_ms(self.plan.election_timeout_ms));
            let mut nodes = self.nodes.values();
            if nodes.all(|it| is_sound(it) && it.raft().is_some_and(Raft::is_caught_up))
                && (!self.plan.voters_in_log || self.all_are_voters())
                && let Some((leader, _)) = self.newest_leader()
            {
                return leader;
            }
            assert!(
                self.now < RECOVERED_AT_LATEST,
                "no recovery:{}",
                self.roles()
            );
        }
    }

    fn break_minority(&mut self, leader: NodeId, promise: &mut Promise) {
        let mut broken = self.node_ids();
        broken.shuffle(&mut self.rng);
        if self.rng.random_ratio(4, 5) {
            broken.sort_by_key(|id| *id != leader);
        }
        let healthy = broken.split_off(self.rng.random_range(1..=broken.len() / 2));
        if healthy[0] != leader && self.rng.random_ratio(1, 3) {
            self.leave_behind(healthy[0], leader, promise);
        }
        for id in &broken {
            if self.plan.lasting == Some(Lasting::FarAndSlowMinority) {
                for defect in [Defect::SlowLinks, Defect::LongLinks] {
                    promise.faults += &format!(", {id} has {}", self.inflict(defect, *id));
                }
                continue;
            }
            for _ in 0..self.rng.random_range(1..=2) {
                let defect = *DEFECTS.choose(&mut self.rng).expect("some defects");
                promise.faults += &format!(", {id} has {}", self.inflict(defect, *id));
            }
        }
        if broken.contains(&leader) {
            promise.limit_ms = 4 * self.plan.fetch_timeout_ms * broken.len() as u64;
        }
        (promise.healthy, promise.leader) = (healthy, None);
    }

    /// Keeps a follower down until it lacks large batches, or needs a snapshot.
    fn leave_behind(&mut self, follower: NodeId, leader: NodeId, promise: &mut Promise) {
        self.kill(follower);
        (0..LARGE_WRITES).for_each(|_| self.commit_large_write(promise));
        if !self.plan.voters_in_log {
            self.snapshot(leader);
        }
        self.run_until(self.now.plus_ms(self.plan.fetch_timeout_ms));
        if self.nodes[&leader].disk.log.start().offset > self.nodes[&follower].end() {
            self.coverage.reach(Mark::SnapshotNeededBesideBrokenVoter);
        }
        self.start(follower);
        promise.faults += &format!(", {follower} is behind");
    }

    /// Gives a voter a defect, and describes it. A defect of links hits those in one direction, in both, or any.
    fn inflict(&mut self, defect: Defect, id: NodeId) -> String {
        let shape = self.rng.random_range(0..5);
        let mut links = self.links();
        links.retain(|(from, to)| match shape {
            0 | 1 => *from == id,
            2 => *to == id,
            _ => (*from == id || *to == id) && (shape == 3 || self.rng.random()),
        });
        if let (0 | 1 | 3, Defect::SlowLinks) = (shape, defect) {
            links.extend(self.observers().map(|(broker, _)| (id, broker)));
        }
        let severity: u64 = self.rng.random_range(1..=10);
        let timeout_ms = self.plan.fetch_timeout_ms;
        let bytes_per_s = 2 * LARGE_BYTES * 1000 / (severity * timeout_ms);
        let queue = self.links.add_queue(bytes_per_s, self.rng.random());
        match defect {
            Defect::SlowDisk => self.node(id).sync_us = Some(severity * timeout_ms * 300),
            Defect::Down if self.rng.random() => self.kill(id),
            Defect::Down => self.cut_power(id),
            _ => {}
        }
        for (from, to) in &links {
            let link = self.links.between(*from, *to);
            match defect {
                Defect::SlowLinks => link.queue = Some(queue),
                Defect::LossyLinks => link.loss_percent = 4 * severity as u32,
                Defect::WrongMtu => link.loses_large_packets = true,
                Defect::LongLinks => link.distance_us = severity * timeout_ms * 100,
                Defect::CutLinks => link.loss_percent = 100,
                Defect::Firewall => link.loses_requests = true,
                Defect::SlowDisk | Defect::Down => return format!("{defect:?} {severity}"),
            }
        }
        let links = links.iter().map(|(from, to)| format!(" {from}>{to}"));
        format!("{defect:?} {severity} on{}", String::from_iter(links))
    }

    fn slow_down_links(&mut self, promise: &mut Promise) {
        // A voter needs this long to send one copy of a large write.
        let ms = self.plan.fetch_timeout_ms * self.rng.random_range(1..=15) / 10;
        let is_fair = self.rng.random();
        let brokers = self.observers().map(|(id, _)| id);
        let peers = Vec::from_iter(brokers.chain(self.node_ids()));
        for id in self.node_ids() {
            let queue = Some(self.links.add_queue(LARGE_BYTES * 1000 / ms, is_fair));
            for peer in &peers {
                self.links.between(id, *peer).queue = queue;
            }
        }
        promise.faults += &format!(", {ms} ms for a copy");
        promise.limit_ms = 4 * self.plan.fetch_timeout_ms * (self.nodes.len() as u64 / 2);
    }

    fn slow_down_followers(&mut self, leader: NodeId, promise: &mut Promise) {
        // The leader measures its timeout with its own clock, which may run fast.
        let percent = self.rng.random_range(50..=135);
        let sync_ms = self.plan.fetch_timeout_ms * percent / (100 + self.plan.skew_percent / 2);
        let down = self.rng.random_range(0..=self.nodes.len() / 2);
        let followers = self.node_ids().into_iter().filter(|id| *id != leader);
        for (at, id) in followers.enumerate() {
            self.node(id).sync_us = Some(sync_ms * 1000);
            if at < down {
                self.kill(id);
            }
        }
        promise.faults += &format!(", {sync_ms} ms for a sync");
        // A write may arrive just after the followers have begun to sync earlier ones.
        promise.limit_ms += 2 * sync_ms;
        self.coverage.reach(Mark::AllFollowersSlow);
    }

    /// Sends a large write to each new leader, as a client does, until it is committed. Its time runs from its first
    /// append: before that, a controller may hold it for the commits of other administrators.
    fn commit_large_write(&mut self, promise: &mut Promise) {
        let (start, sent) = (self.checker.committed_end(), self.now);
        let (mut asked, mut began) = (None, None);
        while !self.checker.has_committed_large_batch(start, LARGE_BYTES) {
            let leader = self.serving_leader();
            if let Some((id, _)) = leader.filter(|_| leader != asked) {
                self.write_large(id);
                asked = leader;
            }
            self.step_and_check(promise);
            let is_appended = |(id, _)| {
                let mut batches = self.nodes[&id].batches_from(start);
                batches.any(|it| it.bytes().len() as u64 >= LARGE_BYTES)
            };
            if began.is_some() || leader.is_some_and(is_appended) {
                let since = *began.get_or_insert(self.now);
                self.check_time("a large write is not committed", since, promise);
            }
        }
        if self.now.ms_since(sent) > promise.limit_ms {
            self.coverage.reach(Mark::LargeWriteHeld);
        }
    }

    /// Sends a large write once, and waits until it is committed or its leader is replaced.
    fn try_large_write(&mut self, promise: &mut Promise) {
        while self.serving_leader().is_none() {
            self.step_and_check(promise);
        }
        let (start, leader) = (self.checker.committed_end(), self.serving_leader());
        self.write_large(leader.expect("a leader").0);
        while !self.checker.has_committed_large_batch(start, LARGE_BYTES) {
            if self.serving_leader().is_some_and(|it| Some(it) != leader) {
                return self.coverage.reach(Mark::TooLargeForAllLinks);
            }
            self.step_and_check(promise);
        }
        self.coverage.reach(Mark::CommittedOverSlowLinks);
    }

    /// Checks that every broker gets what is committed now, unless a broken voter leads.
    fn await_brokers(&mut self, promise: &mut Promise) {
        let (end, since) = (self.checker.committed_end(), self.now);
        let limit_ms = promise.limit_ms + BROKER_TIMEOUTS * self.plan.fetch_timeout_ms;
        loop {
            let behind = self
                .observers()
                .find(|(_, it)| it.high_watermark() < Some(end));
            let leader = self.serving_leader();
            let is_broken = leader.is_some_and(|(id, _)| !promise.healthy.contains(&id));
            let Some((broker, _)) = behind.filter(|_| !is_broken) else {
                return;
            };
            assert!(
                self.now.ms_since(since) <= limit_ms,
                "broker {broker} has not reached {end} within {limit_ms} ms ({}):{}",
                promise.faults,
                self.roles()
            );
            self.step_and_check(promise);
        }
    }

    fn serving_leader(&self) -> Option<(NodeId, Epoch)> {
        self.newest_leader().filter(|(id, _)| {
            let node = &self.nodes[id];
            node.watch.active_since.is_some() && !node.is_stalled(self.now)
        })
    }

    /// Makes the commit that is owed after the faults possible, if no client has written since they ended. All of them
    /// may be waiting for lost answers. Returns whether it has written.
    pub fn write_if_idle(&mut self) -> bool {
        let is_idle =
            |(id, _): &(NodeId, Epoch)| self.nodes[id].end() == self.checker.committed_end();
        let Some((leader, _)) = self.serving_leader().filter(is_idle) else {
            return false;
        };
        self.write(leader, 1, 1);
        true
    }

    fn write_large(&mut self, leader: NodeId) {
        self.write(leader, VALUES, VALUE_BYTES);
    }

    fn write(&mut self, leader: NodeId, values: usize, bytes: usize) {
        let value = format!("{:bytes$}", self.now.0).replace(' ', "x");
        if !self.plan.controllers {
            return self.append_value(leader, value, values);
        }
        let request = set_many("large", values, &value);
        let life = self.node(leader).life;
        self.with(leader, life, |core, now| {
            core.on_request(now, now.time, TOKEN, 1, request);
        });
    }

    fn step_and_check(&mut self, promise: &mut Promise) {
        assert!(self.step(), "the run has ended early");
        if self.checker.committed_end() > promise.committed.0 {
            promise.committed = (self.checker.committed_end(), self.now);
        }
        self.check_time("nothing is committed", promise.committed.1, promise);
        if !promise.is_overloaded {
            self.check_leader(promise);
        }
    }

    fn check_leader(&mut self, promise: &mut Promise) {
        let Some((id, epoch)) = promise.leader else {
            let leader = self.serving_leader();
            promise.leader = leader.filter(|(id, _)| promise.healthy.contains(id));
            promise.has_rival = self.checker.pre_voted_in >= leader.map(|(_, epoch)| epoch);
            return;
        };
        if self.nodes[&id].raft().and_then(Raft::leader) == promise.leader {
            return;
        }
        let mut voters = self.nodes.values().filter_map(|it| it.raft());
        assert!(
            promise.has_rival && voters.any(|it| it.quorum_state().epoch > epoch),
            "healthy leader {id} was replaced at {} ms ({}):{}",
            self.now.0 / 1000,
            promise.faults,
            self.roles()
        );
        self.coverage.reach(Mark::DeposedByLatePreVote);
        promise.leader = None;
    }

    fn check_time(&self, what: &str, since: Time, promise: &Promise) {
        assert!(
            self.now.ms_since(since) <= promise.limit_ms,
            "{what} within {} ms from {} ms ({}):{}",
            promise.limit_ms,
            since.0 / 1000,
            promise.faults,
            self.roles()
        );
    }
}
