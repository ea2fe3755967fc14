//! Verifies one partition: its segments in order, and its other files.

use std::io;
use std::path::Path;

use super::epochs::EpochCheck;
use super::log_end::Loss;
use super::partition_id::{CLUSTER_METADATA, TopicIds};
use super::producers::ProducerCheck;
use super::reporter::Reporter;
use super::{log_end, manifest, segment, snapshot_file};
use crate::file_names::SNAPSHOT;
use crate::file_names::{CLEANED, SWAP};
use crate::inspect::directory::{Checkpoints, Ended};
use crate::inspect::finding::{Finding, Severity, Watcher};
use crate::inspect::partition_files::PartitionFiles;

/// Largest number of gaps that are kept until it is known whether compaction caused them.
const HOLES_MAX: usize = 20;

/// State while the segments of a partition are read.
pub(super) struct Partition {
    pub(super) files: PartitionFiles,
    pub(super) ended: Ended,
    pub(super) known: Checkpoints,
    pub(super) epochs: EpochCheck,
    pub(super) producers: ProducerCheck,
    /// The offset after the last batch; None before the first segment.
    pub(super) next_offset: Option<i64>,
    /// Below this offset all files are final.
    pub(super) settled_below: i64,
    /// The log was compacted: it has a cleaner checkpoint, or batches with fewer records than offsets.
    pub(super) compacted: bool,
    /// Missing offsets between batches.
    pub(super) holes: Vec<Finding>,
    /// Buffer that is reused for each batch.
    pub(super) window: Vec<u8>,
}

impl Partition {
    pub(super) fn running(&self) -> bool {
        matches!(self.ended, Ended::Running(_))
    }

    /// Marks the log as compacted, so that missing offsets are no fault.
    pub(super) fn set_compacted(&mut self) {
        self.compacted = true;
        self.producers.lenient = true;
    }

    /// Keeps a finding about missing offsets until it is known whether the log is compacted.
    pub(super) fn hole(&mut self, finding: Finding) {
        self.producers.lenient = true;
        if self.holes.len() < HOLES_MAX {
            self.holes.push(finding);
        }
    }
}

/// Verifies the partition in `path`. `name` is the name of its directory.
pub(super) fn verify(
    path: &Path,
    name: &str,
    ended: Ended,
    known: Checkpoints,
    topics: &mut TopicIds,
    reporter: &mut Reporter<'_>,
) -> io::Result<()> {
    reporter.begin(name);
    let running = matches!(ended, Ended::Running(_));
    let files = match PartitionFiles::list(path) {
        Ok(files) => files,
        Err(error) => {
            reporter.unreadable(path, &error, running);
            return Ok(());
        }
    };
    reporter.totals_mut().partitions += 1;
    topics.check(path, name, reporter);
    beside(&files, reporter);
    let snapshots = files.snapshots.iter().map(|(offset, _)| (*offset, files.file(*offset, SNAPSHOT))).collect();
    let settled_below = settled_below(ended, &known);
    let mut p = Partition {
        epochs: EpochCheck::open(path, log_start(&files, &known), settled_below, reporter),
        settled_below,
        compacted: known.clean_until.is_some(),
        producers: ProducerCheck::new(snapshots, known.clean_until.is_some()),
        files,
        ended,
        known,
        next_offset: None,
        holes: Vec::new(),
        window: Vec::new(),
    };
    let (segments, damage) = (p.files.segments.clone(), reporter.totals().damage);
    for (n, entry) in segments.iter().enumerate() {
        segment::verify(&mut p, entry, segments.get(n + 1).map(|next| next.base_offset), reporter);
    }
    end(&mut p, name, reporter);
    // The other checks name the lost offsets where they can.
    if reporter.totals().damage == damage {
        manifest::check(&p, reporter);
    }
    reporter.end_partition();
    Ok(())
}

/// The highest log start offset that the files show. The metadata log starts at one of its snapshots.
fn log_start(files: &PartitionFiles, known: &Checkpoints) -> i64 {
    let snapshots = files.checkpoints.iter().filter_map(|(name, _)| name.split_once('-')?.0.parse::<i64>().ok());
    snapshots.chain(known.log_start).max().unwrap_or(0)
}

/// Returns the offset below which all files are final. Brokers write indexes and leader epochs later than the batches.
fn settled_below(ended: Ended, known: &Checkpoints) -> i64 {
    match ended {
        Ended::Cleanly => i64::MAX,
        Ended::Running(_) | Ended::Otherwise => known.recovery_point.unwrap_or(0),
    }
}

/// Finishes the verification after the last segment.
fn end(p: &mut Partition, name: &str, reporter: &mut Reporter<'_>) {
    let running = p.running();
    match p.next_offset {
        Some(end) => {
            p.producers.end(end, running, reporter);
            let loss = Loss::of(p.ended, &p.known, end);
            p.epochs.end(end, loss, reporter);
            log_end::check(&p.files.path, &p.known, end, loss, reporter);
        }
        None if p.known.high_watermark.is_some_and(|hw| hw > 0) => {
            let problem =
                format!("there is no .log file, though its high watermark was {}", p.known.high_watermark.unwrap_or(0));
            reporter.found(Finding::new(Severity::Damage, &p.files.path, problem).remedy(
                "all records of this replica are lost; if another replica has the partition, stop the broker, remove the directory and restart to replicate it again",
            ));
        }
        None => {
            let problem = "there is no .log file; the next startup creates an empty one";
            reporter.found(Finding::new(Severity::Note, &p.files.path, problem));
        }
    }
    let compacted = p.compacted && !name.starts_with(CLUSTER_METADATA);
    // A cleaner checkpoint of 0 means that the log has received gaps, but that the cleaner has finished no pass.
    if compacted && p.known.clean_until == Some(0) {
        let problem =
            "the log can have offset gaps from its leader or source cluster, so missing offsets do not count as damage";
        let remedy = "to rule out lost records, compare it with another replica, or run `ottla link verify`";
        reporter.found(Finding::new(Severity::Note, &p.files.path, problem).remedy(remedy));
        p.holes.drain(..).for_each(|hole| reporter.found(Finding { severity: Severity::Note, ..hole }));
    }
    for hole in p.holes.drain(..).filter(|_| !compacted) {
        reporter.found(hole);
    }
    for (name, _) in &p.files.checkpoints {
        snapshot_file::verify(&p.files.path.join(name), name, running, reporter);
    }
}

/// Reports leftover files.
fn beside(files: &PartitionFiles, reporter: &mut Reporter<'_>) {
    let given_up = |name: &String| !name.ends_with(SWAP) && !name.ends_with(CLEANED);
    let waiting = files.leftovers.iter().filter(|name| given_up(name)).count();
    if waiting > 0 {
        let problem = format!("{waiting} of its files are deleted, replaced or incomplete");
        let remedy = "removed after file.delete.delay.ms or at the next startup";
        reporter.found(Finding::new(Severity::Note, &files.path, problem).remedy(remedy));
    }
    for name in files.leftovers.iter().filter(|name| !given_up(name)) {
        let (problem, remedy) = if name.ends_with(SWAP) {
            let problem = "a compaction was swapping in this file when the process exited";
            (
                problem,
                "the next startup completes the swap, or keeps the old segments if this file is corrupt and they are intact",
            )
        } else {
            ("a compaction was writing this file when the process exited", "the next startup removes it")
        };
        reporter.found(Finding::new(Severity::Note, files.path.join(name), problem).remedy(remedy));
    }
    for name in &files.orphans {
        let problem = "the index has no .log file";
        reporter
            .found(Finding::new(Severity::Note, files.path.join(name), problem).remedy("the next startup removes it"));
    }
}
