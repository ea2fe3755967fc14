//! The requests that read one group.

use std::collections::BTreeMap;

use ottla_client::admin::{ConfigResource, ConfigSource, OffsetSpec, ShareOffset};
use ottla_client::connection::Connection;
use ottla_client::{Admin, Error, ErrorCode, OffsetAndMetadata, TopicPartition};
use ottla_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequest;

use super::{Filter, Properties};

/// The versions of OffsetFetch that return all offsets of one group. The last one reports open transactions.
const FIRST_WITH_ALL_TOPICS: i16 = 2;
const LAST_WITH_ONE_GROUP: i16 = 7;

pub(super) type Offsets = BTreeMap<TopicPartition, OffsetAndMetadata>;

fn or_empty<T: Default>(outcome: Result<T, Error>) -> Result<T, Error> {
    match outcome {
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(T::default()),
        outcome => outcome,
    }
}

/// The committed offsets, or the stored start offsets of a share group.
pub(super) async fn committed(admin: &Admin, id: &str, is_share: bool) -> Result<Offsets, Error> {
    if !is_share {
        return or_empty(admin.group_offsets(id).await);
    }
    let offsets = or_empty(admin.share_group_offsets(id).await)?.into_iter();
    Ok(offsets.filter_map(|(at, share)| Some((at, OffsetAndMetadata::new(share.start_offset?)))).collect())
}

/// The committed offsets, and whether an open transaction may change them. `coordinator` is the broker that has listed
/// the group, which saves a FindCoordinator request unless it fails.
pub(super) async fn consumer_offsets(
    admin: &Admin,
    coordinator: Option<&Connection>,
    id: &str,
) -> Result<(Offsets, bool), Error> {
    if let Some(offsets) = stable_offsets_at(admin, coordinator, id).await {
        return Ok((offsets, false));
    }
    match admin.stable_group_offsets(id).await.transpose() {
        Some(stable) => Ok((or_empty(stable)?, false)),
        None => Ok((committed(admin, id, false).await?, true)),
    }
}

async fn stable_offsets_at(admin: &Admin, coordinator: Option<&Connection>, group_id: &str) -> Option<Offsets> {
    let version = coordinator?.version_at_most::<OffsetFetchRequest<'_>>(LAST_WITH_ONE_GROUP).ok();
    let version = version.filter(|version| *version >= FIRST_WITH_ALL_TOPICS)?;
    let require_stable = version == LAST_WITH_ONE_GROUP;
    let request = OffsetFetchRequest { group_id, topics: None, require_stable, ..Default::default() };
    let response = coordinator?.send_at(version, &request, admin.cluster().config().request_timeout).await.ok()?;
    let mut offsets = Offsets::new();
    for topic in response.decode().ok().filter(|decoded| decoded.error_code == 0)?.topics {
        for p in topic.partitions {
            if p.error_code != 0 {
                return None;
            }
            let metadata = p.metadata.unwrap_or_default().to_owned();
            let committed = OffsetAndMetadata { metadata, ..OffsetAndMetadata::new(p.committed_offset) };
            offsets.extend(
                (p.committed_offset >= 0).then(|| (TopicPartition::new(topic.name, p.partition_index), committed)),
            );
        }
    }
    Some(offsets)
}

pub(super) async fn has_members(admin: &Admin, coordinator: Option<&Connection>, id: &str) -> Result<bool, Error> {
    let direct = async {
        let response =
            coordinator?.send(&DescribeGroupsRequest { groups: vec![id], ..Default::default() }).await.ok()?;
        let decoded = response.decode().ok()?;
        decoded.groups.first().filter(|group| group.error_code == 0).map(|group| !group.members.is_empty())
    };
    match direct.await {
        Some(has_members) => Ok(has_members),
        None => or_empty(admin.describe_group(id).await.map(|group| !group.members.is_empty())),
    }
}

/// The offsets at which a copy of a share group starts, and at most how many finished records it delivers again.
///
/// The stored start offset is one acknowledgment behind. A lag of 0 proves that all records are finished up to an end
/// offset that was read earlier.
pub(super) async fn share_starts(admin: &Admin, filter: &Filter, id: &str) -> Result<(Offsets, i64), Error> {
    let partitions = committed(admin, id, true).await?.into_keys().filter(|at| filter.topic(&at.topic));
    let wanted = partitions.map(|at| (at, OffsetSpec::Latest)).collect();
    let mut ends = admin.list_offsets(&wanted).await?;
    let (mut starts, mut repeated) = (Offsets::new(), 0);
    for (at, ShareOffset { start_offset, lag, .. }) in or_empty(admin.share_group_offsets(id).await)? {
        let Some(start) = start_offset else { continue };
        let end = ends.remove(&at).transpose()?.map_or(start, |end| end.offset.max(start));
        let start = if lag == Some(0) { end } else { start };
        repeated += (end - start - lag.unwrap_or(0)).max(0);
        starts.insert(at, OffsetAndMetadata::new(start));
    }
    Ok((starts, repeated))
}

/// The properties that are set on a group, and those that it inherits.
pub(crate) async fn properties(admin: &Admin, id: &str) -> Result<(Properties, Properties), Error> {
    let (mut own, mut inherited) = (Properties::new(), Properties::new());
    for entry in admin.describe_configs(&ConfigResource::Group(id.to_owned())).await? {
        let properties = if entry.source == ConfigSource::Group { &mut own } else { &mut inherited };
        properties.extend(entry.value.map(|value| (entry.name, value)));
    }
    Ok((own, inherited))
}
