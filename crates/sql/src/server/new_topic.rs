//! The configuration of topics that statements create, as far as the cluster decides it.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{ConfigEntry, ConfigResource, ConfigSource};
use ottla_client::{Admin, Error};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time;
use ottla_streams::runtime::marker_compaction_warning;

use super::begin::is_latest;
use crate::ast::Statement;
use crate::planner::{Operation, QueryPlan, Settings, TopicDescription, Topics};
use crate::value::Value;

/// How far the timestamp of a record may lie in the future.
pub(super) const TIMESTAMP_LIMIT: &str = "message.timestamp.after.max.ms";
/// The value of [`TIMESTAMP_LIMIT`] with which a single row of a wrong clock does not stop a query.
pub(super) const NO_LIMIT: &str = "9223372036854775807";

const RETENTION: &str = "retention.ms";
/// Kafka's defaults for `delete.retention.ms` and `retention.ms`.
const DAY_MS: i64 = 86_400_000;
const WEEK_MS: i64 = 7 * DAY_MS;
/// How long a statement waits for a configuration that only a warning needs.
const CONFIG_TIMEOUT: Duration = Duration::from_secs(2);

/// Completes the configuration of a new topic.
pub(super) async fn complete(
    admin: &Admin,
    statement: &Statement,
    query: Option<&QueryPlan>,
    configs: &mut BTreeMap<String, String>,
) -> Result<(), Error> {
    configs.entry(TIMESTAMP_LIMIT.to_owned()).or_insert_with(|| NO_LIMIT.to_owned());
    inherit_retention(admin, statement, query, configs).await?;
    if let (Statement::CreateAs(_), Some(marker_ms)) = (statement, marker_retention_ms(configs)) {
        configs.insert("delete.retention.ms".to_owned(), marker_ms.to_string());
    }
    Ok(())
}

/// The `delete.retention.ms` with which compaction keeps the markers that protect old windows from retention, unless
/// the default suffices.
fn marker_retention_ms(configs: &BTreeMap<String, String>) -> Option<i64> {
    let policy = configs.get("cleanup.policy")?;
    let retention_ms = configs.get(RETENTION).map_or(Some(WEEK_MS), |value| value.parse().ok())?;
    // Brokers add the value to the current time.
    (policy.contains("compact") && policy.contains("delete") && retention_ms > DAY_MS)
        .then_some(retention_ms.min(i64::MAX / 2))
}

/// The warning for a query that reads history into a topic whose configuration limits the protection from retention.
pub(super) async fn retention_warning(
    admin: &Admin,
    query: &QueryPlan,
    settings: &Settings,
    topics: &Topics,
) -> Option<Diagnostic> {
    let Operation::Sink { topic, .. } = &query.steps.operation else { return None };
    // Among new topics, only those of windows have both compaction and retention.
    let may_have_both = query.steps.window.is_some() || topics.contains_key(&topic.name);
    if !may_have_both || query.read_sources().iter().all(|source| is_latest(settings, source.kind)) {
        return None;
    }
    let resource = ConfigResource::Topic(topic.name.clone());
    let configs = time::timeout(CONFIG_TIMEOUT, admin.describe_configs(&resource)).await.ok()?.ok()?;
    marker_compaction_warning(&topic.name, &configs)
}

async fn inherit_retention(
    admin: &Admin,
    statement: &Statement,
    query: Option<&QueryPlan>,
    configs: &mut BTreeMap<String, String>,
) -> Result<(), Error> {
    let has_retention = configs.get("cleanup.policy").is_some_and(|policy| policy.contains("delete"));
    let (Statement::CreateAs(create), Some(source), true) = (statement, query.and_then(first_topic), has_retention)
    else {
        return Ok(());
    };
    if create.properties.contains_key("RETENTION_MS") {
        return Ok(());
    }
    match admin.describe_configs(&ConfigResource::Topic(source.clone())).await {
        Ok(found) => {
            let found = found.iter().find(|entry| entry.name == RETENTION);
            if let Some(retention) = found.and_then(|found| inherited(found, configs.get(RETENTION))) {
                configs.insert(RETENTION.to_owned(), retention);
            }
        }
        Err(error) if error.is_retriable() => return Err(error),
        Err(error) => {
            tracing::warn!(%error, topic = source, "the new topic will not inherit the retention of its source")
        }
    }
    Ok(())
}

/// The warning for a statement whose `PARTITIONS` differ from those of its existing topic.
pub(super) fn partitions_warning(statement: &Statement, topics: &Topics) -> Option<Diagnostic> {
    let Statement::CreateSource(create) = statement else { return None };
    let Some(Value::String(topic)) = create.properties.get("KAFKA_TOPIC") else { return None };
    let wanted = match create.properties.get("PARTITIONS") {
        Some(Value::Integer(wanted)) => Some(*wanted),
        Some(Value::String(text)) => text.trim().parse().ok(),
        _ => None,
    };
    let TopicDescription { partitions, .. } = topics.get(&**topic)?;
    let message = format!("PARTITIONS has no effect: the topic {topic} exists with a partition count of {partitions}");
    (wanted? != *partitions).then(|| Diagnostic::warning("property_ignored", "PARTITIONS", message))
}

/// The topic of the first source.
fn first_topic(query: &QueryPlan) -> Option<String> {
    let mut step = &*query.steps;
    while let Some(input) = step.inputs().first().copied() {
        step = input;
    }
    match &step.operation {
        Operation::Source(source) => Some(source.topic.name.clone()),
        _ => None,
    }
}

/// The retention that a new topic gets from its source: the longer one, if its windows have one, too. Without any, the
/// default of the brokers holds for both topics.
fn inherited(of_source: &ConfigEntry, of_windows: Option<&String>) -> Option<String> {
    let source_ms: i64 = of_source.value.as_ref()?.parse().ok()?;
    let Some(windows_ms) = of_windows else {
        return (of_source.source == ConfigSource::Topic).then(|| source_ms.to_string());
    };
    let is_longer = source_ms < 0 || windows_ms.parse::<i64>().is_ok_and(|windows_ms| source_ms > windows_ms);
    is_longer.then(|| source_ms.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longer_retention_of_source_and_windows_holds() {
        let entry = |value: &str, source| ConfigEntry {
            name: RETENTION.to_owned(),
            value: Some(value.to_owned()),
            source,
            is_read_only: false,
            is_sensitive: false,
        };
        let (own, default) = (entry("5", ConfigSource::Topic), entry("7", ConfigSource::Default));
        let windows = |ms: &str| ms.to_owned();
        assert_eq!(inherited(&own, None).as_deref(), Some("5"));
        assert_eq!(inherited(&default, None), None, "the new topic has the same default");
        assert_eq!(inherited(&default, Some(&windows("6"))).as_deref(), Some("7"));
        assert_eq!(inherited(&default, Some(&windows("8"))), None);
        assert_eq!(inherited(&entry("-1", ConfigSource::Topic), Some(&windows("8"))).as_deref(), Some("-1"));
    }
}
