//! `kraftd storage list-partitions`: prints the partition folders of a stopped broker, for `kraftd recover`. The option
//! `--ends` prints the end offset of each log instead. Operators compare these offsets before they elect a leader.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use kraftd::{
    config::Identity,
    console::{complain, say},
    failure::{Outcome, fail},
    log::{
        directory,
        kafka::{partition_folder, segments},
        meta_properties::{self, MetaProperties},
    },
    machine::now_ms,
    metadata::restore::{Folder, Listing},
    protocol::{Offset, Uuid},
    supervisor::layout::{BROKER_DIR, Layout},
    words::counted,
};

use crate::cli::output;

pub fn run(file: &Path, only_ends: bool) -> Outcome {
    let identity = Identity::load(file, &[])?;
    if !identity.is_broker {
        return fail!(
            "{} configures a controller, which has no partitions. Specify the file of a broker.",
            file.display()
        );
    }
    let has_tiering = identity.values.text("remote.log.storage.system.enable");
    let (mut owner, mut found) = (None, Found::default());
    found.has_tiering = has_tiering.is_some_and(|it| it.eq_ignore_ascii_case("true"));
    for dir in &identity.log_dirs {
        let (dir, properties) = broker_dir(dir)?;
        let this = (properties.node_id, properties.cluster_id);
        if *owner.get_or_insert_with(|| this.clone()) != this {
            return fail!(
                "{} belongs to another node or cluster than the first log directory.",
                dir.display()
            );
        }
        if !only_ends && directory::is_in_use(&dir)? {
            return fail!(
                "Broker {} is running on {}. Stop it first: its partitions can still change.",
                this.0,
                dir.display()
            );
        }
        let paths = fs::read_dir(&dir)
            .and_then(|all| all.map(|it| Ok(it?.path())).collect::<io::Result<Vec<_>>>());
        for path in paths.map_err(|error| format!("Cannot list {}: {error}.", dir.display()))? {
            found.add(path, properties.directory_id)?;
        }
    }
    if only_ends {
        let titles = ["PARTITION", "LAST EPOCH", "END OFFSET"].map(str::to_owned);
        let rows = found
            .folders
            .into_iter()
            .map(|(name, (_, it))| [name, it.last_epoch.to_string(), it.end_offset.to_string()]);
        say!(
            "{}",
            output::columns(&Vec::from_iter([titles].into_iter().chain(rows))).trim_end()
        );
        return Ok(());
    }
    refuse_metadata_log(&identity)?;
    if !found.has_tiering
        && found
            .folders
            .keys()
            .any(|it| it.starts_with("__remote_log_metadata-"))
    {
        complain!(
            "This broker has had tiered storage, but {} does not set remote.log.storage.system.enable=true. If topics still use \
             it, add that line, and run this command again. Otherwise a restore can lose their remote messages.",
            file.display()
        );
    }
    let (broker, cluster_id) = owner.ok_or("The file names no log directory.")?;
    let partitions = Vec::from_iter(found.folders.into_values().map(|(_, folder)| folder));
    complain!(
        "Broker {broker} has {}.",
        counted(partitions.len(), "partition")
    );
    if let Some(first) = found.strays.iter().min() {
        complain!(
            "The listing leaves out {} that the broker has set aside, such as {}. If one has messages that you need, keep a \
             copy of it elsewhere. Then rename it to TOPIC-N, and run this command again.",
            counted(found.strays.len(), "folder"),
            first.display()
        );
    }
    say!(
        "{}",
        serde_json::to_string(&Listing {
            cluster_id,
            broker,
            listed_ms: now_ms(),
            partitions
        })?
    );
    Ok(())
}

/// A broker that starts with its old log uses the metadata in that, and reports no error.
fn refuse_metadata_log(identity: &Identity) -> Outcome {
    let dir = Layout::read(identity)?
        .controller(identity)
        .metadata_log_dir;
    let mut logs = [&dir.join(BROKER_DIR), &identity.metadata_log_dir]
        .map(|it| it.join(directory::NAME))
        .into_iter();
    match logs.find(|log| segments::list(log).is_ok_and(|it| !it.is_empty())) {
        None => Ok(()),
        Some(log) => fail!(
            "The broker must not start with its old metadata log, {}. Move it out of the log directory, and run this command \
             again. That log may be newer than your backup, so give it to `kraftd recover`, too.",
            log.display()
        ),
    }
}

/// Returns the broker's part of a log directory. A broker beside kraftd has a subdirectory, unless it was adopted.
fn broker_dir(dir: &Path) -> Outcome<(PathBuf, MetaProperties)> {
    const REMEDY: &str = "If this disk has partitions, mount or repair it. If it is new, format it. If it is lost, remove it from log.dirs.";
    for place in [dir.join(BROKER_DIR), dir.to_owned()] {
        if let Some(properties) =
            meta_properties::read(&place).map_err(|error| format!("{error}. {REMEDY}"))?
        {
            return Ok((place, properties));
        }
    }
    fail!("{} is not formatted. {REMEDY}", dir.display())
}

#[derive(Default)]
struct Found {
    /// Each folder with its path, by name.
    folders: BTreeMap<String, (PathBuf, Folder)>,
    strays: Vec<PathBuf>,
    /// Whether the broker has tiered storage. Without it, epochs before the first segment are left from a crash.
    has_tiering: bool,
}

impl Found {
    fn add(&mut self, path: PathBuf, directory_id: Option<Uuid>) -> Outcome {
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let Some((topic, partition)) =
            partition_folder::parse_name(&name).filter(|_| path.is_dir())
        else {
            self.strays.extend(name.ends_with("-stray").then_some(path));
            return Ok(());
        };
        let (end, shown) = (partition_folder::end(&path)?, path.display());
        let topic_id = match partition_folder::topic_id(&path)? {
            Some(id) => id,
            None if end.offset == Offset(0) => return Ok(()),
            None => {
                return fail!(
                    "{shown} has messages, but no topic id. Copy partition.metadata from another folder of this topic."
                );
            }
        };
        if let Some((other, _)) = self.folders.get(&name) {
            return fail!(
                "{} and {shown} are the same partition. Move the one with fewer messages out of its log directory.",
                other.display()
            );
        }
        let epochs = partition_folder::read_epochs(&path)?;
        let folder = Folder {
            topic: topic.to_owned(),
            topic_id,
            partition,
            directory_id,
            last_epoch: end.epoch,
            end_offset: end.offset,
            is_tiered: self.has_tiering && partition_folder::has_remote_messages(&path, &epochs)?,
            recoveries: Folder::recoveries_in(&epochs),
        };
        self.folders.insert(name, (path, folder));
        Ok(())
    }
}
