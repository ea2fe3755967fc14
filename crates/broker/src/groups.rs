//! The group coordinator of this broker: a [`CoordinatorDriver`] over `__consumer_offsets`.

pub(crate) mod heartbeats;

use std::sync::Arc;

use ottla_coordinator::GroupShard;
use ottla_coordinator::group::api::JOIN_EPOCH;
use ottla_coordinator::group::call::Call;
use ottla_coordinator::group::config::{
    Bounded, ConsumerGroupConfig, GroupConfig, ShareGroupConfig, StreamsGroupConfig,
};
use ottla_env::time;
use ottla_metadata::MetadataView;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;
use ottla_protocol::compression::Compression;

use crate::context::BrokerRequest;
use crate::coordinator_driver::CoordinatorDriver;
use crate::replica::manager::ReplicaManager;

/// Longest group id that fits the key of a record. Kafka fails to write longer ones.
const MAX_GROUP_ID_BYTES: usize = 32_000;

/// The groups of this broker.
pub type Groups = CoordinatorDriver<GroupShard>;

/// The group coordinator, without partitions.
#[must_use]
pub(crate) fn new(config: &BrokerConfig, replicas: Arc<ReplicaManager>, metadata: MetadataView) -> Groups {
    let compression = Compression::from_attributes(config.offsets_topic_compression_codec).unwrap_or_default();
    let config = group_config(config, metadata.clone());
    CoordinatorDriver::new(move |_epoch| config.clone(), compression, replicas, metadata)
}

impl Groups {
    /// Handles a request of a group. JoinGroup and SyncGroup may wait long.
    ///
    /// # Errors
    /// NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, or INVALID_GROUP_ID for an id that does not fit a record.
    pub(crate) async fn request<C: Call>(&self, group: &str, call: C) -> Result<C::Response, ErrorCode> {
        if group.len() > MAX_GROUP_ID_BYTES {
            return Err(ErrorCode::InvalidGroupId);
        }
        C::response(self.ask(group, call.into_request()).await?).ok_or(ErrorCode::UnknownServerError)
    }

    /// Reports the end of a member's connection. Its last heartbeat came at `heard_ms`, the next is due in `due_ms`.
    fn on_disconnect(&self, (group, member): (&str, &str), heard_ms: i64, due_ms: i64) {
        // Each new coordinator gives its members a whole session, also if it is this broker again.
        if let Some(slot) = self.slot_of(group).ok().filter(|slot| slot.began_ms() <= heard_ms) {
            self.act(&slot, |shard, now| shard.on_disconnect(group, member, due_ms, now));
        }
    }
}

/// Notes that a request of a member has arrived: its group and its id.
pub(crate) fn arrived(cx: &BrokerRequest, member: (&str, &str)) {
    cx.broker.heartbeats.arrived(&cx.connection, member);
}

/// Notes the answer to a request of a member: its group, its id, and its instance id if it is static.
pub(crate) fn heard(cx: &BrokerRequest, member: (&str, &str, Option<&str>), error: ErrorCode) {
    match error {
        ErrorCode::None => cx.broker.heartbeats.heard(&cx.connection, member, time::monotonic_ms()),
        ErrorCode::UnknownMemberId => left(cx, (member.0, member.1)),
        _ => {}
    }
}

/// Notes the answer to a heartbeat with a member epoch. A member with a negative epoch has left.
pub(crate) fn heard_in_epoch(cx: &BrokerRequest, member: (&str, &str, Option<&str>), epoch: i32, error: ErrorCode) {
    match epoch < JOIN_EPOCH && error.is_none() {
        true => left(cx, (member.0, member.1)),
        false => heard(cx, member, error),
    }
}

/// Notes that a group no longer has a member: the group and the id of the member.
pub(crate) fn left(cx: &BrokerRequest, member: (&str, &str)) {
    cx.broker.heartbeats.left(member);
}

/// Whether the cluster and this broker serve consumer groups (KIP-848).
pub(crate) fn serves_consumer_protocol(config: &BrokerConfig, image: &MetadataImage) -> bool {
    let protocols = &config.group_coordinator_rebalance_protocols;
    image.features.level("group.version") > 0 && protocols.iter().any(|protocol| protocol == "consumer")
}

/// Whether the cluster and this broker serve streams groups (KIP-1071).
pub(crate) fn serves_streams_protocol(config: &BrokerConfig, image: &MetadataImage) -> bool {
    let protocols = &config.group_coordinator_rebalance_protocols;
    image.features.level("streams.version") > 0 && protocols.iter().any(|protocol| protocol == "streams")
}

fn group_config(config: &BrokerConfig, metadata: MetadataView) -> GroupConfig {
    GroupConfig {
        initial_rebalance_delay_ms: config.group_initial_rebalance_delay_ms,
        min_session_timeout_ms: config.group_min_session_timeout_ms,
        max_session_timeout_ms: config.group_max_session_timeout_ms,
        max_size: usize::try_from(config.group_max_size).unwrap_or(usize::MAX),
        offset_metadata_max_bytes: usize::try_from(config.offset_metadata_max_bytes).unwrap_or(0),
        offsets_retention_ms: i64::from(config.offsets_retention_minutes) * 60_000,
        offsets_retention_check_interval_ms: config.offsets_retention_check_interval_ms,
        offsets_commit_timeout_ms: i64::from(config.offsets_commit_timeout_ms),
        consumer: consumer_config(config),
        share: share_config(config),
        streams: streams_config(config),
        metadata,
    }
}

fn share_config(config: &BrokerConfig) -> ShareGroupConfig {
    ShareGroupConfig {
        session_timeout_ms: Bounded {
            value: config.group_share_session_timeout_ms,
            min: config.group_share_min_session_timeout_ms,
            max: config.group_share_max_session_timeout_ms,
        },
        heartbeat_interval_ms: Bounded {
            value: config.group_share_heartbeat_interval_ms,
            min: config.group_share_min_heartbeat_interval_ms,
            max: config.group_share_max_heartbeat_interval_ms,
        },
        assignment_interval_ms: Bounded {
            value: config.group_share_assignment_interval_ms,
            min: config.group_share_min_assignment_interval_ms,
            max: config.group_share_max_assignment_interval_ms,
        },
        max_size: usize::try_from(config.group_share_max_size).unwrap_or(usize::MAX),
        initialize_retry_interval_ms: i64::from(config.group_share_initialize_retry_interval_ms),
        node_id: config.node_id,
    }
}

fn streams_config(config: &BrokerConfig) -> StreamsGroupConfig {
    StreamsGroupConfig {
        session_timeout_ms: Bounded {
            value: config.group_streams_session_timeout_ms,
            min: config.group_streams_min_session_timeout_ms,
            max: config.group_streams_max_session_timeout_ms,
        },
        heartbeat_interval_ms: Bounded {
            value: config.group_streams_heartbeat_interval_ms,
            min: config.group_streams_min_heartbeat_interval_ms,
            max: config.group_streams_max_heartbeat_interval_ms,
        },
        assignment_interval_ms: Bounded {
            value: config.group_streams_assignment_interval_ms,
            min: config.group_streams_min_assignment_interval_ms,
            max: config.group_streams_max_assignment_interval_ms,
        },
        initial_rebalance_delay_ms: Bounded {
            value: config.group_streams_initial_rebalance_delay_ms,
            min: 0,
            max: i32::MAX,
        },
        task_offset_interval_ms: Bounded {
            value: config.group_streams_task_offset_interval_ms,
            min: config.group_streams_min_task_offset_interval_ms,
            max: i32::MAX,
        },
        standby_replicas: Bounded {
            value: config.group_streams_num_standby_replicas,
            min: 0,
            max: config.group_streams_max_standby_replicas,
        },
        acceptable_recovery_lag: config.group_streams_acceptable_recovery_lag,
        rack_tags: config.group_streams_rack_aware_assignment_tags.clone(),
        max_size: usize::try_from(config.group_streams_max_size).unwrap_or(usize::MAX),
        reconnect_ms: heartbeats::reconnect_ms(config),
        node_id: config.node_id,
    }
}

fn consumer_config(config: &BrokerConfig) -> ConsumerGroupConfig {
    let allows = |direction: &str| {
        let policy = config.group_consumer_migration_policy.as_deref().unwrap_or_default();
        [direction, "bidirectional"].iter().any(|allowed| policy.eq_ignore_ascii_case(allowed))
    };
    ConsumerGroupConfig {
        session_timeout_ms: Bounded {
            value: config.group_consumer_session_timeout_ms,
            min: config.group_consumer_min_session_timeout_ms,
            max: config.group_consumer_max_session_timeout_ms,
        },
        heartbeat_interval_ms: Bounded {
            value: config.group_consumer_heartbeat_interval_ms,
            min: config.group_consumer_min_heartbeat_interval_ms,
            max: config.group_consumer_max_heartbeat_interval_ms,
        },
        assignment_interval_ms: Bounded {
            value: config.group_consumer_assignment_interval_ms,
            min: config.group_consumer_min_assignment_interval_ms,
            max: config.group_consumer_max_assignment_interval_ms,
        },
        assignors: config.group_consumer_assignors.clone(),
        max_size: usize::try_from(config.group_consumer_max_size).unwrap_or(usize::MAX),
        is_upgrade_enabled: allows("upgrade"),
        is_downgrade_enabled: allows("downgrade"),
        regex_refresh_interval_ms: i64::from(config.group_consumer_regex_refresh_interval_ms),
        node_id: config.node_id,
    }
}
