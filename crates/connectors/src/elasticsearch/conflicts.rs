//! [`Conflicts`]: a rate-limited warning about records that were discarded after a version conflict.

use std::time::Duration;

use ottla_env::time::Instant;

/// The shortest time between two warnings. After a crash, every record that is read again is a conflict.
const INTERVAL: Duration = Duration::from_secs(10);

/// The version conflicts of a task.
#[derive(Debug, Default)]
pub(super) struct Conflicts {
    total: u64,
    quiet_until: Option<Instant>,
}

impl Conflicts {
    pub(super) fn warn(&mut self, cause: &str) {
        match self.count(Instant::now()) {
            Some(total) => tracing::warn!(
                total,
                cause,
                "discarded a record after a version conflict; this is harmless after a redelivery, but loses data if \
                 another partition or topic has written the document"
            ),
            None => tracing::debug!(cause, "discarded a record after a version conflict"),
        }
    }

    /// Counts a conflict. Returns the total if a warning is due.
    fn count(&mut self, now: Instant) -> Option<u64> {
        self.total += 1;
        if self.quiet_until.is_some_and(|until| now < until) {
            return None;
        }
        self.quiet_until = Some(now + INTERVAL);
        Some(self.total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_rate_limited_and_count_all_conflicts() {
        let (mut conflicts, start) = (Conflicts::default(), Instant::now());
        let warnings = [start, start + INTERVAL / 2, start + INTERVAL].map(|now| conflicts.count(now));
        assert_eq!(warnings, [Some(1), None, Some(3)]);
    }
}
