//! [`Bounds`]: the offsets that the partitions of a topic have.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::TopicView;
use ottla_client::config::IsolationLevel;
use ottla_client::{Admin, ErrorCode, TopicPartition, Uuid};

use crate::error::Error;

/// The partitions of a topic.
pub(crate) async fn view(admin: &Admin, name: &str) -> Result<Arc<TopicView>, Error> {
    let found = admin.describe_topics(&[name.to_owned()]).await?;
    let refused = |code: ErrorCode| ottla_client::Error::broker(format!("topic {name}"), code.code(), None);
    let topic = found.into_iter().next().ok_or_else(|| refused(ErrorCode::UnknownTopicOrPartition))?;
    if topic.error.is_none() { Ok(topic) } else { Err(refused(topic.error).into()) }
}

/// The offsets that the partitions of a topic have. Those without a leader are missing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bounds {
    /// Log start offsets.
    pub(crate) starts: BTreeMap<i32, i64>,
    /// Last stable offsets.
    pub(crate) ends: BTreeMap<i32, i64>,
    /// Partitions without a leader. They may have further records.
    pub(crate) unread: Vec<i32>,
    pub(crate) topic_id: Uuid,
    /// Whether an open transaction keeps records from being read.
    pub(crate) has_open_transaction: bool,
}

impl Bounds {
    /// Asks the leaders of all partitions, or of one.
    pub(crate) async fn of(admin: &Admin, topic: &str, only: Option<i32>) -> Result<Self, Error> {
        let view = view(admin, topic).await?;
        let wanted = view.partitions.iter().filter(|p| only.is_none_or(|only| only == p.partition));
        let led: Vec<i32> = wanted.clone().filter(|p| p.leader >= 0).map(|p| p.partition).collect();
        let starts = offsets(admin, topic, &led, OffsetSpec::Earliest).await?;
        let written = offsets_with(admin, topic, &led, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
        let mut ends = offsets(admin, topic, &led, OffsetSpec::Latest).await?;
        let has_open_transaction = ends.iter().any(|(index, stable)| written.get(index) > Some(stable));
        ends.retain(|index, _| starts.contains_key(index));
        let unread = wanted.map(|p| p.partition).filter(|index| !ends.contains_key(index)).collect();
        match (ends.is_empty(), only) {
            (false, _) => Ok(Self { starts, ends, unread, topic_id: view.id, has_open_transaction }),
            (true, Some(only)) => Err(Error::invalid(format!("topic {topic} has no partition {only} with a leader"))),
            (true, None) => Err(Error::Unavailable(format!("no partition of topic {topic} has a leader"))),
        }
    }

    pub(crate) fn start(&self, index: i32) -> i64 {
        self.starts.get(&index).copied().unwrap_or_default()
    }

    pub(crate) fn end(&self, index: i32) -> i64 {
        self.ends.get(&index).copied().unwrap_or_default().max(self.start(index))
    }
}

/// Offsets of partitions. Those that have none are missing.
pub(crate) async fn offsets(
    admin: &Admin,
    topic: &str,
    partitions: &[i32],
    spec: OffsetSpec,
) -> Result<BTreeMap<i32, i64>, Error> {
    offsets_with(admin, topic, partitions, spec, IsolationLevel::ReadCommitted).await
}

async fn offsets_with(
    admin: &Admin,
    topic: &str,
    partitions: &[i32],
    spec: OffsetSpec,
    isolation: IsolationLevel,
) -> Result<BTreeMap<i32, i64>, Error> {
    let wanted = partitions.iter().map(|index| (TopicPartition::new(topic, *index), spec)).collect();
    let found = admin.list_offsets_with(&wanted, isolation).await?;
    Ok(found.into_iter().filter_map(|(tp, outcome)| Some((tp.partition, outcome.ok()?.offset))).collect())
}
