//! The sender task of a producer: takes due batches from the accumulator, sends them to the leaders, and applies the
//! responses.
//!
//! Connections, responses, metadata and the producer id are futures in one set. After each event the sender looks at
//! the accumulator again. It queues requests in the order of draining, so batches of a partition arrive in their order.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_env::{random, time};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::produce_request::ProduceRequest;
use ottla_protocol::messages::produce_response::{PartitionProduceResponse, ProduceResponse};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::accumulator::{Accumulator, Drained, ProducerIdAndEpoch, Ready, Returned};
use super::answer::{Verdict, judge};
use super::batch::{Acknowledged, Batch, End};
use super::request::{find, init_producer_id, owned, start};
use super::transactions::Transactions;
use crate::backoff::Backoff;
use crate::cluster::{Broker, Cluster, ClusterView, Lane, Topics};
use crate::config::{Acks, ProducerConfig};
use crate::connection::{Address, Connection, Response};
use crate::error::{ConnectionError, Error};
use crate::metrics::ProducerMetrics;

/// How often an expired lease is checked while records wait for it.
const LEASE_CHECK_MS: i64 = 50;

/// Returns whether records may be sent now, or the error for records that must never be sent.
pub(crate) type Lease = Box<dyn Fn() -> Result<bool, Error> + Send + Sync>;

fn lease_expired() -> Error {
    let why = "heartbeats have failed, so the records were not sent within delivery.timeout.ms";
    Error::broker("the group", ErrorCode::CoordinatorNotAvailable.code(), Some(why))
}

/// The state that the producer's handles and its task share.
pub(super) struct Shared {
    pub(super) config: ProducerConfig,
    pub(super) cluster: Cluster,
    pub(super) accumulator: Mutex<Accumulator>,
    pub(super) wake: Notify,
    /// For a producer with a `transactional.id`.
    pub(super) transactions: Option<Transactions>,
    pub(super) lease: OnceLock<Lease>,
    /// The totals. [`super::Producer::metrics`] adds the records of failed batches, the memory and the network.
    pub(super) metrics: Mutex<ProducerMetrics>,
}

impl Shared {
    pub(super) fn check_lease(&self) -> Result<bool, Error> {
        self.lease.get().map_or(Ok(true), |lease| lease())
    }

    /// Fails the open transaction, if there is one.
    fn fail_transaction(&self, error: &Error) {
        if let Some(transactions) = &self.transactions {
            transactions.fail(error);
        }
    }
}

/// The outcome of a future of the task.
enum Event {
    Produced(i32, Vec<Drained>, Result<Option<Response<ProduceRequest<'static>>>, ConnectionError>),
    Connected(i32, Result<(), Error>),
    Refreshed(Result<(), Error>),
    ProducerId(Result<ProducerIdAndEpoch, Error>),
}

type Waiting = Pin<Box<dyn Future<Output = Event> + Send>>;

pub(super) struct Sender {
    shared: Arc<Shared>,
    waiting: FuturesUnordered<Waiting>,
    in_flight: BTreeMap<i32, usize>,
    connecting: BTreeSet<i32>,
    /// Brokers that throttle this client (KIP-219), and the end of the throttle time.
    throttled_until_ms: BTreeMap<i32, i64>,
    refreshing: bool,
    initializing: bool,
    refresh_backoff: Backoff,
    init_backoff: Backoff,
}

/// Runs until it is aborted.
pub(super) async fn run(shared: Arc<Shared>) {
    let backoff = shared.cluster.backoff();
    let mut sender = Sender {
        shared,
        waiting: FuturesUnordered::new(),
        in_flight: BTreeMap::new(),
        connecting: BTreeSet::new(),
        throttled_until_ms: BTreeMap::new(),
        refreshing: false,
        initializing: false,
        refresh_backoff: backoff.clone(),
        init_backoff: backoff,
    };
    loop {
        let next_ms = sender.send_what_is_due();
        sender.wait(next_ms).await;
    }
}

impl Sender {
    /// Sends all due batches. Returns the time of the next look without an event.
    fn send_what_is_due(&mut self) -> Option<i64> {
        let now_ms = time::monotonic_ms();
        let view = self.shared.cluster.view();
        let (expired, mut ready, needs_id) = {
            let mut accumulator = self.shared.accumulator.lock();
            let leader_of = |topic: &str, p| view.leader(topic, p).map(|(leader, _)| leader);
            let expired = accumulator.expire(now_ms, leader_of);
            let ready = accumulator.ready(now_ms, leader_of);
            (expired, ready, accumulator.needs_producer_id())
        };
        let lease = self.shared.check_lease();
        let cause = |timeout| if matches!(lease, Ok(true)) { timeout } else { lease_expired() };
        // A transaction must not commit without these records, so it fails before flush returns.
        for (completion, error) in expired.in_flight {
            self.shared.fail_transaction(&error);
            completion.complete(End::Outcome(Err(cause(error))));
        }
        for (batch, error) in expired.waiting {
            self.shared.fail_transaction(&error);
            batch.complete(Err(cause(error)));
        }
        self.fail_waiting();
        self.refresh_if_needed(&ready);
        match lease {
            Ok(true) => {}
            Ok(false) => {
                ready.look_again_at((!ready.brokers.is_empty()).then_some(now_ms + LEASE_CHECK_MS));
                return ready.next_ms;
            }
            Err(error) => {
                self.shared.accumulator.lock().fail_waiting(&error);
                return ready.next_ms;
            }
        }
        // With acks=0 a broker reports an error only by closing the connection. The leader may have moved: wait for
        // metadata.
        if self.shared.config.acks == Acks::None && self.shared.cluster.lost_since_refresh() {
            return ready.next_ms;
        }
        if needs_id {
            if !ready.brokers.is_empty() && self.shared.transactions.is_none() {
                self.initialize();
            }
            return ready.next_ms;
        }
        for broker in std::mem::take(&mut ready.brokers) {
            let until_ms = self.throttled_until_ms.get(&broker).copied().unwrap_or(0);
            if until_ms > now_ms {
                ready.look_again_at(Some(until_ms));
                continue;
            }
            self.send_to(broker, now_ms, &view);
        }
        let gap = self.shared.accumulator.lock().take_gap();
        if let Some(tp) = gap {
            self.shared.fail_transaction(&Error::broker(
                tp.to_string(),
                ErrorCode::OutOfOrderSequenceNumber.code(),
                Some("records of the transaction are missing"),
            ));
            self.fail_waiting();
        }
        ready.next_ms
    }

    /// Fails the records of a transaction that can only be aborted.
    fn fail_waiting(&self) {
        if let Some(error) = self.shared.transactions.as_ref().and_then(Transactions::failure) {
            self.shared.accumulator.lock().fail_waiting(&error);
        }
    }

    fn send_to(&mut self, broker: i32, now_ms: i64, view: &ClusterView) {
        let Some(connection) = self.shared.cluster.ready(Lane::General, broker) else {
            self.connect(broker);
            return;
        };
        let max_bytes = self.shared.config.max_request_size;
        while self.in_flight.get(&broker).copied().unwrap_or(0) < self.shared.config.max_in_flight {
            let leads = |topic: &str, p: i32| view.leader(topic, p).is_some_and(|(leader, _)| leader == broker);
            let drained = self.shared.accumulator.lock().drain(now_ms, max_bytes, leads);
            if drained.is_empty() {
                return;
            }
            self.produce(broker, &connection, drained, view);
        }
    }

    /// Queues one request on the connection.
    fn produce(&mut self, broker: i32, connection: &Connection, mut drained: Vec<Drained>, view: &ClusterView) {
        *self.in_flight.entry(broker).or_default() += 1;
        for d in &mut drained {
            d.batch.encode();
            d.topic_id = view.topic(&d.topic).map(|t| t.id).unwrap_or_default();
        }
        let started = start(connection, &self.shared.config, self.shared.transactions.as_ref(), &drained);
        if started.is_ok() {
            self.count_sent(&drained);
        }
        self.waiting.push(Box::pin(async move {
            let outcome = match started {
                Ok(started) => started.await,
                Err(e) => Err(e),
            };
            Event::Produced(broker, drained, outcome)
        }));
    }

    fn count_sent(&self, drained: &[Drained]) {
        let now_ms = time::monotonic_ms();
        let mut metrics = self.shared.metrics.lock();
        for Drained { batch, .. } in drained {
            metrics.batch_total += 1;
            metrics.record_send_total += batch.records as u64;
            metrics.byte_total += batch.len_bytes() as u64;
            metrics.record_queue_time.record(Duration::from_millis((now_ms - batch.created_ms).max(0) as u64));
        }
    }

    fn connect(&mut self, broker: i32) {
        if self.connecting.insert(broker) {
            let cluster = self.shared.cluster.clone();
            self.waiting.push(Box::pin(async move {
                let outcome = cluster.broker(Lane::General, broker).await.map(drop);
                if outcome.is_err() {
                    // A leader without a known address fails at once.
                    time::sleep(cluster.backoff().next(random::next_u64())).await;
                }
                Event::Connected(broker, outcome)
            }));
        }
    }

    fn refresh_if_needed(&mut self, ready: &Ready) {
        if self.refreshing || !(ready.leaderless || self.shared.cluster.needs_refresh()) {
            return;
        }
        self.refreshing = true;
        let cluster = self.shared.cluster.clone();
        let used = self.shared.accumulator.lock().take_used_topics();
        used.iter().for_each(|topic| cluster.use_topic(topic));
        let first = self.refresh_backoff.attempts() == 0;
        let wait = self.refresh_backoff.next(random::next_u64());
        self.waiting.push(Box::pin(async move {
            if !first {
                time::sleep(wait).await;
            }
            cluster.mark_stale();
            Event::Refreshed(cluster.refresh(Topics::Used, false).await.map(drop))
        }));
    }

    fn initialize(&mut self) {
        if self.initializing {
            return;
        }
        self.initializing = true;
        let cluster = self.shared.cluster.clone();
        let first = self.init_backoff.attempts() == 0;
        let wait = self.init_backoff.next(random::next_u64());
        self.waiting.push(Box::pin(async move {
            if !first {
                time::sleep(wait).await;
            }
            Event::ProducerId(init_producer_id(&cluster).await)
        }));
    }

    async fn wait(&mut self, next_ms: Option<i64>) {
        let wait = next_ms.map(|at| Duration::from_millis((at - time::monotonic_ms()).max(0) as u64));
        let event = tokio::select! {
            biased;
            Some(event) = self.waiting.next(), if !self.waiting.is_empty() => Some(event),
            () = self.shared.wake.notified() => None,
            () = time::sleep(wait.unwrap_or_default()), if wait.is_some() => None,
        };
        match event {
            Some(Event::Produced(broker, drained, outcome)) => self.produced(broker, drained, outcome),
            Some(Event::Connected(broker, outcome)) => {
                self.connecting.remove(&broker);
                if let Err(e) = &outcome {
                    tracing::debug!(broker, error = %e, "the producer cannot connect to a leader");
                }
                self.shared.accumulator.lock().failures.connected(broker, outcome);
            }
            Some(Event::Refreshed(outcome)) => {
                self.refreshing = false;
                match &outcome {
                    Ok(()) => tracing::trace!("the producer has new metadata"),
                    Err(e) => tracing::debug!(error = %e, "the producer cannot fetch metadata"),
                }
                self.shared.accumulator.lock().failures.refreshed(outcome);
            }
            Some(Event::ProducerId(outcome)) => self.initialized(outcome),
            None => {}
        }
    }

    fn initialized(&mut self, outcome: Result<ProducerIdAndEpoch, Error>) {
        self.initializing = false;
        self.shared.accumulator.lock().failures.initialized(outcome.as_ref().err().cloned());
        match outcome {
            Ok(producer) => {
                self.init_backoff.reset();
                self.shared.accumulator.lock().set_producer(producer);
            }
            Err(e) if e.is_retriable() => tracing::debug!(error = %e, "no producer ID yet"),
            // The next record asks for an id again: permission may be granted meanwhile.
            Err(e) => {
                tracing::warn!(error = %e, "InitProducerId failed: an idempotent producer cannot send");
                self.shared.accumulator.lock().fail_waiting(&e);
            }
        }
    }

    fn produced(
        &mut self,
        broker: i32,
        drained: Vec<Drained>,
        outcome: Result<Option<Response<ProduceRequest<'static>>>, ConnectionError>,
    ) {
        if let Some(n) = self.in_flight.get_mut(&broker) {
            *n = n.saturating_sub(1);
        }
        let decoded = match &outcome {
            Ok(Some(response)) => response.decode().map(Some),
            Ok(None) => Ok(None),
            Err(e) => Err(e.clone()),
        };
        match decoded {
            Ok(Some(response)) => self.answered(broker, drained, &response),
            // With acks=0 there is no response: the records are written to the socket.
            Ok(None) => {
                for d in drained {
                    self.settle(d, Verdict::Written(Acknowledged { base_offset: -1, log_append_time_ms: -1 }), false);
                }
            }
            Err(e) => {
                self.shared.cluster.mark_stale();
                for d in drained {
                    let error = Error::Connection(e.clone());
                    let verdict = if e.is_retriable() { Verdict::Retry(error) } else { Verdict::Lost(error) };
                    self.settle(d, verdict, false);
                }
            }
        }
    }

    fn answered(&mut self, broker: i32, drained: Vec<Drained>, response: &ProduceResponse<'_>) {
        self.shared.metrics.lock().produce_throttle_time.record_ms(response.throttle_time_ms);
        if response.throttle_time_ms > 0 {
            let until_ms = time::monotonic_ms() + i64::from(response.throttle_time_ms);
            self.throttled_until_ms.insert(broker, until_ms);
        }
        for d in drained {
            let (verdict, has_new_leader) = match find(response, &d) {
                Some(p) => {
                    let verdict = judge(owned(p), d.batch.records, || format!("{}-{}", d.topic, d.partition));
                    let has_new_leader = matches!(verdict, Verdict::Retry(_)) && self.apply_leader(response, &d, p);
                    (verdict, has_new_leader)
                }
                None => {
                    let what = format!("the response is missing {}-{}", d.topic, d.partition);
                    (Verdict::Retry(Error::IllegalState(what)), false)
                }
            };
            self.settle(d, verdict, has_new_leader);
        }
    }

    /// Applies the new leader that an error response names (KIP-951), else marks metadata as stale. Returns whether
    /// there is a new leader.
    fn apply_leader(&self, response: &ProduceResponse<'_>, d: &Drained, p: &PartitionProduceResponse<'_>) -> bool {
        let leader = &p.current_leader;
        let endpoint = response.node_endpoints.iter().find(|n| n.node_id == leader.leader_id).and_then(|n| {
            let address = Address { host: n.host.to_owned(), port: u16::try_from(n.port).ok()? };
            Some(Broker { id: n.node_id, address, rack: n.rack.map(str::to_owned) })
        });
        self.shared.cluster.apply_hint(&d.topic, d.partition, leader.leader_id, leader.leader_epoch, endpoint)
    }

    /// Completes a batch or sends it again; at once if `has_new_leader`.
    fn settle(&mut self, d: Drained, verdict: Verdict, has_new_leader: bool) {
        let may_retry = d.batch.attempts < self.shared.config.retries;
        match verdict {
            Verdict::Written(acknowledged) => {
                self.refresh_backoff.reset();
                let earlier = self.shared.accumulator.lock().written(&d.topic, d.partition, &d.batch);
                for batch in earlier {
                    batch.complete(Ok(Acknowledged { base_offset: -1, log_append_time_ms: -1 }));
                }
                d.batch.complete(Ok(acknowledged));
            }
            Verdict::Retry(e) if may_retry => self.retry(d, Returned::InDoubt, e, has_new_leader),
            Verdict::OutOfLine(e) if may_retry => self.retry(d, Returned::OutOfLine, e, false),
            Verdict::Split(e) => {
                let Drained { topic, partition, batch, .. } = d;
                let split = self.shared.accumulator.lock().split(&topic, partition, batch);
                match split {
                    Ok(()) => {
                        self.shared.metrics.lock().batch_split_total += 1;
                        tracing::debug!(topic = &*topic, partition, error = %e, "split a batch that the broker rejected")
                    }
                    Err(batch) => self.fail(&topic, partition, *batch, e),
                }
            }
            Verdict::Retry(e) | Verdict::OutOfLine(e) | Verdict::Lost(e) => {
                self.fail(&d.topic, d.partition, d.batch, e);
            }
        }
    }

    fn fail(&self, topic: &str, partition: i32, batch: Batch, error: Error) {
        self.shared.accumulator.lock().lost(topic, partition, &batch);
        self.shared.fail_transaction(&error);
        batch.complete(Err(error));
    }

    fn retry(&self, d: Drained, why: Returned, error: Error, at_once: bool) {
        let mut backoff = self.shared.cluster.backoff();
        let wait = (0..=d.batch.attempts.min(10)).map(|_| backoff.next(random::next_u64())).last();
        let wait_ms = if at_once { 0 } else { wait.unwrap_or_default().as_millis() as i64 };
        tracing::debug!(topic = &*d.topic, partition = d.partition, %error, ?why, "produce failed; retrying");
        self.shared.metrics.lock().record_retry_total += d.batch.records as u64;
        self.shared.accumulator.lock().retry(d, why, error, time::monotonic_ms() + wait_ms);
    }
}
