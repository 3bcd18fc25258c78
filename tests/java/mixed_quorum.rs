//! Quorums of Java's controllers and kraftd: snapshots and changes of voters under a leader of either kind, and leaders
//! that are killed in turn.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, thread,
    time::{Duration, Instant},
};

use kraftd::{
    log::kafka::segments,
    protocol::{Offset, Uuid, api::Response, record_batch::RecordBatch},
};
use rustix::process::Signal;
use testing::limit::RunInTime;

use super::{
    admin_load::{AdminLoad, assert_written_once, commit},
    cluster::{
        Cluster, ELECTION_TIMEOUT, Kind, Leader, Node, START_TIMEOUT, Settings, kraftd, turn,
    },
    failover_under_load::complaints,
    kafka::RELEASE,
    live_quorum::Follower,
    process::{run_to_end, tail, wait_for, wait_for_text},
    releases::RELEASES,
    requests,
};

/// The index of Java's controller beside two of kraftd.
const JAVA: usize = 0;

/// The index of the kraftd controller that gets a new disk.
const REPLACED: usize = 2;

/// The release beside which leaders are killed.
const KILLED_RELEASE: &str = "4.3.1";

/// How long a leader leads before it is killed. Two cores cannot start JVMs much more often.
const LEADERSHIP: Duration = Duration::from_secs(15);

#[test]
fn the_newest_java_shares_a_dynamic_quorum() {
    share_a_quorum(RELEASE, true);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn older_javas_share_a_dynamic_quorum() {
    for release in ["3.9.2", "4.1.2", "4.3.1"] {
        share_a_quorum(release, true);
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn each_java_shares_a_static_quorum() {
    for release in ["3.9.2", "4.1.2", "4.3.1", RELEASE] {
        share_a_quorum(release, false);
    }
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_java_leader_moves_the_voters_into_the_log() {
    const UPGRADE: i8 = 1;
    let _turn = turn();
    let settings = settings(&[Kind::Java(RELEASE), Kind::Kraftd, Kind::Kraftd], RELEASE);
    let mut cluster = Cluster::format_quickly(&settings);
    cluster.start_nodes();
    let upgrade = requests::update_features(&[("kraft.version", 1, UPGRADE)], false);
    led_by(&mut cluster, JAVA, |cluster| {
        cluster.ask_leader(2, &upgrade, |answer| {
            matches!(answer, Response::UpdateFeatures(answer) if answer.error_code.is_ok())
        });
    });
    cluster.wait_for_voters(&[0, 1, 2]);
    led_by(&mut cluster, 1, |cluster| remove_and_add(cluster, JAVA));
}

/// Returns settings with the metadata.version of a release, in which a broker that does not exist stays unfenced.
fn settings(voters: &[Kind], release: &str) -> Settings {
    let mut settings = Settings::new(Kind::Kraftd, 0, 0);
    settings.voters = voters.to_vec();
    let settings = settings.at_version(BTreeMap::from(RELEASES)[release]);
    settings.with("broker.session.timeout.ms=86400000")
}

/// Each kind begins with a snapshot of the other kind and then leads. So its own snapshots show what it has understood.
/// Meanwhile `kraftd check --follow` compares the snapshots of all leaders with the log.
fn share_a_quorum(release: &'static str, voters_in_log: bool) {
    let _turn = turn();
    let mut settings = settings(&[Kind::Java(release), Kind::Kraftd, Kind::Kraftd], release)
        .with("metadata.log.max.record.bytes.between.snapshots=1000");
    settings.voters_in_log = voters_in_log;
    let mut cluster = Cluster::format_quickly(&settings);
    for node in &mut cluster.controllers[1..] {
        node.start();
    }
    cluster.fake_broker(101);
    let admin = AdminLoad::start(&cluster, 15);
    let mut follower = Follower::start(&cluster);

    // kraftd leads.
    follower.wait_for_a_snapshot();
    cluster.controllers[JAVA].start();
    let log = cluster.controllers[JAVA].log();
    wait_for_text(&log, "after downloading snapshot", START_TIMEOUT);
    cluster.wait_until_caught_up(JAVA);
    // A log that begins with a snapshot lacks the earlier records. The check must have read them before that node
    // leads.
    follower.wait_for_a_snapshot();
    if voters_in_log {
        led_by(&mut cluster, 1, |cluster| remove_and_add(cluster, JAVA));
    }

    // Java leads.
    led_by(&mut cluster, JAVA, |cluster| {
        follower.wait_for_a_snapshot();
        admin.check(cluster);
    });
    led_by(&mut cluster, JAVA, |cluster| {
        replace_disk(cluster, release, voters_in_log);
    });
    follower.wait_for_a_snapshot();
    if voters_in_log {
        led_by(&mut cluster, JAVA, |cluster| remove_and_add(cluster, 1));
    }

    // The controller with Java's snapshot leads, and Java follows it.
    let mut writes = 0;
    led_by(&mut cluster, REPLACED, |cluster| {
        follower.wait_for_a_snapshot();
        cluster.wait_until_caught_up(JAVA);
        writes = admin.check(cluster);
    });
    let faults = faults(&cluster.controllers[JAVA]);
    assert!(faults.is_empty(), "Java {release} has logged {faults:#?}");
    let (quorum, changes) = match voters_in_log {
        true => ("dynamic", ", voters removed and added by both"),
        false => ("static", ""),
    };
    println!(
        "Java {release}, {quorum}: both have led and fetched the other's snapshot{changes}; {writes} acknowledged writes, \
         all there; {} snapshots equal to the log",
        follower.snapshots()
    );
}

/// Returns the errors in the log of a Java controller, each with its exception. Leaves out those that any quorum has by
/// chance.
fn faults(node: &Node) -> BTreeSet<String> {
    const BY_CHANCE: [&str; 4] = [
        // A request has reached a controller that does not lead.
        "NotControllerException",
        // The test asks before the controller has read the metadata.
        "apiKey=DESCRIBE_CLUSTER",
        // The machine is busy, or the process was suspended.
        "Exceptionally slow controller event",
        // Java cannot encode its own refusal of a FetchSnapshot request, for example after it has resigned.
        "\"this.unalignedRecords\" is null",
    ];
    let log = node.log_text();
    let lines = log.lines().zip(log.lines().skip(1).chain([""]));
    let with_cause = |(line, next): (&str, &str)| {
        // The content of a request differs between runs.
        let line = line.split(", apiVersion=").next().unwrap_or_default();
        let cause = Some(next).filter(|next| !next.starts_with('['));
        complaints(&format!("{line} {}", cause.unwrap_or_default())).next()
    };
    let is_by_chance = |error: &String| BY_CHANCE.iter().any(|sign| error.contains(sign));
    let errors = lines.filter_map(with_cause);
    errors.filter(|error| !is_by_chance(error)).collect()
}

/// Gives a kraftd controller an empty disk while Java leads.
fn replace_disk(cluster: &mut Cluster, release: &str, voters_in_log: bool) {
    let joins_by_itself = voters_in_log && release >= "4.2";
    let node = &mut cluster.controllers[REPLACED];
    let old = node.directory_id();
    node.kill();
    node.replace_disk(&cluster.cluster_id);
    if joins_by_itself {
        node.add_property("controller.quorum.auto.join.enable=true");
    }
    let before = node.log_text().len();
    node.start();
    wait_for("a snapshot from Java", START_TIMEOUT, || {
        let fetches = node.log_text()[before..].contains("fetching a snapshot");
        fetches.then_some(()).ok_or_else(|| tail(&node.log()))
    });
    if voters_in_log && !joins_by_itself {
        remove(cluster, REPLACED, old);
        add(cluster, REPLACED);
    }
    if voters_in_log {
        cluster.wait_for_voters(&[0, 1, 2]);
    }
    cluster.wait_until_caught_up(REPLACED);
    wait_until_it_votes(&cluster.controllers[REPLACED]);
}

fn wait_until_it_votes(node: &Node) {
    wait_for("a voter that votes", START_TIMEOUT, || {
        let mut command = kraftd("status");
        command.args(["--json", "--timeout", "2s"]);
        let output = command.arg(node.properties()).output_in_time();
        let printed = output.expect("kraftd runs").stdout;
        let status: serde_json::Value = serde_json::from_slice(&printed).unwrap_or_default();
        let is_sound = status["node"]["standing"]["state"] == "sound";
        is_sound.then_some(()).ok_or_else(|| status.to_string())
    });
}

/// Removes a follower from the voters and adds it again. kraftd is stopped meanwhile, because its leader is Java: 3.9.2
/// ends with a fatal fault if any voter answers a BeginQuorumEpoch request after its removal
/// (`LeaderState.ensureValidVoter`).
fn remove_and_add(cluster: &mut Cluster, index: usize) {
    let others: Vec<usize> = (0..3).filter(|other| *other != index).collect();
    let is_stopped = cluster.controllers[index].kind == Kind::Kraftd;
    if is_stopped {
        cluster.controllers[index].kill();
        // The leader handles responses that were in flight before this is committed.
        cluster.write("log.retention.ms", "86400002");
    }
    remove(cluster, index, cluster.controllers[index].directory_id());
    cluster.wait_for_voters(&others);
    if is_stopped {
        cluster.controllers[index].start();
    }
    add(cluster, index);
    cluster.wait_for_voters(&[0, 1, 2]);
}

fn remove(cluster: &Cluster, index: usize, directory_id: Uuid) {
    let id = cluster.controllers[index].id;
    let request = requests::remove_voter(&cluster.cluster_id, id, directory_id);
    commit(cluster, 0, &request);
}

fn add(cluster: &Cluster, index: usize) {
    let node = &cluster.controllers[index];
    let request = requests::add_voter(
        &cluster.cluster_id,
        node.id,
        node.directory_id(),
        node.address(),
    );
    commit(cluster, 0, &request);
}

/// Runs a step while this controller leads. On a busy machine there may be an election meanwhile; then the step is
/// repeated.
#[track_caller]
fn led_by(cluster: &mut Cluster, index: usize, mut step: impl FnMut(&mut Cluster)) {
    const ATTEMPTS: usize = 8;
    for _ in 0..ATTEMPTS {
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
        if leader.index != index {
            hand_over(cluster, leader, index);
            continue;
        }
        step(cluster);
        if cluster.wait_for_leader(ELECTION_TIMEOUT).epoch == leader.epoch {
            return;
        }
    }
    panic!("controller {} does not stay the leader", index + 1);
}

/// Lets another controller lead. The third one misses a write, and then the leader fails. So the third one cannot be
/// elected.
fn hand_over(cluster: &mut Cluster, leader: Leader, to: usize) {
    let third = 3 - leader.index - to;
    take_away(&mut cluster.controllers[third]);
    // A Fetch that is in flight may still bring the first write to a suspended controller.
    for value in ["86400000", "86400001"] {
        let change = [("log.retention.ms", requests::SET, Some(value))];
        let request = requests::alter((requests::BROKER, ""), &change, false);
        let client = cluster.controllers[leader.index].connect();
        let _ = client.and_then(|mut client| client.exchange(1, &request));
    }
    take_away(&mut cluster.controllers[leader.index]);
    bring_back(&mut cluster.controllers[third]);
    // A suspended leader would not answer, so it is not asked.
    wait_for("the next leader", ELECTION_TIMEOUT, || {
        let mut running = [to, third].into_iter();
        let known = running.find_map(|index| cluster.controllers[index].leads());
        let has_committed = known.is_some_and(|it| it.high_watermark > leader.high_watermark);
        has_committed
            .then_some(())
            .ok_or_else(|| cluster.controller_tails())
    });
    bring_back(&mut cluster.controllers[leader.index]);
    cluster.wait_until_caught_up(leader.index);
    cluster.wait_until_caught_up(third);
}

/// Kills kraftd, but only suspends Java, which takes long to start.
fn take_away(node: &mut Node) {
    match node.kind {
        Kind::Java(_) => node.process().signal(Signal::STOP),
        _ => node.kill(),
    }
}

fn bring_back(node: &mut Node) {
    match node.kind {
        Kind::Java(_) => node.process().signal(Signal::CONT),
        _ => node.start(),
    }
}

/// Runs every mixture of three at the same time, for `KRAFTD_MIXED_SECONDS`. Java alone is the reference.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn mixed_quorums_survive_leaders_killed_in_turn() {
    let _turn = turn();
    let seconds = env::var("KRAFTD_MIXED_SECONDS");
    let seconds: u64 = seconds.map_or(60, |text| text.parse().expect("a number of seconds"));
    let (java, ours) = (Kind::Java(KILLED_RELEASE), Kind::Kraftd);
    let mixtures = [[java, java, java], [java, java, ours], [java, ours, ours]];
    let [reference, mixed @ ..] = thread::scope(|scope| {
        let duration = Duration::from_secs(seconds);
        let runs = mixtures.map(|voters| scope.spawn(move || kill_leaders(&voters, duration)));
        runs.map(|run| run.join().expect("the quorum has passed"))
    });
    println!("errors of Java alone: {:#?}", reference.1);
    for (_cluster, errors) in &mixed {
        let more: Vec<&String> = errors.difference(&reference.1).collect();
        println!("further errors of Java beside kraftd: {more:#?}");
        assert!(more.is_empty());
    }
}

/// Returns the cluster, whose folder is kept if the test fails later, and the errors in the logs of Java's controllers.
fn kill_leaders(voters: &[Kind], duration: Duration) -> (Cluster, BTreeSet<String>) {
    // Without snapshots, every voter keeps the whole log.
    let settings = settings(voters, KILLED_RELEASE)
        .with("metadata.log.max.record.bytes.between.snapshots=1000000000000")
        .with("metadata.log.max.snapshot.interval.ms=0");
    let mut cluster = Cluster::format_quickly(&settings);
    cluster.start_nodes();
    cluster.fake_broker(101);
    let admin = AdminLoad::start(&cluster, 20);
    let (start, mut kills) = (Instant::now(), [0_u32; 3]);
    while start.elapsed() < duration {
        // Some voters hardly ever win an election by themselves, such as kraftd beside two of Java.
        let rarest = (0..3).min_by_key(|index| kills[*index]).expect("a voter");
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
        if kills[leader.index] > kills[rarest] {
            hand_over(&mut cluster, leader, rarest);
        }
        thread::sleep(LEADERSHIP);
        admin.wait_for_more(10);
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        cluster.controllers[leader].kill();
        kills[leader] += 1;
        admin.wait_for_more(10);
        cluster.controllers[leader].start();
        cluster.wait_until_caught_up(leader);
    }
    let acknowledged = admin.acknowledged();
    drop(admin);
    let end = cluster.wait_for_leader(ELECTION_TIMEOUT).high_watermark;
    for index in 0..3 {
        cluster.wait_until_caught_up(index);
    }
    let mut errors = BTreeSet::new();
    for node in &mut cluster.controllers {
        assert_eq!(node.process().ended(), None, "node {} has ended", node.id);
        if node.kind != Kind::Kraftd {
            errors.extend(faults(node));
        }
    }
    cluster.controllers.iter_mut().for_each(Node::kill);
    let logs = cluster
        .controllers
        .iter()
        .map(|node| log_on_disk(node, end));
    let logs: Vec<Vec<RecordBatch>> = logs.collect();
    assert!(logs.iter().all(|log| *log == logs[0]), "the logs differ");
    assert_written_once(&acknowledged, &logs[0]);
    let letter = |kind: &Kind| if *kind == Kind::Kraftd { 'K' } else { 'J' };
    println!(
        "{}: in {} s the voters were killed as leader {kills:?} times; {} acknowledged writes, all there; three equal logs \
         up to offset {end}",
        voters.iter().map(letter).collect::<String>(),
        start.elapsed().as_secs(),
        acknowledged.len()
    );
    (cluster, errors)
}

/// Returns the batches before `end` on the disk of a controller that does not run.
fn log_on_disk(node: &Node, end: Offset) -> Vec<RecordBatch> {
    if node.kind == Kind::Kraftd {
        let mut command = kraftd("storage");
        command.args(["export", "-c"]).arg(node.properties());
        run_to_end("kraftd storage export", command);
    }
    let files = segments::list(&node.metadata_folder()).expect("the segments");
    let batches = segments::batches(files).map_while(Result::ok);
    let batches: Vec<RecordBatch> = batches.take_while(|it| it.end_offset() <= end).collect();
    let reached = batches.last().map(RecordBatch::end_offset);
    assert_eq!(reached, Some(end), "the end of the log of node {}", node.id);
    batches
}
