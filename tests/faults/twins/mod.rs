//! Twin runs: real brokers play the same day under Java's controllers and under kraftd. kraftd must not be worse for
//! clients, hold more elections, or fence more live brokers.
//!
//! The twins run at the same time, so that a busy machine slows both. `scripts/twins.sh` runs other seeds.

mod compare;
mod draw;
mod effects;
mod prices;

use std::{
    env,
    fs::{self, File},
    path::Path,
    thread,
};

use kraftd::{
    chaos::{
        day::Felt,
        network::{self, CLIENT_PORT},
        options::{Controllers, Options, Property},
        sandbox::Sandbox,
    },
    keys::own_keys::FENCE_DEAD_BROKERS,
    protocol::NodeId,
    status::table,
    words::listed,
};
use testing::{class_archive, cluster::turn, kafka, limit::RunInTime, needs};

use self::{
    compare::Twins,
    draw::{Scenario, Theme},
};
use crate::sandbox;

/// Arguments of `scripts/twins.sh`. The first two seeds have a release each, a crash beside a topic with one replica, a
/// crash loop, and a late listener. The third has a crash and a power cut on the two replicas of a topic whose minimum
/// is 1.
const USUAL_SEEDS: &str = "--brokers 32 33 --power 3 --early-fencing 3";

/// How the day of a seed has ended.
#[derive(Default)]
struct Outcome {
    has_passed: bool,
    /// The [`Twins::summary`] of each attempt.
    attempts: Vec<[String; 3]>,
}

#[test]
fn kraftd_is_never_worse_than_java() {
    needs!(Namespaces);
    let days = days(&env::var("KRAFTD_TWINS").unwrap_or(USUAL_SEEDS.to_owned()));
    let _turn = turn();
    let titles = [
        "SEED",
        "ELECTIONS",
        "FENCED LIVE",
        "LOST",
        "RESULT",
        "KAFKA",
        "FAULTS",
    ];
    let (mut table, mut failed) = (vec![titles.map(str::to_owned)], Vec::new());
    for (name, scenario) in days {
        let outcome = judge(&name, &scenario);
        table.push(row(&name, &scenario, &outcome));
        failed.extend((!outcome.has_passed).then_some(name));
    }
    println!("Java / kraftd. A plus separates the hiccups from the rest of a day.");
    print!("{}", table::format(&table, None));
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}

/// Returns the name and the scenario of each seed. An option applies to the seeds that follow it.
fn days(arguments: &str) -> Vec<(String, Scenario)> {
    let (mut theme, mut fences_early, mut days) = (Theme::Network, false, Vec::new());
    for word in arguments.split_whitespace() {
        match word {
            "--brokers" => theme = Theme::Brokers,
            "--power" => theme = Theme::Power,
            "--early-fencing" => fences_early = true,
            seed => {
                let drawn = Scenario::of(seed.parse().expect("a seed is a number"), theme);
                let early = if fences_early { "-early" } else { "" };
                let name = format!("{theme:?}-{seed}{early}").to_lowercase();
                days.push((
                    name,
                    Scenario {
                        fences_early,
                        ..drawn
                    },
                ));
            }
        }
    }
    days
}

fn row(name: &str, scenario: &Scenario, outcome: &Outcome) -> [String; 7] {
    let [elections, fenced, lost] = [0, 1, 2].map(|column| {
        Vec::from_iter(outcome.attempts.iter().map(|it| &*it[column])).join(", then ")
    });
    let result = if outcome.has_passed {
        "passed"
    } else {
        "FAILED"
    };
    [
        name.to_owned(),
        elections,
        fenced,
        lost,
        result.to_owned(),
        scenario.release.0.to_owned(),
        listed(&scenario.episodes),
    ]
}

/// A seed fails if a deficit that no price explains shows in each of its [attempts](compare::Deficit::attempts).
fn judge(name: &str, scenario: &Scenario) -> Outcome {
    let mut outcome = Outcome::default();
    let folder = kafka::target_dir().join(format!("twins/{name}"));
    let _nothing_there = fs::remove_dir_all(&folder);
    println!("Seed {name}. {scenario}");
    let mut suspected = Vec::new();
    for attempt in 1.. {
        let Some(twins) = play_twins(scenario, &folder.join(attempt.to_string())) else {
            break;
        };
        print!("{twins}");
        outcome.attempts.push(twins.summary());
        let mut unexplained = Vec::new();
        for deficit in twins.deficits() {
            match prices::name(scenario, &deficit) {
                Some(price) => println!("  The price `{price}` is paid in {deficit}."),
                None => unexplained.push(deficit),
            }
        }
        if !unexplained.is_empty() {
            println!("  kraftd is worse in {}.", listed(&unexplained));
        }
        unexplained.retain(|it| attempt == 1 || suspected.contains(it));
        suspected = unexplained;
        if suspected.is_empty() {
            println!("  passed\n");
            outcome.has_passed = true;
            return outcome;
        }
        if suspected.iter().any(|it| it.attempts() <= attempt) {
            break;
        }
    }
    println!("  FAILED. The logs are in {}.\n", folder.display());
    outcome
}

fn play_twins(scenario: &Scenario, folder: &Path) -> Option<Twins> {
    thread::scope(|scope| {
        let java = scope.spawn(|| play(scenario, &folder.join("java"), true));
        let kraftd = play(scenario, &folder.join("kraftd"), false)?;
        Some(Twins {
            java: java.join().expect("Java's twin")?,
            kraftd,
        })
    })
}

/// Returns `None` if the day could not be played to its end.
fn play(scenario: &Scenario, dir: &Path, has_java_controllers: bool) -> Option<Felt> {
    let (script, log) = (dir.join("day.json"), dir.join("day.log"));
    fs::create_dir_all(dir.join("run")).expect("a folder");
    let options = options(scenario, dir, has_java_controllers);
    fs::write(
        &script,
        serde_json::json!([options, scenario.day]).to_string(),
    )
    .expect("writes");
    let mut command = sandbox::enclose(testing::kraftd());
    command.args(["chaos", "day"]).arg(script);
    command.envs(class_archive::option(scenario.release.0).map(|it| ("JAVA_TOOL_OPTIONS", it)));
    command.stderr(File::create(&log).expect("a log"));
    let output = command.output_in_time().expect("kraftd");
    if !output.status.success() {
        print!(
            "{}:\n{}",
            log.display(),
            fs::read_to_string(&log).expect("a log")
        );
        return None;
    }
    fs::write(dir.join("felt.json"), &output.stdout).expect("writes");
    Some(serde_json::from_slice(&output.stdout).expect("what the clients have felt"))
}

fn options(scenario: &Scenario, dir: &Path, has_java_controllers: bool) -> Options {
    let (release, metadata_version) = scenario.release;
    let brokers = scenario.brokers.iter();
    let early_fencing = (scenario.fences_early && !has_java_controllers)
        .then(|| (FENCE_DEAD_BROKERS.to_owned(), "true".to_owned()));
    Options {
        controller_properties: early_fencing.into_iter().collect(),
        controllers: if has_java_controllers {
            Controllers::Java
        } else {
            Controllers::Kraftd
        },
        voters: scenario.voters,
        brokers: scenario.brokers.len() as u8,
        node_properties: brokers
            .map(|id| (*id, broker_properties(scenario, *id)))
            .collect(),
        dir: dir.to_owned(),
        jars: kafka::classpath(release).trim_end_matches("/*").into(),
        metadata_version: metadata_version.to_owned(),
        sandbox: Sandbox::probe(),
        ..Default::default()
    }
}

/// Brokers replicate through a listener of their own, so they can be in sync while clients do not reach them.
fn broker_properties(scenario: &Scenario, id: NodeId) -> Vec<Property> {
    let host = network::address(id);
    let protocols = "CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT,INSIDE:PLAINTEXT";
    let listeners = [
        (
            "listeners",
            format!("CLIENT://{host}:{CLIENT_PORT},INSIDE://{host}:9091"),
        ),
        ("listener.security.protocol.map", protocols.to_owned()),
        ("inter.broker.listener.name", "INSIDE".to_owned()),
    ];
    let rack =
        id.0.checked_rem(scenario.racks)
            .map(|it| ("broker.rack", format!("rack-{it}")));
    let all = listeners.into_iter().chain(rack);
    all.map(|(key, value)| (key.to_owned(), value)).collect()
}
