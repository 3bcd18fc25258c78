//! Compares the segments of the replicas in sync. Clients read only from the leader, so they would notice a difference
//! only after the next election.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{BufReader, Read},
    iter,
    path::{Path, PathBuf},
};

use kraftd_metadata::State;
use kraftd_node::log::kafka::segments::{self, Segment};
use kraftd_protocol::NodeId;

use crate::chaos::{
    observer::is_real,
    verdict::{Verdict, Violation},
};

/// The offsets of a batch, and a checksum of its bytes.
#[derive(Clone, Copy, PartialEq)]
struct Batch {
    start: i64,
    end: i64,
    checksum: u32,
}

/// `disks` are those of brokers that no longer run.
pub(super) fn check(state: &State, disks: &BTreeMap<NodeId, PathBuf>, verdict: &mut Verdict) {
    let watermarks: BTreeMap<NodeId, _> = disks
        .iter()
        .map(|(id, disk)| (*id, high_watermarks(disk)))
        .collect();
    for (topic, key, partition) in state.topics.by_name().filter(|(topic, ..)| is_real(topic)) {
        let Some(leader) = partition.leader else {
            continue;
        };
        let name = format!("{topic}-{}", key.partition_id);
        let list = |id| {
            disks
                .get(&id)
                .and_then(|it| segments::list(&it.join(&name)).ok())
                .unwrap_or_default()
        };
        let is_compacted = state.configs.of_topic(topic)("cleanup.policy")
            .is_some_and(|it| it.contains("compact"));
        let committed = watermarks
            .get(&leader)
            .and_then(|it| it.get(&name))
            .copied()
            .unwrap_or(0);
        for follower in partition.isr.iter().filter(|it| **it != leader) {
            if let Some(offset) =
                difference([list(leader), list(*follower)], is_compacted, committed)
            {
                verdict.add(
                    Violation::DivergedReplica,
                    format!(
                        "{name} on broker {follower} differs from its leader {leader} at offset \
                         {offset}."
                    ),
                );
            }
        }
    }
}

/// Each replica deletes and compacts old segments at its own time, so those do not count. The follower may lack what is
/// not committed.
fn difference(logs: [Vec<Segment>; 2], is_compacted: bool, committed: i64) -> Option<i64> {
    let firsts = logs
        .iter()
        .filter_map(|it| if is_compacted { it.last() } else { it.first() });
    let from = firsts.map(|it| it.base.0).max()?;
    let [mut leader, mut follower] = logs.map(|log| {
        log.into_iter()
            .flat_map(batches)
            .skip_while(move |it| it.start < from)
    });
    let differing = leader.find(|ours| {
        follower
            .next()
            .map_or(ours.end <= committed, |theirs| theirs != *ours)
    });
    differing.map(|it| it.start)
}

/// The messages may be compressed, so this reads only the headers.
fn batches(segment: Segment) -> impl Iterator<Item = Batch> {
    const LAST_OFFSET_DELTA: usize = 11;
    let mut file = File::open(segment.path).ok().map(BufReader::new);
    iter::from_fn(move || {
        let (file, mut start, mut length, mut rest) = (file.as_mut()?, [0; 8], [0; 4], Vec::new());
        file.read_exact(&mut start)
            .and(file.read_exact(&mut length))
            .ok()?;
        let (start, length) = (i64::from_be_bytes(start), u32::from_be_bytes(length));
        file.take(length.into())
            .read_to_end(&mut rest)
            .ok()
            .filter(|read| *read == length as usize)?;
        let delta = i32::from_be_bytes(*rest.get(LAST_OFFSET_DELTA..)?.first_chunk()?);
        Some(Batch {
            start,
            end: start.saturating_add(i64::from(delta) + 1),
            checksum: crc32c::crc32c(&rest),
        })
    })
}

/// Returns what a broker has saved of each partition, by the name of its folder.
fn high_watermarks(disk: &Path) -> BTreeMap<String, i64> {
    let text = fs::read_to_string(disk.join("replication-offset-checkpoint")).unwrap_or_default();
    let entries = text.lines().filter_map(|line| line.rsplit_once(' '));
    entries
        .filter_map(|(name, offset)| Some((name.replace(' ', "-"), offset.parse().ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a batch with one message.
    fn compare(logs: [&str; 2], committed: i64) -> Option<i64> {
        let dirs = logs.map(|letters| {
            let dir = tempfile::tempdir().expect("a folder");
            let batch = |(offset, letter): (i64, u8)| {
                [
                    &offset.to_be_bytes()[..],
                    &[0, 0, 0, 16],
                    &[0; 15],
                    &[letter],
                ]
                .concat()
            };
            let bytes: Vec<u8> = (0..).zip(letters.bytes()).flat_map(batch).collect();
            fs::write(dir.path().join(format!("{:020}.log", 0)), bytes).expect("writes");
            dir
        });
        difference(
            dirs.each_ref()
                .map(|it| segments::list(it.path()).expect("lists")),
            false,
            committed,
        )
    }

    #[test]
    fn a_follower_must_have_the_same_committed_batches() {
        assert_eq!(
            [compare(["abc", "abc"], 3), compare(["abc", "ab"], 2)],
            [None, None]
        );
        assert_eq!(
            [compare(["abc", "axc"], 3), compare(["abc", "ab"], 3)],
            [Some(1), Some(2)]
        );
    }
}
