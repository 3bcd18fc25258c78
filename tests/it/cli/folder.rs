//! A temporary folder with the configuration file of one node.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

use super::home::kraftd;

pub struct Folder(TempDir);

impl Folder {
    /// Creates the folder with this text in `server.properties`.
    pub fn new(text: impl AsRef<[u8]>) -> Folder {
        let dir = tempfile::Builder::new().prefix("kraftd-test-").tempdir();
        let folder = Folder(dir.expect("a temporary folder"));
        folder.write(text);
        folder
    }

    /// Replaces the text of the file.
    pub fn write(&self, text: impl AsRef<[u8]>) {
        fs::write(self.file(), text).expect("writes");
    }

    pub fn dir(&self) -> &Path {
        self.0.path()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    pub fn file(&self) -> PathBuf {
        self.path("server.properties")
    }

    /// Returns a path for `log.dirs`, which does not exist at first.
    pub fn data(&self) -> PathBuf {
        self.path("data")
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("was written")
    }

    /// Returns a command of kraftd with the file as its last argument.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = kraftd(words);
        command.arg(self.file());
        command
    }
}
