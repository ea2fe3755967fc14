//! The records that a task has queued, and the order in which it processes them.

use std::sync::Arc;

use ottla_env::error_class::ErrorClass;

use super::Task;
use crate::error::class_of;
use crate::serde::SerdeFailure;
use crate::topology::ReadError;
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
        let Some(number) = self.next_input()? else { return Ok(None) };
        let Some(record) = self.inputs.pop(number) else { return Ok(None) };
        self.process_of(number, &record, wall_clock_ms)?;
        Ok(Some(record))
    }

    /// As [`process_next`](Self::process_next). Returns only topic, partition and offset, because a record is large.
    pub(crate) fn process_first(&mut self, wall_clock_ms: i64) -> Result<Progress, StreamsError> {
        let number = match self.next_input() {
            Ok(Some(number)) => number,
            Ok(None) => return Ok(Progress::Empty),
            Err(error) => return self.blocked(error),
        };
        let Some(record) = self.inputs.pop(number) else { return Ok(Progress::Empty) };
        match self.process_of(number, &record, wall_clock_ms) {
            Ok(()) => Ok(Progress::Processed(record.topic, record.partition, record.offset)),
            Err(error) => self.blocked(error).inspect(|_| self.inputs.put_back(number, record)),
        }
    }

    /// Turns a transient error into [`Progress::Blocked`].
    fn blocked(&self, error: StreamsError) -> Result<Progress, StreamsError> {
        match error {
            StreamsError::Deserialization { topic, partition, offset, cause } if self.is_transient(&cause) => {
                Ok(Progress::Blocked(format!("offset {offset} of {topic}-{partition} cannot be read: {cause}")))
            }
            error => Err(error),
        }
    }

    /// The partition whose first record is the earliest. Fails while a transient error hides one of the timestamps.
    fn next_input(&mut self) -> Result<Option<usize>, StreamsError> {
        let Some((first, last)) = self.inputs.with_records() else { return Ok(None) };
        if first == last {
            return Ok(Some(first));
        }
        let mut earliest: Option<(i64, usize)> = None;
        for number in first..=last {
            if let Some(first_ms) = self.first_ms(number)?
                && earliest.is_none_or(|(earliest_ms, _)| first_ms < earliest_ms)
            {
                earliest = Some((first_ms, number));
            }
        }
        Ok(earliest.map(|(_, number)| number))
    }

    /// The timestamp that the source's extractor chooses for the first record of a partition; `None` without one. An
    /// invalid record comes at once. A failed read is not cached.
    fn first_ms(&mut self, number: usize) -> Result<Option<i64>, StreamsError> {
        let Some(input) = self.inputs.get_mut(number) else { return Ok(None) };
        if input.first_ms.is_some() {
            return Ok(input.first_ms);
        }
        let Some(record) = input.first() else { return Ok(None) };
        let source = input.source.and_then(|source| self.sources.get(source));
        let read = match source.filter(|source| !source.source.keeps_timestamps()) {
            Some(source) => source.timestamp_of(record, input.time_ms),
            None => Ok(record.timestamp_ms),
        };
        match read {
            Ok(timestamp_ms) => {
                input.first_ms = Some(timestamp_ms);
                Ok(input.first_ms)
            }
            Err(ReadError::Deserialization(cause)) => {
                let (topic, partition, offset) = (record.topic.to_string(), record.partition, record.offset);
                if self.is_transient(&cause) {
                    return Err(StreamsError::Deserialization { topic, partition, offset, cause });
                }
                Ok(Some(-1))
            }
            Err(ReadError::Timestamp(_) | ReadError::Processing(_)) => Ok(Some(-1)),
        }
    }

    pub(super) fn is_transient(&self, cause: &BoxError) -> bool {
        SerdeFailure::is_transient(cause)
            || class_of(cause) == Some(ErrorClass::Retriable)
            || self.is_transient.is_some_and(|is_transient| is_transient(cause))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use bytes::Bytes;
    use ottla_env::error_class::DataError;

    use super::*;
    use crate::serde::{Serde, StringSerde};
    use crate::{Consumed, GlobalStores, HandlerResponse, Header, Produced, StreamsBuilder, TaskConfig, TaskId};

    /// Each call consumes the lowest bit, and fails if it is set.
    struct Unreliable(Arc<AtomicU32>);

    impl Serde<String> for Unreliable {
        fn serialize(&self, _: &str, _: &mut Vec<Header>, text: &String) -> Result<Option<Bytes>, BoxError> {
            Ok(Some(Bytes::from(text.clone())))
        }

        fn deserialize(&self, _: &str, _: &[Header], bytes: &[u8]) -> Result<Option<String>, BoxError> {
            let failures = self.0.load(Ordering::Relaxed);
            self.0.store(failures >> 1, Ordering::Relaxed);
            if failures & 1 == 1 {
                return Err(SerdeFailure::transient("the registry is unavailable".into()).into());
            }
            Ok(Some(String::from_utf8(bytes.to_vec())?))
        }
    }

    /// Fails with a class, when it reads or when it writes.
    struct Classified(ErrorClass);

    impl Serde<String> for Classified {
        fn serialize(&self, _: &str, _: &mut Vec<Header>, _: &String) -> Result<Option<Bytes>, BoxError> {
            Err(DataError::with_class(self.0, "cause").into())
        }

        fn deserialize(&self, _: &str, _: &[Header], _: &[u8]) -> Result<Option<String>, BoxError> {
            Err(DataError::with_class(self.0, "cause").into())
        }
    }

    #[test]
    fn a_handler_can_skip_no_class_but_an_invalid_record() {
        for (class, expected) in [
            (ErrorClass::InvalidRecord, ["skips", "skips"]),
            (ErrorClass::Retriable, ["waits", "fails"]),
            (ErrorClass::NeedsOperator, ["fails", "fails"]),
        ] {
            let builder = StreamsBuilder::new();
            builder.stream_with("read", Consumed::<String, String>::with(StringSerde, Classified(class))).to("out");
            builder.stream::<String, String>("write").to_with("out", Produced::with(StringSerde, Classified(class)));
            let (topology, mut config) = (builder.build().unwrap(), TaskConfig::new("app"));
            config.deserialization_exception_handler = Arc::new(|_, _| HandlerResponse::resume());
            config.processing_exception_handler = Arc::new(|_, _| HandlerResponse::resume());
            let config = Arc::new(config);
            let outcomes = [(0, "read"), (1, "write")].map(|(subtopology, topic)| {
                let id = TaskId { subtopology, partition: 0 };
                let mut task = Task::new(&topology, id, Arc::clone(&config), Arc::default(), 0).unwrap();
                let (topic, value, headers) = (topic.into(), Some(Bytes::from_static(b"v")), Vec::new());
                task.enqueue(InputRecord {
                    topic,
                    partition: 0,
                    offset: 0,
                    timestamp_ms: 0,
                    key: None,
                    value,
                    headers,
                });
                match task.process_first(0) {
                    Ok(Progress::Blocked(_)) => "waits",
                    Ok(_) => "skips",
                    Err(_) => "fails",
                }
            });
            assert_eq!(outcomes, expected, "{class:?}");
        }
    }

    #[test]
    fn no_pattern_of_transient_errors_changes_the_order_of_records() {
        let failures = Arc::new(AtomicU32::new(0));
        let consumed = || {
            let consumed = Consumed::<String, String>::with(StringSerde, Unreliable(failures.clone()));
            consumed.with_timestamp_extractor(|record, _, _| Ok(record.timestamp_ms + 100))
        };
        let builder = StreamsBuilder::new();
        builder.stream_with("one", consumed()).merge(&builder.stream_with("two", consumed())).to("out");
        let topology = builder.build().unwrap();
        for pattern in 0..256 {
            failures.store(pattern, Ordering::Relaxed);
            let (id, config) = (TaskId { subtopology: 0, partition: 0 }, Arc::new(TaskConfig::new("app")));
            let mut task = Task::new(&topology, id, config, Arc::new(GlobalStores::default()), 0).unwrap();
            task.start(0).unwrap();
            for (topic, offset) in [("one", 1), ("two", 2), ("two", 3), ("one", 4), ("two", 5)] {
                task.enqueue(InputRecord {
                    topic: topic.into(),
                    partition: 0,
                    offset,
                    timestamp_ms: offset,
                    key: None,
                    value: Some(Bytes::from_static(b"v")),
                    headers: Vec::new(),
                });
            }
            let mut offsets = Vec::new();
            loop {
                match task.process_first(0).unwrap() {
                    Progress::Empty => break,
                    Progress::Processed(_, _, offset) => offsets.push(offset),
                    Progress::Blocked(reason) => assert!(reason.contains("is unavailable"), "{reason}"),
                }
            }
            assert_eq!(offsets, [1, 2, 3, 4, 5], "failures {pattern:b}");
        }
    }
}
