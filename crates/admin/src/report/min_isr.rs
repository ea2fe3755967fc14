//! `min.insync.replicas`: with fewer in-sync replicas, a partition rejects writes with `acks=all`.

use std::collections::BTreeMap;

use ottla_client::admin::acl::Operation;
use ottla_client::{Admin, Error};
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};

use super::polling::{PATIENCE, within};
use crate::configs::{self, TOPICS_PER_REQUEST};

const KEYS: &[&str] = &["min.insync.replicas"];

/// The property by topic. A topic is missing if the user may not read it, or the time did not suffice.
pub(super) async fn of_topics(admin: &Admin, topics: &[String]) -> BTreeMap<String, usize> {
    let mut found = BTreeMap::new();
    // The callers report the missing topics.
    let _ = within(PATIENCE, "describing topics", read(admin, topics, &mut found)).await;
    found
}

/// Whether a partition has too few in-sync replicas. Brokers never require more than all replicas.
pub(super) fn is_below(min_isr: usize, in_sync: usize, replicas: usize) -> bool {
    in_sync < min_isr.min(replicas)
}

async fn read(admin: &Admin, topics: &[String], found: &mut BTreeMap<String, usize>) -> Result<(), Error> {
    for some in topics.chunks(TOPICS_PER_REQUEST) {
        let connection = admin.cluster().any_broker().await?;
        // Asking for the permissions first keeps repeated denials out of the audit log.
        let mut asked = Vec::new();
        for name in some {
            asked.push(MetadataRequestTopic { name: Some(name.as_str()), ..Default::default() });
        }
        let request = MetadataRequest {
            topics: Some(asked),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..Default::default()
        };
        let response = connection.send(&request).await?;
        let decoded = response.decode()?;
        let mut names: Vec<&str> = Vec::new();
        for topic in &decoded.topics {
            // A negative value means that the broker does not report the operations.
            let allowed = topic.topic_authorized_operations;
            if allowed < 0 || allowed & (1 << Operation::DescribeConfigs.code()) != 0 {
                names.extend(topic.name);
            }
        }
        if names.is_empty() {
            continue;
        }
        for topic in configs::describe(&connection, configs::TOPIC, &names, Some(KEYS)).await? {
            let property = topic.properties.unwrap_or_default().into_iter().find(|p| KEYS.contains(&p.name.as_str()));
            if let Some(value) = property.and_then(|p| p.value?.parse::<usize>().ok()) {
                found.insert(topic.name, value);
            }
        }
    }
    Ok(())
}
