//! Faults that stay below the timeouts. Each election and each fencing is needless then, and fails the run.

use kraftd::{protocol::NodeId, time::Time};
use rand::{RngExt, seq::IndexedRandom};

use crate::simulation::{
    clients::Heartbeats, coverage::Mark, for_each_seed, plan::Plan, seeds, world::World,
};

const SEEDS: u64 = 24;
/// By this time, the quorum has a leader and the brokers have registered.
const SETTLED: Time = Time(6_000_000);

#[derive(Clone, Copy, Debug)]
enum Hiccup {
    /// All connections of a node to the other nodes break.
    Reset,
    Pause,
    /// All packets of a host are lost. TCP delivers them afterwards.
    Loss,
    /// The connections break, and new ones do not come about at first.
    ResetAndLoss,
    HungDisk,
}

const HICCUPS: [Hiccup; 5] = [
    Hiccup::Reset,
    Hiccup::Pause,
    Hiccup::Loss,
    Hiccup::ResetAndLoss,
    Hiccup::HungDisk,
];

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn hiccups_cause_no_election_and_no_fencing() {
    for_each_seed(seeds(SEEDS), run);
}

/// All controllers lose all packets for nearly a session. TCP backs off, so it lets the brokers through later than the
/// voters.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn an_outage_of_all_controllers_causes_no_fencing() {
    for_each_seed(seeds(SEEDS / 4), |seed| {
        let mut world = World::new(Plan {
            fetch_timeout_ms: 12_000,
            faults_until_ms: 60_000,
            ends_at_ms: 120_000,
            ..plan(seed)
        });
        world.run_until(SETTLED.plus_ms(2 * world.plan.fetch_timeout_ms));
        let ms = world.rng.random_range(6_000..8_000);
        let (early, late) = (world.now.plus_ms(ms), world.now.plus_ms(ms * 3 / 2));
        for id in world.node_ids() {
            world.suffer(Hiccup::Loss, id, early);
            world.lose_packets(id, world.client_ids(), late);
        }
        world.run_until(late.plus_ms(world.plan.session_timeout_ms));
        let has_fenced = world.coverage.marks.contains_key(&Mark::BrokerFenced);
        assert!(
            !has_fenced,
            "seed {seed}: an outage of {ms} ms has caused a fencing"
        );
    });
}

/// Returns a plan without faults, on machines that are much quicker than the timeouts.
fn plan(seed: u64) -> Plan {
    let drawn = Plan::with_processes(seed);
    Plan {
        nodes: drawn.nodes.max(3),
        fetch_timeout_ms: drawn.fetch_timeout_ms.max(500),
        request_timeout_ms: drawn.request_timeout_ms.max(500),
        session_timeout_ms: 9_000,
        fetch_max_bytes: 1 << 20,
        max_delay_us: drawn.max_delay_us.min(5_000),
        max_sync_us: drawn.max_sync_us.min(10_000),
        record_us: 0,
        skew_percent: drawn.skew_percent.min(10),
        faults: Default::default(),
        lose_one_in: None,
        delay_one_in: None,
        crash_one_in: None,
        calm_brokers: true,
        twin: false,
        heartbeats: Heartbeats::All,
        faults_until_ms: 40_000,
        ends_at_ms: 50_000,
        ..drawn
    }
}

fn run(seed: u64) {
    let mut world = World::new(plan(seed));
    let timeout_ms = world.plan.fetch_timeout_ms;
    let end = Time(world.plan.faults_until_ms * 1000);
    world.run_until(SETTLED);
    let (leader, epoch) = world.newest_leader().expect("a leader");
    while world.now.plus_ms(2 * timeout_ms) < end {
        let hiccup = *HICCUPS.choose(&mut world.rng).expect("some hiccups");
        let victim = match world.rng.random() {
            true => leader,
            false => NodeId(world.rng.random_range(1..=world.plan.nodes)),
        };
        // The leader may have held a Fetch for a quarter of the timeout already.
        let ms = world.rng.random_range(0..timeout_ms * 6 / 10);
        let at_ms = world.now.0 / 1000;
        world.suffer(hiccup, victim, world.now.plus_ms(ms));
        world.run_until(world.now.plus_ms(ms + timeout_ms));
        let cause = format!("seed {seed}: {hiccup:?} of node {victim} for {ms} ms at {at_ms} ms");
        assert_eq!(
            world.newest_leader(),
            Some((leader, epoch)),
            "{cause} has caused an election, with a fetch timeout of {timeout_ms} ms"
        );
        let has_fenced = world.coverage.marks.contains_key(&Mark::BrokerFenced);
        assert!(!has_fenced, "{cause} has caused a fencing");
    }
}

impl World {
    fn lose_packets(
        &mut self,
        victim: NodeId,
        others: impl IntoIterator<Item = NodeId>,
        until: Time,
    ) {
        for other in others {
            self.network.clog((other, victim), until);
            self.network.clog((victim, other), until);
        }
    }

    fn suffer(&mut self, hiccup: Hiccup, victim: NodeId, until: Time) {
        let peers = self.node_ids().into_iter().filter(|id| *id != victim);
        match hiccup {
            Hiccup::Reset => {
                for peer in peers {
                    self.drop_connection(peer, victim);
                    self.drop_connection(victim, peer);
                }
            }
            Hiccup::Pause => self.node(victim).pause(until),
            Hiccup::Loss => self.lose_packets(victim, peers.chain(self.client_ids()), until),
            Hiccup::ResetAndLoss => {
                self.suffer(Hiccup::Reset, victim, until);
                self.suffer(Hiccup::Loss, victim, until);
            }
            Hiccup::HungDisk => self.node(victim).hung_until = Some(until),
        }
    }
}
