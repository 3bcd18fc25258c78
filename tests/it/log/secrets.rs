//! Records contain SCRAM credentials, so only the owner of the files may read them.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use kraftd::{
    log::{Log, bootstrap, directory, snapshot_file},
    protocol::{NodeId, Offset, Uuid},
};

use super::support::{batch, open_log, snapshot_id};

const GROUP_AND_OTHERS: u32 = 0o077;

fn use_log(dir: &Path) {
    let (mut log, recovered) = open_log(dir, NodeId(1), Uuid([5; 16])).expect("opens");
    log.append(&batch(recovered.end, 1, 100)).expect("appends");
    log.sync().expect("syncs");
}

/// Returns the files and directories that contain records.
fn private_paths(dir: &Path) -> Vec<PathBuf> {
    let log = dir.join("__cluster_metadata-0");
    let engine = log.join("00000000000000000000.log");
    let mut paths = vec![dir.join("bootstrap.checkpoint"), log.clone()];
    for dir in [log, engine] {
        let entries = fs::read_dir(dir).expect("a directory");
        paths.extend(entries.map(|entry| entry.expect("an entry").path()));
    }
    paths
}

fn mode(path: &Path) -> u32 {
    let metadata = fs::metadata(path).expect("is there");
    metadata.permissions().mode() & 0o777
}

#[test]
fn only_the_owner_can_read_files_with_records() {
    let dir = tempfile::tempdir().expect("a folder");
    bootstrap::write(dir.path(), &[], 0).expect("writes");
    use_log(dir.path());
    let metadata = dir.path().join("__cluster_metadata-0");
    snapshot_file::write(&metadata, snapshot_id(1, 1), []).expect("writes");
    let paths = private_paths(dir.path());
    let is_private = |path: &&PathBuf| mode(path) & GROUP_AND_OTHERS == 0;
    let readable = paths.iter().filter(|path| !is_private(path));
    assert_eq!(readable.count(), 0, "{paths:?}");

    // Earlier releases left them like this.
    for path in &paths {
        let readable = Permissions::from_mode(mode(path) | 0o055);
        fs::set_permissions(path, readable).expect("sets");
    }
    use_log(dir.path());
    let paths = private_paths(dir.path());
    let readable: Vec<_> = paths.iter().filter(|path| !is_private(path)).collect();
    assert_eq!(readable, [] as [&PathBuf; 0]);
    assert_eq!(
        mode(&snapshot_file::path(&metadata, snapshot_id(1, 1))),
        0o400,
        "a snapshot stays read-only"
    );
    let (_, recovered) = open_log(dir.path(), NodeId(1), Uuid([5; 16])).expect("opens");
    assert_eq!(recovered.end, Offset(2));
}

#[test]
fn only_the_owner_can_read_the_copies_of_a_broker_and_the_kept_logs() {
    let [first, second] = [0, 1].map(|_| tempfile::tempdir().expect("a folder"));
    let open = |dir: &Path, name: &str| {
        fs::create_dir(dir.join(name)).expect("creates");
        fs::set_permissions(dir.join(name), Permissions::from_mode(0o755)).expect("sets");
        dir.join(name)
    };
    let kept = open(first.path(), "__cluster_metadata-0.from-java.1");
    let (old, partition) = (
        open(second.path(), "__cluster_metadata-0"),
        open(second.path(), "orders-0"),
    );
    let start_as = |meta_properties: &str| {
        fs::write(first.path().join("meta.properties"), meta_properties).expect("writes");
        directory::restrict_broker(first.path(), &[second.path()]);
    };
    let own = first.path().join("__cluster_metadata-0");
    let kraft = "version=1\nnode.id=1\ncluster.id=a";
    start_as(kraft);
    assert!(!own.exists(), "the folder is in another directory");
    assert_eq!(
        [&kept, &old, &partition].map(|it| mode(it)),
        [0o700, 0o700, 0o755]
    );

    fs::remove_dir(old).expect("removes");
    start_as("version=0\nbroker.id=1\ncluster.id=a");
    assert!(!own.exists(), "a broker of ZooKeeper");
    start_as(kraft);
    assert_eq!(mode(&own), 0o700);
}
