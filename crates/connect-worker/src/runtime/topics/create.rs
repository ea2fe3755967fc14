//! Creates the topics of a cluster of workers, and refuses one that would lose records.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{ConfigResource, Coordinators, NewTopic};
use ottla_client::{Admin, Error};
use ottla_protocol::mirror;

use crate::runtime::config::StorageTopic;
use crate::runtime::fault::Fault;

/// How often a worker logs that it is waiting for brokers.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub(super) fn definition(topic: &StorageTopic) -> NewTopic {
    NewTopic {
        name: topic.name.clone(),
        partitions: Some(topic.partitions),
        replication_factor: Some(topic.replication_factor).filter(|replicas| *replicas > 0),
        configs: BTreeMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]),
        ..NewTopic::default()
    }
}

/// Waits for the brokers of a new cluster. A worker or sink task could not join its group any earlier.
pub(crate) async fn await_brokers(admin: &Admin, topic: &NewTopic, group: &str) -> Result<(), Error> {
    loop {
        match admin.await_brokers(topic, Coordinators::GROUPS, group, LOG_INTERVAL).await {
            Err(error @ Error::Timeout { .. }) => {
                tracing::warn!(topic = topic.name, %error, "cannot create the topic yet; will retry");
            }
            outcome => return outcome,
        }
    }
}

/// Creates a topic if it is missing. Returns the number of its partitions.
pub(crate) async fn ensure(admin: &Admin, topic: &StorageTopic) -> Result<i32, Fault> {
    admin.create_topic_if_missing(definition(topic), true).await?;
    let view = admin.cluster().topic(&topic.name, false, admin.cluster().config().default_api_timeout).await?;
    let entries = match admin.describe_configs(&ConfigResource::Topic(topic.name.clone())).await {
        // Kafka's worker also skips the check.
        Err(error) if error.is_unsupported_or_denied() => {
            tracing::warn!(topic = topic.name, %error, "cannot verify cleanup.policy=compact; any other policy loses connector state");
            tracing::warn!(
                topic = topic.name,
                "cannot verify that this is not a mirror topic, whose connectors would run in both clusters; grant DescribeConfigs"
            );
            Vec::new()
        }
        entries => entries?,
    };
    let value = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
    // The copied connectors still run in the source cluster, and would write to external systems a second time.
    if let Some(owner) = value(mirror::OWNER).filter(|owner| !owner.is_empty()) {
        let cause = format!("Topic {} is a read-only mirror topic until {owner} is promoted or completes", topic.name);
        return Err(Fault::new(500, cause));
    }
    match value("cleanup.policy") {
        Some(policy) if policy.trim() != "compact" => {
            let name = &topic.name;
            let cause =
                format!("Topic {name} has cleanup.policy={policy}, which would delete records; set it to compact");
            Err(Fault::new(500, cause))
        }
        _ => Ok(i32::try_from(view.partitions.len()).unwrap_or(i32::MAX)),
    }
}
