//! `kafka-storage.sh format`: writes the identity of the node and the first records of the cluster into its
//! directories (`org.apache.kafka.metadata.storage.Formatter`).

use std::{
    collections::BTreeMap,
    fmt::Display,
    fs::{self, File},
    path::{Path, PathBuf},
    time::Duration,
};

use kraftd::{
    config::{CheckedFile, Identity},
    console::{complain, say},
    failure::{Outcome, fail},
    first_voters::FirstVoters,
    log::{
        bootstrap, directory,
        ensemble::Ensemble,
        meta_properties::{self, MetaProperties},
        snapshot_file,
    },
    metadata::activation::feature_records,
    protocol::{
        features::{FEATURES, Feature, KRAFT_VERSION, METADATA_VERSION, MetadataVersion},
        records::MetadataRecord,
    },
    supervisor::{
        directory_lock,
        java_kafka::JavaKafka,
        stored_node::{NodeKind, StoredNode},
    },
    words::shell_word,
};

use super::{parse_feature, random_uuid, scram, unknown_version};

#[derive(clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    pub config: crate::cli::ConfigFile,
    /// The cluster ID to use.
    #[arg(short = 't', long, allow_hyphen_values = true, value_parser = cluster_id)]
    cluster_id: String,
    /// Skip directories that are already formatted.
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// The release version to use for the initial feature settings, for example 4.4 or 4.4-IV2.
    #[arg(short, long)]
    release_version: Option<String>,
    /// The setting to use for a feature level, as name=level. May be repeated.
    #[arg(short, long)]
    feature: Vec<String>,
    /// Initialize a dynamic quorum (KIP-853) with this controller as its only voter.
    #[arg(short, long, group = "quorum")]
    standalone: bool,
    /// Initialize a controller that joins an existing dynamic quorum (KIP-853).
    #[arg(short = 'N', long, group = "quorum")]
    no_initial_controllers: bool,
    /// Initialize a dynamic quorum (KIP-853) with these voters, given as id@host:port:directory,...
    #[arg(short = 'I', long, group = "quorum")]
    initial_controllers: Option<String>,
    /// A SCRAM credential for the initial records: SCRAM-SHA-256=[name=alice,password=alice-secret], or
    /// with iterations=, salt= and saltedpassword=. May be repeated.
    #[arg(short = 'S', long)]
    add_scram: Vec<String>,
    /// Check whether the directories can be formatted, and write nothing.
    #[arg(long, hide = true)]
    check: bool,
}

/// Parses a cluster id. An id may begin with a dash (KAFKA-15754). Any other word that does is the next option.
pub fn cluster_id(text: &str) -> Result<String, &'static str> {
    if text.starts_with('-') && text.len() != UUID_LETTERS {
        Err("expected one argument")
    } else {
        Ok(text.to_owned())
    }
}

const ONE_ID: &str = "`kraftd storage random-uuid` generates an id. Run it once, and format all nodes of the cluster \
                      with that id.";

const UUID_LETTERS: usize = 22;

/// Returns a warning for a cluster id that Kafka accepts, but that is probably a mistake.
fn doubt(cluster_id: &str) -> Option<String> {
    if cluster_id.contains(['<', '>', '$']) || cluster_id.eq_ignore_ascii_case("CLUSTER_ID") {
        return Some(format!(
            "`{cluster_id}` looks like a placeholder, not a cluster id. {ONE_ID}"
        ));
    }
    // Don't parse it as a `Uuid`: the id in Kafka's documentation, which many clusters use, sets bits beyond 16
    // bytes.
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    let is_usual = cluster_id.len() == UUID_LETTERS && cluster_id.chars().all(is_letter);
    (!is_usual).then(|| {
        format!(
            "the cluster id `{cluster_id}` does not have the usual form (22 characters of URL-safe base64). Every \
             node must use this same id. {ONE_ID}"
        )
    })
}

pub fn run(mut arguments: Arguments) -> Outcome {
    if arguments.cluster_id.trim().is_empty() {
        // This is Kafka's message for a missing id. Kafka accepts an empty one, but then cannot read the file
        // that it wrote.
        return fail!(
            "You must specify the cluster id.\nhint: the value of -t is empty: is the variable set? {ONE_ID}"
        );
    }
    let file = &arguments.config.config;
    let CheckedFile { identity, warnings } = CheckedFile::load(file)?;
    for warning in warnings {
        complain!("{}: {warning}", file.display());
    }
    let is_formatted = meta_properties::path(&identity.metadata_log_dir).exists();
    let Beginning {
        version,
        is_named,
        reason,
        first_voters,
        records,
    } = match Beginning::of(&arguments, &identity) {
        // Some scripts format before each start, and name the release of their Kafka, which may be later than ours.
        Err(_) if arguments.ignore_formatted && is_formatted => {
            (arguments.release_version, arguments.feature) = (None, Vec::new());
            Beginning::of(&arguments, &identity)?
        }
        beginning => beginning?,
    };
    // As in Kafka, only the start reports metadata in an unexpected place.
    let stored = StoredNode::of(&identity).ok();
    if let Some(stored) = stored.as_ref().filter(|_| !is_formatted) {
        stored.check_id(identity.node_id)?;
    }
    let old_log = directory::summary(&identity.metadata_log_dir.join(directory::NAME));
    let old_id = old_log
        .and_then(|it| it.owner.filter(|_| it.has_records))
        .filter(|it| it.id == identity.node_id);
    // If only meta.properties is lost, the log has the voters.
    let has_log =
        |it: StoredNode| it.adoption().is_some() || it.kind == NodeKind::Java && it.has_records();
    let keeps_log = old_id.is_some() || stored.is_some_and(has_log);
    let first_voters = first_voters.filter(|_| !keeps_log);
    let mut unformatted = unformatted(&arguments, &identity, keeps_log)?;
    if let Some(voters) = &first_voters
        && unformatted.contains(&identity.metadata_log_dir)
    {
        voters.check_addresses(&identity)?;
    }
    if arguments.check {
        return Ok(());
    }
    let _lock = if unformatted.is_empty() {
        None
    } else {
        lock(&identity.metadata_log_dir)?
    };
    let is_formatted = |dir: &PathBuf| meta_properties::path(dir).exists();
    if unformatted.iter().any(is_formatted) {
        // Another process has formatted it since this one looked.
        unformatted = self::unformatted(&arguments, &identity, keeps_log)?;
    }
    if unformatted.is_empty() {
        say!("All of the log directories are already formatted.");
        return Ok(());
    }
    if let Some(doubt) = doubt(&arguments.cluster_id) {
        complain!("hint: {doubt}");
    }
    if let Some(reason) = reason {
        say!("{reason}");
    } else if let (false, Err(error)) = (is_named, JavaKafka::find(None)) {
        complain!(
            "hint: the cluster gets metadata.version {version}, which older brokers do not support. {error}"
        );
    }
    for dir in &unformatted {
        let first_voters = first_voters.as_ref();
        let first_voters = first_voters.filter(|_| *dir == identity.metadata_log_dir);
        let own_id = first_voters.and_then(|voters| voters.directory_id(identity.node_id));
        let what = match first_voters {
            Some(_) if own_id.is_some() => "dynamic metadata voter",
            Some(_) => "dynamic metadata",
            None if *dir == identity.metadata_log_dir => "metadata",
            None => "data",
        };
        let shown = dir.display();
        say!("Formatting {what} directory {shown} with metadata.version {version}.");
        let has_log = keeps_log && *dir == identity.metadata_log_dir;
        if has_log {
            say!(
                "It already has the metadata log of this node, which stays as it is, with its voters and features."
            );
        }
        let old_id = old_id.filter(|_| has_log).map(|it| it.directory_id);
        let properties = MetaProperties {
            cluster_id: arguments.cluster_id.clone(),
            node_id: identity.node_id,
            directory_id: Some(old_id.or(own_id).unwrap_or_else(random_uuid)),
        };
        if identity.is_controller && !has_log {
            // A format that was interrupted may have left first voters that this one does not have.
            snapshot_file::delete_first_voters(dir)?;
        }
        format_directory(dir, &properties, &records, first_voters)?;
    }
    Ok(())
}

/// How the options would begin a cluster.
struct Beginning {
    version: MetadataVersion,
    /// Whether the options or the configuration have asked for that version.
    is_named: bool,
    /// Says which installation of Kafka has decided on it.
    reason: Option<String>,
    first_voters: Option<FirstVoters>,
    records: Vec<MetadataRecord>,
}

impl Beginning {
    fn of(arguments: &Arguments, identity: &Identity) -> Outcome<Beginning> {
        let unstable = identity
            .values
            .boolean("unstable.feature.versions.enable")?;
        let release = arguments.release_version.as_deref().map(|text| {
            MetadataVersion::parse(text, unstable).ok_or_else(|| unknown_version(text, unstable))
        });
        let release = release.transpose()?;
        let asked = arguments.feature.iter().map(|text| parse_feature(text));
        let asked = asked.collect::<Outcome<BTreeMap<&str, i16>>>()?;
        // Kafka reports a mistake in these options before one in the features.
        let first_voters = first_voters(arguments, identity)?;
        let named = named_version(release, &asked, unstable)?;
        let kafka = JavaKafka::nearby().filter(|_| named.is_none());
        let of_kafka = kafka.as_ref().and_then(JavaKafka::metadata_version);
        let version = named.or(of_kafka).unwrap_or(MetadataVersion::DEFAULT);
        let reason = kafka.zip(of_kafka).map(|(kafka, version)| {
            format!(
                "{kafka}, so the cluster gets metadata.version {version}. To choose another, use \
                 --release-version."
            )
        });
        let records = records(arguments, identity, version, &asked, unstable);
        let records = records.map_err(|error| match &reason {
            Some(reason) => format!("{error}\nhint: {reason}").into(),
            None => error,
        })?;
        Ok(Beginning {
            version,
            is_named: named.is_some(),
            reason,
            first_voters,
            records,
        })
    }
}

/// Returns the first records of the cluster.
fn records(
    arguments: &Arguments,
    identity: &Identity,
    version: MetadataVersion,
    asked: &BTreeMap<&str, i16>,
    unstable: bool,
) -> Outcome<Vec<MetadataRecord>> {
    let levels = levels(version, asked, unstable, identity.voters.is_empty())?;
    // Control records hold the level of kraft.version.
    let in_metadata = levels.iter().filter(|(name, _)| **name != KRAFT_VERSION);
    let mut records = feature_records(in_metadata.map(|(name, level)| (*name, *level)));
    records.extend(credentials(version, &arguments.add_scram)?);
    Ok(records)
}

/// Returns the version that the options or the configuration ask for, if any.
fn named_version(
    release: Option<MetadataVersion>,
    asked: &BTreeMap<&str, i16>,
    unstable: bool,
) -> Outcome<Option<MetadataVersion>> {
    match (release, asked.get(METADATA_VERSION)) {
        (Some(_), Some(_)) => fail!(
            "Use --release-version instead of --feature {METADATA_VERSION}=X to avoid ambiguity."
        ),
        (Some(release), None) => Ok(Some(release)),
        (None, Some(level)) => {
            let version = MetadataVersion(*level);
            let newest = MetadataVersion::LATEST_PRODUCTION;
            match version.name() {
                None => fail!(
                    "No MetadataVersion with feature level {level}. Valid feature levels are from {} to \
                     {}.",
                    MetadataVersion::MINIMUM.0,
                    MetadataVersion::LATEST_TESTING.0
                ),
                Some(name) if version > newest && !unstable => {
                    fail!("{METADATA_VERSION} {name} is not yet stable.")
                }
                Some(_) => Ok(Some(version)),
            }
        }
        (None, None) => Ok(unstable.then_some(MetadataVersion::LATEST_TESTING)),
    }
}

/// Returns the records for `--add-scram`.
fn credentials(version: MetadataVersion, arguments: &[String]) -> Outcome<Vec<MetadataRecord>> {
    let since = MetadataVersion::V3_5_IV2;
    if !arguments.is_empty() && version < since {
        return fail!("SCRAM is only supported in {METADATA_VERSION} {since} or later.");
    }
    let records = arguments.iter().map(|text| scram::parse(text));
    records.map(|record| Ok(record?.into())).collect()
}

/// Returns the first voters of a new quorum that keeps them in the log (KIP-853), if the options name them.
fn first_voters(arguments: &Arguments, identity: &Identity) -> Outcome<Option<FirstVoters>> {
    let begins = arguments.standalone || arguments.initial_controllers.is_some();
    if !identity.voters.is_empty() && begins {
        return fail!(
            "You cannot specify controller.quorum.voters and format the node with \
             --initial-controllers or --standalone. If you want to use dynamic quorum, please remove \
             controller.quorum.voters and specify controller.quorum.bootstrap.servers instead."
        );
    }
    if let Some(text) = &arguments.initial_controllers {
        return FirstVoters::parse(text, identity).map(Some);
    }
    if arguments.standalone {
        return FirstVoters::standalone(identity, random_uuid()).map(Some);
    }
    let joins = arguments.no_initial_controllers || !identity.voters.is_empty();
    if identity.is_controller && !joins {
        fail!(
            "Because controller.quorum.voters is not set on this controller, you must specify one of the \
             following: --standalone, --initial-controllers, or --no-initial-controllers."
        )
    } else {
        Ok(None)
    }
}

/// Returns the level of every feature, including metadata.version: the defaults of the version, overridden by
/// what was requested (`Formatter.calculateEffectiveFeatureLevels`).
fn levels(
    version: MetadataVersion,
    asked: &BTreeMap<&str, i16>,
    unstable: bool,
    is_dynamic: bool,
) -> Outcome<BTreeMap<&'static str, i16>> {
    let mut names: Vec<&str> = FEATURES.iter().map(|feature| feature.name).collect();
    names.sort_unstable();
    let known = |name: &str| name == METADATA_VERSION || names.contains(&name);
    if let Some(name) = asked.keys().find(|name| !known(name)) {
        return fail!(
            "Unsupported feature: {name}. Supported features are: {}",
            names.join(", ")
        );
    }
    let mut levels = BTreeMap::from([(METADATA_VERSION, version.0)]);
    for feature in FEATURES {
        let level = match (asked.get(feature.name), feature.name == KRAFT_VERSION) {
            (Some(0), true) if is_dynamic => {
                return fail!(
                    "Cannot set {KRAFT_VERSION} to 0 if controller.quorum.voters is empty and one of the flags \
                     --standalone, --initial-controllers, or --no-initial-controllers is used. For dynamic \
                     controllers support, try removing the --feature flag for {KRAFT_VERSION}."
                );
            }
            (Some(level), true) if *level != 0 && !is_dynamic => {
                return fail!(
                    "Cannot set {KRAFT_VERSION} to {level} unless controller.quorum.voters is empty \
                     and one of the flags --standalone, --initial-controllers, or \
                     --no-initial-controllers is used. For dynamic controllers support, try using one \
                     of --standalone, --initial-controllers, or --no-initial-controllers and removing \
                     controller.quorum.voters."
                );
            }
            (Some(level), _) => *level,
            (None, true) => i16::from(is_dynamic),
            (None, false) => feature.default_level(version),
        };
        levels.insert(feature.name, level);
    }
    for feature in FEATURES {
        let level = levels[feature.name];
        if !feature.range(unstable).contains(level) {
            let name = feature.name;
            return fail!("No feature:{name} with feature level {level}");
        }
    }
    check_dependencies(&levels)?;
    Ok(levels)
}

fn check_dependencies(levels: &BTreeMap<&'static str, i16>) -> Outcome {
    let level_of = |name: &str| levels.get(name).copied().unwrap_or_default();
    for (name, level) in levels {
        let missing =
            Feature::named(name).and_then(|feature| feature.missing_dependency(*level, level_of));
        if let Some((other, minimum)) = missing {
            return fail!(
                "{name} could not be set to {level} because it depends on {other} level {minimum}"
            );
        }
    }
    Ok(())
}

/// Returns the directories that are not formatted yet. Fails if one belongs to another node or cluster. Like
/// Kafka's tool, ignores directories that cannot be read if there are others.
fn unformatted(
    arguments: &Arguments,
    identity: &Identity,
    keeps_log: bool,
) -> Outcome<Vec<PathBuf>> {
    let mut ensemble = Ensemble::load(&identity.metadata_log_dir, &identity.log_dirs);
    ensemble.refuse_zookeeper()?;
    ensemble
        .verify_identity(Some(&arguments.cluster_id), identity.node_id)
        .map_err(|error| format!("{error}{}", of_another_cluster(&ensemble, arguments)))?;
    if let Some(dir) = ensemble.formatted.keys().next()
        && !arguments.ignore_formatted
    {
        return fail!(
            "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory \
             and format the others.",
            dir.display()
        );
    }
    for (dir, error) in &ensemble.unreadable {
        let shown = dir.display();
        say!("I/O error trying to read log directory {shown}. Ignoring...");
        complain!("hint: {error}");
        if *dir == identity.metadata_log_dir && identity.is_controller {
            complain!(
                "hint: {shown} is the directory of the metadata log. This node cannot start without it"
            );
        }
    }
    if ensemble.unformatted.is_empty() && ensemble.formatted.is_empty() {
        return fail!("No available log directories to format.");
    }
    let mut all = identity.all_dirs();
    all.retain(|dir| ensemble.unformatted.remove(dir));
    refuse_leftovers(&all, identity, keeps_log)?;
    Ok(all)
}

/// Locks the directory against other formats of this node, and waits if one is at work. Formats that share only other
/// directories do not notice each other. Returns `None` if the directory cannot be locked, for example because it
/// cannot be created: the format itself then says why.
fn lock(metadata_log_dir: &Path) -> Outcome<Option<File>> {
    let is_formatted = || meta_properties::path(metadata_log_dir).exists();
    // A running node with both roles holds the same lock. Others of its directories may be formatted meanwhile.
    let timeout = Duration::from_secs(if is_formatted() { 1 } else { 10 });
    let created = fs::create_dir_all(metadata_log_dir);
    match created.and_then(|()| directory_lock::lock(metadata_log_dir, timeout)) {
        Ok(None) if !is_formatted() => {
            let dir = shell_word(metadata_log_dir.display());
            fail!(
                "Another process is formatting {dir}, or holds a lock on it for another reason. Run `lsof {dir}` to \
                 find it."
            )
        }
        locked => Ok(locked.ok().flatten()),
    }
}

fn cannot_write(dir: &Path, error: impl Display) -> String {
    let dir = dir.display();
    format!("Error while writing meta.properties file {dir}: {error}")
}

/// Rejects unformatted directories that hold a metadata log, except the node's own log if it `keeps_log`.
fn refuse_leftovers(unformatted: &[PathBuf], identity: &Identity, keeps_log: bool) -> Outcome {
    let is_kept = |dir: &&PathBuf| keeps_log && **dir == identity.metadata_log_dir;
    let mut dirs = unformatted
        .iter()
        .filter(|it| identity.is_controller && !is_kept(it));
    let refused = dirs.try_for_each(|dir| directory::refuse_leftovers(dir));
    refused.map_err(Into::into)
}

/// Returns a hint if the directories were formatted with another cluster id.
fn of_another_cluster(ensemble: &Ensemble, arguments: &Arguments) -> String {
    let mut found = ensemble.formatted.values();
    match found.find(|found| found.cluster_id != arguments.cluster_id) {
        Some(found) => format!(
            "\nhint: if this node belongs to cluster {id}, format with -t {id}. To move it to another cluster, set \
             log.dirs to an empty directory, or move the existing files away",
            id = found.cluster_id
        ),
        None => String::new(),
    }
}

/// Writes the identity of the node and the first records of the cluster. Every directory gets these records, as
/// in Kafka 4.3. The metadata directory also gets the first voters, if they are kept in the log.
fn format_directory(
    dir: &Path,
    properties: &MetaProperties,
    records: &[MetadataRecord],
    first_voters: Option<&FirstVoters>,
) -> Outcome {
    let now_ms = kraftd::machine::now_ms();
    fs::create_dir_all(dir).map_err(|error| cannot_write(dir, error))?;
    bootstrap::write(dir, records, now_ms).map_err(|error| cannot_write(dir, error))?;
    if let Some(voters) = first_voters {
        snapshot_file::write_first_voters(dir, voters.records(), now_ms)
            .map_err(|error| cannot_write(dir, error))?;
    }
    // This comes last: a directory without this file counts as unformatted, whatever else it holds.
    meta_properties::write(dir, properties).map_err(|error| cannot_write(dir, error).into())
}
