//! The positions of groups in one partition.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::ListedGroup;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time::Instant;
use serde::Serialize;

use super::groups::{AT_ONCE, is_share};
use super::lag::GroupOffsets;
use super::partition::find;
use super::polling::{PATIENCE, within};

/// Most groups in the report.
const MAX_GROUPS: usize = 50;

/// The groups with a committed offset in a partition.
#[derive(Debug, Clone, Serialize)]
#[doc(hidden)]
pub struct Positions {
    /// By group ID. Of too many groups, those with the lowest offsets.
    groups: Vec<Position>,
    /// Why groups may be missing.
    pub unknown: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
struct Position {
    group: String,
    state: String,
    /// The start offset of a share group.
    committed_offset: i64,
}

/// Searches the groups that the user may describe, for about `budget`.
///
/// # Errors
/// When the partition does not exist or may not be described, or the groups cannot be listed.
#[doc(hidden)]
pub async fn positions(admin: &Admin, tp: &TopicPartition, budget: Duration) -> Result<Positions, Error> {
    find(admin, tp).await?;
    let listing = within(budget, "listing groups", admin.group_listing()).await?;
    let (began, mut checked, mut groups) = (Instant::now(), 0, Vec::new());
    for some in listing.items.chunks(AT_ONCE) {
        if began.elapsed() > budget {
            break;
        }
        let mut requests = Vec::new();
        for group in some {
            requests.push(position(admin, group, tp));
        }
        for found in join_all(requests).await.into_iter().flatten() {
            checked += 1;
            groups.extend(found);
        }
    }
    let mut unknown = Vec::from_iter(listing.warning.as_ref().map(ToString::to_string));
    if checked < listing.items.len() {
        unknown.push(format!("only {checked} of {} groups could be checked", listing.items.len()));
    }
    Ok(limited(groups, unknown))
}

async fn position(admin: &Admin, group: &ListedGroup, tp: &TopicPartition) -> Result<Option<Position>, Error> {
    let found = within(PATIENCE, "fetching offsets", GroupOffsets::of(admin, &group.id, is_share(group))).await?;
    let offset = found.offsets.get(tp).and_then(|offset| offset.start_offset);
    Ok(offset.map(|committed_offset| Position {
        group: group.id.clone(),
        state: group.state.clone(),
        committed_offset,
    }))
}

fn limited(mut groups: Vec<Position>, mut unknown: Vec<String>) -> Positions {
    if groups.len() > MAX_GROUPS {
        unknown.push(format!("of {} groups, only the {MAX_GROUPS} with the lowest offsets are shown", groups.len()));
        groups.sort_by_key(|position| position.committed_offset);
        groups.truncate(MAX_GROUPS);
    }
    groups.sort_by(|a, b| a.group.cmp(&b.group));
    Positions { groups, unknown }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_too_many_groups_those_furthest_behind_remain() {
        let position = |i: i64| Position { group: format!("g{i:02}"), state: String::new(), committed_offset: 100 - i };
        let of = |count: i64| limited((0..count).map(position).collect(), Vec::new());
        assert!(of(50).unknown.is_empty());
        let cut = of(51);
        assert_eq!((cut.groups.len(), cut.groups[0].group.as_str()), (50, "g01"));
        assert_eq!(cut.unknown, ["of 51 groups, only the 50 with the lowest offsets are shown"]);
    }
}
