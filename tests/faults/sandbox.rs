//! Runs a test in the sandbox of `kraftd chaos`, with a host for each node.

use std::time::Duration;

use kraftd::chaos::network::Network;
pub use testing::sandbox::{enclose, place};
use testing::{
    cluster::turn,
    limit::LIMIT,
    needs, rerun,
    sandbox::{enter, this_program},
};

use crate::variable;

/// Starts the calling test again in the sandbox, and runs `test` there with a host for each id.
pub fn run(ids: &[i32], test: impl FnOnce(Network)) {
    if let Some(network) = enter(ids) {
        return test(network);
    }
    needs!(Namespaces);
    let _turn = turn();
    let campaign = Duration::from_secs(variable("KRAFTD_CHAOS_SECONDS", 0));
    rerun::assert_passes(this_program(), &rerun::test_name(), campaign + 2 * LIMIT);
}
