//! Offset expiry: retention, empty groups and deleted topics.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use ottla_protocol::Uuid;

use super::{OffsetAndMetadata, OffsetKey, Offsets, UnreadTopic};
use crate::group::Group;
use crate::group::classic::State;
use crate::group::context::{Context, OnCommit, Timer};
use crate::group::records::Record;
use crate::group::shard::GroupShard;

/// Maximum bytes of names in one write of tombstones, up to one record more: well below the largest batch of the topic.
const TOMBSTONE_BYTES_PER_WRITE: usize = 256 * 1024;

/// Maximum offsets and groups that one step of the expiry checks, up to one group more.
const OFFSETS_PER_STEP: usize = 10_000;

impl Offsets {
    /// Returns an offset, uncommitted writes included.
    pub(crate) fn latest(&self, group: &str, topic: &str, partition: i32) -> Option<&OffsetAndMetadata> {
        self.groups.get(group)?.get(topic)?.get(&partition)?.latest()
    }

    /// Tombstones for every offset of a group. They win over the offsets of open transactions.
    pub(crate) fn tombstones_of_group(&self, group: &Arc<str>) -> Vec<Record> {
        let pending = self.transactions.offsets_of_group(group).map(|key| (&key.topic, key.partition));
        let offsets: BTreeSet<_> =
            self.latest_of_group(group).map(|(topic, partition, _)| (topic, partition)).chain(pending).collect();
        offsets.into_iter().map(|(topic, partition)| tombstone(group, topic, partition)).collect()
    }

    /// Adds tombstones for the expired offsets of a group. Returns how many offsets the group keeps.
    fn expired(
        &self,
        id: &Arc<str>,
        group: &Group,
        retention_ms: i64,
        wall_ms: i64,
        tombstones: &mut Vec<Record>,
    ) -> usize {
        let mut kept = usize::from(self.transactions.may_change_group(id));
        for (topic, partition, value) in self.latest_of_group(id) {
            let open = self.transactions.may_change(id, topic, partition);
            let expires_at_ms = unread(group, topic).map(|unread| unread.expires_at_ms(value, retention_ms));
            if !open && expires_at_ms.is_some_and(|at| wall_ms >= at) {
                tombstones.push(tombstone(id, topic, partition));
            } else {
                kept += 1;
            }
        }
        kept
    }

    /// Tombstones for the offsets of deleted topics, from `deleted.next_group` on. Stops after [`OFFSETS_PER_STEP`]
    /// checks, up to one group more. Offsets with another topic id stay: they belong to a topic of the same name.
    fn tombstones_of_topics(&self, deleted: &mut DeletedTopics) -> Vec<Record> {
        let (mut tombstones, mut checked) = (Vec::new(), 0);
        let start = deleted.next_group.take().map_or(Bound::Unbounded, Bound::Included);
        for (group, topics) in self.groups.range::<Arc<str>, _>((start, Bound::Unbounded)) {
            if checked >= OFFSETS_PER_STEP {
                deleted.next_group = Some(group.clone());
                break;
            }
            checked += deleted.topics.len();
            for (name, id) in &deleted.topics {
                let Some((topic, partitions)) = topics.get_key_value(name) else { continue };
                checked += partitions.len();
                let belongs =
                    |value: &&OffsetAndMetadata| value.topic_id.is_zero() || id.is_zero() || value.topic_id == *id;
                let offsets = partitions.iter().filter(|(_, cell)| cell.latest().filter(belongs).is_some());
                tombstones.extend(offsets.map(|(partition, _)| tombstone(group, topic, *partition)));
            }
        }
        tombstones
    }
}

/// What a group leaves of a topic; `None` while it reads the topic. Share groups have no offsets here.
fn unread(group: &Group, topic: &str) -> Option<UnreadTopic> {
    match group {
        Group::Classic(group) => group.unread(topic),
        Group::Consumer(group) => group.unread(topic),
        Group::Streams(group) => group.unread(topic),
        Group::Share(_) => None,
    }
}

/// Deleted topics whose offsets are being deleted.
#[derive(Debug)]
pub(crate) struct DeletedTopics {
    /// Names and ids; an id is zero if not known.
    topics: Vec<(Arc<str>, Uuid)>,
    /// The next group to look at.
    next_group: Option<Arc<str>>,
}

fn tombstone(group: &Arc<str>, topic: &Arc<str>, partition: i32) -> Record {
    Record::OffsetCommit(OffsetKey { group: group.clone(), topic: topic.clone(), partition }, None)
}

impl GroupShard {
    /// Deletes expired offsets, and groups without members and offsets. Share groups stay.
    ///
    /// One call checks a bounded number of offsets, since requests wait for it. The timer then continues.
    pub(crate) fn expire(&mut self, cx: &mut Context<'_>) {
        let (mut tombstones, mut checked, mut groups) = (Vec::new(), 0, 0);
        let start = self.expire_from.take().map_or(Bound::Unbounded, Bound::Included);
        for (id, group) in self.groups.range::<Arc<str>, _>((start, Bound::Unbounded)) {
            if checked >= OFFSETS_PER_STEP {
                self.expire_from = Some(id.clone());
                break;
            }
            checked += 1;
            let before = tombstones.len();
            let retention_ms = cx.config.offsets_retention_ms;
            let kept = self.offsets.expired(id, group, retention_ms, cx.expiration_ms, &mut tombstones);
            checked += kept + tombstones.len() - before;
            let is_gone = match group {
                Group::Classic(group) => group.state() == State::Empty,
                Group::Consumer(group) => group.is_empty(),
                Group::Streams(group) => group.is_empty(),
                Group::Share(_) => false,
            };
            if kept == 0 && is_gone {
                match group {
                    Group::Consumer(group) => tombstones.extend(group.deletion_records()),
                    Group::Streams(group) => tombstones.extend(group.deletion_records()),
                    Group::Classic(_) | Group::Share(_) => tombstones.push(Record::Group(id.clone(), None)),
                }
                groups += 1;
            }
        }
        tracing::debug!(records = tombstones.len(), groups, "expired");
        self.write_tombstones(&tombstones, cx);
        let interval_ms = cx.config.offsets_retention_check_interval_ms.max(1);
        cx.schedule(Timer::ExpireOffsets, if self.expire_from.is_some() { 1 } else { interval_ms });
    }

    /// Deletes the offsets of deleted topics, given by name and id (zero if not known). The first step runs at once.
    pub(crate) fn delete_offsets_of_topics(&mut self, topics: &[(&str, Uuid)], cx: &mut Context<'_>) {
        let topics = topics.iter().map(|(name, id)| (Arc::from(*name), *id)).collect();
        self.deleted_topics.push_back(DeletedTopics { topics, next_group: None });
        self.continue_deletion(cx);
    }

    /// Checks a bounded number of offsets, since requests wait for it. The timer then continues.
    pub(crate) fn continue_deletion(&mut self, cx: &mut Context<'_>) {
        let Some(deleted) = self.deleted_topics.front_mut() else { return };
        let tombstones = self.offsets.tombstones_of_topics(deleted);
        if deleted.next_group.is_none() {
            self.deleted_topics.pop_front();
        }
        self.write_tombstones(&tombstones, cx);
        if !self.deleted_topics.is_empty() {
            cx.schedule(Timer::DeletedTopics, 1);
        }
    }

    /// Writes tombstones, in several writes of bounded size.
    fn write_tombstones(&mut self, tombstones: &[Record], cx: &mut Context<'_>) {
        let mut rest = tombstones;
        while !rest.is_empty() {
            let mut bytes = 0;
            let has_room = |record: &&Record| {
                let room = bytes < TOMBSTONE_BYTES_PER_WRITE;
                bytes += record.name_bytes();
                room
            };
            let count = rest.iter().take_while(has_room).count();
            let (chunk, after) = rest.split_at(count);
            self.write(chunk, OnCommit::Nothing, cx);
            rest = after;
        }
    }
}
