//! Detects incomplete lists of groups and transactions. Each broker lists only what it coordinates, so no broker
//! reports an error for a coordinator that is offline, or that moves to a broker which was already asked.
//!
//! | The user may describe | Evidence | Result |
//! |---|---|---|
//! | the internal topic | the leaders of its partitions, before and after the list | an error |
//! | IDs that start with the first listed one | FindCoordinator for an ID in each partition, after the list | an error |
//! | neither | a fenced broker | a warning |

use std::sync::Arc;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;

use super::Admin;
use crate::cluster::TopicView;
use crate::coordinator::{FIRST_VERSION_WITH_KEYS, TRANSACTION};
use crate::error::Error;

/// How often a list is read while coordinators keep moving.
const ATTEMPTS: usize = 3;
/// IDs that differ only in these last characters have consecutive hash codes, so they cover up to 256 partitions.
const SUFFIXES: std::ops::RangeInclusive<char> = '\u{100}'..='\u{1ff}';

/// What the available coordinators have listed.
#[derive(Debug)]
#[doc(hidden)]
pub struct Listing<T> {
    pub items: Vec<T>,
    /// Why items may be missing.
    pub warning: Option<Error>,
}

impl<T> Listing<T> {
    /// Fails if a coordinator is known to be unavailable.
    pub fn check(&self) -> Result<(), Error> {
        let is_offline = |warning: &Error| warning.code() == Some(ErrorCode::CoordinatorNotAvailable);
        self.warning.clone().filter(is_offline).map_or(Ok(()), Err)
    }

    /// The items, unless a coordinator is known to be unavailable.
    pub fn checked(self) -> Result<Vec<T>, Error> {
        self.check().map(|()| self.items)
    }
}

/// A kind of coordinator.
#[derive(Debug, Clone, Copy)]
#[doc(hidden)]
pub struct Coordinators {
    /// The internal topic, whose partition leaders are the coordinators.
    pub topic: &'static str,
    /// What they list.
    of: &'static str,
    key_type: i8,
}

impl Coordinators {
    pub const GROUPS: Self = Self { topic: "__consumer_offsets", of: "groups", key_type: 0 };
    pub const TRANSACTIONS: Self = Self { topic: "__transaction_state", of: "transactions", key_type: TRANSACTION };

    /// Reads a list, and repeats that if a coordinator has moved meanwhile.
    pub(super) async fn list<T, F: Future<Output = Result<Vec<T>, Error>>>(
        self,
        admin: &Admin,
        read: impl Fn() -> F,
        id: fn(&T) -> &str,
    ) -> Result<Listing<T>, Error> {
        let topic = [self.topic.to_owned()];
        let (mut before, mut items) = (admin.describe_topics(&topic).await?, Vec::new());
        for _ in 0..ATTEMPTS {
            items = read().await?;
            let after = admin.describe_topics(&topic).await?;
            if leaders(&after) == leaders(&before) {
                let listed = items.first().map(|first| id(first).to_owned());
                return Ok(Listing { items, warning: self.unavailable(admin, &after, listed.as_deref()).await });
            }
            before = after;
        }
        let cause = format!("the leaders of {} keep changing", self.topic);
        Ok(Listing { items, warning: Some(self.warning(ErrorCode::CoordinatorNotAvailable, &cause)) })
    }

    /// The warning of a list that was just read. `described` is the internal topic, and `listed` any ID in the list.
    /// The error code is COORDINATOR_NOT_AVAILABLE only if that is certain.
    pub async fn unavailable(self, admin: &Admin, described: &[Arc<TopicView>], listed: Option<&str>) -> Option<Error> {
        let topic = self.topic;
        let is_offline = match described.iter().any(|topic| topic.error == ErrorCode::TopicAuthorizationFailed) {
            true => self.probe(admin, listed).await,
            false => Some(leaders(described).iter().any(|(leader, _)| *leader < 0)),
        };
        if let Some(is_offline) = is_offline {
            let cause = format!("a partition of {topic} has no leader");
            return is_offline.then(|| self.warning(ErrorCode::CoordinatorNotAvailable, &cause));
        }
        // Hosted services may refuse this request, and then the list is all that the user can get.
        let fenced = admin.describe_cluster().await.ok()?.brokers.into_iter().find(|broker| broker.is_fenced)?;
        let cause = format!("broker {} is offline, and this user lacks Describe on {topic}", fenced.id);
        Some(self.warning(ErrorCode::TopicAuthorizationFailed, &cause))
    }

    /// Whether FindCoordinator reports an offline coordinator; `None` if it cannot tell. It is sent only if an ID was
    /// listed, because it would create a missing internal topic.
    async fn probe(self, admin: &Admin, listed: Option<&str>) -> Option<bool> {
        let listed = listed?;
        let ids: Vec<String> = SUFFIXES.map(|suffix| format!("{listed}__ottla_unused{suffix}")).collect();
        let connection = admin.cluster.any_broker().await.ok()?;
        connection.version::<FindCoordinatorRequest<'_>>().ok().filter(|v| *v >= FIRST_VERSION_WITH_KEYS)?;
        // One ID first, so that a user without the permission causes only one denial in the broker's log.
        for ids in [&ids[..1], &ids] {
            let coordinator_keys = ids.iter().map(String::as_str).collect();
            let request = FindCoordinatorRequest { coordinator_keys, key_type: self.key_type, ..Default::default() };
            let response = connection.send(&request).await.ok()?;
            let found = response.decode().ok()?.coordinators;
            if found.iter().any(|found| found.error_code == ErrorCode::CoordinatorNotAvailable.code()) {
                return Some(true);
            }
            if found.len() != ids.len() || found.iter().any(|found| found.error_code != ErrorCode::None.code()) {
                return None;
            }
        }
        Some(false)
    }

    fn warning(self, code: ErrorCode, cause: &str) -> Error {
        Error::broker(format!("the list of {} may be incomplete", self.of), code.code(), Some(cause))
    }
}

/// The leader and its epoch for each partition.
fn leaders(described: &[Arc<TopicView>]) -> Vec<(i32, i32)> {
    described.iter().flat_map(|topic| &topic.partitions).map(|p| (p.leader, p.leader_epoch)).collect()
}
