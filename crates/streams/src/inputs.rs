//! [`Inputs`]: the source partitions of a task, with the records that wait in them, and the highest timestamps so far.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::InputRecord;

/// A source partition.
#[derive(Debug)]
pub(crate) struct Input {
    topic: Arc<str>,
    partition: i32,
    /// Index of the task's source node that reads the partition. `None` if no source node reads it.
    pub(crate) source: Option<usize>,
    /// The highest timestamp of its records; -1 before the first one.
    pub(crate) time_ms: i64,
    /// The offset of the last record with a usable timestamp since the task started, or -1.
    pub(crate) timed_offset: i64,
    records: VecDeque<InputRecord>,
    /// The size of `records`.
    bytes: usize,
    /// The timestamp that the source chooses for the first record that waits; `None` if nobody has asked for it.
    pub(crate) first_ms: Option<i64>,
}

impl Input {
    fn is(&self, topic: &Arc<str>, partition: i32) -> bool {
        // Records of a partition share the name, mostly.
        self.partition == partition && (Arc::ptr_eq(&self.topic, topic) || self.topic == *topic)
    }

    /// The first record that waits.
    pub(crate) fn first(&self) -> Option<&InputRecord> {
        self.records.front()
    }
}

/// The source partitions of a task, with the records that wait in them, and the highest timestamps so far. A task
/// has few of them, in the order of topics and partitions.
#[derive(Debug, Default)]
pub(crate) struct Inputs {
    all: Vec<Input>,
    /// The one that was found last.
    last: usize,
}

impl Inputs {
    /// The number of a partition. A new one gets the source that `source_of` finds.
    pub(crate) fn number(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        source_of: impl FnOnce(&str) -> Option<usize>,
    ) -> usize {
        if self.all.get(self.last).is_some_and(|input| input.is(topic, partition)) {
            return self.last;
        }
        let place = self.all.binary_search_by(|input| (&*input.topic, input.partition).cmp(&(&**topic, partition)));
        self.last = place.unwrap_or_else(|place| {
            let source = source_of(topic);
            let (topic, records) = (topic.clone(), VecDeque::new());
            self.all.insert(
                place,
                Input { topic, partition, source, time_ms: -1, timed_offset: -1, records, bytes: 0, first_ms: None },
            );
            place
        });
        self.last
    }

    /// Bytes of the records that wait, in some topics.
    pub(crate) fn bytes(&self, is_wanted: impl Fn(&str) -> bool) -> usize {
        self.all.iter().filter(|input| is_wanted(&input.topic)).map(|input| input.bytes).sum()
    }

    /// A partition that has had records.
    pub(crate) fn find(&self, topic: &str, partition: i32) -> Option<&Input> {
        self.all.iter().find(|input| input.partition == partition && *input.topic == *topic)
    }

    pub(crate) fn get_mut(&mut self, number: usize) -> Option<&mut Input> {
        self.all.get_mut(number)
    }

    pub(crate) fn push(&mut self, number: usize, record: InputRecord) {
        if let Some(input) = self.all.get_mut(number) {
            input.bytes += size(&record);
            input.records.push_back(record);
        }
    }

    pub(crate) fn extend(&mut self, number: usize, records: impl Iterator<Item = InputRecord>) {
        if let Some(input) = self.all.get_mut(number) {
            input.records.extend(records.inspect(|record| input.bytes += size(record)));
        }
    }

    pub(crate) fn pop(&mut self, number: usize) -> Option<InputRecord> {
        let input = self.all.get_mut(number)?;
        input.first_ms = None;
        input.records.pop_front().inspect(|record| input.bytes -= size(record))
    }

    /// Reverts [`Self::pop`].
    pub(crate) fn put_back(&mut self, number: usize, record: InputRecord) {
        if let Some(input) = self.all.get_mut(number) {
            input.bytes += size(&record);
            input.records.push_front(record);
        }
    }

    /// Number of records that wait in a partition.
    pub(crate) fn waiting(&self, topic: &str, partition: i32) -> usize {
        self.find(topic, partition).map_or(0, |input| input.records.len())
    }

    /// The first and the last partition with records that wait.
    pub(crate) fn with_records(&self) -> Option<(usize, usize)> {
        let has_records = |input: &Input| !input.records.is_empty();
        Some((self.all.iter().position(has_records)?, self.all.iter().rposition(has_records)?))
    }
}

fn size(record: &InputRecord) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    size_of_val(record) + size_of_val(&*record.headers) + length(&record.key) + length(&record.value)
}
