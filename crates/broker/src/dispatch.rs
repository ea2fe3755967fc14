//! The table of APIs: versions, listeners, scheduling class, handler and ACL operations of each API. ApiVersions
//! advertises exactly these rows.

use std::fmt;
use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use bytes::BytesMut;
use ottla_env::memory::{Permit, Pool};
use ottla_env::task;
use ottla_metadata::config::listeners::Listener;
use ottla_protocol::api::ApiKey;
use ottla_protocol::frame;
use tokio::sync::oneshot;

use crate::broker::Broker;
use crate::context::{CloseReason, ConnectionInfo, FromContext, HandlerResult, RequestContext};
use crate::quota::RequestTimer;
use crate::security::authorizer::{Operation, Permission, ResourceType};
use crate::server_context::ServerContext;
use crate::{audit, handlers};

/// How a connection schedules the requests of an API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchedulingClass {
    /// A synchronous handler on the connection's task (an append, a lookup). It may return a future for the part that
    /// waits (acks=all, a delayed fetch).
    Inline,
    /// An async handler. The connection handles later requests meanwhile.
    Waits,
    /// An async handler. The connection handles no later request until the response is written. For requests that
    /// change how later ones are handled: authentication, and transactional produce requests.
    Exclusive,
    /// Forwards the request to the controller, if the principal has the permissions of the row.
    Forward,
}

impl fmt::Display for SchedulingClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Inline => "inline",
            Self::Waits => "waits",
            Self::Exclusive => "exclusive",
            Self::Forward => "forward",
        })
    }
}

/// One row of the table.
#[derive(Debug, Clone, Copy)]
pub struct ApiRow {
    /// API.
    pub key: ApiKey,
    /// First advertised version.
    pub min: i16,
    /// Last advertised version.
    pub max: i16,
    /// Served on broker listeners.
    pub on_broker: bool,
    /// Served on controller listeners.
    pub on_controller: bool,
    /// Scheduling class.
    pub class: SchedulingClass,
    /// Permissions that the handler checks. Which of them a request needs depends on its content.
    pub permissions: &'static [Permission],
}

impl ApiRow {
    /// Whether the listener serves the API.
    #[must_use]
    pub fn is_on(&self, listener: &Listener) -> bool {
        if listener.is_controller { self.on_controller } else { self.on_broker }
    }
}

/// Header of a request whose API and version are served.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    correlation_id: i32,
    pub(crate) client_id: Option<Range<usize>>,
    body_at: usize,
}

impl Request {
    /// Stands for a message of a SASL mechanism without a request header.
    pub(crate) fn raw_sasl_message() -> Self {
        Self {
            api: ApiKey::SaslAuthenticate,
            version: RAW_SASL_VERSION,
            correlation_id: 0,
            client_id: None,
            body_at: 4,
        }
    }
}

/// The version of [`Request::raw_sasl_message`], which no request has.
pub(crate) const RAW_SASL_VERSION: i16 = -1;

macro_rules! apis {
    ($($key:ident $min:literal..=$max:literal $listener:ident $class:ident $handler:ident
       [$($operation:ident $resource:ident),*];)*) => {
        /// All served APIs, ordered by key.
        pub const APIS: &[ApiRow] = &[$(ApiRow {
            key: ApiKey::$key,
            min: $min,
            max: $max,
            on_broker: apis!(@broker $listener),
            on_controller: apis!(@controller $listener),
            class: apis!(@class $class),
            permissions: &[$(Permission { operation: Operation::$operation, resource: ResourceType::$resource }),*],
        }),*];

        fn call_handler(cx: RequestContext) -> Result<HandlerResult, CloseReason> {
            match cx.api {
                $(ApiKey::$key => apis!(@$class cx $handler),)*
                // Unreachable: `read` accepts only rows of the table.
                other => Err(CloseReason::UnknownApi(other as i16)),
            }
        }
    };
    (@broker broker) => { true };
    (@broker controller) => { false };
    (@broker both) => { true };
    (@controller broker) => { false };
    (@controller controller) => { true };
    (@controller both) => { true };
    (@class inline) => { SchedulingClass::Inline };
    (@class waits) => { SchedulingClass::Waits };
    (@class exclusive) => { SchedulingClass::Exclusive };
    (@class forward) => { SchedulingClass::Forward };
    (@inline $cx:ident $handler:ident) => { handlers::$handler::handle(FromContext::from_context($cx)?) };
    (@forward $cx:ident $handler:ident) => { handlers::$handler::handle($cx) };
    (@waits $cx:ident $handler:ident) => { Ok(HandlerResult::Later(apis!(@future $cx $handler))) };
    (@exclusive $cx:ident $handler:ident) => { Ok(HandlerResult::Exclusive(apis!(@future $cx $handler))) };
    (@future $cx:ident $handler:ident) => {{
        let cx = FromContext::from_context($cx)?;
        Box::pin(async move { handlers::$handler::handle(&cx).await })
    }};
}

apis! {
    // API                        versions  listener    class      handler                           permissions
    Produce                       0..=13    broker      inline     produce                           [Write Topic, Write TransactionalId];
    Fetch                         4..=18    both        inline     fetch                             [Read Topic, ClusterAction Cluster];
    ListOffsets                   1..=11    broker      waits      list_offsets                      [Describe Topic, ClusterAction Cluster];
    Metadata                      0..=13    broker      waits      metadata                          [Describe Topic, Create Topic, Create Cluster, Describe Cluster];
    OffsetCommit                  2..=10    broker      waits      offset_commit                     [Read Group, Read Topic];
    OffsetFetch                   1..=10    broker      waits      offset_fetch                      [Describe Group, Describe Topic];
    FindCoordinator               0..=6     broker      waits      find_coordinator                  [Describe Group, Describe TransactionalId, ClusterAction Cluster];
    JoinGroup                     0..=9     broker      waits      join_group                        [Read Group];
    Heartbeat                     0..=4     broker      waits      heartbeat                         [Read Group];
    LeaveGroup                    0..=5     broker      waits      leave_group                       [Read Group];
    SyncGroup                     0..=5     broker      waits      sync_group                        [Read Group];
    DescribeGroups                0..=6     broker      waits      describe_groups                   [Describe Group];
    ListGroups                    0..=5     broker      waits      list_groups                       [Describe Cluster, Describe Group];
    SaslHandshake                 0..=1     both        exclusive  sasl                              [];
    ApiVersions                   0..=5     both        inline     api_versions                      [];
    CreateTopics                  2..=7     both        waits      create_topics                     [Create Cluster, Create Topic, DescribeConfigs Topic];
    DeleteTopics                  1..=6     both        waits      delete_topics                     [Delete Cluster, Delete Topic, Describe Topic];
    DeleteRecords                 0..=2     broker      waits      delete_records                    [Delete Topic];
    InitProducerId                0..=5     broker      waits      init_producer_id                  [IdempotentWrite Cluster, Write Topic, Write TransactionalId];
    OffsetForLeaderEpoch          2..=4     broker      inline     offset_for_leader_epoch           [Describe Topic, ClusterAction Cluster];
    AddPartitionsToTxn            0..=5     broker      waits      add_partitions_to_txn             [Write TransactionalId, Write Topic, ClusterAction Cluster];
    AddOffsetsToTxn               0..=4     broker      waits      add_offsets_to_txn                [Write TransactionalId, Read Group];
    EndTxn                        0..=5     broker      waits      end_txn                           [Write TransactionalId];
    WriteTxnMarkers               1..=2     broker      inline     write_txn_markers                 [ClusterAction Cluster, Alter Cluster];
    TxnOffsetCommit               0..=6     broker      waits      txn_offset_commit                 [Write TransactionalId, Read Group, Read Topic];
    DescribeAcls                  1..=3     both        waits      acls                              [Describe Cluster];
    CreateAcls                    1..=3     both        waits      acls                              [Alter Cluster];
    DeleteAcls                    1..=3     both        waits      acls                              [Alter Cluster];
    DescribeConfigs               1..=4     both        waits      describe_configs                  [DescribeConfigs Topic, DescribeConfigs Cluster, DescribeConfigs Group];
    AlterConfigs                  0..=2     both        waits      alter_configs                     [AlterConfigs Topic, AlterConfigs Cluster, AlterConfigs Group];
    AlterReplicaLogDirs           1..=2     broker      waits      alter_replica_log_dirs            [Alter Cluster];
    DescribeLogDirs               1..=5     broker      waits      describe_log_dirs                 [Describe Cluster];
    SaslAuthenticate              0..=2     both        exclusive  sasl                              [];
    CreatePartitions              0..=3     both        waits      create_partitions                 [Alter Topic];
    CreateDelegationToken         1..=3     both        waits      delegation_tokens                 [CreateTokens User];
    RenewDelegationToken          1..=2     both        waits      delegation_tokens                 [];
    ExpireDelegationToken         1..=2     both        waits      delegation_tokens                 [];
    DescribeDelegationToken       1..=3     both        waits      delegation_tokens                 [Describe DelegationToken, DescribeTokens User];
    DeleteGroups                  0..=3     broker      waits      delete_groups                     [Delete Group];
    ElectLeaders                  0..=2     both        waits      elect_leaders                     [Alter Cluster];
    IncrementalAlterConfigs       0..=1     both        waits      incremental_alter_configs         [AlterConfigs Topic, AlterConfigs Cluster, AlterConfigs Group];
    AlterPartitionReassignments   0..=1     both        forward    forwarded                         [Alter Cluster];
    ListPartitionReassignments    0..=0     both        forward    forwarded                         [Describe Cluster];
    OffsetDelete                  0..=0     broker      waits      offset_delete                     [Delete Group, Read Topic];
    DescribeClientQuotas          0..=1     broker      inline     describe_client_quotas            [DescribeConfigs Cluster];
    AlterClientQuotas             0..=1     both        waits      alter_client_quotas               [AlterConfigs Cluster];
    DescribeUserScramCredentials  0..=0     both        inline     describe_user_scram_credentials   [Describe Cluster];
    AlterUserScramCredentials     0..=0     both        waits      alter_user_scram_credentials      [Alter Cluster];
    Vote                          0..=2     controller  forward    forwarded                         [ClusterAction Cluster];
    BeginQuorumEpoch              0..=1     controller  forward    forwarded                         [ClusterAction Cluster];
    EndQuorumEpoch                0..=1     controller  forward    forwarded                         [ClusterAction Cluster];
    DescribeQuorum                0..=2     both        waits      describe_quorum                   [Describe Cluster];
    AlterPartition                2..=3     controller  forward    forwarded                         [ClusterAction Cluster];
    UpdateFeatures                0..=2     both        waits      update_features                   [Alter Cluster];
    Envelope                      0..=0     controller  waits      envelope                          [ClusterAction Cluster];
    FetchSnapshot                 0..=1     controller  forward    forwarded                         [ClusterAction Cluster];
    DescribeCluster               0..=2     both        inline     describe_cluster                  [Describe Cluster];
    DescribeProducers             0..=0     broker      inline     describe_producers                [Read Topic];
    BrokerRegistration            0..=4     controller  forward    forwarded                         [ClusterAction Cluster];
    BrokerHeartbeat               0..=2     controller  forward    forwarded                         [ClusterAction Cluster];
    UnregisterBroker              0..=0     both        forward    forwarded                         [Alter Cluster];
    DescribeTransactions          0..=0     broker      inline     describe_transactions             [Describe TransactionalId];
    ListTransactions              0..=2     broker      waits      list_transactions                 [];
    AllocateProducerIds           0..=0     controller  forward    forwarded                         [ClusterAction Cluster];
    ConsumerGroupHeartbeat        0..=1     broker      waits      consumer_group_heartbeat          [Read Group, Describe Topic];
    ConsumerGroupDescribe         0..=1     broker      waits      consumer_group_describe           [Describe Group, Describe Topic];
    ControllerRegistration        0..=0     controller  forward    forwarded                         [ClusterAction Cluster];
    GetTelemetrySubscriptions     0..=0     broker      inline     get_telemetry_subscriptions       [];
    PushTelemetry                 0..=0     broker      inline     push_telemetry                    [];
    AssignReplicasToDirs          0..=0     controller  forward    forwarded                         [ClusterAction Cluster];
    ListConfigResources           0..=1     broker      inline     list_config_resources             [DescribeConfigs Cluster];
    DescribeTopicPartitions       0..=0     broker      inline     describe_topic_partitions         [Describe Topic];
    ShareGroupHeartbeat           1..=1     broker      waits      share_group_heartbeat             [Read Group, Describe Topic];
    ShareGroupDescribe            1..=1     broker      waits      share_group_describe              [Describe Group, Describe Topic];
    ShareFetch                    1..=2     broker      waits      share_fetch                       [Read Group, Read Topic];
    ShareAcknowledge              1..=2     broker      waits      share_acknowledge                 [Read Group, Read Topic];
    AddRaftVoter                  0..=1     both        forward    forwarded                         [Alter Cluster];
    RemoveRaftVoter               0..=0     both        forward    forwarded                         [Alter Cluster];
    UpdateRaftVoter               0..=0     controller  forward    forwarded                         [ClusterAction Cluster];
    InitializeShareGroupState     0..=0     broker      waits      share_group_state                 [ClusterAction Cluster];
    ReadShareGroupState           0..=0     broker      waits      share_group_state                 [ClusterAction Cluster];
    WriteShareGroupState          0..=1     broker      waits      share_group_state                 [ClusterAction Cluster];
    DeleteShareGroupState         0..=0     broker      waits      share_group_state                 [ClusterAction Cluster];
    ReadShareGroupStateSummary    0..=1     broker      waits      share_group_state                 [ClusterAction Cluster];
    StreamsGroupHeartbeat         0..=1     broker      waits      streams_group_heartbeat           [Read Group, Describe Topic, Create Cluster, Create Topic];
    StreamsGroupDescribe          0..=1     broker      waits      streams_group_describe            [Describe Group, Describe Topic];
    DescribeShareGroupOffsets     0..=1     broker      waits      describe_share_group_offsets      [Describe Group, Describe Topic];
    AlterShareGroupOffsets        0..=0     broker      waits      alter_share_group_offsets         [Read Group, Read Topic];
    DeleteShareGroupOffsets       0..=0     broker      waits      delete_share_group_offsets        [Delete Group, Read Topic];
    UnregisterController          0..=0     both        forward    forwarded                         [Alter Cluster];
}

/// Decodes the header of a frame and checks its API and version.
pub(crate) fn read(info: &ConnectionInfo, frame: &[u8]) -> Result<Request, (&'static str, i16, CloseReason)> {
    let bytes = frame.get(4..).unwrap_or_default();
    let head = frame::read_request_head(bytes).map_err(|e| ("header", 0, CloseReason::BadHeader(e.to_string())))?;
    let served = |row: &&ApiRow| row.is_on(&info.listener);
    let Some(row) = ApiKey::from_code(head.api_key).and_then(row_of).filter(served) else {
        let name = ApiKey::from_code(head.api_key).map_or("unknown API", ApiKey::name);
        return Err((name, head.api_version, CloseReason::UnknownApi(head.api_key)));
    };
    // ApiVersions handles unknown versions itself: its response contains an error and the served ranges (KIP-511).
    // Produce is advertised from version 0, for old clients that look only for the range, and served from version 3.
    let (min, max, api) = (row.min.max(row.key.min_version()), row.max, row.key.name());
    if row.key != ApiKey::ApiVersions && !(min..=max).contains(&head.api_version) {
        let cause = CloseReason::UnsupportedVersion { api, version: head.api_version, min, max };
        return Err((api, head.api_version, cause));
    }
    let client_id = head.client_id.map(|id| {
        let start = 4 + (id.as_ptr() as usize - bytes.as_ptr() as usize);
        start..start + id.len()
    });
    Ok(Request {
        api: row.key,
        version: head.api_version,
        correlation_id: head.correlation_id,
        client_id,
        body_at: 4 + head.body_at,
    })
}

/// Calls the handler of a request.
pub(crate) fn handle(
    server: &Arc<ServerContext>,
    broker: Option<&Arc<Broker>>,
    info: &Arc<ConnectionInfo>,
    request: &Request,
    frame: BytesMut,
    permit: Permit,
) -> Result<HandlerResult, CloseReason> {
    server.counters.request(request.api);
    let cx = RequestContext {
        server: Arc::clone(server),
        broker: broker.map(Arc::clone),
        connection: Arc::clone(info),
        api: request.api,
        version: request.version,
        correlation_id: request.correlation_id,
        client_id: request.client_id.clone(),
        frame,
        body_at: request.body_at,
        permit,
        thread_time: None,
        denials: AtomicU32::new(0),
    };
    match server.large_requests.reservation(cx.api, cx.frame.len(), info.listener.is_controller) {
        None => call_audited(cx),
        Some((pool, bytes)) => Ok(call_with_memory(cx, pool, bytes)),
    }
}

/// Calls the handler once its memory is available. Later requests of the connection do not overtake it.
fn call_with_memory(cx: RequestContext, pool: Pool, bytes: usize) -> HandlerResult {
    let (connection, (client, client_gone)) = (Arc::clone(&cx.connection), oneshot::channel::<()>());
    let handled = async move {
        let _reserved = tokio::select! {
            biased;
            reserved = pool.acquire(bytes) => reserved,
            // The client has timed out, and the request could overwrite a later one.
            _ = client_gone => return Ok(HandlerResult::Nothing { mute_ms: 0 }),
        };
        call_audited(cx)?.finished().await
    };
    // In a separate task, so that a client that does not read its responses cannot block the queue.
    HandlerResult::Exclusive(Box::pin(async move {
        let mut handler = task::spawn("large request", handled);
        let early = connection.until_stream_ends(&mut handler).await;
        drop(client);
        let joined = if let Some(joined) = early { joined } else { handler.await };
        joined.unwrap_or_else(|error| resume_unwind(Box::new(error.to_string())))
    }))
}

#[inline]
fn call_audited(cx: RequestContext) -> Result<HandlerResult, CloseReason> {
    if audit::is_change(cx.api) { audit::record(cx, call_timed) } else { call_timed(cx) }
}

#[inline]
fn call_timed(mut cx: RequestContext) -> Result<HandlerResult, CloseReason> {
    match RequestTimer::start(&mut cx) {
        None => call_handler(cx),
        Some(timer) => timer.measure(|| call_handler(cx)),
    }
}

/// The row of an API.
#[must_use]
pub fn row_of(key: ApiKey) -> Option<&'static ApiRow> {
    APIS.iter().find(|row| row.key == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranges of Kafka 4.4. Kafka advertises Produce from 0 and serves it from 3 (KAFKA-18659).
    #[test]
    fn the_table_advertises_kafkas_ranges() {
        for row in APIS {
            let min = if row.key == ApiKey::Produce { 0 } else { row.key.min_version() };
            assert_eq!((row.min, row.max), (min, row.key.max_version()), "{}", row.key.name());
            assert!(!row.on_broker || row.key.on_broker(), "{}", row.key.name());
            assert!(!row.on_controller || row.key.on_controller(), "{}", row.key.name());
        }
        assert!(APIS.windows(2).all(|w| (w[0].key as i16) < (w[1].key as i16)), "ordered by key, no key twice");
    }
}
