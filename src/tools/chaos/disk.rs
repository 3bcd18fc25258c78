//! What can happen to the `log.dirs` of a node.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
    process::Command,
};

use kraftd_node::{
    files,
    log::{directory, kafka::segments},
};

use super::{
    error::{Result, cannot},
    sandbox::tool,
};

/// The size of a controller's disk. It holds the log's files, and leaves some space for a fault to fill.
const BYTES: u64 = 192 << 20;
const FILLER: &str = "filler";

/// Puts a small disk in memory at this folder. It vanishes with the sandbox.
pub(super) fn mount(disk: &Path) -> Result<()> {
    let size = format!("size={BYTES}");
    tool(
        Command::new("mount")
            .args(["-t", "tmpfs", "-o", &size, "none"])
            .arg(disk),
    )
}

/// Copies a mounted disk to the folder below it, where it outlasts the sandbox.
pub(super) fn keep(disk: &Path) -> Result<()> {
    let copy = disk.with_extension("copy");
    tool(Command::new("cp").arg("-a").arg(disk).arg(&copy))?;
    unmount(disk)?;
    fs::rename(&copy, disk).map_err(cannot("rename", &copy))
}

pub(crate) fn unmount(disk: &Path) -> Result<()> {
    tool(Command::new("umount").arg(disk))
}

/// Fills a mounted disk.
pub(super) fn fill(disk: &Path) -> Result<()> {
    let path = disk.join(FILLER);
    let mut file = File::create(&path).map_err(cannot("create", &path))?;
    let page = [1; 4096];
    let _full = (0..BYTES / page.len() as u64).try_for_each(|_| file.write_all(&page));
    Ok(())
}

pub(super) fn free(disk: &Path) -> Result<()> {
    let path = disk.join(FILLER);
    fs::remove_file(&path).map_err(cannot("delete", &path))
}

/// Deletes everything in the folder.
pub(super) fn wipe(disk: &Path) -> Result<()> {
    let delete = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path()),
            false => fs::remove_file(entry.path()),
        }
    };
    let wiped = fs::read_dir(disk).and_then(|mut entries| entries.try_for_each(delete));
    wiped.map_err(cannot("empty", disk))
}

/// Deletes the copies that switches between Java and kraftd have kept. The disk is small.
pub(crate) fn delete_kept_logs(disk: &Path) -> Result<()> {
    let mut kept = files::list(disk)
        .into_iter()
        .filter(|it| name(it).starts_with(&format!("{}.from-", directory::NAME)));
    kept.try_for_each(|it| fs::remove_dir_all(&it).map_err(cannot("delete", &it)))
}

/// The length of each file.
pub(super) type Sizes = BTreeMap<PathBuf, u64>;

/// Returns the last segment of each partition of the wanted topics.
pub(crate) fn last_segments(disk: &Path, is_wanted: impl Fn(&str) -> bool) -> Sizes {
    let is_partition = |name: &str| {
        name != directory::NAME
            && name
                .rsplit_once('-')
                .is_some_and(|(topic, _)| is_wanted(topic))
    };
    let partitions = files::list(disk)
        .into_iter()
        .filter(|it| is_partition(name(it)));
    partitions
        .filter_map(|it| segments::list(&it).ok()?.pop())
        .map(|it| (it.path, it.bytes))
        .collect()
}

/// Cuts what was appended to these segments since they had the `synced` sizes.
pub(super) fn cut(segments: &Sizes, synced: &Sizes) -> Result<()> {
    segments.iter().try_for_each(|(path, bytes)| {
        let length = synced.get(path).map_or(0, |it| *it.min(bytes));
        keep_first_bytes(path, length).map_err(cannot("truncate", path))
    })
}

/// Replaces a file with a copy of its first bytes. Brokers answer with `sendfile`, so a response that is on its way
/// shares the pages of the old file. Truncating that file would put zeros into the response.
fn keep_first_bytes(path: &Path, bytes: u64) -> io::Result<()> {
    let mut start = File::open(path)?.take(bytes);
    fs::remove_file(path)?;
    io::copy(&mut start, &mut File::create(path)?).map(drop)
}

fn name(path: &Path) -> &str {
    path.file_name()
        .and_then(|it| it.to_str())
        .unwrap_or_default()
}

/// Flips a bit in one of the files of the metadata log, but not in the zeros at its end.
pub(crate) fn flip_a_bit(disk: &Path, dice: u64) -> Result<()> {
    let flip = || {
        let mut files = Vec::new();
        read_files(&disk.join("__cluster_metadata-0"), &mut files)?;
        files.sort();
        let used = |bytes: &[u8]| {
            bytes
                .iter()
                .rposition(|byte| *byte != 0)
                .map_or(0, |at| at + 1)
        };
        let all: usize = files.iter().map(|(_, bytes)| used(bytes)).sum();
        let mut at = dice as usize % all.max(1);
        for (path, mut bytes) in files {
            if at < used(&bytes) {
                bytes[at] ^= 1 << (dice % 8);
                return fs::write(path, bytes);
            }
            at -= used(&bytes);
        }
        Err(io::Error::other("it has no data"))
    };
    flip().map_err(cannot("flip a bit in", disk))
}

fn read_files(folder: &Path, files: &mut Vec<(PathBuf, Vec<u8>)>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let (path, kind) = entry.and_then(|it| Ok((it.path(), it.file_type()?)))?;
        if kind.is_dir() {
            read_files(&path, files)?;
        } else if kind.is_file() {
            files.push((path.clone(), fs::read(path)?));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn a_power_cut_does_not_change_what_the_broker_has_sent() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        let segment = folder.path().join("0.log");
        fs::write(&segment, "synced lost")?;
        let (broker, client) = UnixStream::pair()?;
        rustix::fs::sendfile(broker, File::open(&segment)?, None, 11)?;

        let sizes = |bytes| Sizes::from([(segment.clone(), bytes)]);
        cut(&sizes(11), &sizes(6)).expect("the cut");

        assert_eq!(fs::read_to_string(&segment)?, "synced");
        assert_eq!(io::read_to_string(client)?, "synced lost");
        Ok(())
    }
}
