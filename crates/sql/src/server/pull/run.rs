//! [`Run`]: drives a pull query. One task fetches records ahead, and the blocking pool decodes and processes them in
//! time slices. The inputs are read one after the other, the smallest first, so a join need not store its last input.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::{Diagnostic, Diagnostics, Severity};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_http::Counted;
use tokio::sync::mpsc;

use super::parallel::{Fetched, Queue, WORKER_BYTES};
use super::scan::Prepared;
use super::snapshot::{Chunk, ReadAhead, Snapshot};
use crate::ast::SourceKind;
use crate::catalog::Source;
use crate::causes::Causes;
use crate::relational::Batch;
use crate::scan::{Decoded, Memory, Scan};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::rest::{End, Item};
use crate::server::{access, waiting};
use crate::topology::Row;

/// How long a scan may hold a thread of the blocking pool.
const TIME_SLICE: Duration = Duration::from_millis(100);
/// How often progress and ready rows are sent.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// Smaller chunks go to the blocking pool together, because waking a thread costs more than processing them.
pub(super) const BATCH_BYTES: usize = 256 << 10;
/// The offsets at the end of a partition in which a scan looks for the newest window.
const PREVIEW_OFFSETS: i64 = 100;

/// The number of steps after which the memory is counted, unless their records are large.
const STEPS_PER_COUNT: usize = 64;
const INTERNAL: &str = "The query failed with an internal error";

pub(super) enum Input {
    /// What a worker has made of the records of this batch.
    Decoded(Decoded),
    /// Counts the decoded rows in the memory of the server until the batch has been processed.
    Reserved {
        _memory: Counted,
    },
    /// The last records of the next partition.
    Preview(Box<Chunk>),
    /// Records, with the index of the next one.
    Records(Box<Chunk>, usize),
    EndOfPartition,
    /// With the time that fetching took, if a table may have lost tombstones meanwhile.
    End(Option<Duration>),
}

/// Fetches the partitions one after the other.
async fn fetch(snapshot: &Snapshot, is_table: bool, previews: bool, inputs: &mut Queue) -> Fetched {
    let (mut ahead, mut batch, mut bytes) = (ReadAhead::default(), VecDeque::new(), 0);
    let (began, mut may_lack_tombstones) = (Instant::now(), false);
    for (index, cursor) in snapshot.cursors.iter().enumerate() {
        snapshot.prefetch(&snapshot.cursors[index..], &mut ahead).await;
        let (mut cursor, end, mut has_gaps) = (cursor.clone(), cursor.offsets.end, false);
        let mut tail = cursor.clone();
        tail.offsets.start = end - PREVIEW_OFFSETS;
        while previews && tail.offsets.start > cursor.offsets.start && tail.remaining() > 0 {
            let chunk = Box::pin(snapshot.read(&mut tail, &mut ReadAhead::default())).await?;
            batch.push_back(Input::Preview(Box::new(chunk)));
            inputs.send(Ok(std::mem::take(&mut batch))).await?;
        }
        while cursor.remaining() > 0 {
            let is_continued = cursor.offsets.start > snapshot.cursors[index].offsets.start;
            let chunk = snapshot.read(&mut cursor, &mut ahead).await?;
            // Compaction may have removed the row of a key in favor of one that was written after the snapshot.
            has_gaps |= chunk.has_gaps;
            if is_table && has_gaps && cursor.offsets == (end..end) {
                cursor.offsets.end = chunk.stable_end;
            }
            may_lack_tombstones |= is_table && is_continued && chunk.has_gaps;
            bytes += chunk.bytes;
            batch.push_back(Input::Records(Box::new(chunk), 0));
            if cursor.remaining() == 0 {
                batch.push_back(Input::EndOfPartition);
                if bytes < BATCH_BYTES && snapshot.cursors.get(index + 1).is_some_and(|next| ahead.has(next)) {
                    break;
                }
            }
            bytes = 0;
            inputs.send(Ok(std::mem::take(&mut batch))).await?;
        }
    }
    snapshot.verify().await.map(|()| VecDeque::from([Input::End(may_lack_tombstones.then(|| began.elapsed()))]))
}

/// The state that moves to the blocking pool and back.
struct Work {
    batch: Batch,
    memory: Memory,
    /// The current scan, with the index of its input.
    scan: Option<(usize, Scan)>,
    input: VecDeque<Input>,
    /// The remaining rows of a system table or an index, with the index of its input.
    rows: (usize, VecDeque<Row>),
    /// Of the records in `input`.
    decoded: Decoded,
    read: u64,
    /// What the converters report.
    conversions: Diagnostics,
}

impl Work {
    /// Works until the input ends, rows must be sent, or `pause` is set.
    fn process(&mut self, pause: &AtomicBool) -> Result<(), String> {
        let mut steps = 0;
        while !self.batch.is_full() && !self.batch.is_at_limit() && !pause.load(Ordering::Relaxed) {
            let cost = if self.batch.work()? { Some(STEPS_PER_COUNT) } else { self.step()? };
            let Some(cost) = cost else { break };
            steps += cost;
            if steps >= STEPS_PER_COUNT {
                steps = self.count_memory().map(|()| 0)?;
            }
        }
        self.count_memory()
    }

    /// A table gets half of the memory that the operators leave, so that they can grow while its rows reach them. It
    /// gets most of it if they keep no rows.
    fn count_memory(&mut self) -> Result<(), String> {
        let (state, what) = self.batch.state_bytes();
        let room = self.memory.limit().saturating_sub(state) / 8 * if self.batch.is_row_wise { 7 } else { 4 };
        let table = self.scan.as_mut().map_or(0, |(_, scan)| scan.fit(room));
        self.memory.set((state + table, if table > state { "table rows" } else { what }), self.batch.ready_bytes())
    }

    /// Processes one record or table row. Returns the number of steps that this counts as, or `None` without input.
    #[inline]
    fn step(&mut self) -> Result<Option<usize>, String> {
        let (Some((index, scan)), Some(input)) = (&mut self.scan, self.input.front_mut()) else {
            let Some(mut row) = self.rows.1.pop_front() else { return Ok(None) };
            return self.batch.add(self.rows.0, &mut row).map(|()| Some(1));
        };
        let (mut cost, mut made_row) = (1, None);
        match input {
            _ if !self.batch.needs_input(*index) => self.input.clear(),
            Input::Records(chunk, next) => {
                let record = chunk.record(*next);
                *next += 1;
                self.read += if record.is_some() { 1 } else { chunk.passed } * u64::from(scan.is_first_pass());
                if let Some(record) = record {
                    cost += record.value.map_or(0, |value| value.len() / 1_024);
                    made_row = Some(scan.add(&record, &mut self.decoded)?);
                }
            }
            Input::Decoded(decoded) => self.decoded = std::mem::take(decoded),
            Input::Reserved { .. } => self.decoded = Decoded::default(),
            Input::Preview(chunk) => {
                (0..).map_while(|index| chunk.record(index)).for_each(|record| scan.preview(&record))
            }
            Input::EndOfPartition => scan.end_partition(),
            Input::End(_) => made_row = scan.drain()?,
        }
        match made_row {
            None => _ = self.input.pop_front(),
            Some(true) => self.batch.add(*index, &mut scan.row).map_err(|message| scan.located(&message))?,
            Some(false) => {}
        }
        Ok(Some(cost))
    }

    /// Runs one time slice.
    async fn slice(
        mut self: Box<Self>,
        work: fn(&mut Self, &AtomicBool) -> Result<(), String>,
    ) -> (Box<Self>, Result<(), String>) {
        time_slice(move |pause| {
            // A panic must not look like the end of the result.
            let outcome =
                catch_unwind(AssertUnwindSafe(|| self.conversions.clone().sync_scope(|| work(&mut self, pause))));
            (self, outcome.unwrap_or_else(|_| Err(INTERNAL.to_owned())))
        })
        .await
    }
}

/// Runs work on the blocking pool. Its argument is set after [`TIME_SLICE`], or when the future is dropped.
pub(super) async fn time_slice<T: Send + 'static>(work: impl FnOnce(&AtomicBool) -> T + Send + 'static) -> T {
    struct PauseOnDrop(Arc<AtomicBool>);
    impl Drop for PauseOnDrop {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let pause = Arc::new(AtomicBool::new(false));
    let guard = PauseOnDrop(Arc::clone(&pause));
    let (started, has_started) = tokio::sync::oneshot::channel();
    let work = task::blocking("scan", move || {
        let _ = started.send(());
        work(&pause)
    });
    let timer = async move {
        let _ = has_started.await;
        time::sleep(TIME_SLICE).await;
        drop(guard);
    };
    let mut work = Box::pin(work);
    tokio::select! {
        biased;
        done = &mut work => done,
        () = timer => work.await,
    }
}

pub(super) struct Run {
    pub(super) engine: Arc<Engine>,
    pub(super) actor: Actor,
    pub(super) sender: mpsc::Sender<Item>,
    /// Those that have been sent.
    pub(super) warnings: Vec<Diagnostic>,
    /// The number of records of all inputs, and those that the completed scans have skipped.
    pub(super) total: u64,
    pub(super) skipped: Causes,
    pub(super) reported: Instant,
}

impl Run {
    /// Sends all items but the last. The caller drops the future if the client disconnects.
    pub(super) async fn serve(
        mut self,
        batch: Batch,
        memory: Memory,
        known: Vec<(usize, Vec<Row>)>,
        inputs: Vec<Prepared>,
    ) -> Result<End, Fault> {
        let (scan, input, rows, decoded, read, conversions) = Default::default();
        let mut work = Box::new(Work { batch, memory, scan, input, rows, decoded, read, conversions });
        for (index, rows) in known {
            work.read += rows.len() as u64;
            work.rows = (index, rows.into());
            while !work.rows.1.is_empty() && work.batch.needs_input(index) {
                work = self.slice(work, false).await?;
            }
            work.rows.1.clear();
            work = self.settle(work).await?;
            work.batch.end_input(index);
        }
        for input in inputs {
            work = Box::pin(self.read(input, work)).await?;
        }
        work = self.settle(work).await?;
        let outcome;
        (work, outcome) = work.slice(|work, _| work.batch.finish()).await;
        outcome.map_err(Fault::server)?;
        work = self.settle(work).await?;
        self.send_rows(&mut work).await;
        self.send(Item::summary(work.read, &self.skipped)).await;
        // The queued rows count in the memory of the query.
        waiting::drained(&self.sender).await;
        Ok(if work.batch.is_at_limit() { End::Limit } else { End::Complete })
    }

    /// Passes the rows of an input to the operators.
    async fn read(&mut self, input: Prepared, mut work: Box<Work>) -> Result<Box<Work>, Fault> {
        let Prepared { index, source, reader, scan, snapshot, mut found, mut guard } = input;
        let (snapshot, mut exposure) = (Arc::new(snapshot), None);
        work = self.settle(work).await?;
        work.scan = Some((index, scan));
        loop {
            let (mut queue, mut batches) = self.queue(&source, &mut work);
            let (room, snapshot, found) = (Arc::clone(&queue.room), Arc::clone(&snapshot), found.take());
            let (is_table, previews) =
                (source.kind == SourceKind::Table, work.scan.as_ref().is_some_and(|(_, scan)| scan.expires_windows()));
            let fetcher = async move {
                let last = match found {
                    Some(found) => Ok(found),
                    None => fetch(&snapshot, is_table, previews, &mut queue).await,
                };
                // The query may have ended.
                let _ = queue.send(last).await;
            };
            let (_fetcher, mut is_read) = (task::spawn("scan fetcher", fetcher).abort_on_drop(), false);
            while work.batch.needs_input(index) && !(is_read && work.input.is_empty()) {
                if work.input.is_empty()
                    && let Ok(next) = time::timeout(REPORT_INTERVAL, batches.recv()).await
                {
                    work.input = next.ok_or_else(|| Fault::server(INTERNAL))?.await?;
                    if let Some(Input::End(elapsed)) = work.input.back() {
                        guard.iter().try_for_each(|guard| guard.check(&self.engine))?;
                        // The rows of the last pass are in memory, however long the client takes to read them.
                        guard.take_if(|_| work.scan.as_ref().is_some_and(|(_, scan)| scan.is_last_pass()));
                        (is_read, exposure) = (true, exposure.max(*elapsed));
                    }
                }
                access::check(&self.actor, Operation::Read, [source.topic.name.as_str()])?;
                work = self.slice(work, source.topic.uses_registry()).await?;
                room.store(work.memory.spare() / WORKER_BYTES, Ordering::Relaxed);
            }
            (work.input, work.decoded) = Default::default();
            if !work.batch.needs_input(index) || !work.scan.as_mut().is_some_and(|(_, scan)| scan.next_pass()) {
                break;
            }
        }
        let skipped = work.scan.take().map(|(_, scan)| scan.skipped).unwrap_or_default();
        let mut warnings = skipped.skip_warnings();
        warnings.extend(reader.iter().flat_map(|reader| reader.warnings()));
        // Conversions follow the declared columns, so they do not fail a response that cannot carry them.
        warnings
            .extend(work.conversions.list().into_iter().map(|conversion| conversion.with_severity(Severity::Advice)));
        if let Some(elapsed) = exposure {
            warnings.extend(self.engine.tombstone_warning(&source.topic.name, elapsed).await);
        }
        self.warn(warnings).await;
        self.skipped.merge(skipped);
        work = self.settle(work).await?;
        work.batch.end_input(index);
        Ok(work)
    }

    /// The queue for one pass. Only the first has workers, because the others decode few of their values.
    fn queue(&self, source: &Source, work: &mut Work) -> (Queue, mpsc::Receiver<BoxFuture<'static, Fetched>>) {
        let workers = work.scan.as_mut().map(|(_, scan)| std::mem::take(&mut scan.workers)).unwrap_or_default();
        Queue::new(workers, Arc::clone(&self.engine), source.topic.uses_registry(), work.conversions.clone())
    }

    /// Runs the operators until they wait for input.
    async fn settle(&mut self, mut work: Box<Work>) -> Result<Box<Work>, Fault> {
        while work.batch.is_busy() {
            work = self.slice(work, false).await?;
        }
        Ok(work)
    }

    /// Runs one time slice, and sends what is due. Rows wait for a while, so that most results can have their warnings
    /// in their header.
    async fn slice(&mut self, work: Box<Work>, uses_registry: bool) -> Result<Box<Work>, Fault> {
        let permit = self.engine.registry_permit(uses_registry).await?;
        let (mut work, outcome) = work.slice(Work::process).await;
        drop(permit);
        let checked = work.batch.program().checks.take();
        self.warn(checked).await;
        let is_due = self.reported.elapsed() >= REPORT_INTERVAL;
        if is_due || outcome.is_err() || work.batch.is_full() {
            self.send_rows(&mut work).await;
        }
        outcome.map_err(Fault::server)?;
        if is_due {
            let skipped = self.skipped.total() + work.scan.as_ref().map_or(0, |(_, scan)| scan.skipped.total());
            self.send(Item::progress(work.read, self.total.max(work.read), skipped)).await;
            self.reported = Instant::now();
        }
        Ok(work)
    }

    async fn send_rows(&self, work: &mut Work) {
        for row in work.batch.take_rows() {
            self.send(Item::Row(row)).await;
        }
    }

    async fn warn(&mut self, warnings: Vec<Diagnostic>) {
        for warning in warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning.clone());
                self.send(warning.into()).await;
            }
        }
    }

    async fn send(&self, item: Item) {
        let bytes = item.weight();
        waiting::send(&self.sender, item, bytes).await;
    }
}
