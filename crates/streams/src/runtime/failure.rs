//! [`Failure`]: an error from which an instance has not recovered yet.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;

use super::error::RuntimeError;

/// Restarted tasks run for a while even if they will fail again, so they count as recovered only once they have
/// committed beyond the offsets at which they failed.
#[derive(Debug, Default)]
pub(crate) struct Failure {
    pub(crate) error: Option<RuntimeError>,
    offsets: BTreeMap<TopicPartition, i64>,
}

impl Failure {
    pub(crate) fn record(&mut self, error: RuntimeError, offsets: impl IntoIterator<Item = (TopicPartition, i64)>) {
        self.error = Some(error);
        self.offsets.extend(offsets);
    }

    /// To be called while all threads run. `committed` has the offsets of the partitions that still have records.
    pub(crate) fn check(&mut self, committed: impl Fn(&TopicPartition) -> Option<i64>) {
        if self.offsets.iter().all(|(tp, failed)| committed(tp).is_none_or(|offset| offset > *failed)) {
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
            failure.check(|_| committed);
            assert_eq!(failure.error.is_some(), is_failing, "{committed:?}");
        }
    }
}
