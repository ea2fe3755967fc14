//! Explains a topic: where its partitions are, what it holds, what will be deleted, and what blocks consumers.

mod disks;
mod retention;
mod words;

use std::collections::BTreeMap;

use ottla_balance::mismatch::Mismatch;
use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::{PartitionView, TopicView};
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time;
use ottla_protocol::remote_log_status::RemoteLogStatus;
use serde::Serialize;

use crate::configs::{self, Property, TOPIC};
use crate::explain::delay;
use crate::transactions::{self, Open};

const HOUR_MS: i64 = 3_600_000;

/// What the cluster says about a topic.
#[derive(Debug, Default)]
struct Facts {
    name: String,
    partitions: Vec<Partition>,
    /// Brokers that run.
    active: Vec<i32>,
    properties: Vec<Property>,
    /// Retention properties that differ between the brokers with replicas.
    mismatches: Vec<Mismatch>,
    /// Brokers with replicas whose properties are unknown.
    not_compared: Vec<i32>,
    open: Vec<Open>,
    /// Why the open transactions are unknown.
    open_error: Option<Error>,
    now_ms: i64,
}

/// A partition.
#[derive(Debug, Default)]
struct Partition {
    number: i32,
    /// Broker id of the leader; -1 for a partition without a leader.
    leader: i32,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    /// Replicas that a reassignment copies.
    adding: Vec<i32>,
    offsets: Offsets,
    /// Bytes of its replicas by broker, without remote segments.
    sizes: BTreeMap<i32, u64>,
    /// The part in remote storage, if the topic uses it.
    remote: Option<RemoteLogStatus>,
}

/// Offsets of a partition, as far as its leader tells them.
#[derive(Debug, Default, Clone, Copy)]
struct Offsets {
    start: i64,
    end: i64,
    /// The end of an hour ago.
    hour_ago: i64,
    /// The first record that retention by time keeps.
    kept: i64,
    /// Timestamps of the oldest and the newest record.
    oldest_ms: Option<i64>,
    newest_ms: Option<i64>,
}

impl Facts {
    fn property(&self, name: &str) -> Option<&str> {
        self.properties.iter().find(|property| property.name == name)?.value.as_deref()
    }

    fn number(&self, name: &str) -> Option<i64> {
        self.property(name)?.parse().ok()
    }
}

#[derive(Debug, Serialize)]
pub struct Explained {
    topic: String,
    partitions: usize,
    /// Records between the first and the last offset of all partitions. Compaction and transactions leave gaps.
    records: i64,
    /// Bytes of the largest replica of each partition, with remote segments.
    bytes: u64,
    records_last_hour: i64,
    pub explanation: Vec<Paragraph>,
}

/// Sentences about one question.
#[derive(Debug, Serialize)]
pub struct Paragraph {
    pub about: &'static str,
    pub sentences: Vec<String>,
}

/// Explains a topic.
pub async fn of(admin: &Admin, topic: &str) -> Result<Explained, Error> {
    let facts = collect(admin, topic).await?;
    // Most topics have no waiting topic.
    let delay = ottla_delay::status::describe(admin, topic).await.ok();
    let delay = delay.map(|status| Paragraph { about: "Delayed delivery", sentences: delay::sentences(&status) });
    Ok(Explained {
        partitions: facts.partitions.len(),
        records: facts.partitions.iter().map(Partition::records).sum(),
        bytes: facts.partitions.iter().map(Partition::bytes).sum(),
        records_last_hour: facts.partitions.iter().map(Partition::last_hour).sum(),
        explanation: words::explain(&facts).into_iter().chain(delay).collect(),
        topic: facts.name,
    })
}

impl Partition {
    fn records(&self) -> i64 {
        (self.offsets.end - self.offsets.start).max(0)
    }

    fn last_hour(&self) -> i64 {
        (self.offsets.end - self.offsets.hour_ago.max(self.offsets.start)).max(0)
    }

    /// Bytes of the largest replica, without remote segments.
    fn local_bytes(&self) -> u64 {
        self.sizes.values().copied().max().unwrap_or_default()
    }

    fn bytes(&self) -> u64 {
        self.remote.as_ref().map_or_else(|| self.local_bytes(), |remote| remote.size_bytes)
    }

    /// Bytes of some of the records, by the average of all.
    fn bytes_of(&self, records: i64) -> u64 {
        let share = records as f64 / self.records().max(1) as f64;
        (self.bytes() as f64 * share) as u64
    }
}

async fn collect(admin: &Admin, name: &str) -> Result<Facts, Error> {
    let topic = crate::report::view(admin, name).await?;
    let properties = configs::of_resource(admin, None, TOPIC, name).await?;
    let mut facts = Facts { name: name.to_owned(), properties, now_ms: time::wall_clock_ms(), ..Facts::default() };
    let brokers = admin.describe_cluster().await?.brokers;
    facts.active = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    retention::compare(admin, topic.partitions.iter().flat_map(|p| p.replicas.clone()).collect(), &mut facts).await;
    let offsets = offsets(admin, &topic, facts.now_ms, facts.number("retention.ms")).await?;
    let reassigning = admin.list_partition_reassignments().await.unwrap_or_default();
    let partition = |p: &PartitionView| Partition {
        number: p.partition,
        leader: p.leader,
        replicas: p.replicas.clone(),
        in_sync: p.isr.clone(),
        adding: reassigning.get(&TopicPartition::new(name, p.partition)).map(|r| r.adding.clone()).unwrap_or_default(),
        offsets: offsets.get(&p.partition).copied().unwrap_or_default(),
        sizes: BTreeMap::new(),
        remote: None,
    };
    facts.partitions = topic.partitions.iter().map(partition).collect();
    disks::read(admin, &mut facts).await;
    // A client without permission to describe transactions still gets the rest.
    match transactions::find(admin, &[name.to_owned()]).await {
        Ok(search) => {
            facts.open = transactions::explain(admin, search.open).await;
            facts.open_error = search.not_checked.into_values().next();
        }
        Err(error) => facts.open_error = Some(error),
    }
    Ok(facts)
}

/// Offsets of the partitions that have a leader.
async fn offsets(
    admin: &Admin,
    topic: &TopicView,
    now_ms: i64,
    retention_ms: Option<i64>,
) -> Result<BTreeMap<i32, Offsets>, Error> {
    let led = || topic.partitions.iter().filter(|p| p.leader >= 0);
    let ask = async |spec| {
        let wanted = led().map(|p| (TopicPartition::new(&*topic.name, p.partition), spec)).collect();
        let found = admin.list_offsets(&wanted).await?;
        let known = found.into_iter().filter_map(|(tp, outcome)| Some((tp.partition, outcome.ok()?)));
        Ok::<BTreeMap<_, _>, Error>(known.collect())
    };
    let since = |ms: i64| OffsetSpec::Timestamp(now_ms - ms);
    let (starts, ends) = (ask(OffsetSpec::Earliest).await?, ask(OffsetSpec::Latest).await?);
    let (oldest, newest) = (ask(OffsetSpec::Timestamp(0)).await?, ask(OffsetSpec::MaxTimestamp).await?);
    let hour_ago = ask(since(HOUR_MS)).await?;
    let kept = match retention_ms.filter(|ms| *ms >= 0) {
        Some(ms) => ask(since(ms)).await?,
        None => starts.clone(),
    };
    let of_partition = |p: &PartitionView| {
        let (start, end) = (starts.get(&p.partition)?.offset, ends.get(&p.partition)?.offset);
        // Without a record of that time or later, all are older.
        let or_end = |found: &BTreeMap<i32, ottla_client::FoundOffset>| {
            found.get(&p.partition).map(|o| o.offset).filter(|offset| *offset >= 0).unwrap_or(end)
        };
        let time = |found: &BTreeMap<i32, ottla_client::FoundOffset>| {
            found.get(&p.partition).map(|o| o.timestamp_ms).filter(|ms| *ms >= 0 && end > start)
        };
        let offsets = Offsets {
            start,
            end,
            hour_ago: or_end(&hour_ago),
            kept: or_end(&kept),
            oldest_ms: time(&oldest),
            newest_ms: time(&newest),
        };
        Some((p.partition, offsets))
    };
    Ok(led().filter_map(of_partition).collect())
}
