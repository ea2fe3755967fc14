//! The partitions of a fetcher whose last append failed. Pure; times are from the monotonic clock.
//!
//! They request no records, but stay in the fetch session: only the leader's log start offset may free their disk. Once
//! a second, one of them is released as a probe. If its append succeeds, the others follow.

use std::collections::BTreeMap;

use super::session::PartitionId;

pub(super) const PROBE_INTERVAL_MS: i64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Blocked {
    /// With the size of the failed append.
    partitions: BTreeMap<PartitionId, u64>,
    last_probe: Option<PartitionId>,
    has_probe_succeeded: bool,
    next_probe_ms: i64,
}

impl Blocked {
    pub(super) fn contains(&self, id: &PartitionId) -> bool {
        self.partitions.contains_key(id)
    }

    /// How many bytes a partition requests. Only a blocked one requests none.
    pub(super) fn max_bytes(&self, id: &PartitionId, configured: i32) -> i32 {
        if self.contains(id) { 0 } else { configured.max(1) }
    }

    pub(super) fn ids(&self) -> Vec<PartitionId> {
        self.partitions.keys().copied().collect()
    }

    pub(super) fn append_failed(&mut self, id: PartitionId, bytes: u64) {
        self.partitions.insert(id, bytes);
    }

    /// Records that a partition has appended the records that it requested.
    pub(super) fn appended(&mut self, id: PartitionId) {
        if self.last_probe == Some(id) {
            (self.last_probe, self.has_probe_succeeded) = (None, true);
        }
    }

    pub(super) fn remove(&mut self, id: &PartitionId) {
        self.partitions.remove(id);
    }

    /// Removes and returns the partitions that may request records again, among those that `should_retry` an append.
    pub(super) fn release(
        &mut self,
        now_ms: i64,
        should_retry: impl Fn(&PartitionId, u64) -> bool,
    ) -> Vec<PartitionId> {
        let releases_all = std::mem::take(&mut self.has_probe_succeeded);
        if self.partitions.is_empty() || !releases_all && now_ms < self.next_probe_ms {
            return Vec::new();
        }
        self.next_probe_ms = now_ms + PROBE_INTERVAL_MS;
        let ready = self.partitions.iter().filter(|(id, bytes)| should_retry(id, **bytes));
        let mut released: Vec<_> = ready.map(|(id, _)| *id).collect();
        if !releases_all {
            // Take turns, because the cause may concern only one log.
            self.last_probe = released.iter().find(|id| Some(**id) > self.last_probe).or(released.first()).copied();
            released = self.last_probe.into_iter().collect();
        }
        released.iter().for_each(|id| self.remove(id));
        released
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::Uuid;

    use super::*;

    #[test]
    fn one_partition_probes_each_second_until_an_append_succeeds() {
        let id = |index| (Uuid::ZERO, index);
        let mut blocked = Blocked::default();
        (0..3).for_each(|index| blocked.append_failed(id(index), 10));
        blocked.append_failed(id(3), 1_000);
        let fits = |_: &PartitionId, bytes| bytes < 100;
        assert_eq!(blocked.release(0, |_, _| false), []);
        for (second, index) in [(1, 0), (2, 1), (3, 2), (4, 0)] {
            assert_eq!(blocked.release(second * 1_000, fits), [id(index)]);
            blocked.append_failed(id(index), 10);
            blocked.appended(id(9));
            assert_eq!(blocked.release(second * 1_000 + 999, fits), []);
        }
        assert_eq!(blocked.release(5_000, fits), [id(1)]);
        blocked.appended(id(1));
        assert_eq!(blocked.release(5_001, fits), [id(0), id(2)]);
        assert_eq!(blocked.ids(), [id(3)]);
    }
}
