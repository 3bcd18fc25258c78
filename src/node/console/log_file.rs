//! A log file of bounded size. Other processes may write to it, rename it or delete it.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// How many full files are kept, as `NAME.1` and so on.
const OLD_FILES: u32 = 3;

pub(crate) struct LogFile {
    path: PathBuf,
    max_bytes: u64,
    /// It stays open, so that lines are not lost at the limit of open files.
    file: File,
}

impl LogFile {
    pub(super) fn open(path: PathBuf, max_bytes: u64) -> io::Result<LogFile> {
        Ok(LogFile {
            file: open(&path)?,
            path,
            max_bytes,
        })
    }

    pub(super) fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if fs::metadata(&self.path).is_ok_and(|it| it.len() >= self.max_bytes) {
            self.rotate()?;
        }
        let inode = self.file.metadata()?.ino();
        if !fs::metadata(&self.path).is_ok_and(|it| it.ino() == inode) {
            self.file = open(&self.path)?;
        }
        self.file.write_all(lines)
    }

    fn rotate(&self) -> io::Result<()> {
        let old = |number: u32| self.path.with_added_extension(number.to_string());
        for number in (1..OLD_FILES).rev() {
            let _may_be_missing = fs::rename(old(number), old(number + 1));
        }
        fs::rename(&self.path, old(1))
    }
}

fn open(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::options().create(true).append(true).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_writers_keep_only_the_newest_lines_and_replace_a_deleted_file() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("server.log");
        let mut writers = [(); 2].map(|()| LogFile::open(path.clone(), 2).expect("opens"));
        for letter in b'a'..=b'k' {
            writers[usize::from(letter % 2)]
                .append(&[letter])
                .expect("writes");
        }
        let read =
            |ending| fs::read_to_string(path.with_added_extension(ending)).unwrap_or_default();
        assert_eq!(
            ["4", "3", "2", "1", ""].map(read),
            ["", "ef", "gh", "ij", "k"]
        );
        fs::remove_file(&path).expect("deletes");
        writers[0].append(b"l").expect("writes");
        assert_eq!(read(""), "l");
    }
}
