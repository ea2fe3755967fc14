//! Creates, expands and deletes topics.

use std::sync::Arc;

use ottla_client::admin::{CreatedTopic, NewTopic};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error};
use serde::Serialize;

use crate::{AdminError, report, units};

/// The result of creating a topic. Older brokers do not report every value.
#[derive(Debug, Default, Serialize)]
pub struct Creation {
    pub topic_id: Option<String>,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub created: bool,
}

impl Creation {
    pub fn new(topic: &CreatedTopic, dry_run: bool) -> Self {
        Self {
            topic_id: (!topic.id.is_zero()).then(|| topic.id.to_string()),
            partitions: (topic.partitions >= 0).then_some(topic.partitions),
            replication_factor: (topic.replication_factor >= 0).then_some(topic.replication_factor),
            created: !dry_run,
        }
    }
}

fn no_result() -> AdminError {
    AdminError::Response("the cluster returned no result for the topic".to_owned())
}

/// Creates a topic whose properties may have units, such as `7d`.
pub async fn create(admin: &Admin, mut topic: NewTopic, dry_run: bool) -> Result<Creation, AdminError> {
    topic.configs = topic.configs.into_iter().map(units::without_unit).collect();
    let created = admin.create_topics(std::slice::from_ref(&topic), dry_run).await?.remove(&topic.name);
    Ok(Creation::new(&created.ok_or_else(no_result)??, dry_run))
}

/// Increases the number of partitions to `total`.
pub async fn add_partitions(admin: &Admin, topic: &str, total: i32) -> Result<(), Error> {
    let outcome = admin.create_partitions(&[(topic.to_owned(), total)].into()).await?.remove(topic);
    outcome.ok_or_else(|| Error::omitted(&format!("topic {topic}")))?
}

/// Whether the brokers keep their own state in a topic.
pub fn is_internal(topic: &TopicView) -> bool {
    topic.is_internal || &*topic.name == ottla_metadata::topic_name::REMOTE_LOG_METADATA
}

/// Describes a topic that [`delete`] accepts.
pub async fn deletable(admin: &Admin, topic: &str) -> Result<Arc<TopicView>, AdminError> {
    let view = report::view(admin, topic).await?;
    if is_internal(&view) {
        let reason = "internal topics store the committed offsets of all groups, transaction state or the locations of remote segments, and can only be deleted with `ottla topic delete`";
        return Err(AdminError::Invalid(reason.to_owned()));
    }
    Ok(view)
}

/// Deletes a topic, unless it is internal.
pub async fn delete(admin: &Admin, topic: &str) -> Result<(), AdminError> {
    deletable(admin, topic).await?;
    Ok(admin.delete_topics(&[topic.to_owned()]).await?.remove(topic).ok_or_else(no_result)??)
}
