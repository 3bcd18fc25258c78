//! Runs processes as a user other than root. Permissions and limits do not apply to root.

use std::{
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
};

use rustix::process::geteuid;

use crate::{
    needs::Need,
    process::{new_command, run_to_end},
    programs::copy_program,
};

/// The id of the user `nobody` on Linux.
pub const NOBODY: u32 = 65_534;

pub fn is_root() -> bool {
    geteuid().is_root()
}

/// If this is root, makes the command run as [`NOBODY`].
#[track_caller]
pub fn as_plain_user(command: &mut Command) -> &mut Command {
    Need::PlainUser.assert_declared();
    if is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

/// If this is root, gives a folder with its content to [`NOBODY`].
pub fn give_to_plain_user(folder: &Path) {
    if is_root() {
        let mut chown = new_command("chown");
        chown.args(["-R", &NOBODY.to_string()]).arg(folder);
        run_to_end("chown", chown);
    }
}

/// Copies kraftd into a folder, and returns its path. Other users may have no access to the build, as in /root.
pub fn copy_kraftd(folder: &Path) -> PathBuf {
    let program = folder.join("kraftd");
    copy_program(&crate::kraftd(), &program);
    program
}
