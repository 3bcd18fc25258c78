//! `kraftd manual DIR`: writes man pages and shell completions into a `share` directory, where `man` and the
//! shells look for them.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use clap::CommandFactory;
use clap_complete::Shell;
use kraftd::failure::{Outcome, fail};

#[derive(clap::Args)]
pub struct Arguments {
    /// The directory to write to, for example ~/.local/share or /usr/local/share.
    dir: PathBuf,
}

/// Where each shell looks for completions.
const COMPLETIONS: [(Shell, &str); 3] = [
    (Shell::Bash, "bash-completion/completions"),
    (Shell::Zsh, "zsh/site-functions"),
    (Shell::Fish, "fish/vendor_completions.d"),
];

pub fn run(arguments: &Arguments) -> Outcome {
    let dir = &arguments.dir;
    match write(dir) {
        Ok(()) => Ok(()),
        Err(error) => fail!("cannot write to {}: {error}", dir.display()),
    }
}

fn write(dir: &Path) -> io::Result<()> {
    let pages = dir.join("man/man1");
    fs::create_dir_all(&pages)?;
    clap_mangen::generate_to(super::commands(), &pages)?;
    for (shell, folder) in COMPLETIONS {
        let folder = dir.join(folder);
        fs::create_dir_all(&folder)?;
        clap_complete::generate_to(shell, &mut super::Arguments::command(), "kraftd", folder)?;
    }
    Ok(())
}
