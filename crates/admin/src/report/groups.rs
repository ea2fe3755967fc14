//! All groups with their lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{DescribedMember, ListedGroup as Found, Listing};
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time::Instant;
use serde::Serialize;

use super::ends::Ends;
use super::group::membership;
use super::lag::{GroupOffsets, Lags};

/// Most groups whose lag the list has. Each costs a few requests.
const MAX_WITH_LAG: usize = 200;
/// Most groups that are sorted by their lag.
const MAX_SORTED: usize = 2_000;
/// Groups whose offsets are asked for at a time.
pub(super) const AT_ONCE: usize = 16;

/// A group in the list.
#[derive(Debug, Clone, Serialize)]
pub struct ListedGroup {
    /// Group id.
    pub group: String,
    /// Kafka's name of the state.
    pub state: String,
    /// Type, such as `Consumer`.
    #[serde(rename = "type")]
    pub group_type: String,
    /// Protocol type.
    pub protocol_type: String,
    /// Topics with committed offsets; absent if they may not be read.
    pub topics: Option<BTreeSet<String>>,
    /// Records that the group can still get; absent before its first commit, if the offsets may not be read, or if a
    /// partition is unavailable. As in [`super::Group`], a partition without a committed offset adds nothing.
    pub total_lag: Option<i64>,
}

/// A [`ListedGroup`] that also says whether its lag is complete.
#[derive(Debug, Clone, Serialize)]
#[doc(hidden)]
pub struct GroupRow {
    #[serde(flatten)]
    pub listed: ListedGroup,
    /// As [`super::Group::is_lag_partial`]; also set if the offsets or the members were not read.
    pub is_lag_partial: bool,
    /// Whether the records of a partition could not be read, so that its lag is a difference of offsets.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_lag_upper_bound: bool,
}

/// Lists the groups that the client may describe, and whose ids are wanted.
///
/// # Errors
/// When no broker answers, or a coordinator is offline.
pub async fn groups(admin: &Admin, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<ListedGroup>, Error> {
    Ok(group_listing(admin, is_wanted).await?.checked()?.into_iter().map(|row| row.listed).collect())
}

/// As [`groups`], but an offline coordinator is only a warning.
#[doc(hidden)]
pub async fn group_listing(admin: &Admin, is_wanted: impl Fn(&str) -> bool) -> Result<Listing<GroupRow>, Error> {
    let Listing { mut items, completeness, warning } = admin.group_listing().await?;
    items.retain(|group| is_wanted(&group.id));
    Ok(Listing { items: with_lag(admin, items, MAX_WITH_LAG).await?, completeness, warning })
}

/// Adds topics and lag to the groups of the page.
async fn with_lag(admin: &Admin, groups: Vec<Found>, most: usize) -> Result<Vec<GroupRow>, Error> {
    let with_lag = groups.get(..most).unwrap_or(&groups);
    let (mut committed, mut assigned) = (BTreeMap::new(), BTreeMap::new());
    for some in with_lag.chunks(AT_ONCE) {
        let found = join_all(some.iter().map(|group| GroupOffsets::of(admin, &group.id, is_share(group))));
        // A group that may be listed need not be readable.
        let readable =
            found.await.into_iter().zip(some).filter_map(|(found, group)| Some((group.id.clone(), found.ok()?)));
        committed.extend(readable);
        let found = join_all(some.iter().map(|group| assigned_partitions(admin, group))).await;
        assigned.extend(found.into_iter().zip(some).filter_map(|(found, group)| Some((group.id.clone(), found?))));
    }
    let mut all: BTreeSet<TopicPartition> = assigned.values().flatten().cloned().collect();
    all.extend(committed.values().flat_map(|group| group.offsets.keys()).cloned());
    let ends = Ends::read(admin, &all, None).await?.offsets;
    let lags = Lags::read(admin, &committed.values().collect::<Vec<_>>(), &ends).await;
    let listed = groups.into_iter().map(|group| {
        let committed = committed.get(&group.id);
        let topics = committed.map(|group| group.offsets.keys().map(|tp| tp.topic.to_string()).collect());
        let is_lag_partial = committed.zip(assigned.get(&group.id)).is_none_or(|(group, assigned)| {
            group.offsets.keys().chain(assigned).any(|tp| lags.of(group, tp).is_none() && ends.get(tp) != Some(&0))
        });
        let is_lag_upper_bound =
            committed.is_some_and(|group| group.offsets.keys().any(|tp| lags.is_upper_bound(group, tp)));
        let commits = matches!(group.protocol_type.as_str(), "consumer" | "streams");
        let committed = committed.filter(|group| !commits || !group.offsets.is_empty());
        GroupRow {
            listed: listed(group, topics, committed.and_then(|group| lags.total(group))),
            is_lag_partial,
            is_lag_upper_bound,
        }
    });
    Ok(listed.collect())
}

/// The partitions that the members of a group read; `None` if the group cannot be described.
#[doc(hidden)]
pub async fn assigned_partitions(admin: &Admin, group: &Found) -> Option<BTreeSet<TopicPartition>> {
    if matches!(group.state.as_str(), "Empty" | "Dead") {
        return Some(BTreeSet::new());
    }
    let members = membership(admin, &group.id).await.ok()?.members;
    Some(members.into_iter().flat_map(|member| member.assigned).collect())
}

pub(super) fn is_share(group: &Found) -> bool {
    group.group_type.eq_ignore_ascii_case("share")
}

fn listed(group: Found, topics: Option<BTreeSet<String>>, total_lag: Option<i64>) -> ListedGroup {
    let Found { id, protocol_type, state, group_type } = group;
    ListedGroup { group: id, state, group_type, protocol_type, topics, total_lag }
}

/// A part of the list of groups.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct GroupPage {
    /// A text in the ids.
    pub contains: Option<String>,
    /// Whether the order is that of the lag, and not of the ids.
    pub by_lag: bool,
    pub descending: bool,
    pub skip: usize,
    pub limit: usize,
    /// Whether the groups of the page have their topics and their lag, which cost further requests.
    pub lag: bool,
}

impl GroupPage {
    /// Reads the page. Returns the number of all groups that match, and those of the page.
    pub async fn read(&self, admin: &Admin) -> Result<(usize, Listing<GroupRow>), Error> {
        let part = self.contains.as_deref().map(str::to_lowercase);
        let Listing { items: mut groups, completeness, warning } = admin.group_listing().await?;
        groups.retain(|group| part.as_deref().is_none_or(|part| group.id.to_lowercase().contains(part)));
        let total = groups.len();
        let items = if self.by_lag {
            let mut groups = with_lag(admin, groups, MAX_SORTED).await?;
            groups.sort_by_key(|row| row.listed.total_lag);
            self.cut(groups)
        } else if self.lag {
            with_lag(admin, self.cut(groups), self.limit).await?
        } else {
            self.cut(groups)
                .into_iter()
                .map(|group| GroupRow {
                    listed: listed(group, None, None),
                    is_lag_partial: true,
                    is_lag_upper_bound: false,
                })
                .collect()
        };
        Ok((total, Listing { items, completeness, warning }))
    }

    fn cut<T>(&self, mut groups: Vec<T>) -> Vec<T> {
        if self.descending {
            groups.reverse();
        }
        groups.into_iter().skip(self.skip).take(self.limit).collect()
    }
}

/// A group that reads a topic.
#[derive(Debug, Clone, Serialize)]
pub struct Reader {
    /// Group id.
    pub group: String,
    /// Kafka's name of the state.
    pub state: String,
    /// Partitions of the topic with a committed offset.
    pub partitions: usize,
    /// `client.id` of the members that read the topic now.
    pub clients: BTreeSet<String>,
}

/// The groups that read a topic: they have committed offsets there, or members with partitions of it. Returns also how
/// many groups were looked at, and how many there are: the search ends after `budget`.
///
/// # Errors
/// When no broker answers.
#[doc(hidden)]
pub async fn readers(admin: &Admin, topic: &str, budget: Duration) -> Result<(Listing<Reader>, usize, usize), Error> {
    let Listing { items: groups, completeness, warning } = admin.group_listing().await?;
    let (began, mut looked, mut readers) = (Instant::now(), 0, Vec::new());
    for some in groups.chunks(AT_ONCE) {
        if began.elapsed() > budget {
            break;
        }
        let found = join_all(some.iter().map(|group| reader(admin, group, topic)));
        readers.extend(found.await.into_iter().flatten());
        looked += some.len();
    }
    Ok((Listing { items: readers, completeness, warning }, looked, groups.len()))
}

/// The group as a reader of the topic. `None` if the user may not describe the group.
async fn reader(admin: &Admin, group: &Found, topic: &str) -> Option<Reader> {
    let committed = GroupOffsets::of(admin, &group.id, is_share(group)).await.ok();
    let partitions = committed.map_or(0, |group| group.offsets.keys().filter(|tp| &*tp.topic == topic).count());
    let members = match group.state.as_str() {
        "Empty" | "Dead" => Vec::new(),
        _ => membership(admin, &group.id).await.map(|group| group.members).unwrap_or_default(),
    };
    let reads = |member: &DescribedMember| member.assigned.iter().any(|tp| &*tp.topic == topic);
    let clients: BTreeSet<String> = members.into_iter().filter(reads).map(|member| member.client_id).collect();
    let is_reader = partitions > 0 || !clients.is_empty();
    is_reader.then(|| Reader { group: group.id.clone(), state: group.state.clone(), partitions, clients })
}
