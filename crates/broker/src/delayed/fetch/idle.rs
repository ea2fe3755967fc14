//! Decides which partitions of a fetch session are idle, so that later requests can skip them.

use std::sync::Arc;

use ottla_storage::LogReadResult;

use super::{FetchParams, FetchPartitionData, FetchResult, offsets_of, read_of, watch_list};
use crate::context::BrokerRequest;
use crate::fetch_session::partitions::{Access, View};
use crate::fetch_session::{CachedPartition, FetchPartition, FetchPlan, SentOffsets};
use crate::replica::manager::Missing;
use crate::replica::partition::Partition;
use crate::replica::read::{Read, ReadOutcome, Reader};
use crate::security::authorizer::{Operation, Resource};

/// The view of a request; `None` if the authorizer does not report changes. Call this before authorizing a topic.
pub(crate) fn view(cx: &BrokerRequest, reader: Reader, rack: Option<Arc<str>>) -> Option<View> {
    let access = match reader {
        Reader::Follower { .. } => None,
        Reader::Uncommitted | Reader::Committed | Reader::Debugger => Some(Access {
            authorizer_version: cx.server.authorizer.rules_version()?,
            principal: cx.connection.principal.clone(),
            groups: cx.connection.sasl.as_ref().and_then(|session| session.groups()),
            address: cx.connection.peer.ip(),
        }),
    };
    Some(View { reader, rack, access })
}

/// Makes the partitions idle that a response does not list, unless something is pending for them.
pub(crate) fn update(
    cx: &BrokerRequest,
    plan: &FetchPlan,
    params: &FetchParams,
    result: &FetchResult,
    listed: &[bool],
) {
    for ((partition, data), listed) in plan.partitions.iter().zip(&result.partitions).zip(listed) {
        let FetchPartitionData::Records(info) = data else { continue };
        if *listed || !is_at_end(partition.fetch_offset, info, params.reader) {
            continue;
        }
        plan.set_idle(partition, |watcher, fetched_ms| {
            let replica = replica_of(cx, partition).ok()?;
            let watch = replica.watch(watch_list(&replica, params.reader), watcher);
            if !is_unchanged(&replica, partition, params, offsets_of(info)) {
                return None;
            }
            let Reader::Follower { id, .. } = params.reader else { return Some((watch, None)) };
            Some((watch, Some(replica.add_idle_follower(id, fetched_ms)?)))
        });
    }
}

/// Compares the session with a full scan. This is exact only in the simulation, where no other thread can be between a
/// change and its notification.
///
/// # Panics
/// If the plan skips a partition that a full scan would report.
pub(crate) fn verify(cx: &BrokerRequest, plan: &FetchPlan, params: &FetchParams) {
    let is_follower = matches!(params.reader, Reader::Follower { .. });
    for CachedPartition { partition, sent } in plan.idle() {
        let is_idle = replica_of(cx, &partition).is_ok_and(|replica| {
            // Another task is about to retire the partitions of a failed directory.
            let has_failed = replica.log().dir().check_online().is_err();
            let is_allowed = is_follower || cx.permits(Operation::Read, Resource::Topic(&replica.topic));
            is_allowed && (has_failed || sent.is_some_and(|sent| is_unchanged(&replica, &partition, params, sent)))
        });
        assert!(is_idle, "a fetch session missed a change: {partition:?}, {sent:?}, {params:?}");
    }
}

/// Whether the reader has everything. A read can also be empty because of `max_bytes` or a throttle.
fn is_at_end(fetch_offset: i64, info: &LogReadResult, reader: Reader) -> bool {
    match reader {
        Reader::Uncommitted => fetch_offset >= info.high_watermark,
        Reader::Committed => fetch_offset >= info.last_stable_offset,
        // These readers watch only the log end offset, so the high watermark must have reached it.
        Reader::Follower { .. } | Reader::Debugger => fetch_offset.min(info.high_watermark) >= info.log_end_offset,
    }
}

/// Whether a fetch would tell neither the client nor the replica anything new.
fn is_unchanged(replica: &Partition, partition: &FetchPartition, params: &FetchParams, sent: SentOffsets) -> bool {
    let read = Read { from_any_replica: params.rack.is_some(), max_bytes: 0, ..read_of(partition, params.reader) };
    let Ok(ReadOutcome::Records(info, _)) = replica.read(&read) else { return false };
    offsets_of(&info) == sent
        && is_at_end(read.offset, &info, read.reader)
        && params.rack.as_ref().is_none_or(|rack| replica.leader_for_consumer(rack).is_none())
        && replica.is_fetch_redundant(&read, partition.log_start_offset)
}

fn replica_of(cx: &BrokerRequest, partition: &FetchPartition) -> Result<Arc<Partition>, Missing> {
    let find = |topic: &str| cx.broker.replicas.find(topic, partition.index);
    super::with_topic(cx, partition, find).unwrap_or(Err(Missing::UnknownTopic))
}
