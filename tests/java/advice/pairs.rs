//! Two faults at once, drawn by a seed, in a cluster of three controllers and three brokers. No pair destroys the last
//! copy of a message. Even seeds have static voters.

use std::collections::BTreeSet;

use kraftd::status::Code;
use rand::{SeedableRng, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;
use testing::seeds;

use super::stage::{Quorum, Stage};

/// Seed 3: a recovery was offered while another voter only hung. In the other seed, a hung controller is killed.
const FAILED_ONCE: [u64; 2] = [3, 2_886_114_381];

/// The faults are applied in this order, because the first ones need a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    AllInMaintenance,
    BrokerDiskFails,
    BrokerStops,
    AllBrokersStop,
    BrokerIsKilled,
    BrokerLosesDisks,
    ControllerStops,
    ControllerHangs,
    ControllerLosesDisk,
    ControllerIsFormatted,
    AllControllersAreKilled,
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_advice_heals_two_faults_at_once() {
    use Fault::*;
    let faults = [
        AllInMaintenance,
        BrokerDiskFails,
        BrokerStops,
        AllBrokersStop,
        BrokerIsKilled,
        BrokerLosesDisks,
        ControllerStops,
        ControllerHangs,
        ControllerLosesDisk,
        ControllerIsFormatted,
        AllControllersAreKilled,
    ];
    let failed_once = FAILED_ONCE.into_iter().filter(|_| !seeds::is_single());
    for seed in BTreeSet::from_iter(seeds::to_run(2).chain(failed_once)) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let quorum = [Quorum::Static, Quorum::Dynamic][seed as usize % 2];
        let mut pair = faults.to_vec();
        pair.shuffle(&mut rng);
        pair.truncate(2);
        pair.sort();
        let mut places = [0, 1, 2];
        places.shuffle(&mut rng);
        println!("KRAFTD_SEED={seed}: {quorum:?}, {pair:?} at {places:?}");
        let mut stage = Stage::running(&Stage::settings(quorum, 3, 3));
        stage.fill(
            "orders",
            "101:102:103,102:103:101,103:101:102 min.insync.replicas=2",
        );
        for (fault, at) in pair.into_iter().zip(places) {
            apply(fault, (1 + at, 101 + at), &mut stage);
        }
        stage.ask_on(1 + places[2]);
        stage.heal(&[]);
    }
}

fn apply(fault: Fault, (controller, broker): (i32, i32), stage: &mut Stage) {
    match fault {
        Fault::AllInMaintenance => stage.maintain_all(),
        Fault::BrokerDiskFails => {
            stage.place_on_second_disk(broker, &["orders"]);
            stage.fail_disk(broker);
            stage.wait_for_findings(&[Code::BrokerDiskMissing]);
        }
        Fault::BrokerStops => stage.stop(&[broker]),
        Fault::AllBrokersStop => stage.stop(&stage.broker_ids()),
        Fault::BrokerIsKilled => stage.kill(&[broker]),
        Fault::BrokerLosesDisks => stage.lose_broker(broker),
        Fault::ControllerStops => stage.stop(&[controller]),
        Fault::ControllerHangs => stage.hang_controller(controller),
        Fault::ControllerLosesDisk => stage.lose_controller(controller),
        Fault::ControllerIsFormatted => {
            stage.format_again(controller, "--no-initial-controllers");
            stage.start(&[controller]);
        }
        Fault::AllControllersAreKilled => stage.kill_all_controllers(),
    }
}
