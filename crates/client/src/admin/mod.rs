//! Administration: topics, configurations, groups, offsets, ACLs, delegation tokens, quotas, the cluster itself.
//!
//! Read requests are retried for `default.api.timeout.ms`. Changes are sent once: after a lost connection the cluster
//! may have applied them, and the error says that the connection was lost. Only NOT_CONTROLLER repeats a change,
//! because the broker has not applied it. A call for several topics or partitions returns an outcome for each.
//! If it exceeds the controller's limit of metadata records, it is sent as several requests.

mod acls;
#[doc(hidden)]
pub mod audit;
mod broker_login;
mod cluster;
mod configs;
mod consumer_groups;
mod decommission;
mod delegation_tokens;
mod groups;
mod listing;
mod log_dirs;
mod offsets;
mod partitions;
#[doc(hidden)]
pub mod planned_partitions;
mod quorum;
mod quotas;
mod replica_retries;
mod share_groups;
mod split;
mod streams_groups;
mod timeline;
mod topics;
mod transactions;
mod users;

use ottla_protocol::ErrorCode;

use crate::cluster::{Attempts, Cluster, Lane, Topics};
use crate::config::ClientConfig;
use crate::connection::{Connection, Response};
use crate::error::Error;
use crate::metrics::NetworkMetrics;
use crate::requests::Request;

pub use ottla_protocol::acl;
pub use ottla_security::Secret;
pub use ottla_security::sasl::scram::{ITERATIONS_MIN, ScramMechanism};

#[doc(hidden)]
pub use broker_login::BrokerLogin;
pub use cluster::{ClusterDescription, DescribedBroker};
pub use configs::{ConfigChange, ConfigEntry, ConfigResource, ConfigSource};
pub use consumer_groups::{ConsumerGroupDescription, ConsumerMemberDescription};
pub use delegation_tokens::{DelegationToken, TokenHmac};
pub use groups::{DescribedGroup, DescribedMember, ListedGroup};
#[doc(hidden)]
pub use listing::{Completeness, Coordinators, Listing};
pub use log_dirs::{LogDirDescription, LogDirSpace, ReplicaInfo};
pub use offsets::OffsetSpec;
#[doc(hidden)]
pub use partitions::Candidate;
pub use partitions::{ElectionType, PartitionReassignment};
pub use quorum::{LeaderlessQuorum, QuorumDescription, QuorumReplica, QuorumState, QuorumVoter};
pub use quotas::QuotaEntity;
#[doc(hidden)]
pub use replica_retries::ReplicaRetries;
pub use share_groups::{ShareGroupDescription, ShareMemberDescription, ShareOffset};
pub use streams_groups::{
    StreamsAssignment, StreamsGroupDescription, StreamsMemberDescription, StreamsTasks, SubtopologyDescription,
};
pub use timeline::{BALANCE, CERTIFICATES, CLIENTS, LINKS, TIMELINE};
pub use topics::{CreatedTopic, NewTopic};
pub use transactions::{ActiveProducer, DescribedTransaction, ListedTransaction};
pub use users::UserCredentials;

/// The admin client of a cluster. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Admin {
    cluster: Cluster,
}

impl Admin {
    /// Connects to the cluster.
    ///
    /// # Errors
    /// When no bootstrap server can be reached.
    pub async fn connect(config: &ClientConfig) -> Result<Self, Error> {
        Ok(Self { cluster: Cluster::connect(config).await? })
    }

    /// An admin client that shares metadata and connections of an existing cluster handle.
    #[must_use]
    pub fn with_cluster(cluster: Cluster) -> Self {
        Self { cluster }
    }

    /// The cluster.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns a snapshot of the metrics. They include all users of its connections: see [`Self::with_cluster`].
    #[must_use]
    pub fn metrics(&self) -> NetworkMetrics {
        self.cluster.traffic().snapshot()
    }

    /// Sends a request to any broker, once.
    async fn ask_any<R: Request>(&self, request: &R) -> Result<Response<R::Owned>, Error> {
        Ok(self.cluster.any_broker().await?.send(request).await?)
    }

    /// The connection to a broker, also to one that joined the cluster after this client connected.
    async fn broker(&self, id: i32) -> Result<Connection, Error> {
        if self.cluster.needs_refresh() || !self.cluster.view().brokers.contains_key(&id) {
            self.cluster.refresh(Topics::Used, false).await?;
        }
        self.cluster.broker(Lane::General, id).await
    }

    /// The connection for changes: to the controller, or with KRaft to a broker that forwards them.
    async fn controller(&self) -> Result<Connection, Error> {
        if self.cluster.needs_refresh() {
            self.cluster.refresh(Topics::Used, false).await?;
        }
        let id = self.cluster.view().controller_id;
        match self.cluster.broker(Lane::General, id).await {
            Ok(connection) => Ok(connection),
            Err(_) => self.cluster.any_broker().await,
        }
    }

    /// Sends a change; repeats it while the broker returns NOT_CONTROLLER.
    async fn change<T, F: Future<Output = Result<T, Error>>>(
        &self,
        what: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut attempts = Attempts::new(&self.cluster, what);
        loop {
            match attempts.run(attempt()).await {
                Err(e) if e.code() == Some(ErrorCode::NotController) => {
                    self.cluster.mark_stale();
                    attempts.wait_after(e).await?;
                }
                outcome => return outcome,
            }
        }
    }

    /// Repeats a read request until it succeeds. Refreshes stale metadata before each attempt.
    async fn retrying<T, F: Future<Output = Result<T, Error>>>(
        &self,
        what: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T, Error> {
        let mut attempts = Attempts::new(&self.cluster, what);
        loop {
            if self.cluster.needs_refresh() {
                self.cluster.refresh_within(Topics::Used, false, attempts.left()).await?;
            }
            match attempts.run(attempt()).await {
                Ok(value) => return Ok(value),
                Err(e) => attempts.wait_after(e).await?,
            }
        }
    }

    /// `request.timeout.ms` for the timeout field of requests.
    fn timeout_ms(&self) -> i32 {
        i32::try_from(self.cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX)
    }
}

/// Fails unless a response has the expected number of results, so that a missing one does not count as a success.
fn check_results(found: usize, expected: usize, of: &str) -> Result<(), Error> {
    match found == expected {
        true => Ok(()),
        false => Err(Error::IllegalState(format!("the response has {found} results for {of}, not {expected}"))),
    }
}

/// Fails if the broker is not the controller. `codes` are all error codes of a response to a change.
fn check_controller(mut codes: impl Iterator<Item = i16>) -> Result<(), Error> {
    match codes.any(|code| code == ErrorCode::NotController.code()) {
        true => Err(Error::broker("the controller", ErrorCode::NotController.code(), None)),
        false => Ok(()),
    }
}
