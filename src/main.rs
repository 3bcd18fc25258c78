//! The `kraftd` binary.

mod cli;

use std::process::ExitCode;

use clap::Parser;
use kraftd::console;

/// musl's own allocator returns each large buffer to the kernel at once. That causes eight times as many page faults while
/// partitions are created.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    if let Some(words) = cli::launcher::words() {
        return console::ended(cli::launcher::run(&words));
    }
    console::ended(match cli::Arguments::try_parse() {
        Ok(arguments) => cli::run(arguments),
        Err(error) => cli::explain(&error),
    })
}
