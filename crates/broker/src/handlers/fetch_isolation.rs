//! Fetch isolation: up to which offset a Fetch or ListOffsets reads, by its replica id. Any client can send any replica
//! id, so a follower has to prove its own.
//!
//! | replica id | client | reads up to |
//! |---|---|---|
//! | 0 and above | follower: needs ClusterAction on the cluster, the id of another registered broker, and its epoch if the request has one | log end offset |
//! | -1 | consumer | high watermark, or last stable offset for read_committed |
//! | -2 and below | debugging consumer, which compares replicas | log end offset of any replica, leader or not; does not count as a follower |

use ottla_protocol::ErrorCode;

use crate::context::RequestContext;
use crate::replica::read::Reader;
use crate::security::authorizer::{Operation, Resource};

/// Replica id of consumers.
const CONSUMER: i32 = -1;
/// `isolation_level` of a consumer that reads only committed transactions.
const READ_COMMITTED: i8 = 1;

/// Returns the reader of a request. `epoch` is the broker epoch of the request, `None` for ListOffsets.
///
/// # Errors
/// CLUSTER_AUTHORIZATION_FAILED for a follower that is not authorized. BROKER_ID_NOT_REGISTERED or STALE_BROKER_EPOCH
/// for a broker whose registration this node does not know: it may have started a moment ago.
pub(crate) fn reader(
    cx: &RequestContext,
    id: i32,
    epoch: Option<i64>,
    isolation_level: i8,
) -> Result<Reader, ErrorCode> {
    match id {
        CONSUMER if isolation_level == READ_COMMITTED => Ok(Reader::Committed),
        CONSUMER => Ok(Reader::Uncommitted),
        ..CONSUMER => Ok(Reader::Debugger),
        id => follower(cx, id, epoch).map(|()| Reader::Follower { id, broker_epoch: epoch.unwrap_or(-1) }),
    }
}

/// Checks that the client is a broker with this id and epoch.
fn follower(cx: &RequestContext, id: i32, epoch: Option<i64>) -> Result<(), ErrorCode> {
    // A fetch reports the progress of a replica, so it must not name this broker. ListOffsets changes nothing.
    let fetches_from_itself = epoch.is_some() && id == cx.server.config.node_id;
    if fetches_from_itself || !cx.authorized(Operation::ClusterAction, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    match cx.server.image().cluster.broker(id) {
        None => Err(ErrorCode::BrokerIdNotRegistered),
        Some(broker) if epoch.is_some_and(|epoch| epoch != broker.epoch) => Err(ErrorCode::StaleBrokerEpoch),
        Some(_) => Ok(()),
    }
}
