//! Reads the committed offsets and the lag of several groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::ListedGroup;
use ottla_client::lag::Sample;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time::{self, Instant};

use super::ends::{Ends, emptied};
use super::group::membership;
use super::lag::{GroupOffsets, Lags, MAX_BYTES};
use super::polling::PATIENCE;

/// Groups whose offsets are asked for at a time.
pub(super) const AT_ONCE: usize = 16;

/// What a reading may cost.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// The wait for each broker; `None` for the timeout of the client.
    timeout: Option<Duration>,
    /// The time after which no further groups are read.
    budget: Duration,
    /// Bytes that may be fetched to tell records from markers.
    max_bytes: usize,
}

impl Limits {
    /// For a command, which waits for brokers.
    pub(super) const COMMAND: Self = Self { timeout: None, budget: Duration::MAX, max_bytes: MAX_BYTES };
    /// For a list of groups, which must appear during an outage.
    pub(super) const LIST: Self = Self { timeout: Some(PATIENCE), budget: Duration::from_secs(8), ..Self::COMMAND };
    /// For pages that show groups beside something else.
    pub(super) const OVERVIEW: Self = Self { budget: Duration::from_secs(3), max_bytes: 2 << 20, ..Self::LIST };

    async fn apply<T>(self, request: impl Future<Output = Option<T>>) -> Option<T> {
        match self.timeout {
            Some(timeout) => time::timeout(timeout, request).await.ok().flatten(),
            None => request.await,
        }
    }
}

/// The offsets of a group.
#[derive(Debug, Default)]
pub(super) struct Reading {
    /// Partitions with a committed offset, by topic.
    pub(super) committed: BTreeMap<String, usize>,
    /// The partitions whose lag is known, in order.
    pub(super) samples: Vec<Sample>,
    /// `None` before the first commit, or if a partition is unavailable.
    pub(super) total_lag: Option<i64>,
    /// The topics of the members; `None` if the group cannot be described.
    pub(super) assigned: Option<BTreeSet<Arc<str>>>,
    /// The topics whose lag excludes a partition that may have records.
    pub(super) partial: BTreeSet<Arc<str>>,
    /// Whether the records of a partition could not be read, so that its lag is a difference of offsets.
    pub(super) is_upper_bound: bool,
}

impl Reading {
    /// `assigned` are the partitions of the members; `None` if they are not known.
    pub(super) fn new(
        offsets: &GroupOffsets,
        assigned: Option<&BTreeSet<TopicPartition>>,
        lags: &Lags<'_>,
        ends: &BTreeMap<TopicPartition, i64>,
        emptied: &BTreeSet<TopicPartition>,
    ) -> Self {
        let partitions = || offsets.offsets.keys();
        let is_missing = |tp: &&TopicPartition| {
            lags.of(offsets, tp).is_none() && ends.get(*tp) != Some(&0) && !emptied.contains(*tp)
        };
        let missing = partitions().chain(assigned.into_iter().flatten()).filter(is_missing);
        let mut reading = Self {
            committed: BTreeMap::new(),
            samples: lags.samples(offsets, time::wall_clock_ms()),
            total_lag: lags.total(offsets),
            assigned: assigned.map(|assigned| assigned.iter().map(|tp| Arc::clone(&tp.topic)).collect()),
            partial: missing.map(|tp| Arc::clone(&tp.topic)).collect(),
            is_upper_bound: partitions().any(|tp| lags.is_upper_bound(offsets, tp)),
        };
        partitions().for_each(|tp| *reading.committed.entry(tp.topic.to_string()).or_default() += 1);
        reading
    }

    /// Whether the lag excludes a partition that may have records.
    pub(super) fn is_partial(&self) -> bool {
        self.assigned.is_none() || !self.partial.is_empty()
    }
}

/// Groups whose offsets cannot be read within the limits are missing.
pub(super) async fn read(
    admin: &Admin,
    groups: &[ListedGroup],
    limits: Limits,
) -> Result<BTreeMap<String, Reading>, Error> {
    let (began, mut found) = (Instant::now(), Vec::new());
    for some in groups.chunks(AT_ONCE).take_while(|_| began.elapsed() < limits.budget) {
        let mut requests = Vec::new();
        for group in some {
            requests.push(Box::pin(async move {
                let offsets = async { GroupOffsets::of(admin, &group.id, is_share(group)).await.ok() };
                // A group that may be listed need not be readable.
                let offsets = limits.apply(offsets).await?;
                Some((group, offsets, limits.apply(assigned_partitions(admin, group)).await))
            }));
        }
        found.extend(join_all(requests).await.into_iter().flatten());
    }
    let mut all: BTreeSet<TopicPartition> = BTreeSet::new();
    for (_, committed, assigned) in &found {
        all.extend(committed.offsets.keys().chain(assigned.iter().flatten()).cloned());
    }
    let ends = Ends::read(admin, &all, limits.timeout).await?.offsets;
    let committed: Vec<&GroupOffsets> = found.iter().map(|(_, committed, _)| committed).collect();
    let lags = Lags::read_up_to(limits.max_bytes, admin, &committed, &ends).await;
    let mut uncommitted = Vec::new();
    for (_, committed, assigned) in &found {
        uncommitted.extend(assigned.iter().flatten().filter(|tp| !committed.offsets.contains_key(*tp)).cloned());
    }
    let (emptied, mut readings) = (emptied(admin, uncommitted, &ends).await, BTreeMap::new());
    for (group, committed, assigned) in &found {
        let mut reading = Reading::new(committed, assigned.as_ref(), &lags, &ends, &emptied);
        let commits = matches!(group.protocol_type.as_str(), "consumer" | "streams");
        reading.total_lag.take_if(|_| commits && committed.offsets.is_empty());
        readings.insert(group.id.clone(), reading);
    }
    Ok(readings)
}

/// The partitions that the members of a group read; `None` if the group cannot be described.
#[doc(hidden)]
pub async fn assigned_partitions(admin: &Admin, group: &ListedGroup) -> Option<BTreeSet<TopicPartition>> {
    // The members of other groups, such as Connect workers, have no partitions.
    let is_reader = matches!(group.protocol_type.as_str(), "consumer" | "streams" | "share" | "");
    if !is_reader || matches!(group.state.as_str(), "Empty" | "Dead") {
        return Some(BTreeSet::new());
    }
    let members = membership(admin, &group.id).await.ok()?.members;
    Some(members.into_iter().flat_map(|member| member.assigned).collect())
}

pub(super) fn is_share(group: &ListedGroup) -> bool {
    group.group_type.eq_ignore_ascii_case("share")
}
