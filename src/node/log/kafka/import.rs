//! Takes over the directory of a Java controller when kraftd starts on it.

use std::path::Path;

use kraftd_protocol::{
    Offset, ReplicaKey,
    features::{MetadataVersion, supported_range},
};
use tracing::info;

use super::{
    is_java_log,
    java_log::{self, JavaLog},
    partition_of_java,
};
use crate::log::{
    LogError, bootstrap,
    directory::MetadataDirectory,
    engine,
    loss::{Loss, Restart, newest_voters},
    lost_majority::Survivor,
    snapshot_file,
    switch::{Replaced, Switch, finish_interrupted, share_first_voters, share_snapshots},
    voter_state::VoterState,
};

/// Replaces the log of a Java controller, if there is one, by one of kraftd with the same records, snapshots, epoch and
/// vote.
pub fn import(
    directory: &MetadataDirectory,
    own: ReplicaKey,
    is_only_voter: bool,
) -> Result<(), LogError> {
    let path = directory.path();
    finish_interrupted(path)?;
    if !is_java_log(path)? {
        return Ok(());
    }
    info!(
        "taking over the log of a Java controller in {}",
        path.display()
    );
    let java = read(path, own, is_only_voter)?;
    let switch = Switch::new(path, Replaced::Java)?;
    let kept = switch.replace(|new| write(new, path, &java, own))?;
    info!(
        "took over the log of a Java controller: offsets {} to {}, epoch {}. Its files are kept in {}. Delete them when \
         you are sure that this node stays with kraftd",
        java.start.offset,
        java.end.offset,
        java.quorum_state.epoch,
        kept.display()
    );
    Ok(())
}

/// Returns what a start will do with the log of a Java controller in `__cluster_metadata-0`, or `None` if there is
/// none. Reads all of it and changes nothing. Fails if a start would refuse it.
pub fn examine(
    path: &Path,
    own: ReplicaKey,
    is_only_voter: bool,
) -> Result<Option<String>, LogError> {
    if !is_java_log(path)? {
        return Ok(None);
    }
    let java = read(path, own, is_only_voter)?;
    let shown = path.display();
    let takes_over = format!(
        "{shown} has the log of a Java controller (offsets {} to {}, epoch {}). A start of kraftd takes it over, and keeps \
         Java's files beside it. After that, only `kraftd storage export` makes the directory usable for Java again",
        java.start.offset, java.end.offset, java.quorum_state.epoch
    );
    Ok(Some(match java.loss() {
        None => takes_over,
        Some(loss) => format!(
            "{takes_over}. This voter has lost records ({loss}): it does not vote until it has copied them from the others. \
             If the voters are in the log, it then stops once to take a new directory id: start it again, remove it from \
             the voters, and add it again"
        ),
    }))
}

/// Reads the log. Fails if kraftd must not take it over.
fn read(path: &Path, own: ReplicaKey, is_only_voter: bool) -> Result<JavaLog, LogError> {
    if let Some(partition) = path.parent().and_then(partition_of_java) {
        return Err(LogError::Refused(format!(
            "{} belongs to a Java broker that runs in one process with the controller of this directory. kraftd \
             would take the controller's log, and the broker could not start again. Nothing was changed. Set \
             process.roles=broker,controller as before, and run `kraftd adopt FILE`, which keeps all partitions in place",
            partition.display()
        )));
    }
    refuse_migration(&Survivor::read(path)?)?;
    let java = java_log::read(path)?;
    let Some(loss) = java.loss() else {
        return Ok(java);
    };
    let which = match is_only_voter {
        true => "this is the only voter",
        false if is_irreplaceable(path, &java, own)? => "this is the only voter, or one of two",
        false => return Ok(java),
    };
    Err(LogError::Refused(format!(
        "{which}, and its log has lost records: {loss}. Nothing was changed. Keep {}, and run `kraftd recover FILE` with \
         copies of the brokers' logs or a backup. Or start the Java controller once, which continues without them",
        path.display()
    )))
}

/// Fails if the brokers may still depend on ZooKeeper. They would never hear of the changes that kraftd commits.
pub fn refuse_migration(log: &Survivor) -> Result<(), LogError> {
    if !log.is_migrating {
        return Ok(());
    }
    Err(LogError::Refused(format!(
        "{} ends during a migration from ZooKeeper, which kraftd cannot continue. Nothing was changed. Start the Java \
         controller again, and finalize the migration first",
        log.dir.display()
    )))
}

/// Fails if kraftd does not know the metadata.version of a node's log or, if that has none yet, of its format. It also
/// fails if the log uses a feature of a later release.
pub fn refuse_unknown_version(metadata_log_dir: &Path, log: &Survivor) -> Result<(), LogError> {
    let (oldest, newest) = (MetadataVersion::MINIMUM, MetadataVersion::LATEST_PRODUCTION);
    let version = match log.has_records() {
        true => log.metadata_version,
        false => bootstrap::metadata_version(metadata_log_dir).or(Some(MetadataVersion::DEFAULT)),
    };
    if version.is_some_and(|it| (oldest..=newest).contains(&it)) {
        let mut levels = log.features.iter();
        return match levels.find(|(name, level)| !supported_range(name, true).contains(**level)) {
            None => Ok(()),
            Some((name, level)) => Err(LogError::Refused(format!(
                "The log in {} has level {level} of the feature {name}, which this kraftd does not support. Upgrade kraftd \
                 first.",
                metadata_log_dir.display()
            ))),
        };
    }
    Err(LogError::Refused(format!(
        "kraftd supports metadata.version {oldest} to {newest}, and the log in {} has none of these. If the cluster is \
         older, upgrade it with kafka-features.sh first. If it is newer, upgrade kraftd.",
        metadata_log_dir.display()
    )))
}

/// Whether the quorum keeps its voters in the log, and could not replace this one.
fn is_irreplaceable(path: &Path, java: &JavaLog, own: ReplicaKey) -> Result<bool, LogError> {
    let first_voters = snapshot_file::first_voters(path)?;
    let mut voters = first_voters.clone();
    if java.start.offset > Offset(0) {
        voters.extend(snapshot_file::voters(path, java.start)?);
    }
    for batch in java.batches() {
        let in_batch = batch?.voter_records().unwrap_or_default();
        voters.extend(in_batch.into_iter().map(|(_, record)| record));
    }
    let loss = Loss {
        own,
        saved: &java.quorum_state,
        first_voters: &newest_voters(first_voters.iter()),
        newest_voters: &newest_voters(voters.iter()),
        is_damaged: true,
    };
    Ok(loss.restart() == Restart::Refused)
}

/// Fills the new directory.
fn write(new: &Path, old: &Path, java: &JavaLog, own: ReplicaKey) -> Result<(), LogError> {
    engine::create(new, java.start, java.batches())?;
    share_snapshots(old, new, &java.snapshots)?;
    // A voter that has lost records must not count as one of the first voters, which may keep their directory id.
    if java.loss().is_none() {
        share_first_voters(old, new)?;
    }
    let mut voter_state = VoterState::open(new, own.id, own.directory_id, false)?;
    voter_state.save(&java.quorum_state, java.end)
}
