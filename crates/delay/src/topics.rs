//! The topics that belong to a target, and the properties that they require.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::admin::{ConfigResource, ConfigSource, NewTopic};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, ErrorCode};
use ottla_protocol::delay::WAITING_SUFFIX;

use crate::error::Error;

/// The property of brokers and standalone servers that lists the targets to which they may deliver.
pub const TOPICS_PROPERTY: &str = "ottla.delay.topics";

const GROUP_PREFIX: &str = "ottla-delay-";
const MAX_NAME_LENGTH: usize = 249;
pub(crate) const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
const DURABILITY: [&str; 4] = ["min.insync.replicas", "flush.messages", "flush.ms", "unclean.leader.election.enable"];
/// Space in a dead letter for the headers with its origin and reason.
const DEAD_LETTER_OVERHEAD: i32 = 4096;

pub(crate) const TIMESTAMP_TYPE: &str = "message.timestamp.type";
pub(crate) const LOG_APPEND_TIME: &str = "LogAppendTime";
const DELETES: &str = "records may be deleted before they are due";
/// The properties of a waiting topic, each with the consequence of another value.
pub(crate) const REQUIRED: [(&str, &str, &str); 4] = [
    ("cleanup.policy", "delete", DELETES),
    ("retention.ms", "-1", DELETES),
    ("retention.bytes", "-1", DELETES),
    (TIMESTAMP_TYPE, LOG_APPEND_TIME, "delays depend on the clocks of producers"),
];

/// The resources of one target. All names derive from the target's name, so nothing that a client can write redirects
/// records, and no cycle can exist.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Names {
    /// The topic that receives due records.
    pub target: String,
    /// The topic that producers write to.
    pub waiting: String,
    /// The topic that receives invalid and rejected records.
    pub dead_letters: String,
    /// The group whose offsets store the checkpoints, and the prefix of the transactional IDs.
    pub group: String,
}

impl Names {
    /// Derives the names from the target.
    ///
    /// # Errors
    /// When the topic cannot be a target.
    pub fn of(target: &str) -> Result<Self, Error> {
        let waiting = format!("{target}{WAITING_SUFFIX}");
        let dead_letters = format!("{waiting}.dlq");
        let reason = if target.is_empty() || !target.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
            "it is not a valid topic name"
        } else if target.starts_with('_') {
            "names that start with an underscore are reserved for internal topics"
        } else if target.ends_with(WAITING_SUFFIX) {
            "it is the name of a waiting topic; specify the topic without .later"
        } else if dead_letters.len() > MAX_NAME_LENGTH {
            "the name is too long"
        } else {
            return Ok(Self {
                target: target.to_owned(),
                waiting,
                dead_letters,
                group: format!("{GROUP_PREFIX}{target}"),
            });
        };
        Err(Error::Invalid(format!("`{target}` cannot be the target of delayed records: {reason}")))
    }

    /// Derives the names from the waiting topic; `None` if the topic does not have such a name.
    #[must_use]
    pub fn of_waiting(topic: &str) -> Option<Self> {
        Self::of(topic.strip_suffix(WAITING_SUFFIX)?).ok()
    }

    /// Derives the names from the group; `None` if the group does not have such a name.
    #[must_use]
    pub fn of_group(group: &str) -> Option<Self> {
        Self::of(group.strip_prefix(GROUP_PREFIX)?).ok()
    }

    /// Parses a value of [`TOPICS_PROPERTY`].
    pub fn of_list(list: &str) -> impl Iterator<Item = Result<Self, Error>> {
        list.split(',').map(str::trim).filter(|target| !target.is_empty()).map(Self::of)
    }
}

/// The current metadata of a topic; `None` if it does not exist.
pub(crate) async fn find(admin: &Admin, name: &str) -> Result<Option<Arc<TopicView>>, Error> {
    let Some(topic) = admin.describe_topics(&[name.to_owned()]).await?.pop() else { return Ok(None) };
    match topic.error {
        ErrorCode::None => Ok(Some(topic)),
        ErrorCode::UnknownTopicOrPartition => Ok(None),
        code => Err(failure(name, code)),
    }
}

/// The current metadata of a topic that must exist.
pub(crate) async fn require(admin: &Admin, name: &str) -> Result<Arc<TopicView>, Error> {
    find(admin, name).await?.ok_or_else(|| failure(name, ErrorCode::UnknownTopicOrPartition))
}

fn failure(topic: &str, code: ErrorCode) -> Error {
    ottla_client::Error::broker(format!("topic {topic}"), code.code(), None).into()
}

/// Whether the brokers are configured to deliver to a target.
pub(crate) async fn is_listed(admin: &Admin, names: &Names) -> Result<bool, Error> {
    let entries = admin.describe_configs(&ConfigResource::Broker(None)).await?;
    let list = entries.into_iter().find(|entry| entry.name == TOPICS_PROPERTY).and_then(|entry| entry.value);
    Ok(Names::of_list(&list.unwrap_or_default()).flatten().any(|listed| listed == *names))
}

/// The effective properties of a topic.
pub(crate) async fn properties(admin: &Admin, name: &str) -> Result<BTreeMap<String, String>, Error> {
    let entries = admin.describe_configs(&ConfigResource::Topic(name.to_owned())).await?;
    Ok(entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect())
}

/// Describes the first property of a waiting topic that differs from [`REQUIRED`].
pub(crate) fn misconfiguration(names: &Names, properties: &BTreeMap<String, String>) -> Option<String> {
    REQUIRED.iter().find_map(|(name, required, consequence)| {
        let value = properties.get(*name).filter(|value| value != required)?;
        let Names { waiting, target, .. } = names;
        Some(format!("{waiting} has {name}={value}, so {consequence}: run `ottla delay create {target}`"))
    })
}

/// A new topic with the partitions, durability and size limit of another one.
pub(crate) async fn modeled_on(admin: &Admin, model: &TopicView, name: &str) -> Result<NewTopic, Error> {
    let mut entries = admin.describe_configs(&ConfigResource::Topic(model.name.to_string())).await?;
    entries.retain(|entry| {
        entry.name == MAX_MESSAGE_BYTES || entry.source == ConfigSource::Topic && DURABILITY.contains(&&*entry.name)
    });
    let mut configs: BTreeMap<_, _> =
        entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect();
    configs.insert("cleanup.policy".to_owned(), "delete".to_owned());
    // A partition has additional replicas during a reassignment.
    let replicas = model.partitions.iter().map(|partition| partition.replicas.len()).min();
    Ok(NewTopic {
        name: name.to_owned(),
        partitions: i32::try_from(model.partitions.len()).ok(),
        replication_factor: replicas.and_then(|replicas| i16::try_from(replicas).ok()),
        configs,
        ..NewTopic::default()
    })
}

/// Creates the dead-letter topic unless it exists.
pub(crate) async fn create_dead_letters(admin: &Admin, names: &Names, model: &TopicView) -> Result<(), Error> {
    let mut topic = NewTopic { partitions: Some(1), ..modeled_on(admin, model, &names.dead_letters).await? };
    if let Some(limit) = topic.configs.get_mut(MAX_MESSAGE_BYTES)
        && let Ok(bytes) = limit.parse::<i32>()
    {
        *limit = bytes.saturating_add(DEAD_LETTER_OVERHEAD).to_string();
    }
    Ok(admin.create_topic_if_missing(topic, false).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_waiting_topics_and_lists_are_not_targets() {
        for name in ["__consumer_offsets", "_schemas", "orders.later", "orders,payments", "", &"x".repeat(240)] {
            assert!(Names::of(name).is_err(), "{name}");
        }
        assert_eq!(Names::of_waiting("orders.later").unwrap().dead_letters, "orders.later.dlq");
        assert_eq!(Names::of_list(" a,, b").map(|names| names.unwrap().target).collect::<Vec<_>>(), ["a", "b"]);
    }
}
