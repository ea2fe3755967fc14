//! [`QuorumMeter`]: measures the replica of the metadata log and the controller. Kafka classes: `KafkaRaftMetrics`,
//! `QuorumControllerMetrics`, `ControllerMetadataMetrics`.

mod exposition;

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_client::metrics::Traffic;
use ottla_env::time::{self, Instant};
use ottla_metadata::records::PartitionChangeRecord;
use ottla_metadata::{CommittedBatch, MetadataImage, MetadataRecord};
use ottla_metrics::{Counter, Histogram, Recent, Window};
use ottla_protocol::error_code::ErrorCode;
use parking_lot::Mutex;

use crate::partition_change::RECOVERING;
use crate::raft::{Effect, ElectionState, Event, RaftCore, Response};

/// Most appends, and most high watermarks, whose times are kept until they are committed or applied.
const AWAITED_MAX: usize = 1_024;

/// The measurements of one node.
#[derive(Debug, Default)]
pub(crate) struct QuorumMeter {
    /// Requests to other replicas.
    pub(crate) channel: Arc<Traffic>,
    /// Decisions whose records could not be replayed or encoded.
    pub(crate) errors: Counter,
    unclean_elections: Counter,
    /// How long requests waited for the event loop, and how long it took to handle them, in microseconds.
    event_times: [Histogram; 2],
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    vote: Option<i32>,
    candidate_since: Option<Instant>,
    election_ms: Recent,
    appended: Recent,
    fetched: Recent,
    /// First offset and time of each append that is not committed yet.
    uncommitted: VecDeque<(i64, Instant)>,
    commit_ms: Recent,
    freshness: Freshness,
    /// The quorum's high watermark when this node first learned it. Earlier records are replayed history.
    history_end: Option<i64>,
    event_windows: [Window; 2],
}

/// The last time at which the applied metadata is known to have been complete. Kafka uses the timestamp of the last
/// record, but only because its controller appends a record twice a second.
#[derive(Debug, Default)]
struct Freshness {
    applied_end: i64,
    complete_ms: Option<i64>,
    /// High watermarks of the leader that are not applied yet, each with the last time at which it was current.
    unapplied: VecDeque<(i64, i64)>,
}

impl Freshness {
    fn on_high_watermark(&mut self, offset: i64, now_ms: i64) {
        self.complete_ms.get_or_insert(now_ms);
        if self.unapplied.len() == AWAITED_MAX || self.unapplied.back().is_some_and(|(last, _)| *last == offset) {
            self.unapplied.pop_back();
        }
        self.unapplied.push_back((offset, now_ms));
        self.on_applied(self.applied_end);
    }

    fn on_applied(&mut self, end_offset: i64) {
        self.applied_end = end_offset;
        while let Some((_, at_ms)) = self.unapplied.pop_front_if(|(offset, _)| *offset <= end_offset) {
            self.complete_ms = Some(at_ms);
        }
    }

    /// Returns `None` before the first high watermark.
    fn lag_ms(&self, is_leader: bool, now_ms: i64) -> Option<i64> {
        let complete_ms = self.complete_ms?;
        // A leader learns of each commit at once.
        Some(now_ms - if is_leader { self.unapplied.front().map_or(now_ms, |(_, at_ms)| *at_ms) } else { complete_ms })
    }
}

fn millis_since(began: Instant) -> f64 {
    began.elapsed().as_secs_f64() * 1_000.0
}

impl QuorumMeter {
    /// Steps the core, and measures the step.
    pub(crate) fn step(&self, core: &mut RaftCore, event: Event) -> Vec<Effect> {
        let now_ms = time::monotonic_ms();
        let of_leader = match &event {
            Event::Response { response: Some(Response::Fetch(fetched)), .. } => {
                Some(fetched.high_watermark).filter(|offset| *offset >= 0 && fetched.standing.error == ErrorCode::None)
            }
            _ => None,
        };
        let was_leader = core.is_leader();
        let effects = core.step(event, now_ms);
        let mut state = self.state.lock();
        // An idle leader has been up to date until now, although it has committed nothing.
        if was_leader && !core.is_leader() && state.freshness.unapplied.is_empty() {
            state.freshness.complete_ms = Some(now_ms);
        }
        // The election state of a leader omits its own vote.
        state.vote = if core.is_leader() { Some(core.local().id) } else { core.election().voted.map(|key| key.id) };
        // Until its first advance, the high watermark is only what this replica knew from its own files.
        if effects.iter().any(|effect| matches!(effect, Effect::HighWatermark(_))) {
            state.history_end = state.history_end.or(core.quorum_high_watermark());
        }
        if let Some(offset) = of_leader {
            state.freshness.on_high_watermark(offset, now_ms);
        }
        let mut first_appended = None;
        for effect in &effects {
            match effect {
                Effect::Append { base_offset, .. } | Effect::AppendControl { base_offset, .. } => {
                    first_appended.get_or_insert(*base_offset);
                    if state.uncommitted.len() < AWAITED_MAX {
                        state.uncommitted.push_back((*base_offset, Instant::now()));
                    }
                }
                Effect::AppendFetched(batch) => {
                    state.fetched.record((batch.last_offset - batch.base_offset + 1) as f64, now_ms);
                }
                Effect::HighWatermark(offset) if core.is_leader() => {
                    state.freshness.on_high_watermark(*offset, now_ms);
                    while let Some((_, at)) = state.uncommitted.pop_front_if(|(first, _)| *first < *offset) {
                        state.commit_ms.record(millis_since(at), now_ms);
                    }
                }
                Effect::SaveQuorumState(ElectionState { voted: Some(voted), leader_id: None, .. })
                    if voted.id == core.local().id =>
                {
                    state.candidate_since.get_or_insert_with(Instant::now);
                }
                Effect::LeaderChanged { leader_id, .. } => {
                    if let Some(since) = state.candidate_since.take_if(|_| leader_id.is_some()) {
                        state.election_ms.record(millis_since(since), now_ms);
                    }
                }
                _ => {}
            }
        }
        if let Some(first) = first_appended {
            state.appended.record((core.log().end_offset() - first) as f64, now_ms);
        }
        if !core.is_leader() {
            state.uncommitted.clear();
        }
        effects
    }

    /// Measures a request that the event loop has just handled.
    pub(crate) fn on_handled(&self, queued: Instant, began: Instant) {
        let [waiting, handling] = &self.event_times;
        waiting.record(began.nanos_since(queued) / 1_000);
        handling.record(Instant::now().nanos_since(began) / 1_000);
    }

    /// Counts the unclean elections in committed batches, which follow `image`. As in Kafka, every controller counts
    /// them, but not those that it replays at startup.
    pub(crate) fn on_committed(&self, image: &MetadataImage, batches: &[CommittedBatch]) {
        let Some(history_end) = self.state.lock().history_end else { return };
        let records = batches.iter().filter(|batch| batch.last_offset >= history_end).flat_map(|batch| &batch.records);
        let unclean = records.filter(|r| matches!(r, MetadataRecord::PartitionChange(c) if is_unclean(image, c)));
        self.unclean_elections.add(unclean.count() as u64);
    }

    /// Notes that all records below `end_offset` are applied.
    pub(crate) fn on_applied(&self, end_offset: i64) {
        self.state.lock().freshness.on_applied(end_offset);
    }
}

/// Whether a change elects a leader that was neither in the ISR nor in the ELR. The record omits the recovery state if
/// the partition is still recovering from an earlier such election.
fn is_unclean(image: &MetadataImage, change: &PartitionChangeRecord) -> bool {
    let before = image.topics.by_id(change.topic_id).and_then(|topic| topic.partitions.get(&change.partition_id));
    let is_repeated = before.is_some_and(|before| {
        before.leader_recovery_state == RECOVERING
            && change.isr.as_deref() == Some(&[change.leader])
            && !before.isr.iter().chain(&before.elr).any(|id| *id == change.leader)
    });
    change.leader >= 0 && (change.leader_recovery_state == RECOVERING || is_repeated)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_grows_only_while_the_leader_is_silent_or_records_are_not_applied() {
        let mut freshness = Freshness::default();
        freshness.on_applied(10);
        assert_eq!(freshness.lag_ms(false, 0), None);
        freshness.on_high_watermark(10, 1_000);
        freshness.on_high_watermark(10, 60_000);
        assert_eq!((freshness.lag_ms(false, 60_400), freshness.lag_ms(true, 60_400)), (Some(400), Some(0)));
        assert_eq!(freshness.lag_ms(false, 70_000), Some(10_000));
        for n in 0..2 * AWAITED_MAX as i64 {
            freshness.on_high_watermark(11 + n, 70_000 + n);
        }
        assert_eq!(freshness.unapplied.len(), AWAITED_MAX);
        assert_eq!((freshness.lag_ms(false, 80_000), freshness.lag_ms(true, 80_000)), (Some(20_000), Some(10_000)));
        freshness.on_applied(i64::MAX);
        assert_eq!(freshness.lag_ms(false, 72_047), Some(0));
    }
}
