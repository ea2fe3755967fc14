//! Protects `__remote_log_metadata`, without which no remote segment can be found.

use ottla_metadata::topic_name::REMOTE_LOG_METADATA;
use ottla_protocol::error_code::ErrorCode;

use crate::decision::{Refusal, View};

/// Refuses to delete the topic or to add partitions to it while a topic uses remote storage. The number of partitions
/// determines where brokers look for the metadata of a segment.
pub(crate) fn check_unused(view: &View<'_>, topic: &str) -> Result<(), Refusal> {
    if topic != REMOTE_LOG_METADATA {
        return Ok(());
    }
    let is_tiered = |name: &&str| {
        let value = view.image.configs.topic(name).and_then(|configs| configs.get("remote.storage.enable"));
        *name != topic && value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let Some(tiered) = view.image.topics.iter().map(|topic| &*topic.name).find(is_tiered) else { return Ok(()) };
    let message = format!(
        "Topic '{topic}' locates the remote segments of topic '{tiered}'. It cannot be deleted or repartitioned while \
         any topic has remote.storage.enable=true."
    );
    Err(Refusal::new(ErrorCode::PolicyViolation, message))
}
