//! Tests files that are truncated, corrupt or missing. If only a person can repair the damage, the node does
//! not start and leaves the files unchanged. If the other voters have the records, the node does not vote until
//! it has copied them, and logs that.

use std::{fs, path::PathBuf};

use super::site::{
    CLUSTER_ID, Site, TIMEOUT, assert_same, copy, exit_code_and_output, listing, rewrite,
};
use testing::process::{free_port, wait_for};

/// A node that has run before: its directory holds snapshots and batches after them.
struct Used {
    site: Site,
}

impl Used {
    /// `retention` is the size of the log that is kept before the newest snapshot.
    fn new(retention: &str) -> Used {
        let site = Site::formatted();
        let original = fs::read(site.file()).expect("a file");
        site.set("metadata.max.retention.bytes", retention);
        site.set("metadata.log.max.snapshot.interval.ms", "300");
        site.set("metadata.max.idle.interval.ms", "100");
        let mut running = site.start();
        site.wait_until_it_leads();
        wait_for("two snapshots", TIMEOUT, || {
            match site.lines("wrote snapshot ").len() {
                0 | 1 => Err("not yet".to_owned()),
                _ => Ok(()),
            }
        });
        // With the lowest retention, older snapshots are deleted shortly after the newest one was written.
        let is_short = retention == "1";
        wait_for("the older snapshots to go", TIMEOUT, || {
            let kept = snapshots(&site).len();
            match is_short && kept > 1 {
                true => Err(format!("{kept} are there")),
                false => Ok(()),
            }
        });
        running.terminate(TIMEOUT);
        fs::write(site.file(), original).expect("writes");
        let mut running = site.start();
        site.wait_until_it_leads();
        running.terminate(TIMEOUT);
        Used { site }
    }

    /// Copies the directory to the only voter of a new quorum.
    fn copy(&self) -> Site {
        self.copy_to(Site::new())
    }

    /// Copies the directory to one of three voters. The others are not running.
    fn copy_of_three(&self) -> Site {
        let voters = [free_port(), free_port(), free_port()].map(|port| ("127.0.0.1", port));
        self.copy_to(Site::of(1, &voters))
    }

    fn copy_to(&self, site: Site) -> Site {
        copy(&self.site.data(), &site.data());
        site
    }
}

/// Returns all snapshots.
fn snapshots(site: &Site) -> Vec<PathBuf> {
    let entries = fs::read_dir(site.metadata()).expect("a folder");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let snapshots = paths.filter(|path| path.extension().is_some_and(|end| end == "checkpoint"));
    snapshots.collect()
}

fn snapshot(site: &Site) -> PathBuf {
    snapshots(site).into_iter().max().expect("a snapshot")
}

fn engine(site: &Site) -> PathBuf {
    site.metadata().join("00000000000000000000.log")
}

const MOVE_IT_AWAY: &str = "Move the file away and start again. An older snapshot and the log may have the same \
    records. If they do not, the next start says what to do";

const COPY_FROM_OTHERS: &str = "Restore the files, or move the whole directory away, format an empty one with the \
    same cluster id, and start while the other voters are up. If the voters are in the log, then remove the old \
    voter and add this one. If this is the only voter, or no leader is elected without it, \
         keep the directory and run `kraftd recover FILE` instead";

/// The name of the damage, a function that causes it, and the expected message. `{snapshot}` stands for the
/// path of the newest snapshot, `{start}` for its end offset, and `{engine}` for the path of the log.
type Damage = (&'static str, fn(&Site), &'static str);

const REFUSED: &[Damage] = &[
    (
        "a snapshot cut within a batch",
        |site| rewrite(&snapshot(site), |bytes| bytes.truncate(bytes.len() - 10)),
        "{snapshot}: it ends with an incomplete batch of 65 bytes. {move}",
    ),
    (
        "a snapshot cut between two batches",
        |site| rewrite(&snapshot(site), |bytes| bytes.truncate(bytes.len() - 75)),
        "{snapshot}: it has no footer, so it is truncated. {move}",
    ),
    (
        "an empty snapshot",
        |site| rewrite(&snapshot(site), Vec::clear),
        "{snapshot}: it has no header. {move}",
    ),
    (
        "a rotted snapshot",
        |site| {
            rewrite(&snapshot(site), |bytes| {
                let middle = bytes.len() / 2;
                bytes[middle] ^= 1;
            });
        },
        "{snapshot}: RecordBatch: checksum {crc} instead of {crc}. {move}",
    ),
    (
        "the snapshot that the log begins with is gone",
        |site| fs::remove_file(snapshot(site)).expect("removes"),
        "{snapshot}: the log begins at offset {start}, but its snapshot is missing. Restore the file, or move the \
         whole directory away, format an empty one with the same cluster id, and start while the other voters are \
         up. If the voters are in the log, then remove the old voter and add this one. If this is the only voter, or no leader is elected without it, \
         keep the directory and run `kraftd recover FILE` instead",
    ),
    (
        "the voter-state of another node",
        |site| {
            let text = fs::read_to_string(site.meta_properties()).expect("a file");
            let text = text.replace("node.id=1", "node.id=2");
            fs::write(site.meta_properties(), text).expect("writes");
            site.set("node.id", "2");
            site.set("controller.quorum.voters", "2@127.0.0.1:9093");
        },
        "{dir}/__cluster_metadata-0/voter-state was written by node 1 in another directory (directory.id), \
         not by node 2 in this one. Give this node the directory it was formatted with, or format an empty \
         one.",
    ),
];

#[test]
fn irreparable_damage_stops_the_start_and_changes_no_file() {
    let used = Used::new("1");
    for (what, damage, message) in REFUSED {
        let site = used.copy();
        let snapshot = snapshot(&site);
        let name = snapshot.file_stem().expect("a name").to_string_lossy();
        let start: i64 = name[..20].parse().expect("an offset");
        damage(&site);
        let message = message
            .replace("{snapshot}", &snapshot.display().to_string())
            .replace("{start}", &start.to_string())
            .replace("{move}", MOVE_IT_AWAY)
            .replace("{copy}", COPY_FROM_OTHERS);
        site.assert_refused(what, &message);
    }
}

const NO_VOTE: &str = "It takes no part in elections until it has copied all committed records. Keep the other \
    voters running until then";

/// Damage after which the node runs, but does not vote. The last field is the expected reason in the log.
const WITHOUT_A_VOTE: &[Damage] = &[
    (
        "a rotted batch",
        |site| {
            let file = engine(site).join("0000000000000001.raftlog");
            rewrite(&file, |bytes| {
                // A bit in the engine's own framing would look like the end of the log.
                let name = b"metadata.version";
                let at = bytes.windows(name.len()).position(|it| it == name);
                bytes[at.expect("a record")] ^= 1;
            });
        },
        "batch ",
    ),
    (
        "a log cut in half",
        |site| {
            let file = engine(site).join("0000000000000001.raftlog");
            rewrite(&file, |bytes| {
                let used = bytes.iter().rposition(|byte| *byte != 0).expect("a log");
                bytes.truncate(used / 2);
            });
        },
        "the log ends at offset ",
    ),
    (
        "no log any more",
        |site| fs::remove_dir_all(engine(site)).expect("removes"),
        "the log ends at offset ",
    ),
    (
        "a rotted voter-state",
        |site| {
            let file = site.metadata().join("voter-state");
            rewrite(&file, |bytes| bytes.fill(0));
        },
        "the file voter-state is corrupt",
    ),
    (
        "a voter-state cut to nothing",
        |site| rewrite(&site.metadata().join("voter-state"), Vec::clear),
        "the file voter-state is corrupt",
    ),
    (
        "no voter-state any more",
        |site| fs::remove_file(site.metadata().join("voter-state")).expect("removes"),
        "the log has records, but the file voter-state is missing",
    ),
];

#[test]
fn a_voter_with_lost_records_may_not_vote() {
    let used = Used::new("-1");
    for (what, damage, reason) in WITHOUT_A_VOTE {
        let site = used.copy_of_three();
        damage(&site);
        let _running = site.start();
        let lines = site.lines("this voter has lost records that it had acknowledged (");
        assert!(
            matches!(
                &lines[..],
                [line] if line.contains(reason) && line.ends_with(&format!("). {NO_VOTE}"))
            ),
            "{what}: {}",
            site.log_text()
        );
    }
}

/// No other node has the records that the only voter has lost. It must leave its files unchanged, so that a
/// person can recover something.
#[test]
fn a_single_voter_does_not_change_its_damaged_log() {
    let used = Used::new("-1");
    for (what, damage, reason) in &WITHOUT_A_VOTE[..3] {
        let site = used.copy();
        damage(&site);
        let before = listing(site.folder());
        let mut command = site.server();
        // The node must detect the damage without writing temporary files.
        command.env("TMPDIR", site.folder().join("missing"));
        command.env("KRAFTD_LOG", "off");
        let (code, said) = exit_code_and_output(command);
        assert_eq!(code, Some(1), "{what}: {said}");
        assert!(
            said.starts_with(&format!(
                "this is the only voter, and it has lost records: {reason}"
            )) && said.ends_with(
                ". Keep its directory, and run `kraftd recover FILE` with copies of the brokers' \
                 logs or a backup\n"
            ),
            "{what}: {said}"
        );
        assert_same(what, &before, &listing(site.folder()));
    }
}

/// No part of kraftd depends on these files, so their content does not matter.
#[test]
fn damage_to_files_that_only_tools_read_is_ignored() {
    let used = Used::new("-1");
    let site = used.copy();
    fs::write(site.metadata().join("quorum-state"), "\u{0}garbage").expect("writes");
    fs::write(site.metadata().join("leader-epoch-checkpoint"), "x").expect("writes");
    fs::write(
        site.metadata()
            .join(format!("{:020}-{:010}.checkpoint.part", 7, 1)),
        "x",
    )
    .expect("writes");
    let _running = site.start();
    site.wait_until_it_leads();
    wait_for("the leader in the file", TIMEOUT, || {
        let shown = fs::read_to_string(site.metadata().join("quorum-state")).expect("a file");
        shown.contains("\"leaderId\":1").then_some(()).ok_or(shown)
    });
    assert!(site.log_text().contains(CLUSTER_ID));
}
