//! Lists what can go wrong and what must hold, and where the simulation covers each. tests/FAULTS.md is generated from
//! it: a test compares the two, and `UPDATE=1` rewrites the page.

use std::{env, fmt::Debug, fs};

use testing::repository;

use crate::simulation::{
    coverage::Mark,
    nemesis::Fault::{self, *},
};

/// Something that goes wrong.
struct Harm {
    number: u8,
    what: &'static str,
    faults: &'static [Fault],
    /// Where the simulation does this other than by `faults`, or which other test does it.
    place: Place,
    /// What the usual seeds must reach, besides the faults themselves.
    reached: &'static [Mark],
}

/// Something that must hold.
struct Rule {
    number: u8,
    what: &'static str,
    places: &'static [Place],
}

#[derive(Clone, Copy)]
enum Place {
    Nowhere,
    /// A file of the simulation, and text that it must contain.
    In(&'static str, &'static str),
    /// Another test or document.
    Elsewhere(&'static str),
}

use Place::{Elsewhere, In, Nowhere};

const fn harm(
    number: u8,
    what: &'static str,
    faults: &'static [Fault],
    place: Place,
    reached: &'static [Mark],
) -> Harm {
    Harm {
        number,
        what,
        faults,
        place,
        reached,
    }
}

const fn rule(number: u8, what: &'static str, places: &'static [Place]) -> Rule {
    Rule {
        number,
        what,
        places,
    }
}

#[rustfmt::skip]
const HARMS: &[Harm] = &[
    harm(1, "a process is killed at any moment", &[Kill], In("plan.rs", "crash_one_in"), &[Mark::CrashedBetweenEffects]),
    harm(2, "all nodes fail at once", &[Blackout], Nowhere, &[]),
    harm(3, "a power failure, which loses any part of the unsynced data", &[PowerCut, Blackout], Nowhere, &[Mark::TornTail]),
    harm(4, "a write is torn", &[PowerCut], Elsewhere("within a file: tests/crash_lab"), &[Mark::TornTail]),
    harm(5, "a sync fails, once or every time from then on", &[FailSync, WearOut], In("worn.rs", "fn a_worn_disk_stops_only_its_own_node"), &[Mark::SyncFailed, Mark::StartFailedOnWornDisk, Mark::CommittedBesideWornDisk]),
    harm(6, "a write reports an error, whether or not it was done", &[FailWrite], Elsewhere("each call of the real log: tests/it/mistakes"), &[Mark::WriteFailed]),
    harm(7, "a disk is full for a while", &[FullDisk], Nowhere, &[Mark::DiskFull]),
    harm(8, "corruption of the log, of a snapshot or of the saved vote", &[DamageDisk], Nowhere, &[Mark::LogRotted, Mark::SnapshotRotted, Mark::SnapshotRotRefused, Mark::VoterStateLost, Mark::Amnesiac, Mark::Recovered]),
    harm(9, "misdirected writes, old versions of files, missing files", &[DamageDisk], Nowhere, &[Mark::WriteMisdirected, Mark::TailLost, Mark::CutUndone, Mark::SnapshotLost, Mark::Amnesiac]),
    harm(10, "a blank disk, also while a leader still counts on the old one; the disk of another node", &[ReplaceDisk, LostPromises, SwapDisks], Nowhere, &[Mark::BlankDisk, Mark::WrongDiskRefused]),
    harm(11, "a disk is slow or stalls", &[SlowDisk, HungDisk], Nowhere, &[Mark::StoodStillInSync, Mark::SyncShared]),
    harm(12, "network partitions, lasting or flapping", &[Partition, Flap], Nowhere, &[]),
    harm(13, "partial partitions: one direction, a ring or a bridge remains; only requests or only responses are lost", &[Partition], In("plan.rs", "one_way_partitions"), &[]),
    harm(14, "clients reach some nodes and not others", &[CutClients], Nowhere, &[Mark::NotController]),
    harm(15, "links delay messages and deliver them in a burst", &[Clog], Nowhere, &[]),
    harm(16, "messages are lost, duplicated, reordered or late, or arrive after their sender has ended; connections break", &[Reset], In("plan.rs", "delay_one_in"), &[Mark::RequestOutlivedSender]),
    harm(17, "half-open connections, truncated frames, one byte at a time", &[], Elsewhere("tests/faults, tests/it/mistakes, src/node/server/connection/mod.rs"), &[]),
    harm(18, "a process is suspended and resumed", &[Pause], In("clients.rs", "sleep_ms"), &[]),
    harm(19, "clocks jump, or run fast or slow", &[WallClockJump], In("plan.rs", "skew_percent"), &[]),
    harm(20, "a host is out of CPU time or memory", &[Overload], Nowhere, &[]),
    harm(21, "host names are unknown or resolve to another node, at the start and later", &[WrongName], Nowhere, &[Mark::SentToWrongName]),
    harm(22, "a process dies between any two effects: votes, appends, snapshots, installations", &[], In("rim.rs", "fn crashes_here"), &[Mark::CrashedBetweenEffects]),
    harm(23, "a follower is far behind; its snapshot is deleted or replaced while it is fetched", &[Snapshot], Nowhere, &[Mark::SnapshotInstalled, Mark::SnapshotGoneMeanwhile, Mark::SnapshotAbandoned]),
    harm(24, "logs diverge, over several epochs", &[Partition, Kill], Nowhere, &[Mark::Diverged, Mark::DivergedOverEpochs, Mark::Truncated]),
    harm(25, "overload: ten times as many requests, topics with thousands of partitions, events that take seconds", &[Rush, Overload], In("rush.rs", "fn no_live_broker_is_fenced_under_overload"), &[Mark::HugeTopicCreated, Mark::BusyForASecond, Mark::HeartbeatAnsweredEarly]),
    harm(26, "brokers start and stop, gracefully or not; two processes use one id; old epochs; failed disks", &[], In("clients.rs", "failed_directory"), &[Mark::DuplicateBrokerRefused, Mark::TwinRefused, Mark::TwinTookOver, Mark::StaleBrokerEpochRefused, Mark::BrokerLeftInOrder, Mark::LeaderMovedFromFailedDisk]),
    harm(27, "rolling restarts of controllers, also with another release", &[Resign], In("rim.rs", "fn change_release"), &[Mark::ReleaseChanged, Mark::StoppedGracefully]),
    harm(28, "requests from foreign nodes: other clusters, wrong ids, past and future epochs", &[Stranger], Nowhere, &[]),
    harm(29, "voters kept in the log change: the administrator removes one, or a new disk makes it another replica", &[], In("voters.rs", "fn remove_voter"), &[Mark::VoterRemoved, Mark::VoterReplaced]),
    harm(30, "brokers are killed, also with the active controller or their host; their connections close; proxies restart", &[], In("processes.rs", "fn disturb_broker"), &[Mark::DeathProven, Mark::FencedEarly, Mark::ReplacedEarly, Mark::DiedWithController, Mark::LiveBrokerRefused]),
    harm(31, "a node restarts with another file: with or without the list of voters, and with or without bootstrap servers", &[], In("files.rs", "fn draw_file"), &[Mark::LostDataAndVoterList]),
    harm(32, "faults that never end: slow, lossy and long links, a wrong MTU, firewalls and slow disks", &[], In("liveness.rs", "enum Defect"), Mark::OF_LASTING_FAULTS),
    harm(33, "any input arrives while writes are staged, between the steps of a large operation, or during a change of voters", &[], In("crossing.rs", "fn every_input_meets_every_situation"), &[]),
];

#[rustfmt::skip]
const RULES: &[Rule] = &[
    rule(1, "an epoch has one leader", &[In("checker.rs", "fn on_leader")]),
    rule(2, "epochs and votes never go back, and are saved", &[In("witness.rs", "saved as it is"), In("checker.rs", "fn on_vote")]),
    rule(3, "logs are equal up to the high watermark", &[In("checker.rs", "fn compare")]),
    rule(4, "a leader has all committed records", &[In("checker.rs", "fn on_leader")]),
    rule(5, "the high watermark that an observer sees never goes back", &[In("observer.rs", "high watermark {reached} after")]),
    rule(6, "committed records are synced to the disks of a majority", &[In("witness.rs", "disks have it")]),
    rule(7, "no committed record is truncated", &[In("checker.rs", "fn on_truncate")]),
    rule(8, "a leader commits by counting only records of its own epoch", &[In("checker.rs", "fn on_count")]),
    rule(9, "a voter votes once in an epoch, across restarts", &[In("checker.rs", "fn on_vote")]),
    rule(10, "a pre-vote changes nothing", &[In("wire.rs", "remembers a pre-vote")]),
    rule(11, "a snapshot equals the state that the log before it leads to", &[In("checker.rs", "fn on_snapshot")]),
    rule(12, "an installed snapshot replaces the log", &[In("witness.rs", "raft knows the log"), In("checker.rs", "fn compare")]),
    rule(13, "a leader that a majority does not follow resigns", &[In("watch.rs", "fn check_quorum")]),
    rule(14, "a voter that may have lost records does not vote", &[In("checker.rs", "fn on_forgotten"), In("witness.rs", "fn check_voters"), In("beyond.rs", "fn data_loss_after_damage_to_a_majority_is_never_silent")]),
    rule(15, "an acknowledged change is in the log once, and stays", &[In("history.rs", "fn acknowledge"), In("history.rs", "fn once")]),
    rule(16, "a refused change is not in the log", &[In("history.rs", "was refused for good")]),
    rule(17, "equal logs lead to equal states", &[In("witness.rs", "fn compare_image"), In("images.rs", "fn agrees")]),
    rule(18, "ids are unique; epochs and blocks of producer ids only increase", &[In("images.rs", "impl Before"), In("history.rs", "given away twice")]),
    rule(19, "a partition leader is in sync, not fenced, and has its replica on a working disk", &[In("images.rs", "fn check_brokers"), In("images.rs", "fn check_directory")]),
    rule(20, "a broker in the ISR is a replica, and is not in the ELR, too", &[In("images.rs", "fn check_partition")]),
    rule(21, "a metadata transaction is applied as a whole or not at all", &[In("images.rs", "stable()"), Elsewhere("tests/core/scripts/metadata")]),
    rule(22, "live brokers are not fenced, silent ones are", &[In("witness.rs", "fn check_fencing"), In("processes.rs", "for dead, and it lives"), In("watch.rs", "fn check_sessions")]),
    rule(23, "a client does only what the ACLs allow", &[Elsewhere("tests/core/controller/access.rs"), Elsewhere("tests/java/differential")]),
    rule(24, "every record can be replayed", &[In("images.rs", "committed, but")]),
    rule(25, "five election timeouts after the last fault, something is committed again", &[In("world.rs", "five election timeouts")]),
    rule(26, "at the end all nodes are up to date, and no broker is fenced", &[In("ending.rs", "fn check_end"), In("ending.rs", "fn check_controllers")]),
    rule(27, "no node is busy without a reason, and every request is answered in time", &[In("watch.rs", "fn watch_wake"), In("watch.rs", "fn watch_fetch"), In("observer.rs", "is kept busy with nothing"), In("watch.rs", "has not answered")]),
    rule(28, "memory is limited by the size of the data", &[In("watch.rs", "fn check_log_length"), Elsewhere("tests/hostile")]),
    rule(29, "Java's brokers reach the same state", &[In("observer.rs", "broker {me} exits"), Elsewhere("tests/java")]),
    rule(30, "a session ends early only with a proof of death and without a doubt; unclean elections still wait for its timeout", &[In("witness.rs", "early, and a majority was silent"), Elsewhere("tests/core/messages/brokers/fencing.rs")]),
    rule(31, "a broker that has stopped is not unfenced in the same epoch", &[In("images.rs", "unfenced after its controlled shutdown"), Elsewhere("tests/core/messages/brokers/fencing.rs")]),
    rule(32, "a dead follower is fenced when the controller takes it out of an ISR, so that no high watermark waits for it", &[Elsewhere("tests/core/messages/brokers/replicas.rs")]),
    rule(33, "faults below the timeouts cause no election and no fencing", &[In("hiccups.rs", "fn hiccups_cause_no_election_and_no_fencing"), In("watch.rs", "fn watch_candidate")]),
    rule(34, "a healthy majority commits and keeps its leader, whatever ails the other voters", &[In("liveness.rs", "fn step_and_check")]),
    rule(35, "a follower needs one sync for a response", &[In("watch.rs", "fn watch_disk_task")]),
    rule(36, "a broker with a sound link catches up, although it drops late responses", &[In("liveness.rs", "fn await_brokers"), In("ending.rs", "has not caught up after healing")]),
];

const INTRODUCTION: &str = "# Faults and invariants

What can go wrong in a quorum, what must hold all the same, and where the [simulation](SUITES.md#the-simulation) covers
it. Faults have the names in `tests/core/simulation/nemesis.rs`. In the runs of `cargo test-optimised`, each fault must have an
effect, and everything in the last column must happen. This page is generated from `tests/core/simulation/atlas.rs`, and a
test checks that every place exists.
";

impl Place {
    fn description(&self) -> Option<String> {
        match self {
            Nowhere => None,
            In(file, what) => Some(format!("`{file}`: `{what}`")),
            Elsewhere(where_) => Some((*where_).to_owned()),
        }
    }
}

fn names<T: Debug>(of: &[T]) -> String {
    let names = of.iter().map(|one| format!("`{one:?}`"));
    names.collect::<Vec<_>>().join(", ")
}

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    page += "\n## What goes wrong\n\n| | fault | where | what the runs must reach |\n|---|---|---|---|\n";
    for harm in HARMS {
        let faults = Some(names(harm.faults)).filter(|names| !names.is_empty());
        let places: Vec<String> = faults.into_iter().chain(harm.place.description()).collect();
        page += &format!(
            "| {} | {} | {} | {} |\n",
            harm.number,
            harm.what,
            places.join("; "),
            names(harm.reached)
        );
    }
    page += "\n## What must hold\n\n| | invariant | where it is checked |\n|---|---|---|\n";
    for rule in RULES {
        let places = rule.places.iter().filter_map(Place::description);
        let places = places.collect::<Vec<_>>().join("; ");
        page += &format!("| {} | {} | {places} |\n", rule.number, rule.what);
    }
    page
}

#[test]
fn the_page_of_faults_is_up_to_date() {
    let path = repository("tests/FAULTS.md");
    if env::var("UPDATE").is_ok() {
        fs::write(&path, page()).expect("a page that can be written");
    }
    let written = fs::read_to_string(&path).expect("tests/FAULTS.md");
    assert!(
        written == page(),
        "tests/FAULTS.md is old: UPDATE=1 writes it"
    );
}

#[test]
fn every_place_on_the_page_of_faults_exists() {
    let places = HARMS.iter().map(|harm| harm.place);
    let places = places.chain(RULES.iter().flat_map(|rule| rule.places.iter().copied()));
    for place in places {
        if let In(file, what) = place {
            let text = fs::read_to_string(repository("tests/core/simulation").join(file));
            let found = text.is_ok_and(|text| text.contains(what));
            assert!(found, "{file} has no {what:?}");
        }
    }
    for (fault, _) in Fault::ALL {
        let known = HARMS.iter().any(|harm| harm.faults.contains(fault));
        assert!(known, "{fault:?} is missing");
    }
    let asserted = [
        Mark::OF_RAFT,
        Mark::OF_RAFT_ALONE,
        Mark::OF_CONTROLLERS,
        Mark::OF_VOTERS_IN_LOG,
        Mark::OF_PROCESSES,
        Mark::OF_LASTING_FAULTS,
    ]
    .concat();
    for mark in HARMS.iter().flat_map(|harm| harm.reached) {
        assert!(asserted.contains(mark), "no test asks for {mark:?}");
    }
}
