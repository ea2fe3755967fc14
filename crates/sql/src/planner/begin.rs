//! [`Begin`]: the ends of a query's sources at its creation, which are stored with its statement.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use serde::{Deserialize, Serialize};

use super::Settings;

/// The property with the ends, which is stored with the statement: `{"atMs": 1, "ends": {"orders": [12, 7]}}`.
pub(crate) const BEGIN: &str = "ksql.ottla.begin";

/// Where the source partitions of a query ended when its statement was answered, however long ago that was.
pub(crate) fn history(settings: &Settings) -> BTreeMap<TopicPartition, i64> {
    Begin::of(settings).into_iter().flat_map(Begin::offsets).collect()
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Begin {
    pub(crate) at_ms: i64,
    pub(crate) ends: BTreeMap<String, Vec<i64>>,
    /// The topics with offline partitions. Servers of 0.3.0 ignore them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) partial_ends: BTreeMap<String, Vec<Option<i64>>>,
    /// The IDs of the topics, which reveal that one was recreated. Statements of 0.4.0 and earlier have none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) topic_ids: BTreeMap<String, String>,
}

impl Begin {
    /// `partitions` has the topic and the end of each partition, in the order of their numbers.
    pub(crate) fn new<'a>(at_ms: i64, partitions: impl Iterator<Item = (&'a str, Option<i64>)>) -> Self {
        let mut partial_ends = BTreeMap::<String, Vec<Option<i64>>>::new();
        partitions.for_each(|(topic, end)| partial_ends.entry(topic.to_owned()).or_default().push(end));
        let complete = partial_ends.extract_if(.., |_, ends| ends.iter().all(Option::is_some));
        let ends = complete.map(|(topic, ends)| (topic, ends.into_iter().flatten().collect())).collect();
        Self { at_ms, ends, partial_ends, topic_ids: BTreeMap::new() }
    }

    pub(crate) fn of(settings: &Settings) -> Option<Self> {
        serde_json::from_str(settings.get(BEGIN)?).ok()
    }

    /// The known ends.
    pub(crate) fn offsets(self) -> impl Iterator<Item = (TopicPartition, i64)> {
        let complete = self.ends.into_iter().map(|(topic, ends)| (topic, Vec::from_iter(ends.into_iter().map(Some))));
        complete.chain(self.partial_ends).flat_map(|(topic, ends)| {
            (0..).zip(ends).filter_map(move |(number, end)| Some((TopicPartition::new(topic.as_str(), number), end?)))
        })
    }
}
