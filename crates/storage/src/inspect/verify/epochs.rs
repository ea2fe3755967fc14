//! Compares `leader-epoch-checkpoint` with the leader epochs of the batches.

use std::path::{Path, PathBuf};

use ottla_env::fs;
use ottla_protocol::record_batch::MAGIC;

use super::log_end::Loss;
use super::reporter::Reporter;
use crate::batch_scan::BatchAt;
use crate::inspect::finding::{Finding, Severity, Watcher};
use crate::leader_epoch_cache::{self, EpochStart, LeaderEpochCache};

/// Makes recovery write the file again, in Apache Kafka too.
const REBUILD: &str = "stop the broker, and remove this file, .kafka_cleanshutdown and recovery-point-offset-checkpoint: the next startup reads every batch and rebuilds the epochs";

/// Leader epochs of the file, compared with the batches.
pub(super) struct EpochCheck {
    path: PathBuf,
    /// None if the file is missing or damaged.
    cache: Option<LeaderEpochCache>,
    missing: bool,
    /// Epochs below this offset must be in the file: it is written before the recovery point passes them.
    trusted_below: i64,
    /// Epochs below this offset may have been removed from the file, although their batches remain.
    log_start: i64,
    /// Epoch of the last batch, and the last epoch with a finding.
    last: i32,
    complained: Option<i32>,
    /// The previous batch, if it raised the epoch, with its path and the epoch before it.
    raised: Option<(PathBuf, BatchAt, i32)>,
    /// A batch has an epoch that must be in the file.
    wanted: bool,
}

impl EpochCheck {
    pub(super) fn open(dir: &Path, log_start: i64, trusted_below: i64, reporter: &mut Reporter<'_>) -> Self {
        let path = dir.join(leader_epoch_cache::FILE_NAME);
        let missing = !fs::exists(&path);
        // Kafka creates an empty file for a log without records.
        let empty = fs::file_len(&path).is_ok_and(|len| len == 0);
        let cache = match fs::read_to_string(&path) {
            Ok(_) if empty => Some(LeaderEpochCache::default()),
            _ if missing => None,
            Err(error) => {
                reporter.unreadable(&path, &error, false);
                None
            }
            Ok(text) => match LeaderEpochCache::from_text(&text) {
                Ok(cache) => {
                    check_order(&path, &text, &cache, reporter);
                    Some(cache)
                }
                Err(reason) => {
                    let problem = format!("it is corrupt: {reason}");
                    let remedy = "Ottla reads the epochs from the batches at its next startup; for Apache Kafka, "
                        .to_owned()
                        + REBUILD;
                    reporter.found(Finding::new(Severity::Repairable, &path, problem).remedy(remedy));
                    None
                }
            },
        };
        Self { path, cache, missing, trusted_below, log_start, last: -1, complained: None, raised: None, wanted: false }
    }

    /// Checks the next valid batch. `lenient`: batches before it may be missing.
    pub(super) fn batch(&mut self, log: &Path, at: &BatchAt, lenient: bool, reporter: &mut Reporter<'_>) {
        let epoch = at.header.partition_leader_epoch;
        if at.header.magic < MAGIC || epoch < 0 {
            return;
        }
        let offset = at.header.base_offset;
        self.descends(log, at, reporter);
        // The first batch of the log may not be the first one of its epoch.
        let begins = self.last >= 0 && epoch > self.last && !lenient;
        if epoch > self.last {
            self.raised = Some((PathBuf::from(log), *at, self.last));
            self.last = epoch;
        } else {
            self.raised = None;
        }
        if !(self.log_start..self.trusted_below).contains(&offset) {
            return;
        }
        self.wanted = true;
        let Some(cache) = &self.cache else { return };
        let noted = cache.epoch_at(offset);
        if noted != Some(epoch) && self.complained != Some(epoch) {
            self.complained = Some(epoch);
            let noted = noted.map_or("none".to_owned(), |e| e.to_string());
            let problem = format!("it records leader epoch {noted} for offset {offset}, but the batch has {epoch}");
            reporter.found(Finding::new(Severity::Repairable, &self.path, problem).offset(offset).remedy(REBUILD));
        } else if begins
            && let Some(start) = cache.entries().iter().find(|e| e.epoch == epoch).map(|e| e.start_offset)
            && start != offset
        {
            let problem = format!(
                "it records that leader epoch {epoch} starts at offset {start}, but its first batch starts at {offset}"
            );
            reporter.found(Finding::new(Severity::Repairable, &self.path, problem).offset(offset).remedy(REBUILD));
        }
    }

    /// Reports a leader epoch below an earlier one. If only the previous batch has a higher epoch, that one is wrong.
    fn descends(&mut self, log: &Path, at: &BatchAt, reporter: &mut Reporter<'_>) {
        let epoch = at.header.partition_leader_epoch;
        if epoch >= self.last {
            return;
        }
        let (path, wrong, problem) = match self.raised.take() {
            Some((path, before, earlier)) if earlier <= epoch => {
                let problem =
                    format!("the batch has leader epoch {}, but the adjacent batches have {epoch}", self.last);
                self.last = earlier;
                (path, before, problem)
            }
            Some(_) | None => {
                let problem = format!("the batch has leader epoch {epoch}, but the previous batch has {}", self.last);
                (log.to_owned(), *at, problem)
            }
        };
        let finding = Finding::new(Severity::Damage, path, problem).at(wrong.position).offset(wrong.header.base_offset);
        reporter.found(finding.remedy(
            "a truncation was lost, the file is an older copy, or a bit was flipped; if another replica has the partition and passes this check, replicate it again: stop the broker, move the partition directory elsewhere and restart",
        ));
    }

    /// Finishes the check. `end` is the log end offset.
    pub(super) fn end(&self, end: i64, loss: Loss, reporter: &mut Reporter<'_>) {
        if self.missing && self.wanted {
            let problem = format!("the file is missing, though batches have leader epochs up to {}", self.last);
            reporter.found(Finding::new(Severity::Repairable, &self.path, problem).remedy(REBUILD));
        }
        let latest = self.cache.as_ref().and_then(LeaderEpochCache::latest);
        if let Some(EpochStart { epoch, start_offset }) = latest.filter(|l| l.start_offset > end) {
            let problem = format!("leader epoch {epoch} begins at offset {start_offset}, but the log ends at {end}");
            loss.report(&self.path, end, problem, reporter);
        }
    }
}

/// Reports entries that do not ascend. Parsing drops them.
fn check_order(path: &Path, text: &str, cache: &LeaderEpochCache, reporter: &mut Reporter<'_>) {
    let lines = text.lines().skip(2).filter(|line| !line.is_empty()).count();
    if cache.entries().len() != lines {
        let problem =
            format!("{lines} epochs are listed, but only {} of them are in ascending order", cache.entries().len());
        reporter.found(Finding::new(Severity::Repairable, path, problem).remedy(REBUILD));
    }
}
