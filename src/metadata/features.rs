//! Finalized features (`FeatureControlManager`): the format and protocol levels that the whole cluster uses. KIP-584
//! and KIP-1022.

use std::collections::BTreeMap;

use imbl::OrdMap;
use kraftd_protocol::{
    ErrorCode, NodeId,
    features::{
        self, ELIGIBLE_LEADER_REPLICAS_VERSION, Feature, KRAFT_VERSION, METADATA_VERSION,
        MetadataVersion, VersionRange,
    },
    messages::{
        api_versions::{FinalizedFeatureKey, SupportedFeatureKey},
        update_features::{UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse},
    },
    records::{FeatureLevelRecord, MetadataRecord},
};

use super::{ApiError, Cx, Options, Outcome, State, configs, partitions::eligibility};

/// The finalized level of every feature whose level is above 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Features {
    levels: OrdMap<String, i16>,
    /// Copies of two levels, because each change of a partition reads them several times.
    metadata_version: Option<MetadataVersion>,
    is_elr_enabled: bool,
}

impl Features {
    /// Returns the finalized metadata.version, or `None` if there is none yet.
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        self.metadata_version
    }

    /// Returns the finalized level of a feature, or 0 if there is none.
    pub fn level(&self, name: &str) -> i16 {
        self.levels.get(name).copied().unwrap_or(0)
    }

    /// Whether partitions keep eligible leader replicas (KIP-966).
    pub fn is_elr_enabled(&self) -> bool {
        self.is_elr_enabled
    }

    /// Returns the finalized features for an ApiVersions response.
    pub fn finalized(&self) -> Vec<FinalizedFeatureKey> {
        let levels = self.levels.iter();
        levels
            .map(|(name, level)| FinalizedFeatureKey {
                name: name.clone(),
                max_version_level: *level,
                min_version_level: *level,
                ..Default::default()
            })
            .collect()
    }

    /// Applies a FeatureLevel record. A level that this release does not support is an error, because later records
    /// may be in a format that it cannot read. Records for kraft.version are ignored: control records hold that
    /// level, and a FeatureLevel record for it was a bug in Kafka (KAFKA-18979).
    pub(super) fn replay(&mut self, record: &FeatureLevelRecord) -> Result<(), String> {
        if record.name == KRAFT_VERSION {
            return Ok(());
        }
        let range = features::supported_range(&record.name, true);
        if !range.contains(record.feature_level) {
            return Err(format!(
                "feature {} has level {}, but this controller only supports versions {range}",
                record.name, record.feature_level
            ));
        }
        match record.feature_level {
            0 => self.levels.remove(&record.name),
            level => self.levels.insert(record.name.clone(), level),
        };
        let metadata_version = self.levels.get(METADATA_VERSION);
        self.metadata_version = metadata_version.copied().map(MetadataVersion);
        self.is_elr_enabled = self.level(ELIGIBLE_LEADER_REPLICAS_VERSION) >= 1;
        Ok(())
    }

    /// Returns the records that recreate these levels. metadata.version comes first, since it determines how to read
    /// the rest.
    pub(super) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let mut levels = self.levels.clone();
        let first = levels.remove_with_key(METADATA_VERSION);
        first
            .into_iter()
            .chain(levels)
            .map(|(name, level)| level_record(name, level))
    }
}

fn level_record(name: impl Into<String>, feature_level: i16) -> MetadataRecord {
    FeatureLevelRecord {
        name: name.into(),
        feature_level,
        ..Default::default()
    }
    .into()
}

/// Returns the finalized features for an ApiVersions response, including kraft.version.
pub fn finalized(state: &State, options: &Options) -> Vec<FinalizedFeatureKey> {
    let mut features = state.features.finalized();
    if options.kraft_version > 0 {
        features.push(FinalizedFeatureKey {
            name: KRAFT_VERSION.to_owned(),
            max_version_level: options.kraft_version,
            min_version_level: options.kraft_version,
            ..Default::default()
        });
    }
    features
}

/// Returns the supported features for an ApiVersions response. Before version 4 of the API, clients treat a minimum
/// of 0 as an error (KAFKA-17011), so features with that minimum are left out for them.
pub fn supported(unstable: bool, api_versions_version: i16) -> Vec<SupportedFeatureKey> {
    features::supported(unstable)
        .into_iter()
        .filter(|(_, range)| api_versions_version >= 4 || range.min > 0)
        .map(|(name, range)| SupportedFeatureKey {
            name: name.to_owned(),
            min_version: range.min,
            max_version: range.max,
            ..Default::default()
        })
        .collect()
}

/// The direction in which a level may change (`FeatureUpdate.UpgradeType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpgradeType {
    Unknown,
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

/// The update of one feature in a request.
struct Update<'a> {
    name: &'a str,
    level: i16,
    upgrade_type: UpgradeType,
}

/// UpdateFeatures (57): applies all updates or none (`FeatureControlManager.updateFeatures`).
pub fn update_features(
    state: &State,
    cx: &mut Cx,
    request: &UpdateFeaturesRequest,
) -> Result<Outcome<UpdateFeaturesResponse>, ApiError> {
    let updates = updates_by_name(request);
    let records = records_for(state, cx, &updates).map_err(|error| {
        let message = format!(
            "The update failed for all features since the following feature had an error: {error}"
        );
        ApiError::new(error.code, message)
    })?;
    let response = success(request, cx.api_version);
    Ok(match request.validate_only {
        true => Outcome::unchanged(response),
        false => Outcome::together("Feature update", records, response),
    })
}

/// Returns whether the request is to move the voters of a static quorum into the log, or asks whether that would work.
pub fn moves_voters_into_log(options: &Options, request: &UpdateFeaturesRequest) -> bool {
    let mut updates = request.feature_updates.iter();
    let is_asked = |level: i16| level > options.kraft_version;
    updates.any(|update| update.feature == KRAFT_VERSION && is_asked(update.max_version_level))
}

/// Returns the last update of each feature. Version 0 of the API can only upgrade, because Kafka ignores its
/// `allow_downgrade` (`QuorumController.updateFeatures`).
fn updates_by_name(request: &UpdateFeaturesRequest) -> Vec<Update<'_>> {
    let by_name: BTreeMap<&str, Update> = request
        .feature_updates
        .iter()
        .map(|update| {
            let upgrade_type = match update.upgrade_type {
                1 => UpgradeType::Upgrade,
                2 => UpgradeType::SafeDowngrade,
                3 => UpgradeType::UnsafeDowngrade,
                _ => UpgradeType::Unknown,
            };
            let update = Update {
                name: &update.feature,
                level: update.max_version_level,
                upgrade_type,
            };
            (update.name, update)
        })
        .collect();
    by_name.into_values().collect()
}

fn success(request: &UpdateFeaturesRequest, api_version: i16) -> UpdateFeaturesResponse {
    // Version 2 dropped the results of single features, since they never differed (KIP-1022).
    let named: &[_] = match api_version {
        0 | 1 => &request.feature_updates,
        _ => &[],
    };
    let result = |feature: &String| UpdatableFeatureResult {
        feature: feature.clone(),
        error_message: Some(ErrorCode::NONE.message().to_owned()),
        ..Default::default()
    };
    UpdateFeaturesResponse {
        error_message: None,
        results: named.iter().map(|update| result(&update.feature)).collect(),
        ..Default::default()
    }
}

fn records_for(
    state: &State,
    cx: &Cx,
    updates: &[Update],
) -> Result<Vec<MetadataRecord>, ApiError> {
    let Some(metadata_version) = state.metadata_version() else {
        let message = "The metadata version is not known yet.";
        return Err(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, message));
    };
    let mut proposed = state.features.levels.clone();
    for update in updates {
        proposed.insert(update.name.to_owned(), update.level);
    }
    let mut records = Vec::new();
    for update in updates {
        records.extend(check(state, cx, metadata_version, update, &proposed)?);
    }
    let elr = updates
        .iter()
        .find(|update| update.name == ELIGIBLE_LEADER_REPLICAS_VERSION);
    if elr.is_some_and(|update| update.level > 0) {
        let mut first = configs::elr_safety_records(state, cx.options);
        first.append(&mut records);
        records = first;
        if !state.features.is_elr_enabled() && state.topics.has_eligible_replicas() {
            // Replicas that were eligible when the feature was turned off may have missed messages since then.
            records.push(eligibility::clear(String::new()));
            eligibility::keep_what_holds(state, &mut records, |_, _| false);
        }
    }
    Ok(records)
}

/// Checks the update of one feature by Kafka's rules, in Kafka's order. Returns the record that makes the change.
fn check(
    state: &State,
    cx: &Cx,
    metadata_version: MetadataVersion,
    update: &Update,
    proposed: &OrdMap<String, i16>,
) -> Result<Option<MetadataRecord>, ApiError> {
    let Update {
        name,
        level,
        upgrade_type,
    } = *update;
    let refuse = |reason: String| {
        let message = format!("Invalid update version {level} for feature {name}. {reason}");
        Err(ApiError::new(ErrorCode::INVALID_UPDATE_VERSION, message))
    };
    if upgrade_type == UpgradeType::Unknown {
        return refuse("The controller does not support the given upgrade type.".to_owned());
    }
    if level < 0 {
        return refuse("A feature version cannot be less than 0.".to_owned());
    }
    if let Some(reason) = reason_not_supported(state, cx, metadata_version, name, level) {
        return refuse(reason);
    }
    let current = match name {
        KRAFT_VERSION => cx.options.kraft_version,
        _ => state.features.level(name),
    };
    if level < current && upgrade_type == UpgradeType::Upgrade {
        let reason = "Can't downgrade the version of this feature without setting the upgrade type \
                      to either safe or unsafe downgrade.";
        return refuse(reason.to_owned());
    }
    if level > current && upgrade_type != UpgradeType::Upgrade {
        return refuse("Can't downgrade to a newer version.".to_owned());
    }
    match name {
        METADATA_VERSION => check_metadata_version(metadata_version, level, upgrade_type)?,
        KRAFT_VERSION if level == current => return Ok(None),
        // The controller moves the voters into the log, which no metadata record does.
        KRAFT_VERSION if level > current => {
            let is_known = metadata_version.is_controller_registration_supported();
            return match is_known {
                true => Ok(None),
                false => refuse(
                    "It requires metadata.version 3.7-IV0 or later, in which controllers register."
                        .to_owned(),
                ),
            };
        }
        KRAFT_VERSION => {
            return refuse(
                "Voters that are stored in the log cannot become static again.".to_owned(),
            );
        }
        _ => {
            let Some(feature) = Feature::named(name) else {
                return refuse(format!("Feature {name} not found."));
            };
            let level_of = |other: &str| proposed.get(other).copied().unwrap_or(0);
            let missing = feature.missing_dependency(level, level_of);
            if let Some((dependency, minimum)) = missing {
                return refuse(format!(
                    "{name} could not be set to {level} because it depends on {dependency} level \
                     {minimum}"
                ));
            }
        }
    }
    Ok(Some(level_record(name, level)))
}

/// Refuses a downgrade past a level at which the record formats changed, since information written at later levels
/// would be lost (`FeatureControlManager.updateMetadataVersion`).
fn check_metadata_version(
    current: MetadataVersion,
    level: i16,
    upgrade_type: UpgradeType,
) -> Result<(), ApiError> {
    let new = MetadataVersion(level);
    if new >= current || !MetadataVersion::did_metadata_change_between(new, current) {
        return Ok(());
    }
    let reason = match upgrade_type {
        UpgradeType::UnsafeDowngrade => {
            "Unsafe metadata downgrade is not supported in this version."
        }
        UpgradeType::Unknown | UpgradeType::Upgrade | UpgradeType::SafeDowngrade => {
            "Refusing to perform the requested downgrade because it might delete metadata information."
        }
    };
    let from = current.0;
    let message =
        format!("Unsupported metadata.version downgrade from {from} to {level}. {reason}");
    Err(ApiError::new(ErrorCode::INVALID_UPDATE_VERSION, message))
}

/// Returns why some node of the cluster does not support this level, or `None` if all nodes do.
fn reason_not_supported(
    state: &State,
    cx: &Cx,
    metadata_version: MetadataVersion,
    name: &str,
    level: i16,
) -> Option<String> {
    let own = features::supported_range(name, cx.options.unstable_feature_versions_enable);
    out_of_range(
        || format!("Local controller {}", cx.options.node_id),
        own,
        level,
    )
    .or_else(|| {
        state
            .brokers
            .supported(name)
            .find_map(|(id, range)| out_of_range(|| format!("Broker {id}"), range, level))
    })
    .or_else(|| {
        // At older levels controllers do not register, so their supported levels are unknown.
        metadata_version
            .is_controller_registration_supported()
            .then(|| reason_of_controllers(state, cx, name, level))
            .flatten()
    })
}

fn reason_of_controllers(state: &State, cx: &Cx, name: &str, level: i16) -> Option<String> {
    let others = |id: &NodeId| *id != cx.options.node_id;
    // A node that had both roles may have left its controller's registration behind, and be only a broker now.
    let is_controller =
        |id: &NodeId| cx.options.voter_ids.contains(id) || !state.brokers.contains(*id);
    let mut registered = state
        .controllers
        .supported(name)
        .filter(|(id, _)| others(id) && is_controller(id));
    registered
        .find_map(|(id, range)| {
            let reason = out_of_range(|| format!("Controller {id}"), range, level)?;
            Some(match cx.options.voter_ids.contains(&id) {
                true => reason,
                false => format!(
                    "{}. It is no voter. If it is gone for good, remove it with kafka-cluster.sh \
                     unregister-controller.",
                    reason.trim_end_matches('.')
                ),
            })
        })
        .or_else(|| {
            let mut voters = cx.options.voter_ids.iter().filter(|id| others(id));
            let absent = voters.find(|id| !state.controllers.contains(**id))?;
            Some(format!(
                "controller {absent} has not registered, and may not support this feature"
            ))
        })
}

/// Returns an error if the level is outside the range that a node supports (`QuorumFeatures.reasonNotSupported`).
fn out_of_range(who: impl Fn() -> String, range: VersionRange, level: i16) -> Option<String> {
    match range {
        range if range.contains(level) => None,
        VersionRange { max: 0, .. } => Some(format!("{} does not support this feature.", who())),
        range => Some(format!("{} only supports versions {range}", who())),
    }
}
