//! What `kraftd recover` tells about each directory, and about the loss.

use std::path::Path;

use kraftd::{
    log::{LogError, directory, lost_majority::Survivor},
    metadata::restore::Listing,
    protocol::{Offset, Uuid},
    recover::Situation,
    status::text::ago,
    words::{counted, listed},
};

use crate::cli::output::time;

/// Describes what was found in a directory.
pub fn directory(dir: &Path, found: &Result<Survivor, LogError>, now_ms: i64) -> String {
    let mut lines = vec![dir.display().to_string()];
    match found {
        Err(error) => lines.push(error.to_string()),
        Ok(log) => lines.extend(log_lines(log, now_ms)),
    }
    if directory::is_in_use(dir).unwrap_or_default() {
        lines.push("in use by a running node".to_owned());
    }
    lines.join("\n  ") + "\n"
}

fn log_lines(log: &Survivor, now_ms: i64) -> Vec<String> {
    let owner = match log.owner {
        Some(owner) if owner.directory_id != Uuid::ZERO => {
            format!("node {}, directory id {}", owner.id, owner.directory_id)
        }
        Some(owner) => format!("node {}", owner.id),
        None if log.is_backup => match &log.cluster_id {
            Some(id) => format!("backup of cluster {id}"),
            None => "backup without a cluster id (make sure that it is of this cluster)".to_owned(),
        },
        None => "node id unknown".to_owned(),
    };
    if !log.has_records() {
        return vec![owner, "no records".to_owned()];
    }
    let end = log.end;
    let written = log.last_record_ms.and_then(time).map(|time| {
        let ago = ago(now_ms, log.last_record_ms.unwrap_or_default());
        format!(", written {time} ({ago})")
    });
    let committed = match log.committed_end {
        Offset(0) => "unknown".to_owned(),
        end => format!("at least up to offset {end}"),
    };
    let voters = match &log.voters {
        None => "not in the log".to_owned(),
        Some(voters) => {
            let voters = voters.voters.iter().map(|voter| voter.voter_id);
            listed(voters)
        }
    };
    vec![
        format!("{owner}, epoch {}", log.epoch),
        format!(
            "log: ends at offset {}, last record of epoch {}{}",
            end.offset,
            end.epoch,
            written.unwrap_or_default()
        ),
        format!("committed: {committed}"),
        format!("voters: {voters}"),
        match &log.loss {
            None if log.is_backup => "intact".to_owned(),
            None => "intact: the log has every record that this node acknowledged".to_owned(),
            Some(loss) => format!("DAMAGED: {loss}"),
        },
    ]
}

/// Describes logs of which each has committed records that the others lack.
pub fn histories(histories: &[Situation]) -> String {
    let line = |history: &Situation| {
        let log = history.best;
        let written = log.last_record_ms.and_then(time);
        format!(
            "  {}: ends at offset {}, {}, {}, last written {}\n",
            log.dir.display(),
            log.end.offset,
            counted(log.topics, "topic"),
            counted(log.brokers.len(), "registered broker"),
            written.as_deref().unwrap_or("at an unknown time")
        )
    };
    format!(
        "These logs have {} histories. Each has committed records that the others lack, and they cannot be merged:\n{}\
         Empty voters have founded a new quorum, or a quorum has continued from an older log. The right one is usually the\n\
         longest that has topics, which is listed last. `kraftd dump DIR` prints the records. A recovery loses those of the other histories.\n",
        histories.len(),
        histories.iter().map(line).collect::<String>()
    )
}

/// Says which log is the best, and what a recovery from it loses.
pub fn loss(situation: &Situation) -> String {
    let best = situation.best;
    let since = best.last_record_ms.and_then(time);
    let since = since.map_or(String::new(), |since| format!(", after {since}"));
    format!(
        "The best of these logs is in {}.\n\
         Recovering from it loses the metadata that was committed from offset {} on{since}:\n\
         changes to topics, partitions, features, configurations, users and ACLs.\n",
        best.dir.display(),
        best.end.offset
    )
}

/// Describes the listing of a broker.
pub fn listing(path: &Path, listing: &Listing, now_ms: i64) -> String {
    let partitions = counted(listing.partitions.len(), "partition");
    format!(
        "{}\n  broker {}: {partitions}, listed {}\n",
        path.display(),
        listing.broker,
        ago(now_ms, listing.listed_ms.max(0))
    )
}
