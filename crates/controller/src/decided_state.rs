//! The decided state: the metadata image after every appended record, committed or not.
//!
//! Records change it in two steps. [`DecidedState::prepare`] replays and encodes them without any effect, so a request
//! whose records cannot be replayed or encoded is refused. [`DecidedState::adopt`] takes over the result, right before
//! the append.

use std::sync::Arc;

use ottla_metadata::features::METADATA_VERSION;
use ottla_metadata::image::PartitionRegistration;
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataRecord};
use ottla_security::sasl::delegation_token::TokenKey;

use crate::batches::{BatchPlace, encode_records};
use crate::broker_partitions::BrokerPartitions;
use crate::decision::RECORDS_PER_REQUEST_MAX;
use crate::token_hmacs::TokenHmacs;
use crate::topic_names::TopicNames;
use crate::unreplicated::UnreplicatedPartitions;

/// Maximum size of a batch, as in Kafka (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`). Segments are at least as large.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// Why records cannot be appended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrepareError {
    /// A record cannot be replayed on the decided state.
    #[error("a generated metadata record cannot be replayed: {0}")]
    Replay(String),
    /// A record cannot be encoded.
    #[error("a metadata record cannot be encoded: {0}")]
    Encode(#[from] ottla_protocol::writer::EncodeError),
    /// The records would break an invariant of a partition.
    #[error("bug in the controller, please report it: {0}")]
    Invariant(String),
    /// A batch is too large.
    #[error("the metadata records of a request are limited to {BATCH_BYTES_MAX} bytes, but this request requires {0}")]
    TooLarge(usize),
}

/// The image of the decided state, with what finds its topics, partitions and delegation tokens.
#[derive(Debug)]
pub(crate) struct DecidedState {
    pub(crate) image: Arc<MetadataImage>,
    pub(crate) names: TopicNames,
    pub(crate) broker_partitions: BrokerPartitions,
    pub(crate) unreplicated: UnreplicatedPartitions,
    pub(crate) token_hmacs: TokenHmacs,
}

/// An encoded batch.
#[derive(Debug)]
pub(crate) struct PreparedBatch {
    pub(crate) record_count: u32,
    pub(crate) bytes: Vec<u8>,
}

/// Encoded records, and the image after them.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) batches: Vec<PreparedBatch>,
    image: Arc<MetadataImage>,
}

impl DecidedState {
    /// The state that equals the committed image.
    pub(crate) fn of(image: Arc<MetadataImage>, token_key: Option<TokenKey>) -> Self {
        Self {
            names: TopicNames::of(&image),
            broker_partitions: BrokerPartitions::of(&image),
            unreplicated: UnreplicatedPartitions::of(&image),
            token_hmacs: TokenHmacs::of(&image, token_key),
            image,
        }
    }

    /// Replays and encodes records without changing this state. The records of one request are one batch. A broker that
    /// is fenced or unfenced may change more partitions than one batch holds; those records are independent of each
    /// other.
    pub(crate) fn prepare(&self, first: BatchPlace, records: &[MetadataRecord]) -> Result<Prepared, PrepareError> {
        let mut prepared = Prepared { batches: Vec::new(), image: Arc::clone(&self.image) };
        let mut place = first;
        for batch in records.chunks(RECORDS_PER_REQUEST_MAX) {
            let last_offset = place.base_offset + batch.len() as i64 - 1;
            prepared.image = replay(prepared.image, batch, last_offset, place.epoch)?;
            let bytes = encode_records(place, batch, prepared.image.features.metadata_version())?;
            if bytes.len() > BATCH_BYTES_MAX {
                return Err(PrepareError::TooLarge(bytes.len()));
            }
            let record_count = u32::try_from(batch.len()).unwrap_or(u32::MAX);
            prepared.batches.push(PreparedBatch { record_count, bytes });
            place.base_offset = last_offset + 1;
        }
        check_partitions(&self.image, &prepared.image, records)?;
        Ok(prepared)
    }

    /// Takes over prepared records, and returns their batches for the append.
    pub(crate) fn adopt(&mut self, prepared: Prepared, records: &[MetadataRecord]) -> Vec<PreparedBatch> {
        self.names.replay(&self.image, records);
        self.broker_partitions.replay(&self.image, &prepared.image, records);
        self.unreplicated.replay(records);
        self.token_hmacs.replay(records);
        self.image = prepared.image;
        prepared.batches
    }
}

/// Fails if the records make a consistent partition inconsistent. Metadata of other controllers is accepted as it is.
fn check_partitions(
    before: &MetadataImage,
    after: &MetadataImage,
    records: &[MetadataRecord],
) -> Result<(), PrepareError> {
    for record in records {
        let MetadataRecord::PartitionChange(change) = record else { continue };
        let [old, new] =
            [before, after].map(|image| image.topics.by_id(change.topic_id)?.partitions.get(&change.partition_id));
        if let Some((old, new)) = old.zip(new)
            && let (None, Some(invariant)) = (violation(old), violation(new))
        {
            return Err(PrepareError::Invariant(format!("{invariant}: {old:?} would become {new:?}")));
        }
    }
    Ok(())
}

fn violation(partition: &PartitionRegistration) -> Option<&'static str> {
    let PartitionRegistration { leader, replicas, isr, elr, .. } = partition;
    if *leader >= 0 && !isr.contains(leader) {
        Some("the leader must be in the ISR")
    } else if !isr.iter().chain(elr).all(|id| replicas.contains(id)) {
        Some("the ISR and the ELR must consist of replicas")
    } else if elr.iter().any(|id| isr.contains(id)) {
        Some("no replica may be in both the ISR and the ELR")
    } else {
        None
    }
}

fn replay(
    image: Arc<MetadataImage>,
    records: &[MetadataRecord],
    last_offset: i64,
    epoch: i32,
) -> Result<Arc<MetadataImage>, PrepareError> {
    let level = |record: &MetadataRecord| match record {
        MetadataRecord::FeatureLevel(feature) if feature.name == METADATA_VERSION => Some(feature.feature_level),
        _ => None,
    };
    let metadata_version = records.iter().rev().find_map(level).unwrap_or(image.features.metadata_version());
    let mut delta = MetadataDelta::new(image);
    for record in records {
        // The next active controller has only what the log stores.
        let stored = record.stored_at(metadata_version);
        let record = stored.as_ref().unwrap_or(record);
        match record {
            // The decided state never holds a transaction that an earlier leader left open. This controller's own
            // transactions begin and end in one batch.
            MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => {}
            record => delta.replay(record).map_err(|e| PrepareError::Replay(e.to_string()))?,
        }
    }
    Ok(Arc::new(delta.apply(last_offset, epoch)))
}

#[cfg(test)]
mod tests {
    use ottla_metadata::records::{
        ConfigRecord, FeatureLevelRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
    };
    use ottla_protocol::ids::Uuid;

    use super::*;
    use crate::testing::Cluster;

    const PLACE: BatchPlace = BatchPlace { base_offset: 50, epoch: 1, timestamp_ms: 0 };

    fn state() -> DecidedState {
        DecidedState::of(Cluster::new(1).image.clone(), None)
    }

    /// The next active controller did not have what this one had decided with.
    #[test]
    fn the_state_has_only_what_the_log_stores() {
        let mut state = state();
        let old = FeatureLevelRecord { name: METADATA_VERSION.to_owned(), feature_level: 14 };
        let registered = RegisterBrokerRecord { broker_id: 5, log_dirs: vec![Uuid([5; 16])], ..Default::default() };
        let records = [old.into(), registered.into()];
        let prepared = state.prepare(PLACE, &records).expect("valid");
        state.adopt(prepared, &records);
        assert!(state.image.cluster.broker(5).expect("registered").log_dirs.is_empty());
    }

    fn config(name: &str, value_bytes: usize) -> MetadataRecord {
        let (resource_name, name) = ("orders".to_owned(), name.to_owned());
        ConfigRecord { resource_type: 2, resource_name, name, value: Some("x".repeat(value_bytes)) }.into()
    }

    /// Such a record ended the controller, and with it the node.
    #[test]
    fn records_that_cannot_be_appended_are_refused_without_effect() {
        let state = state();
        let before = Arc::clone(&state.image);
        let long = state.prepare(PLACE, &[config("a", 10), config("b", 40_000)]);
        assert!(matches!(long, Err(PrepareError::Encode(_))), "{long:?}");
        let unknown: MetadataRecord = RemoveTopicRecord { topic_id: Uuid([7; 16]) }.into();
        let unknown = state.prepare(PLACE, &[config("a", 10), unknown]);
        assert!(matches!(unknown, Err(PrepareError::Replay(_))), "{unknown:?}");
        let many: Vec<_> = (0..300).map(|n| config(&n.to_string(), 32_000)).collect();
        let many = state.prepare(PLACE, &many);
        assert!(many.as_ref().is_err_and(|e| e.to_string().contains("limited to 8388608 bytes")), "{many:?}");
        assert!(Arc::ptr_eq(&before, &state.image));
    }

    #[test]
    fn more_records_than_a_batch_holds_become_several_batches() {
        let mut state = state();
        let topic = |n: usize| TopicRecord { name: format!("t{n}"), topic_id: Uuid((n as u128).to_be_bytes()) }.into();
        let records: Vec<MetadataRecord> = (1..=10_001).map(topic).collect();
        let prepared = state.prepare(PLACE, &records).expect("prepared");
        let batches = state.adopt(prepared, &records);
        assert_eq!(batches.iter().map(|b| b.record_count).collect::<Vec<_>>(), [10_000, 1]);
        assert_eq!((state.image.topics.len(), state.image.offset), (10_001, 10_050));
    }
}
