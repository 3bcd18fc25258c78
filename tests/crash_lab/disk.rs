//! What is on a disk after a power cut. Everything that was synced is there. Any other write may be there, missing,
//! or there in some of its sectors only.
//!
//! The names in a directory change in order, as in file systems with a journal, and are durable once the directory is
//! synced.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::Write,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::recording::{Event, exchanged, moved};

/// The content of a file: `bytes`, and zeros from there up to `length`.
#[derive(Clone, Default)]
struct Content {
    bytes: Vec<u8>,
    length: u64,
}

impl Content {
    fn write(&mut self, at: u64, bytes: &[u8]) {
        let at = at as usize;
        let end = at + bytes.len();
        if self.bytes.len() < end {
            self.bytes.resize(end, 0);
        }
        self.bytes[at..end].copy_from_slice(bytes);
        self.length = self.length.max(end as u64);
    }

    fn set_length(&mut self, length: u64) {
        self.bytes.truncate(length as usize);
        self.length = length;
    }

    fn apply(&mut self, change: &Change) {
        match change {
            Change::Write(at, bytes) => self.write(*at, bytes),
            Change::SetLength(length) => self.set_length(*length),
            Change::Allocate(end) => self.length = self.length.max(*end),
        }
    }

    /// Applies some sectors of a write, chosen at random.
    fn tear(&mut self, at: u64, bytes: &[u8], sector: u64, rng: &mut ChaCha8Rng) {
        let mut from = at;
        let end = at + bytes.len() as u64;
        while from < end {
            let to = end.min((from / sector + 1) * sector);
            if rng.random() {
                self.write(from, &bytes[(from - at) as usize..(to - at) as usize]);
            }
            from = to;
        }
    }
}

#[derive(Clone)]
enum Change {
    Write(u64, Vec<u8>),
    SetLength(u64),
    Allocate(u64),
}

#[derive(Clone, Default)]
struct DiskFile {
    synced: Content,
    unsynced: Vec<Change>,
}

#[derive(Clone)]
enum NameChange {
    MakeDirectory(PathBuf),
    Add(PathBuf, usize),
    Symlink(PathBuf, PathBuf),
    Rename(PathBuf, PathBuf),
    RenameDirectory(PathBuf, PathBuf),
    Exchange(PathBuf, PathBuf),
    Delete(PathBuf),
}

impl NameChange {
    fn directory(&self) -> &Path {
        let (NameChange::MakeDirectory(path)
        | NameChange::Add(path, _)
        | NameChange::Symlink(path, _)
        | NameChange::Rename(_, path)
        | NameChange::RenameDirectory(_, path)
        | NameChange::Exchange(_, path)
        | NameChange::Delete(path)) = self;
        path.parent().expect("below the root")
    }
}

#[derive(Clone, Default)]
struct Names {
    files: BTreeMap<PathBuf, usize>,
    directories: BTreeSet<PathBuf>,
    symlinks: BTreeMap<PathBuf, PathBuf>,
}

impl Names {
    fn apply(&mut self, change: &NameChange) {
        match change {
            NameChange::MakeDirectory(path) => drop(self.directories.insert(path.clone())),
            NameChange::Add(path, number) => drop(self.files.insert(path.clone(), *number)),
            NameChange::Rename(from, to) => {
                let number = self.files.remove(from).expect("changes come in order");
                self.files.insert(to.clone(), number);
            }
            NameChange::RenameDirectory(from, to) => self.rename_all(|path| moved(path, from, to)),
            NameChange::Exchange(one, other) => {
                self.rename_all(|path| exchanged(path, one, other));
            }
            NameChange::Symlink(path, target) => {
                drop(self.symlinks.insert(path.clone(), target.clone()))
            }
            NameChange::Delete(path) => {
                self.files.remove(path);
                self.directories.remove(path);
                self.symlinks.remove(path);
            }
        }
    }

    fn rename_all(&mut self, new_name: impl Fn(&Path) -> PathBuf) {
        let files = std::mem::take(&mut self.files).into_iter();
        self.files = files
            .map(|(path, number)| (new_name(&path), number))
            .collect();
        self.directories = self.directories.iter().map(|path| new_name(path)).collect();
        let symlinks = std::mem::take(&mut self.symlinks).into_iter();
        self.symlinks = symlinks
            .map(|(path, target)| (new_name(&path), target))
            .collect();
    }
}

/// How much of what was not synced is lost in a power cut.
#[derive(Clone, Copy, Debug)]
pub enum Cut {
    Everything,
    Nothing,
    /// Some writes, chosen at random. Others are torn at sectors of this size.
    ByChance {
        sector_bytes: u64,
    },
    /// Each write is torn at multiples of eight bytes, as can happen in persistent memory.
    Torn,
}

#[derive(Default)]
pub struct Disk {
    files: Vec<DiskFile>,
    synced: Names,
    unsynced: Vec<NameChange>,
}

impl Disk {
    pub fn apply(&mut self, event: &Event) {
        let mut change = |number: &usize, change| self.files[*number].unsynced.push(change);
        match event {
            Event::Write(file, at, bytes) => change(file, Change::Write(*at, bytes.clone())),
            Event::SetLength(file, length) => change(file, Change::SetLength(*length)),
            Event::Allocate(file, end) => change(file, Change::Allocate(*end)),
            Event::MakeDirectory(path) => {
                self.unsynced.push(NameChange::MakeDirectory(path.clone()));
            }
            Event::Create(path, number) => {
                assert_eq!(*number, self.files.len());
                self.files.push(DiskFile::default());
                self.unsynced.push(NameChange::Add(path.clone(), *number));
            }
            Event::Rename(from, to) => {
                self.unsynced
                    .push(NameChange::Rename(from.clone(), to.clone()));
            }
            Event::RenameDirectory(from, to) => {
                self.assert_synced(from);
                self.unsynced
                    .push(NameChange::RenameDirectory(from.clone(), to.clone()));
            }
            Event::Exchange(one, other) => {
                self.assert_synced(one);
                self.assert_synced(other);
                self.unsynced
                    .push(NameChange::Exchange(one.clone(), other.clone()));
            }
            Event::Link(path, number) => {
                self.unsynced.push(NameChange::Add(path.clone(), *number));
            }
            Event::Symlink(path, target) => self
                .unsynced
                .push(NameChange::Symlink(path.clone(), target.clone())),
            Event::Delete(path) => self.unsynced.push(NameChange::Delete(path.clone())),
            Event::SyncFile(number) => self.sync_file(*number),
            Event::SyncDirectory(path) => self.sync_names(path),
            Event::Mark(_) => {}
        }
    }

    /// The simulation cannot follow a directory that is moved before all names in it are durable.
    fn assert_synced(&self, directory: &Path) {
        let mut unsynced = self.unsynced.iter().map(NameChange::directory);
        assert!(
            unsynced.all(|changed| !changed.starts_with(directory)),
            "{} is moved before it is synced",
            directory.display()
        );
    }

    fn sync_file(&mut self, number: usize) {
        let file = &mut self.files[number];
        for change in file.unsynced.drain(..) {
            file.synced.apply(&change);
        }
    }

    fn sync_names(&mut self, directory: &Path) {
        self.unsynced.retain(|change| {
            let synced = change.directory() == directory;
            if synced {
                self.synced.apply(change);
            }
            !synced
        });
    }

    /// Writes what a power cut leaves into the empty directory `target`.
    pub fn cut_power(&self, cut: Cut, rng: &mut ChaCha8Rng, target: &Path) {
        let names = self.names(cut, rng);
        for directory in &names.directories {
            let parent = directory.parent().expect("below the root");
            if target.join(parent).exists() {
                fs::create_dir(target.join(directory)).expect("creates");
            }
        }
        for (path, pointed_at) in &names.symlinks {
            let path = target.join(path);
            if path.parent().is_some_and(Path::exists) {
                symlink(pointed_at, path).expect("links");
            }
        }
        for (path, number) in &names.files {
            let path = target.join(path);
            if path.parent().is_some_and(Path::exists) {
                let content = self.files[*number].content(cut, rng);
                let mut file = File::create(path).expect("creates");
                file.write_all(&content.bytes).expect("writes");
                file.set_len(content.length).expect("sets the length");
            }
        }
    }

    fn names(&self, cut: Cut, rng: &mut ChaCha8Rng) -> Names {
        let mut names = self.synced.clone();
        let mut stopped = BTreeSet::new();
        for change in &self.unsynced {
            let directory = change.directory();
            let lost = match cut {
                Cut::Everything => true,
                Cut::Nothing => false,
                Cut::ByChance { .. } | Cut::Torn => rng.random_bool(0.3),
            };
            if lost {
                stopped.insert(directory.to_owned());
            }
            if !stopped.contains(directory) {
                names.apply(change);
            }
        }
        names
    }
}

impl DiskFile {
    fn content(&self, cut: Cut, rng: &mut ChaCha8Rng) -> Content {
        let mut content = self.synced.clone();
        for change in &self.unsynced {
            match (cut, change, rng.random_range(0..3)) {
                (Cut::Everything, ..) => {}
                (Cut::Nothing, ..) => content.apply(change),
                (Cut::ByChance { .. }, _, 0) => {}
                (Cut::ByChance { sector_bytes }, Change::Write(at, bytes), 1) => {
                    content.tear(*at, bytes, sector_bytes, rng);
                }
                (Cut::Torn, Change::Write(at, bytes), _) => content.tear(*at, bytes, 8, rng),
                (Cut::ByChance { .. } | Cut::Torn, ..) => content.apply(change),
            }
        }
        content
    }
}
