//! UpdateFeatures (57): changes the finalized levels of features (KIP-584, KIP-778), all of a request or none.
//!
//! A level is finalized only if every registered broker and controller supports it, because a node that does not would
//! fail. An upgrade of `kraft.version` writes control records of the quorum in place of a FeatureLevelRecord (KIP-853).

use std::collections::BTreeMap;

use ottla_metadata::image::VersionRange;
use ottla_metadata::records::{FeatureLevelRecord, MetadataRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
use ottla_protocol::messages::update_features_response::{UpdatableFeatureResult, UpdateFeaturesResponse};
use ottla_protocol::writer::EncodeError;

use crate::configs::{elr_enabled, elr_safety};
use crate::decision::{Decision, Refusal, View};
use crate::features::{
    self, CONTROLLER_REGISTRATION_SINCE, ELIGIBLE_LEADER_REPLICAS_VERSION, Feature, KRAFT_VERSION, METADATA_VERSION,
    METADATA_VERSION_MIN, is_lossy_downgrade, metadata_version_name,
};
use crate::operations::Decided;
use crate::partitions::elr_as_isr;
use crate::raft::{ControlRecord, Endpoint, Voter, VoterSet};

/// The last request version whose response has a result for each feature.
const LAST_WITH_RESULTS: i16 = 1;

/// How a request may change a level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UpgradeType {
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

impl UpgradeType {
    /// `None` for a number that this release does not know.
    fn of(update: &FeatureUpdateKey<'_>, version: i16) -> Option<Self> {
        match update.upgrade_type {
            _ if version == 0 && update.allow_downgrade => Some(Self::SafeDowngrade),
            _ if version == 0 => Some(Self::Upgrade),
            1 => Some(Self::Upgrade),
            2 => Some(Self::SafeDowngrade),
            3 => Some(Self::UnsafeDowngrade),
            _ => None,
        }
    }
}

/// What an update appends.
#[derive(Default)]
struct Changes {
    records: Vec<MetadataRecord>,
    control: Vec<ControlRecord>,
}

/// Validates all updates, and finalizes their levels unless the request only validates.
pub(crate) fn update(
    view: &View<'_>,
    request: &UpdateFeaturesRequest<'_>,
    version: i16,
) -> Result<Decided, EncodeError> {
    let changes = match changes(view, request, version) {
        Ok(changes) => changes,
        Err(refusal) => {
            tracing::warn!(event = "feature_update_refused", "rejecting a feature update: {}", refusal.message);
            let message = format!(
                "The update failed for all features since the following feature had an error: {}",
                refusal.message
            );
            let error_code = refusal.error as i16;
            let response = UpdateFeaturesResponse { error_code, error_message: Some(&message), ..Default::default() };
            return Ok(Decision::new(Vec::new(), &response, version)?.into());
        }
    };
    let Changes { records, control } = if request.validate_only { Changes::default() } else { changes };
    let with_results = request.feature_updates.iter().filter(|_| version <= LAST_WITH_RESULTS);
    let result = |update: &FeatureUpdateKey<'_>| update.feature.to_owned();
    let names: Vec<String> = with_results.map(result).collect();
    // Kafka sends the name of the error code as the message of a successful update.
    let results = names
        .iter()
        .map(|feature| UpdatableFeatureResult { feature, error_message: Some("NONE"), ..Default::default() })
        .collect();
    let response = UpdateFeaturesResponse { results, error_message: None, ..Default::default() };
    Ok(Decided { control, ..Decision::new(records, &response, version)?.into() })
}

fn changes(view: &View<'_>, request: &UpdateFeaturesRequest<'_>, version: i16) -> Result<Changes, Refusal> {
    // A feature may depend on the level that the same request gives to another one.
    let mut proposed: BTreeMap<&str, i16> = view.image.features.iter().collect();
    proposed.insert(METADATA_VERSION, view.image.features.metadata_version());
    proposed.extend(request.feature_updates.iter().map(|update| (update.feature, update.max_version_level)));
    let mut changes = Changes::default();
    for update in &request.feature_updates {
        let (name, level) = (update.feature, update.max_version_level);
        let upgrade_type = UpgradeType::of(update, version)
            .ok_or_else(|| invalid(name, level, "The controller does not support the given upgrade type."))?;
        check_level(view, name, level, upgrade_type)?;
        if name == KRAFT_VERSION {
            changes.control.extend(upgrade_kraft_version(view, level, upgrade_type)?);
            continue;
        }
        if name == METADATA_VERSION {
            check_metadata_version(view.image.features.metadata_version(), level, upgrade_type)?;
        } else {
            check_dependencies(name, level, &proposed)?;
        }
        if name == ELIGIBLE_LEADER_REPLICAS_VERSION {
            if level > 0 {
                changes.records.extend(elr_safety(view.image, view.options));
            }
            if (level > 0) != elr_enabled(view.image) {
                // Nobody keeps the lists up to date while the feature is disabled. So none may outlive the change.
                changes.records.extend(elr_as_isr(view));
            }
        }
        changes.records.push(FeatureLevelRecord { name: name.to_owned(), feature_level: level }.into());
    }
    Ok(changes)
}

fn invalid(feature: &str, level: i16, reason: impl std::fmt::Display) -> Refusal {
    let message = format!("Invalid update version {level} for feature {feature}. {reason}");
    Refusal::new(ErrorCode::InvalidUpdateVersion, message)
}

/// Checks the level against what all nodes support, and its direction against the upgrade type.
fn check_level(view: &View<'_>, name: &str, level: i16, upgrade_type: UpgradeType) -> Result<(), Refusal> {
    let current = match name {
        METADATA_VERSION => view.image.features.metadata_version(),
        KRAFT_VERSION => view.quorum.voters().kraft_version(),
        _ => view.image.features.level(name),
    };
    if level < 0 {
        return Err(invalid(name, level, "A feature version cannot be less than 0."));
    }
    if let Some(reason) = why_unsupported(view, name, level) {
        return Err(invalid(name, level, reason));
    }
    match upgrade_type {
        UpgradeType::Upgrade if level < current => Err(invalid(
            name,
            level,
            "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.",
        )),
        UpgradeType::SafeDowngrade | UpgradeType::UnsafeDowngrade if level > current => {
            Err(invalid(name, level, "Can't downgrade to a newer version."))
        }
        _ => Ok(()),
    }
}

/// Names the first node that does not support a level.
fn why_unsupported(view: &View<'_>, name: &str, level: i16) -> Option<String> {
    let local = view.options.node_id;
    let known = |range: Option<VersionRange>, node: String| {
        let range = range.unwrap_or(VersionRange { min: 0, max: 0 });
        match (range.min..=range.max).contains(&level) {
            true => None,
            false if range.max == 0 => Some(format!("{node} does not support this feature.")),
            false if range.min == range.max => Some(format!("{node} only supports versions {}", range.min)),
            false => Some(format!("{node} only supports versions {}-{}", range.min, range.max)),
        }
    };
    let own = features::range(name).map(|(min, max)| VersionRange { min, max });
    if let Some(reason) = known(own, format!("Local controller {local}")) {
        return Some(reason);
    }
    let cluster = &view.image.cluster;
    let of_broker =
        |id, features: &BTreeMap<String, VersionRange>| known(features.get(name).copied(), format!("Broker {id}"));
    if let Some(reason) = cluster.brokers.values().find_map(|broker| of_broker(broker.id, &broker.features)) {
        return Some(reason);
    }
    if view.image.features.metadata_version() < CONTROLLER_REGISTRATION_SINCE {
        // Controllers cannot register yet.
        return None;
    }
    let mut others = cluster.controllers.values().filter(|controller| controller.id != local);
    others.find_map(|c| known(c.features.get(name).copied(), format!("Controller {}", c.id))).or_else(|| {
        let ids = view.quorum.voters().latest().iter().map(|voter| voter.key.id);
        let missing = ids.into_iter().find(|id| *id != local && !cluster.controllers.contains_key(id))?;
        Some(format!("controller {missing} has not registered, and may not support this feature"))
    })
}

fn check_metadata_version(current: i16, level: i16, upgrade_type: UpgradeType) -> Result<(), Refusal> {
    if !is_lossy_downgrade(current, level) {
        return Ok(());
    }
    let reason = match upgrade_type {
        UpgradeType::UnsafeDowngrade => "Unsafe metadata downgrade is not supported in this version.",
        _ => "Refusing to perform the requested downgrade because it might delete metadata information.",
    };
    let message = format!("Unsupported metadata.version downgrade from {current} to {level}. {reason}");
    Err(Refusal::new(ErrorCode::InvalidUpdateVersion, message))
}

/// Features above level 0 need a metadata.version.
fn check_dependencies(name: &str, level: i16, proposed: &BTreeMap<&str, i16>) -> Result<(), Refusal> {
    let needed = Feature::named(name).map_or(0, |feature| feature.needed_metadata_version(level));
    let found = proposed.get(METADATA_VERSION).copied().unwrap_or(0);
    if found >= needed {
        return Ok(());
    }
    let reason = if needed == METADATA_VERSION_MIN {
        let release = metadata_version_name(needed);
        format!("{name} could not be set to {level} because it depends on metadata.version={needed} ({release})")
    } else {
        format!("{name} could not be set to {level} because it depends on metadata.version level {needed}")
    };
    Err(invalid(name, level, reason))
}

/// Makes a static quorum dynamic: its voters, with their directory ids, are written to the log (KIP-853). Empty if it
/// is dynamic already.
fn upgrade_kraft_version(
    view: &View<'_>,
    level: i16,
    upgrade_type: UpgradeType,
) -> Result<Vec<ControlRecord>, Refusal> {
    let current = view.quorum.voters().kraft_version();
    if level == current {
        return Ok(Vec::new());
    }
    if upgrade_type != UpgradeType::Upgrade {
        return Err(invalid(KRAFT_VERSION, level, "Can't downgrade the version of this feature."));
    }
    let voters = view.quorum.voters_with_directories().map_err(|id| {
        let message = format!(
            "Invalid upgrade of {KRAFT_VERSION} to {level} because voter {id} is not fetching from the leader, which requires its directory ID"
        );
        Refusal::new(ErrorCode::InvalidUpdateVersion, message)
    })?;
    // The configuration of a static quorum has one endpoint of each voter. Its registration has all.
    let registered = |voter: &Voter| {
        let controller = view.image.cluster.controllers.get(&voter.key.id)?;
        let endpoints = controller.listeners.iter();
        let endpoints = endpoints.map(|l| Endpoint { listener: l.name.clone(), host: l.host.clone(), port: l.port });
        Some(Voter { endpoints: endpoints.collect(), ..voter.clone() })
    };
    let voters = VoterSet::new(voters.iter().map(|voter| registered(voter).unwrap_or_else(|| voter.clone())));
    Ok(vec![ControlRecord::KRaftVersion(level), ControlRecord::Voters(voters)])
}

#[cfg(test)]
#[path = "update_features_tests.rs"]
mod tests;
