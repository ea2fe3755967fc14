//! [`Queue`]: passes the fetched records to a scan in their order, and lets its workers decode them on the way.

use std::collections::VecDeque;
use std::num::NonZero;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::task;
use ottla_http::Counted;
use tokio::sync::mpsc;

use super::run::{Input, time_slice};
use super::snapshot::{CHUNK_BYTES, Cursor, Snapshot};
use crate::scan::{DECODED_BYTES, Decoded, Worker};
use crate::server::engine::Engine;
use crate::server::fault::Fault;

/// One thread fetches the records, and one aggregates them. They cannot keep more workers busy.
const MAX_WORKERS: usize = 4;
/// Smaller topics are decoded in a few milliseconds.
const MIN_RECORDS: u64 = 20_000;
/// The memory of a batch that a worker has decoded.
pub(super) const WORKER_BYTES: usize = CHUNK_BYTES + DECODED_BYTES;

pub(super) type Fetched = Result<VecDeque<Input>, Fault>;

pub(super) fn worker_count(snapshot: &Snapshot) -> usize {
    let is_large = snapshot.cursors.iter().map(Cursor::remaining).sum::<u64>() >= MIN_RECORDS;
    match is_large.then(|| std::thread::available_parallelism().map_or(1, NonZero::get)) {
        Some(cpus @ 2..) => cpus.min(MAX_WORKERS),
        _ => 0,
    }
}

pub(super) struct Queue {
    batches: mpsc::Sender<BoxFuture<'static, Fetched>>,
    /// The workers without a batch.
    idle: (mpsc::Sender<Worker>, mpsc::Receiver<Worker>),
    workers: usize,
    /// The number of batches for which the memory limit of the query has room. It is 0 until the scan has processed its
    /// first batch, which may reach its `LIMIT`.
    pub(super) room: Arc<AtomicUsize>,
    engine: Arc<Engine>,
    uses_registry: bool,
    conversions: Diagnostics,
}

impl Queue {
    pub(super) fn new(
        workers: Vec<Worker>,
        engine: Arc<Engine>,
        uses_registry: bool,
        conversions: Diagnostics,
    ) -> (Self, mpsc::Receiver<BoxFuture<'static, Fetched>>) {
        let count = workers.len();
        let ((batches, receiver), idle) = (mpsc::channel(count.max(1)), mpsc::channel(count.max(1)));
        workers.into_iter().for_each(|worker| drop(idle.0.try_send(worker)));
        (Self { batches, idle, workers: count, room: Arc::default(), engine, uses_registry, conversions }, receiver)
    }

    /// Waits until the queue has room. Fails if the scan has ended.
    pub(super) async fn send(&mut self, batch: Fetched) -> Result<(), Fault> {
        // Reading further ahead must not make this query, or another one, fail.
        let (memory, mut counted) = (self.engine.budget.memory(), Counted::default());
        let (used, most) = memory.in_use();
        let length = self.workers.min(self.room.load(Ordering::Relaxed));
        let has_records = batch.iter().flatten().any(|input| matches!(input, Input::Records(..)));
        let is_parallel = has_records && length > 0 && used < most / 2 && memory.add(&mut counted, DECODED_BYTES);
        let unused = self.batches.max_capacity() - if is_parallel { length } else { 1 };
        let place = self.batches.reserve_many(1 + unused).await.map_err(Fault::server)?.next();
        let worker = if is_parallel { self.idle.1.recv().await } else { None };
        let pending = match (batch, worker) {
            (Ok(inputs), Some(worker)) => {
                let (engine, uses_registry) = (Arc::clone(&self.engine), self.uses_registry);
                let (idle, conversions) = (self.idle.0.clone(), self.conversions.clone());
                let work = async move {
                    let permit = engine.registry_permit(uses_registry).await;
                    let (worker, inputs) = time_slice(move |pause| decode(worker, inputs, &conversions, pause)).await;
                    drop(idle.try_send(worker));
                    permit.map(|_| inputs)
                };
                let finish = |outcome: Result<Fetched, _>| {
                    let mut inputs = outcome.map_err(Fault::server)??;
                    inputs.push_back(Input::Reserved { _memory: counted });
                    Ok(inputs)
                };
                task::spawn("scan worker", work).abort_on_drop().map(finish).boxed()
            }
            (batch, _) => std::future::ready(batch).boxed(),
        };
        place.map(|place| place.send(pending)).ok_or_else(|| Fault::server("The query failed with an internal error"))
    }
}

/// Decodes records until `pause` is set, or their rows are too large. The scan decodes the others.
fn decode(
    mut worker: Worker,
    mut inputs: VecDeque<Input>,
    conversions: &Diagnostics,
    pause: &AtomicBool,
) -> (Worker, VecDeque<Input>) {
    let mut decoded = Decoded::default();
    let all = || {
        let chunks =
            inputs.iter().filter_map(|input| if let Input::Records(chunk, _) = input { Some(chunk) } else { None });
        let mut records = chunks.flat_map(|chunk| (0..).map_while(|index| chunk.record(index)));
        records.all(|record| !pause.load(Ordering::Relaxed) && worker.add(&record, &mut decoded))
    };
    // The scan reports a panic when it decodes the same record.
    drop(catch_unwind(AssertUnwindSafe(|| conversions.clone().sync_scope(all))));
    inputs.push_front(Input::Decoded(decoded));
    (worker, inputs)
}
