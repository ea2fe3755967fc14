//! Decides whether a disk counts as full. Pure; times are from the monotonic clock.
//!
//! A disk becomes full when writes fail, and recovers only with a margin of free space. Leadership therefore does not
//! move back and forth while a disk stays close to its capacity.

use ottla_env::fs::Space;

/// A disk is low on space below one twentieth of its size, or below these bytes if that is less.
const LOW_BYTES_MAX: u64 = 256 << 20;
/// A shorter lack of space is ignored: releasing preallocated space may end it.
const TRANSIENT_MS: i64 = 1_000;
/// Time from the first failed write until the disk is full. Other replicas report their own lack of space meanwhile.
const FULL_AFTER_MS: i64 = 2_000;
/// Time with enough space and without failed writes after which a full disk has recovered.
const RECOVERY_MS: i64 = 10_000;

/// How much space the disk of a log directory has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskSpace {
    /// Enough to take over from a replica with a full disk.
    Enough,
    /// The disk is almost full.
    Low,
    /// Writes have failed for lack of space, and the disk has not recovered.
    Full,
}

/// The observations from which [`DiskSpace`] follows.
#[derive(Debug, Default)]
pub(crate) struct SpaceState {
    is_low: bool,
    /// The first failed write, and the last sign of the same shortage.
    shortage_ms: Option<(i64, i64)>,
}

impl SpaceState {
    /// Records that a write failed for lack of space.
    pub(crate) fn write_failed(&mut self, now_ms: i64) {
        self.shortage_ms.get_or_insert((now_ms, now_ms)).1 = now_ms;
    }

    /// Records the free space; `None` if the file system does not report it.
    pub(crate) fn measured(&mut self, space: Option<Space>, now_ms: i64) {
        self.is_low = space.is_some_and(|space| space.available < (space.total / 20).min(LOW_BYTES_MAX));
        let shortage_ms = self.shortage_ms.map(|(first, last)| (first, if self.is_low { now_ms } else { last }));
        self.shortage_ms = shortage_ms.filter(|(_, last)| now_ms - last < RECOVERY_MS);
    }

    pub(crate) fn level(&self, now_ms: i64) -> DiskSpace {
        match self.shortage_ms {
            Some((first, last)) if last - first >= TRANSIENT_MS && now_ms - first >= FULL_AFTER_MS => DiskSpace::Full,
            None if !self.is_low => DiskSpace::Enough,
            Some(_) | None => DiskSpace::Low,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measure(state: &mut SpaceState, percent: u64, now_ms: i64) -> DiskSpace {
        state.measured(Some(Space { total: 100, available: percent }), now_ms);
        state.level(now_ms)
    }

    #[test]
    fn a_disk_is_full_from_failed_writes_until_it_has_a_lasting_margin() {
        let mut state = SpaceState::default();
        assert_eq!(measure(&mut state, 0, 0), DiskSpace::Low);
        state.write_failed(0);
        assert_eq!(measure(&mut state, 0, 1_000), DiskSpace::Low);
        for second in 2..=60 {
            assert_eq!(measure(&mut state, second % 10, second as i64 * 1_000), DiskSpace::Full);
        }
        assert_eq!(measure(&mut state, 5, 69_000), DiskSpace::Full);
        assert_eq!(measure(&mut state, 5, 70_000), DiskSpace::Enough);
    }

    #[test]
    fn with_free_blocks_only_repeated_failures_count() {
        let mut state = SpaceState::default();
        state.write_failed(0);
        assert_eq!(measure(&mut state, 50, 3_000), DiskSpace::Low);
        state.write_failed(3_000);
        assert_eq!(measure(&mut state, 50, 3_000), DiskSpace::Full, "a quota is exceeded");
    }
}
