//! Says which outcomes are right for a damage of a file.

use std::collections::BTreeSet;

use super::damage::Damage;
use super::fixture::{How, TABLE};
use super::judge::Difference;
use super::kind::{Harm, Kind};
use super::lines::Lines;

/// Outcome of a trial.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    /// No difference, and no log line.
    Harmless,
    /// No difference, and a log line about the repair.
    Mended,
    /// A difference, and it was reported.
    Told(BTreeSet<Difference>),
    /// A difference that the format cannot show.
    NotShown(BTreeSet<Difference>),
    /// The process refused to start, with a reason.
    Refused(String),
}

impl Outcome {
    pub(crate) fn of(differences: &[Difference], told: &Lines) -> Self {
        let all: BTreeSet<_> = differences.iter().copied().collect();
        match (all.is_empty(), told.is_empty()) {
            (true, true) => Self::Harmless,
            (true, false) => Self::Mended,
            (false, false) => Self::Told(all),
            (false, true) => Self::NotShown(all),
        }
    }

    /// Returns the name of the outcome, and an example if it is of interest.
    pub(crate) fn in_words(&self, harm: &Harm, how: How) -> (String, String) {
        match self {
            Self::Refused(why) => ("Refused".to_owned(), why.clone()),
            Self::NotShown(_) => (format!("{self:?}"), format!("{how:?}, {harm}")),
            other => (format!("{other:?}"), String::new()),
        }
    }
}

/// Whether the damage of a file may have this outcome.
pub(crate) fn is_right(harm: &Harm, how: How, outcome: &Outcome) -> bool {
    use Kind::*;
    let known = not_shown(harm, how);
    match outcome {
        // Files that only speed up reads, or can be rebuilt.
        Outcome::Harmless => harm.kind != MetaProperties || harm.damage != Damage::Missing,
        Outcome::Mended => {
            !matches!(harm.kind, MetaProperties | Lock | Cleaned | DeletedFile | DeletedDirectory | StrayDirectory)
        }
        Outcome::Told(all) => all.iter().all(|one| told(harm.kind).contains(one) || known.contains(one)),
        // A compacted batch with another base offset is not found at its old one.
        Outcome::NotShown(all) if all.contains(&Difference::BatchOffset) => {
            all.iter().all(|one| known.contains(one) || *one == Difference::Lost)
        }
        Outcome::NotShown(all) => all.iter().all(|one| known.contains(one)),
        Outcome::Refused(_) => harm.kind == MetaProperties,
    }
}

/// Differences that are right if they are reported. A line in the log does not help consumers that get wrong records,
/// so searches by time and aborted transactions are never among them. Records may be missing only if the damaged file
/// had them, or listed them.
fn told(kind: Kind) -> &'static [Difference] {
    use Difference::*;
    match kind {
        Kind::Log | Kind::Swap => &[Lost, Back, Epochs, BatchEpoch],
        Kind::PartitionMetadata => &[Lost, Epochs],
        Kind::LeaderEpochs => &[Epochs],
        _ => &[],
    }
}

/// Differences that Kafka's format cannot show. `docs/develop/design/durability.md` lists them.
fn not_shown(harm: &Harm, how: How) -> &'static [Difference] {
    use Damage::*;
    use Difference::*;
    let compacted = harm.path.starts_with(TABLE);
    match (harm.kind, harm.damage) {
        // No checksum covers a batch's leader epoch and base offset. Neighbours contradict most wrong values, except in
        // gaps of compaction, or before an unsynced last batch.
        (Kind::Log | Kind::Swap, FlippedBit) => &[BatchEpoch, BatchOffset],
        // After a graceful shutdown, the manifest covers everything else.
        _ if how == How::Clean => &[],
        (Kind::Log | Kind::Swap, CutOff | OlderCopy | Missing) if compacted => &[Lost, Back],
        // The file has no checksum, and nothing records its number of entries.
        (Kind::TransactionIndex, _) => &[Aborted],
        // The file has no checksum. The first, the last and the last synced batch contradict most wrong values.
        (Kind::LeaderEpochs, FlippedBit | CutOff | OlderCopy) => &[Epochs],
        _ => &[],
    }
}
