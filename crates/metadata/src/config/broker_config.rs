//! [`BrokerConfig`]: the static configuration of this node, typed and checked.
//!
//! Fields have the names of their properties, with underscores for dots. [`TopicConfig`](crate::config::TopicConfig)
//! has the properties that a topic can override, and [`DynamicBrokerConfig`](crate::config::DynamicBrokerConfig) those
//! that change while the node runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::config::broker::SERVICE_MEMORY_BYTES;
use crate::config::checks;
use crate::config::listeners::{Address, HttpListener, Listener, SecurityProtocol};
use crate::config::reader::Reader;
use crate::config::roles::Roles;
use crate::config::settings::{Setting, Settings};
use crate::config::warning::Warning;

/// Worker threads that the default allows regardless of memory: as many as the I/O threads of Apache Kafka.
const BASE_WORKERS: usize = 8;
/// Above [`BASE_WORKERS`], the default requires this much memory for each worker. A worker that validates a batch can
/// hold a zstd window of 128 MiB outside the memory pools, which could exhaust a small container on a large host.
const MEMORY_PER_WORKER: u64 = 512 << 20;

/// The kind of quorum for a new directory. A formatted directory keeps its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuorumKind {
    /// `controller.quorum.voters` names the voters: kraft.version 0.
    Static {
        /// Id and address of each voter.
        voters: Vec<(i32, Address)>,
    },
    /// The log contains the voters (KIP-853): kraft.version 1.
    Dynamic {
        /// `controller.quorum.bootstrap.servers`.
        bootstrap_servers: Vec<Address>,
    },
}

/// Values that depend on several properties, computed by [`checks`].
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) node_id: i32,
    pub(crate) roles: Roles,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) inter_broker_listener_name: String,
    pub(crate) controller_listener_names: Vec<String>,
    pub(crate) controller_protocol: Option<SecurityProtocol>,
    pub(crate) early_start_listeners: Vec<String>,
    pub(crate) log_dirs: Vec<String>,
    pub(crate) metadata_log_dir: String,
    pub(crate) quorum: QuorumKind,
}

/// Declares [`BrokerConfig`]: the fields of [`Identity`], and one field per property.
macro_rules! broker_config {
    ($($field:ident: $kind:ty = $how:ident($key:literal $(, $unset:expr)?),)*) => {
        /// The static configuration of this node. Times are in milliseconds and sizes in bytes, as the names say.
        #[derive(Debug, Clone, PartialEq)]
        pub struct BrokerConfig {
            /// `node.id`.
            pub node_id: i32,
            /// `process.roles`.
            pub roles: Roles,
            /// `listeners`, in their order, with `advertised.listeners` and `listener.security.protocol.map`.
            pub listeners: Vec<Listener>,
            /// `inter.broker.listener.name`.
            pub inter_broker_listener_name: String,
            /// `controller.listener.names`.
            pub controller_listener_names: Vec<String>,
            /// Security protocol of the first of `controller_listener_names`, with which this node connects to
            /// controllers.
            pub controller_protocol: SecurityProtocol,
            /// `early.start.listeners`, or the controller listeners.
            pub early_start_listeners: Vec<String>,
            /// `log.dirs`, or `log.dir`.
            pub log_dirs: Vec<String>,
            /// `metadata.log.dir`, or the first of `log_dirs`.
            pub metadata_log_dir: String,
            /// `controller.quorum.voters` or `controller.quorum.bootstrap.servers`.
            pub quorum: QuorumKind,
            $(
                #[doc = concat!("`", $key, "`.")]
                pub $field: $kind,
            )*
            /// All settings with their origins, for DescribeConfigs and the defaults of topics.
            pub settings: Arc<Settings>,
        }

        impl BrokerConfig {
            fn read(reader: &Reader<'_>, identity: Identity) -> Self {
                Self {
                    node_id: identity.node_id,
                    roles: identity.roles,
                    listeners: identity.listeners,
                    inter_broker_listener_name: identity.inter_broker_listener_name,
                    controller_listener_names: identity.controller_listener_names,
                    controller_protocol: identity.controller_protocol.unwrap_or(SecurityProtocol::Plaintext),
                    early_start_listeners: identity.early_start_listeners,
                    log_dirs: identity.log_dirs,
                    metadata_log_dir: identity.metadata_log_dir,
                    quorum: identity.quorum,
                    $($field: reader.$how($key $(, $unset)?),)*
                    settings: Arc::new(reader.settings.clone()),
                }
            }
        }
    };
}

broker_config! {
    broker_rack: Option<String> = text("broker.rack"),
    // The quorum and the metadata log.
    controller_quorum_election_timeout_ms: i64 = number("controller.quorum.election.timeout.ms"),
    controller_quorum_election_backoff_max_ms: i64 = number("controller.quorum.election.backoff.max.ms"),
    controller_quorum_fetch_timeout_ms: i64 = number("controller.quorum.fetch.timeout.ms"),
    controller_quorum_request_timeout_ms: u64 = number("controller.quorum.request.timeout.ms"),
    controller_quorum_retry_backoff_ms: i64 = number("controller.quorum.retry.backoff.ms"),
    controller_quorum_fetch_max_bytes: u32 = number("controller.quorum.fetch.max.bytes"),
    controller_quorum_fetch_snapshot_max_bytes: u32 = number("controller.quorum.fetch.snapshot.max.bytes"),
    controller_quorum_auto_join_enable: bool = boolean("controller.quorum.auto.join.enable"),
    metadata_log_segment_bytes: usize = number("metadata.log.segment.bytes"),
    metadata_log_segment_ms: i64 = number("metadata.log.segment.ms"),
    metadata_log_max_record_bytes_between_snapshots: i64 = number("metadata.log.max.record.bytes.between.snapshots"),
    metadata_log_max_snapshot_interval_ms: i64 = number("metadata.log.max.snapshot.interval.ms"),
    broker_heartbeat_interval_ms: i64 = number("broker.heartbeat.interval.ms"),
    broker_session_timeout_ms: i64 = number("broker.session.timeout.ms"),
    initial_broker_registration_timeout_ms: i64 = number("initial.broker.registration.timeout.ms"),
    controlled_shutdown_enable: bool = boolean("controlled.shutdown.enable"),
    telemetry_max_bytes: i32 = number("telemetry.max.bytes"),
    // Automatic balance.
    ottla_auto_balance: bool = boolean("ottla.auto.balance"),
    ottla_auto_balance_throttled_rate: i64 = number("ottla.auto.balance.throttled.rate"),
    ottla_auto_balance_window: Option<String> = text("ottla.auto.balance.window"),
    ottla_auto_balance_max_moves: usize = number("ottla.auto.balance.max.moves"),
    ottla_auto_balance_gone_after_ms: i64 = number("ottla.auto.balance.gone.after.ms"),
    ottla_auto_balance_rest_ms: i64 = number("ottla.auto.balance.rest.ms"),
    ottla_auto_balance_check_interval_ms: u64 = number("ottla.auto.balance.check.interval.ms"),
    // The HTTP server.
    ottla_http_listener: Option<HttpListener> = http_listener("ottla.http.listener"),
    ottla_schema_registry_listener: Option<HttpListener> = http_listener("ottla.schema.registry.listener"),
    ottla_sql_listener: Option<HttpListener> = http_listener("ottla.sql.listener"),
    ottla_sql_postgres_listener: Option<HttpListener> = http_listener("ottla.sql.postgres.listener"),
    ottla_sql_state_dir: Option<String> = text("ottla.sql.state.dir"),
    ottla_sql_state_max_bytes: Option<i64> = maybe_number("ottla.sql.state.max.bytes"),
    ottla_sql_state_memory_max_bytes: u64 = number_or("ottla.sql.state.memory.max.bytes", SERVICE_MEMORY_BYTES),
    ottla_rest_listener: Option<HttpListener> = http_listener("ottla.rest.listener"),
    ottla_console_access: Option<String> = text("ottla.console.access"),
    ottla_console_hosts: Vec<String> = list("ottla.console.hosts"),
    // Connections and requests.
    num_network_threads: usize = number("num.network.threads"),
    queued_max_request_bytes: i64 = signed("queued.max.request.bytes"),
    socket_request_max_bytes: usize = number("socket.request.max.bytes"),
    socket_send_buffer_bytes: Option<usize> = buffer("socket.send.buffer.bytes"),
    socket_receive_buffer_bytes: Option<usize> = buffer("socket.receive.buffer.bytes"),
    connections_max_idle_ms: i64 = signed("connections.max.idle.ms"),
    connection_failed_authentication_delay_ms: u64 = number("connection.failed.authentication.delay.ms"),
    sasl_server_max_receive_size: usize = number("sasl.server.max.receive.size"),
    max_incremental_fetch_session_cache_slots: usize = number("max.incremental.fetch.session.cache.slots"),
    fetch_max_bytes: i32 = number("fetch.max.bytes"),
    max_request_partition_size_limit: i32 = number("max.request.partition.size.limit"),
    // Quotas.
    quota_window_num: i64 = number("quota.window.num"),
    quota_window_size_seconds: i64 = number("quota.window.size.seconds"),
    controller_quota_window_num: i64 = number("controller.quota.window.num"),
    controller_quota_window_size_seconds: i64 = number("controller.quota.window.size.seconds"),
    // Authorization.
    authorizer_class_name: String = string("authorizer.class.name"),
    super_users: Vec<String> = parts("super.users"),
    allow_everyone_if_no_acl_found: bool = boolean("allow.everyone.if.no.acl.found"),
    // Delegation tokens.
    delegation_token_max_lifetime_ms: i64 = number("delegation.token.max.lifetime.ms"),
    delegation_token_expiry_time_ms: i64 = number("delegation.token.expiry.time.ms"),
    delegation_token_expiry_check_interval_ms: i64 = number("delegation.token.expiry.check.interval.ms"),
    // Creation and deletion of topics.
    num_partitions: i32 = number("num.partitions"),
    default_replication_factor: i16 = number("default.replication.factor"),
    min_insync_replicas: i32 = number("min.insync.replicas"),
    auto_create_topics_enable: bool = boolean("auto.create.topics.enable"),
    delete_topic_enable: bool = boolean("delete.topic.enable"),
    unclean_leader_election_enable: bool = boolean("unclean.leader.election.enable"),
    unclean_leader_election_interval_ms: i64 = number("unclean.leader.election.interval.ms"),
    auto_leader_rebalance_enable: bool = boolean("auto.leader.rebalance.enable"),
    leader_imbalance_check_interval_seconds: i64 = number("leader.imbalance.check.interval.seconds"),
    // All logs.
    log_dir_failure_timeout_ms: i64 = number("log.dir.failure.timeout.ms"),
    log_retention_check_interval_ms: i64 = number("log.retention.check.interval.ms"),
    log_flush_offset_checkpoint_interval_ms: i64 = number("log.flush.offset.checkpoint.interval.ms"),
    log_flush_start_offset_checkpoint_interval_ms: i64 = number("log.flush.start.offset.checkpoint.interval.ms"),
    log_cleaner_enable: bool = boolean("log.cleaner.enable"),
    num_replica_alter_log_dirs_threads: Option<i64> = maybe_number("num.replica.alter.log.dirs.threads"),
    // Replication.
    replica_lag_time_max_ms: i64 = number("replica.lag.time.max.ms"),
    replica_fetch_max_bytes: i32 = number("replica.fetch.max.bytes"),
    replica_fetch_response_max_bytes: i32 = number("replica.fetch.response.max.bytes"),
    replica_fetch_min_bytes: i32 = number("replica.fetch.min.bytes"),
    replica_fetch_wait_max_ms: i32 = number("replica.fetch.wait.max.ms"),
    replica_fetch_backoff_ms: i64 = number("replica.fetch.backoff.ms"),
    replica_socket_timeout_ms: i64 = number("replica.socket.timeout.ms"),
    replica_selector_class: Option<String> = text("replica.selector.class"),
    replica_high_watermark_checkpoint_interval_ms: i64 = number("replica.high.watermark.checkpoint.interval.ms"),
    // Remote storage.
    remote_log_storage_system_enable: bool = boolean("remote.log.storage.system.enable"),
    remote_log_storage_manager_class_name: String = string("remote.log.storage.manager.class.name"),
    remote_log_storage_manager_impl_prefix: String = string("remote.log.storage.manager.impl.prefix"),
    remote_log_metadata_manager_impl_prefix: String = string("remote.log.metadata.manager.impl.prefix"),
    remote_log_metadata_manager_listener_name: Option<String> = text("remote.log.metadata.manager.listener.name"),
    remote_log_metadata_custom_metadata_max_bytes: usize = number("remote.log.metadata.custom.metadata.max.bytes"),
    remote_log_index_file_cache_ttl_ms: i64 = number("remote.log.index.file.cache.ttl.ms"),
    remote_log_manager_task_interval_ms: i64 = number("remote.log.manager.task.interval.ms"),
    remote_log_manager_task_retry_backoff_ms: i64 = number("remote.log.manager.task.retry.backoff.ms"),
    remote_log_manager_task_retry_backoff_max_ms: i64 = number("remote.log.manager.task.retry.backoff.max.ms"),
    remote_log_manager_task_retry_jitter: f64 = double("remote.log.manager.task.retry.jitter"),
    remote_log_manager_copy_quota_window_num: i64 = number("remote.log.manager.copy.quota.window.num"),
    remote_log_manager_copy_quota_window_size_seconds: i64 = number("remote.log.manager.copy.quota.window.size.seconds"),
    remote_log_manager_fetch_quota_window_num: i64 = number("remote.log.manager.fetch.quota.window.num"),
    remote_log_manager_fetch_quota_window_size_seconds: i64 = number("remote.log.manager.fetch.quota.window.size.seconds"),
    remote_log_reader_max_pending_tasks: usize = number("remote.log.reader.max.pending.tasks"),
    // Classic groups and committed offsets.
    group_initial_rebalance_delay_ms: i32 = number("group.initial.rebalance.delay.ms"),
    group_min_session_timeout_ms: i32 = number("group.min.session.timeout.ms"),
    group_max_session_timeout_ms: i32 = number("group.max.session.timeout.ms"),
    group_max_size: i32 = number("group.max.size"),
    ottla_group_reconnect_ms: i64 = number_or("ottla.group.reconnect.ms", -1),
    offsets_topic_num_partitions: i32 = number("offsets.topic.num.partitions"),
    offsets_topic_replication_factor: i16 = number("offsets.topic.replication.factor"),
    offsets_topic_segment_bytes: i32 = number("offsets.topic.segment.bytes"),
    offsets_topic_compression_codec: i16 = number("offsets.topic.compression.codec"),
    offsets_commit_timeout_ms: i32 = number("offsets.commit.timeout.ms"),
    offset_metadata_max_bytes: i32 = number("offset.metadata.max.bytes"),
    offsets_retention_minutes: i32 = number("offsets.retention.minutes"),
    offsets_retention_check_interval_ms: i64 = number("offsets.retention.check.interval.ms"),
    // Consumer groups.
    group_coordinator_rebalance_protocols: Vec<String> = list("group.coordinator.rebalance.protocols"),
    group_consumer_session_timeout_ms: i32 = number("group.consumer.session.timeout.ms"),
    group_consumer_min_session_timeout_ms: i32 = number("group.consumer.min.session.timeout.ms"),
    group_consumer_max_session_timeout_ms: i32 = number("group.consumer.max.session.timeout.ms"),
    group_consumer_heartbeat_interval_ms: i32 = number("group.consumer.heartbeat.interval.ms"),
    group_consumer_min_heartbeat_interval_ms: i32 = number("group.consumer.min.heartbeat.interval.ms"),
    group_consumer_max_heartbeat_interval_ms: i32 = number("group.consumer.max.heartbeat.interval.ms"),
    group_consumer_assignment_interval_ms: i32 = number("group.consumer.assignment.interval.ms"),
    group_consumer_min_assignment_interval_ms: i32 = number("group.consumer.min.assignment.interval.ms"),
    group_consumer_max_assignment_interval_ms: i32 = number("group.consumer.max.assignment.interval.ms"),
    group_consumer_assignors: Vec<String> = list("group.consumer.assignors"),
    group_consumer_max_size: i32 = number("group.consumer.max.size"),
    group_consumer_migration_policy: Option<String> = text("group.consumer.migration.policy"),
    group_consumer_regex_refresh_interval_ms: i32 = number("group.consumer.regex.refresh.interval.ms"),
    // Streams groups.
    group_streams_session_timeout_ms: i32 = number("group.streams.session.timeout.ms"),
    group_streams_min_session_timeout_ms: i32 = number("group.streams.min.session.timeout.ms"),
    group_streams_max_session_timeout_ms: i32 = number("group.streams.max.session.timeout.ms"),
    group_streams_heartbeat_interval_ms: i32 = number("group.streams.heartbeat.interval.ms"),
    group_streams_min_heartbeat_interval_ms: i32 = number("group.streams.min.heartbeat.interval.ms"),
    group_streams_max_heartbeat_interval_ms: i32 = number("group.streams.max.heartbeat.interval.ms"),
    group_streams_assignment_interval_ms: i32 = number("group.streams.assignment.interval.ms"),
    group_streams_min_assignment_interval_ms: i32 = number("group.streams.min.assignment.interval.ms"),
    group_streams_max_assignment_interval_ms: i32 = number("group.streams.max.assignment.interval.ms"),
    group_streams_initial_rebalance_delay_ms: i32 = number("group.streams.initial.rebalance.delay.ms"),
    group_streams_max_size: i32 = number("group.streams.max.size"),
    group_streams_num_standby_replicas: i32 = number("group.streams.num.standby.replicas"),
    group_streams_max_standby_replicas: i32 = number("group.streams.max.standby.replicas"),
    group_streams_task_offset_interval_ms: i32 = number("group.streams.task.offset.interval.ms"),
    group_streams_min_task_offset_interval_ms: i32 = number("group.streams.min.task.offset.interval.ms"),
    group_streams_acceptable_recovery_lag: i64 = number("group.streams.acceptable.recovery.lag"),
    group_streams_rack_aware_assignment_tags: Vec<String> = list("group.streams.rack.aware.assignment.tags"),
    // Share groups.
    group_share_session_timeout_ms: i32 = number("group.share.session.timeout.ms"),
    group_share_min_session_timeout_ms: i32 = number("group.share.min.session.timeout.ms"),
    group_share_max_session_timeout_ms: i32 = number("group.share.max.session.timeout.ms"),
    group_share_heartbeat_interval_ms: i32 = number("group.share.heartbeat.interval.ms"),
    group_share_min_heartbeat_interval_ms: i32 = number("group.share.min.heartbeat.interval.ms"),
    group_share_max_heartbeat_interval_ms: i32 = number("group.share.max.heartbeat.interval.ms"),
    group_share_assignment_interval_ms: i32 = number("group.share.assignment.interval.ms"),
    group_share_min_assignment_interval_ms: i32 = number("group.share.min.assignment.interval.ms"),
    group_share_max_assignment_interval_ms: i32 = number("group.share.max.assignment.interval.ms"),
    group_share_max_size: i32 = number("group.share.max.size"),
    group_share_initialize_retry_interval_ms: i32 = number("group.share.initialize.retry.interval.ms"),
    group_share_delivery_count_limit: i32 = number("group.share.delivery.count.limit"),
    group_share_min_delivery_count_limit: i32 = number("group.share.min.delivery.count.limit"),
    group_share_max_delivery_count_limit: i32 = number("group.share.max.delivery.count.limit"),
    group_share_partition_max_record_locks: i32 = number("group.share.partition.max.record.locks"),
    group_share_min_partition_max_record_locks: i32 = number("group.share.min.partition.max.record.locks"),
    group_share_max_partition_max_record_locks: i32 = number("group.share.max.partition.max.record.locks"),
    group_share_record_lock_duration_ms: i32 = number("group.share.record.lock.duration.ms"),
    group_share_min_record_lock_duration_ms: i32 = number("group.share.min.record.lock.duration.ms"),
    group_share_max_record_lock_duration_ms: i32 = number("group.share.max.record.lock.duration.ms"),
    group_share_max_share_sessions: i32 = number("group.share.max.share.sessions"),
    share_coordinator_snapshot_updates: i32 = number("share.coordinator.snapshot.update.records.per.snapshot"),
    share_coordinator_write_timeout_ms: i32 = number("share.coordinator.write.timeout.ms"),
    share_coordinator_prune_interval_ms: i32 = number("share.coordinator.state.topic.prune.interval.ms"),
    share_coordinator_num_partitions: i32 = number("share.coordinator.state.topic.num.partitions"),
    share_coordinator_replication_factor: i16 = number("share.coordinator.state.topic.replication.factor"),
    share_coordinator_min_isr: i16 = number("share.coordinator.state.topic.min.isr"),
    share_coordinator_segment_bytes: i32 = number("share.coordinator.state.topic.segment.bytes"),
    share_coordinator_compression_codec: i16 = number("share.coordinator.state.topic.compression.codec"),
    // Transactions.
    transaction_max_timeout_ms: i32 = number("transaction.max.timeout.ms"),
    transactional_id_expiration_ms: i32 = number("transactional.id.expiration.ms"),
    transaction_remove_expired_interval_ms: i32 = number("transaction.remove.expired.transaction.cleanup.interval.ms"),
    transaction_state_log_num_partitions: i32 = number("transaction.state.log.num.partitions"),
    transaction_state_log_replication_factor: i16 = number("transaction.state.log.replication.factor"),
    transaction_state_log_min_isr: i32 = number("transaction.state.log.min.isr"),
    transaction_state_log_segment_bytes: i32 = number("transaction.state.log.segment.bytes"),
}

/// The settings of the audit log.
#[doc(hidden)]
#[derive(Debug)]
pub struct AuditLogConfig {
    pub is_enabled: bool,
    pub dir: String,
    pub max_bytes: u64,
}

/// The node cannot start with these settings.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .problems.join("\n"))]
pub struct BrokerConfigError {
    /// All problems, each a sentence with a remedy.
    pub problems: Vec<String>,
}

impl BrokerConfig {
    /// Reads and checks settings. Returns the configuration, and warnings for the log.
    ///
    /// # Errors
    /// [`BrokerConfigError`] with every problem that prevents the start.
    pub fn from_settings(settings: &Settings) -> Result<(Self, Vec<String>), BrokerConfigError> {
        let (config, warnings) = Self::diagnose(settings)?;
        Ok((config, warnings.into_iter().map(|(.., message)| message).collect()))
    }

    /// As [`Self::from_settings`], with the codes and subjects of the warnings.
    #[doc(hidden)]
    pub fn diagnose(settings: &Settings) -> Result<(Self, Vec<Warning>), BrokerConfigError> {
        let settings = settings.settled();
        let mut reader = Reader::new(&settings);
        let identity = checks::read(&mut reader);
        match identity {
            Some(identity) if reader.findings.problems.is_empty() => {
                let config = Self::read(&reader, identity);
                Ok((config, reader.findings.warnings))
            }
            _ => Err(BrokerConfigError { problems: reader.findings.problems }),
        }
    }

    /// The properties whose names begin with `prefix`, without it: those of a plugin.
    #[must_use]
    pub fn properties_of(&self, prefix: &str) -> BTreeMap<String, String> {
        let of_plugin =
            |(key, setting): (&str, &Setting)| Some((key.strip_prefix(prefix)?.to_owned(), setting.value.clone()));
        self.settings.iter().filter_map(of_plugin).collect()
    }

    /// Whether this node can ask a schema registry about produced records: its own, or another one.
    #[must_use]
    pub fn has_schema_registry(&self) -> bool {
        // The address may contain a password, which no field has.
        let other = self.settings.get("confluent.schema.registry.url");
        self.ottla_schema_registry_listener.is_some() || other.is_some_and(|url| !url.value.trim().is_empty())
    }

    /// `ottla.log.flush.dir.bytes`.
    #[doc(hidden)]
    #[must_use]
    pub fn log_flush_dir_bytes(&self) -> u64 {
        Reader::quiet(&self.settings).maybe_number("ottla.log.flush.dir.bytes").map_or(32 << 20, i64::unsigned_abs)
    }

    /// Whether `ottla.metrics.names` is `confluent`.
    #[doc(hidden)]
    #[must_use]
    pub fn has_confluent_metric_names(&self) -> bool {
        Reader::quiet(&self.settings).string("ottla.metrics.names") == "confluent"
    }

    /// Whether `ottla.metrics.names` is `strimzi-reporter`.
    #[doc(hidden)]
    #[must_use]
    pub fn has_reporter_metric_names(&self) -> bool {
        Reader::quiet(&self.settings).string("ottla.metrics.names") == "strimzi-reporter"
    }

    /// The `ottla.audit.log.*` properties.
    #[doc(hidden)]
    #[must_use]
    pub fn audit_log(&self) -> AuditLogConfig {
        let reader = Reader::quiet(&self.settings);
        let dir = reader.text("ottla.audit.log.dir").filter(|dir| !dir.is_empty());
        AuditLogConfig {
            is_enabled: reader.boolean("ottla.audit.log.enable"),
            dir: dir.unwrap_or_else(|| self.metadata_log_dir.clone()),
            max_bytes: reader.number("ottla.audit.log.max.bytes"),
        }
    }

    /// The number of worker threads of a process that may use `cpus` CPUs and `memory_bytes`. They do the work of both
    /// the network threads and the I/O threads of Apache Kafka.
    #[doc(hidden)]
    #[must_use]
    pub fn worker_threads(&self, cpus: usize, memory_bytes: Option<u64>) -> usize {
        let most = if self.settings.is_explicit("num.io.threads") {
            self.num_network_threads.saturating_add(Reader::quiet(&self.settings).number("num.io.threads"))
        } else if self.settings.is_explicit("num.network.threads") {
            self.num_network_threads
        } else {
            usize::try_from(memory_bytes.unwrap_or(0) / MEMORY_PER_WORKER).unwrap_or(usize::MAX).max(BASE_WORKERS)
        };
        cpus.min(most).max(self.num_network_threads)
    }

    /// The listeners for clients and brokers.
    pub fn broker_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|l| !l.is_controller)
    }

    /// The controller listeners.
    pub fn controller_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|l| l.is_controller)
    }
}

#[cfg(test)]
#[path = "broker_config_tests.rs"]
mod tests;
