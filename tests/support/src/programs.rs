//! Creates executable files for tests. A separate process writes them. If the test itself had them open for
//! writing, a child process that another test starts at that moment could inherit the open file, and the
//! program could not be run (ETXTBSY).

use std::{fs, path::Path};

use crate::{limit::RunInTime, process::new_command};

/// Copies a program, or a script.
pub fn copy_program(from: &Path, to: &Path) {
    let mut install = new_command("install");
    install.args(["-m", "755"]).arg(from).arg(to);
    assert!(install.status_in_time().expect("install runs").success());
}

/// Writes a script.
pub fn write_program(path: &Path, text: &str) {
    let source = tempfile::NamedTempFile::new().expect("a temporary file");
    fs::write(source.path(), text).expect("writes");
    copy_program(source.path(), path);
}
