//! [`Topics`]: creates the topics of source connectors (`topic.creation.*`).

mod compaction;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_client::admin::{ConfigResource, NewTopic};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, ClientConfig, Cluster, ErrorCode, Uuid};
use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, JavaPatterns};
use ottla_env::time;
use ottla_pattern::Budget;
use parking_lot::Mutex;

use crate::runtime::context::Context;
use crate::runtime::definitions::CREATION_GROUPS;

const PREFIX: &str = "topic.creation.";
/// The group of topics that are in no other.
const DEFAULT: &str = "default";
/// Pause after brokers could not create a topic.
const PAUSE: Duration = Duration::from_secs(1);
/// How often the producer's cached metadata is checked for deleted and recreated topics.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Exists until the records of a poll are acknowledged.
#[derive(Debug)]
pub(super) struct InFlight;

/// A topic that the task has written to.
#[derive(Debug, Default)]
struct Known {
    id: Option<Uuid>,
    /// The last poll with a record for the topic.
    poll: Weak<InFlight>,
    /// Whether it has the changes of a table with a key.
    is_compacted: bool,
}

/// Topics whose names match, and the properties with which they are created.
#[derive(Debug)]
struct Group {
    include: JavaPatterns,
    exclude: JavaPatterns,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    configs: BTreeMap<String, String>,
}

/// Creates the topics of source connectors (`topic.creation.*`). Without `topic.creation.default.*`, it creates
/// only the topics of captured tables, and the brokers create the others, if they do.
#[derive(Debug)]
pub(super) struct Topics {
    known: Mutex<BTreeMap<String, Known>>,
    /// The metadata of the task's producer.
    cluster: Cluster,
    groups: Vec<Group>,
    /// Whether the worker creates the topics of captured tables.
    compacts: bool,
    client: ClientConfig,
}

fn invalid(name: &str, value: &str) -> DataError {
    DataError::new(format!("invalid value {value} for {name}"))
}

impl Group {
    fn new(connector: &Config, name: &str, budget: &mut Budget) -> Result<Self, DataError> {
        let mut properties = connector.below(&format!("{PREFIX}{name}.")).0;
        let mut patterns = |property: &str| {
            let text = properties.remove(property).unwrap_or_default();
            let patterns = text.split(',').map(str::trim).filter(|pattern| !pattern.is_empty());
            JavaPatterns::compile(&patterns.map(str::to_owned).collect::<Vec<_>>(), false, budget)
                .map_err(|cause| DataError::new(format!("{}: {cause}", invalid(property, &text))))
        };
        let (include, exclude) = (patterns("include")?, patterns("exclude")?);
        let mut number = |property: &str| {
            let parse = |text: String| text.trim().parse::<i32>().map_err(|_| invalid(property, &text));
            properties.remove(property).map(parse).transpose()
        };
        let partitions = number("partitions")?.filter(|count| *count > 0);
        let replication_factor = number("replication.factor")?.and_then(|count| i16::try_from(count).ok());
        let replication_factor = replication_factor.filter(|count| *count > 0);
        Ok(Self { include, exclude, partitions, replication_factor, configs: properties })
    }

    fn has(&self, topic: &str) -> Result<bool, DataError> {
        Ok(self.include.matches(topic)? && !self.exclude.matches(topic)?)
    }
}

impl Topics {
    /// `of_tables` is the producer's client if the connector captures tables. Without `topic.creation.*`, it creates
    /// their topics, because it has the cluster and the permissions with which the brokers would create them.
    pub(super) fn new(
        context: &Context,
        connector: &Config,
        of_tables: Option<ClientConfig>,
        cluster: Cluster,
    ) -> Result<Self, DataError> {
        let is_on = context.config.creates_topics && !connector.below(&format!("{PREFIX}{DEFAULT}.")).0.is_empty();
        let mut groups = Vec::new();
        if is_on {
            let mut budget = Budget::of_property();
            for name in connector.list(&CREATION_GROUPS)? {
                groups.push(Group::new(connector, &name, &mut budget)?);
            }
            let everything = JavaPatterns::parse(".*").map_err(DataError::new)?;
            groups.push(Group { include: everything, ..Group::new(connector, DEFAULT, &mut budget)? });
        }
        let admin = context.config.admin(connector).map_err(|error| DataError::new(error.to_string()))?;
        let compacts = of_tables.is_some() && context.config.creates_topics;
        let client = of_tables.filter(|_| !is_on).unwrap_or(admin);
        Ok(Self { known: Mutex::default(), cluster, groups, compacts, client })
    }

    /// Creates the topic of a record if it is new or was deleted, before the producer has the brokers create it with
    /// their defaults. Returns whether the task writes to it for the first time.
    pub(super) async fn prepare(
        &self,
        topic: &str,
        is_compacted: bool,
        poll: &Arc<InFlight>,
    ) -> Result<bool, DataError> {
        let is_compacted = is_compacted && self.compacts;
        let view = (is_compacted || !self.groups.is_empty()).then(|| self.cluster.view());
        let current = view.as_ref().and_then(|view| view.topic(topic));
        let update = |known: &mut Known| {
            known.id = known.id.or(current.map(|current| current.id).filter(|id| !id.is_zero()));
            known.is_compacted = is_compacted;
            if known.poll.as_ptr() != Arc::as_ptr(poll) {
                known.poll = Arc::downgrade(poll);
            }
        };
        let is_new = self.known.lock().get_mut(topic).map(update).is_none();
        if is_new {
            update(self.known.lock().entry(topic.to_owned()).or_default());
        }
        if is_new
            || (view.is_some() && current.is_none_or(|current| current.error == ErrorCode::UnknownTopicOrPartition))
        {
            self.create(topic).await?;
        }
        Ok(is_new)
    }

    /// Creates deleted topics for which the producer holds records, and checks the properties of recreated topics.
    pub(super) async fn watch(&self) -> Infallible {
        while self.compacts || !self.groups.is_empty() {
            time::sleep(WATCH_INTERVAL).await;
            let view = self.cluster.view();
            for topic in view.topics.values() {
                if let Err(error) = self.check(topic).await {
                    tracing::warn!(topic = %topic.name, %error, "cannot ensure that a deleted topic is recreated with topic.creation.*");
                }
            }
        }
        std::future::pending().await
    }

    async fn check(&self, topic: &TopicView) -> Result<(), DataError> {
        let (is_awaited, is_recreated) = self.known.lock().get_mut(&*topic.name).map_or((false, false), |known| {
            let is_recreated = !topic.id.is_zero() && known.id.replace(topic.id).is_some_and(|old| old != topic.id);
            (known.poll.strong_count() > 0, is_recreated)
        });
        if is_awaited && topic.error == ErrorCode::UnknownTopicOrPartition {
            return self.create(&topic.name).await;
        }
        if is_recreated {
            tracing::warn!(topic = %topic.name, "the topic was deleted and created again; its earlier records are gone");
        }
        if is_recreated && let Some(group) = self.group(&topic.name)? {
            let expected =
                differences(&self.client, group, topic).await.map_err(|error| DataError::new(error.to_string()))?;
            if !expected.is_empty() {
                tracing::warn!(
                    topic = %topic.name,
                    ?expected,
                    "the topic was recreated without the properties in topic.creation.*; alter the topic"
                );
            }
        }
        Ok(())
    }

    fn group(&self, topic: &str) -> Result<Option<&Group>, DataError> {
        self.groups.iter().find_map(|group| group.has(topic).map(|has| has.then_some(group)).transpose()).transpose()
    }

    /// Creates a topic if it is missing. Waits for brokers that cannot be reached.
    async fn create(&self, topic: &str) -> Result<(), DataError> {
        let group = self.group(topic)?;
        let is_compacted = self.known.lock().get(topic).is_some_and(|known| known.is_compacted);
        if group.is_none() && !is_compacted {
            return Ok(());
        }
        let new = NewTopic {
            name: topic.to_owned(),
            partitions: group.and_then(|group| group.partitions),
            replication_factor: group.and_then(|group| group.replication_factor),
            configs: group.map(|group| group.configs.clone()).unwrap_or_default(),
            ..NewTopic::default()
        };
        while let Err(error) = create(&self.client, new.clone(), is_compacted).await {
            // The producer reports whether the topic is usable.
            if group.is_none() && !error.is_retriable() {
                tracing::warn!(topic, %error, "cannot create the topic of a captured table with compaction");
                break;
            }
            if !error.is_retriable() {
                return Err(DataError::new(format!("cannot create topic {topic}: {error}")));
            }
            tracing::warn!(topic, %error, "failed to create the topic; will retry");
            time::sleep(PAUSE).await;
        }
        Ok(())
    }
}

async fn create(client: &ClientConfig, mut new: NewTopic, is_compacted: bool) -> Result<(), ottla_client::Error> {
    let admin = Admin::connect(client).await?;
    if is_compacted {
        let small = NewTopic { partitions: Some(1), replication_factor: Some(1), ..new.clone() };
        let validated = admin.create_topics(&[small], true).await?.into_values().flatten().next();
        let defaults = validated.map(|valid| valid.configs).unwrap_or_default();
        let added = compaction::properties(&new.configs, &defaults);
        new.configs.extend(added);
    }
    admin.create_topic_if_missing(new, true).await
}

/// The properties of a group that a topic does not have, as `name=value`.
async fn differences(
    client: &ClientConfig,
    group: &Group,
    topic: &TopicView,
) -> Result<Vec<String>, ottla_client::Error> {
    let resource = ConfigResource::Topic(topic.name.to_string());
    let entries = Admin::connect(client).await?.describe_configs(&resource).await?;
    let pair = |name: &str, value: &str| format!("{name}={}", value.replace(' ', ""));
    let mut expected: Vec<String> = group.configs.iter().map(|(name, value)| pair(name, value)).collect();
    expected.extend(group.partitions.map(|count| format!("partitions={count}")));
    expected.extend(group.replication_factor.map(|count| format!("replication.factor={count}")));
    let mut actual: Vec<String> =
        entries.iter().filter_map(|entry| Some(pair(&entry.name, entry.value.as_ref()?))).collect();
    actual.push(format!("partitions={}", topic.partitions.len()));
    actual.extend(topic.partitions.first().map(|first| format!("replication.factor={}", first.replicas.len())));
    expected.retain(|property| !actual.contains(property));
    Ok(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_gets_the_properties_of_its_group() {
        let config = [
            ("topic.creation.logs.include", "log\\..*, trace"),
            ("topic.creation.logs.exclude", ".*x"),
            ("topic.creation.logs.partitions", "3"),
            ("topic.creation.logs.replication.factor", "-1"),
            ("topic.creation.logs.cleanup.policy", "compact"),
        ];
        let config = Config(config.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        let group = Group::new(&config, "logs", &mut Budget::of_property()).unwrap();
        for (topic, is_in) in [("log.a", true), ("trace", true), ("traces", false), ("log.x", false)] {
            assert_eq!(group.has(topic).unwrap(), is_in, "{topic}");
        }
        assert_eq!((group.partitions, group.replication_factor), (Some(3), None));
        assert_eq!(group.configs, [("cleanup.policy".to_owned(), "compact".to_owned())].into());
    }
}
