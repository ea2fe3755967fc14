//! Finds the logs of a restore point that need a missing or archived pack, without reading records.
//!
//! Pruning also deletes packs, so a listing only raises a suspicion. The indexes of the other packs then show whether
//! offsets are missing. Restore points record the harmless cases, so that this is necessary once after each pruning.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use futures_util::{StreamExt as _, stream};

use crate::pack::Index;
use crate::point::{Log, PackSet, Point};
use crate::repository::{Damage, Repository, Series};

const CONCURRENT_READS: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Missing {
    /// The packs that are gone or unreadable.
    pub(crate) packs: PackSet,
    /// The cause of the first gap, by log ID.
    pub(crate) logs: BTreeMap<u64, String>,
}

/// Describes each partition of a restore point that cannot be restored because an object is missing.
///
/// # Errors
/// If the store is unavailable.
pub async fn missing_objects(repository: &Repository, number: u64) -> Result<Vec<String>> {
    let mut found = Vec::new();
    match Damage::catch(Point::read(repository, number).await)? {
        Err(damage) => found.push(damage.to_string()),
        Ok(point) => {
            let missing = Missing::find(repository, &point).await?;
            for (name, topic) in &point.topics {
                let causes = topic.partitions.iter().map(|saved| missing.logs.get(&saved.log.id)).enumerate();
                found.extend(causes.filter_map(|(index, cause)| Some(format!("{name}-{index}: {}", cause?))));
            }
        }
    }
    Ok(if found.is_empty() || repository.is_pruned(number).await? { Vec::new() } else { crate::abridge(&found) })
}

impl Missing {
    pub(crate) async fn find(repository: &Repository, point: &Point) -> Result<Self> {
        let read = async |pack: u64| {
            Damage::catch(Index::read(repository, &point.cluster_id, pack).await).map(|index| (pack, index))
        };
        let mut present = BTreeSet::from_iter(repository.numbers(Series::Packs).await?);
        present.retain(|pack| point.packs.contains(*pack) && !point.absent_packs.contains(*pack));
        let logs = || point.logs().filter(|log| log.start < log.end());
        // A listing includes archived objects. Lifecycle rules archive the oldest ones first.
        let mut unreadable = BTreeMap::new();
        let first = logs().map(|log| log.first_pack).min().unwrap_or(u64::MAX);
        while let Some(&oldest) = present.range(first..).next()
            && let (_, Err(damage)) = read(oldest).await?
        {
            present.remove(&oldest);
            unreadable.insert(oldest, damage);
        }
        let mut missing = Self::default();
        point.packs.iter().filter(|pack| !present.contains(pack)).for_each(|pack| missing.packs.push(pack));
        let new: BTreeSet<u64> = missing.packs.iter().filter(|pack| !point.absent_packs.contains(*pack)).collect();
        let is_suspect = |log: &&Log| new.range(log.first_pack..).next().is_some_and(|pack| *pack <= log.last_pack);
        // Each suspect log has the offset up to which its chunks were found.
        let mut suspects: BTreeMap<_, _> = logs().filter(is_suspect).map(|log| (log.id, (log, log.start))).collect();
        let first = suspects.values().map(|(log, _)| log.first_pack).min().unwrap_or(u64::MAX);
        let mut indexes = stream::iter(present.range(first..).copied()).map(&read).buffered(CONCURRENT_READS);
        let mut lacks = BTreeMap::new();
        while !suspects.is_empty()
            && let Some((pack, index)) = indexes.next().await.transpose()?
        {
            for entry in
                index.map_err(|damage| unreadable.insert(pack, damage)).into_iter().flat_map(|index| index.chunks)
            {
                let Some((log, next)) = suspects.get_mut(&entry.log).filter(|(_, next)| entry.to > *next) else {
                    continue;
                };
                let has_gap = entry.from > std::mem::replace(next, entry.to);
                lacks.extend(has_gap.then_some((entry.log, entry.previous_pack)));
                if has_gap || entry.to >= log.end() || new.last() < Some(&pack) {
                    suspects.remove(&entry.log);
                }
            }
        }
        lacks.extend(suspects.values().map(|(log, _)| (log.id, log.last_pack)));
        let cause = |pack| {
            unreadable.get(&pack).map_or_else(|| format!("{} is missing", Series::Packs.name(pack)), Damage::to_string)
        };
        missing.logs = lacks.into_iter().map(|(log, pack)| (log, cause(pack))).collect();
        Ok(missing)
    }

    /// Replaces the damaged logs by empty ones, so that their partitions are copied again.
    pub(crate) fn repair(self, point: &mut Point, events: &mut Vec<String>) {
        for (name, topic) in &mut point.topics {
            for (index, saved) in topic.partitions.iter_mut().enumerate() {
                saved.replacement.take_if(|log| self.logs.contains_key(&log.id));
                if let Some(cause) = self.logs.get(&saved.log.id) {
                    events.push(format!(
                        "{name}-{index}: {cause}; earlier restore points are damaged, and the partition is copied again if it still exists"
                    ));
                    saved.log = Log::new(&mut point.last_log_id, saved.log.position.topic_id.take());
                    saved.problem = Some(cause.clone());
                }
            }
        }
        point.absent_packs = self.packs;
    }
}
