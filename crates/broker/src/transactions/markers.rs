//! Transaction markers: writes those that the coordinator asks for into every partition of a transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_coordinator::transaction::api::{TopicPartition, TransactionMarkers};
use ottla_coordinator::transaction::{TransactionCoordinator, TransactionShard, TransactionState};
use ottla_coordinator::{GroupCoordinator, GroupShard};
use ottla_env::log_limit::LogLimit;
use ottla_env::time::{self, Instant};
use ottla_env::{supervisor, watch};
use ottla_metadata::image::NO_LEADER;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use ottla_storage::AppendOrigin;

use super::Transactions;
use super::marker::Marker;
use super::overdue::{self, Obstacle};
use crate::broker_context::BrokerContext;
use crate::coordinator_driver::Slot;
use crate::delayed::produce::wait_until_committed;
use crate::groups::Groups;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::peers::Peers;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::partition_errors;

/// Pause before markers that could not be written are tried again.
const RETRY: Duration = Duration::from_millis(50);
/// The same for markers that a partition refuses.
const RETRY_REFUSED: Duration = Duration::from_secs(5);
/// A marker that cannot be written for this time is logged.
const LATE: Duration = Duration::from_secs(30);
/// Longest wait for the followers of all partitions of a request.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for the response of another broker, which waits for its followers. The partitions may have another
/// leader then.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Writes the markers of this broker's transaction coordinator, here and at other brokers. Kafka class:
/// `TransactionMarkerChannelManager`.
#[derive(Debug)]
pub(crate) struct MarkerChannels {
    pub(super) context: Arc<BrokerContext>,
    /// Connections for markers only: a broker answers in order, and waits for its followers first.
    pub(super) peers: Peers,
    replicas: Arc<ReplicaManager>,
    groups: Arc<Groups>,
    transactions: Arc<Transactions>,
}

impl MarkerChannels {
    pub(crate) fn new(
        context: &Arc<BrokerContext>,
        replicas: &Arc<ReplicaManager>,
        groups: &Arc<Groups>,
        transactions: &Arc<Transactions>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: Arc::clone(context),
            peers: context.peers.further(),
            replicas: Arc::clone(replicas),
            groups: Arc::clone(groups),
            transactions: Arc::clone(transactions),
        })
    }
}

/// Writes markers until the broker stops. The next coordinator writes those that are missing.
pub(crate) async fn run(channels: Arc<MarkerChannels>, mut stopping: watch::Receiver<bool>) {
    loop {
        let markers = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            markers = channels.transactions.next_action() => markers,
        };
        let (channels, mut stopping) = (Arc::clone(&channels), stopping.clone());
        supervisor::spawn("transaction markers", async move {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => {}
                () = write_all(&channels, markers) => {}
            }
        });
    }
}

/// Writes the markers of a transaction. Each leader has a request of its own, so one that hangs delays no other.
async fn write_all(channels: &MarkerChannels, markers: TransactionMarkers) {
    ottla_env::probe("a transaction is decided");
    if markers.is_overdue {
        return write_overdue(channels, &markers).await;
    }
    let started = Instant::now();
    let mut requests = FuturesUnordered::new();
    let mut left = markers.partitions.clone();
    loop {
        for (leader, partitions) in by_leader(channels, &left) {
            requests.push(write_at(channels, &markers, leader, partitions, started));
        }
        match requests.next().await {
            // All are written, or another coordinator writes them now.
            None | Some(None) => return,
            Some(Some(unwritten)) => left = unwritten,
        }
    }
}

/// Writes the markers that an earlier release left out, and tells the coordinator. A partition whose records have an
/// unknown outcome gets none.
async fn write_overdue(channels: &MarkerChannels, markers: &TransactionMarkers) {
    let id = &*markers.transactional_id;
    for partition in &markers.partitions {
        loop {
            let settled = settle(channels, markers, partition).await;
            let Some(slot) = coordinating(channels, markers) else { return };
            let partitions = BTreeSet::from([partition.clone()]);
            match settled {
                Ok(()) => {
                    let report = |coordinator: &mut TransactionCoordinator, now| {
                        coordinator.markers_written(id, markers.producer, &partitions, now)
                    };
                    channels.transactions.act(&slot, report);
                    break;
                }
                Err(Obstacle::Disputed { .. }) if !is_ending(&slot, markers) => {
                    let report = |coordinator: &mut TransactionCoordinator, now| {
                        coordinator.markers_disputed(id, &partitions, now)
                    };
                    channels.transactions.act(&slot, report);
                    break;
                }
                Err(_) => time::sleep(RETRY_REFUSED).await,
            }
        }
    }
}

/// Writes a marker that the partition accepts, and logs why it cannot.
async fn settle(
    channels: &MarkerChannels,
    markers: &TransactionMarkers,
    partition: &TopicPartition,
) -> Result<(), Obstacle> {
    let state = |shard: &TransactionShard| shard.get(&markers.transactional_id).map(|transaction| transaction.state);
    let state = coordinating(channels, markers).and_then(|slot| slot.read(state).ok().flatten());
    let may_be_open = state.is_none_or(|state| state == TransactionState::Ongoing);
    let settled =
        overdue::settle(channels, partition, &markers.decisions, may_be_open, markers.coordinator_epoch).await;
    if let Err(cause) = &settled {
        let (topic, index) = partition;
        tracing::warn!(transactional_id = %markers.transactional_id, %topic, partition = index, commit = markers.commit, %cause,
            "a partition is missing a transaction marker, which blocks read_committed consumers; run `ottla txn explain` for the fix");
    }
    settled
}

/// The coordinator's partition of the id, as long as this broker leads it in the epoch of the markers.
fn coordinating(channels: &MarkerChannels, markers: &TransactionMarkers) -> Option<Arc<Slot<TransactionShard>>> {
    let slot = channels.transactions.slot_of(&markers.transactional_id).ok()?;
    (slot.leader_epoch() == markers.coordinator_epoch).then_some(slot)
}

/// Whether the transaction of these markers is the one that is ending.
fn is_ending(slot: &Slot<TransactionShard>, markers: &TransactionMarkers) -> bool {
    let is_ending = |shard: &TransactionShard| {
        shard.get(&markers.transactional_id).is_some_and(|t| t.state.is_ending() && t.producer() == markers.producer)
    };
    slot.read(is_ending).unwrap_or(false)
}

/// Writes markers at one leader, and tells the coordinator. Returns the partitions that still need theirs, after a
/// pause; `None` if this broker is not the coordinator any more.
async fn write_at(
    channels: &MarkerChannels,
    markers: &TransactionMarkers,
    leader: Option<i32>,
    partitions: Vec<TopicPartition>,
    started: Instant,
) -> Option<BTreeSet<TopicPartition>> {
    let marker = Marker {
        producer: markers.producer,
        commit: markers.commit,
        coordinator_epoch: markers.coordinator_epoch,
        transaction_version: markers.transaction_version,
    };
    let all = |code| partitions.iter().map(|partition| (partition.clone(), code)).collect();
    let results = match leader {
        None => all(ErrorCode::None),
        Some(NO_LEADER) => all(ErrorCode::LeaderNotAvailable),
        Some(leader) if leader == channels.context.config.node_id => write_here(channels, partitions, marker).await,
        Some(leader) => write_there(channels, leader, partitions, marker).await,
    };
    let slot = coordinating(channels, markers)?;
    let (mut written, mut left, mut pause) = (BTreeSet::new(), BTreeSet::new(), RETRY);
    for (partition, code) in results {
        let is_written = match code {
            ErrorCode::None => true,
            // The partition may have nothing that waits for this marker, or need one of another epoch.
            ErrorCode::InvalidProducerEpoch | ErrorCode::InvalidTxnState => {
                let settled = settle(channels, markers, &partition).await;
                pause = if settled.is_ok() { pause } else { RETRY_REFUSED };
                settled.is_ok()
            }
            code => {
                log_late(markers, &partition, code, started);
                ottla_env::probe("a marker is retried");
                false
            }
        };
        if is_written { &mut written } else { &mut left }.insert(partition);
    }
    if !written.is_empty() {
        ottla_env::probe("a marker is written");
        let report = |coordinator: &mut TransactionCoordinator, now| {
            coordinator.markers_written(&markers.transactional_id, markers.producer, &written, now)
        };
        channels.transactions.act(&slot, report);
    }
    if !left.is_empty() {
        time::sleep(pause).await;
    }
    Some(left)
}

/// Logs the error of a marker that could not be written for [`LATE`].
fn log_late(markers: &TransactionMarkers, (topic, index): &TopicPartition, code: ErrorCode, started: Instant) {
    static LATE_MARKERS: LogLimit = LogLimit::new();
    let waits = started.elapsed();
    if waits >= LATE
        && let Some(suppressed) = LATE_MARKERS.allow("marker")
    {
        tracing::warn!(transactional_id = %markers.transactional_id, %topic, partition = index, commit = markers.commit, ?waits,
            error = %code, suppressed, "cannot write a transaction marker; read_committed consumers are blocked on this partition");
    }
}

/// Groups partitions by their leaders; `None` for partitions that were deleted.
fn by_leader(
    channels: &MarkerChannels,
    partitions: &BTreeSet<TopicPartition>,
) -> BTreeMap<Option<i32>, Vec<TopicPartition>> {
    let image = channels.context.image();
    let mut leaders: BTreeMap<Option<i32>, Vec<TopicPartition>> = BTreeMap::new();
    for (topic, index) in partitions {
        let leader = image.topics.partition(topic, *index).map(|registration| registration.leader);
        leaders.entry(leader).or_default().push((Arc::clone(topic), *index));
    }
    leaders
}

pub(super) async fn write_here(
    channels: &MarkerChannels,
    partitions: Vec<TopicPartition>,
    marker: Marker,
) -> Vec<(TopicPartition, ErrorCode)> {
    let wanted: Vec<_> = partitions.iter().map(|(topic, index)| (&**topic, *index, marker)).collect();
    let codes = write(&channels.replicas, &channels.groups, &wanted).await;
    partitions.into_iter().zip(codes).collect()
}

/// Sends WriteTxnMarkers to another broker.
pub(super) async fn write_there(
    channels: &MarkerChannels,
    leader: i32,
    partitions: Vec<TopicPartition>,
    marker: Marker,
) -> Vec<(TopicPartition, ErrorCode)> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in &partitions {
        topics.entry(topic).or_default().push(*index);
    }
    let topics = topics.into_iter().map(|(name, partition_indexes)| WritableTxnMarkerTopic {
        name,
        partition_indexes,
        ..WritableTxnMarkerTopic::default()
    });
    let request = WriteTxnMarkersRequest {
        markers: vec![WritableTxnMarker {
            producer_id: marker.producer.id,
            producer_epoch: marker.producer.epoch,
            transaction_result: marker.commit,
            topics: topics.collect(),
            coordinator_epoch: marker.coordinator_epoch,
            transaction_version: i8::try_from(marker.transaction_version).unwrap_or(0),
            ..WritableTxnMarker::default()
        }],
        ..WriteTxnMarkersRequest::default()
    };
    let mut codes = BTreeMap::new();
    match channels.peers.request(leader, &request, RESPONSE_TIMEOUT).await {
        Ok(response) => {
            let topics = response.decode().map(|response| response.markers).unwrap_or_default();
            for topic in topics.iter().flat_map(|marker| &marker.topics) {
                for partition in &topic.partitions {
                    codes.insert((topic.name.to_owned(), partition.partition_index), partition.error_code);
                }
            }
        }
        Err(cause) => tracing::debug!(leader, %cause, "WriteTxnMarkers failed; retrying"),
    }
    let code = |(topic, index): &TopicPartition| {
        let code = codes.get(&(topic.to_string(), *index)).copied().and_then(ErrorCode::from_code);
        code.unwrap_or(ErrorCode::RequestTimedOut)
    };
    partitions.iter().map(|partition| (partition.clone(), code(partition))).collect()
}

/// Writes markers into partitions that this broker leads, and waits until they are committed. The followers copy them
/// all at the same time. Returns the error code of each.
pub(crate) async fn write(
    replicas: &ReplicaManager,
    groups: &Groups,
    wanted: &[(&str, i32, Marker)],
) -> Vec<ErrorCode> {
    let append =
        |(topic, index, marker): &(&str, i32, Marker)| AppendedMarker::new(replicas, groups, topic, *index, *marker);
    let appended: Vec<_> = wanted.iter().map(append).collect();
    let due = Instant::now() + COMMIT_TIMEOUT;
    let mut codes = Vec::with_capacity(appended.len());
    for marker in appended {
        let written = match marker {
            Ok(marker) => marker.finish(groups, due).await,
            Err(code) => Err(code),
        };
        codes.push(written.err().unwrap_or(ErrorCode::None));
    }
    codes
}

/// A marker that is in the log, and may not be committed yet.
struct AppendedMarker {
    marker: Marker,
    partition: Arc<Partition>,
    leader_epoch: i32,
    /// Offset behind the marker.
    end: i64,
    /// The group coordinator of the partition.
    groups: Option<Arc<Slot<GroupShard>>>,
}

impl AppendedMarker {
    fn new(
        replicas: &ReplicaManager,
        groups: &Groups,
        topic: &str,
        index: i32,
        marker: Marker,
    ) -> Result<Self, ErrorCode> {
        let partition = replicas.find(topic, index).map_err(partition_errors::missing)?;
        // A coordinator that does not serve yet may have read the log already, and would miss the marker.
        let groups = if topic == OFFSETS_TOPIC { Some(groups.slot_at(index).map_err(not_serving)?) } else { None };
        let (leader_epoch, end) = match &groups {
            Some(slot) => slot.while_serving(|epoch| append(&partition, epoch, marker)).map_err(not_serving)??,
            None => append(&partition, -1, marker)?,
        };
        Ok(Self { marker, partition, leader_epoch, end, groups })
    }

    /// Waits until the marker is committed. The group coordinator then applies the offsets of the transaction.
    async fn finish(self, coordinators: &Groups, due: Instant) -> Result<(), ErrorCode> {
        let Self { marker, partition, leader_epoch, end, groups } = self;
        let patience = due.saturating_duration_since(Instant::now());
        wait_until_committed(&partition, leader_epoch, end, patience).await?;
        if let Some(slot) = groups {
            let end_transaction =
                |groups: &mut GroupCoordinator, now| groups.marker_written(marker.producer.id, marker.commit, now);
            coordinators.act(&slot, end_transaction);
        }
        Ok(())
    }
}

/// Transaction coordinators retry NOT_LEADER_OR_FOLLOWER, and no error of coordinators.
fn not_serving(_: ErrorCode) -> ErrorCode {
    ErrorCode::NotLeaderOrFollower
}

/// Appends a marker in a leader epoch, or in the current one for -1. Returns the epoch, and the offset behind the
/// marker.
fn append(partition: &Arc<Partition>, leader_epoch: i32, marker: Marker) -> Result<(i32, i64), ErrorCode> {
    // Apache Kafka's coordinators repeat no other error of leaderships.
    let leader_epoch = partition.check_leader(leader_epoch).map_err(|_| ErrorCode::NotLeaderOrFollower)?;
    if partition.skips_marker(marker.producer.id) {
        return Ok((leader_epoch, partition.log().log_end_offset()));
    }
    let now_ms = time::wall_clock_ms();
    let origin = AppendOrigin::TransactionMarker { transaction_version: marker.transaction_version };
    let appended = partition
        .append(&mut marker.batch(leader_epoch, now_ms), true, origin, now_ms)
        .map_err(|cause| partition_errors::append_refused_by(partition, &cause))?;
    Ok((leader_epoch, appended.info.last_offset + 1))
}
