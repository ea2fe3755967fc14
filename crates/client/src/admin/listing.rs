//! Detects incomplete lists of groups and transactions. Each broker lists only what it coordinates, so no broker
//! reports an error for a coordinator that is offline, or that moves to a broker which was already asked.
//! The leaders of the internal topic's partitions, before and after the list, reveal both.
//! If the user may not describe that topic, FindCoordinator can still reveal an offline coordinator.

use std::sync::Arc;

use ottla_env::diagnostic::Diagnostics;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;

use super::Admin;
use crate::cluster::{TopicView, Topics};
use crate::coordinator::{FIRST_VERSION_WITH_KEYS, TRANSACTION};
use crate::error::Error;

/// How often a list is read while coordinators keep moving.
const ATTEMPTS: usize = 3;
/// IDs that differ only in these last characters have consecutive hash codes, so they cover up to 256 partitions.
const SUFFIXES: std::ops::RangeInclusive<char> = '\u{100}'..='\u{1ff}';

/// Whether every coordinator has contributed to a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum Completeness {
    Complete,
    /// A coordinator is offline, or keeps moving.
    Incomplete,
    /// The user cannot see the internal topic. An offline broker or replica may have been a coordinator.
    Unverified {
        has_outage: bool,
    },
}

/// What the available coordinators have listed.
#[derive(Debug)]
#[doc(hidden)]
pub struct Listing<T> {
    pub items: Vec<T>,
    pub completeness: Completeness,
    /// Why the list is not [`Completeness::Complete`].
    pub warning: Option<Error>,
}

impl<T> Listing<T> {
    /// Fails if the list is known to be incomplete. The caller must handle any other warning.
    pub fn check(&self) -> Result<(), Error> {
        self.warning.clone().filter(|_| self.completeness == Completeness::Incomplete).map_or(Ok(()), Err)
    }

    /// The items, unless the list is known to be incomplete.
    pub fn checked(self) -> Result<Vec<T>, Error> {
        self.check().map(|()| self.items)
    }

    /// As [`Self::checked`], and reports a list that could not be verified.
    pub fn reported(self, diagnostics: &Diagnostics) -> Result<Vec<T>, Error> {
        self.check()?;
        if let Some(warning) = &self.warning {
            diagnostics.report("list_incomplete", "", |first| first.with_message(warning.to_string()));
        }
        Ok(self.items)
    }

    /// The warning, unless the list is merely unverified and the cluster looks healthy.
    pub fn outage(&self) -> Option<&Error> {
        self.warning.as_ref().filter(|_| self.completeness != Completeness::Unverified { has_outage: false })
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
    operation: &'static str,
    key_type: i8,
}

impl Coordinators {
    pub const GROUPS: Self =
        Self { topic: "__consumer_offsets", of: "groups", operation: "listing groups", key_type: 0 };
    pub const TRANSACTIONS: Self = Self {
        topic: "__transaction_state",
        of: "transactions",
        operation: "listing transactions",
        key_type: TRANSACTION,
    };

    /// Whether the user lacks Describe on the internal topic, whose leaders show which coordinators are offline.
    pub async fn are_hidden(self, admin: &Admin) -> Result<bool, Error> {
        let described = admin.describe_topics(&[self.topic.to_owned()]).await?;
        Ok(described.iter().any(|topic| topic.error == ErrorCode::TopicAuthorizationFailed))
    }

    /// Reads the list of each available broker. Returns the brokers, and their items in order.
    pub(super) async fn ask<T: Ord, F: Future<Output = Result<Vec<T>, Error>>>(
        self,
        admin: &Admin,
        read: &impl Fn(i32) -> F,
    ) -> Result<(Vec<i32>, Vec<T>), Error> {
        // Each attempt asks the current brokers, because one that has crashed is fenced after a while.
        admin
            .retrying(self.operation, || async {
                let brokers: Vec<i32> =
                    admin.cluster.refresh(Topics::Used, false).await?.brokers.keys().copied().collect();
                let mut items = Vec::new();
                for broker in &brokers {
                    items.extend(read(*broker).await?);
                }
                items.sort();
                items.dedup();
                Ok((brokers, items))
            })
            .await
    }

    /// Reads a list, and repeats that if a coordinator has moved meanwhile.
    pub(super) async fn list<T: Ord, F: Future<Output = Result<Vec<T>, Error>>>(
        self,
        admin: &Admin,
        read: impl Fn(i32) -> F,
        id: fn(&T) -> &str,
    ) -> Result<Listing<T>, Error> {
        let topic = [self.topic.to_owned()];
        let (mut before, mut items) = (admin.describe_topics(&topic).await?, Vec::new());
        for _ in 0..ATTEMPTS {
            let asked;
            (asked, items) = self.ask(admin, &read).await?;
            let after = admin.describe_topics(&topic).await?;
            let current = leaders(&after);
            if current == leaders(&before) && current.iter().all(|(leader, _)| *leader < 0 || asked.contains(leader)) {
                let first = items.first().map(|first| id(first).to_owned());
                return Ok(self.verify(admin, &after, items, first.as_deref()).await);
            }
            before = after;
        }
        Ok(self.incomplete(items, &format!("the leaders of {} keep changing", self.topic)))
    }

    /// Classifies a list during which the leaders of the `described` internal topic did not change.
    async fn verify<T>(
        self,
        admin: &Admin,
        described: &[Arc<TopicView>],
        items: Vec<T>,
        first: Option<&str>,
    ) -> Listing<T> {
        let (topic, leaders) = (self.topic, leaders(described));
        let code = described.first().map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
        let is_offline = match code {
            _ if !leaders.is_empty() => Some(leaders.iter().any(|(leader, _)| *leader < 0)),
            // The topic is created for the first group or transaction.
            ErrorCode::UnknownTopicOrPartition if first.is_none() => Some(false),
            ErrorCode::TopicAuthorizationFailed => self.probe(admin, first).await,
            _ => None,
        };
        match is_offline {
            Some(true) => return self.incomplete(items, &format!("a partition of {topic} has no leader")),
            Some(false) => return Listing { items, completeness: Completeness::Complete, warning: None },
            None => {}
        }
        let cause = if code == ErrorCode::TopicAuthorizationFailed {
            format!("this user lacks Describe on {topic}, which shows whether a coordinator is offline")
        } else {
            format!("the cluster has no topic {topic}, and such services may list only active {}", self.of)
        };
        let outage = find_outage(admin).await;
        let completeness = Completeness::Unverified { has_outage: outage.is_some() };
        let offline = outage.map(|outage| format!("{outage}, and ")).unwrap_or_default();
        Listing { items, completeness, warning: Some(self.warning(code, &format!("{offline}{cause}"))) }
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

    fn incomplete<T>(self, items: Vec<T>, cause: &str) -> Listing<T> {
        let warning = Some(self.warning(ErrorCode::CoordinatorNotAvailable, cause));
        Listing { items, completeness: Completeness::Incomplete, warning }
    }

    fn warning(self, code: ErrorCode, cause: &str) -> Error {
        Error::broker(format!("the list of {} may be incomplete", self.of), code.code(), Some(cause))
    }
}

/// Any visible failure that could also affect a coordinator.
async fn find_outage(admin: &Admin) -> Option<String> {
    // Hosted services may refuse this request, and Kafka before 4.0 omits fenced brokers.
    let brokers = admin.describe_cluster().await.map(|cluster| cluster.brokers).unwrap_or_default();
    if let Some(fenced) = brokers.iter().find(|broker| broker.is_fenced) {
        return Some(format!("broker {} is offline", fenced.id));
    }
    let view = match admin.metadata(None).await {
        Ok(view) => view,
        Err(error) => return error.is_retriable().then(|| format!("the metadata is unavailable ({error})")),
    };
    // Offline replicas are those of stopped brokers and of failed log directories.
    let mut partitions = view.topics.values().flat_map(|topic| &topic.partitions);
    partitions
        .find_map(|partition| partition.offline_replicas.first())
        .map(|broker| format!("a replica on broker {broker} is offline"))
}

/// The leader and its epoch for each partition.
fn leaders(described: &[Arc<TopicView>]) -> Vec<(i32, i32)> {
    described.iter().flat_map(|topic| &topic.partitions).map(|p| (p.leader, p.leader_epoch)).collect()
}
