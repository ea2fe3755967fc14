//! [`prune`]: deletes old restore points, and the chunks that only they need.
//!
//! Log start offsets only increase, and a log that has ended never returns. A chunk that was written before the oldest
//! restore point and is not needed by it is therefore not needed by any later one, including those that a running
//! backup has yet to write. Later packs lose only the chunks of abandoned copies, which no restore point needs either.
//! Pruning therefore needs no lock.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use futures_util::{StreamExt as _, stream};
use serde::Serialize;

use crate::History;
use crate::pack::{self, Entry, Index};
use crate::point::Point;
use crate::repository::{Damage, Repository, Series};

const CONCURRENT_PACKS: usize = 4;

/// The result of [`prune`].
#[derive(Debug, Default, Serialize)]
pub struct Pruned {
    /// Number of deleted restore points.
    pub points: usize,
    /// Size of the deleted batches.
    pub bytes: u64,
    /// A restore point that is kept, with all later ones, only because a restore is using it.
    pub held_point: Option<u64>,
    /// Objects that were kept because they cannot be read.
    pub damage: Vec<String>,
}

/// Deletes everything that is not needed to go back `keep_ms` from the newest complete restore point.
///
/// # Errors
/// If the store is unavailable, or the oldest restore point to keep is damaged.
pub async fn prune(repository: &Repository, keep_ms: i64, dry_run: bool) -> Result<Pruned> {
    let mut pruned = Pruned::default();
    let history = History::read(repository, usize::MAX).await?;
    let Some(first) = history.points.first() else { return Ok(pruned) };
    let wanted = history.oldest_to_keep(keep_ms).unwrap_or(first.point);
    let points = repository.numbers(Series::Points).await?;
    // Older restore points are unreadable, perhaps only while they are archived, and may not have expired.
    if wanted == first.point && points.first() < Some(&wanted) && (keep_ms > 0 || !first.complete) {
        return Ok(Pruned { damage: history.damage, ..pruned });
    }
    let held_before = async |point| anyhow::Ok(repository.oldest_held_point().await?.filter(|held| *held < point));
    pruned.held_point = held_before(wanted).await?;
    let expired = points.partition_point(|point| *point < pruned.held_point.unwrap_or(wanted));
    let oldest = Point::read(repository, points.get(expired).copied().unwrap_or(wanted)).await?;

    // Restore points are deleted before their data, so that a crash leaves only restorable ones.
    pruned.points = expired;
    for point in points[..expired].iter().filter(|_| !dry_run) {
        repository.delete(&Series::Points.name(*point)).await?;
    }
    // A restore may have started in the meantime. It checks that its restore point exists after it has placed its hold.
    if let Some(held) = held_before(oldest.number).await? {
        return Ok(Pruned { held_point: Some(held), ..pruned });
    }

    let starts: BTreeMap<u64, i64> = oldest.logs().map(|log| (log.id, log.start)).collect();
    let packs = BTreeSet::from_iter(repository.numbers(Series::Packs).await?);
    let abandoned = abandoned_logs(repository, &history, &oldest, &packs).await?;
    let packs = packs.into_iter().filter(|pack| *pack <= oldest.packs.last() || abandoned.contains_key(pack));
    let shrink = |pack| shrink(repository, &oldest, &starts, abandoned.get(&pack), pack, dry_run);
    let mut outcomes = stream::iter(packs).map(shrink).buffered(CONCURRENT_PACKS);
    while let Some(outcome) = outcomes.next().await {
        match Damage::catch(outcome)? {
            Ok(bytes) => pruned.bytes += bytes,
            Err(damage) => pruned.damage.push(damage.to_string()),
        }
    }
    Ok(pruned)
}

/// The logs that restore points after the oldest one have abandoned, by the packs that may have their chunks.
async fn abandoned_logs(
    repository: &Repository,
    history: &History,
    oldest: &Point,
    packs: &BTreeSet<u64>,
) -> Result<BTreeMap<u64, BTreeSet<u64>>> {
    let mut abandoned = BTreeMap::<u64, BTreeSet<u64>>::new();
    for summary in history.points.iter().filter(|summary| summary.point > oldest.number && summary.abandoned_copies > 0)
    {
        // The successor of a damaged restore point reuses its log IDs.
        let Ok(point) = Damage::catch(Point::read(repository, summary.point).await)? else { continue };
        for pack in packs.range(point.abandoned.first_pack..).take_while(|pack| **pack <= point.packs.last()) {
            abandoned.entry(*pack).or_default().extend(&point.abandoned.logs);
        }
    }
    Ok(abandoned)
}

/// Deletes an obsolete pack, or rewrites one that is at least half obsolete. Returns the bytes that this frees.
async fn shrink(
    repository: &Repository,
    oldest: &Point,
    starts: &BTreeMap<u64, i64>,
    abandoned: Option<&BTreeSet<u64>>,
    pack: u64,
    dry_run: bool,
) -> Result<u64> {
    let is_later = pack > oldest.packs.last();
    let is_needed = |entry: &Entry| {
        let is_in_oldest = oldest.packs.contains(pack) && starts.get(&entry.log).is_some_and(|start| entry.to > *start);
        (is_later || is_in_oldest) && abandoned.is_none_or(|logs| !logs.contains(&entry.log))
    };
    let name = Series::Packs.name(pack);
    let index = match Damage::catch(Index::read(repository, &oldest.cluster_id, pack).await)? {
        Ok(index) => index,
        Err(damage) if is_later || oldest.logs().any(|log| (log.first_pack..=log.last_pack).contains(&pack)) => {
            bail!(damage)
        }
        Err(_) if dry_run => return Ok(0),
        Err(_) => return repository.delete(&name).await.map(|()| 0),
    };
    let size = |needed: bool| -> u64 {
        index.chunks.iter().filter(|entry| is_needed(entry) == needed).map(|entry| u64::from(entry.bytes)).sum()
    };
    let (obsolete, is_used) = (size(false), index.chunks.iter().any(is_needed));
    if is_used && obsolete < size(true).max(1) {
        return Ok(0);
    }
    if !dry_run && is_used {
        let chunks = index.load(repository, is_needed).await?;
        repository.replace(&name, pack::encode(&oldest.cluster_id, pack, chunks)?).await?;
    } else if !dry_run {
        repository.delete(&name).await?;
    }
    Ok(obsolete)
}
