//! [`CaptureTask`]: the task of a worker, and the work in the background that reads changes for it.
//!
//! ```text
//!   work ──Output──> batches ──poll──> worker ──stored──> offset ──> work
//! ```
//! A bounded number of records waits between the two. The work learns which offset the worker has stored, and tells the
//! database. It also learns earlier, which records have reached their topics or were skipped.

mod awaited;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_connect_api::connector::{Guard, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record};
use ottla_connect_api::warnings::diagnostics;
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::{task, time};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use awaited::Awaited;

/// Batches that wait for the worker.
const WAITING: usize = 1;
/// A batch with so many records is full. A record takes about 3 KB, and three batches are on their way.
const MAX_RECORDS: usize = 512;
/// A batch with so many bytes of the database's text is full.
const MAX_BYTES: usize = 4 << 20;
/// So many records of a batch share an offset, which the last of them has.
const WITH_ONE_OFFSET: usize = 64;
/// How long the work may take to end.
const PATIENCE: Duration = Duration::from_secs(5);

/// An empty batch requests an offset commit.
type Batch = Result<Vec<SourceRecord>, DataError>;

/// The worker wants no more records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Closed;

/// Takes the records of the work.
#[derive(Debug)]
pub(crate) struct Output {
    /// Passing on a batch counts as progress. The work reports its retries, and a working but idle connection.
    pub(crate) health: Health,
    batches: mpsc::Sender<Batch>,
    stored: watch::Receiver<Option<SourceKey>>,
    settled: watch::Receiver<Option<SourceKey>>,
    needs_user: Arc<AtomicBool>,
    awaited: Arc<Mutex<Awaited>>,
    guard: Arc<OnceLock<Arc<dyn Guard>>>,
    partition: SourceKey,
    batch: Vec<SourceRecord>,
    bytes: usize,
    max_batch: usize,
    /// The offset of the last record that was passed on.
    last: Option<SourceKey>,
}

impl Output {
    /// Adds a record of so many bytes in the database. It waits if the worker is behind. `offset` makes the offset
    /// after the record, which not every record has.
    pub(crate) async fn push(
        &mut self,
        record: Record,
        offset: impl FnOnce() -> SourceKey,
        bytes: usize,
    ) -> Result<(), Closed> {
        self.add(record, bytes);
        if self.is_full() {
            return self.flush(offset).await;
        }
        if self.batch.len().is_multiple_of(WITH_ONE_OFFSET) {
            self.place(offset);
        }
        Ok(())
    }

    /// The same for a record that has its offset in any case.
    pub(crate) async fn push_with(&mut self, record: Record, offset: SourceKey, bytes: usize) -> Result<(), Closed> {
        self.add(record, bytes);
        self.place(|| offset);
        if self.is_full() { self.send().await } else { Ok(()) }
    }

    fn add(&mut self, record: Record, bytes: usize) {
        self.batch.push(SourceRecord { source_partition: SourceKey::new(), source_offset: SourceKey::new(), record });
        self.bytes = self.bytes.saturating_add(bytes);
    }

    fn is_full(&self) -> bool {
        self.batch.len() >= self.max_batch || self.bytes >= MAX_BYTES
    }

    /// Gives the last record its offset, if it has none.
    fn place(&mut self, offset: impl FnOnce() -> SourceKey) {
        if let Some(last) = self.batch.last_mut()
            && last.source_offset.is_empty()
        {
            (last.source_partition, last.source_offset) = (self.partition.clone(), offset());
            self.awaited.lock().pass(&last.source_offset);
        }
    }

    /// Passes on what has been added. `offset` makes the offset after it.
    pub(crate) async fn flush(&mut self, offset: impl FnOnce() -> SourceKey) -> Result<(), Closed> {
        self.place(offset);
        self.send().await
    }

    /// Passes on what has been added, if the last record has its offset.
    pub(crate) async fn send(&mut self) -> Result<(), Closed> {
        self.bytes = 0;
        let Some(last) = self.batch.last() else { return Ok(()) };
        self.last = Some(last.source_offset.clone());
        self.health.working();
        let next = Vec::with_capacity(self.batch.len());
        let batch = std::mem::replace(&mut self.batch, next);
        self.batches.send(Ok(batch)).await.map_err(|_| Closed)
    }

    /// Passes on an offset without a record, unless the worker has it.
    pub(crate) async fn pass(&mut self, offset: SourceKey) -> Result<(), Closed> {
        if self.batch.is_empty() && self.last.as_ref() == Some(&offset) {
            return Ok(());
        }
        let record = Record {
            topic: String::new(),
            partition: None,
            key: Data::NULL,
            value: Data::NULL,
            timestamp_ms: None,
            headers: Vec::new(),
        };
        self.push_with(record, offset, 0).await?;
        self.send().await
    }

    /// Passes on an offset without a record. `stored` is notified when the worker has stored this offset, or a later
    /// one.
    pub(crate) async fn keep(&mut self, offset: SourceKey, stored: oneshot::Sender<()>) -> Result<(), Closed> {
        self.awaited.lock().wait_for(&offset, stored);
        if self.stored.borrow().as_ref() == Some(&offset) {
            self.awaited.lock().store(&offset);
        }
        self.pass(offset).await
    }

    /// Asks the worker to store the last offset now, so that a crash does not repeat a completed snapshot.
    pub(crate) async fn request_commit(&mut self) -> Result<(), Closed> {
        self.send().await?;
        self.batches.send(Ok(Vec::new())).await.map_err(|_| Closed)
    }

    /// Notes that the work ends with an error that stays until a user helps.
    pub(crate) fn need_user(&self) {
        self.needs_user.store(true, Ordering::Release);
    }

    /// Whether [`Self::need_user`] was called.
    pub(crate) fn needs_user(&self) -> bool {
        self.needs_user.load(Ordering::Acquire)
    }

    /// The guard that the work asks before it uses servers which others have named.
    pub(crate) fn guard(&self) -> Option<Arc<dyn Guard>> {
        self.guard.get().cloned()
    }

    /// Ends when the worker wants no more records.
    pub(crate) async fn closed(&self) {
        self.batches.closed().await;
    }

    /// Whether the worker has stored the offset of the last record, if there was one.
    pub(crate) fn has_stored_all(&self) -> bool {
        self.batch.is_empty() && (self.last.is_none() || *self.stored.borrow() == self.last)
    }

    /// What the worker has stored.
    pub(crate) fn stored(&self) -> watch::Receiver<Option<SourceKey>> {
        self.stored.clone()
    }

    /// The offset of the last record that is in its topic or was skipped. Those before it are, too.
    pub(crate) fn settled(&self) -> watch::Receiver<Option<SourceKey>> {
        self.settled.clone()
    }
}

/// The work in the background.
pub(crate) type Capture = Work<'static, Result<(), DataError>>;

/// The task of a worker, and the work in the background that reads changes for it.
pub(crate) struct CaptureTask {
    running: Option<task::AbortOnDrop>,
    health: Health,
    batches: Option<mpsc::Receiver<Batch>>,
    stored: watch::Sender<Option<SourceKey>>,
    settled: watch::Sender<Option<SourceKey>>,
    awaited: Arc<Mutex<Awaited>>,
    guard: Arc<OnceLock<Arc<dyn Guard>>>,
    /// Whether the error of the work stays until a user helps.
    needs_user: Arc<AtomicBool>,
    wants_commit: bool,
    /// The work before the first poll.
    capture: Option<(Capture, mpsc::Sender<Batch>)>,
}

impl fmt::Debug for CaptureTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CaptureTask").field("stored", &self.stored).finish_non_exhaustive()
    }
}

impl CaptureTask {
    /// A task whose records are from a partition of the source. `capture` makes the work, which starts with the first
    /// poll.
    pub(crate) fn new(partition: SourceKey, max_batch: usize, capture: impl FnOnce(Output) -> Capture) -> Self {
        let (sender, batches) = mpsc::channel(WAITING);
        let ((stored, stored_receiver), (settled, settled_receiver)) = (watch::channel(None), watch::channel(None));
        let (needs_user, awaited) = (Arc::<AtomicBool>::default(), Arc::<Mutex<Awaited>>::default());
        let (guard, health) = (Arc::default(), Health::default());
        let output = Output {
            health: health.clone(),
            batches: sender.clone(),
            stored: stored_receiver,
            settled: settled_receiver,
            needs_user: Arc::clone(&needs_user),
            awaited: Arc::clone(&awaited),
            guard: Arc::clone(&guard),
            partition,
            batch: Vec::new(),
            bytes: 0,
            max_batch: max_batch.min(MAX_RECORDS),
            last: None,
        };
        let capture = Some((capture(output), sender));
        Self {
            health,
            batches: Some(batches),
            stored,
            settled,
            awaited,
            guard,
            needs_user,
            wants_commit: false,
            capture,
            running: None,
        }
    }

    fn start(&mut self) {
        if let Some((capture, batches)) = self.capture.take() {
            let capture = diagnostics().scope(capture);
            let running = task::spawn("change-data-capture", async move {
                if let Err(error) = capture.await {
                    // Without a receiver, nobody waits for the error.
                    let _ = batches.send(Err(error)).await;
                }
            });
            self.running = Some(running.abort_on_drop());
        }
    }
}

impl SourceTask for CaptureTask {
    fn health(&self) -> Health {
        self.health.clone()
    }

    fn guard(&mut self, guard: Arc<dyn Guard>) {
        // The first one counts: a task has one.
        let _ = self.guard.set(guard);
    }

    fn poll(&mut self) -> Work<'_, Batch> {
        self.start();
        Box::pin(async {
            match &mut self.batches {
                Some(batches) => match batches.recv().await {
                    Some(batch) => batch.inspect(|records| self.wants_commit = records.is_empty()),
                    None => {
                        if let Some(running) = &mut self.running {
                            let ended = running.await;
                            self.running = None;
                            ended.map_err(|error| DataError::new(error.to_string()))?;
                        }
                        // The work is done, as after a snapshot that no stream follows.
                        std::future::pending().await
                    }
                },
                None => std::future::pending().await,
            }
        })
    }

    fn wants_commit(&self) -> bool {
        self.wants_commit
    }

    fn needs_user(&self) -> bool {
        self.needs_user.load(Ordering::Acquire)
    }

    fn stored(&mut self, _: &SourceKey, offset: &SourceKey) {
        self.stored.send_replace(Some(offset.clone()));
        self.awaited.lock().store(offset);
    }

    fn settled(&mut self, _: &SourceKey, offset: &SourceKey) {
        if !offset.is_empty() {
            self.settled.send_replace(Some(offset.clone()));
        }
    }

    fn stop(&mut self) -> Work<'_, ()> {
        self.batches = None;
        self.capture = None;
        Box::pin(async {
            if let Some(running) = &mut self.running {
                // The work ends as nobody takes its records. Dropping the task aborts work that is late.
                let _ = time::timeout(PATIENCE, running).await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;
    use ottla_schemas::json::Json;

    use super::*;

    fn record(number: usize) -> Record {
        Record {
            topic: number.to_string(),
            partition: None,
            key: Data::NULL,
            value: Data::NULL,
            timestamp_ms: None,
            headers: Vec::new(),
        }
    }

    fn offset(number: usize) -> SourceKey {
        [("at".to_owned(), Json::String(number.to_string()))].into()
    }

    #[test]
    fn work_that_panics_fails_the_task() {
        Runtime::new(1).unwrap().block_on(async {
            let mut task = CaptureTask::new(SourceKey::new(), 2, |_| Box::pin(async { panic!("the log is odd") }));
            assert!(task.poll().await.unwrap_err().message.contains("the log is odd"));
        });
    }

    #[test]
    fn the_work_waits_for_the_worker_and_learns_what_it_has_stored() {
        Runtime::new(1).unwrap().block_on(async {
            let mut task = CaptureTask::new(SourceKey::new(), 2, |mut output| {
                Box::pin(async move {
                    let mut stored = output.stored();
                    for number in 0..5 {
                        output.push(record(number), || offset(number), 1).await.unwrap();
                    }
                    output.flush(|| offset(4)).await.unwrap();
                    assert!(!output.has_stored_all());
                    let last = stored.wait_for(Option::is_some).await.unwrap().clone();
                    assert!(!output.has_stored_all(), "the last record is on its way");
                    Err(DataError::new(format!("{last:?}")))
                })
            });
            let mut polled = Vec::new();
            for _ in 0..3 {
                polled.extend(task.poll().await.unwrap());
            }
            let topics: Vec<&str> = polled.iter().map(|record| record.record.topic.as_str()).collect();
            assert_eq!(topics, ["0", "1", "2", "3", "4"]);
            let offsets: Vec<SourceKey> = polled.iter().map(|record| record.source_offset.clone()).collect();
            assert_eq!(offsets, [SourceKey::new(), offset(1), SourceKey::new(), offset(3), offset(4)]);
            // The worker has stored the fourth record, and not the fifth.
            task.stored(&SourceKey::new(), &polled[3].source_offset);
            assert!(task.poll().await.unwrap_err().message.contains('3'), "the work knows what is stored");
            task.stop().await;
        });
    }

    #[test]
    fn a_commit_is_requested_after_the_preceding_records() {
        Runtime::new(1).unwrap().block_on(async {
            let mut task = CaptureTask::new(SourceKey::new(), 9, |mut output| {
                Box::pin(async move {
                    output.push_with(record(1), offset(1), 1).await.unwrap();
                    output.request_commit().await.unwrap();
                    output.pass(offset(2)).await.unwrap();
                    Ok(())
                })
            });
            for expected in [(1, false), (0, true), (1, false)] {
                assert_eq!((task.poll().await.unwrap().len(), task.wants_commit()), expected);
            }
        });
    }

    #[test]
    fn an_offset_goes_without_a_record_once() {
        Runtime::new(1).unwrap().block_on(async {
            let mut task = CaptureTask::new(SourceKey::new(), 9, |mut output| {
                Box::pin(async move {
                    output.push(record(1), || offset(1), 1).await.unwrap();
                    for number in [2, 2, 3] {
                        output.pass(offset(number)).await.unwrap();
                    }
                    Ok(())
                })
            });
            let mut polled = async || {
                let batch = task.poll().await.unwrap();
                batch.into_iter().map(|record| (record.record.topic, record.source_offset)).collect::<Vec<_>>()
            };
            assert_eq!(polled().await, [("1".to_owned(), SourceKey::new()), (String::new(), offset(2))]);
            assert_eq!(polled().await, [(String::new(), offset(3))]);
        });
    }

    #[test]
    fn full_batches_keep_every_record_and_end_with_an_offset() {
        for (bytes, length) in [(1, MAX_RECORDS), (MAX_BYTES / 2, 2)] {
            Runtime::new(1).unwrap().block_on(async {
                let mut task = CaptureTask::new(SourceKey::new(), usize::MAX, |mut output| {
                    Box::pin(async move {
                        for number in 0..3 * length {
                            output.push(record(number), || offset(number), bytes).await.unwrap();
                        }
                        Ok(())
                    })
                });
                for first in [0, length, 2 * length] {
                    let batch = task.poll().await.unwrap();
                    assert_eq!(batch.len(), length);
                    for (polled, number) in batch.iter().zip(first..) {
                        let has_offset = (number + 1).is_multiple_of(WITH_ONE_OFFSET.min(length));
                        assert_eq!(polled.record, record(number));
                        assert_eq!(polled.source_offset, if has_offset { offset(number) } else { SourceKey::new() });
                    }
                }
            });
        }
    }
}
