//! [`InternalTopics`]: the topics in which brokers and services keep their state. Statements can only read them.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::cluster::Lane;
use ottla_client::{Admin, Error};
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use parking_lot::Mutex;
use serde_json::Value as Json;

/// The prefixes of the topics of brokers, links, tiered storage, SQL servers and embedded services.
const PREFIXES: [&str; 3] = ["__", "_confluent", "_ottla-"];
/// The usual names of the topics of schema registries and Connect workers.
const NAMES: [&str; 5] = ["_schemas", "connect-configs", "connect-offsets", "connect-status", "connect-statuses"];
/// The transactional ID of a schema registry is this prefix and its topic.
const REGISTRY_PREFIX: &str = "schema-registry-";
/// The group with the checkpoints of delayed delivery is this prefix and the target topic.
const DELAY_PREFIX: &str = "ottla-delay-";
const WAITING_SUFFIX: &str = ".later";
/// The protocol type of the groups of Connect workers.
const CONNECT: &str = "connect";
/// How long a statement waits for the coordinators. Afterward, it relies on what they have told before.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How a service uses a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    /// Only the service may create, write or delete it.
    Internal,
    /// Producers write records to it for delayed delivery, and deleting it would lose those that are not due yet.
    Waiting,
}

type Found = BTreeMap<String, Usage>;

/// The topics in which brokers and services keep their state.
#[derive(Debug, Default)]
pub(super) struct InternalTopics {
    /// The topics with configured names.
    found: Mutex<Found>,
    asked_at: Mutex<Option<Instant>>,
}

impl InternalTopics {
    pub(super) fn usage(&self, topic: &str) -> Option<Usage> {
        let is_reserved = NAMES.contains(&topic) || PREFIXES.iter().any(|prefix| topic.starts_with(prefix));
        if is_reserved { Some(Usage::Internal) } else { self.found.lock().get(topic).copied() }
    }

    /// Looks for the topics with configured names, unless it has done so within `max_age`.
    pub(super) async fn refresh(&self, admin: &Admin, max_age: Duration) {
        if self.asked_at.lock().is_some_and(|at| at.elapsed() < max_age) {
            return;
        }
        let (mut of_registries, mut of_groups) = (Found::new(), Found::new());
        let both = async { tokio::join!(registries(admin, &mut of_registries), groups(admin, &mut of_groups)) };
        let is_complete = matches!(time::timeout(TIMEOUT, Box::pin(both)).await, Ok((Ok(()), Ok(()))));
        *self.asked_at.lock() = Some(Instant::now());
        let mut found = self.found.lock();
        if is_complete {
            found.clear();
        }
        found.extend(of_groups.into_iter().chain(of_registries));
    }
}

async fn registries(admin: &Admin, found: &mut Found) -> Result<(), Error> {
    let listing = admin.transaction_listing().await?;
    let topics = listing.items.iter().filter_map(|listed| listed.transactional_id.strip_prefix(REGISTRY_PREFIX));
    found.extend(topics.map(|topic| (topic.to_owned(), Usage::Internal)));
    listing.check()
}

/// Finds the topics of delayed delivery, and those that running Connect workers name in their assignments.
async fn groups(admin: &Admin, found: &mut Found) -> Result<(), Error> {
    let listing = admin.groups_by_broker().await?;
    let targets = listing.items.iter().filter_map(|(_, group)| group.id.strip_prefix(DELAY_PREFIX));
    found.extend(targets.map(|target| (format!("{target}{WAITING_SUFFIX}"), Usage::Waiting)));
    for (broker, group) in &listing.items {
        if group.protocol_type != CONNECT {
            continue;
        }
        let request = DescribeGroupsRequest { groups: vec![&group.id], ..Default::default() };
        let response = admin.cluster().broker(Lane::General, *broker).await?.send(&request).await?;
        for member in response.decode()?.groups.iter().flat_map(|group| &group.members) {
            // The workers of Apache Kafka have another format, which names no topics.
            let assignment: Json = serde_json::from_slice(member.member_assignment).unwrap_or_default();
            let topics = assignment["storage"]["topics"].as_array().into_iter().flatten().filter_map(Json::as_str);
            found.extend(topics.map(|topic| (topic.to_owned(), Usage::Internal)));
        }
    }
    listing.check()
}
