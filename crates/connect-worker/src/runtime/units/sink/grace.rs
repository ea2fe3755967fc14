//! [`Grace`]: how long a sink task continues while its worker has no session. Pure.
//!
//! Such a worker may not learn that the connector was paused or deleted, so the task must stop. It can commit its
//! offsets only while its own coordinator responds, so the grace period is measured in renewals of its own lease.

use std::time::Duration;

use ottla_env::time::Instant;

/// The grace period in which a worker can rejoin its group without a restart of the task.
#[derive(Debug)]
pub(super) struct Grace {
    period: Duration,
    /// The expiry of the task's lease when the worker lost its session.
    initial: Option<Instant>,
    /// The expiry after the first renewal since then.
    renewed: Option<Instant>,
}

impl Grace {
    pub(super) fn new(period: Duration) -> Self {
        Self { period, initial: None, renewed: None }
    }

    /// Whether the task must stop. `expiry` is that of its own lease.
    pub(super) fn has_ended(&mut self, worker_has_session: bool, expiry: Option<Instant>) -> bool {
        if worker_has_session {
            *self = Self::new(self.period);
            return false;
        }
        let Some(expiry) = expiry else { return false };
        expiry > *self.initial.get_or_insert(expiry) && expiry > *self.renewed.get_or_insert(expiry) + self.period
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_starts_when_the_outage_ends() {
        let (mut grace, start) = (Grace::new(Duration::from_secs(10)), Instant::now());
        let mut check = |has_session, expiry| grace.has_ended(has_session, Some(start + Duration::from_secs(expiry)));
        assert_eq!([45, 45, 600, 610, 611].map(|expiry| check(false, expiry)), [false, false, false, false, true]);
        assert!(!check(true, 612) && !check(false, 700));
    }
}
