//! [`Failure`]: an error from which an instance has not recovered yet.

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

#[cfg(test)]
mod tests {
    use super::*;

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
