//! The features of a cluster and their levels, as far as this release knows them
//! (`org.apache.kafka.server.common.MetadataVersion` and `Feature`).

use std::fmt;

/// Name of the feature that determines the format of records and of RPCs between nodes.
pub const METADATA_VERSION: &str = "metadata.version";
/// Name of the feature that says whether the voters are kept in the log (KIP-853). Its level is
/// in control records, never in FeatureLevel records.
pub const KRAFT_VERSION: &str = "kraft.version";
/// Name of the feature that says whether partitions keep eligible leader replicas (KIP-966).
pub const ELIGIBLE_LEADER_REPLICAS_VERSION: &str = "eligible.leader.replicas.version";

/// A level of metadata.version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetadataVersion(pub i16);

/// One row for each level: number, name, and whether the records changed at this level. If
/// they did, a downgrade below it could lose data.
const METADATA_VERSIONS: &[(MetadataVersion, &str, bool)] = &[
    (MetadataVersion::V3_3_IV3, "3.3-IV3", true),
    (MetadataVersion::V3_4_IV0, "3.4-IV0", true),
    (MetadataVersion(9), "3.5-IV0", false),
    (MetadataVersion(10), "3.5-IV1", false),
    (MetadataVersion::V3_5_IV2, "3.5-IV2", true),
    (MetadataVersion::V3_6_IV0, "3.6-IV0", false),
    (MetadataVersion::V3_6_IV1, "3.6-IV1", true),
    (MetadataVersion::V3_6_IV2, "3.6-IV2", true),
    (MetadataVersion::V3_7_IV0, "3.7-IV0", true),
    (MetadataVersion(16), "3.7-IV1", false),
    (MetadataVersion::V3_7_IV2, "3.7-IV2", true),
    (MetadataVersion(18), "3.7-IV3", false),
    (MetadataVersion(19), "3.7-IV4", false),
    (MetadataVersion(20), "3.8-IV0", false),
    (MetadataVersion::V3_9_IV0, "3.9-IV0", false),
    (MetadataVersion::V4_0_IV0, "4.0-IV0", false),
    (MetadataVersion::V4_0_IV1, "4.0-IV1", true),
    (MetadataVersion::V4_0_IV2, "4.0-IV2", false),
    (MetadataVersion(25), "4.0-IV3", false),
    (MetadataVersion::V4_1_IV0, "4.1-IV0", false),
    (MetadataVersion(27), "4.1-IV1", false),
    (MetadataVersion::V4_2_IV0, "4.2-IV0", false),
    (MetadataVersion::V4_2_IV1, "4.2-IV1", false),
    (MetadataVersion::V4_3_IV0, "4.3-IV0", true),
    (MetadataVersion::V4_4_IV0, "4.4-IV0", false),
    (MetadataVersion::V4_4_IV1, "4.4-IV1", true),
    (MetadataVersion::V4_4_IV2, "4.4-IV2", true),
    (MetadataVersion(34), "4.5-IV0", false),
];

impl MetadataVersion {
    /// The lowest level that a 4.x node supports.
    pub const MINIMUM: MetadataVersion = MetadataVersion::V3_3_IV3;
    /// The highest level that this release considers ready for production.
    pub const LATEST_PRODUCTION: MetadataVersion = MetadataVersion::V4_4_IV2;
    /// The level of a new cluster if its `format` names none. Kafka takes the highest level of the release that
    /// formats, which its brokers support, too. If kraftd does not know the release of the brokers, it takes the
    /// highest level that both of the two newest releases support.
    pub const DEFAULT: MetadataVersion = MetadataVersion::V4_3_IV0;
    /// The highest level that is known. Levels above the production level are allowed only if
    /// `unstable.feature.versions.enable` is set.
    pub const LATEST_TESTING: MetadataVersion = MetadataVersion(34);

    const V3_3_IV3: MetadataVersion = MetadataVersion(7);
    const V3_4_IV0: MetadataVersion = MetadataVersion(8);
    /// The first level that keeps SCRAM credentials in the metadata log (KIP-900).
    pub const V3_5_IV2: MetadataVersion = MetadataVersion(11);
    const V3_6_IV0: MetadataVersion = MetadataVersion(12);
    const V3_6_IV1: MetadataVersion = MetadataVersion(13);
    const V3_6_IV2: MetadataVersion = MetadataVersion(14);
    const V3_7_IV0: MetadataVersion = MetadataVersion(15);
    const V3_7_IV2: MetadataVersion = MetadataVersion(17);
    pub const V3_8_IV0: MetadataVersion = MetadataVersion(20);
    pub const V3_9_IV0: MetadataVersion = MetadataVersion(21);
    pub const V4_0_IV0: MetadataVersion = MetadataVersion(22);
    const V4_0_IV1: MetadataVersion = MetadataVersion(23);
    const V4_0_IV2: MetadataVersion = MetadataVersion(24);
    pub const V4_1_IV0: MetadataVersion = MetadataVersion(26);
    const V4_2_IV0: MetadataVersion = MetadataVersion(28);
    const V4_2_IV1: MetadataVersion = MetadataVersion(29);
    const V4_3_IV0: MetadataVersion = MetadataVersion(30);
    const V4_4_IV0: MetadataVersion = MetadataVersion(31);
    /// The first level at which the host of an ACL can be a subnet (KIP-1276).
    pub const V4_4_IV1: MetadataVersion = MetadataVersion(32);
    const V4_4_IV2: MetadataVersion = MetadataVersion(33);

    /// Returns every level that this release knows, lowest first.
    pub fn all() -> impl Iterator<Item = MetadataVersion> {
        METADATA_VERSIONS.iter().map(|(version, _, _)| *version)
    }

    /// Returns the level that a user means: the name of a level (`4.3-IV0`), or a release (`4.3`, `4.3.1`),
    /// which stands for its highest production level. Names of levels above production are accepted only if
    /// `unstable` (`MetadataVersion.fromVersionString`).
    pub fn parse(text: &str, unstable: bool) -> Option<MetadataVersion> {
        let newest = match unstable {
            true => Self::LATEST_TESTING,
            false => Self::LATEST_PRODUCTION,
        };
        let release = text.splitn(3, '.').take(2).collect::<Vec<_>>().join(".");
        let is_meant = |(version, name, _): &&(MetadataVersion, &str, bool)| {
            let is_of_release = name
                .strip_prefix(&release)
                .is_some_and(|level| level.starts_with("-IV"));
            *name == release && *version <= newest
                || is_of_release && *version <= Self::LATEST_PRODUCTION
        };
        let found = METADATA_VERSIONS.iter().rev().find(is_meant);
        found.map(|(version, _, _)| *version)
    }

    /// Returns Kafka's name of the level, for example `4.3-IV0`, or `None` if this release does not know it.
    pub const fn name(self) -> Option<&'static str> {
        let mut rows = METADATA_VERSIONS;
        while let [(level, name, _), later @ ..] = rows {
            if level.0 == self.0 {
                return Some(name);
            }
            rows = later;
        }
        None
    }

    /// Returns whether the records changed at a level above `older`, up to and including `newer`. If so, a
    /// downgrade from `newer` to `older` could lose data (`MetadataVersion.checkIfMetadataChanged`).
    pub fn did_metadata_change_between(older: MetadataVersion, newer: MetadataVersion) -> bool {
        let mut rows = METADATA_VERSIONS.iter();
        rows.any(|(level, _, changed)| *changed && older < *level && *level <= newer)
    }

    /// Returns whether the metadata can contain SCRAM credentials (KIP-900).
    pub fn is_scram_supported(self) -> bool {
        self >= MetadataVersion::V3_5_IV2
    }

    /// Returns whether the metadata can contain delegation tokens.
    pub fn is_delegation_token_supported(self) -> bool {
        self >= MetadataVersion::V3_6_IV2
    }

    /// Returns whether the leader epoch must rise whenever a replica leaves the ISR. Newer
    /// levels no longer require this.
    pub fn is_leader_epoch_bump_required_on_isr_shrink(self) -> bool {
        self < MetadataVersion::V3_6_IV0
    }

    /// Returns whether metadata records can form transactions (KIP-868).
    pub fn is_metadata_transaction_supported(self) -> bool {
        self >= MetadataVersion::V3_6_IV1
    }

    /// Returns whether controllers register themselves (KIP-919).
    pub fn is_controller_registration_supported(self) -> bool {
        self >= MetadataVersion::V3_7_IV0
    }

    /// Returns whether replicas are assigned to log directories (KIP-858).
    pub fn is_directory_assignment_supported(self) -> bool {
        self >= MetadataVersion::V3_7_IV2
    }

    /// Returns whether records can contain eligible leader replicas (KIP-966).
    pub fn is_elr_supported(self) -> bool {
        self >= MetadataVersion::V4_0_IV1
    }

    /// Returns whether log directories can be cordoned (KIP-1066).
    pub fn is_cordoned_log_dirs_supported(self) -> bool {
        self >= MetadataVersion::V4_3_IV0
    }

    /// Returns whether the host of an ACL can be a subnet.
    pub fn is_subnet_acl_supported(self) -> bool {
        self >= MetadataVersion::V4_4_IV1
    }

    /// Returns whether controllers can be unregistered.
    pub fn is_controller_unregistration_supported(self) -> bool {
        self >= MetadataVersion::V4_4_IV2
    }

    /// Returns the version in which RegisterBroker records are written.
    pub fn register_broker_record_version(self) -> i16 {
        match self {
            _ if self.is_cordoned_log_dirs_supported() => 4,
            _ if self.is_directory_assignment_supported() => 3,
            _ if self >= MetadataVersion::V3_4_IV0 => 2,
            _ => 1,
        }
    }

    /// Returns the version in which Partition records are written.
    pub fn partition_record_version(self) -> i16 {
        match self {
            _ if self.is_elr_supported() => 2,
            _ if self.is_directory_assignment_supported() => 1,
            _ => 0,
        }
    }

    /// Returns the version in which PartitionChange records are written.
    pub fn partition_change_record_version(self) -> i16 {
        self.partition_record_version()
    }
}

impl fmt::Display for MetadataVersion {
    /// Prints the name, for example `4.3-IV0`, or the number if this release does not know the level.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => f.write_str(name),
            None => self.0.fmt(f),
        }
    }
}

/// The lowest and the highest level, both inclusive (`org.apache.kafka.metadata.VersionRange`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VersionRange {
    pub min: i16,
    pub max: i16,
}

impl VersionRange {
    /// The range of a feature that is not known.
    pub const DISABLED: VersionRange = VersionRange { min: 0, max: 0 };

    pub fn contains(self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VersionRange { min, max } if min == max => write!(f, "{min}"),
            VersionRange { min, max: i16::MAX } => write!(f, "{min}+"),
            VersionRange { min, max } => write!(f, "{min}-{max}"),
        }
    }
}

/// A level of a feature other than metadata.version.
#[derive(Clone, Copy, Debug)]
pub struct FeatureLevel {
    pub level: i16,
    /// Clusters that are formatted at this metadata.version or later get the level by default.
    pub bootstrap: MetadataVersion,
    /// The minimum levels of other features that this level requires.
    pub dependencies: &'static [(&'static str, i16)],
}

/// A feature other than metadata.version.
#[derive(Clone, Copy, Debug)]
pub struct Feature {
    pub name: &'static str,
    /// The levels above 0. Every feature has level 0, which has no requirements. It is the level of older clusters.
    pub levels: &'static [FeatureLevel],
    /// The highest level that this release considers ready for production.
    pub latest_production: i16,
}

const fn level(level: i16, bootstrap: MetadataVersion) -> FeatureLevel {
    FeatureLevel {
        level,
        bootstrap,
        dependencies: &[],
    }
}

/// Every feature except metadata.version, in the order in which Kafka declares them.
pub const FEATURES: &[Feature] = &[
    Feature {
        name: KRAFT_VERSION,
        levels: &[level(1, MetadataVersion::V3_9_IV0)],
        latest_production: 1,
    },
    Feature {
        name: "transaction.version",
        levels: &[
            level(1, MetadataVersion::V4_0_IV2),
            level(2, MetadataVersion::V4_0_IV2),
        ],
        latest_production: 2,
    },
    Feature {
        name: "group.version",
        levels: &[level(1, MetadataVersion::V4_0_IV0)],
        latest_production: 1,
    },
    Feature {
        name: ELIGIBLE_LEADER_REPLICAS_VERSION,
        levels: &[FeatureLevel {
            level: 1,
            bootstrap: MetadataVersion::V4_1_IV0,
            dependencies: &[(METADATA_VERSION, MetadataVersion::V4_0_IV1.0)],
        }],
        latest_production: 1,
    },
    Feature {
        name: "share.version",
        levels: &[
            level(1, MetadataVersion::V4_2_IV0),
            level(2, MetadataVersion::V4_4_IV0),
        ],
        latest_production: 2,
    },
    Feature {
        name: "streams.version",
        levels: &[level(1, MetadataVersion::V4_2_IV1)],
        latest_production: 1,
    },
];

impl Feature {
    /// Returns the feature with this name.
    pub fn named(name: &str) -> Option<&'static Feature> {
        FEATURES.iter().find(|feature| feature.name == name)
    }

    /// Returns the level that a cluster gets if it is formatted at `version` (`Feature.defaultLevel`).
    pub fn default_level(&self, version: MetadataVersion) -> i16 {
        let reached = self
            .levels
            .iter()
            .rev()
            .find(|level| level.bootstrap <= version);
        reached.map_or(0, |level| level.level)
    }

    /// Returns the levels that may be requested. Levels above production are included only if `unstable`.
    pub fn range(&self, unstable: bool) -> VersionRange {
        let known = self.levels.last().map_or(0, |level| level.level);
        let max = if unstable {
            known
        } else {
            self.latest_production
        };
        VersionRange { min: 0, max }
    }

    /// Returns a requirement of `level` that is not met, as the name of the other feature and the level that it
    /// needs. `level_of` returns the current levels (`Feature.validateVersion`).
    pub fn missing_dependency(
        &self,
        level: i16,
        level_of: impl Fn(&str) -> i16,
    ) -> Option<(&'static str, i16)> {
        let wanted = self.levels.iter().find(|known| known.level == level)?;
        let mut dependencies = wanted.dependencies.iter().copied();
        dependencies.find(|(name, minimum)| level_of(name) < *minimum)
    }
}

/// Returns the levels that this node supports for each feature, sorted by name
/// (`QuorumFeatures.defaultSupportedFeatureMap`). Levels above production are included only if `unstable`.
pub fn supported(unstable: bool) -> Vec<(&'static str, VersionRange)> {
    let max = match unstable {
        true => MetadataVersion::LATEST_TESTING,
        false => MetadataVersion::LATEST_PRODUCTION,
    };
    let metadata_version = VersionRange {
        min: MetadataVersion::MINIMUM.0,
        max: max.0,
    };
    let mut all: Vec<_> = FEATURES
        .iter()
        .map(|feature| (feature.name, feature.range(unstable)))
        .filter(|(_, range)| range.max > 0)
        .chain([(METADATA_VERSION, metadata_version)])
        .collect();
    all.sort_by_key(|(name, _)| *name);
    all
}

/// Returns the levels that this node supports for one feature, or [`VersionRange::DISABLED`]
/// if it does not know the feature.
pub fn supported_range(name: &str, unstable: bool) -> VersionRange {
    let mut all = supported(unstable).into_iter();
    all.find(|(known, _)| *known == name)
        .map_or(VersionRange::DISABLED, |(_, range)| range)
}
