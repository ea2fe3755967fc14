//! Plans and commits new offsets of a group.

use std::collections::BTreeMap;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, Error, ErrorCode, OffsetAndMetadata, TopicPartition};
use serde::{Deserialize, Serialize};

/// The new position of a group in each partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Position {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    Latest,
    /// An offset.
    Offset(i64),
    /// The first record from this time on, in milliseconds since the Unix epoch.
    Time(i64),
    /// Forward by this number of records; back if negative.
    Shift(i64),
}

/// The move of a partition's offset.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Moved {
    /// Topic.
    pub topic: String,
    /// Partition.
    pub partition: i32,
    /// The committed offset; absent if the group has not committed one.
    pub from: Option<i64>,
    /// The new one.
    pub to: i64,
}

/// The moves of a group.
#[derive(Debug)]
pub struct Plan {
    /// Moves, in the order of the partitions.
    pub moves: Vec<Moved>,
    /// Whether the group has members, which makes [`Self::execute`] fail.
    pub has_members: bool,
    is_share: bool,
}

/// Why the offsets cannot be planned.
#[derive(Debug, thiserror::Error)]
pub enum NoPlan {
    /// The group has no committed offsets, and no topic was named.
    #[error("group {0} has no committed offsets; specify a topic")]
    NoOffsets(String),
    /// The cluster refuses a request.
    #[error("{0}")]
    Refused(#[from] Error),
}

impl Plan {
    /// Plans the moves of these topics (`TOPIC`, or `TOPIC:PARTITION`), or of all that have committed offsets. Changes
    /// nothing.
    ///
    /// # Errors
    /// [`NoPlan`].
    pub async fn new(admin: &Admin, group: &str, topics: &[String], position: Position) -> Result<Self, NoPlan> {
        let (is_share, has_members) = match admin.describe_group(group).await {
            Ok(found) => (found.is_share(), !found.members.is_empty()),
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => (false, false),
            Err(error) => return Err(error.into()),
        };
        let committed = committed(admin, group, is_share).await?;
        let partitions = match topics.is_empty() {
            true if committed.is_empty() => return Err(NoPlan::NoOffsets(group.to_owned())),
            true => committed.keys().cloned().collect(),
            false => partitions(admin, topics).await?,
        };
        Ok(Self { moves: moves(position, admin, &partitions, &committed).await?, has_members, is_share })
    }

    /// Changes the offsets.
    ///
    /// # Errors
    /// When the group has members, or its coordinator refuses.
    pub async fn execute(&self, admin: &Admin, group: &str) -> Result<(), Error> {
        let offsets = self.moves.iter().map(|m| (TopicPartition::new(m.topic.as_str(), m.partition), m.to));
        commit(admin, group, self.is_share, &offsets.collect()).await
    }

    /// A warning if a shift has no committed offset to start from. Kafka's tool refuses such a shift.
    #[doc(hidden)]
    #[must_use]
    pub fn warning(&self, position: Position) -> Option<String> {
        let uncommitted = self.moves.iter().filter(|m| m.from.is_none()).count();
        (matches!(position, Position::Shift(_)) && uncommitted > 0).then(|| {
            let partitions = crate::units::count(uncommitted, "partition");
            format!("the group has no committed offset in {partitions}, where the shift begins at the log start offset")
        })
    }
}

/// Committed offsets, or the start offsets of a share group.
#[doc(hidden)]
pub async fn committed(admin: &Admin, group: &str, is_share: bool) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    Ok(if is_share {
        let offsets = admin.share_group_offsets(group).await?.into_iter();
        offsets.filter_map(|(tp, o)| Some((tp, o.start_offset?))).collect()
    } else {
        admin.group_offsets(group).await?.into_iter().map(|(tp, o)| (tp, o.offset)).collect()
    })
}

/// Changes the offsets that [`committed`] returns.
#[doc(hidden)]
pub async fn commit(
    admin: &Admin,
    group: &str,
    is_share: bool,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Error> {
    if is_share {
        return admin.alter_share_group_offsets(group, offsets).await;
    }
    let offsets = offsets.iter().map(|(tp, offset)| (tp.clone(), OffsetAndMetadata::new(*offset))).collect();
    admin.alter_group_offsets(group, &offsets).await
}

/// The partitions that `TOPIC` and `TOPIC:PARTITION` name. Fails if one does not exist, because ListOffsets would wait
/// for its leader.
#[doc(hidden)]
pub async fn partitions(admin: &Admin, topics: &[String]) -> Result<Vec<TopicPartition>, Error> {
    let mut all = Vec::new();
    for text in topics {
        let one = text.rsplit_once(':').and_then(|(topic, p)| Some((topic, Some(p.parse::<i32>().ok()?))));
        let (name, only) = one.unwrap_or((text, None));
        for topic in admin.describe_topics(&[name.to_owned()]).await? {
            if topic.partitions.is_empty() {
                return Err(Error::broker(format!("topic {name}"), topic.error.code(), None));
            }
            if let Some(missing) = only.filter(|index| topic.partition(*index).is_none()) {
                let code = ErrorCode::UnknownTopicOrPartition.code();
                let cause = format!("the topic has {}", crate::units::count(topic.partitions.len(), "partition"));
                return Err(Error::broker(format!("partition {name}-{missing}"), code, Some(&cause)));
            }
            let indexes = topic.partitions.iter().map(|p| p.partition).filter(|p| only.is_none_or(|only| only == *p));
            all.extend(indexes.map(|index| TopicPartition::new(name, index)));
        }
    }
    Ok(all)
}

/// Returns the new offsets, within the start and end of each log.
async fn moves(
    position: Position,
    admin: &Admin,
    partitions: &[TopicPartition],
    committed: &BTreeMap<TopicPartition, i64>,
) -> Result<Vec<Moved>, Error> {
    let ranges = log_ranges(admin, partitions).await?;
    let times = match position {
        Position::Time(ms) => offsets(admin, partitions, OffsetSpec::Timestamp(ms)).await?,
        _ => BTreeMap::new(),
    };
    let mut moves = Vec::new();
    for (tp, (start, end)) in partitions.iter().zip(ranges) {
        let from = committed.get(tp).copied();
        let wanted = match position {
            Position::Offset(offset) => offset,
            Position::Shift(by) => from.unwrap_or(start).saturating_add(by),
            // No record has this timestamp or a later one: use the log end offset.
            Position::Time(_) => times.get(tp).copied().filter(|o| *o >= 0).unwrap_or(end),
            Position::Latest => end,
            Position::Earliest => start,
        };
        let (topic, partition) = (tp.topic.to_string(), tp.partition);
        moves.push(Moved { topic, partition, from, to: wanted.clamp(start, end) });
    }
    Ok(moves)
}

/// The lowest and highest offset that a group can be reset to, in the order of the partitions.
#[doc(hidden)]
pub async fn log_ranges(admin: &Admin, partitions: &[TopicPartition]) -> Result<Vec<(i64, i64)>, Error> {
    let starts = offsets(admin, partitions, OffsetSpec::Earliest).await?;
    let ends = offsets(admin, partitions, OffsetSpec::Latest).await?;
    let bounds = partitions.iter().map(|tp| [&starts, &ends].map(|found| found.get(tp).copied().unwrap_or(0)));
    Ok(bounds.map(|[start, end]| (start, end.max(start))).collect())
}

/// Offsets of partitions. A missing offset is an error.
#[doc(hidden)]
pub async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let wanted = partitions.iter().map(|tp| (tp.clone(), spec)).collect();
    let found = admin.list_offsets(&wanted).await?;
    if let Some(tp) = partitions.iter().find(|tp| !found.contains_key(*tp)) {
        return Err(Error::omitted(&format!("the offset of {tp}")));
    }
    found.into_iter().map(|(tp, outcome)| Ok((tp, outcome?.offset))).collect()
}
