//! Decides whether a log keeps its remote part when its topic is not tiered.

use ottla_env::task;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{BrokerConfig, TopicConfig};
use ottla_storage::Log;

/// Raises the log start offset to the first local record if an operator has disabled remote storage. The controller
/// requires `remote.log.delete.on.disable=true` for that, so metadata without it may predate the remote segments.
pub(super) fn forget_if_disabled(broker: &BrokerConfig, image: &MetadataImage, log: &Log) {
    if !log.lacks_remote_config() {
        return;
    }
    if !TopicConfig::resolve(broker, &image.configs, log.topic()).remote_log_delete_on_disable {
        tracing::error!(event = "remote_storage_not_enabled", topic = %log.topic(), partition = log.partition(),
            log_start_offset = log.log_start_offset(), local_log_start_offset = log.local_log_start_offset(),
            "the log has remote segments, but its topic is not tiered; retention is suspended until the topic has \
             remote.storage.enable=true, or remote.log.delete.on.disable=true to delete them");
    } else if let Err(cause) = task::blocking_here(|| log.forget_remote_part()) {
        tracing::warn!(topic = %log.topic(), partition = log.partition(), %cause,
            "could not record that the log has left remote storage");
    }
}
