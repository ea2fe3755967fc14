//! Finds the positions of new partitions: the group's committed offsets, else the offset that `auto.offset.reset`
//! names.
//!
//! One request per leader is in flight, so a leader that does not answer delays only its own partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;
use ottla_protocol::ErrorCode;

use super::Consumer;
use super::assignment::{Place, ResetCause, ResetTo};
use super::requests::Event;
use crate::TopicPartition;
use crate::cluster::Cluster;
use crate::config::{ConsumerConfig, IsolationLevel, OffsetReset};
use crate::coordinator::Coordinator;
use crate::error::Error;
use crate::offsets;

/// Limits how long a leader that does not respond delays the other partitions.
const LOG_START_TIMEOUT: Duration = Duration::from_secs(1);

/// The new place of a partition.
#[derive(Debug)]
pub(super) struct Located {
    tp: TopicPartition,
    /// Version of the partition at the time of the request.
    version: u64,
    outcome: Result<Found, Error>,
}

#[derive(Debug)]
struct Found {
    place: Place,
    /// Leader epoch of the record before the position; -1 when unknown.
    leader_epoch: i32,
    /// The log start offset, if a group without a committed offset begins at the end.
    log_start: Option<i64>,
}

impl Found {
    fn new(place: Place) -> Self {
        Self { place, leader_epoch: -1, log_start: None }
    }
}

/// Partitions to locate, with their version.
type Unplaced<T> = BTreeMap<TopicPartition, (u64, T)>;

impl Consumer {
    pub(super) fn start_locating(&mut self, now_ms: i64) {
        let mut unplaced = self.assignment.unplaced(now_ms);
        unplaced.retain(|(tp, ..)| !self.locating.contains(tp));
        if unplaced.is_empty() {
            return;
        }
        let view = self.cluster.view();
        let mut committed: Unplaced<()> = BTreeMap::new();
        let mut resets: BTreeMap<Option<i32>, Unplaced<ResetTo>> = BTreeMap::new();
        for (tp, version, place) in unplaced {
            match place {
                Place::At { .. } => {}
                Place::Committed => drop(committed.insert(tp, (version, ()))),
                Place::Reset(to) => {
                    let leader = view.leader(&tp.topic, tp.partition).map(|(leader, _)| leader);
                    resets.entry(leader).or_default().insert(tp, (version, to));
                }
            }
        }
        if !committed.is_empty() {
            self.locating.extend(committed.keys().cloned());
            let (coordinator, policy) = (self.coordinator.clone(), self.config.auto_offset_reset);
            let (cluster, is_member) = (self.cluster.clone(), self.group.is_some());
            let lookup = self.listeners.assign.as_mut().map(|lookup| lookup(committed.keys().cloned().collect()));
            self.requests.start(async move {
                let asked = committed.keys().cloned().collect();
                let mut places = match lookup {
                    Some(lookup) => take_given(&mut committed, lookup.await),
                    None => Vec::new(),
                };
                if !committed.is_empty() {
                    places.extend(find_committed(coordinator.as_deref(), is_member, policy, committed).await);
                }
                if is_member {
                    find_log_starts(&cluster, &mut places).await;
                }
                Event::Located(asked, places)
            });
        }
        for wanted in resets.into_values() {
            self.locating.extend(wanted.keys().cloned());
            let (cluster, config) = (self.cluster.clone(), Arc::clone(&self.config));
            self.requests.start(async move {
                let asked = wanted.keys().cloned().collect();
                Event::Located(asked, reset(&cluster, &config, wanted).await)
            });
        }
    }

    pub(super) fn located(&mut self, asked: &[TopicPartition], places: Vec<Located>) {
        for tp in asked {
            self.locating.remove(tp);
        }
        let retry_ms = time::monotonic_ms() + self.config.client.retry_backoff.as_millis() as i64;
        for Located { tp, version, outcome } in places {
            let Some(state) = self.assignment.current_mut(&tp, version) else { continue };
            match outcome {
                Ok(Found { place, leader_epoch, log_start }) => {
                    (state.place, state.not_before_ms) = (place, 0);
                    (state.leader_epoch, state.fetched_epoch) = (leader_epoch, leader_epoch);
                    let cause = log_start.map(|log_start| ResetCause::NoCommittedOffset { log_start });
                    let cause = std::mem::replace(&mut state.reset_cause, cause);
                    if let (Some(cause), Place::At { position, .. }) = (cause, place) {
                        self.report_reset(&tp, cause, position);
                    }
                    let is_added = self.is_added(&tp);
                    if self.group.is_some() && place == Place::Reset(ResetTo::Latest) {
                        self.start_without_offset(&tp, is_added);
                    }
                }
                Err(e) => {
                    state.not_before_ms = retry_ms;
                    if e.is_retriable() {
                        tracing::debug!(partition = %tp, error = %e, "cannot find the offset yet; retrying");
                    } else {
                        self.failed = Some(e);
                    }
                }
            }
        }
    }

    /// Whether a partition was added after this consumer began to read its topic. The first call notes the count.
    fn is_added(&mut self, tp: &TopicPartition) -> bool {
        let count = self.cluster.view().topic(&tp.topic).map_or(0, |topic| topic.partitions.len());
        let index = usize::try_from(tp.partition).unwrap_or_default();
        match self.initial_partitions.get(&tp.topic) {
            Some(initial) => index >= *initial,
            // Metadata that lacks the partition is out of date.
            None if index >= count => false,
            None => {
                self.initial_partitions.insert(Arc::clone(&tp.topic), count);
                false
            }
        }
    }

    /// `latest` skips only the records from before the consumer's start. An added partition and a recreated topic have
    /// none.
    fn start_without_offset(&mut self, tp: &TopicPartition, is_added: bool) {
        // A group that never commits must not read the partition again after each rebalance.
        let was_read = self.histories.get(&tp.topic).is_some_and(|history| history.partitions.contains(&tp.partition));
        if is_added && !was_read {
            self.assignment.move_to(tp, Place::Reset(ResetTo::Earliest));
            return;
        }
        self.recall_topic(tp);
        if self.seems_recreated(tp)
            && let Some(state) = self.assignment.get_mut(tp)
        {
            state.reset_cause = None;
        }
    }
}

/// Removes the partitions for which the application has given an offset. After its failure, no partition may start.
fn take_given(wanted: &mut Unplaced<()>, given: Result<BTreeMap<TopicPartition, i64>, Error>) -> Vec<Located> {
    let mut places = Vec::new();
    wanted.retain(|tp, (version, ())| {
        let Some(offset) = given.as_ref().map(|given| given.get(tp)).transpose() else { return true };
        let outcome = offset.map(|&at| Found::new(Place::At { position: at, fetch: at })).map_err(Clone::clone);
        places.push(Located { tp: tp.clone(), version: *version, outcome });
        false
    });
    places
}

/// Adds the log start offsets of the partitions that will begin at their end. A failure only costs the report.
async fn find_log_starts(cluster: &Cluster, places: &mut [Located]) {
    let at_end = |located: &&mut Located| {
        located.outcome.as_ref().is_ok_and(|found| found.place == Place::Reset(ResetTo::Latest))
    };
    let places = Vec::from_iter(places.iter_mut().filter(at_end));
    let wanted = places.iter().map(|located| (located.tp.clone(), ResetTo::Earliest.timestamp())).collect();
    if places.is_empty() {
        return;
    }
    let starts = offsets::list_offsets(cluster, &wanted, IsolationLevel::ReadUncommitted);
    let starts = time::timeout(LOG_START_TIMEOUT, starts).await.unwrap_or_default();
    for Located { tp, outcome, .. } in places {
        if let (Ok(found), Some(Ok(start))) = (outcome, starts.get(tp)) {
            found.log_start = Some(start.offset);
        }
    }
}

/// Returns the committed offsets. A partition without one gets the place that `policy` names, for [`reset`].
async fn find_committed(
    coordinator: Option<&Coordinator>,
    is_member: bool,
    policy: OffsetReset,
    wanted: Unplaced<()>,
) -> Vec<Located> {
    let partitions: Vec<TopicPartition> = wanted.keys().cloned().collect();
    let committed = match coordinator {
        Some(coordinator) => offsets::fetch_stable(coordinator, &partitions, is_member).await,
        None => Ok(BTreeMap::new()),
    };
    let find = |tp: &TopicPartition| -> Result<Found, Error> {
        if let Some(at) = committed.as_ref().map_err(Clone::clone)?.get(tp) {
            let place = Place::At { position: at.offset, fetch: at.offset };
            return Ok(Found { leader_epoch: at.leader_epoch, ..Found::new(place) });
        }
        let no_offset = || Error::NoOffset { topic: tp.topic.to_string(), partition: tp.partition, offset: -1 };
        let to = ResetTo::of(policy).ok_or_else(no_offset)?;
        Ok(Found::new(Place::Reset(to)))
    };
    wanted.into_iter().map(|(tp, (version, ()))| Located { outcome: find(&tp), tp, version }).collect()
}

async fn reset(cluster: &Cluster, config: &ConsumerConfig, wanted: Unplaced<ResetTo>) -> Vec<Located> {
    let timestamps = wanted.iter().map(|(tp, (_, to))| (tp.clone(), to.timestamp())).collect();
    let mut found = offsets::list_offsets(cluster, &timestamps, config.isolation_level).await;
    // Without a record at or after the timestamp the consumer begins at the end.
    let has_none = |offset: &Result<offsets::FoundOffset, Error>| matches!(offset, Ok(f) if f.offset < 0);
    let ends: BTreeMap<_, _> =
        found.iter().filter(|(_, o)| has_none(o)).map(|(tp, _)| (tp.clone(), ResetTo::Latest.timestamp())).collect();
    if !ends.is_empty() {
        found.extend(offsets::list_offsets(cluster, &ends, config.isolation_level).await);
    }
    let find = |tp: &TopicPartition| match found.get(tp) {
        // The leader does not say where the partition ends. The log start would repeat all records.
        Some(Ok(f)) if f.offset < 0 => Err(Error::broker(tp.to_string(), ErrorCode::OffsetNotAvailable.code(), None)),
        Some(Ok(f)) => Ok(Found::new(Place::At { position: f.offset, fetch: f.offset })),
        Some(Err(e)) => Err(e.clone()),
        None => Err(offsets::leader_unknown(tp)),
    };
    wanted.into_iter().map(|(tp, (version, _))| Located { outcome: find(&tp), tp, version }).collect()
}
