//! [`BatchProcessor`]: a processor that makes up a whole task, and does its work in steps of bounded size.
//!
//! Unlike a [`Processor`](crate::Processor), it can buffer changes until the next commit, and it can leave the work for
//! a record unfinished. The task then processes no further record until [`BatchProcessor::resume`] has finished it.
//! Exception handlers cannot skip its errors, except those of [`BatchProcessor::read`].

use std::sync::Arc;

use bytes::Bytes;

use crate::processor::each;
use crate::state::TaskState;
use crate::store::{ByteStore, StoreKind};
use crate::topology::TypedSink;
use crate::{
    AutoOffsetReset, BoxError, Consumed, InputRecord, OutputRecord, Produced, SinkTopic, StoreBuilder, TargetPartition,
    Topology, TopologyError,
};

/// A processor that makes up a whole task.
pub trait BatchProcessor: Send {
    /// Called once, after the store has been restored.
    fn start(&mut self, context: &mut BatchContext<'_>) -> Result<(), BoxError>;

    /// Deserializes a record, and returns its event time if that counts for the watermark. An error must have no
    /// effect.
    fn read(&mut self, record: &InputRecord) -> Result<Option<i64>, BoxError>;

    /// Begins to process the record that was read last.
    fn process(&mut self, context: &mut BatchContext<'_>) -> Result<(), BoxError>;

    /// Does one step of the unfinished work. Returns whether all later output respects the watermark.
    fn resume(&mut self, context: &mut BatchContext<'_>, watermark_ms: Option<i64>) -> Result<bool, BoxError>;

    /// Writes everything that is buffered. A commit may follow, so unfinished work must be saved in the store.
    fn flush(&mut self, context: &mut BatchContext<'_>) -> Result<(), BoxError>;

    /// Whether it has unfinished work.
    fn is_busy(&self) -> bool;

    /// The memory that [`Self::flush`] would free. It is positive if there is anything to flush.
    fn buffered_bytes(&self) -> usize;
}

/// Creates the processor of each task.
pub type BatchSupplier = Arc<dyn Fn() -> Box<dyn BatchProcessor> + Send + Sync>;

/// The store and the output of a [`BatchProcessor`].
pub struct BatchContext<'a>(pub(crate) &'a mut TaskState);

impl std::fmt::Debug for BatchContext<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("BatchContext").field(&self.0.id).finish()
    }
}

impl BatchContext<'_> {
    /// The partition of the task.
    #[must_use]
    pub fn partition(&self) -> i32 {
        self.0.id.partition
    }

    /// The name of a repartition topic in the cluster.
    #[must_use]
    pub fn internal_topic(&self, name: &str) -> Arc<str> {
        format!("{}-{name}", self.0.config.application_id).into()
    }

    /// The store, if the stage has one.
    #[must_use]
    pub fn store(&self) -> Option<&dyn ByteStore> {
        self.0.stores.first().map(|store| &*store.bytes)
    }

    /// Writes an entry of the store and of its changelog. `None` deletes it.
    pub fn put(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), BoxError> {
        self.0.current.timestamp_ms = self.0.wall_clock_ms;
        self.0.store(0)?.put_key_value(key, value, -1)
    }

    /// Writes a record with the current time.
    pub fn send(
        &mut self,
        (topic, partition): (&Arc<str>, i32),
        key: Option<Bytes>,
        value: Option<Bytes>,
    ) -> Result<(), BoxError> {
        let (topic, partition) = (Arc::clone(topic), TargetPartition::Number(partition));
        let timestamp_ms = Some(self.0.wall_clock_ms);
        self.0.send(OutputRecord { topic, partition, key, value, timestamp_ms, headers: Vec::new() })
    }

    /// Counts rows that arrived after their state had been released.
    pub fn count_late(&mut self, rows: u64) {
        self.0.time.counts.late += rows;
    }

    /// Notes since when a record has waited.
    pub fn note_delay(&mut self, since_ms: i64) {
        let delay_ms = u64::try_from(self.0.wall_clock_ms.saturating_sub(since_ms)).unwrap_or(0);
        self.0.time.counts.delay_ms = self.0.time.counts.delay_ms.max(delay_ms);
    }

    /// A number that was committed with the offsets of the task.
    #[must_use]
    pub fn metadata(&self, name: &str) -> Option<i64> {
        self.0.emitted_ms.get(name).copied()
    }

    /// Sets such a number for the next commit.
    pub fn set_metadata(&mut self, name: &str, value: i64) {
        self.0.emitted_ms.insert(name.to_owned(), value);
    }

    /// Counts a record that was left out.
    pub fn count_skipped(&mut self) {
        self.0.time.counts.skipped += 1;
    }

    /// Counts rows whose computation has failed. A negative number retracts them.
    pub fn count_failed(&mut self, rows: i64) {
        let failed = &mut self.0.time.counts.failed;
        *failed = failed.saturating_add_signed(rows);
    }
}

/// A sub-topology that consists of one [`BatchProcessor`].
#[derive(Debug)]
pub struct BatchStage {
    /// The name of the processor.
    pub name: String,
    /// The topic that it reads, from the beginning.
    pub topic: String,
    /// The number of partitions, if this is a repartition topic.
    pub partitions: Option<i32>,
    /// The name of its store.
    pub store: Option<String>,
    /// Whether it releases state by the watermark.
    pub needs_watermark: bool,
    /// The topics that it writes, each with whether the watermark of its readers must wait for this stage.
    pub outputs: Vec<(String, bool)>,
}

impl Topology {
    /// Adds a sub-topology that consists of one processor. Its nodes only describe it.
    #[doc(hidden)]
    pub fn add_batch_stage(&mut self, stage: BatchStage, supplier: BatchSupplier) -> Result<(), TopologyError> {
        let BatchStage { name, topic, partitions, store, needs_watermark, outputs } = stage;
        let (source, consumed) = (format!("{name}-source"), Consumed::<Bytes, Bytes>::default());
        self.internal_topics.extend(partitions.map(|count| (topic.clone(), Some(count))));
        self.add_source(&source, topic, consumed.with_offset_reset_policy(AutoOffsetReset::Earliest))?;
        self.batches.insert(self.nodes.len(), supplier);
        self.add_processor_node(&name, each(|_, _, _| Ok(())), &[&source])?;
        if let Some(store) = store {
            let store = StoreBuilder::<Bytes, Bytes>::of(store, StoreKind::Batch { needs_watermark });
            self.add_state_store(store, &[&name])?;
        }
        for (number, (topic, carries_time)) in outputs.into_iter().enumerate() {
            let sink_name = format!("{name}-sink-{number}");
            let sink = TypedSink::<Bytes, Bytes>::new(&sink_name, SinkTopic::from(&topic), Produced::default())?;
            self.timeless_sinks.extend((!carries_time).then_some(self.nodes.len()));
            self.add_sink_node(&sink_name, Some(topic), Arc::new(sink), &[&name])?;
        }
        Ok(())
    }
}
