//! What every listener needs, on a broker as on a node that is only a controller. Handlers of the controller's APIs use
//! nothing else, so a controller listener can be served without logs, groups and replicas.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use ottla_audit::AuditLog;
use ottla_env::memory::Pool;
use ottla_metadata::MetadataView;
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig};
use ottla_metadata::controller_channel::{ControllerChannel, RequestOrigin};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message;
use parking_lot::Mutex;

use crate::counters::Counters;
use crate::forward::{self, ForwardError};
use crate::hung_disks::HungDisks;
use crate::network::connection_counts::{ConnectionCounts, Limits, find_hosts};
use crate::network::connection_rate::ConnectionRate;
use crate::network::large_requests::LargeRequests;
use crate::network::reaper::Connections;
use crate::quota::{Quota, Window};
use crate::security::authorizer::Authorizer;
use crate::security::node_security::NodeSecurity;

/// Memory for frames, decoded messages and responses without `queued.max.request.bytes`. Holds the largest frame.
const DEFAULT_MEMORY_BYTES: usize = 256 << 20;

/// A feature with the levels that this build supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SupportedFeature {
    /// Name, such as `metadata.version`.
    pub name: &'static str,
    /// Lowest level.
    pub min: i16,
    /// Highest level.
    pub max: i16,
}

/// Parts to build a [`ServerContext`] from.
pub struct Parts {
    /// Settings.
    pub config: Arc<BrokerConfig>,
    /// The cluster's id.
    pub cluster_id: Arc<str>,
    /// Features to register and to advertise.
    pub features: Vec<SupportedFeature>,
    /// The current metadata image.
    pub metadata: MetadataView,
    /// Channel to the controller.
    pub controller: Arc<dyn ControllerChannel>,
    /// TLS and SASL of the listeners.
    pub security: Arc<NodeSecurity>,
    /// Authorizer.
    pub authorizer: Arc<dyn Authorizer>,
    /// Client quotas.
    pub quota: Arc<dyn Quota>,
}

impl std::fmt::Debug for Parts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Parts").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}

/// The state that all listeners of a node share: configuration, metadata, security and quotas.
pub struct ServerContext {
    /// Settings from the start.
    pub config: Arc<BrokerConfig>,
    /// The cluster's id.
    pub cluster_id: Arc<str>,
    /// Features to register and to advertise.
    pub features: Vec<SupportedFeature>,
    /// Counters.
    pub counters: Counters,
    /// Channel to the controller.
    pub controller: Arc<dyn ControllerChannel>,
    /// TLS and SASL.
    pub security: Arc<NodeSecurity>,
    /// Authorizer.
    pub authorizer: Arc<dyn Authorizer>,
    /// Client quotas.
    pub quota: Arc<dyn Quota>,
    /// Memory budget for requests and responses.
    pub memory: Pool,
    /// Lets one request at a time exceed a reduced budget, without taking the memory of all others while it arrives.
    pub(crate) oversized: Pool,
    /// The state of the disks.
    #[doc(hidden)]
    pub hung_disks: HungDisks,
    pub(crate) audit: AuditLog,
    pub(crate) large_requests: LargeRequests,
    /// Open connections.
    pub connections: Arc<Connections>,
    pub(crate) connection_counts: Arc<ConnectionCounts>,
    pub(crate) connection_rate: ConnectionRate,
    pub(crate) metadata: MetadataView,
    /// Whether a task closes idle connections.
    pub(crate) is_reaped: AtomicBool,
    /// Report of the automatic balance, as JSON.
    balance_report: Mutex<Option<String>>,
    /// Generates this broker's report on cluster links, in parts that each fit into a protocol string.
    #[doc(hidden)]
    pub link_report: OnceLock<Box<dyn Fn() -> Vec<String> + Send + Sync>>,
}

impl std::fmt::Debug for ServerContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerContext").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}

impl ServerContext {
    /// Builds the context. [`Self::listen`] accepts connections.
    #[must_use]
    pub fn new(parts: Parts) -> Arc<Self> {
        Self::with_audit_log(parts, AuditLog::default())
    }

    /// As [`Self::new`], with an audit log.
    #[doc(hidden)]
    #[must_use]
    pub fn with_audit_log(parts: Parts, audit: AuditLog) -> Arc<Self> {
        let Parts { config, cluster_id, features, metadata, controller, security, authorizer, quota } = parts;
        let memory = usize::try_from(config.queued_max_request_bytes).unwrap_or(DEFAULT_MEMORY_BYTES);
        let memory = Pool::of_process("requests", memory);
        let dynamic_config = DynamicBrokerConfig::resolve(&config, &metadata.current().configs);
        let window = Window::of(&config);
        Arc::new(Self {
            large_requests: LargeRequests::new(&memory),
            memory,
            oversized: Pool::new(0),
            hung_disks: HungDisks::default(),
            audit,
            config,
            cluster_id,
            features,
            counters: Counters::default(),
            controller,
            security,
            authorizer,
            quota,
            connections: Arc::default(),
            connection_counts: Arc::new(ConnectionCounts::new(Limits::of(&dynamic_config))),
            connection_rate: ConnectionRate::new(window, dynamic_config.max_connection_creation_rate),
            metadata,
            is_reaped: AtomicBool::new(false),
            balance_report: Mutex::default(),
            link_report: OnceLock::new(),
        })
    }

    /// Applies the connection limits. Host names are resolved again, unless the limits are the same as `before`.
    #[doc(hidden)]
    pub fn limit_connections(&self, now: &DynamicBrokerConfig, before: Option<&DynamicBrokerConfig>) {
        let limits = Limits::of(now);
        if before.is_none_or(|before| limits != Limits::of(before)) {
            self.connection_counts.set_limits(limits);
            find_hosts(Arc::clone(&self.connection_counts));
        }
        self.connection_rate.set_limit(now.max_connection_creation_rate);
    }

    pub(crate) fn has_authorizer(&self) -> bool {
        !self.config.authorizer_class_name.is_empty()
    }

    /// The current metadata image.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.metadata.current()
    }

    /// Sets the report of the automatic balance, as JSON, for DescribeCluster. `None` if the balance is off.
    pub fn set_balance_report(&self, report: Option<String>) {
        *self.balance_report.lock() = report;
    }

    /// The report of the automatic balance, from [`Self::set_balance_report`].
    pub(crate) fn balance_report(&self) -> Option<String> {
        self.balance_report.lock().clone()
    }

    /// Sends a request to the controller and returns the response body.
    ///
    /// # Errors
    /// [`ForwardError`].
    pub async fn ask_controller<'m, M: Message<'m>>(
        &self,
        context: RequestOrigin,
        api: ApiKey,
        version: i16,
        request: &M,
    ) -> Result<Vec<u8>, ForwardError> {
        forward::send(&*self.controller, context, api, version, request).await
    }
}
