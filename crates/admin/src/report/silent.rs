//! Brokers that do not respond. Only an active controller fences a broker and elects new leaders, so without one the
//! metadata keeps the leaders and the ISR of before.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error};
use ottla_protocol::messages::metadata_request::MetadataRequest;

use super::majority::quorum;
use super::polling::{BROKERS_AT_ONCE, PATIENCE, lacks_describe, learn_addresses, quick_connection, within};

/// Most brokers that a message names.
const MAX_NAMED: usize = 6;

/// Unfenced brokers that do not respond.
#[derive(Debug, Clone, Default)]
#[doc(hidden)]
pub struct SilentBrokers(pub(super) BTreeSet<i32>);

impl SilentBrokers {
    /// Sends a request to each broker, concurrently.
    pub(super) async fn probe(admin: &Admin, brokers: &[i32]) -> Self {
        learn_addresses(admin, brokers).await;
        let mut silent = BTreeSet::new();
        for some in brokers.chunks(BROKERS_AT_ONCE) {
            let mut requests = Vec::new();
            for broker in some {
                requests.push(within(PATIENCE, "probing a broker", ping(admin, *broker)));
            }
            let outcomes = join_all(requests).await;
            silent.extend(some.iter().zip(outcomes).filter(|(_, outcome)| outcome.is_err()).map(|(id, _)| *id));
        }
        Self(silent)
    }

    /// Probes the in-sync replicas of topics. Unless a controller is known to be active, it removes those that do not
    /// respond from the ISR and as leaders, and returns them.
    pub async fn remove_from(admin: &Admin, topics: &mut [Arc<TopicView>]) -> Self {
        let mut in_sync = BTreeSet::new();
        for topic in &*topics {
            for p in topic.partitions.iter().filter(|p| p.leader >= 0) {
                in_sync.extend(p.isr.iter().copied());
            }
        }
        let brokers: Vec<i32> = in_sync.into_iter().collect();
        let silent = Box::pin(Self::probe(admin, &brokers)).await;
        if silent.0.is_empty() || within(PATIENCE, "describing the quorum", is_led(admin)).await.unwrap_or(false) {
            return Self::default();
        }
        for topic in topics {
            silent.remove(Arc::make_mut(topic));
        }
        silent
    }

    fn remove(&self, topic: &mut TopicView) {
        for p in &mut topic.partitions {
            p.isr.retain(|id| !self.0.contains(id));
            if self.0.contains(&p.leader) {
                p.leader = -1;
            }
        }
    }

    /// Explains the states that [`Self::remove_from`] has changed.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let effect = "The metadata may be outdated, so replicas there are shown as offline or out of sync.";
        self.names().map(|names| format!("No response from {names}. {effect}"))
    }

    /// Formats the IDs, as in `brokers 2, 3`. Returns `None` if the set is empty.
    pub(super) fn names(&self) -> Option<String> {
        let ids = self.0.iter().take(MAX_NAMED).map(ToString::to_string).collect::<Vec<_>>().join(", ");
        match self.0.len() {
            0 => None,
            1 => Some(format!("broker {ids}")),
            all if all <= MAX_NAMED => Some(format!("brokers {ids}")),
            all => Some(format!("brokers {ids} and {} more", all - MAX_NAMED)),
        }
    }
}

async fn ping(admin: &Admin, broker: i32) -> Result<(), Error> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let connection = quick_connection(admin, broker).await?;
    connection.send(&request).await?;
    Ok(())
}

/// Whether the user may describe the quorum, and it has a leader.
async fn is_led(admin: &Admin) -> Result<bool, Error> {
    let connection = admin.cluster().any_broker().await?;
    Ok(!lacks_describe(&connection).await && quorum(admin).await?.is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_brokers_are_named() {
        let names = |count: i32| SilentBrokers((1..=count).collect()).names();
        assert_eq!((names(0), names(1).unwrap().as_str()), (None, "broker 1"));
        assert_eq!(names(6).unwrap(), "brokers 1, 2, 3, 4, 5, 6");
        assert_eq!(names(7).unwrap(), "brokers 1, 2, 3, 4, 5, 6 and 1 more");
    }
}
