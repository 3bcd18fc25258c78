//! Searches the orders of events in small quorums one by one, instead of relying on chance. See tests/SUITES.md.

mod apart;
mod explore;
mod healing;
mod message;
mod node;
mod quorum;
mod spaces;
mod step;
mod voters;

use std::{
    env,
    time::{Duration, Instant},
};

use explore::{Budget, explore};
use spaces::{IDENTITY_SPACES, SPACES, Space};

/// The environment variable that sets how long to search. A longer search goes on with larger spaces.
const SECONDS: &str = "KRAFTD_SEARCH_SECONDS";
const USUAL_SECONDS: u64 = 15;
/// Every built-in bug must be found within this budget.
const FOR_A_BUG: Budget = Budget {
    time: Duration::from_secs(120),
    states: 0,
};

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn no_order_of_events_breaks_a_quorum() {
    let seconds = env::var(SECONDS).map(|text| text.parse().expect("a number of seconds"));
    let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(USUAL_SECONDS));
    for more in 0.. {
        for (index, space) in SPACES.iter().enumerate() {
            let left = end.saturating_duration_since(Instant::now());
            // The first round visits its states however slow the machine is. Larger spaces get the time that is left.
            let states = if more == 0 { space.min_states } else { 0 };
            if left.is_zero() && more > 0 {
                return;
            }
            let start = space.start(more);
            let what = format!("{} voters, {}", space.voters, start.left);
            let time = left / (SPACES.len() - index) as u32;
            let report = explore("search", start, Budget { time, states });
            println!("{what}: {report}");
            assert_eq!(report.fault, None);
            assert!(
                report.states >= states,
                "{what}: the space has shrunk below {states} states"
            );
        }
    }
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn no_stranger_and_no_change_of_voters_breaks_a_quorum() {
    let budget = Budget {
        time: Duration::ZERO,
        states: 1_000_000,
    };
    for space in IDENTITY_SPACES {
        let report = explore("search", space.start(0), budget);
        println!("{}: {report}", space.left);
        assert_eq!(report.fault, None);
        assert!(report.is_complete && report.states >= space.min_states);
    }
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bugs in"]
fn every_bug_is_found() {
    let bugs = |space: &'static Space| space.bugs.iter().map(move |bug| (*bug, space));
    for (bug, space) in SPACES.iter().chain(IDENTITY_SPACES).flat_map(bugs) {
        let report = explore(bug, space.start(0), FOR_A_BUG);
        println!("{bug} is found by search: {report}");
        assert!(report.fault.is_some(), "{bug} was not found");
    }
}
