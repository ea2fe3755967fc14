//! Reports the records that a consumer passes without returning them, so that no reader has to ask for them.
//!
//! The reports go to the [`Diagnostics`] of the task that polls. Without any, they are logged.

use ottla_env::diagnostic::{Diagnostic, Diagnostics, Severity};

use super::Consumer;
use super::assignment::ResetCause;
use crate::TopicPartition;
use crate::config::OffsetReset;

fn report(tp: &TopicPartition, count: u64, diagnostic: Diagnostic) {
    let (Some(diagnostics), std::borrow::Cow::Borrowed(code)) = (Diagnostics::current(), &diagnostic.code) else {
        return match diagnostic.severity {
            Severity::Advice => tracing::info!(event = &*diagnostic.code, partition = %tp, count, "{diagnostic}"),
            _ => ottla_env::log_diagnostic!(&diagnostic, partition = %tp, count),
        };
    };
    diagnostics.report_many(code, &tp.to_string(), count, |first| Diagnostic {
        subject: first.subject,
        count,
        ..diagnostic
    });
}

impl Consumer {
    /// Reports deleted records under this code instead of `records_deleted`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_deletion_code(mut self, code: &'static str) -> Self {
        self.deletion_code = Some(code);
        self
    }

    /// Reports what a reset to `position` has skipped.
    pub(super) fn report_reset(&mut self, tp: &TopicPartition, cause: ResetCause, position: i64) {
        match cause {
            ResetCause::OutOfRange { offset } if position > offset => {
                let count = position.abs_diff(offset);
                self.meter.offsets_skipped += count;
                let reset = match self.config.auto_offset_reset {
                    OffsetReset::Latest => ", and auto.offset.reset is latest",
                    OffsetReset::Earliest | OffsetReset::None => "",
                };
                let message = format!(
                    "skipped {count} offsets of {tp}, because offset {offset} was deleted before it was read{reset}"
                );
                let mut deleted = Diagnostic::warning("records_deleted", "", message);
                deleted.code = self.deletion_code.map_or(deleted.code, Into::into);
                report(tp, count, deleted.with_remedy("increase the retention of the topic"));
            }
            ResetCause::OutOfRange { offset } => {
                report_replaced(tp, &format!("ends before offset {offset}, so reading continues at offset {position}"));
            }
            ResetCause::NoCommittedOffset { log_start } if position > log_start => {
                let count = position.abs_diff(log_start);
                let message = format!(
                    "skipped the {count} existing offsets of {tp}, because the group has no committed offset and \
                     auto.offset.reset is latest"
                );
                let skipped = Diagnostic::warning("started_at_end", "", message).with_severity(Severity::Advice);
                report(tp, count, skipped.with_remedy("reset the group's offsets to read them"));
            }
            ResetCause::NoCommittedOffset { .. } => {}
        }
    }
}

/// Reports that a position no longer belongs to the same log. `change` continues a sentence about the partition.
pub(super) fn report_replaced(tp: &TopicPartition, change: &str) {
    let message = format!("{tp} {change}; records may have been lost or may be read again");
    report(tp, 1, Diagnostic::warning("source_replaced", "", message));
}
