//! State stores: typed views over ordered bytes.
//!
//! ```text
//! KeyValueStore  WindowStore  SessionStore  VersionedStore      what a processor sees
//!        └────────────┴──────┬──────┴─────────────┘
//!                       StateStore ── changelog records ──> the task's outbox
//!                            │
//!                        ByteStore                              in memory, or on disk
//! ```
//!
//! A store writes its changelog in the bytes of Kafka Streams, so that an application keeps its state when it moves
//! from Java.

mod budget;
mod buffer;
mod builder;
mod by_time;
mod cache;
mod disk;
mod expiry;
mod join_times;
mod key_value;
mod memory;
mod process_id;
mod segments;
mod session;
mod unsent;
mod versioned;
mod window;

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

pub use budget::{StateBudget, StateFull, StateLimit, Taken};
pub use builder::StoreBuilder;
pub use disk::DiskStores;
pub use key_value::{Entries, KeyValueStore, ReadOnlyKeyValueStore};
pub use memory::{InMemory, MemoryStore};
pub use session::{ReadOnlySessionStore, SessionStore, Sessions};
pub use versioned::{PutOutcome, ReadOnlyVersionedStore, VersionedRecord, VersionedStore};
pub use window::{ReadOnlyWindowStore, WindowEntries, WindowStore, WindowsOfKey};

pub(crate) use buffer::{Buffered, TimeOrderedBuffer};
pub(crate) use builder::{StoreKind, StoreSpec};
use by_time::TimeIndex;
pub(crate) use by_time::{BATCH_BYTES, row_bytes};
pub(crate) use cache::{RecordCache, Update};
pub(crate) use disk::StoreFailure;
use join_times::JoinTimes;
use segments::LongSessions;
pub(crate) use segments::Segments;
pub(crate) use unsent::Unsent;

use crate::serde::SharedSerde;
use crate::{BoxError, Header, OutputRecord, RecordMetadata, TargetPartition, TaskId};

/// The memory of a row in a suppression buffer, beside its key and values.
const BUFFERED_ROW_BYTES: usize = 300;
/// The memory of an entry of [`LongSessions`].
const LONG_SESSION_BYTES: usize = 40;

/// A value with the timestamp of the record that it came with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValueAndTimestamp<V> {
    /// Value.
    pub value: V,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
}

/// The entries of a range, in the order of their keys' bytes.
pub type ByteEntries<'a> = Box<dyn DoubleEndedIterator<Item = Result<(Bytes, Bytes), BoxError>> + 'a>;

/// Bytes in the order of their keys: what a state store stands on.
pub trait ByteStore: Send + Sync {
    /// The value of a key.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError>;

    /// Hands the value of a key to a function, without a copy if the store has it in memory.
    ///
    /// # Errors
    /// When the store cannot be read, or the function fails.
    fn look_at(&self, key: &[u8], read: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>) -> Result<(), BoxError> {
        self.get(key)?.map_or(Ok(()), |value| read(&value))
    }

    /// Writes a value; `None` removes the key.
    ///
    /// # Errors
    /// When the store cannot be written.
    fn put(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), BoxError>;

    /// The entries between two keys.
    fn range<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> ByteEntries<'a>;

    /// Removes all entries whose key is below `key`.
    ///
    /// # Errors
    /// When the store cannot be written.
    fn remove_below(&mut self, key: &[u8]) -> Result<(), BoxError>;

    /// Number of entries; an estimate where counting takes long.
    fn len(&self) -> usize;

    /// Whether there is no entry.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Bytes that the store needs in memory, because it has no other place for them.
    fn memory_bytes(&self) -> usize {
        0
    }

    /// Whether the store outlives its task.
    fn is_durable(&self) -> bool {
        false
    }

    /// What the store had when it was opened, or at the last checkpoint. `None` if it has to be restored from the
    /// beginning.
    fn checkpoint(&self) -> Option<Checkpoint> {
        None
    }

    /// Makes everything durable that was written. Does nothing in memory.
    ///
    /// # Errors
    /// When the store cannot be written.
    fn write_checkpoint(&mut self, _: Checkpoint) -> Result<(), BoxError> {
        Ok(())
    }

    /// Whether a checkpoint is needed to free memory.
    #[doc(hidden)]
    fn needs_checkpoint(&self) -> bool {
        false
    }

    /// Whether corruption was detected. The store must then be opened again.
    #[doc(hidden)]
    fn is_corrupt(&self) -> bool {
        false
    }

    /// An empty store whose entries are discarded with it. At most one may exist at a time.
    #[doc(hidden)]
    fn temporary(&self) -> Box<dyn ByteStore> {
        Box::new(MemoryStore::default())
    }
}

/// How far a store has its changelog, and what the task has to know to go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    /// Offset of the first record of the changelog that the store does not have.
    pub offset: i64,
    /// The highest timestamp that was written.
    pub observed_ms: i64,
    /// The last number that was given to a row.
    pub sequence: i32,
    /// When the store was last known to be up to date, in milliseconds since the Unix epoch.
    pub written_ms: i64,
}

/// Opens the bytes of a task's stores.
pub trait StoreSupplier: Send + Sync {
    /// Opens or creates a store.
    ///
    /// # Errors
    /// When the store cannot be opened.
    fn open(&self, task: TaskId, store: &str) -> Result<Box<dyn ByteStore>, BoxError>;
}

/// A state store of a task. Processors use it through their [`Context`](crate::Context), queries from outside through
/// [`Task::store`](crate::Task::store).
pub struct StateStore {
    pub(crate) spec: Arc<StoreSpec>,
    /// The topic that serdes are told: that of the changelog, whether there is one or not.
    pub(crate) serde_topic: Arc<str>,
    pub(crate) changelog: Option<Arc<str>>,
    /// Precedes `bytes`, so that its files are deleted before the store can be opened again.
    pub(crate) by_time: TimeIndex,
    pub(crate) bytes: Box<dyn ByteStore>,
    pub(crate) segments: Segments,
    /// Of a session store that follows a watermark.
    long_sessions: Option<LongSessions>,
    pub(crate) buffer: TimeOrderedBuffer,
    /// Numbers the values of a window store that keeps duplicates.
    pub(crate) sequence: i32,
    /// Of a store of records without a partner.
    pub(crate) join_times: JoinTimes,
    /// Updates for the next commit; `None` if each goes on at once.
    pub(crate) cache: Option<RecordCache>,
}

impl std::fmt::Debug for StateStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateStore")
            .field("name", &self.spec.name)
            .field("kind", &self.spec.kind)
            .finish_non_exhaustive()
    }
}

impl StateStore {
    pub(crate) fn new(
        spec: Arc<StoreSpec>,
        serde_topic: Arc<str>,
        changelog: Option<Arc<str>>,
        bytes: Box<dyn ByteStore>,
    ) -> Result<Self, BoxError> {
        let mut segments = Segments::new(spec.kind.retention_ms());
        let checkpoint = bytes.checkpoint();
        segments.observed_ms = checkpoint.map_or(-1, |checkpoint| checkpoint.observed_ms);
        let (mut buffer, join_times) = (TimeOrderedBuffer::default(), JoinTimes::default());
        if spec.kind == StoreKind::TimeOrdered {
            for row in bytes.range(Bound::Unbounded, Bound::Unbounded) {
                let (key, change) = row?;
                buffer.restore(&key, Some(&change))?;
            }
        }
        let sequence = checkpoint.map_or(0, |checkpoint| checkpoint.sequence);
        Ok(Self {
            spec,
            serde_topic,
            changelog,
            by_time: TimeIndex::default(),
            bytes,
            segments,
            long_sessions: None,
            buffer,
            sequence,
            join_times,
            cache: None,
        })
    }

    /// Name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// The topic that has every change of the store.
    #[must_use]
    pub fn changelog(&self) -> Option<&Arc<str>> {
        self.changelog.as_ref()
    }

    /// Where the restoration from the changelog goes on. 0 unless the store is on disk.
    #[must_use]
    pub fn offset(&self) -> i64 {
        self.bytes.checkpoint().map_or(0, |checkpoint| checkpoint.offset)
    }

    /// Whether the store is on disk since before a time, and has a changelog with what came later.
    #[must_use]
    pub fn is_older_than(&self, wall_clock_ms: i64) -> bool {
        self.changelog.is_some() && self.bytes.checkpoint().is_some_and(|last| last.written_ms < wall_clock_ms)
    }

    pub(crate) fn write_checkpoint(&mut self, offset: i64, written_ms: i64) -> Result<(), BoxError> {
        let (observed_ms, sequence) = (self.segments.observed_ms, self.sequence);
        self.bytes.write_checkpoint(Checkpoint { offset, observed_ms, sequence, written_ms })
    }

    /// Bytes that have no other place than memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        let index =
            self.long_sessions.as_ref().map_or(0, LongSessions::len) * LONG_SESSION_BYTES + self.by_time.memory_bytes();
        index + self.bytes.memory_bytes() + self.buffer.bytes() + self.buffer.len() * BUFFERED_ROW_BYTES
    }

    /// Number of entries: rows, windows or sessions. An estimate on disk.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether the store has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The store as one of keys and values.
    ///
    /// # Errors
    /// When it is of another kind, or has other types.
    pub fn key_value<K: 'static, V: 'static>(&self) -> Result<ReadOnlyKeyValueStore<'_, K, V>, BoxError> {
        self.spec.expect(matches!(self.spec.kind, StoreKind::KeyValue { .. }), "key-value")?;
        Ok(ReadOnlyKeyValueStore { store: self, serdes: self.spec.serdes()? })
    }

    /// The store as one of versioned values.
    ///
    /// # Errors
    /// When it is of another kind, or has other types.
    pub fn versioned<K: 'static, V: 'static>(&self) -> Result<ReadOnlyVersionedStore<'_, K, V>, BoxError> {
        self.spec.expect(matches!(self.spec.kind, StoreKind::Versioned { .. }), "versioned")?;
        Ok(ReadOnlyVersionedStore { store: self, serdes: self.spec.serdes()? })
    }

    /// The store as one of windows.
    ///
    /// # Errors
    /// When it is of another kind, or has other types.
    pub fn window<K: 'static, V: 'static>(&self) -> Result<ReadOnlyWindowStore<'_, K, V>, BoxError> {
        self.spec.expect(matches!(self.spec.kind, StoreKind::Window { .. }), "window")?;
        Ok(ReadOnlyWindowStore { store: self, serdes: self.spec.serdes()? })
    }

    /// The store as one of sessions.
    ///
    /// # Errors
    /// When it is of another kind, or has other types.
    pub fn session<K: 'static, V: 'static>(&self) -> Result<ReadOnlySessionStore<'_, K, V>, BoxError> {
        self.spec.expect(matches!(self.spec.kind, StoreKind::Session { .. }), "session")?;
        Ok(ReadOnlySessionStore { store: self, serdes: self.spec.serdes()? })
    }
}

/// The serdes of a store.
pub(crate) struct StoreSerdes<K, V> {
    pub(crate) key: SharedSerde<K>,
    pub(crate) value: SharedSerde<V>,
}

impl<K, V> StoreSerdes<K, V> {
    pub(crate) fn key_bytes(&self, topic: &str, key: &K) -> Result<Bytes, BoxError> {
        self.key.serialize(topic, &mut Vec::new(), key)?.ok_or_else(|| "a store key is null".into())
    }

    pub(crate) fn value_bytes(&self, topic: &str, value: Option<&V>) -> Result<Option<Bytes>, BoxError> {
        value.map_or(Ok(None), |value| self.value.serialize(topic, &mut Vec::new(), value))
    }

    pub(crate) fn key_of(&self, topic: &str, bytes: &[u8]) -> Result<K, BoxError> {
        self.key.deserialize(topic, &[], bytes)?.ok_or_else(|| "a store key is null".into())
    }

    pub(crate) fn value_of(&self, topic: &str, bytes: &[u8]) -> Result<Option<V>, BoxError> {
        self.value.deserialize(topic, &[], bytes)
    }
}

/// A store with the place for its changelog records.
pub(crate) struct StoreAccess<'a> {
    pub(crate) store: &'a mut StateStore,
    pub(crate) outbox: &'a mut Vec<OutputRecord>,
    pub(crate) unsent: &'a mut Unsent,
    pub(crate) partition: i32,
    /// The timestamp of the record that is processed.
    pub(crate) timestamp_ms: i64,
    /// Where the record that is processed came from.
    pub(crate) metadata: Option<&'a RecordMetadata>,
    /// The headers of the record that is processed.
    pub(crate) headers: &'a [Header],
}

impl<'a> StoreAccess<'a> {
    pub(crate) fn key_value<K: 'static, V: 'static>(self) -> Result<KeyValueStore<'a, K, V>, BoxError> {
        let serdes = self.store.key_value::<K, V>()?.serdes;
        Ok(KeyValueStore { access: self, serdes })
    }

    pub(crate) fn versioned<K: 'static, V: 'static>(self) -> Result<VersionedStore<'a, K, V>, BoxError> {
        let serdes = self.store.versioned::<K, V>()?.serdes;
        Ok(VersionedStore { access: self, serdes })
    }

    pub(crate) fn window<K: 'static, V: 'static>(self) -> Result<WindowStore<'a, K, V>, BoxError> {
        let serdes = self.store.window::<K, V>()?.serdes;
        Ok(WindowStore { access: self, serdes })
    }

    pub(crate) fn session<K: 'static, V: 'static>(self) -> Result<SessionStore<'a, K, V>, BoxError> {
        let serdes = self.store.session::<K, V>()?.serdes;
        Ok(SessionStore { access: self, serdes })
    }

    /// Puts a change into the outbox, for the store's changelog.
    pub(crate) fn log(
        &mut self,
        key: Bytes,
        value: Option<Bytes>,
        timestamp_ms: Option<i64>,
        headers: Vec<Header>,
    ) -> Result<(), StateFull> {
        let Some(topic) = self.store.changelog.clone() else { return Ok(()) };
        let partition = TargetPartition::Number(self.partition);
        self.unsent.push(self.outbox, OutputRecord { topic, partition, key: Some(key), value, timestamp_ms, headers })
    }
}

/// The first key after all that begin with `prefix`; unbounded after `ff ff ...`.
pub(crate) fn after_prefix(prefix: &[u8]) -> Bound<Vec<u8>> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Bound::Excluded(end);
        }
    }
    Bound::Unbounded
}

/// A bound over a vector as one over a slice.
pub(crate) fn as_slice(bound: &Bound<Vec<u8>>) -> Bound<&[u8]> {
    match bound {
        Bound::Included(key) => Bound::Included(key),
        Bound::Excluded(key) => Bound::Excluded(key),
        Bound::Unbounded => Bound::Unbounded,
    }
}

impl StateStore {
    /// Applies a record of the changelog.
    pub(crate) fn restore(&mut self, record: &crate::InputRecord) -> Result<(), BoxError> {
        let key = record.key.as_ref().ok_or("a changelog record has no key")?;
        let (value, timestamp_ms) = (record.value.clone(), record.timestamp_ms);
        match self.spec.kind {
            StoreKind::KeyValue { .. } => self.restore_key_value(key.clone(), value, timestamp_ms),
            StoreKind::JoinBuffer | StoreKind::Batch { .. } => self.bytes.put(key.clone(), value),
            StoreKind::GracePeriod => self.restore_waiting(key.clone(), value),
            StoreKind::Versioned { .. } => self.put_version(key, value, timestamp_ms).map(drop),
            StoreKind::Window { .. } => self.restore_window(key, value, timestamp_ms),
            StoreKind::Session { .. } => self.restore_session(key, value),
            StoreKind::TimeOrdered => {
                self.buffer.restore(key, value.as_ref())?;
                if self.bytes.is_durable() { self.bytes.put(key.clone(), value) } else { Ok(()) }
            }
        }
    }
}
