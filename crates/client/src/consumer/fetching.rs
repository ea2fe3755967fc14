//! The consumer's fetches: one at a time per broker, responses into the buffer, records out of it.
//!
//! The consumer fetches ahead of its positions ([`Place::At`]), so the next fetch is in flight while the application
//! works. One buffered response per broker is enough for that; more would only use memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_env::log_limit::LogLimit;
use ottla_env::time;
use ottla_protocol::ErrorCode;

use super::Consumer;
use super::assignment::{PartitionState, Place, PreferredReplica, ResetCause, ResetTo};
use super::decode::{self, DecodeOptions, FREE_BYTES, FetchedRecords, Unpacked};
use super::fetch::{self, FetchOutcome, PartitionOutcome};
use super::gaps::report_replaced;
use super::record::ConsumerRecord;
use super::requests::Event;
use super::session::{Plan, Wanted};
use crate::TopicPartition;
use crate::cluster::ClusterView;
use crate::error::Error;

/// The consumer fetches again while it has buffered less than this, however small the responses are.
const MIN_READ_AHEAD_BYTES: usize = 1 << 20;

impl Consumer {
    /// Starts a fetch from each broker that has none in flight, while the buffer has room.
    pub(super) fn start_fetches(&mut self, now_ms: i64) {
        // Every poll passes here, also before each wait.
        self.publish_metrics();
        let buffered = self.buffer.bytes();
        let read_ahead = self.sessions.values().map(|session| session.response_bytes).sum::<usize>();
        if buffered >= read_ahead.max(MIN_READ_AHEAD_BYTES).min(self.config.fetch_max_bytes as usize)
            || self.memory.as_ref().is_some_and(|memory| !memory.allows_fetch(buffered))
        {
            return;
        }
        let view = self.cluster.view();
        let mut per_broker: BTreeMap<i32, BTreeMap<TopicPartition, Wanted>> = BTreeMap::new();
        for (tp, state) in self.assignment.iter() {
            let Place::At { fetch, .. } = state.place else { continue };
            if state.paused || state.not_before_ms > now_ms {
                continue;
            }
            let topic_id = view.topic(&tp.topic).map(|t| t.id).unwrap_or_default();
            match view.leader(&tp.topic, tp.partition) {
                Some((leader, leader_epoch)) => {
                    let replica = preferred_replica(state, &view, now_ms);
                    // A follower that lacks the last records would report them as truncated.
                    let last_epoch = if replica.is_none() { state.fetched_epoch } else { -1 };
                    let wanted = Wanted { topic_id, offset: fetch, leader_epoch, last_epoch };
                    per_broker.entry(replica.unwrap_or(leader)).or_default().insert(tp.clone(), wanted);
                }
                None => self.cluster.mark_stale(),
            }
        }
        for (broker, wanted) in per_broker {
            if self.fetching.insert(broker) {
                self.start_fetch(broker, wanted);
            }
        }
    }

    fn start_fetch(&mut self, broker: i32, wanted: BTreeMap<TopicPartition, Wanted>) {
        let plan = self.sessions.entry(broker).or_default().plan(wanted);
        let (cluster, config) = (self.cluster.clone(), Arc::clone(&self.config));
        let (allowed, permit) = self.memory.as_ref().map(|memory| memory.reserve(broker)).unzip();
        let allowed = allowed.and_then(|bytes| i32::try_from(bytes).ok()).unwrap_or(i32::MAX);
        let max_bytes = allowed.max(config.fetch_min_bytes.saturating_mul(2)).min(config.fetch_max_bytes);
        self.requests.start(async move {
            let mut outcome = fetch::fetch_up_to(max_bytes, &cluster, broker, &plan, &config).await;
            if let (Ok(response), Some(permit)) = (&mut outcome, permit) {
                response.count_in(permit);
            }
            Event::Fetched(broker, plan, outcome)
        });
    }

    pub(super) fn fetched(&mut self, broker: i32, plan: Plan, outcome: FetchOutcome) {
        self.fetching.remove(&broker);
        let session = self.sessions.entry(broker).or_default();
        let retry_ms = time::monotonic_ms() + self.config.client.retry_backoff.as_millis() as i64;
        let response = match outcome {
            Ok(response) => response,
            Err(e) => {
                session.failed();
                self.meter.fetch_errors += 1;
                self.cluster.mark_stale();
                self.delay(&plan, retry_ms);
                if !e.is_retriable() {
                    self.failed = Some(e);
                }
                return;
            }
        };
        session.response_bytes = response.body().len();
        if let Some(memory) = &mut self.memory {
            memory.record_response(broker, response.body().len());
        }
        let decoded = match response.decode() {
            Ok(decoded) => decoded,
            Err(e) => {
                session.failed();
                self.meter.fetch_errors += 1;
                self.failed = Some(e.into());
                return;
            }
        };
        self.meter.throttle_time.record_ms(decoded.throttle_time_ms);
        if decoded.error_code != 0 {
            self.meter.fetch_errors += 1;
            // The broker has dropped the session, or topic ids have changed: the next request is a full one.
            session.failed();
            if decoded.error_code != ErrorCode::FetchSessionIdNotFound.code() {
                self.cluster.mark_stale();
                self.delay(&plan, retry_ms);
            }
            return;
        }
        session.answered(decoded.session_id);
        let isolation = self.config.isolation_level;
        let unconfirmed =
            self.assignment.iter().filter(|(_, state)| state.identity.is_none() || state.high_watermark.is_none());
        let mut omitted: BTreeMap<_, _> = unconfirmed.filter_map(|(tp, _)| plan.all.get_key_value(tp)).collect();
        for (tp, outcome) in fetch::outcomes(&self.cluster, isolation, &plan, &response, &decoded) {
            omitted.remove(&tp);
            if matches!(outcome, PartitionOutcome::Again { .. } | PartitionOutcome::Failed(_)) {
                self.meter.fetch_errors += 1;
            }
            self.apply_outcome(&tp, &plan, outcome, retry_ms);
        }
        // An incremental response omits idle partitions, which also confirms that their topics exist.
        for (tp, asked) in omitted {
            // The session still has a partition that was revoked and assigned again, so only a new one reports its end.
            if decoded.throttle_time_ms == 0
                && self.assignment.get(tp).is_some_and(|state| state.high_watermark.is_none())
            {
                self.sessions.entry(broker).or_default().failed();
            }
            self.confirm_topic(tp, asked.topic_id, retry_ms);
        }
    }

    /// Fetches the partitions of a failed request again, from their leaders.
    fn delay(&mut self, plan: &Plan, until_ms: i64) {
        for tp in plan.all.keys() {
            if let Some(state) = self.assignment.get_mut(tp) {
                (state.not_before_ms, state.preferred) = (until_ms, None);
            }
        }
    }

    fn apply_outcome(&mut self, tp: &TopicPartition, plan: &Plan, outcome: PartitionOutcome, retry_ms: i64) {
        let (Some(asked), Some(state)) = (plan.all.get(tp), self.assignment.get(tp)) else { return };
        // The response to a request from before a seek has another offset.
        let Place::At { position, fetch } = state.place else { return };
        let is_paused = state.paused;
        if asked.offset != fetch || is_paused && !matches!(outcome, PartitionOutcome::Records { .. }) {
            return;
        }
        let has_log = !matches!(outcome, PartitionOutcome::Again { .. } | PartitionOutcome::Failed(_));
        if has_log && !self.confirm_topic(tp, asked.topic_id, retry_ms) {
            return;
        }
        let Some(state) = self.assignment.get_mut(tp) else { return };
        match outcome {
            PartitionOutcome::Records { bytes, end, aborted } => {
                state.high_watermark = Some(end);
                if let Some((next, epoch)) = decode::end_of(&bytes) {
                    let from = position.max(fetch);
                    state.place = Place::At { position, fetch: next.max(from) };
                    state.fetched_epoch = epoch;
                    let mut options = DecodeOptions::of(&self.config);
                    options.limits_polls = self.memory.is_some();
                    let fetched = FetchedRecords::new(tp.clone(), bytes, from, aborted, options);
                    if is_paused { self.buffer.push_parked(fetched) } else { self.buffer.push(fetched) }
                }
            }
            PartitionOutcome::ReadFrom(broker) => {
                let until_ms = time::monotonic_ms() + self.config.client.metadata_max_age.as_millis() as i64;
                state.preferred = Some(PreferredReplica { broker, until_ms });
                // Until the address of the replica is known, the leader would be asked again, and name it again.
                if !self.cluster.view().brokers.contains_key(&broker) {
                    self.cluster.mark_stale();
                    state.not_before_ms = retry_ms;
                }
            }
            // A follower may lack the offset that the leader has.
            PartitionOutcome::OutOfRange if state.preferred.take().is_some() => {}
            PartitionOutcome::OutOfRange => {
                state.not_before_ms = retry_ms;
                // Poll returns the buffered records first. The reset follows when the next fetch fails as well.
                if position == fetch && !self.seek_to_unfinished(tp, position) {
                    self.out_of_range(tp, fetch);
                }
            }
            PartitionOutcome::Truncated { epoch, end_offset } => self.truncated(tp, position, epoch, end_offset),
            PartitionOutcome::Again { code, hinted } => {
                tracing::debug!(partition = %tp, %code, hinted, "fetch failed; retrying");
                state.preferred = None;
                if !hinted {
                    state.not_before_ms = retry_ms;
                }
            }
            PartitionOutcome::Failed(e) => {
                (state.not_before_ms, state.preferred) = (retry_ms, None);
                self.failed = Some(e);
            }
        }
    }

    /// Resets a partition whose log does not contain the offset.
    pub(super) fn out_of_range(&mut self, tp: &TopicPartition, offset: i64) {
        match ResetTo::of(self.config.auto_offset_reset) {
            Some(reset) => {
                tracing::debug!(partition = %tp, offset, ?reset, "fetch offset is out of range; resetting");
                self.assignment.move_to(tp, Place::Reset(reset));
                if let Some(state) = self.assignment.get_mut(tp) {
                    state.reset_cause = Some(ResetCause::OutOfRange { offset });
                }
            }
            None => {
                let (topic, partition) = (tp.topic.to_string(), tp.partition);
                self.failed = Some(Error::NoOffset { topic, partition, offset });
            }
        }
    }

    /// An unclean leader election has truncated the log: drops the buffered records, which may be gone, and continues
    /// where the logs diverge (KIP-320).
    fn truncated(&mut self, tp: &TopicPartition, position: i64, epoch: i32, end_offset: i64) {
        self.buffer.retain(|buffered| buffered != tp);
        if position <= end_offset {
            self.assignment.rewind(tp);
            // The leader does not know an epoch whose records were compacted before it copied them.
            if let Some(state) = self.assignment.get_mut(tp) {
                state.fetched_epoch = state.fetched_epoch.min(epoch);
            }
            return;
        }
        if ResetTo::of(self.config.auto_offset_reset).is_none() {
            self.out_of_range(tp, position);
            return;
        }
        report_replaced(tp, &format!("was truncated from offset {position} to {end_offset}, where reading continues"));
        self.assignment.move_to(tp, Place::At { position: end_offset, fetch: end_offset });
        if let Some(state) = self.assignment.get_mut(tp) {
            (state.leader_epoch, state.fetched_epoch) = (epoch, epoch);
        }
    }

    /// Takes up to `most` records from the buffer. Inside a server, it takes no further batch when those before have
    /// many decompressed bytes.
    pub(super) fn take_buffered(&mut self, most: usize) -> Result<Vec<ConsumerRecord>, Error> {
        // The application has worked on the earlier records.
        (self.returned, self.lacks_room) = (Unpacked::default(), false);
        let mut records = Vec::new();
        while records.len() < most && self.returned.bytes < FREE_BYTES {
            let Some(front) = self.buffer.front_mut() else { break };
            let tp = front.topic_partition().clone();
            let next = front.next().map(|next| {
                let has_one = next.is_some();
                records.extend(next);
                front.take_open(most - records.len(), &mut records);
                has_one
            });
            let next_offset = front.next_offset();
            self.returned.add(front.returned_batches());
            self.meter.bytes += front.take_decoded_bytes() as u64;
            if let Some(state) = self.assignment.get_mut(&tp)
                && let Place::At { position, fetch } = &mut state.place
            {
                *position = next_offset;
                *fetch = (*fetch).max(next_offset);
                state.leader_epoch = front.last_epoch().unwrap_or(state.leader_epoch);
            }
            match next {
                Ok(true) => {}
                Ok(false) => self.buffer.pop_front(),
                // The earlier records leave first. The next poll reads the corrupt batch again and returns the error.
                Err(_) if !records.is_empty() => break,
                Err(e) if front.lacks_room() => {
                    static LINES: LogLimit = LogLimit::new();
                    if let Some(suppressed) = LINES.allow("room") {
                        tracing::warn!(error = %e, suppressed, "a consumer is waiting for memory held by other consumers");
                    }
                    self.lacks_room = true;
                    break;
                }
                Err(e) => {
                    // The damage may have happened on the way.
                    self.fetch_again(&tp);
                    return Err(e);
                }
            }
        }
        self.meter.records += records.len() as u64;
        // `recv` takes single records, which must not cost a lock each.
        if records.len() > 1 {
            self.publish_metrics();
        }
        Ok(records)
    }

    /// Gives back the memory for decompressed batches, which all readers of a server share. For an application that
    /// will not ask for records soon: the next poll fetches the rest of these batches again.
    pub fn release_decompressed(&mut self) {
        self.returned = Unpacked::default();
        for tp in self.buffer.with_room() {
            self.fetch_again(&tp);
        }
    }

    /// Drops the buffered records of a partition and fetches them again.
    pub(super) fn fetch_again(&mut self, tp: &TopicPartition) {
        self.buffer.retain(|buffered| buffered != tp);
        self.assignment.rewind(tp);
    }
}

/// The replica to fetch from instead of the leader.
fn preferred_replica(state: &PartitionState, view: &ClusterView, now_ms: i64) -> Option<i32> {
    let preferred = state.preferred.filter(|p| p.until_ms > now_ms)?;
    view.brokers.contains_key(&preferred.broker).then_some(preferred.broker)
}
