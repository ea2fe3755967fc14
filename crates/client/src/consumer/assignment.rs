//! The assigned partitions and their positions. Pure.
//!
//! ```text
//!   Committed ──(no offset)──> Reset ──> At { fetch }      Committed ──(offset)──> At
//!        seek, out of range ──> Reset or At
//! ```
//!
//! Each change of place gives the partition a new version, and responses to requests for an older version are dropped.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use ottla_protocol::Uuid;

use crate::TopicPartition;
use crate::config::OffsetReset;
use crate::consumer::OffsetAndMetadata;

/// Where to continue when no offset is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResetTo {
    /// At the log start.
    Earliest,
    /// At the end.
    Latest,
    /// At the first record of at least this time, in milliseconds since the Unix epoch.
    Timestamp(i64),
}

/// Why a consumer applies `auto.offset.reset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResetCause {
    OutOfRange { offset: i64 },
    NoCommittedOffset { log_start: i64 },
}

/// The position of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// At the group's committed offset, not yet known.
    Committed,
    /// At an offset that ListOffsets returns.
    Reset(ResetTo),
    /// At an offset.
    At {
        /// Offset of the next record that poll returns.
        position: i64,
        /// Offset of the next fetch; ahead of `position` by the buffered records.
        fetch: i64,
    },
}

/// A replica that the leader told the consumer to fetch from (KIP-392).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PreferredReplica {
    pub(super) broker: i32,
    /// Afterwards the consumer asks the leader again.
    pub(super) until_ms: i64,
}

/// The topic to which a position belongs. Its name does not identify it, because a topic can be recreated.
#[derive(Debug, Clone)]
pub(super) struct TopicIdentity {
    pub(super) cluster_id: Option<String>,
    pub(super) topic_id: Uuid,
}

/// What a consumer has read under one topic name. Deleting a topic revokes its partitions, so this outlives them.
#[derive(Debug)]
pub(super) struct TopicHistory {
    pub(super) current: TopicIdentity,
    /// The partitions that were read with the current ID.
    pub(super) partitions: BTreeSet<i32>,
    pub(super) previous: Option<TopicIdentity>,
}

impl TopicHistory {
    pub(super) fn last_read(&self, tp: &TopicPartition) -> &TopicIdentity {
        self.previous.as_ref().filter(|_| !self.partitions.contains(&tp.partition)).unwrap_or(&self.current)
    }
}

/// One partition.
#[derive(Debug, Clone)]
pub(super) struct PartitionState {
    pub(super) place: Place,
    /// Why the partition is being reset, if that can skip records.
    pub(super) reset_cause: Option<ResetCause>,
    pub(super) version: u64,
    pub(super) paused: bool,
    /// No fetch before this time, after an error.
    pub(super) not_before_ms: i64,
    /// Leader epoch of the record before `position`; -1 when unknown.
    pub(super) leader_epoch: i32,
    /// Leader epoch of the record before `fetch`; -1 when unknown. The broker compares it with its log (KIP-320).
    pub(super) fetched_epoch: i32,
    /// End of what the consumer may read, as of the last fetch.
    pub(super) high_watermark: Option<i64>,
    /// `None` fetches from the leader.
    pub(super) preferred: Option<PreferredReplica>,
    /// `None` until the first fetch response after a seek, and with brokers that have no topic IDs.
    pub(super) identity: Option<TopicIdentity>,
}

/// All partitions.
#[derive(Debug, Default)]
pub(super) struct Assignment {
    partitions: BTreeMap<TopicPartition, PartitionState>,
    next_version: u64,
}

impl Assignment {
    /// Replaces the set of partitions. Those that stay keep their place, new ones begin at `place`.
    pub(super) fn replace(&mut self, partitions: impl IntoIterator<Item = TopicPartition>, place: Place) {
        let mut before = std::mem::take(&mut self.partitions);
        for tp in partitions {
            let state = before.remove(&tp).unwrap_or_else(|| self.fresh(place));
            self.partitions.insert(tp, state);
        }
    }

    fn fresh(&mut self, place: Place) -> PartitionState {
        self.next_version += 1;
        PartitionState {
            place,
            reset_cause: None,
            version: self.next_version,
            paused: false,
            not_before_ms: 0,
            leader_epoch: -1,
            fetched_epoch: -1,
            high_watermark: None,
            preferred: None,
            identity: None,
        }
    }

    pub(super) fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TopicPartition, &PartitionState)> {
        self.partitions.iter()
    }

    pub(super) fn get(&self, tp: &TopicPartition) -> Option<&PartitionState> {
        self.partitions.get(tp)
    }

    pub(super) fn get_mut(&mut self, tp: &TopicPartition) -> Option<&mut PartitionState> {
        self.partitions.get_mut(tp)
    }

    /// The state of a partition if nothing moved it since `version`.
    pub(super) fn current_mut(&mut self, tp: &TopicPartition, version: u64) -> Option<&mut PartitionState> {
        self.partitions.get_mut(tp).filter(|s| s.version == version)
    }

    /// Moves a partition to another place. Returns whether it is assigned.
    pub(super) fn move_to(&mut self, tp: &TopicPartition, place: Place) -> bool {
        self.next_version += 1;
        let version = self.next_version;
        let Some(state) = self.partitions.get_mut(tp) else { return false };
        (state.place, state.version, state.not_before_ms) = (place, version, 0);
        // The epoch of the record before the new position is unknown.
        (state.leader_epoch, state.fetched_epoch) = (-1, -1);
        (state.identity, state.reset_cause) = (None, None);
        true
    }

    /// Fetches again from the position.
    pub(super) fn rewind(&mut self, tp: &TopicPartition) {
        if let Some(state) = self.partitions.get_mut(tp)
            && let Place::At { position, fetch } = &mut state.place
        {
            *fetch = *position;
            state.fetched_epoch = state.leader_epoch;
        }
    }

    /// The positions of all partitions that have one.
    pub(super) fn positions(&self) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
        let position = |state: &PartitionState| match state.place {
            Place::At { position, .. } => {
                Some(OffsetAndMetadata { offset: position, leader_epoch: state.leader_epoch, metadata: String::new() })
            }
            Place::Committed | Place::Reset(_) => None,
        };
        self.partitions.iter().filter_map(|(tp, state)| Some((tp.clone(), position(state)?))).collect()
    }

    /// Offset of the next record that poll returns.
    pub(super) fn position(&self, tp: &TopicPartition) -> Option<i64> {
        match self.partitions.get(tp)?.place {
            Place::At { position, .. } => Some(position),
            Place::Committed | Place::Reset(_) => None,
        }
    }

    /// Partitions whose offset is not known yet.
    pub(super) fn unplaced(&self, now_ms: i64) -> Vec<(TopicPartition, u64, Place)> {
        self.partitions
            .iter()
            .filter(|(_, s)| !matches!(s.place, Place::At { .. }) && s.not_before_ms <= now_ms)
            .map(|(tp, s)| (tp.clone(), s.version, s.place))
            .collect()
    }

    /// The earliest time at which a partition that waits after an error may be fetched again.
    pub(super) fn next_ms(&self, now_ms: i64) -> Option<i64> {
        self.partitions.values().map(|s| s.not_before_ms).filter(|at| *at > now_ms).min()
    }
}

impl ResetTo {
    /// The reset of this policy; `None` for [`OffsetReset::None`].
    pub(super) fn of(policy: OffsetReset) -> Option<Self> {
        match policy {
            OffsetReset::Earliest => Some(Self::Earliest),
            OffsetReset::Latest => Some(Self::Latest),
            OffsetReset::None => None,
        }
    }

    /// The special timestamp of ListOffsets.
    pub(super) fn timestamp(self) -> i64 {
        match self {
            Self::Earliest => -2,
            Self::Latest => -1,
            Self::Timestamp(ms) => ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_stay_keep_their_place_and_a_seek_makes_old_answers_worthless() {
        let (a, b, c) = (TopicPartition::new("t", 0), TopicPartition::new("t", 1), TopicPartition::new("t", 2));
        let mut assignment = Assignment::default();
        assignment.replace([a.clone(), b.clone()], Place::Committed);
        assert!(assignment.move_to(&a, Place::At { position: 5, fetch: 9 }));
        let version = assignment.get(&a).expect("assigned").version;
        assignment.replace([a.clone(), c.clone()], Place::Committed);
        assert_eq!(assignment.position(&a), Some(5));
        assert!(assignment.current_mut(&a, version).is_some());
        assert_eq!(assignment.unplaced(0).iter().map(|(tp, ..)| tp.clone()).collect::<Vec<_>>(), [c]);
        assert!(assignment.move_to(&a, Place::Reset(ResetTo::Latest)));
        assert!(assignment.current_mut(&a, version).is_none());
        assert!(!assignment.move_to(&b, Place::Committed), "not assigned any more");
    }

    #[test]
    fn a_rewind_keeps_the_epoch_of_the_position_and_a_seek_drops_it() {
        let tp = TopicPartition::new("t", 0);
        let mut assignment = Assignment::default();
        assignment.replace([tp.clone()], Place::Committed);
        assignment.move_to(&tp, Place::At { position: 5, fetch: 9 });
        let state = assignment.get_mut(&tp).expect("assigned");
        (state.leader_epoch, state.fetched_epoch) = (2, 3);
        assignment.rewind(&tp);
        let state = assignment.get(&tp).expect("assigned");
        assert_eq!((state.place, state.fetched_epoch), (Place::At { position: 5, fetch: 5 }, 2));
        assignment.move_to(&tp, Place::At { position: 0, fetch: 0 });
        assert_eq!(assignment.positions()[&tp], OffsetAndMetadata::new(0));
    }
}
