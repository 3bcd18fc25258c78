//! The `kraftd` binary.

mod cli;

use std::process::ExitCode;

use clap::Parser;
use kraftd::console;

fn main() -> ExitCode {
    console::ended(match cli::Arguments::try_parse() {
        Ok(arguments) => cli::run(arguments),
        Err(error) => cli::explain(&error),
    })
}
