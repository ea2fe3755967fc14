//! [`Rotation`]: when the files of a partition end.

use ottla_connect_api::config::{Config, InvalidConfig};

use super::super::properties as keys;
use super::zone::Zone;

/// When the files of a partition end.
#[derive(Debug, Clone)]
pub(super) struct Rotation {
    flush_size: u64,
    /// `rotate.interval.ms`.
    interval_ms: Option<i64>,
    ends_with_directory: bool,
    schedule: Option<Schedule>,
    max_open: usize,
}

/// `rotate.schedule.interval.ms`.
#[derive(Debug, Clone)]
struct Schedule {
    interval_ms: i64,
    zone: Zone,
}

/// The open files of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Span {
    /// Their records.
    pub(super) records: u64,
    /// The time of the first record.
    first_timestamp: Option<i64>,
    /// The directory of the last record.
    directory: Option<String>,
    /// The next scheduled end.
    ends_at: Option<i64>,
}

impl Rotation {
    pub(super) fn new(config: &Config, goes_by_time: bool) -> Result<Self, InvalidConfig> {
        let interval = Some(config.long(&keys::ROTATE_INTERVAL)?).filter(|interval| *interval > 0 && goes_by_time);
        let schedule = match config.long(&keys::ROTATE_SCHEDULE)? {
            interval_ms if interval_ms > 0 => {
                let zone = Zone::parse(&config.string(&keys::TIMEZONE)?);
                let missing =
                    || config.invalid(&keys::TIMEZONE, "rotate.schedule.interval.ms requires a valid time zone");
                Some(Schedule { interval_ms, zone: zone.ok_or_else(missing)? })
            }
            _ => None,
        };
        Ok(Self {
            flush_size: u64::try_from(config.int(&keys::FLUSH_SIZE)?).unwrap_or(1),
            interval_ms: interval,
            ends_with_directory: config.boolean(&keys::ROTATE_ON_PARTITION)?,
            schedule,
            max_open: usize::try_from(config.int(&keys::MAX_OPEN)?).ok().filter(|max| *max > 0).unwrap_or(usize::MAX),
        })
    }

    /// Whether files can end without a new record.
    pub(super) fn is_scheduled(&self) -> bool {
        self.schedule.is_some()
    }

    /// Whether the files end before a record. Records without a value never end files by a change of directory.
    pub(super) fn ends_before(&self, span: &Span, directory: Option<&str>, timestamp: Option<i64>) -> bool {
        let is_late = || {
            let elapsed = timestamp.zip(span.first_timestamp).map(|(now, first)| now.saturating_sub(first));
            self.interval_ms.zip(elapsed).is_some_and(|(interval, elapsed)| elapsed >= interval)
        };
        let moves = || {
            let differs = directory.is_some() && span.directory.is_some() && span.directory.as_deref() != directory;
            self.interval_ms.is_some() && self.ends_with_directory && differs
        };
        span.records > 0 && (is_late() || moves())
    }

    /// Whether a scheduled end has come.
    pub(super) fn is_due(&self, span: &Span, now_ms: i64) -> bool {
        span.records > 0 && span.ends_at.is_some_and(|at| now_ms >= at)
    }

    /// Whether a further file may be open beside so many.
    pub(super) fn allows_file(&self, open: usize) -> bool {
        open < self.max_open
    }

    /// Counts a record. Returns whether the files end after it.
    pub(super) fn count(&self, span: &mut Span, directory: Option<&str>, timestamp: Option<i64>, now_ms: i64) -> bool {
        // A record without a value has no time.
        span.first_timestamp = span.first_timestamp.or(timestamp);
        if span.records == 0 {
            span.ends_at =
                self.schedule.as_ref().map(|schedule| schedule.zone.next_rotation(now_ms, schedule.interval_ms));
        }
        span.records += 1;
        if directory.is_some() && span.directory.as_deref() != directory {
            span.directory = directory.map(str::to_owned);
        }
        span.records >= self.flush_size
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::config;

    fn rotation(properties: &[(&str, &str)]) -> Rotation {
        Rotation::new(&config(&[&[("flush.size", "3"), ("timezone", "UTC")], properties].concat()), true).unwrap()
    }

    #[test]
    fn files_end_by_size() {
        let (rotation, mut span) = (rotation(&[]), Span::default());
        let ends: Vec<bool> = (0..3).map(|at| rotation.count(&mut span, Some("a"), None, at)).collect();
        assert_eq!(ends, [false, false, true]);
        assert!(!rotation.ends_before(&span, Some("b"), None), "nothing else ends them");
    }

    #[test]
    fn files_end_by_the_time_of_records_or_with_their_directory() {
        let interval = ("rotate.interval.ms", "100");
        let (by_time, mut span) = (rotation(&[interval]), Span::default());
        assert!(!by_time.ends_before(&span, Some("a"), Some(1_000)));
        by_time.count(&mut span, Some("a"), Some(1_000), 0);
        assert!(!by_time.ends_before(&span, Some("a"), Some(1_099)));
        assert!(by_time.ends_before(&span, Some("a"), Some(1_100)));
        assert!(by_time.ends_before(&span, Some("b"), Some(1_001)));
        assert!(!by_time.ends_before(&span, None, Some(1_001)));
        let stays = rotation(&[interval, ("rotate.file.on.partition.change", "false")]);
        assert!(!stays.ends_before(&span, Some("b"), Some(1_001)));
    }

    #[test]
    fn files_end_on_schedule() {
        let (scheduled, mut span) = (rotation(&[("rotate.schedule.interval.ms", "1000")]), Span::default());
        assert!(!scheduled.is_due(&span, 5_000), "there is no file");
        scheduled.count(&mut span, Some("a"), None, 5_500);
        assert!(!scheduled.is_due(&span, 5_999) && scheduled.is_due(&span, 6_000));
        assert!(Rotation::new(&Config::default(), true).is_err());
    }
}
