//! What a server does before it runs the query of a view that may be part of a replacement.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{ConfigResource, NewTopic};
use ottla_env::time::{self, Instant};
use ottla_journal::Journal;
use ottla_streams::BoxError;

use crate::server::metastore::{Metastore, PersistentQuery};
use crate::server::new_topic::TIMESTAMP_LIMIT;

/// The configuration that the staging topic shares with the topic of the view.
const SHARED_CONFIGS: [&str; 3] = ["max.message.bytes", "segment.bytes", TIMESTAMP_LIMIT];

/// Creates the staging topic of a query, unless the query has written rows to an earlier one.
pub(in crate::server) async fn create_staging_topic(admin: &Admin, query: &PersistentQuery) -> Result<(), BoxError> {
    let view = query.plan.materialized_view()?.ok_or("the query has no view")?;
    let (name, own) = (query.staging_topic(), view.topic.name.clone());
    let found = admin.describe_topics(&[name.clone(), own.clone()]).await?;
    let replicas =
        |name: &str| Some(found.iter().find(|topic| *topic.name == *name)?.partitions.first()?.replicas.len());
    if replicas(&name).is_some() {
        return Ok(());
    }
    if !admin.group_offsets(&query.application()).await?.is_empty() {
        return Err(format!("the topic {name} was deleted. Replace the view again").into());
    }
    let replication_factor = replicas(&own).and_then(|count| i16::try_from(count).ok());
    let entries = admin.describe_configs(&ConfigResource::Topic(own)).await?.into_iter();
    let shared = entries.filter(|entry| SHARED_CONFIGS.contains(&entry.name.as_str()));
    let mut configs = BTreeMap::from_iter(shared.filter_map(|entry| Some((entry.name, entry.value?))));
    configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
    let partitions = Some(view.definition.partitions);
    admin
        .create_topic_if_missing(
            NewTopic { name, partitions, replication_factor, configs, ..NewTopic::default() },
            false,
        )
        .await?;
    Ok(())
}

/// How long one attempt to read the command topic takes.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a query may start its tasks. It fails if it has been stopped, and waits while that is unknown: a server that
/// was cut off from the brokers must not write the rows of a replaced view.
pub(in crate::server) async fn check_current(
    journal: Journal<Metastore>,
    query: Arc<PersistentQuery>,
) -> Result<bool, String> {
    let deadline = Instant::now() + JOURNAL_TIMEOUT;
    let is_read = matches!(time::timeout(JOURNAL_TIMEOUT, journal.refresh()).await, Ok(Ok(())));
    let is_same = |now: &Arc<PersistentQuery>| !now.is_switching() && now.is_staged() == query.is_staged();
    if !journal.state().queries.get(&query.plan.id).is_some_and(is_same) {
        return Err("the view was replaced or dropped".to_owned());
    }
    if !is_read {
        tracing::warn!(query = query.plan.id, "a view waits for the command topic before it starts its tasks");
        time::sleep_until(deadline).await;
    }
    Ok(is_read)
}
