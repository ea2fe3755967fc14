//! The lag of a group and how it develops, as a tagged field of ListGroups (KIP-482).
//!
//! The field of the request is empty, or has the ID of the only group to list. Each group that the coordinator has
//! sampled and the user may describe then has the field in the response. Apache Kafka ignores it.

use crate::reader::Reader;
use crate::writer::Writer;

/// Tag of the field.
pub const TAG: u32 = crate::tagged_fields::GROUP_PROGRESS;

/// Most partitions that a topic names in each list.
pub const MAX_NAMED: usize = 3;

/// The last sample of a group.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct GroupProgress {
    /// Time since the sample.
    pub age_ms: i64,
    /// Whether the group may read further partitions than those of `topics`.
    pub is_partial: bool,
    /// The topics that the group has committed offsets in, or reads.
    pub topics: Vec<TopicProgress>,
}

/// A group in one topic.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TopicProgress {
    /// Name of the topic.
    pub topic: String,
    /// Unread records.
    pub lag: i64,
    /// Age of the oldest unread record.
    pub lag_ms: Option<i64>,
    /// Wrapping sum of the committed offsets, which shows whether the group has committed since the sample.
    pub committed: i64,
    /// Offsets that open transactions hold back in partitions without other unread records.
    pub held_back: i64,
    /// Partitions with unread or held back records.
    pub lagging_partitions: i64,
    /// Those of them whose committed offset has not changed for too long.
    pub stalled_partitions: i64,
    /// The longest time for which a partition has had unread records and the same committed offset.
    pub waiting_ms: i64,
    /// How long the group usually takes to commit.
    pub commit_interval_ms: i64,
    /// Whether a commit was observed. Otherwise the group may have waited for longer than `waiting_ms`.
    pub has_committed: bool,
    /// Whether the last commit came while the group had no members, as those of Flink do.
    pub commits_without_members: bool,
    /// Whether the lag excludes a partition that is unavailable, or has records and no committed offset.
    pub is_partial: bool,
    /// Whether the group has members, but none for this topic.
    pub is_unsubscribed: bool,
    /// Whether records were deleted before the group read them.
    pub has_lost_records: bool,
    /// Whether a committed offset is beyond the end of its partition.
    pub is_beyond_end: bool,
    /// Absent after the first sample.
    pub rates: Option<Rates>,
    /// The partitions that are behind on their own, which the totals of a busy topic can hide.
    pub backlog: Backlog,
    /// The first [`MAX_NAMED`] stalled partitions, the longest wait first.
    pub stalled: Vec<i32>,
    /// Whether the group is reading a backlog, in any topic. Consumers read one partition at a time, so the others may
    /// be waiting for their turn.
    pub is_busy: bool,
}

/// The partitions whose records wait for longer than the commit interval explains.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Backlog {
    /// Their number.
    pub partitions: i64,
    /// The first [`MAX_NAMED`] of them.
    pub named: Vec<i32>,
    /// Their unread records.
    pub lag: i64,
    /// Absent until the group has committed in each of them for a minute.
    pub rates: Option<Rates>,
}

/// Offsets per second.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Rates {
    /// Growth of the committed offsets.
    pub read: f64,
    /// Growth of the high watermarks.
    pub written: f64,
}

impl GroupProgress {
    /// Notes that the lag in a topic excludes a partition. The topic may have no other.
    pub fn mark_partial(&mut self, topic: &str) {
        match self.topics.iter_mut().find(|known| known.topic == topic) {
            Some(known) => known.is_partial = true,
            None => self.topics.push(TopicProgress { topic: topic.to_owned(), is_partial: true, ..Default::default() }),
        }
    }

    /// Encodes the field of a group. Each topic has a length, so that later versions can append values.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.i64(self.age_ms);
        w.bool(self.is_partial);
        self.topics.iter().for_each(|topic| w.bytes(true, &topic.encode()));
        w.into_bytes()
    }

    /// Decodes the field of a group; `None` if it is malformed.
    #[must_use]
    pub fn decode(field: &[u8]) -> Option<Self> {
        let mut r = Reader::new(field);
        let mut progress = Self { age_ms: r.i64().ok()?, is_partial: r.bool().ok()?, topics: Vec::new() };
        while r.remaining() > 0 {
            progress.topics.push(TopicProgress::decode(r.bytes(true, "topic").ok()?)?);
        }
        Some(progress)
    }
}

impl TopicProgress {
    fn encode(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.bytes(true, self.topic.as_bytes());
        w.i64(self.lag);
        w.i64(self.lag_ms.unwrap_or(-1));
        w.i64(self.committed);
        w.i64(self.held_back);
        w.i64(self.lagging_partitions);
        w.i64(self.stalled_partitions);
        w.i64(self.waiting_ms);
        w.i64(self.commit_interval_ms);
        w.bool(self.has_committed);
        w.bool(self.commits_without_members);
        w.bool(self.is_partial);
        w.bool(self.is_unsubscribed);
        w.bool(self.has_lost_records);
        w.bool(self.is_beyond_end);
        Rates::encode(self.rates, &mut w);
        w.i64(self.backlog.partitions);
        w.i64(self.backlog.lag);
        Rates::encode(self.backlog.rates, &mut w);
        w.bool(self.is_busy);
        for partitions in [&self.stalled, &self.backlog.named] {
            (0..MAX_NAMED).for_each(|index| w.i32(partitions.get(index).copied().unwrap_or(-1)));
        }
        w.into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut r = Reader::new(bytes);
        let mut progress = Self {
            topic: r.string(true, "topic").ok()?.to_owned(),
            lag: r.i64().ok()?,
            lag_ms: Some(r.i64().ok()?).filter(|ms| *ms >= 0),
            committed: r.i64().ok()?,
            held_back: r.i64().ok()?,
            lagging_partitions: r.i64().ok()?,
            stalled_partitions: r.i64().ok()?,
            waiting_ms: r.i64().ok()?,
            commit_interval_ms: r.i64().ok()?,
            has_committed: r.bool().ok()?,
            commits_without_members: r.bool().ok()?,
            is_partial: r.bool().ok()?,
            is_unsubscribed: r.bool().ok()?,
            has_lost_records: r.bool().ok()?,
            is_beyond_end: r.bool().ok()?,
            rates: Rates::decode(&mut r)?.known(),
            backlog: Backlog {
                partitions: r.i64().ok()?,
                lag: r.i64().ok()?,
                rates: Rates::decode(&mut r)?.known(),
                named: Vec::new(),
            },
            is_busy: false,
            stalled: Vec::new(),
        };
        // The field of release 0.5 ends here.
        if r.remaining() == 0 {
            return Some(progress);
        }
        progress.is_busy = r.bool().ok()?;
        for partitions in [&mut progress.stalled, &mut progress.backlog.named] {
            *partitions = (0..MAX_NAMED).map(|_| r.i32().ok()).collect::<Option<_>>()?;
            partitions.retain(|partition| *partition >= 0);
        }
        Some(progress)
    }
}

impl Rates {
    fn encode(rates: Option<Self>, w: &mut Writer) {
        let rates = rates.unwrap_or(Self { read: -1.0, written: -1.0 });
        w.f64(rates.read);
        w.f64(rates.written);
    }

    fn decode(r: &mut Reader<'_>) -> Option<Self> {
        Some(Self { read: r.f64().ok()?, written: r.f64().ok()? })
    }

    fn known(self) -> Option<Self> {
        (self.read >= 0.0).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_survives_a_round_trip_and_a_truncated_one_is_refused() {
        let rates = Some(Rates { read: 0.0, written: 2.5 });
        let topic = TopicProgress { topic: "t".into(), lag: 3, lag_ms: Some(0), rates, ..TopicProgress::default() };
        let backlog = Backlog { partitions: 1, lag: 2, rates, named: vec![0] };
        let topic = TopicProgress { held_back: 5, is_unsubscribed: true, backlog, stalled: vec![4, 2], ..topic };
        let progress = GroupProgress { age_ms: 4, is_partial: true, topics: vec![TopicProgress::default(), topic] };
        let field = progress.encode();
        assert_eq!(GroupProgress::decode(&field), Some(progress));
        assert_eq!(GroupProgress::decode(&field[..field.len() - 1]), None);
        let newer = TopicProgress::default().encode();
        let of_0_5 = &newer[..newer.len() - 1 - 2 * MAX_NAMED * size_of::<i32>()];
        assert_eq!(TopicProgress::decode(of_0_5), Some(TopicProgress::default()));
    }
}
