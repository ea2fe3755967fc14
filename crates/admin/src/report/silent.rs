//! Brokers that do not respond. Only an active controller fences a broker and elects new leaders, so without one the
//! metadata keeps the leaders and the ISR of before.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error};

use super::incomplete::{self, IncompleteReplicas};
use super::majority::quorum;
use super::polling::{PATIENCE, lacks_describe, within};

/// Unfenced brokers that do not respond.
#[derive(Debug, Clone, Default)]
#[doc(hidden)]
pub struct SilentBrokers(pub(super) BTreeSet<i32>);

impl SilentBrokers {
    /// Probes the in-sync replicas of topics. Unless a controller is known to be active, it removes those that do not
    /// respond from the ISR and as leaders, and returns them. Also returns what the others have reported.
    pub async fn remove_from(admin: &Admin, topics: &mut [Arc<TopicView>]) -> (Self, IncompleteReplicas) {
        let incomplete = IncompleteReplicas::of_topics(admin, topics).await;
        let silent = Self(incomplete.silent.clone());
        if silent.0.is_empty() || within(PATIENCE, "describing the quorum", is_led(admin)).await.unwrap_or(false) {
            return (Self::default(), incomplete);
        }
        for topic in topics {
            silent.remove(Arc::make_mut(topic));
        }
        (silent, incomplete)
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
        incomplete::names(&self.0)
    }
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
