//! The broker: what its handlers need beside the [`ServerContext`]. One value, shared by all connections.

use std::sync::{Arc, OnceLock};

use ottla_metadata::MetadataPublisher;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::image::MetadataImage;
use ottla_storage::LogManager;
use tokio::sync::Semaphore;

use crate::auto_topics::AutoTopicCreationManager;
use crate::broker_context::BrokerContext;
use crate::failover::Failover;
use crate::fetch_session::FetchSessions;
use crate::groups::heartbeats::Heartbeats;
use crate::groups::{self, Groups};
use crate::lifecycle::OwnRegistration;
use crate::log_dirs::LogDirWatch;
use crate::metrics::lag::LagWatch;
use crate::pattern_lane::PatternLane;
use crate::producer_ids::ProducerIds;
use crate::remote_log::RemoteLogManager;
use crate::remote_log::fetch::RemoteLogReader;
use crate::replica::manager::ReplicaManager;
use crate::replica::replication_throttles::ReplicationThrottles;
use crate::retried_batches::RetriedBatches;
use crate::schema_checks::SchemaChecks;
use crate::server_context::ServerContext;
use crate::share::leaders::ShareLeaders;
use crate::share::persister::Persister;
use crate::share::states::{self, ShareStates};
use crate::telemetry::Telemetry;
use crate::topic_clients::TopicClients;
use crate::transactions::{self, Transactions};

/// All parts of a broker.
pub struct Broker {
    /// What all listeners of the node share.
    pub server: Arc<ServerContext>,
    /// Settings from the start.
    pub config: Arc<BrokerConfig>,
    /// What the parts of this broker share.
    pub context: Arc<BrokerContext>,
    /// Partitions of this broker.
    pub replicas: Arc<ReplicaManager>,
    /// Remote storage. Set before the first metadata image, if `remote.log.storage.system.enable` is true.
    pub remote_log: OnceLock<Arc<RemoteLogManager>>,
    /// Limits of the traffic between replicas.
    pub(crate) replication_throttles: Arc<ReplicationThrottles>,
    /// Groups of this broker.
    pub groups: Arc<Groups>,
    /// Connections of the members of these groups.
    pub(crate) heartbeats: Heartbeats,
    /// Transactional ids of this broker.
    pub transactions: Arc<Transactions>,
    /// State of share partitions, as their leaders store it.
    pub share_states: Arc<ShareStates>,
    /// Share partitions that this broker leads, and share sessions.
    pub share_leaders: Arc<ShareLeaders>,
    /// Access to the share coordinators.
    pub(crate) share_persister: Arc<Persister>,
    /// Fetch sessions.
    pub fetch_sessions: FetchSessions,
    /// Automatic creation of topics.
    pub topic_creation: Arc<AutoTopicCreationManager>,
    /// Blocks of producer ids.
    pub producer_ids: ProducerIds,
    /// Refused batches that their producers send again.
    pub(crate) retried_batches: RetriedBatches,
    /// What requests wait for while leaders change.
    pub(crate) failover: Arc<Failover>,
    /// Runs the searches of clients' regular expressions.
    pub(crate) patterns: PatternLane,
    /// Failed and cordoned log directories.
    pub log_dirs: LogDirWatch,
    /// Lag of the groups that this broker coordinates.
    pub group_lags: LagWatch,
    /// Registered schemas of produced records.
    pub schema_checks: SchemaChecks,
    /// Metrics that clients push.
    pub telemetry: Telemetry,
    /// Recent writers and readers of topics.
    pub(crate) topic_clients: TopicClients,
    /// Admits one comparison of configurations at a time, because each connects to all other nodes.
    pub(crate) comparisons: Semaphore,
    /// What this process registered.
    pub(crate) registration: OnceLock<OwnRegistration>,
}

impl std::fmt::Debug for Broker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Broker").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}

impl Broker {
    /// Builds a broker over its logs. [`crate::lifecycle`] starts its tasks.
    #[must_use]
    pub fn new(server: Arc<ServerContext>, logs: Arc<LogManager>) -> Arc<Self> {
        let (config, metadata) = (&server.config, &server.metadata);
        let security = server.security.inter_broker.clone();
        let context = BrokerContext::new(config, metadata, &server.controller, security);
        let replicas = Arc::new(ReplicaManager::new(Arc::clone(config), logs, metadata.clone()));
        let groups = Arc::new(groups::new(config, Arc::clone(&replicas), metadata.clone()));
        let transactions = Arc::new(transactions::new(config, Arc::clone(&replicas), metadata.clone()));
        let share_states = Arc::new(states::new(config, Arc::clone(&replicas), metadata.clone()));
        let topic_creation = Arc::new(AutoTopicCreationManager::new(Arc::clone(&context), Arc::clone(&replicas)));
        let log_dirs = LogDirWatch::default();
        let share_persister = Persister::new(&context, &share_states, &topic_creation);
        let view = metadata.clone();
        let topic_exists = move |id| view.current().topics.by_id(id).is_some();
        Arc::new(Self {
            share_leaders: ShareLeaders::new(&context, &replicas, &share_persister, &topic_creation),
            producer_ids: ProducerIds::new(Arc::clone(&context)),
            fetch_sessions: FetchSessions::new(config.max_incremental_fetch_session_cache_slots),
            config: Arc::clone(config),
            failover: Arc::new(Failover::new(&context, &server.connections, &log_dirs.heartbeat_due)),
            patterns: PatternLane::new(),
            context,
            replicas,
            remote_log: OnceLock::new(),
            replication_throttles: Arc::default(),
            groups,
            heartbeats: Heartbeats::default(),
            transactions,
            share_states,
            share_persister,
            topic_creation,
            log_dirs,
            group_lags: LagWatch::default(),
            retried_batches: RetriedBatches::default(),
            schema_checks: SchemaChecks::default(),
            telemetry: Telemetry::default(),
            topic_clients: TopicClients::new(ottla_env::time::monotonic_ms(), topic_exists),
            comparisons: Semaphore::new(1),
            registration: OnceLock::new(),
            server,
        })
    }

    /// The current metadata image.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.server.image()
    }

    /// The number of replicas that lack records which another replica may have.
    #[doc(hidden)]
    #[must_use]
    pub fn replicas_awaiting_repair(&self) -> usize {
        self.replicas.lacking_records().len()
    }

    /// The epoch of this broker's registration; -1 before it is registered.
    #[must_use]
    pub fn epoch(&self) -> i64 {
        self.context.epoch()
    }

    /// The publisher that reacts to fenced brokers and resumes requests after elections. Add it after the replicas.
    #[must_use]
    pub fn failover_publisher(&self) -> Arc<dyn MetadataPublisher> {
        Arc::clone(&self.failover) as _
    }

    /// Reads remote storage for consumers; `None` without remote storage.
    pub(crate) fn remote_log_reader(&self) -> Option<RemoteLogReader> {
        self.remote_log.get().map(|manager| RemoteLogReader {
            context: Arc::clone(&self.context),
            replicas: Arc::clone(&self.replicas),
            manager: Arc::clone(manager),
            memory: self.server.memory.clone(),
        })
    }
}
