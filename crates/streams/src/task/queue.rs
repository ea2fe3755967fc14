//! The records that a task has queued, and the order in which it processes them.

use std::sync::Arc;

use super::Task;
use crate::serde::SerdeFailure;
use crate::{BoxError, InputRecord, StreamsError};

/// What became of the first queued record.
pub(crate) enum Progress {
    Empty,
    /// Its topic, partition and offset.
    Processed(Arc<str>, i32, i64),
    /// It remains queued because of a transient error.
    Blocked(String),
}

impl Task {
    /// Keeps a record until [`process_next`](Self::process_next) takes it.
    pub fn enqueue(&mut self, record: InputRecord) {
        let number = self.input(&record.topic, record.partition);
        self.inputs.push(number, record);
    }

    /// Keeps records of one partition until they are processed.
    pub(crate) fn enqueue_all(&mut self, topic: &Arc<str>, partition: i32, records: impl Iterator<Item = InputRecord>) {
        let number = self.input(topic, partition);
        self.inputs.extend(number, records);
    }

    /// Number of records of a partition that the task keeps.
    #[must_use]
    pub fn queued(&self, topic: &str, partition: i32) -> usize {
        self.inputs.waiting(topic, partition)
    }

    /// Processes the earliest of the first records of all partitions, and returns it. `None` when the task keeps no
    /// record.
    ///
    /// # Errors
    /// As [`process`](Self::process).
    pub fn process_next(&mut self, wall_clock_ms: i64) -> Result<Option<InputRecord>, StreamsError> {
        let Some(number) = self.next_input() else { return Ok(None) };
        let Some(record) = self.inputs.pop(number) else { return Ok(None) };
        self.process_of(number, &record, wall_clock_ms)?;
        Ok(Some(record))
    }

    /// As [`process_next`](Self::process_next). Returns only topic, partition and offset, because a record is large.
    pub(crate) fn process_first(&mut self, wall_clock_ms: i64) -> Result<Progress, StreamsError> {
        let Some(number) = self.next_input() else { return Ok(Progress::Empty) };
        let Some(record) = self.inputs.pop(number) else { return Ok(Progress::Empty) };
        match self.process_of(number, &record, wall_clock_ms) {
            Ok(()) => Ok(Progress::Processed(record.topic, record.partition, record.offset)),
            Err(StreamsError::Deserialization { topic, partition, offset, cause }) if self.is_transient(&cause) => {
                self.inputs.put_back(number, record);
                Ok(Progress::Blocked(format!("offset {offset} of {topic}-{partition} cannot be read: {cause}")))
            }
            Err(error) => Err(error),
        }
    }

    /// The partition whose first record is the earliest.
    fn next_input(&mut self) -> Option<usize> {
        let (first, last) = self.inputs.with_records()?;
        if first == last {
            return Some(first);
        }
        let earliest = (first..=last).filter_map(|number| Some((self.first_ms(number)?, number))).min()?;
        Some(earliest.1)
    }

    /// The timestamp that the source's extractor chooses for the first record of a partition; `None` without one. A
    /// record that cannot be read comes at once.
    fn first_ms(&mut self, number: usize) -> Option<i64> {
        let input = self.inputs.get_mut(number)?;
        if input.first_ms.is_some() {
            return input.first_ms;
        }
        let record = input.first()?;
        let source = input.source.and_then(|source| self.sources.get(source));
        let timestamp_ms = match source.filter(|source| !source.source.keeps_timestamps()) {
            Some(source) => source.timestamp_of(record, input.time_ms),
            None => record.timestamp_ms,
        };
        input.first_ms = Some(timestamp_ms);
        input.first_ms
    }

    pub(super) fn is_transient(&self, cause: &BoxError) -> bool {
        SerdeFailure::is_transient(cause) || self.is_transient.is_some_and(|is_transient| is_transient(cause))
    }
}
