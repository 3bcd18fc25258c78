//! One mistake of an operator, drawn by a seed. Real clients are the judge: if a producer or a consumer group fails,
//! `status` or `check` must lead to the cause. Even seeds have the tutorial's nodes, and odd ones a secured cluster.
//!
//! Each seed prints a row: the mistake, what clients felt, the verdict, the codes of `status`, the number of problems
//! that `check` has found, and the lead.

mod draw;
mod files;

use std::{
    collections::BTreeSet,
    fs, thread,
    time::{Duration, Instant},
};

use kraftd::{protocol::api::Response, words::joined};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use testing::{cluster::shared_turn, limit::LIMIT, needs, requests, rerun, sandbox, seeds};

use self::draw::{Files, Mistake};
use super::{operator::Finding, setup::Setup, stage::Stage};

/// Seed 43: only the listener for clients has a wrong host. Seed 51: the brokers have a wrong password for each other.
const FAILED_ONCE: [u64; 2] = [43, 51];
/// How long the operator waits for a start.
const START_PATIENCE: Duration = Duration::from_secs(45);
const CATCH_UP_PATIENCE: Duration = Duration::from_secs(30);
/// A leader drops a follower from the ISR after at most 45 seconds.
const FINDING_PATIENCE: Duration = Duration::from_secs(50);
const CLIENT_PATIENCE_SECONDS: u64 = 20;

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_mistake_that_fails_clients_is_found() {
    if let Some(_network) = sandbox::enter(&[1, 2, 3, 101, 102, 103]) {
        return seeds::to_run(0).for_each(play);
    }
    needs!(Namespaces);
    let _turn = shared_turn();
    let failed_once = FAILED_ONCE.into_iter().filter(|_| !seeds::is_single());
    for seed in BTreeSet::from_iter(seeds::to_run(2).chain(failed_once)) {
        let mut program = sandbox::this_program();
        program.env("KRAFTD_SEED", seed.to_string());
        rerun::assert_passes(program, &rerun::test_name(), 2 * LIMIT);
    }
}

/// What the operator has done wrong.
struct Cause {
    text: String,
    key: String,
    nodes: Vec<i32>,
}

fn play(seed: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let setup = [Setup::BothRoles, Setup::Secured][seed as usize % 2];
    let has_too_few_brokers = rng.random_ratio(1, 15);
    let brokers = if has_too_few_brokers {
        rng.random_range(1..3)
    } else {
        3
    };
    let (mut stage, files) = files::stage(setup, brokers, setup == Setup::Secured && rng.random());
    let replicas = if rng.random() { brokers } else { 1 };
    stage.start(&stage.ids());
    stage.run(1, "kraftd status FILE --wait --timeout 3m");
    stage.fill("orders", &assignment(brokers, replicas));

    let cause = match has_too_few_brokers {
        true => Cause {
            text: format!("only {brokers} of 3 brokers"),
            key: "offsets.topic.replication.factor".to_owned(),
            nodes: Vec::new(),
        },
        false => {
            // A new cluster has no topic for the offsets of groups yet.
            if rng.random() {
                assert_eq!(stage.try_client("consume orders 100"), Ok("100".to_owned()));
            }
            let said = Said::ask(&stage, 1);
            assert!(said.is_all_clear(), "a false alarm: {said:#?}");
            make(Mistake::draw(&files, &mut rng), &files, &mut stage)
        }
    };
    let host = rng.random_range(1..=stage.controller_ids().len() as i32);
    let (failure, said) = observe(&mut stage, host, &cause);

    println!("{said:#?}");
    let lead = said.lead_to(&cause, &stage);
    let verdict = stage.agreed_verdict(&stage.view_of(host));
    println!(
        "KRAFTD_SEED={seed} | {setup:?}, factor {replicas} | {} | {} | {} | {} | {} | {}",
        cause.text,
        failure.unwrap_or("served"),
        verdict.level,
        joined(said.status.iter().map(|it| &it.code)),
        said.check.len(),
        lead.unwrap_or("no lead"),
    );
    assert!(
        failure.is_none() || lead.is_some(),
        "nothing leads to the cause"
    );
}

/// Returns the replicas of a topic in which each broker leads one partition.
fn assignment(brokers: usize, replicas: usize) -> String {
    joined((0..brokers).map(|first| {
        joined((first..first + replicas).map(|at| 101 + at % brokers)).replace(',', ":")
    }))
}

/// Restarts the nodes with the mistake, and with empty logs.
fn make(mistake: Mistake, files: &Files, stage: &mut Stage) -> Cause {
    println!("{mistake}");
    let (key, nodes) = (&mistake.key, Vec::from_iter(mistake.lines.keys().copied()));
    match nodes[..] {
        [_] => stage.stop(&nodes),
        _ => stage.kill(&nodes),
    }
    for (id, wrong) in &mistake.lines {
        let others = files[id].iter().filter(|(other, _)| *other != key);
        let others = String::from_iter(others.map(|(key, value)| format!("{key}={value}\n")));
        stage.node(*id).write_properties(&(others + wrong));
        fs::remove_file(stage.node(*id).log()).expect("removes");
        stage.node_mut(*id).start();
    }
    let has_settled = |stage: &mut Stage, id: i32| {
        !stage.is_running(id) || stage.node(id).log_text().contains("Kafka Server started")
    };
    wait_a_while(START_PATIENCE, || {
        nodes.iter().all(|id| has_settled(stage, *id))
    });
    if !stage.running_among(nodes.clone()).is_empty() {
        wait_a_while(CATCH_UP_PATIENCE, || {
            elect_preferred_leaders(stage) == Some(true)
        });
    }
    Cause {
        text: mistake.to_string(),
        key: mistake.key,
        nodes,
    }
}

/// Does what the controller would do within five minutes. Returns whether all partitions have their preferred leaders.
fn elect_preferred_leaders(stage: &Stage) -> Option<bool> {
    let leader = &stage.cluster.controllers[stage.cluster.leader()?.index];
    let response = leader
        .connect()
        .ok()?
        .exchange(2, &requests::elect(0, None));
    let Ok(Response::ElectLeaders(response)) = response else {
        return None;
    };
    let mut topics = response.replica_election_results.iter();
    Some(response.error_code.is_ok() && topics.all(|it| it.partition_result.is_empty()))
}

/// Returns how clients fail, and what the commands say. A failure without a lead counts only if it lasts.
fn observe(stage: &mut Stage, host: i32, cause: &Cause) -> (Option<&'static str>, Said) {
    let failure = try_clients(stage);
    let has_lead = || Said::ask(stage, host).lead_to(cause, stage).is_some();
    match failure.is_none() || wait_a_while(FINDING_PATIENCE, has_lead) {
        true => (failure, Said::ask(stage, host)),
        false => (try_clients(stage), Said::ask(stage, host)),
    }
}

fn try_clients(stage: &mut Stage) -> Option<&'static str> {
    let written = stage.try_client(&format!("produce orders 3 {CLIENT_PATIENCE_SECONDS}"));
    let read = stage.try_client(&format!("consume orders 100 {CLIENT_PATIENCE_SECONDS}"));
    println!("written: {written:?}, read: {read:?}");
    let has_read = read.is_ok_and(|count| count.parse::<u32>().expect("a number") >= 100);
    match (written.is_ok(), has_read) {
        (true, true) => None,
        (true, false) => Some("the group fails"),
        (false, true) => Some("the producer fails"),
        (false, false) => Some("both fail"),
    }
}

/// Returns whether the condition has come true in this time.
fn wait_a_while(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !holds() {
        if began.elapsed() > limit {
            return false;
        }
        thread::sleep(Duration::from_secs(2));
    }
    true
}

#[derive(Debug)]
struct Said {
    status: Vec<Finding>,
    /// The errors and warnings.
    check: BTreeSet<String>,
}

impl Said {
    /// Runs `status` on one host, and `check` with all files on each.
    fn ask(stage: &Stage, host: i32) -> Said {
        let files = Vec::from_iter(stage.ids().into_iter().map(|id| stage.fill_in(id, "FILE")));
        let command = format!("kraftd check {}", files.join(" "));
        let outputs = stage
            .ids()
            .into_iter()
            .map(|id| stage.shell.run(id, &command).stdout);
        let output = String::from_iter(outputs);
        let problems = output.lines().filter(|it| it.contains(".properties: "));
        Said {
            status: stage
                .report(&stage.view_of(host))
                .expect("a report")
                .findings,
            check: problems.map(str::to_owned).collect(),
        }
    }

    fn is_all_clear(&self) -> bool {
        self.status.is_empty() && self.check.is_empty()
    }

    /// A command must name the key. It may also send the operator to a changed node, if the log there has an error.
    fn lead_to(&self, cause: &Cause, stage: &Stage) -> Option<&'static str> {
        let names_key = |text: &String| {
            let mut words = text.split([' ', '\n', '=', ',', ':', '"', '\'', '`']);
            words.any(|word| word.trim_end_matches(['.', '?']) == cause.key)
        };
        let has_error = |id: &i32| {
            cause.nodes.contains(&stage.file_id(*id))
                && stage.node(*id).log_text().lines().any(is_error)
        };
        let steps = self.status.iter().flat_map(|it| &it.steps);
        if self
            .status
            .iter()
            .any(|it| names_key(&it.what) || names_key(&it.remedy))
        {
            Some("status names the key")
        } else if self.check.iter().any(names_key) {
            Some("check names the key")
        } else if steps.flat_map(|it| &it.nodes).any(has_error) {
            Some("status names the node, whose log has the error")
        } else {
            None
        }
    }
}

fn is_error(line: &str) -> bool {
    line.contains(" ERROR ") || line.starts_with("error: ")
}
