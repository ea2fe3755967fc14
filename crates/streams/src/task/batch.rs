//! Runs the [`BatchProcessor`] of a task in place of its nodes.

use super::Task;
use crate::batch::{BatchContext, BatchProcessor};
use crate::event_time::UNLIMITED;
use crate::{BoxError, InputRecord, StreamsError};

impl Task {
    /// Calls the batch processor, if the task has one.
    pub(super) fn with_batch<T: Default>(
        &mut self,
        call: impl FnOnce(&mut dyn BatchProcessor, &mut BatchContext<'_>) -> Result<T, BoxError>,
    ) -> Result<T, StreamsError> {
        let Some(processor) = &mut self.batch else { return Ok(T::default()) };
        let outcome = call(&mut **processor, &mut BatchContext(&mut self.state));
        self.state.time.is_pending |= processor.is_busy();
        outcome.map_err(|cause| self.failed(cause))
    }

    pub(super) fn process_batch(&mut self, input: usize, record: &InputRecord) -> Result<(), StreamsError> {
        let Some(processor) = &mut self.batch else { return Ok(()) };
        match processor.read(record) {
            Err(cause) => return self.unreadable(record, cause).map(|()| self.state.time.counts.skipped += 1),
            Ok(Some(time_ms)) if time_ms >= 0 && self.state.check_timestamp(time_ms, false) => {
                if let Some(input) = self.inputs.get_mut(input) {
                    (input.time_ms, input.timed_offset) = (time_ms.max(input.time_ms), record.offset);
                }
                self.state.stream_time_ms = self.state.stream_time_ms.max(time_ms);
            }
            Ok(_) => {}
        }
        self.with_batch(|processor, context| processor.process(context))?;
        // Without a runtime, nobody else resumes the work.
        while !self.state.time.emits_in_batches && self.state.time.is_pending {
            self.advance_batch()?;
        }
        Ok(())
    }

    pub(super) fn advance_batch(&mut self) -> Result<(), StreamsError> {
        self.state.time.is_pending = false;
        let watermark_ms = self.state.time.watermark_ms;
        let limit = (watermark_ms != UNLIMITED).then_some(watermark_ms);
        let is_reached = self.with_batch(|processor, context| processor.resume(context, limit))?;
        let time = &mut self.state.time;
        if is_reached {
            time.output_ms = time.output_ms.max(watermark_ms);
        }
        time.is_pending |= !is_reached;
        Ok(())
    }
}
