//! The external systems: a source with a change log, and a table for each sink. They have no faults.

use std::collections::BTreeMap;

use anyhow::ensure;
use parking_lot::Mutex;

/// Parts of the source. Each has its own change log and topic partition.
pub(super) const SHARDS: usize = 2;
/// A row never changes again after this many changes, so later input does not repair a stale write.
const CHANGES_PER_ROW: u64 = 4;

/// The number of the last change, by shard and row.
pub(super) type Table = BTreeMap<(usize, u64), u64>;

pub(super) fn upsert(table: &mut Table, shard: usize, change: u64) {
    table.insert((shard, change / CHANGES_PER_ROW), change);
}

/// A task object that exists in a worker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Instance {
    pub(super) connector: String,
    pub(super) task: usize,
    pub(super) variant: usize,
    pub(super) host: String,
}

#[derive(Debug, Default)]
pub(super) struct Database {
    /// The length of each shard's change log.
    pub(super) changes: Mutex<u64>,
    pub(super) targets: Mutex<BTreeMap<String, Table>>,
    /// The number of writes, by sink and shard.
    pub(super) write_counts: Mutex<BTreeMap<(String, i32), u64>>,
    pub(super) instances: Mutex<Vec<Instance>>,
}

impl Database {
    /// The last change that a sink has written in its slowest shard.
    pub(super) fn progress(&self, sink: &str) -> Option<u64> {
        let targets = self.targets.lock();
        let table = targets.get(sink)?;
        (0..SHARDS).map(|shard| table.range((shard, 0)..(shard + 1, 0)).next_back().map(|(_, change)| *change)).min()?
    }

    pub(super) fn check_target(&self, sink: &str, expected: &Table) -> anyhow::Result<()> {
        let targets = self.targets.lock();
        for (row, change) in expected {
            let found = targets.get(sink).and_then(|table| table.get(row));
            ensure!(found == Some(change), "row {row:?} of {sink} has change {found:?} instead of {change}");
        }
        Ok(())
    }
}
