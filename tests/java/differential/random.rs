//! Random commands of administrators and brokers, the same ones to a Java controller and to ours. Each response is
//! compared, and at the end all committed metadata. [`commands`] makes the commands up.

mod commands;

use std::{env, iter};

use testing::seeds;

use super::{PATIENT, committed, lines_apart, world::World};
use crate::{
    cluster::{Cluster, Kind, Settings, shared_turn},
    kafka::RELEASE,
    releases::RELEASES,
    requests::*,
};
use commands::{BROKERS, Commands, OLDEST};

/// Commands of one seed.
const COMMANDS: usize = 500;
const USUAL_SEEDS: u64 = 1;
/// The test stops after so many different responses. Later ones may only follow from these.
const SHOWN_DIFFERENCES: usize = 10;
/// Lines of the metadata that are printed from the first difference on.
const SHOWN_LINES: usize = 20;

const PROPERTIES: [&str; 4] = [
    PATIENT,
    "controller.quorum.append.linger.ms=0",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

#[test]
fn random_commands_have_the_same_results_as_with_java() {
    let _turn = shared_turn();
    let named = env::var("KAFKA_RELEASE").unwrap_or_else(|_| RELEASE.to_owned());
    let mut known = RELEASES
        .into_iter()
        .skip_while(|(release, _)| *release != OLDEST);
    let release = known.find(|(release, _)| *release == named);
    let release = release.expect("KAFKA_RELEASE names a release that the test knows");
    for seed in seeds::to_run(USUAL_SEEDS) {
        play(seed, release);
    }
}

fn play(seed: u64, (release, metadata_version): (&'static str, &str)) {
    let clusters = [Kind::Java(release), Kind::Kraftd].map(|kind| {
        let settings = Settings::new(kind, 1, 0);
        let mut settings = PROPERTIES.into_iter().fold(settings, Settings::with);
        settings.format_arguments = ["--release-version", metadata_version]
            .map(str::to_owned)
            .to_vec();
        Cluster::start(&settings)
    });
    let mut worlds = clusters.each_ref().map(World::new);
    let is_newest = release == RELEASE;
    for world in &mut worlds {
        world.compares_texts = is_newest;
        register_brokers(world);
    }
    let mut differences = Vec::new();
    let mut commands = Commands::new(seed, release);
    for number in 0..COMMANDS {
        let command = commands.next();
        let [java, ours] = worlds.each_mut().map(|world| {
            let request = (command.request)(world);
            world.ask(command.version, &request)
        });
        if java != ours {
            differences.push(format!(
                "command {number}, version {} of {:?}\n{}",
                command.version,
                (command.request)(&worlds[1]),
                lines_apart(&java, &ours).join("\n")
            ));
        }
        if differences.len() == SHOWN_DIFFERENCES {
            break;
        }
    }
    assert!(
        differences.is_empty(),
        "seed {seed}: the responses of Java {release} (-) and kraftd (+) differ:\n{}",
        differences.join("\n")
    );
    let [java, ours] = [0, 1].map(|index| committed(&clusters[index], &mut worlds[index]));
    assert_same_metadata(seed, &java, &ours);
}

/// Registers the brokers and unfences them.
fn register_brokers(world: &mut World) {
    for broker in BROKERS {
        world.ask(4, &registration(&world.cluster_id, broker, 1).into());
        let sender = (broker, world.epoch(broker));
        let answer = world.ask(1, &heartbeat(sender, i64::MAX, false, false).into());
        assert!(answer.contains("is_fenced: false"), "{answer}");
    }
}

/// Unlike [`lines_apart`], this takes no more time for a long log.
fn assert_same_metadata(seed: u64, java: &str, ours: &str) {
    let ends = || iter::once("the end");
    let mut pairs = java.lines().chain(ends()).zip(ours.lines().chain(ends()));
    let Some(same) = pairs.position(|(java, ours)| java != ours) else {
        return;
    };
    let shown = |lines: &str| {
        let lines: Vec<_> = lines.lines().skip(same).take(SHOWN_LINES).collect();
        lines.join("\n")
    };
    panic!(
        "seed {seed}: the committed metadata differs from record {same} on:\n{}",
        lines_apart(&shown(java), &shown(ours)).join("\n")
    );
}
