//! [`Failures`]: how often the connectors and tasks on this worker have failed, and when they run again
//! (`ottla.task.restart.*`).

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_env::time;
use parking_lot::Mutex;

use super::definitions::{RESTART, RESTART_DELAY, RESTART_DELAY_MAX};
use super::state::{Failed, Unit};

/// The longest poll interval of a slow sink, as a multiple of the configured one. It also bounds a rebalance.
const MAX_POLL_INTERVAL_FACTOR: u32 = 16;

/// When the worker runs a connector again that has failed, or a task of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Restarts {
    is_on: bool,
    delay: Duration,
    delay_max: Duration,
}

impl Restarts {
    /// An expired lease is not a fault of the connector, so its properties do not apply.
    pub(crate) const AFTER_LEASE_EXPIRY: Self =
        Self { is_on: true, delay: Duration::from_secs(1), delay_max: Duration::from_secs(5) };

    /// Reads the properties of a connector.
    pub(crate) fn new(connector: &Config) -> Result<Self, InvalidConfig> {
        let millis = |key: &ConfigKey| Ok(Duration::from_millis(connector.long(key)?.unsigned_abs()));
        let (delay, delay_max) = (millis(&RESTART_DELAY)?, millis(&RESTART_DELAY_MAX)?);
        Ok(Self { is_on: connector.boolean(&RESTART)?, delay, delay_max })
    }

    /// The wait after so many failures in a row.
    fn wait_after(self, failures: u32) -> Duration {
        ottla_env::backoff::doubled(self.delay, failures.saturating_sub(1).min(31), self.delay_max.max(self.delay))
    }
}

/// What is known of a connector or task.
#[derive(Debug, Default)]
struct Known {
    /// The failures in a row.
    last: Option<Failed>,
    /// How often the worker has restarted it by itself.
    restarts: u64,
    /// Outlasts a manual restart, so that a tool that restarts failed tasks does not restore the full batch size.
    is_write_canceled: bool,
    /// The configured poll interval of a slow sink, and the longer one that replaces it.
    raised_interval: Option<(Duration, Duration)>,
}

/// How often the connectors and tasks on this worker have failed.
#[derive(Debug, Default)]
pub(crate) struct Failures(Mutex<BTreeMap<Unit, Known>>);

impl Failures {
    /// Notes that a run has failed, which has taken some time. Returns the wait before the next one. `None` if only a
    /// user can restart it.
    pub(crate) fn add(&self, unit: &Unit, reason: &str, ran: Duration, restarts: Option<Restarts>) -> Option<Duration> {
        let mut all = self.0.lock();
        let known = all.entry(unit.clone()).or_default();
        let now_ms = time::wall_clock_ms();
        let has_recovered = restarts.is_none_or(|restarts| ran > restarts.delay_max);
        let earlier = known.last.take().filter(|_| !has_recovered);
        let (count, since_ms) = earlier.map_or((1, now_ms), |failed| (failed.count.saturating_add(1), failed.since_ms));
        let wait = restarts.filter(|restarts| restarts.is_on).map(|restarts| restarts.wait_after(count));
        let next_ms = wait.map(|wait| now_ms.saturating_add(i64::try_from(wait.as_millis()).unwrap_or(i64::MAX)));
        known.last = Some(Failed { count, since_ms, reason: reason.to_owned(), next_ms });
        known.restarts += u64::from(wait.is_some());
        wait
    }

    /// The failures in a row of a connector or task.
    pub(crate) fn last(&self, unit: &Unit) -> Option<Failed> {
        self.0.lock().get(unit)?.last.clone()
    }

    /// Notes that another run has begun.
    pub(crate) fn begin(&self, unit: &Unit) {
        if let Some(failed) = self.0.lock().get_mut(unit).and_then(|known| known.last.as_mut()) {
            failed.next_ms = None;
        }
    }

    /// Whether a sink's lease has expired before its records were written, and it has written none since.
    pub(crate) fn is_write_canceled(&self, unit: &Unit) -> bool {
        self.0.lock().get(unit).is_some_and(|known| known.is_write_canceled)
    }

    pub(crate) fn set_write_canceled(&self, unit: &Unit, is_canceled: bool) {
        self.0.lock().entry(unit.clone()).or_default().is_write_canceled = is_canceled;
    }

    /// The `max.poll.interval.ms` for the next run of a sink task.
    pub(crate) fn poll_interval(&self, unit: &Unit, configured: Duration) -> Duration {
        let raised = self.0.lock().get(unit).and_then(|known| known.raised_interval);
        raised.filter(|(from, _)| *from == configured).map_or(configured, |(_, to)| to)
    }

    /// Doubles [`Self::poll_interval`]. Returns `false` if it has reached its limit.
    pub(crate) fn raise_poll_interval(&self, unit: &Unit, configured: Duration) -> bool {
        let current = self.poll_interval(unit, configured);
        let raised = current.saturating_mul(2).min(configured.saturating_mul(MAX_POLL_INTERVAL_FACTOR));
        self.0.lock().entry(unit.clone()).or_default().raised_interval = Some((configured, raised));
        raised > current
    }

    /// Forgets the failures before a user has restarted or changed it.
    pub(crate) fn forgive(&self, unit: &Unit) {
        if let Some(known) = self.0.lock().get_mut(unit) {
            known.last = None;
        }
    }

    /// How often the worker has restarted a connector or task by itself.
    pub(crate) fn restarts(&self, unit: &Unit) -> u64 {
        self.0.lock().get(unit).map_or(0, |known| known.restarts)
    }

    /// Forgets connectors and tasks that this worker has no more.
    pub(crate) fn retain(&self, is_own: impl Fn(&Unit) -> bool) {
        self.0.lock().retain(|unit, _| is_own(unit));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    fn restarts(properties: &[(&str, &str)]) -> Restarts {
        let own = |(name, value): &(&str, &str)| (format!("ottla.task.restart.{name}"), (*value).to_owned());
        Restarts::new(&Config(properties.iter().map(own).collect())).unwrap()
    }

    #[test]
    fn waits_grow_until_a_run_lasts() {
        let (failures, unit) = (Failures::default(), Unit::task("a", 0));
        let restarts = restarts(&[("delay.ms", "100"), ("delay.max.ms", "350")]);
        let add = |ran| failures.add(&unit, "lost", MS(ran), Some(restarts)).map(|wait| wait.as_millis());
        assert_eq!([0, 0, 350, 0, 351].map(add), [100, 200, 350, 350, 100].map(Some));
        let last = failures.last(&unit).unwrap();
        assert_eq!((last.count, last.reason.as_str(), failures.restarts(&unit)), (1, "lost", 5));
        failures.forgive(&unit);
        assert_eq!(failures.last(&unit), None);
    }

    #[test]
    fn a_raised_poll_interval_is_bounded_and_ends_with_a_new_setting() {
        let (failures, unit) = (Failures::default(), Unit::task("a", 0));
        assert_eq!((0..10).filter(|_| failures.raise_poll_interval(&unit, MS(10))).count(), 4);
        failures.forgive(&unit);
        assert_eq!([10, 50].map(|configured| failures.poll_interval(&unit, MS(configured))), [160, 50].map(MS));
    }

    #[test]
    fn some_errors_wait_for_a_user() {
        let (failures, unit) = (Failures::default(), Unit::task("a", 0));
        assert_eq!(failures.add(&unit, "no JSON", MS(0), None), None);
        assert_eq!(failures.add(&unit, "lost", MS(0), Some(restarts(&[("enable", "false")]))), None);
        assert_eq!(failures.last(&unit).unwrap().next_ms, None);
        assert_eq!(failures.restarts(&unit), 0);
    }
}
