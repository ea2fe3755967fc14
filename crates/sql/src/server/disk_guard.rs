//! [`DiskGuard`]: measures the disks of the brokers, and applies the [`DiskRules`] to the queries of this server.
//!
//! The servers of a service see the same sizes, so they need not agree on anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::cluster::{Lane, TopicView};
use ottla_client::{Admin, Error};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::describe_log_dirs_request::{DescribableLogDirTopic, DescribeLogDirsRequest};
use ottla_streams::runtime::{Grant, Throttle};
use ottla_streams::store::StateFull;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::disk_rules::{Decision, DiskRules, Usage, Verdict};
use super::running::Running;

/// The time between two measurements while a query waits.
const TICK: Duration = Duration::from_secs(1);
/// The same while queries write less than their grants. Other producers fill the disks, too.
const INTERVAL: Duration = Duration::from_secs(5);
/// The same after a broker has refused to describe its log directories.
const REFUSED_INTERVAL: Duration = Duration::from_secs(600);
/// The shortest time between two measurements.
const PAUSE: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(3);
const SEGMENT_BYTES: &str = "segment.bytes";
/// The lowest `segment.bytes` that brokers accept.
const MIN_SEGMENT_BYTES: u64 = 1 << 20;

/// Keeps the queries of a server from filling the disks of the brokers.
#[derive(Debug)]
pub(super) struct DiskGuard {
    /// `ottla.sql.state.max.bytes`, if it is set.
    max_bytes: Option<u64>,
    wanted: Arc<Notify>,
}

/// What the guard knows about a started query.
#[derive(Debug)]
pub(super) struct QueryDisk {
    pub(super) throttle: Arc<Throttle>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    rules: DiskRules,
    /// Why the query waits.
    waiting: Option<String>,
    /// The bytes that the query had written before the last measurement.
    measured: u64,
    has_small_segments: bool,
}

impl QueryDisk {
    /// Why the query may not write.
    pub(super) fn waiting(&self) -> Option<String> {
        self.state.lock().waiting.clone()
    }
}

/// A query at the start of a measurement.
struct Writer {
    /// A strong reference would keep the stores of an ended query open.
    running: Weak<Running>,
    disk: Arc<QueryDisk>,
    written: u64,
    changelogs: Vec<String>,
    repartitions: Vec<String>,
    outputs: Vec<String>,
}

/// A log directory, with the sizes of its replicas by topic.
struct Directory {
    broker: i32,
    total: u64,
    free: u64,
    sizes: BTreeMap<String, Vec<u64>>,
}

impl DiskGuard {
    pub(super) fn new(max_bytes: Option<u64>) -> Self {
        Self { max_bytes, wanted: Arc::default() }
    }

    /// For a query that is about to start.
    pub(super) fn admit(&self) -> Arc<QueryDisk> {
        Arc::new(QueryDisk { throttle: Arc::new(Throttle::new(Arc::clone(&self.wanted))), state: Mutex::default() })
    }

    /// Never returns.
    pub(super) async fn watch(&self, queries: &Mutex<BTreeMap<String, Arc<Running>>>, admin: &Admin) {
        let (mut measured_at, mut refused_at) = (Instant::now(), None::<Instant>);
        loop {
            time::sleep(PAUSE).await;
            let _ = time::timeout(TICK, self.wanted.notified()).await;
            let is_old = measured_at.elapsed() >= INTERVAL;
            let is_due = |disk: &QueryDisk| {
                disk.throttle.wants_grant() || is_old && disk.throttle.written() > disk.state.lock().measured
            };
            let writers = {
                let queries = queries.lock();
                if !queries.values().filter_map(|running| running.writing_disk()).any(|disk| is_due(disk)) {
                    continue;
                }
                Vec::from_iter(queries.values().filter_map(Writer::of))
            };
            measured_at = Instant::now();
            if refused_at.is_none_or(|at| at.elapsed() >= REFUSED_INTERVAL) {
                let Err(error) = Box::pin(self.guard(&writers, admin)).await else { continue };
                tracing::warn!(%error, "queries can fill the disks of the brokers: grant the SQL server Describe on the cluster");
                refused_at = Some(Instant::now());
            }
            for writer in &writers {
                *writer.disk.state.lock() = State { measured: writer.written, ..State::default() };
                writer.disk.throttle.grant(writer.written, Grant::UNLIMITED);
            }
        }
    }

    /// Measures the disks, and renews all grants. Fails if a broker refuses the measurement.
    async fn guard(&self, writers: &[Writer], admin: &Admin) -> Result<(), Error> {
        let names = Vec::from_iter(BTreeSet::from_iter(writers.iter().flat_map(Writer::topics).cloned()));
        let topics = time::timeout(TIMEOUT, admin.describe_topics(&names)).await.ok().and_then(Result::ok);
        let (mut is_complete, mut directories) = (topics.is_some(), Vec::new());
        let topics = topics.unwrap_or_default();
        let mut requests = Vec::new();
        for (broker, replicas) in in_sync_replicas(&topics) {
            requests.push(time::timeout(TIMEOUT, describe(admin, broker, replicas)));
        }
        for outcome in join_all(requests).await {
            match outcome {
                Ok(Ok(described)) => directories.extend(described),
                Ok(Err(error)) if error.is_unsupported_or_denied() => return Err(error),
                Ok(Err(_)) | Err(_) => is_complete = false,
            }
        }
        for writer in writers {
            let disks = Vec::from_iter(directories.iter().filter_map(|directory| writer.usage(directory)));
            let mut state = writer.disk.state.lock();
            // The broker that made it wait may be the one that has not answered.
            if !is_complete && state.waiting.is_some() {
                continue;
            }
            let Decision { verdict, mut grant, segment_bytes } =
                state.rules.decide(&disks, self.max_bytes, writers.len() as u64, time::monotonic_ms());
            if !is_complete {
                grant.bytes = grant.bytes.min(Grant::FIRST.bytes);
            }
            writer.disk.throttle.grant(writer.written, grant);
            state.measured = writer.written;
            if let Some(bytes) = segment_bytes.filter(|_| !state.has_small_segments) {
                state.has_small_segments = true;
                let topics = [&writer.changelogs[..], &writer.repartitions].concat();
                drop(task::spawn("sql-segments", shrink_segments(admin.clone(), topics, bytes)));
            }
            let was_waiting = state.waiting.is_some();
            state.waiting = if let Verdict::Wait(cause) = &verdict { Some(cause.clone()) } else { None };
            drop(state);
            match (verdict, writer.running.upgrade()) {
                (Verdict::Wait(cause), Some(running)) if !was_waiting => {
                    tracing::warn!(query = running.query.plan.id, cause, "a query is waiting for disk space");
                }
                (Verdict::Stop(cause), Some(running)) => {
                    if let Ok(streams) = &running.streams {
                        streams.stop_with(ottla_streams::runtime::RuntimeError::StateFull(StateFull::Topics(cause)));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Writer {
    fn of(running: &Arc<Running>) -> Option<Self> {
        let disk = Arc::clone(running.writing_disk()?);
        Some(Self {
            running: Arc::downgrade(running),
            written: disk.throttle.written(),
            disk,
            changelogs: running.changelogs.clone(),
            repartitions: running.repartitions.clone().unwrap_or_default(),
            outputs: running.sinks().cloned().collect(),
        })
    }

    fn topics(&self) -> impl Iterator<Item = &String> {
        self.changelogs.iter().chain(&self.repartitions).chain(&self.outputs)
    }

    /// `None` if the query writes nothing to the directory.
    fn usage(&self, directory: &Directory) -> Option<Usage> {
        let sizes = |topics: &[String]| {
            Vec::from_iter(topics.iter().filter_map(|topic| directory.sizes.get(topic)).flatten().copied())
        };
        let (of_changelogs, of_repartitions) = (sizes(&self.changelogs), sizes(&self.repartitions));
        let changelogs: u64 = of_changelogs.iter().sum();
        self.topics().any(|topic| directory.sizes.contains_key(topic)).then(|| Usage {
            broker: directory.broker,
            total: directory.total,
            free: directory.free,
            internal: changelogs + of_repartitions.iter().sum::<u64>(),
            changelogs,
            partitions: (of_changelogs.len() + of_repartitions.len()) as u64,
        })
    }
}

/// The partitions by broker and topic. A broker that has left the ISR, as with a full disk, holds up no query.
fn in_sync_replicas(topics: &[Arc<TopicView>]) -> BTreeMap<i32, BTreeMap<&str, Vec<i32>>> {
    let mut brokers = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for topic in topics {
        for view in topic.partitions.iter().filter(|view| view.leader >= 0) {
            for broker in &view.isr {
                brokers.entry(*broker).or_default().entry(&*topic.name).or_default().push(view.partition);
            }
        }
    }
    brokers
}

async fn describe(admin: &Admin, broker: i32, replicas: BTreeMap<&str, Vec<i32>>) -> Result<Vec<Directory>, Error> {
    let mut topics = Vec::new();
    for (topic, partitions) in replicas {
        topics.push(DescribableLogDirTopic { topic, partitions, ..Default::default() });
    }
    let request = DescribeLogDirsRequest { topics: Some(topics), ..Default::default() };
    let response = admin.cluster().broker(Lane::General, broker).await?.send(&request).await?;
    let response = response.decode()?;
    if response.error_code != 0 {
        return Err(Error::broker(format!("the log directories of broker {broker}"), response.error_code, None));
    }
    // A broker reports -1 if it does not know the space of a directory.
    let space = |bytes: i64| u64::try_from(bytes).unwrap_or(u64::MAX);
    let mut directories = Vec::new();
    for found in response.results.iter().filter(|found| found.error_code == 0) {
        let sizes = found.topics.iter().map(|topic| {
            let sizes = topic.partitions.iter().map(|replica| u64::try_from(replica.partition_size).unwrap_or(0));
            (topic.name.to_owned(), sizes.collect())
        });
        let (total, free) = (space(found.total_bytes), space(found.usable_bytes));
        directories.push(Directory { broker, total, free, sizes: sizes.collect() });
    }
    Ok(directories)
}

/// Lowers `segment.bytes`, because brokers free space only in closed segments.
async fn shrink_segments(admin: Admin, topics: Vec<String>, bytes: u64) {
    for topic in topics {
        if let Err(error) = shrink_segments_of(&admin, &ConfigResource::Topic(topic.clone()), bytes).await {
            tracing::warn!(topic, %error, "cannot lower {SEGMENT_BYTES} of an internal topic, so its query may reach its limit early");
        }
    }
}

async fn shrink_segments_of(admin: &Admin, topic: &ConfigResource, bytes: u64) -> Result<(), Error> {
    let configs = admin.describe_configs(topic).await?;
    let number = |name: &str| configs.iter().find(|entry| entry.name == name)?.value.as_ref()?.parse::<u64>().ok();
    // A batch must fit in a segment.
    let bytes = bytes.max(MIN_SEGMENT_BYTES).max(number("max.message.bytes").unwrap_or(u64::MAX));
    if number(SEGMENT_BYTES).is_none_or(|current| current <= bytes) {
        return Ok(());
    }
    admin.alter_configs(topic, &[(SEGMENT_BYTES.to_owned(), ConfigChange::Set(bytes.to_string()))], false).await
}
