//! Log settings of a topic, from its configuration in the metadata.

use ottla_metadata::config::{BrokerConfig, TopicConfig};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::compression::Compression;
use ottla_protocol::delay;
use ottla_storage::{CleanupPolicy, KeyIndexing, LogConfig, RemoteConfig, Reserve};

use crate::internal_topics::is_internal;
use crate::replica::mirror_rule::Owner;

/// Maximum disk space to preallocate for a busy partition.
const RESERVE_BYTES: u64 = 1 << 30;

/// The topic with the metadata of remote segments.
const REMOTE_LOG_METADATA_TOPIC: &str = "__remote_log_metadata";
/// `local.retention.*` that stands for `retention.*`.
const AS_RETENTION: i64 = -2;
/// `remote.copy.lag.*` that stands for the local retention.
const AS_LOCAL_RETENTION: i64 = -1;

/// Log settings of a topic. The topic's properties override the broker's, which override Kafka's defaults.
#[must_use]
pub fn log_config(broker: &BrokerConfig, image: &MetadataImage, topic: &str) -> LogConfig {
    let t = TopicConfig::resolve(broker, &image.configs, topic);
    let remote = remote_config(broker, &t, topic);
    // The log start offset of a mirror topic follows its source. Local retention of tiered segments still applies.
    let is_mirror = Owner::of(image, topic).is_some();
    // No property of the broker lists the waiting topics of standalone servers, but they too need the append time.
    let is_waiting = topic.ends_with(delay::WAITING_SUFFIX) && t.message_timestamp_type_append;
    LogConfig {
        // The controller refuses `compact` for a topic with remote storage. It may inherit it later, and then keeps its
        // segments.
        cleanup_policy: CleanupPolicy {
            delete: t.cleanup_policy_delete,
            compact: t.cleanup_policy_compact && remote.is_none(),
        },
        max_message_bytes: t.max_message_bytes,
        max_decompressed_message_bytes: t.max_decompressed_message_bytes,
        max_produced_batch_bytes: is_waiting.then_some(delay::MAX_BATCH_BYTES),
        min_insync_replicas: t.min_insync_replicas,
        segment_bytes: t.segment_bytes,
        segment_ms: t.segment_ms,
        segment_jitter_ms: t.segment_jitter_ms,
        segment_index_bytes: t.segment_index_bytes,
        index_interval_bytes: t.index_interval_bytes,
        retention_ms: if is_mirror { -1 } else { t.retention_ms },
        retention_bytes: if is_mirror { -1 } else { t.retention_bytes },
        file_delete_delay_ms: t.file_delete_delay_ms,
        log_append_time: t.message_timestamp_type_append,
        message_timestamp_before_max_ms: t.message_timestamp_before_max_ms,
        message_timestamp_after_max_ms: t.message_timestamp_after_max_ms,
        delete_retention_ms: t.delete_retention_ms,
        min_cleanable_dirty_ratio: t.min_cleanable_dirty_ratio,
        min_compaction_lag_ms: t.min_compaction_lag_ms,
        max_compaction_lag_ms: t.max_compaction_lag_ms,
        // Local segments are deleted once this topic says that remote storage has them, so its records must survive a
        // power failure.
        flush_messages: if topic == REMOTE_LOG_METADATA_TOPIC { 1 } else { t.flush_messages },
        flush_ms: t.flush_ms,
        preallocate: t.preallocate,
        compression: compression(&t),
        key_index: key_index(&t, topic),
        reserve: Reserve::WhileBusy(RESERVE_BYTES),
        remote,
    }
}

/// The settings of remote storage, if the topic uses it. Internal topics do not: brokers need them to find remote
/// segments.
///
/// Only the topic's own `remote.storage.enable` decides. A log without these settings can lose its remote part, so no
/// property of the broker may remove them.
fn remote_config(broker: &BrokerConfig, t: &TopicConfig, topic: &str) -> Option<RemoteConfig> {
    if !t.remote_storage_enable || is_internal(topic) || topic == REMOTE_LOG_METADATA_TOPIC {
        return None;
    }
    let local = |local, whole| if local == AS_RETENTION { whole } else { local };
    let local_retention_ms = local(t.local_retention_ms, t.retention_ms);
    let local_retention_bytes = local(t.local_retention_bytes, t.retention_bytes);
    let lag = |lag, local| if lag == AS_LOCAL_RETENTION { local } else { lag };
    Some(RemoteConfig {
        // A broker that copies nothing deletes local segments by `retention.*`.
        copy_disable: t.remote_log_copy_disable || !broker.remote_log_storage_system_enable,
        local_retention_ms,
        local_retention_bytes,
        copy_lag_ms: lag(t.remote_copy_lag_ms, local_retention_ms),
        copy_lag_bytes: lag(t.remote_copy_lag_bytes, local_retention_bytes),
    })
}

/// Whether logs of the topic have an index by key. Internal topics have an index only with `always`, because clients do
/// not look up their keys.
fn key_index(t: &TopicConfig, topic: &str) -> KeyIndexing {
    match t.ottla_key_index.as_str() {
        "always" => KeyIndexing::Always,
        "never" => KeyIndexing::Never,
        _ if is_internal(topic) || topic == REMOTE_LOG_METADATA_TOPIC => KeyIndexing::Never,
        // `auto`, the only other value.
        _ => KeyIndexing::Auto,
    }
}

/// The codec and level for stored batches. None keeps the producer's.
fn compression(t: &TopicConfig) -> Option<(Compression, Option<i32>)> {
    match t.compression_type.as_str() {
        "uncompressed" => Some((Compression::None, None)),
        "gzip" => Some((Compression::Gzip, Some(t.compression_gzip_level))),
        "snappy" => Some((Compression::Snappy, None)),
        "lz4" => Some((Compression::Lz4, Some(t.compression_lz4_level))),
        "zstd" => Some((Compression::Zstd, Some(t.compression_zstd_level))),
        // `producer`, the only other value.
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_metadata::MetadataDelta;
    use ottla_metadata::config::Settings;
    use ottla_metadata::records::ConfigRecord;

    use super::*;

    /// Log settings of topic `t` on a broker with these properties.
    fn config_of(topic: &str, flags: &[&str], values: &[(&str, &str)]) -> LogConfig {
        let mut settings = Settings::first_run();
        flags.iter().for_each(|flag| settings.add_flag(flag).unwrap());
        let mut delta = MetadataDelta::new(Arc::new(MetadataImage::default()));
        for (name, value) in values {
            let (name, value) = ((*name).to_owned(), Some((*value).to_owned()));
            let record = ConfigRecord { resource_type: 2, resource_name: topic.to_owned(), name, value };
            delta.replay(&record.into()).unwrap();
        }
        log_config(&BrokerConfig::from_settings(&settings).unwrap().0, &delta.apply(0, 0), topic)
    }

    #[test]
    fn only_the_topic_itself_leaves_remote_storage() {
        let on = [("remote.storage.enable", "true")];
        assert!(config_of("t", &[], &on).remote.is_some(), "also on a broker without remote.log.storage.system.enable");
        let inherited = config_of("t", &["log.cleanup.policy=compact"], &on);
        assert!(inherited.remote.is_some() && !inherited.cleanup_policy.compact);
        assert!(config_of("t", &["log.cleanup.policy=compact"], &[]).cleanup_policy.compact);
        assert_eq!(config_of("t", &[], &[]).remote, None);
        assert_eq!(config_of("__consumer_offsets", &[], &on).remote, None);
    }

    #[test]
    fn the_coordinators_topics_have_no_index_by_key() {
        assert_eq!(config_of("t", &[], &[]).key_index, KeyIndexing::Auto);
        assert_eq!(config_of("t", &["ottla.key.index=never"], &[]).key_index, KeyIndexing::Never);
        assert_eq!(
            config_of("t", &["ottla.key.index=never"], &[("ottla.key.index", "always")]).key_index,
            KeyIndexing::Always
        );
        assert_eq!(config_of("__consumer_offsets", &[], &[]).key_index, KeyIndexing::Never);
    }

    #[test]
    fn topics_with_state_have_no_size_limit_but_their_own() {
        let small = ["log.retention.bytes=1048576"];
        assert_eq!(config_of("t", &small, &[]).retention_bytes, 1 << 20);
        for topic in ["__remote_log_metadata", "__share_group_state"] {
            assert_eq!(config_of(topic, &small, &[]).retention_bytes, -1, "{topic}");
            assert_eq!(config_of(topic, &small, &[("retention.bytes", "5")]).retention_bytes, 5, "{topic}");
        }
    }

    #[test]
    fn metadata_of_remote_segments_are_synced_before_they_are_acknowledged() {
        assert_eq!(config_of("__remote_log_metadata", &[], &[]).flush_messages, 1);
        assert_eq!(config_of("t", &[], &[]).flush_messages, i64::MAX);
    }
}
