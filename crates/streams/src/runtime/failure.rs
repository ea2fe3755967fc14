//! [`Failure`]: an error from which an instance has not recovered yet. [`FailureSeries`]: the failures of a
//! thread that count toward `task.timeout.ms`.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;

use super::error::RuntimeError;

/// The time in which a restarted task emits its closed windows.
const EMIT_MS: i64 = 2_000;

/// Restarted tasks run for a while even if they will fail again, so they count as recovered only once they have
/// committed beyond the offsets at which they failed. They must also have run for some time, because a closing window
/// can fail without any record.
#[derive(Debug, Default)]
pub(crate) struct Failure {
    pub(crate) error: Option<RuntimeError>,
    offsets: BTreeMap<TopicPartition, i64>,
    running_since_ms: Option<i64>,
}

impl Failure {
    pub(crate) fn record(&mut self, error: RuntimeError, offsets: impl IntoIterator<Item = (TopicPartition, i64)>) {
        (self.error, self.running_since_ms) = (Some(error), None);
        self.offsets.extend(offsets);
    }

    /// Forgets the offsets of a deleted topic, because they mean nothing in its successor.
    pub(crate) fn forget(&mut self, topic: &str) {
        self.offsets.retain(|tp, _| *tp.topic != *topic);
    }

    /// To be called while all threads run. `committed` has the offsets of the partitions that still have records.
    pub(crate) fn check(&mut self, now_ms: i64, commit_ms: i64, committed: impl Fn(&TopicPartition) -> Option<i64>) {
        let running_ms = now_ms - *self.running_since_ms.get_or_insert(now_ms);
        if running_ms >= commit_ms.saturating_add(EMIT_MS)
            && self.offsets.iter().all(|(tp, failed)| committed(tp).is_none_or(|offset| offset > *failed))
        {
            *self = Self::default();
        }
    }
}

/// What the tasks of a thread do between two failures.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Activity {
    /// All tasks run, and have nothing to commit.
    Idle,
    Restoring,
    Busy,
}

/// The failures of a thread since its last progress. Age does not end a series, because one attempt can take any time.
#[derive(Debug, Default)]
pub(crate) struct FailureSeries {
    first_ms: Option<i64>,
    is_repeated: bool,
    observed_ms: i64,
    idle_since_ms: Option<i64>,
    /// The duration of the series at its last failure.
    duration_ms: i64,
    /// The positions that the tasks had reached when they failed.
    positions: BTreeMap<TopicPartition, i64>,
}

impl FailureSeries {
    /// Adds a failure of tasks at these positions. Returns the duration of the series in milliseconds.
    pub(crate) fn record(&mut self, now_ms: i64, positions: impl IntoIterator<Item = (TopicPartition, i64)>) -> i64 {
        (self.is_repeated, self.observed_ms, self.idle_since_ms) = (self.first_ms.is_some(), now_ms, None);
        self.positions.extend(positions);
        self.duration_ms = now_ms - *self.first_ms.get_or_insert(now_ms);
        self.duration_ms
    }

    /// Adds a successful commit. `position` returns the position of a partition that this thread still has.
    ///
    /// Restarted tasks can commit before they read the record that fails again. Such a commit does not end the series,
    /// but the time since the last failure does not count toward its duration.
    pub(crate) fn commit(&mut self, now_ms: i64, has_records: bool, position: impl Fn(&TopicPartition) -> Option<i64>) {
        let Some(first_ms) = &mut self.first_ms else { return };
        (*first_ms, self.observed_ms) = (now_ms - self.duration_ms, now_ms);
        if has_records && self.positions.iter().all(|(tp, failed)| position(tp).is_none_or(|next| next >= *failed)) {
            self.end();
        }
    }

    pub(crate) fn is_repeated(&self) -> bool {
        self.is_repeated
    }

    fn end(&mut self) {
        *self = Self::default();
    }

    /// Ends the series of an idle thread, which has no commit to end it. A restoration does not count toward the
    /// duration, but does not end the series either, because every restart includes one.
    pub(crate) fn observe(&mut self, now_ms: i64, commit_ms: i64, activity: Activity) {
        let Some(first_ms) = &mut self.first_ms else { return };
        let elapsed_ms = now_ms - std::mem::replace(&mut self.observed_ms, now_ms);
        match activity {
            Activity::Idle => {
                if now_ms - *self.idle_since_ms.get_or_insert(now_ms) >= commit_ms.saturating_add(EMIT_MS) {
                    self.end();
                }
            }
            Activity::Restoring => (*first_ms, self.idle_since_ms) = (*first_ms + elapsed_ms, None),
            Activity::Busy => self.idle_since_ms = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_of_failures_ends_by_progress_and_not_by_age() {
        const HOUR_MS: i64 = 3_600_000;
        for (activity, until_ms, expected) in [
            (Activity::Busy, HOUR_MS, (HOUR_MS, true)),
            (Activity::Restoring, HOUR_MS - 5, (5, true)),
            (Activity::Idle, EMIT_MS - 1, (HOUR_MS, true)),
            (Activity::Idle, EMIT_MS, (0, false)),
        ] {
            let mut series = FailureSeries::default();
            assert_eq!((series.record(0, []), series.is_repeated()), (0, false));
            series.observe(0, 0, activity);
            series.observe(until_ms, 0, activity);
            assert_eq!((series.record(HOUR_MS, []), series.is_repeated()), expected, "{activity:?} until {until_ms}");
        }
    }

    #[test]
    fn only_a_commit_of_the_failed_records_ends_a_series() {
        for (has_records, position, expected_ms) in
            [(true, Some(7), 0), (true, None, 0), (true, Some(6), 130), (false, Some(7), 130)]
        {
            let mut series = FailureSeries::default();
            series.record(0, [(TopicPartition::new("t", 0), 7)]);
            series.record(100, []);
            series.commit(5_000, has_records, |_| position);
            assert_eq!(series.record(5_030, []), expected_ms, "{has_records} at {position:?}");
        }
    }

    #[test]
    fn a_failure_does_not_wait_for_the_offsets_of_a_deleted_topic() {
        for (deleted, is_failing) in [("t", false), ("other", true)] {
            let mut failure = Failure::default();
            failure.record(RuntimeError::Panicked(String::new()), [(TopicPartition::new("t", 0), 7)]);
            failure.forget(deleted);
            [0, EMIT_MS].into_iter().for_each(|now_ms| failure.check(now_ms, 0, |_| Some(1)));
            assert_eq!(failure.error.is_some(), is_failing, "{deleted}");
        }
    }

    #[test]
    fn a_failure_lasts_until_its_record_is_committed_or_its_partition_has_no_work() {
        for (committed, is_failing) in [(Some(3), true), (Some(7), true), (Some(8), false), (None, false)] {
            let mut failure = Failure::default();
            failure.record(RuntimeError::Panicked(String::new()), [(TopicPartition::new("t", 0), 7)]);
            failure.check(0, 0, |_| committed);
            assert!(failure.error.is_some());
            failure.check(EMIT_MS, 0, |_| committed);
            assert_eq!(failure.error.is_some(), is_failing, "{committed:?}");
        }
    }
}
