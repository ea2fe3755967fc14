//! First records of a controller that becomes active (Kafka: `ActivationRecordsGenerator`).

use std::collections::BTreeMap;

use ottla_metadata::MetadataImage;
use ottla_metadata::records::{
    AbortTransactionRecord, BeginTransactionRecord, ConfigRecord, EndTransactionRecord, FeatureLevelRecord,
    MetadataRecord,
};
use ottla_protocol::ids::Uuid;

use crate::configs;
use crate::controllers::{own_registration, replaces_kafka};
use crate::features::{
    self, CONTROLLER_REGISTRATION_SINCE, ELIGIBLE_LEADER_REPLICAS_VERSION, KRAFT_VERSION, METADATA_VERSION,
    METADATA_VERSION_MAX, TRANSACTIONS_SINCE,
};
use crate::options::ControllerOptions;

/// Name that Kafka gives the transaction around the first records of a log.
const BOOTSTRAP_TRANSACTION: &str = "Bootstrap records";

/// First records of an empty log: the feature levels of `storage format`. If ELR is enabled, also a cluster-wide
/// min.insync.replicas, because it must be equal on all brokers (KIP-966).
pub(crate) fn bootstrap(formatted: Vec<MetadataRecord>, options: &ControllerOptions) -> Vec<MetadataRecord> {
    let mut records = if formatted.is_empty() { default_levels() } else { formatted };
    let level = |wanted: &str| {
        records.iter().find_map(|r| match r {
            MetadataRecord::FeatureLevel(f) if f.name == wanted => Some(f.feature_level),
            _ => None,
        })
    };
    let (elr, metadata_version) = (level(ELIGIBLE_LEADER_REPLICAS_VERSION), level(METADATA_VERSION));
    if elr.is_some_and(|level| level > 0) {
        let config = ConfigRecord {
            resource_type: configs::BROKER,
            resource_name: String::new(),
            name: "min.insync.replicas".to_owned(),
            value: Some(options.min_insync_replicas.to_string()),
        };
        records.push(config.into());
    }
    if metadata_version.unwrap_or(METADATA_VERSION_MAX) < TRANSACTIONS_SINCE {
        return records;
    }
    let begin = BeginTransactionRecord { name: Some(BOOTSTRAP_TRANSACTION.to_owned()) };
    std::iter::once(begin.into()).chain(records).chain(std::iter::once(EndTransactionRecord {}.into())).collect()
}

fn default_levels() -> Vec<MetadataRecord> {
    let levels = features::levels(METADATA_VERSION_MAX, &BTreeMap::new()).unwrap_or_default();
    let written = levels.into_iter().filter(|(name, _)| name != KRAFT_VERSION);
    written.map(|(name, feature_level)| FeatureLevelRecord { name, feature_level }.into()).collect()
}

/// Aborts the transaction that an earlier leader left open. None of its records takes effect.
pub(crate) fn abort() -> MetadataRecord {
    let reason = Some("The controller that began the transaction did not end it.".to_owned());
    AbortTransactionRecord { reason }.into()
}

/// Registration of this controller; `None` if this incarnation is already registered. Only the membership task replaces
/// a registration of Apache Kafka, because it waits for the checks of the node's first startup.
pub(crate) fn registration(
    image: &MetadataImage,
    options: &ControllerOptions,
    incarnation_id: Uuid,
) -> Option<MetadataRecord> {
    let known = image.cluster.controllers.get(&options.node_id).is_some_and(|c| c.incarnation_id == incarnation_id);
    let supported = image.features.metadata_version() >= CONTROLLER_REGISTRATION_SINCE;
    let is_due = supported && !known && !replaces_kafka(image, options.node_id);
    is_due.then(|| own_registration(options, incarnation_id).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;

    #[test]
    fn activation_replaces_only_a_registration_of_ottla() {
        let (kafka, earlier) = (Uuid::from_random_bytes([1; 16]), Uuid::custom_from_random_bytes([2; 16]));
        let own = Uuid::custom_from_random_bytes([3; 16]);
        for (last, is_replaced) in [(kafka, false), (earlier, true), (own, false)] {
            let mut cluster = Cluster::new(1);
            cluster.apply(&[own_registration(&cluster.options, last).into()]);
            assert_eq!(registration(&cluster.image, &cluster.options, own).is_some(), is_replaced, "{last}");
        }
    }
}
