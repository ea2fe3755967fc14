//! Decides whether the event loop, the metadata log or the loader has stopped making progress. Pure; times are from the
//! monotonic clock.

/// The event loop or a sync counts as stalled after this time.
const STALLED_MS: i64 = 5_000;

/// The part of a node's metadata processing that makes no progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Stall {
    /// The node takes no part in the quorum, and its view of the quorum may be outdated.
    #[error("not responding; the disk of the metadata log may hang")]
    EventLoop,
    /// The node acknowledges no new records.
    #[error("a sync of the metadata log is not completing")]
    Sync,
    /// The node's image, ACLs and credentials are outdated.
    #[error("committed metadata is not being applied; a data disk may hang")]
    Loader,
}

/// What the event loop expects next. It publishes this before each wait, because it cannot report that it is blocked.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Expected {
    /// The latest start of its next step.
    pub(crate) step_ms: Option<i64>,
    /// The start of the running sync.
    pub(crate) sync_began_ms: Option<i64>,
    /// The time by which the loader must have advanced.
    pub(crate) load_due_ms: Option<i64>,
}

impl Expected {
    pub(crate) fn stall(&self, now_ms: i64) -> Option<Stall> {
        let is_late = |ms: Option<i64>, by_ms| ms.is_some_and(|ms| now_ms - ms >= by_ms);
        if is_late(self.step_ms, STALLED_MS) {
            Some(Stall::EventLoop)
        } else if is_late(self.sync_began_ms, STALLED_MS) {
            Some(Stall::Sync)
        } else {
            is_late(self.load_due_ms, 0).then_some(Stall::Loader)
        }
    }
}

/// Measures for how long the loader has had committed records to load without advancing.
#[derive(Debug, Default)]
pub(crate) struct LoaderLag {
    loaded: i64,
    since_ms: Option<i64>,
}

impl LoaderLag {
    pub(crate) fn update(&mut self, loaded: i64, high_watermark: i64, now_ms: i64) {
        let since_ms = self.since_ms.filter(|_| loaded == self.loaded).unwrap_or(now_ms);
        *self = Self { loaded, since_ms: (loaded < high_watermark).then_some(since_ms) };
    }

    /// Excludes a time in which the whole process may have been paused.
    pub(crate) fn extend(&mut self, by_ms: i64, now_ms: i64) {
        self.since_ms = self.since_ms.map(|since_ms| now_ms.min(since_ms + by_ms));
    }

    /// When the lag will have lasted for `limit_ms`; `None` if the loader has caught up.
    pub(crate) fn reaches_ms(&self, limit_ms: i64) -> Option<i64> {
        self.since_ms.map(|since_ms| since_ms.saturating_add(limit_ms))
    }

    pub(crate) fn exceeds(&self, limit_ms: i64, now_ms: i64) -> bool {
        self.reaches_ms(limit_ms).is_some_and(|at_ms| at_ms <= now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_progress_of_the_loader_restarts_its_lag() {
        let mut lag = LoaderLag::default();
        lag.update(5, 5, 0);
        assert_eq!(lag.reaches_ms(500), None);
        lag.update(5, 6, 60_000);
        lag.update(5, 9, 60_400);
        assert_eq!(lag.reaches_ms(500), Some(60_500), "neither idle time nor further commits count");
        lag.update(6, 9, 60_450);
        assert!(!lag.exceeds(500, 60_949) && lag.exceeds(500, 60_950));
        lag.extend(40_000, 100_500);
        assert_eq!(lag.reaches_ms(500), Some(100_950));
    }

    #[test]
    fn the_most_serious_stall_is_reported() {
        let expected = Expected { step_ms: Some(2_000), sync_began_ms: Some(1_000), load_due_ms: Some(3_000) };
        let stalls = [2_999, 3_000, 6_000, 7_000].map(|now_ms| expected.stall(now_ms));
        assert_eq!(stalls, [None, Some(Stall::Loader), Some(Stall::Sync), Some(Stall::EventLoop)]);
        assert_eq!(Expected::default().stall(60_000), None);
    }
}
