//! The high watermarks of the partitions that groups read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time;

use super::polling::{PATIENCE, within};

type Wanted = BTreeMap<TopicPartition, OffsetSpec>;

/// The high watermarks of some partitions.
#[derive(Debug, Default)]
pub(super) struct Ends {
    /// Partitions whose leader does not report it are missing.
    pub(super) offsets: BTreeMap<TopicPartition, i64>,
    /// Partitions without a leader.
    pub(super) offline: BTreeSet<TopicPartition>,
}

impl Ends {
    /// Does not wait for offline partitions. With `patience`, waits only that long for the leaders of the others.
    pub(super) async fn read(
        admin: &Admin,
        partitions: &BTreeSet<TopicPartition>,
        patience: Option<Duration>,
    ) -> Result<Self, Error> {
        let mut ends = Self::default();
        if partitions.is_empty() {
            return Ok(ends);
        }
        let mut names: Vec<String> = partitions.iter().map(|tp| tp.topic.to_string()).collect();
        names.dedup();
        let topics = admin.cluster().describe(&names).await?;
        let topics: BTreeMap<_, _> = topics.iter().map(|topic| (&*topic.name, topic)).collect();
        let mut by_leader: BTreeMap<Option<i32>, Wanted> = BTreeMap::new();
        for tp in partitions {
            let leader = topics.get(&*tp.topic).and_then(|topic| topic.partition(tp.partition)).map(|p| p.leader);
            if leader.is_some_and(|id| id < 0) {
                ends.offline.insert(tp.clone());
            } else {
                // One refresh of the metadata then covers the topics of all leaders.
                admin.cluster().use_topic(&tp.topic);
                by_leader.entry(leader).or_default().insert(tp.clone(), OffsetSpec::Latest);
            }
        }
        let mut requests = Vec::new();
        for wanted in by_leader.into_values() {
            requests.push(of_leader(admin, wanted, patience));
        }
        for found in join_all(requests).await {
            ends.offsets.extend(found?);
        }
        Ok(ends)
    }
}

/// Those of the partitions whose records have all been deleted. A group without a commit in them has no lag there.
#[doc(hidden)]
pub async fn emptied(
    admin: &Admin,
    partitions: Vec<TopicPartition>,
    ends: &BTreeMap<TopicPartition, i64>,
) -> BTreeSet<TopicPartition> {
    let written = partitions.into_iter().filter(|tp| ends.get(tp) > Some(&0));
    let wanted: Wanted = written.map(|tp| (tp, OffsetSpec::Earliest)).collect();
    if wanted.is_empty() {
        return BTreeSet::new();
    }
    let starts = within(PATIENCE, "listing offsets", admin.list_offsets_once(&wanted)).await.unwrap_or_default();
    let starts = starts.into_iter().filter_map(|(tp, start)| Some((tp, start.ok()?.offset)));
    starts.filter(|(tp, start)| Some(start) >= ends.get(tp)).map(|(tp, _)| tp).collect()
}

async fn of_leader(
    admin: &Admin,
    mut wanted: Wanted,
    patience: Option<Duration>,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let Some(patience) = patience else {
        let found = admin.list_offsets(&wanted).await?;
        return Ok(found.into_iter().filter_map(|(tp, outcome)| Some((tp, outcome.ok()?.offset))).collect());
    };
    let mut offsets = BTreeMap::new();
    // A failure refreshes the metadata, so the second attempt finds a leader that has moved.
    for _ in 0..2 {
        let Ok(found) = time::timeout(patience, admin.list_offsets_once(&wanted)).await else { break };
        offsets.extend(found?.into_iter().filter_map(|(tp, outcome)| Some((tp, outcome.ok()?.offset))));
        wanted.retain(|tp, _| !offsets.contains_key(tp));
        if wanted.is_empty() {
            break;
        }
    }
    Ok(offsets)
}
