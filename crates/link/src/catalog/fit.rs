//! Decides the replication factor and the properties of a topic's copy.

use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_client::{Admin, Error};
use ottla_metadata::config::{TopicConfigError, check_topic_configs, replication_defaults};

use super::topics::is_changed;
use super::{Note, Properties, Topic, config_changes};

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
const REMOTE_STORAGE: &str = "remote.storage.enable";
/// Kafka 4.0 has replaced this property by [`TIMESTAMP_LIMITS`].
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";
const TIMESTAMP_LIMITS: [&str; 2] = ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"];

const DELETE_RETENTION: &str = "delete.retention.ms";
/// Stands for Redpanda's -1. Kafka adds the current time to the value, so the highest one would overflow.
const UNLIMITED_MS: i64 = i64::MAX / 2;

/// The size and the defaults of a target cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Capacity {
    /// Includes fenced brokers, so that a topic does not get fewer replicas during an outage.
    pub(super) brokers: i16,
    pub(super) replication_factor: i16,
    pub(super) min_isr: i16,
    pub(super) has_unclean_elections: bool,
    pub(super) has_remote_storage: bool,
    /// The defaults of topic properties that differ from Kafka's.
    pub(super) defaults: Properties,
}

impl Capacity {
    /// Reads the brokers, and the properties of one of them.
    ///
    /// # Errors
    /// When the cluster is unavailable, or the client lacks DescribeConfigs on it.
    pub async fn read(target: &Admin) -> Result<Self, Error> {
        let cluster = target.describe_cluster().await?;
        let entries = target.describe_configs(&ConfigResource::Broker(Some(cluster.controller_id))).await?;
        let value = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
        let count = |name: &str| value(name)?.trim().parse::<i16>().ok().filter(|count| *count > 0);
        let defaults = ottla_metadata::config::topic::rows().filter_map(|row| {
            let default = row.synonyms.iter().find_map(|synonym| {
                let text = value(synonym.name)?.trim();
                Some(
                    text.parse::<i64>()
                        .map_or_else(|_| text.to_owned(), |n| n.saturating_mul(synonym.factor).to_string()),
                )
            })?;
            is_changed(row.name, &default).then(|| (row.name.to_owned(), default))
        });
        Ok(Self {
            defaults: defaults.collect(),
            brokers: cluster.brokers.len().try_into().unwrap_or(i16::MAX),
            replication_factor: count(replication_defaults::FACTOR)
                .or(count("default.replication.factor"))
                .unwrap_or(1),
            min_isr: count(MIN_ISR).unwrap_or(1),
            has_unclean_elections: is_true(value(UNCLEAN_ELECTION)),
            has_remote_storage: is_true(value("remote.log.storage.system.enable")),
        })
    }

    /// The value that a topic inherits if it does not set the property.
    #[doc(hidden)]
    #[must_use]
    pub fn inherited(&self, name: &str) -> Option<&str> {
        self.defaults.get(name).map(String::as_str).or_else(|| ottla_metadata::config::topic::row(name)?.default)
    }

    /// The copy of a topic. By default, it has as many replicas as the source, and at least the target's default:
    /// services that keep records in object storage report one replica.
    pub fn fit(&self, topic: &Topic, replication_factor: Option<i16>, notes: &mut Vec<Note>) -> NewTopic {
        let mut note = |text: String| notes.push(Note::skipped(&format!("topic {}", topic.name), text));
        let replicas =
            replication_factor.unwrap_or(topic.replication_factor.max(self.replication_factor).min(self.brokers));
        if replicas < topic.replication_factor {
            note(format!("the replication factor is {replicas} instead of {}", topic.replication_factor));
        }
        let mut configs = effective_properties(topic);
        configs.retain(|name, value| match self.obstacle(topic, name, value) {
            Some(reason) => {
                note(format!("{name}={value} is not copied: {reason}"));
                false
            }
            None => true,
        });
        let required = topic.number(MIN_ISR).unwrap_or(1);
        let wanted = if topic.configs.contains_key(MIN_ISR) { required } else { required.max(self.min_isr.into()) };
        let min_isr = wanted.min(replicas.into()).max(1);
        if min_isr < required {
            note(format!("{MIN_ISR} is {min_isr} instead of {required}, because of the replication factor"));
        }
        configs.insert(MIN_ISR.to_owned(), min_isr.to_string());
        // A value that is set on the topic would not follow the default when the cluster grows.
        if min_isr == i64::from(self.min_isr) && !topic.configs.contains_key(MIN_ISR) {
            configs.remove(MIN_ISR);
        }
        if self.has_unclean_elections {
            configs.entry(UNCLEAN_ELECTION.to_owned()).or_insert_with(|| "false".to_owned());
        }
        self.note_defaults(topic, &configs, notes);
        let (name, partitions) = (topic.name.clone(), Some(topic.partitions));
        NewTopic { name, partitions, replication_factor: Some(replicas), configs, ..NewTopic::default() }
    }

    /// Reports once each default of the target that applies where the source has Kafka's default.
    fn note_defaults(&self, topic: &Topic, configs: &Properties, notes: &mut Vec<Note>) {
        for (name, value) in &self.defaults {
            let is_decided = configs.contains_key(name) || topic.config(name).is_some();
            if is_decided || is_tiering(name) && !is_tiered(topic) {
                continue;
            }
            let note =
                Note::skipped("topic properties", format!("the target's default {name}={value} applies to the copies"));
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
    }

    /// Whether an inherited property would make the copy less durable than the target's own topics.
    fn is_less_durable(&self, topic: &Topic, name: &str) -> bool {
        let own = self.defaults.get(name).and_then(|own| own.parse::<i64>().ok());
        let flushes_later = name.starts_with("flush.") && own.is_some() && topic.number(name) > own;
        !topic.configs.contains_key(name) && (flushes_later || name == UNCLEAN_ELECTION)
    }

    /// The changes that bring the properties of a copy up to date.
    pub(super) fn changes(&self, topic: &Topic, copy: &Topic, notes: &mut Vec<Note>) -> Vec<(String, ConfigChange)> {
        let mut changes = config_changes(&copy.configs, &self.fit(topic, Some(copy.replication_factor), notes).configs);
        // Disabling remote storage would delete records, and the target's operator may have enabled it.
        let keeps_tiering = is_true(copy.config(REMOTE_STORAGE)) && !is_true(topic.config(REMOTE_STORAGE));
        changes.retain(|(name, _)| !(is_throttle(name) || keeps_tiering && is_tiering(name)));
        changes
    }

    /// Why a property cannot be copied.
    fn obstacle(&self, topic: &Topic, name: &str, value: &str) -> Option<String> {
        let reason = match check_topic_configs(&Properties::new(), &[(name.to_owned(), value.to_owned())].into()) {
            Err(TopicConfigError::Unknown { .. }) => "Ottla has no such property",
            Err(error) => return Some(error.to_string()),
            Ok(_) if is_throttle(name) => "it refers to brokers of the source",
            Ok(_) if is_tiering(name) && !self.has_remote_storage => {
                "the target has no tiered storage, and keeps all records on local disks"
            }
            Ok(_) if is_tiering(name) && topic.is_compacted() => "a compacted topic cannot use tiered storage",
            Ok(_) if self.is_less_durable(topic, name) => "this default of the source would reduce durability",
            Ok(_) if exceeds_retention(topic, name) => "it exceeds the retention of the topic",
            Ok(_) => return None,
        };
        Some(reason.to_owned())
    }
}

/// The own and inherited properties of a topic, under their current names.
fn effective_properties(topic: &Topic) -> Properties {
    let mut configs: Properties = topic.inherited.clone().into_iter().chain(topic.configs.clone()).collect();
    configs.retain(|name, _| !name.starts_with(ottla_protocol::mirror::PREFIX));
    configs.retain(|name, _| !is_tiering(name) || is_tiered(topic) || topic.configs.contains_key(name));
    if topic.number(DELETE_RETENTION).is_some_and(|ms| ms < 0) {
        configs.insert(DELETE_RETENTION.to_owned(), UNLIMITED_MS.to_string());
    }
    if let Some(difference) = configs.remove(TIMESTAMP_DIFFERENCE) {
        let unset = TIMESTAMP_LIMITS.into_iter().filter(|name| topic.number(name).is_none_or(|ms| ms == i64::MAX));
        configs.extend(unset.map(|name| (name.to_owned(), difference.clone())));
    }
    configs
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn is_throttle(name: &str) -> bool {
    name.ends_with(".replication.throttled.replicas")
}

fn is_tiering(name: &str) -> bool {
    name.starts_with("remote.") || name.starts_with("local.retention.")
}

fn is_tiered(topic: &Topic) -> bool {
    is_true(topic.config(REMOTE_STORAGE))
}

/// A topic can inherit a local retention that it could not set.
fn exceeds_retention(topic: &Topic, name: &str) -> bool {
    let total = name.strip_prefix("local.").and_then(|total| topic.number(total)).filter(|total| *total >= 0);
    total.zip(topic.number(name)).is_some_and(|(total, local)| local > total || local == -1)
}
