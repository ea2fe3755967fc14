//! Passes watermarks to the tasks of a thread, and reports their late and future records.

use std::time::Duration;

use ottla_env::time::Instant;

use super::StreamThread;
use crate::RecordCounts;

/// How often tasks compare their positions with the marks of their partitions.
pub(crate) const WATERMARK_INTERVAL: Duration = Duration::from_millis(100);

impl StreamThread {
    pub(super) fn raise_watermarks(&mut self, has_started: bool) {
        if self.application.has_windows && (has_started || self.raised_at.elapsed() >= WATERMARK_INTERVAL) {
            self.raised_at = Instant::now();
            self.tasks.raise_watermarks(&self.application.watermarks.lock(), |tp| self.consumer.position(tp));
        }
    }

    /// To be called after a commit, so that a record that is processed again is counted once.
    pub(super) fn report_counts(&mut self) {
        let (application, id) = (&self.application, &self.application.config.application_id);
        let RecordCounts { late, future, .. } = self.tasks.take_new_counts();
        application.metrics.late.add(late);
        application.metrics.future.add(future);
        if late > 0 && application.log_limit.allow("late").is_some() {
            let total = application.metrics.late.get();
            tracing::warn!(application = id, total, "late records arrived after their windows had closed");
        }
        if future > 0 && application.log_limit.allow("future").is_some() {
            let total = application.metrics.future.get();
            tracing::warn!(application = id, total, "records have timestamps beyond watermark.future.ms in the future");
        }
    }
}
