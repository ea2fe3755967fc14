//! A group: its members, their partitions, and the lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::admin::{DescribedGroup, DescribedMember, OffsetSpec, ShareOffset, StreamsGroupDescription};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::time;
use serde::Serialize;

use super::ends::{Ends, emptied};
use super::group_offsets::Reading;
use super::lag::{GroupOffsets, Lags};

/// A group.
#[derive(Debug, Clone, Serialize)]
pub struct Group {
    /// Group id.
    pub group: String,
    /// Kafka's name of the state.
    pub state: String,
    /// Assignor.
    pub assignor: String,
    /// Number of members.
    pub members: usize,
    /// Records that the group can still get.
    pub total_lag: i64,
    /// Partitions with a committed offset or a member.
    pub partitions: Vec<GroupPartition>,
}

impl Group {
    /// Whether `total_lag` excludes a partition that may have records: it is unavailable, or has no committed offset.
    #[doc(hidden)]
    #[must_use]
    pub fn is_lag_partial(&self) -> bool {
        self.partitions.iter().any(|p| p.lag.is_none() && p.end_offset != Some(0))
    }

    /// Partitions that `total_lag` excludes because no leader reported their end offset.
    #[doc(hidden)]
    #[must_use]
    pub fn unavailable_partitions(&self) -> Vec<String> {
        let unavailable = self.partitions.iter().filter(|p| p.lag.is_none() && p.end_offset.is_none());
        unavailable.map(|p| format!("{}-{}", p.topic, p.partition)).collect()
    }
}

/// A partition as the group reads it.
#[derive(Debug, Clone, Serialize)]
pub struct GroupPartition {
    /// Topic.
    pub topic: String,
    /// Number.
    pub partition: i32,
    /// Committed offset; the start offset of a share group.
    pub committed_offset: Option<i64>,
    /// High watermark.
    pub end_offset: Option<i64>,
    /// Records that the group can still get. Transaction markers, aborted records and offsets without a record are
    /// none.
    pub lag: Option<i64>,
    /// Age of the first of them; 0 without lag.
    pub lag_ms: Option<i64>,
    /// First offset of an open transaction that holds back later records.
    pub open_transaction_offset: Option<i64>,
    /// The member that reads it; in a share group the members, separated by commas.
    pub member_id: Option<String>,
    /// `client.id` of the member.
    pub client_id: Option<String>,
    /// Address of the member.
    pub host: Option<String>,
}

/// Describes a group.
///
/// # Errors
/// When the group does not exist or may not be described, or no broker answers.
pub async fn group(admin: &Admin, group: &str) -> Result<Group, Error> {
    described_group(admin, &membership(admin, group).await?).await
}

/// As [`Admin::describe_group`], but also for a streams group.
#[doc(hidden)]
pub async fn membership(admin: &Admin, group: &str) -> Result<DescribedGroup, Error> {
    match admin.describe_group(group).await {
        // The first error is the relevant one for a cluster without streams groups.
        Err(unknown) if unknown.code() == Some(ErrorCode::GroupIdNotFound) => {
            let described = admin.describe_streams_group(group).await;
            described.map(streams_membership).map_err(|error| if error.is_absent_group() { unknown } else { error })
        }
        described => described,
    }
}

/// A streams group in which each member is assigned the partitions that its active tasks read.
#[doc(hidden)]
pub fn streams_membership(group: StreamsGroupDescription) -> DescribedGroup {
    let StreamsGroupDescription { id, state, subtopologies, members, .. } = group;
    let members = members.into_iter().map(|m| {
        let mut assigned = BTreeSet::new();
        for tasks in &m.assignment.active {
            let subtopology = subtopologies.iter().filter(|s| s.id == tasks.subtopology);
            for topic in subtopology.flat_map(|s| s.source_topics.iter().chain(&s.repartition_source_topics)) {
                assigned.extend(tasks.partitions.iter().map(|p| TopicPartition::new(topic.as_str(), *p)));
            }
        }
        DescribedMember { id: m.id, instance_id: None, client_id: m.client_id, client_host: m.client_host, assigned }
    });
    DescribedGroup { id, state, protocol_type: "streams".into(), protocol: String::new(), members: members.collect() }
}

/// As [`group`], for a group whose members are known already.
#[doc(hidden)]
pub async fn described_group(admin: &Admin, found: &DescribedGroup) -> Result<Group, Error> {
    Ok(Box::pin(described_group_within(admin, found, None)).await?.0)
}

/// The partitions of a group whose lag is not exact.
#[derive(Debug)]
#[doc(hidden)]
pub struct LagDoubts {
    /// Without a leader, and so without a lag.
    pub offline: BTreeSet<TopicPartition>,
    /// Their records could not be read, so the lag includes transaction markers and aborted records.
    pub upper_bounds: BTreeSet<TopicPartition>,
    pub(super) reading: Reading,
}

/// As [`described_group`], and also says where the lag is not exact. With `patience`, the partitions of a leader that
/// takes longer have no end offset and no lag.
#[doc(hidden)]
pub async fn described_group_within(
    admin: &Admin,
    found: &DescribedGroup,
    patience: Option<Duration>,
) -> Result<(Group, LagDoubts), Error> {
    let committed = GroupOffsets::of(admin, &found.id, found.is_share()).await?;
    // Kafka before 4.0 describes an unknown group as a dead one.
    if found.state == "Dead" && committed.offsets.is_empty() {
        return Err(Error::broker(format!("group {}", found.id), ErrorCode::GroupIdNotFound.code(), None));
    }
    let owners = owners(found);
    let all: BTreeSet<TopicPartition> = committed.offsets.keys().chain(owners.keys().copied()).cloned().collect();
    let Ends { offsets: ends, offline } = Ends::read(admin, &all, patience).await?;
    let (lags, now_ms) = (Lags::read(admin, &[&committed], &ends).await, time::wall_clock_ms());
    let uncommitted = all.iter().filter(|tp| !committed.offsets.contains_key(*tp)).cloned().collect();
    let emptied = emptied(admin, uncommitted, &ends).await;
    let partition = |tp: &TopicPartition| {
        let lag = lags.of(&committed, tp).or(emptied.contains(tp).then(Default::default));
        let of_owners = |text: fn(&DescribedMember) -> &str| {
            owners.get(tp).map(|members| members.iter().map(|m| text(m)).collect::<Vec<_>>().join(","))
        };
        GroupPartition {
            topic: tp.topic.to_string(),
            partition: tp.partition,
            committed_offset: committed.offsets.get(tp).and_then(|o| o.start_offset),
            end_offset: ends.get(tp).copied(),
            lag: lag.map(|lag| lag.records),
            lag_ms: lag.and_then(|lag| lag.age_ms(now_ms)),
            open_transaction_offset: lag.and_then(|lag| lag.open_transaction_offset),
            member_id: of_owners(|m| &m.id),
            client_id: of_owners(|m| &m.client_id),
            host: of_owners(|m| &m.client_host),
        }
    };
    let partitions: Vec<GroupPartition> = all.iter().map(partition).collect();
    let group = Group {
        group: found.id.clone(),
        state: found.state.clone(),
        assignor: found.protocol.clone(),
        members: found.members.len(),
        total_lag: partitions.iter().filter_map(|p| p.lag).sum(),
        partitions,
    };
    let upper_bounds = all.iter().filter(|tp| lags.is_upper_bound(&committed, tp)).cloned().collect();
    let assigned = owners.keys().copied().cloned().collect();
    let reading = Reading::new(&committed, Some(&assigned), &lags, &ends, &emptied);
    Ok((group, LagDoubts { offline, upper_bounds, reading }))
}

/// The lag of a group that reads `partitions` from their start unless it has committed an offset, as sink connectors
/// do. `None` if the lag of a partition is unknown.
#[doc(hidden)]
pub async fn subscription_lag(admin: &Admin, group: &str, partitions: &[TopicPartition]) -> Result<Option<i64>, Error> {
    let mut positions = GroupOffsets::of(admin, group, false).await?;
    let mut uncommitted = BTreeMap::new();
    for tp in partitions.iter().filter(|tp| !positions.offsets.contains_key(*tp)) {
        uncommitted.insert(tp.clone(), OffsetSpec::Earliest);
    }
    for (tp, start) in admin.list_offsets(&uncommitted).await? {
        positions.offsets.insert(tp, ShareOffset { start_offset: Some(start?.offset), leader_epoch: None, lag: None });
    }
    let all: BTreeSet<TopicPartition> = partitions.iter().cloned().collect();
    let ends = Ends::read(admin, &all, None).await?.offsets;
    positions.offsets.retain(|tp, _| ends.contains_key(tp));
    let lags = Lags::read(admin, &[&positions], &ends).await;
    Ok(partitions.iter().map(|tp| lags.of(&positions, tp).map(|lag| lag.records)).sum())
}

/// Members of each partition. Only share groups assign one to several members.
fn owners(group: &DescribedGroup) -> BTreeMap<&TopicPartition, Vec<&DescribedMember>> {
    let mut owners: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for member in &group.members {
        member.assigned.iter().for_each(|tp| owners.entry(tp).or_default().push(member));
    }
    owners
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_cannot_be_described_is_not_absent() {
        let is_absent = |code: ErrorCode| Error::broker("group g", code.code(), None).is_absent_group();
        assert!(is_absent(ErrorCode::GroupIdNotFound) && is_absent(ErrorCode::UnsupportedVersion));
        assert!(!is_absent(ErrorCode::TopicAuthorizationFailed));
        assert!(!Error::Closed.is_absent_group());
    }
}
