//! Compares the checkpoints with the log end offset, to find lost records.

use std::path::Path;

use super::reporter::Reporter;
use crate::inspect::directory::{Checkpoints, Ended};
use crate::inspect::finding::{Finding, Severity, Watcher};

const COPY_AGAIN: &str = "a .log file was lost, truncated or replaced by an older copy; if another replica has the partition and passes this check, replicate it again: stop the broker, move the partition directory elsewhere and restart";
const NOT_SYNCED: &str = "the last shutdown was unclean, and unsynced records were lost: a follower fetches them from its leader again; without another replica they cannot be recovered";

/// Explains why a log ends below a recorded offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// Unknown: the log is in use.
    Unknown,
    /// Only unsynced records may be missing, after a power failure.
    NotSynced,
    /// Synced records are missing.
    Lost,
}

impl Loss {
    /// Returns the explanation for a log that ends at `end`.
    pub(super) fn of(ended: Ended, known: &Checkpoints, end: i64) -> Self {
        match ended {
            Ended::Running(_) => Self::Unknown,
            Ended::Otherwise if end >= known.recovery_point.unwrap_or(0) => Self::NotSynced,
            Ended::Cleanly | Ended::Otherwise => Self::Lost,
        }
    }

    /// Reports the finding.
    pub(super) fn report(self, path: &Path, end: i64, problem: String, reporter: &mut Reporter<'_>) {
        let (severity, remedy) = match self {
            Self::Unknown => return,
            Self::NotSynced => (Severity::Repairable, NOT_SYNCED),
            Self::Lost => (Severity::Damage, COPY_AGAIN),
        };
        reporter.found(Finding::new(severity, path, problem).offset(end).remedy(remedy));
    }
}

/// Compares the checkpointed offsets with the log end offset.
pub(super) fn check(dir: &Path, known: &Checkpoints, end: i64, loss: Loss, reporter: &mut Reporter<'_>) {
    let promises = [
        ("high watermark, up to which consumers could read,", known.high_watermark),
        ("recovery point, up to which the log was synced,", known.recovery_point),
        ("log start offset", known.log_start),
    ];
    for (what, offset) in promises {
        if let Some(offset) = offset.filter(|offset| *offset > end) {
            let missing = offset - end;
            let problem = format!("its {what} is {offset}, but the log ends at {end}: {missing} offsets are missing");
            loss.report(dir, end, problem, reporter);
        }
    }
    if let Some(clean) = known.clean_until.filter(|clean| *clean > end && loss != Loss::Unknown) {
        let problem = format!("its cleaner checkpoint is {clean}, but the log ends at {end}");
        let remedy = "the next compaction restarts from the beginning of the log";
        reporter.found(Finding::new(Severity::Repairable, dir, problem).offset(end).remedy(remedy));
    }
}
