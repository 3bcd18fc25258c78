//! Limits of wall-clock time. They hold only on an idle machine, so tests print them, and `scripts/bench.sh limits`
//! enforces them.

use std::{env, time::Duration};

#[track_caller]
pub fn report(what: &str, took: Duration, limit: Duration) {
    println!("{what}: {took:.2?}, with a limit of {limit:?}");
    assert!(took < limit || env::var_os("KRAFTD_TIME_LIMITS").is_none());
}
