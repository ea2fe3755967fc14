//! The processors of a foreign-key join, and what they write into its topics.
//!
//! ```text
//! subscription:  version u8, with 0x80 if there is no hash | instruction u8 | hash of the row 16 bytes | key | partition i32
//! response:      version u8, with 0x80 if there is no hash | hash of the row 16 bytes | foreign row
//! store:         foreign key length i32 | foreign key | key    =>    subscription
//! ```

use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use bytes::{BufMut, Bytes, BytesMut};

use super::retries::Retries;
use super::{KTable, StoreRef, Version, View};
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::serde::{Serde, SharedSerde, take, take_slice};
use crate::state::TaskState;
use crate::store::{ValueAndTimestamp, after_prefix, as_slice};
use crate::topology::serde_of;
use crate::{BoxError, Header, TopologyError};

/// Takes the foreign key out of a row.
pub(super) type ForeignKey<K, V, KO> = Arc<dyn Fn(&K, &V) -> Option<KO> + Send + Sync>;

/// Joins a row with a foreign one. `None` is no row.
pub(super) type Joiner<K, V, VO, VR> = Arc<dyn Fn(&K, &V, Option<&VO>) -> Option<VR> + Send + Sync>;

type Hash = [u8; 16];

/// What a subscription asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Instruction {
    /// Forget the subscription.
    Delete = 0,
    /// Forget the subscription, and respond without a foreign row.
    DeleteAndPropagate = 1,
    /// Respond in any case.
    Propagate = 2,
    /// Respond if there is a foreign row.
    PropagateIfFound = 3,
}

/// A row's wish to know its foreign row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Subscription {
    hash: Option<Hash>,
    instruction: Instruction,
    key: Bytes,
    partition: i32,
}

/// A row whose subscription must be repeated. The resolver passes it to the sender in the same task.
struct Repeat<V>(V);

/// A foreign row, for the row with that hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Response {
    hash: Option<Hash>,
    row: Option<Bytes>,
    /// Where the row lies that it is for. The bytes do not have it.
    pub(super) partition: i32,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SubscriptionSerde;

impl Serde<Subscription> for SubscriptionSerde {
    fn serialize(&self, _: &str, _: &mut Vec<Header>, data: &Subscription) -> Result<Option<Bytes>, BoxError> {
        let mut bytes = BytesMut::with_capacity(22 + data.key.len());
        bytes.put_u8(if data.hash.is_some() { 1 } else { 0x81 });
        bytes.put_u8(data.instruction as u8);
        bytes.put_slice(data.hash.as_ref().map_or(&[], |hash| hash.as_slice()));
        bytes.put_slice(&data.key);
        bytes.put_i32(data.partition);
        Ok(Some(bytes.freeze()))
    }

    fn deserialize(&self, _: &str, _: &[Header], mut bytes: &[u8]) -> Result<Option<Subscription>, BoxError> {
        let [version, instruction] = take(&mut bytes)?;
        let instruction = match instruction {
            0 => Instruction::Delete,
            1 => Instruction::DeleteAndPropagate,
            2 => Instruction::Propagate,
            3 => Instruction::PropagateIfFound,
            other => return Err(format!("a subscription has the unknown instruction {other}").into()),
        };
        let hash = if version & 0x80 == 0 { Some(take(&mut bytes)?) } else { None };
        let (key, partition) = match version & 0x7f {
            0 => (bytes, -1),
            1 => {
                let (key, partition) = bytes.split_last_chunk::<4>().ok_or("a subscription has no partition")?;
                (key, i32::from_be_bytes(*partition))
            }
            other => return Err(format!("a subscription has the unknown version {other}").into()),
        };
        Ok(Some(Subscription { hash, instruction, key: Bytes::copy_from_slice(key), partition }))
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ResponseSerde;

impl Serde<Response> for ResponseSerde {
    fn serialize(&self, _: &str, _: &mut Vec<Header>, data: &Response) -> Result<Option<Bytes>, BoxError> {
        let mut bytes = BytesMut::new();
        bytes.put_u8(if data.hash.is_some() { 0 } else { 0x80 });
        bytes.put_slice(data.hash.as_ref().map_or(&[], |hash| hash.as_slice()));
        bytes.put_slice(data.row.as_ref().map_or(&[], |row| row));
        Ok(Some(bytes.freeze()))
    }

    fn deserialize(&self, _: &str, _: &[Header], mut bytes: &[u8]) -> Result<Option<Response>, BoxError> {
        let [version] = take(&mut bytes)?;
        if version & 0x7f != 0 {
            return Err(format!("a response has the unknown version {}", version & 0x7f).into());
        }
        let hash = if version & 0x80 == 0 { Some(take(&mut bytes)?) } else { None };
        let row = (!bytes.is_empty()).then(|| Bytes::copy_from_slice(bytes));
        Ok(Some(Response { hash, row, partition: -1 }))
    }
}

/// The serdes of both tables.
pub(super) struct Serdes<K, V, KO, VO> {
    pub(super) key: SharedSerde<K>,
    value: SharedSerde<V>,
    pub(super) other_key: SharedSerde<KO>,
    other_value: SharedSerde<VO>,
}

impl<K: 'static, V: 'static, KO: 'static, VO: 'static> Serdes<K, V, KO, VO> {
    pub(super) fn new(node: &str, table: &KTable<K, V>, other: &KTable<KO, VO>) -> Result<Self, TopologyError> {
        Ok(Self {
            key: serde_of(node, "keys", table.key.clone())?,
            value: serde_of(node, "values", table.value.clone())?,
            other_key: serde_of(node, "foreign keys", other.key.clone())?,
            other_value: serde_of(node, "foreign values", other.value.clone())?,
        })
    }
}

/// What the processors of a join share.
pub(super) struct Parts<K, V, KO, VO, VR> {
    pub(super) foreign_key: ForeignKey<K, V, KO>,
    pub(super) joiner: Joiner<K, V, VO, VR>,
    pub(super) is_left: bool,
    pub(super) rows: Arc<dyn View<K, V>>,
    pub(super) others: Arc<dyn View<KO, VO>>,
    pub(super) serdes: Serdes<K, V, KO, VO>,
    pub(super) store: String,
    /// The name of the node that sends subscriptions.
    pub(super) sender: String,
    pub(super) subscription_topic: String,
    pub(super) response_topic: String,
    pub(super) is_versioned: [bool; 2],
}

/// The topics that serdes are told, with the id of the application.
struct Topics {
    key: String,
    foreign_key: String,
    hashed: String,
    response: String,
}

type Process = Box<dyn FnMut(&mut TaskState, usize, AnyRecord<'_>) -> Result<(), BoxError> + Send>;

struct Step(Process);

impl AnyProcessor for Step {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        (self.0)(state, node, record)
    }
}

fn step(make: impl Fn() -> Process + Send + Sync + 'static) -> ProcessorSupplier {
    Arc::new(move || Box::new(Step(make())))
}

impl<K: 'static, V: 'static, KO: 'static, VO: 'static, VR: 'static> Parts<K, V, KO, VO, VR> {
    fn topics<'a>(&self, known: &'a OnceLock<Topics>, state: &TaskState) -> &'a Topics {
        known.get_or_init(|| {
            let (id, topic) = (&state.config.application_id, &self.subscription_topic);
            Topics {
                key: format!("{id}-{topic}-pk"),
                foreign_key: format!("{id}-{topic}-fk"),
                hashed: format!("{id}-{topic}-vh"),
                response: format!("{id}-{}", self.response_topic),
            }
        })
    }

    /// Subscribes changed rows to their foreign keys.
    pub(super) fn send(self: &Arc<Self>) -> ProcessorSupplier {
        let parts = self.clone();
        step(move || {
            let (parts, topics, mut retries) = (parts.clone(), OnceLock::new(), Retries::default());
            Box::new(move |state, node, record| {
                if parts.is_versioned[0] && !record.is_latest {
                    return Ok(());
                }
                let topics = parts.topics(&topics, state);
                parts.subscribe(state, node, record, topics, &mut retries)
            })
        })
    }

    fn subscribe(
        &self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        topics: &Topics,
        retries: &mut Retries,
    ) -> Result<(), BoxError> {
        let key = record.key::<K>()?.ok_or("a table row has no key")?;
        let key_bytes = self.serdes.key.serialize(&topics.key, &mut Vec::new(), key)?.ok_or("a row key is null")?;
        let repeat = record.value.and_then(|value| value.downcast_ref::<Repeat<V>>());
        let (new, old) = match repeat {
            Some(Repeat(row)) if retries.should_repeat(&key_bytes) => (Some(row), None),
            Some(_) => return Ok(()),
            None => {
                retries.row_changed(&key_bytes);
                (record.value::<V>()?, record.old::<V>()?)
            }
        };
        let foreign = |row: Option<&V>| row.and_then(|row| (self.foreign_key)(key, row));
        let (new_foreign, old_foreign) = (foreign(new), foreign(old));
        let bytes = |foreign: &Option<KO>| -> Result<Option<Bytes>, BoxError> {
            foreign.as_ref().map_or(Ok(None), |foreign| {
                self.serdes.other_key.serialize(&topics.foreign_key, &mut Vec::new(), foreign)
            })
        };
        let moved = old_foreign.is_some() && bytes(&new_foreign)? != bytes(&old_foreign)?;
        let subscription = |instruction| -> Result<Subscription, BoxError> {
            let partition = state.metadata().map_or(state.id.partition, |metadata| metadata.partition);
            Ok(Subscription { hash: self.hash(new, topics)?, instruction, key: key_bytes.clone(), partition })
        };
        let mut wishes = Vec::new();
        match (&old_foreign, &new_foreign) {
            _ if new.is_none() && old.is_none() => {}
            (old_foreign, _) if self.is_left => {
                if moved {
                    wishes.push((old_foreign, subscription(Instruction::Delete)?));
                }
                wishes.push((&new_foreign, subscription(Instruction::Propagate)?));
            }
            (None, None) => state.drop_record("its foreign key is null"),
            (Some(_), None) => wishes.push((&old_foreign, subscription(Instruction::DeleteAndPropagate)?)),
            (Some(_), Some(_)) if moved => {
                retries.cancel(&key_bytes, &bytes(&old_foreign)?.unwrap_or_default());
                wishes.push((&old_foreign, subscription(Instruction::Delete)?));
                wishes.push((&new_foreign, subscription(Instruction::Propagate)?));
            }
            // A task does not know which subscriptions it canceled before a restart.
            (None, Some(_))
                if repeat.is_some()
                    || state.has_resumed
                    || retries.has_canceled()
                        && retries.was_canceled(&key_bytes, &bytes(&new_foreign)?.unwrap_or_default()) =>
            {
                wishes.push((&new_foreign, subscription(Instruction::Propagate)?));
            }
            (_, Some(_)) => wishes.push((&new_foreign, subscription(Instruction::PropagateIfFound)?)),
        }
        wishes.iter().try_for_each(|(foreign, wish)| {
            state.forward(node, record.with_key(foreign.as_ref()).with_value(Some(wish)))
        })
    }

    fn hash(&self, row: Option<&V>, topics: &Topics) -> Result<Option<Hash>, BoxError> {
        let bytes = row.map_or(Ok(None), |row| self.serdes.value.serialize(&topics.hashed, &mut Vec::new(), row))?;
        bytes.map(|bytes| hash(&bytes)).transpose()
    }

    /// Keeps subscriptions, so that later changes of the foreign row find them.
    pub(super) fn receive(self: &Arc<Self>) -> ProcessorSupplier {
        let parts = self.clone();
        step(move || {
            let (parts, topics, mut store) = (parts.clone(), OnceLock::new(), StoreRef::new(&parts.store));
            Box::new(move |state, node, record| {
                let wish = record.value::<Subscription>()?.ok_or("a subscription is null")?;
                let Some(foreign) = record.key::<KO>()? else {
                    if wish.instruction == Instruction::Propagate {
                        return state.forward(node, record);
                    }
                    state.drop_record("its foreign key is null");
                    return Ok(());
                };
                let mut row_key = parts.prefix(foreign, parts.topics(&topics, state))?;
                row_key.put_slice(&wish.key);
                let keeps = !matches!(wish.instruction, Instruction::Delete | Instruction::DeleteAndPropagate);
                let row = if keeps { SubscriptionSerde.serialize("", &mut Vec::new(), wish)? } else { None };
                store.access(state)?.put_key_value(row_key.into(), row, record.timestamp_ms)?;
                state.forward(node, record)
            })
        })
    }

    /// The beginning of all subscriptions to a foreign key.
    fn prefix(&self, foreign: &KO, topics: &Topics) -> Result<Vec<u8>, BoxError> {
        let foreign =
            self.serdes.other_key.serialize(&topics.foreign_key, &mut Vec::new(), foreign)?.unwrap_or_default();
        let mut prefix = Vec::with_capacity(4 + foreign.len());
        prefix.put_u32(u32::try_from(foreign.len())?);
        prefix.put_slice(&foreign);
        Ok(prefix)
    }

    /// Responds to a new subscription with the foreign row.
    pub(super) fn join_subscription(self: &Arc<Self>) -> ProcessorSupplier {
        let parts = self.clone();
        step(move || {
            let (parts, topics, mut others) =
                (parts.clone(), OnceLock::new(), parts.others.getter_at(Version::Emitted));
            Box::new(move |state, node, record| {
                let wish = record.value::<Subscription>()?.ok_or("a subscription is null")?;
                let found = record.key::<KO>()?.map_or(Ok(None), |foreign| others.get(state, foreign, None))?;
                let answers = match wish.instruction {
                    Instruction::Delete => false,
                    Instruction::DeleteAndPropagate | Instruction::Propagate => true,
                    Instruction::PropagateIfFound => found.is_some(),
                };
                if !answers {
                    return Ok(());
                }
                let timestamp_ms = found.as_ref().map_or(-1, |found| found.timestamp_ms).max(record.timestamp_ms);
                let row =
                    found.filter(|_| wish.instruction != Instruction::DeleteAndPropagate).map(|found| found.value);
                let topics = parts.topics(&topics, state);
                let row = row.map_or(Ok(None), |row| {
                    parts.serdes.other_value.serialize(&topics.response, &mut Vec::new(), &row)
                })?;
                parts.respond(state, node, record.with_timestamp(timestamp_ms), wish, row, topics)
            })
        })
    }

    /// Responds to all subscriptions of a foreign row that has changed.
    pub(super) fn join_foreign(self: &Arc<Self>) -> ProcessorSupplier {
        let parts = self.clone();
        step(move || {
            let (parts, topics, mut store) = (parts.clone(), OnceLock::new(), StoreRef::new(&parts.store));
            Box::new(move |state, node, record| {
                if parts.is_versioned[1] && !record.is_latest {
                    return Ok(());
                }
                let foreign = record.key::<KO>()?.ok_or("a table row has no key")?;
                let topics = parts.topics(&topics, state);
                let row = record.value::<VO>()?;
                let row = row.map_or(Ok(None), |row| {
                    parts.serdes.other_value.serialize(&topics.response, &mut Vec::new(), row)
                })?;
                let prefix = parts.prefix(foreign, topics)?;
                let subscribed = store.access(state)?;
                let found = subscribed.store.bytes.range(Bound::Included(&prefix), as_slice(&after_prefix(&prefix)));
                for wish in found.map(|entry| read_wish(&entry?.1)).collect::<Result<Vec<_>, _>>()? {
                    parts.respond(state, node, record, &wish, row.clone(), topics)?;
                }
                Ok(())
            })
        })
    }

    fn respond(
        &self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        wish: &Subscription,
        row: Option<Bytes>,
        topics: &Topics,
    ) -> Result<(), BoxError> {
        let key = self.serdes.key.deserialize(&topics.key, &[], &wish.key)?;
        let response = Response { hash: wish.hash, row, partition: wish.partition };
        state.forward(node, record.with_key(key.as_ref()).with_value(Some(&response)))
    }

    /// Joins a response with its row, unless the row has changed since it subscribed.
    pub(super) fn resolve(self: &Arc<Self>) -> ProcessorSupplier {
        let parts = self.clone();
        step(move || {
            let (parts, topics, mut rows) = (parts.clone(), OnceLock::new(), parts.rows.getter_at(Version::Emitted));
            Box::new(move |state, node, record| {
                let key = record.key::<K>()?.ok_or("a response has no key")?;
                let response = record.value::<Response>()?.ok_or("a response is null")?;
                let row: Option<ValueAndTimestamp<V>> = rows.get(state, key, None)?;
                let topics = parts.topics(&topics, state);
                if parts.hash(row.as_ref().map(|row| &row.value), topics)? != response.hash {
                    let is_deletion = !parts.is_left && response.row.is_none();
                    return if is_deletion { parts.confirm_deletion(state, node, record, key, row) } else { Ok(()) };
                }
                let row = row.map(|row| row.value);
                let read = |bytes: &Bytes| parts.serdes.other_value.deserialize(&topics.response, &[], bytes);
                let other = response.row.as_ref().map_or(Ok(None), read)?;
                let joined = row
                    .as_ref()
                    .filter(|_| parts.is_left || other.is_some())
                    .and_then(|row| (parts.joiner)(key, row, other.as_ref()));
                state.forward(node, record.with_value(joined.as_ref()))
            })
        })
    }

    /// Handles an outdated response that would have deleted the result of an inner join.
    fn confirm_deletion(
        &self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        key: &K,
        row: Option<ValueAndTimestamp<V>>,
    ) -> Result<(), BoxError> {
        let record = record.with_timestamp(row.as_ref().map_or(-1, |row| row.timestamp_ms).max(record.timestamp_ms));
        let Some(row) = row.filter(|row| (self.foreign_key)(key, &row.value).is_some()) else {
            return state.forward(node, record.with_value(None::<&VR>));
        };
        let sender = state.nodes.iter().position(|node| *node.name == *self.sender);
        state.process(sender.ok_or("the task sends no subscriptions")?, record.with_value(Some(&Repeat(row.value))))
    }
}

/// A subscription of the store, behind its timestamp.
fn read_wish(row: &[u8]) -> Result<Subscription, BoxError> {
    let mut rest = row;
    take_slice(&mut rest, 8)?;
    SubscriptionSerde.deserialize("", &[], rest)?.ok_or_else(|| "a subscription is null".into())
}

/// The hash that Kafka Streams compares versions of a row by.
fn hash(bytes: &[u8]) -> Result<Hash, BoxError> {
    const SEED: u32 = 104_729;
    let hash = murmur3::murmur3_x64_128(&mut std::io::Cursor::new(bytes), SEED)?;
    let (low, high) = (hash as u64, (hash >> 64) as u64);
    let mut both = [0; 16];
    both[..8].copy_from_slice(&low.to_be_bytes());
    both[8..].copy_from_slice(&high.to_be_bytes());
    Ok(both)
}
