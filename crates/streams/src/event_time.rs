//! [`EventTime`]: the watermark of a task, and its counts of late and future records.

use std::collections::BTreeMap;

/// The watermark of a task that closes windows by its stream time alone, as Kafka Streams does.
pub(crate) const UNLIMITED: i64 = i64::MAX;

// Entries in the metadata of committed offsets. Versions without watermarks discard names that end in `/observed`, so
// they never commit an outdated watermark. They preserve the counts.
const WATERMARK: &str = "/watermark/observed";
const OUTPUT_WATERMARK: &str = "/output/observed";
const LATE: &str = "/late";
const FUTURE: &str = "/future";
const SKIPPED: &str = "/skipped";
const FAILED: &str = "/failed";
const DELAY: &str = "/delay";

/// The entries of a task in the metadata of its committed offsets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CommittedTime {
    pub(crate) watermark_ms: Option<i64>,
    /// The watermark that has passed all nodes.
    pub(crate) output_ms: Option<i64>,
    pub(crate) counts: RecordCounts,
}

impl CommittedTime {
    /// Removes the entries from processor metadata.
    pub(crate) fn take(metadata: &mut BTreeMap<String, i64>) -> Self {
        let mut count = |name| metadata.remove(name).and_then(|count| u64::try_from(count).ok()).unwrap_or(0);
        let counts = RecordCounts {
            late: count(LATE),
            future: count(FUTURE),
            skipped: count(SKIPPED),
            failed: count(FAILED),
            delay_ms: count(DELAY),
        };
        Self { watermark_ms: metadata.remove(WATERMARK), output_ms: metadata.remove(OUTPUT_WATERMARK), counts }
    }

    pub(crate) fn entries(self) -> impl Iterator<Item = (String, i64)> {
        let count = |count| i64::try_from(count).ok().filter(|count| *count > 0);
        let entries = [
            (WATERMARK, self.watermark_ms),
            (OUTPUT_WATERMARK, self.output_ms),
            (LATE, count(self.counts.late)),
            (FUTURE, count(self.counts.future)),
            (SKIPPED, count(self.counts.skipped)),
            (FAILED, count(self.counts.failed)),
            (DELAY, count(self.counts.delay_ms)),
        ];
        entries.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)))
    }
}

/// Numbers of records that a task could not process as usual.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RecordCounts {
    /// Records that arrived after one of their windows had closed.
    pub late: u64,
    /// Records that were more than `watermark.future.ms` ahead of the wall clock.
    pub future: u64,
    /// Records that a batch processor could not read.
    pub skipped: u64,
    /// Rows of a batch processor whose computation has failed, and which have not been retracted.
    pub failed: u64,
    /// The longest time for which a record has waited, if a batch processor reports that.
    pub delay_ms: u64,
}

impl RecordCounts {
    pub(crate) fn combine(self, other: Self, operation: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            late: operation(self.late, other.late),
            future: operation(self.future, other.future),
            skipped: operation(self.skipped, other.skipped),
            failed: operation(self.failed, other.failed),
            delay_ms: self.delay_ms.max(other.delay_ms),
        }
    }
}

impl std::iter::Sum for RecordCounts {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, counts| sum.combine(counts, u64::saturating_add))
    }
}

/// The `watermark.*` properties that apply within a task.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeSettings {
    pub(crate) has_watermarks: bool,
    pub(crate) future_ms: i64,
    pub(crate) ignores_future: bool,
}

#[derive(Debug)]
pub(crate) struct EventTime {
    pub(crate) settings: TimeSettings,
    /// Whether a runtime calls `Task::advance`, so that an operator can leave results for the next batch.
    pub(crate) emits_in_batches: bool,
    /// Whether `Task::advance` must run before the next record.
    pub(crate) is_pending: bool,
    pub(crate) watermark_ms: i64,
    /// Final results are due up to this time, even if their node has seen no later record.
    pub(crate) final_ms: i64,
    /// The highest timestamp from the future that has not advanced the stream time, or -1.
    pub(crate) ignored_ms: i64,
    /// Whether the task continues without a watermark once this one has passed all nodes.
    pub(crate) is_last: bool,
    pub(crate) output_ms: i64,
    pub(crate) counts: RecordCounts,
    /// The part of `counts` that is already in a metric.
    pub(crate) reported: RecordCounts,
}

impl Default for EventTime {
    fn default() -> Self {
        Self {
            settings: TimeSettings { has_watermarks: false, future_ms: i64::MAX, ignores_future: false },
            emits_in_batches: false,
            is_pending: false,
            watermark_ms: UNLIMITED,
            final_ms: -1,
            ignored_ms: -1,
            is_last: false,
            output_ms: UNLIMITED,
            counts: RecordCounts::default(),
            reported: RecordCounts::default(),
        }
    }
}
