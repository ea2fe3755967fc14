//! [`SliceClock`]: the time within a slice of work. A read of the system's clock costs a twentieth of a simple record.

use std::time::Duration;

use ottla_env::time::{self, Instant};

/// Records share a read of the clock while together they take less than this.
const QUICK: Duration = Duration::from_micros(200);
/// The most records that share a read of the clock.
const MAX_STRIDE: u32 = 16;

/// A time within a slice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SliceTime {
    /// Since the start of the slice.
    pub(super) elapsed: Duration,
    /// Milliseconds since the Unix epoch.
    pub(super) wall_clock_ms: i64,
}

/// Reads the clock for each slow record, and once for several quick ones.
#[derive(Debug)]
pub(super) struct SliceClock {
    began: Instant,
    began_ms: i64,
    last: SliceTime,
    stride: u32,
    /// Records until the next read of the clock.
    left: u32,
}

impl SliceClock {
    /// The clock of a slice that began at this instant.
    pub(super) fn since(began: Instant) -> Self {
        let elapsed = began.elapsed();
        let last = SliceTime { elapsed, wall_clock_ms: time::wall_clock_ms() };
        Self { began, began_ms: last.wall_clock_ms - elapsed.as_millis() as i64, last, stride: 1, left: 1 }
    }

    /// The time for the next record.
    pub(super) fn tick(&mut self) -> SliceTime {
        if self.left == 0 {
            self.set(self.began.elapsed());
        }
        self.left -= 1;
        self.last
    }

    fn set(&mut self, elapsed: Duration) {
        let is_quick = elapsed.saturating_sub(self.last.elapsed) < QUICK;
        self.stride = if is_quick { (self.stride * 2).min(MAX_STRIDE) } else { 1 };
        self.left = self.stride;
        self.last = SliceTime { elapsed, wall_clock_ms: self.began_ms + elapsed.as_millis() as i64 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quick_records_share_a_read_of_the_clock() {
        let mut clock = SliceClock::since(Instant::now());
        let mut stride_after = |micros| {
            clock.set(clock.last.elapsed + Duration::from_micros(micros));
            clock.stride
        };
        assert_eq!([2, 4, 8, 16, 32, 5_000, 5_000, 2].map(&mut stride_after), [2, 4, 8, 16, 16, 1, 1, 2]);
    }
}
