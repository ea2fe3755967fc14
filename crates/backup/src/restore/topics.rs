//! Creates the topics of a restore, recognizes those of an interrupted one, and suspends their retention.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_client::{Admin, ErrorCode};
use ottla_link::catalog::{self, Capacity, Note, Selection, Topic};
use ottla_link::target::{FENCED, OWNER};

use super::RestoreOptions;
use super::select::{OWNER_PREFIX, Scope};
use crate::point::Point;
use crate::{Repository, itemize};

const RETENTION_BYTES: &str = "retention.bytes";
const RETENTION: [&str; 2] = [RETENTION_BYTES, "retention.ms"];
const UNLIMITED: &str = "-1";
/// The properties that suspend compaction, with their defaults. Saved tombstones may have expired, so the cleaner would
/// remove them before a restored group has read them.
const COMPACTION_LAGS: [(&str, &str); 2] = [("max.compaction.lag.ms", FOREVER), ("min.compaction.lag.ms", "0")];
const FOREVER: &str = "9223372036854775807";
/// A controller rejects a request that writes more than 10,000 metadata records.
const RECORDS_PER_REQUEST: usize = 2000;

type Properties = BTreeMap<String, String>;

/// The cluster's ordinary topics, and the internal ones among `names`.
pub(super) async fn existing(admin: &Admin, names: impl Iterator<Item = &String>) -> Result<BTreeMap<String, Topic>> {
    let ordinary = Selection::default().compile()?;
    let topics = names.filter(|name| !ordinary.topic(name)).cloned().chain([".*".to_owned()]).collect();
    let filter = Selection { topics, ..Selection::default() }.compile()?;
    // A topic whose properties cannot be read is omitted. The attempt to create it then fails.
    let topics = catalog::read_topics(admin, &filter, &mut Vec::new()).await?;
    Ok(topics.into_iter().map(|topic| (topic.name.clone(), topic)).collect())
}

pub(super) fn owner(topic: &Topic) -> Option<&String> {
    topic.configs.get(OWNER)
}

/// The restore point from which an unfinished restore fills a topic.
pub(crate) fn restore_point(topic: &Topic) -> Option<u64> {
    owner(topic)?.strip_prefix(OWNER_PREFIX)?.split_once(':')?.0.parse().ok()
}

/// The restore point of an interrupted run with these options. The backup may have newer ones by now.
pub(super) async fn interrupted_point(
    repository: &Repository,
    admin: &Admin,
    options: &RestoreOptions,
) -> Result<Option<u64>> {
    let existing = existing(admin, options.topics.iter().map(|(_, name)| name)).await?;
    let owners: BTreeMap<_, _> = existing.values().filter_map(|topic| owner(topic).zip(restore_point(topic))).collect();
    for (owner, number) in owners {
        if let Ok(point) = crate::Damage::catch(Point::read(repository, number).await)?
            && Scope::new(point, options, &mut Vec::new()).is_ok_and(|scope| scope.owner() == *owner)
        {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

/// Rejects topics that this restore has not created. Returns whether it has begun to finish them: it fences topics only
/// after everything was written, and makes none writable before all are fenced.
pub(super) fn check_existing(existing: &BTreeMap<String, Topic>, own: &str, schemas_topic: &str) -> Result<bool> {
    let is_finishing = existing.values().any(|topic| topic.config(FENCED) == Some(own));
    // Deleting the schemas topic would lose the schemas that were registered after the backup.
    ensure!(
        is_finishing || existing.get(schemas_topic).is_none_or(|topic| owner(topic).is_some()),
        "a restore never overwrites a topic, and {schemas_topic} contains the registry's current schemas; \
         --topic {schemas_topic} without --no-schemas adds the saved schemas to it"
    );
    let conflict = |topic: &Topic| match (owner(topic), restore_point(topic)) {
        (Some(owner), _) if owner == own => None,
        (None, _) if is_finishing => None,
        (_, Some(point)) => Some(format!("{} (from another, unfinished restore of restore point {point})", topic.name)),
        (_, None) => Some(topic.name.clone()),
    };
    let conflicts: Vec<String> = existing.values().filter_map(conflict).collect();
    ensure!(
        conflicts.is_empty(),
        "a restore never overwrites a topic; use --topic NAME=NEW_NAME or --exclude, or delete these existing topics:{}",
        itemize(&conflicts)
    );
    Ok(is_finishing)
}

/// The saved retention limits that would delete restored records.
fn retention_limits(saved: &Topic, options: &RestoreOptions) -> Properties {
    let retention = RETENTION.into_iter().filter(|_| has_retention(saved)).map(|name| (name, UNLIMITED));
    let lags = COMPACTION_LAGS.into_iter().filter(|_| suspends_compaction(saved, options));
    let limits = retention
        .chain(lags)
        .map(|(name, default)| (name.to_owned(), saved.config(name).unwrap_or(default).to_owned()));
    limits.filter(|(name, value)| value != suspended_value(name) && !options.configs.contains_key(name)).collect()
}

fn suspended_value(property: &str) -> &'static str {
    if RETENTION.contains(&property) { UNLIMITED } else { FOREVER }
}

fn suspends_compaction(topic: &Topic, options: &RestoreOptions) -> bool {
    let is_compacted =
        options.configs.get("cleanup.policy").map_or(topic.is_compacted(), |policy| policy.contains("compact"));
    is_compacted && COMPACTION_LAGS.iter().all(|(name, _)| !options.configs.contains_key(*name))
}

fn has_retention(topic: &Topic) -> bool {
    topic.config("cleanup.policy").is_none_or(|policy| policy.contains("delete"))
}

/// The cluster into which topics are restored.
pub(super) struct Destination {
    capacity: Capacity,
    /// Whether the backup was taken from it.
    is_source: bool,
}

impl Destination {
    pub(super) async fn read(admin: &Admin, point: &Point) -> Result<Self> {
        let is_source = admin.describe_cluster().await?.cluster_id == point.cluster_id;
        Ok(Self { capacity: Capacity::read(admin).await?, is_source })
    }

    /// Whether the saved topic inherited this value from this cluster, and would inherit it again. The brokers of
    /// another cluster may have other defaults than the one that was asked.
    fn is_inherited(&self, saved: &Topic, name: &str, value: &str) -> bool {
        let before = saved.config(name).filter(|_| !saved.configs.contains_key(name));
        self.is_source && before == Some(value) && self.capacity.inherited(name) == Some(value)
    }
}

/// Returns the mirror topic for a saved topic, and the retention limits that it suspends.
pub(super) fn define(
    name: &str,
    saved: &Topic,
    owner: &str,
    destination: &Destination,
    options: &RestoreOptions,
    notes: &mut Vec<Note>,
) -> (NewTopic, Properties) {
    let mut topic = Topic { name: name.to_owned(), ..saved.clone() };
    topic
        .configs
        .extend(options.configs.get_key_value("cleanup.policy").map(|(key, value)| (key.clone(), value.clone())));
    let mut new = destination.capacity.fit(&topic, options.replication_factor, notes);
    let limits = retention_limits(&topic, options);
    if has_retention(&topic) {
        new.configs.extend(RETENTION.map(|name| (name.to_owned(), UNLIMITED.to_owned())));
    }
    // This value has no other effect than -1, but shows `ottla doctor` that the retention is only suspended. The limits
    // of tiered storage may depend on -1.
    if RETENTION.iter().any(|name| limits.contains_key(*name)) && topic.config("remote.storage.enable") != Some("true")
    {
        new.configs.insert(RETENTION_BYTES.to_owned(), FOREVER.to_owned());
    }
    if suspends_compaction(&topic, options) {
        new.configs.extend(COMPACTION_LAGS.map(|(name, _)| (name.to_owned(), FOREVER.to_owned())));
    }
    new.configs.retain(|name, value| !destination.is_inherited(saved, name, value));
    new.configs.extend(options.configs.clone());
    new.configs.insert(OWNER.to_owned(), owner.to_owned());
    (new, limits)
}

/// Applies the overridden properties to the topics of an earlier run, and suspends their retention accordingly.
pub(super) async fn reconfigure(
    admin: &Admin,
    topics: &[NewTopic],
    options: &RestoreOptions,
    validate_only: bool,
) -> Result<()> {
    let is_limit = |key: &str| RETENTION.contains(&key) || COMPACTION_LAGS.iter().any(|(lag, _)| *lag == key);
    for NewTopic { name, configs, .. } in topics {
        let wanted = configs.iter().filter(|(key, _)| options.configs.contains_key(*key) || is_limit(key));
        let changes: Vec<_> = wanted.map(|(key, value)| (key.clone(), ConfigChange::Set(value.clone()))).collect();
        let altered = admin.alter_configs(&ConfigResource::Topic(name.clone()), &changes, validate_only).await;
        altered.with_context(|| format!("cannot configure topic {name}"))?;
    }
    Ok(())
}

pub(super) async fn create(admin: &Admin, mut topics: &[NewTopic], validate_only: bool) -> Result<()> {
    while !topics.is_empty() {
        let mut records = 0;
        let fits = |topic: &&NewTopic| {
            records += 1 + topic.configs.len() + topic.partitions.unwrap_or(1).unsigned_abs() as usize;
            records <= RECORDS_PER_REQUEST
        };
        let (request, rest) = topics.split_at(topics.iter().take_while(fits).count().max(1));
        for (name, outcome) in admin.create_topics(request, validate_only).await? {
            let exists = outcome.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::TopicAlreadyExists));
            ensure!(!exists, "topic {name} already exists; a client or another restore may have just created it");
            outcome.with_context(|| format!("cannot create topic {name}"))?;
        }
        topics = rest;
    }
    Ok(())
}

/// Sets the saved retention limits on restored topics where they are still suspended. Returns the changes by topic.
///
/// # Errors
/// If the backup cannot be read, a restore is unfinished, or the cluster rejects a change.
pub async fn apply_retention(
    repository: &Repository,
    admin: &Admin,
    options: &RestoreOptions,
    dry_run: bool,
) -> Result<BTreeMap<String, Properties>> {
    let point = Point::read(repository, options.choice.resolve(repository).await?).await?;
    let scope = Scope::new(point, options, &mut Vec::new())?;
    let existing = existing(admin, scope.topics.keys()).await?;
    let mut changes = BTreeMap::new();
    for (name, saved) in &scope.topics {
        // A topic with the saved ID is the original, whose retention was changed deliberately.
        let Some(topic) = existing.get(name).filter(|topic| topic.id != saved.definition.id) else { continue };
        ensure!(owner(topic).is_none(), "topic {name} is still a mirror topic; finish its restore first");
        let mut limits = retention_limits(&saved.definition, options);
        limits
            .retain(|property, _| topic.configs.get(property).is_some_and(|value| value == suspended_value(property)));
        let bytes = saved.definition.config(RETENTION_BYTES).unwrap_or(UNLIMITED);
        if topic.config(RETENTION_BYTES) == Some(FOREVER)
            && bytes != FOREVER
            && !options.configs.contains_key(RETENTION_BYTES)
        {
            limits.insert(RETENTION_BYTES.to_owned(), bytes.to_owned());
        }
        changes.extend((!limits.is_empty()).then(|| (name.clone(), limits)));
    }
    let destination = Destination::read(admin, &scope.point).await?;
    for (name, limits) in changes.iter().filter(|_| !dry_run) {
        let change = |key: &str, value: &str| match scope.topics.get(name) {
            Some(saved) if destination.is_inherited(&saved.definition, key, value) => ConfigChange::Delete,
            _ => ConfigChange::Set(value.to_owned()),
        };
        let limits: Vec<_> = limits.iter().map(|(key, value)| (key.clone(), change(key, value))).collect();
        admin.alter_configs(&ConfigResource::Topic(name.clone()), &limits, false).await?;
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "restore:7:00000001";

    fn check(topics: &[&[(&str, &str)]]) -> Result<bool> {
        let topic = |(index, configs): (usize, &&[(&str, &str)])| {
            let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
            (index.to_string(), Topic { configs, ..Topic::default() })
        };
        check_existing(&topics.iter().enumerate().map(topic).collect(), OWN, "_schemas")
    }

    #[test]
    fn a_writable_topic_counts_as_restored_only_beside_a_fenced_one() {
        assert!(!check(&[&[(OWNER, OWN)]]).unwrap());
        assert!(check(&[&[(OWNER, OWN), (FENCED, OWN)], &[]]).unwrap());
        assert!(check(&[&[(OWNER, OWN)], &[]]).is_err());
        assert!(check(&[&[(OWNER, "link:a"), (FENCED, "link:a")]]).is_err());
        assert!(check(&[&[(OWNER, "restore:5:00000001")]]).unwrap_err().to_string().contains("restore point 5"));
    }
}
