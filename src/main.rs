//! The `kraftd` binary.

mod cli;

use std::process::ExitCode;

use kraftd::{console, failure::Failure, installation, server};

/// musl's own allocator returns each large buffer to the kernel at once. That causes eight times as many page faults
/// while partitions are created. mimalloc would take 15 MiB more.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    installation::locate();
    let Failure { message, code } = cli::run().err().unwrap_or(Failure::exit(ExitCode::SUCCESS));
    message.inspect(|it| server::report(it));
    console::ended(code)
}
