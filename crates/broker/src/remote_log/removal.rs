//! The only code that deletes remote segments, or raises the log start offset for tiered storage.
//! [`ottla_storage::removal::remote`] defines the reasons, and checks their evidence.

use std::sync::Arc;

use ottla_env::time;
use ottla_remote_log::{RemoteLogSegmentMetadata, RemoteLogSegmentMetadataUpdate, RemoteLogSegmentState};
use ottla_storage::removal::remote::{DeleteReason, LogStartReason, Segment, State};

use super::problems::{Problem, SLOW};
use super::{RemoteLogError, RemoteLogManager};
use crate::replica::partition::Partition;

/// The part of a segment's metadata that the reasons refer to.
pub(super) fn summary(segment: &RemoteLogSegmentMetadata) -> Segment {
    let state = match segment.state {
        RemoteLogSegmentState::CopySegmentStarted => State::Copying,
        RemoteLogSegmentState::CopySegmentFinished => State::Copied,
        RemoteLogSegmentState::DeleteSegmentStarted | RemoteLogSegmentState::DeleteSegmentFinished => State::Deleting,
    };
    Segment { end_offset: segment.end_offset, max_timestamp_ms: segment.max_timestamp_ms, state }
}

/// Raises the log start offset durably, as far as the reason permits. Followers learn it with their next fetch.
pub(super) async fn raise_log_start(partition: &Arc<Partition>, reason: LogStartReason) -> Result<(), RemoteLogError> {
    if let Some(offset) = reason.offset().filter(|offset| *offset > partition.log().log_start_offset()) {
        let raised = Arc::clone(partition);
        partition.maintain("log start offset", move || raised.delete_records_before(offset)).await?;
        tracing::info!(topic = %partition.topic, partition = partition.index, log_start_offset = offset, ?reason,
            "raised the log start offset");
    }
    Ok(())
}

impl RemoteLogManager {
    /// Records the start of a deletion, if the reason permits it. No replica reads or relies on the segment afterwards.
    pub(super) async fn begin_deletion(
        &self,
        segment: &RemoteLogSegmentMetadata,
        reason: DeleteReason,
    ) -> Result<(), RemoteLogError> {
        if !reason.permits(&summary(segment)) {
            return Err(RemoteLogError::Kept { id: segment.id.id, reason });
        }
        // Retries must not add records to the metadata topic for as long as the store fails.
        if segment.state == RemoteLogSegmentState::DeleteSegmentStarted {
            return Ok(());
        }
        self.record(segment, RemoteLogSegmentState::DeleteSegmentStarted).await
    }

    /// Deletes a segment from remote storage if the reason permits it, and records both steps.
    pub(super) async fn delete_segment(
        &self,
        segment: &RemoteLogSegmentMetadata,
        reason: DeleteReason,
    ) -> Result<(), RemoteLogError> {
        self.begin_deletion(segment, reason).await?;
        self.counters.delete_requests.add(1);
        let deleted = self.storage.delete_log_segment_data(segment).await;
        deleted.inspect_err(|_| self.counters.delete_errors.add(1))?;
        self.record(segment, RemoteLogSegmentState::DeleteSegmentFinished).await?;
        self.indexes.forget(segment.id.id);
        let id = &segment.id.partition;
        tracing::info!(topic = %id.topic, partition = id.partition, segment = %segment.id.id,
            start_offset = segment.start_offset, end_offset = segment.end_offset, ?reason, "deleted a remote segment");
        Ok(())
    }

    /// As [`Self::delete_segment`], and reports a failure or a delay as a problem of the partition.
    pub(super) async fn delete_and_report(
        &self,
        segment: &RemoteLogSegmentMetadata,
        reason: DeleteReason,
    ) -> Result<(), RemoteLogError> {
        let id = &segment.id.partition;
        let deleted = self.problems.watch(id, Problem::Delete, SLOW, self.delete_segment(segment, reason)).await;
        self.problems.set(id, Problem::Delete, deleted.as_ref().err().map(ToString::to_string));
        deleted
    }

    /// Records the end of a copy, which permits local retention to delete the original.
    pub(super) async fn finish_copy(&self, segment: &RemoteLogSegmentMetadata) -> Result<(), RemoteLogError> {
        self.record(segment, RemoteLogSegmentState::CopySegmentFinished).await
    }

    async fn record(
        &self,
        segment: &RemoteLogSegmentMetadata,
        state: RemoteLogSegmentState,
    ) -> Result<(), RemoteLogError> {
        let update = RemoteLogSegmentMetadataUpdate {
            id: segment.id.clone(),
            broker_id: self.node_id,
            event_timestamp_ms: time::wall_clock_ms(),
            custom_metadata: segment.custom_metadata.clone(),
            state,
        };
        Ok(self.metadata.update_remote_log_segment_metadata(update).await?)
    }
}
