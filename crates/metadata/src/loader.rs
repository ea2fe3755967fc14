//! [`MetadataLoader`]: creates images from committed records and calls the publishers.
//!
//! ```text
//!   raft driver ──snapshot / committed batches──> MetadataLoader ──delta, image──> publishers, in order
//!                                                       └──> MetadataView::current(), for request handlers
//! ```
//!
//! The records of a batch take effect together. So do the records of a metadata transaction (KIP-868), which can span
//! several batches; an aborted transaction has no effect. See Kafka's `MetadataLoader` and `MetadataBatchLoader`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI16, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use crate::delta::MetadataDelta;
use crate::image::{MetadataImage, ReplayError};
use crate::publisher::MetadataPublisher;
use crate::records::MetadataRecord;

/// A committed batch of the metadata log, decoded. A control batch has no records, but advances the offset of the
/// image.
#[derive(Debug, Clone, PartialEq)]
pub struct CommittedBatch {
    /// Offset of the last record.
    pub last_offset: i64,
    /// Leader epoch of the batch.
    pub epoch: i32,
    /// Records of the batch.
    pub records: Vec<MetadataRecord>,
}

/// The metadata log cannot be loaded. The node must stop, since its view of the cluster would be wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// A record does not match the state.
    #[error("metadata log at offset {last_offset}: {source}")]
    Replay {
        /// Last offset of the batch, or of the snapshot.
        last_offset: i64,
        /// The mismatch.
        source: ReplayError,
    },
    /// The transaction records have an invalid order.
    #[error("metadata log at offset {last_offset}: {what}")]
    Transaction {
        /// Last offset of the batch.
        last_offset: i64,
        /// Description of the problem.
        what: &'static str,
    },
}

/// A handle on the latest published image. Cheap to clone.
#[derive(Clone)]
pub struct MetadataView {
    image: Arc<ArcSwap<MetadataImage>>,
    kraft_version: Arc<AtomicI16>,
}

impl MetadataView {
    /// Creates a view of a fixed image, for tests and tools.
    #[must_use]
    pub fn fixed(image: MetadataImage) -> Self {
        Self::new(Arc::new(image))
    }

    fn new(image: Arc<MetadataImage>) -> Self {
        Self { image: Arc::new(ArcSwap::new(image)), kraft_version: Arc::default() }
    }

    /// The current image. A request should load it once and use the same image throughout.
    #[must_use]
    pub fn current(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// The finalized `kraft.version`: a control record of the quorum, not part of the image; 0 for a static quorum.
    /// Report it only if it is above 0, as Kafka's `KRaftMetadataCache.features` does.
    #[must_use]
    pub fn kraft_version(&self) -> i16 {
        self.kraft_version.load(Ordering::Acquire)
    }
}

impl fmt::Debug for MetadataView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetadataView").field("offset", &self.current().offset).finish_non_exhaustive()
    }
}

/// Replayed but unpublished changes.
struct Pending {
    delta: MetadataDelta,
    in_transaction: bool,
}

struct State {
    pending: Pending,
    publishers: Vec<Arc<dyn MetadataPublisher>>,
}

/// Creates images from committed records. One thread loads records; any thread can add publishers. Each waits for the
/// publishers of the other.
pub struct MetadataLoader {
    view: MetadataView,
    state: Mutex<State>,
    /// Whether the loaded records end within a metadata transaction.
    in_transaction: AtomicBool,
}

impl fmt::Debug for MetadataLoader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetadataLoader").field("view", &self.view).finish_non_exhaustive()
    }
}

impl Default for MetadataLoader {
    fn default() -> Self {
        Self::new()
    }
}

impl MetadataLoader {
    /// Creates a loader with an empty image.
    #[must_use]
    pub fn new() -> Self {
        let empty = Arc::new(MetadataImage::default());
        let view = MetadataView::new(Arc::clone(&empty));
        let pending = Pending { delta: MetadataDelta::new(empty), in_transaction: false };
        let state = Mutex::new(State { pending, publishers: Vec::new() });
        Self { view, state, in_transaction: AtomicBool::new(false) }
    }

    /// A handle on the latest published image.
    #[must_use]
    pub fn view(&self) -> MetadataView {
        self.view.clone()
    }

    /// The latest published image.
    #[must_use]
    pub fn current(&self) -> Arc<MetadataImage> {
        self.view.current()
    }

    /// Records the `kraft.version` of the quorum's control records. Call this before the image with the same offset is
    /// published.
    pub fn set_kraft_version(&self, version: i16) {
        self.view.kraft_version.store(version, Ordering::Release);
    }

    /// Whether the log ends within a metadata transaction. The next leader must abort it.
    #[must_use]
    pub fn in_transaction(&self) -> bool {
        self.in_transaction.load(Ordering::Acquire)
    }

    /// Adds a publisher after the existing ones, and publishes the current image to it at once.
    pub fn add_publisher(&self, publisher: Arc<dyn MetadataPublisher>) {
        let mut state = self.state.lock();
        let image = self.view.current();
        if !image.is_empty() {
            publisher.publish(&MetadataDelta::of_whole(&image), &image);
        }
        state.publishers.push(publisher);
    }

    /// Replaces the image by a snapshot. `offset` is the last offset in the snapshot: the offset of its id minus one.
    ///
    /// # Errors
    /// [`LoadError`] if a record does not match the state.
    pub fn load_snapshot(
        &self,
        offset: i64,
        epoch: i32,
        records: impl IntoIterator<Item = MetadataRecord>,
    ) -> Result<(), LoadError> {
        let mut state = self.state.lock();
        let mut delta = MetadataDelta::for_snapshot(self.view.current());
        for record in records {
            delta.replay(&record).map_err(|source| LoadError::Replay { last_offset: offset, source })?;
        }
        delta.finish_snapshot();
        state.pending = Pending { delta, in_transaction: false };
        self.in_transaction.store(false, Ordering::Release);
        self.publish(&mut state, offset, epoch);
        Ok(())
    }

    /// Replays committed batches in order, and publishes the changes.
    ///
    /// # Errors
    /// [`LoadError`] if a record does not match the state. Nothing of the failed batch is published.
    pub fn load_batches(&self, batches: impl IntoIterator<Item = CommittedBatch>) -> Result<(), LoadError> {
        let mut state = self.state.lock();
        let mut last = None;
        for batch in batches {
            self.replay_batch(&mut state, &batch)?;
            last = Some((batch.last_offset, batch.epoch));
        }
        self.in_transaction.store(state.pending.in_transaction, Ordering::Release);
        // Publish one image for all batches: while a node catches up, this merges many changes.
        if let Some((offset, epoch)) = last
            && !state.pending.in_transaction
        {
            self.publish(&mut state, offset, epoch);
        }
        Ok(())
    }

    fn replay_batch(&self, state: &mut State, batch: &CommittedBatch) -> Result<(), LoadError> {
        let last_offset = batch.last_offset;
        let out_of_order = |what| LoadError::Transaction { last_offset, what };
        let offset_before = last_offset - batch.records.len() as i64;
        for (offset, record) in (offset_before..).zip(&batch.records) {
            match record {
                MetadataRecord::BeginTransaction(_) if state.pending.in_transaction => {
                    return Err(out_of_order("a transaction begins within another transaction"));
                }
                MetadataRecord::BeginTransaction(_) => {
                    // Publish the records before the transaction: they must survive its abort.
                    self.publish(state, offset, batch.epoch);
                    state.pending.in_transaction = true;
                }
                MetadataRecord::EndTransaction(_) if !state.pending.in_transaction => {
                    return Err(out_of_order("an end record without a begin record"));
                }
                MetadataRecord::AbortTransaction(_) if !state.pending.in_transaction => {
                    return Err(out_of_order("an abort record without a begin record"));
                }
                MetadataRecord::EndTransaction(_) => state.pending.in_transaction = false,
                MetadataRecord::AbortTransaction(_) => {
                    state.pending = Pending { delta: MetadataDelta::new(self.view.current()), in_transaction: false };
                }
                record => {
                    let replayed = state.pending.delta.replay(record);
                    replayed.map_err(|source| LoadError::Replay { last_offset, source })?;
                }
            }
        }
        Ok(())
    }

    /// Publishes the pending delta. As in Kafka, the view changes before the publishers run: they may start tasks that
    /// use the view.
    fn publish(&self, state: &mut State, offset: i64, epoch: i32) {
        let image = Arc::new(state.pending.delta.apply(offset, epoch));
        self.view.image.store(Arc::clone(&image));
        let fresh = Pending { delta: MetadataDelta::new(Arc::clone(&image)), in_transaction: false };
        let published = std::mem::replace(&mut state.pending, fresh);
        for publisher in &state.publishers {
            tracing::trace!(publisher = publisher.name(), offset, epoch, "publishing metadata");
            publisher.publish(&published.delta, &image);
        }
    }
}

#[cfg(test)]
#[path = "loader_tests.rs"]
mod tests;
