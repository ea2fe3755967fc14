//! [`TimeOrderedBuffer`]: the changes that `suppress` holds back, in the order of their time.
//!
//! A value of its changelog, in version 3, which the header `v` names. Lengths are i32, -1 for null, -2 for an old
//! value like the prior one.
//!
//! ```text
//! timestamp i64 | offset i64 | topic | partition i32 | header count i32 | (key | value)*
//!   | prior value | old value | new value | time in the buffer i64
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes};

use super::StoreAccess;
use crate::serde::{take, take_slice};
use crate::{BoxError, Header, RecordMetadata};

/// The changes that `suppress` holds back, in the order of their time. A store on disk also has the changes, as of
/// the last commit.
#[derive(Debug, Default)]
pub(crate) struct TimeOrderedBuffer {
    times: BTreeMap<Bytes, i64>,
    changes: BTreeMap<(i64, Bytes), Buffered>,
    /// Keys whose changes the changelog does not have yet.
    dirty: BTreeSet<Bytes>,
    bytes: usize,
}

/// A change with the record that it came with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Buffered {
    /// The value before the first change that is held back.
    pub(crate) prior: Option<Bytes>,
    pub(crate) old: Option<Bytes>,
    pub(crate) new: Option<Bytes>,
    pub(crate) timestamp_ms: i64,
    pub(crate) metadata: Option<RecordMetadata>,
    pub(crate) headers: Vec<Header>,
}

impl TimeOrderedBuffer {
    /// Puts a change in place of an earlier one of the key, which keeps its time.
    pub(crate) fn put(&mut self, time_ms: i64, key: &Bytes, mut change: Buffered) {
        let earlier = self.times.get(key).and_then(|time| self.changes.get(&(*time, key.clone())));
        change.prior = earlier.map_or_else(|| change.old.clone(), |earlier| earlier.prior.clone());
        self.dirty.insert(key.clone());
        self.insert(time_ms, key, change);
    }

    fn insert(&mut self, time_ms: i64, key: &Bytes, change: Buffered) {
        let time_ms = *self.times.entry(key.clone()).or_insert(time_ms);
        self.bytes += change.size(key);
        if let Some(before) = self.changes.insert((time_ms, key.clone()), change) {
            self.bytes -= before.size(key);
        }
    }

    /// The time of the next change.
    pub(crate) fn first_time_ms(&self) -> Option<i64> {
        self.changes.first_key_value().map(|((time, _), _)| *time)
    }

    /// Takes out the next change.
    pub(crate) fn pop(&mut self) -> Option<(Bytes, Buffered)> {
        let ((_, key), change) = self.changes.pop_first()?;
        self.times.remove(&key);
        self.dirty.insert(key.clone());
        self.bytes -= change.size(&key);
        Some((key, change))
    }

    /// The change of a key.
    pub(crate) fn get(&self, key: &Bytes) -> Option<&Buffered> {
        self.changes.get(&(*self.times.get(key)?, key.clone()))
    }

    /// Number of changes.
    pub(crate) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Bytes that Kafka Streams counts for the changes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Applies a record of the changelog.
    pub(super) fn restore(&mut self, key: &Bytes, value: Option<&Bytes>) -> Result<(), BoxError> {
        match value {
            Some(value) => {
                let (time_ms, change) = Buffered::read(value)?;
                self.insert(time_ms, key, change);
            }
            None => {
                if let Some(time) = self.times.remove(key)
                    && let Some(change) = self.changes.remove(&(time, key.clone()))
                {
                    self.bytes -= change.size(key);
                }
            }
        }
        Ok(())
    }
}

impl StoreAccess<'_> {
    /// Writes the changelog of a buffer. That happens with a commit, because most changes do not live until then.
    pub(crate) fn flush_buffer(&mut self) -> Result<(), BoxError> {
        for key in std::mem::take(&mut self.store.buffer.dirty) {
            let time = self.store.buffer.times.get(&key).copied();
            let value = time.zip(self.store.buffer.get(&key)).map(|(time_ms, change)| change.write(time_ms));
            if self.store.bytes.is_durable() {
                self.store.bytes.put(key.clone(), value.clone())?;
            }
            let version = value.as_ref().map(|_| (Bytes::from_static(b"v"), Some(Bytes::from_static(&[3]))));
            self.log(key, value, None, version.into_iter().collect())?;
        }
        Ok(())
    }
}

impl Buffered {
    /// What Kafka Streams counts, so that a bound holds as many changes as there.
    fn size(&self, key: &Bytes) -> usize {
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        let old = if self.old == self.prior { 0 } else { length(&self.old) };
        let topic = self.metadata.as_ref().map_or(0, |metadata| metadata.topic.len());
        let headers: usize = self.headers.iter().map(|(key, value)| key.len() + length(value)).sum();
        8 + key.len() + length(&self.prior) + old + length(&self.new) + 20 + topic + headers
    }

    pub(crate) fn write(&self, time_ms: i64) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_i64(self.timestamp_ms);
        bytes.put_i64(self.metadata.as_ref().map_or(-1, |metadata| metadata.offset));
        put(&mut bytes, Some(self.metadata.as_ref().map_or(&[], |metadata| metadata.topic.as_bytes())));
        bytes.put_i32(self.metadata.as_ref().map_or(-1, |metadata| metadata.partition));
        bytes.put_i32(i32::try_from(self.headers.len()).unwrap_or(i32::MAX));
        for (key, value) in &self.headers {
            put(&mut bytes, Some(key));
            put(&mut bytes, value.as_deref());
        }
        put(&mut bytes, self.prior.as_deref());
        match &self.old {
            Some(_) if self.old == self.prior => bytes.put_i32(-2),
            old => put(&mut bytes, old.as_deref()),
        }
        put(&mut bytes, self.new.as_deref());
        bytes.put_i64(time_ms);
        bytes.into()
    }

    pub(crate) fn read(bytes: &Bytes) -> Result<(i64, Self), BoxError> {
        let mut rest = &**bytes;
        let timestamp_ms = i64::from_be_bytes(take(&mut rest)?);
        let offset = i64::from_be_bytes(take(&mut rest)?);
        let topic = next(bytes, &mut rest, None)?.unwrap_or_default();
        let partition = i32::from_be_bytes(take(&mut rest)?);
        let mut headers = Vec::new();
        for _ in 0..i32::from_be_bytes(take(&mut rest)?) {
            headers.push((next(bytes, &mut rest, None)?.unwrap_or_default(), next(bytes, &mut rest, None)?));
        }
        let prior = next(bytes, &mut rest, None)?;
        let old = next(bytes, &mut rest, prior.as_ref())?;
        let new = next(bytes, &mut rest, None)?;
        let time_ms = i64::from_be_bytes(take(&mut rest)?);
        let metadata = RecordMetadata { topic: String::from_utf8_lossy(&topic).into(), partition, offset };
        let metadata = (!metadata.topic.is_empty()).then_some(metadata);
        Ok((time_ms, Self { prior, old, new, timestamp_ms, metadata, headers }))
    }
}

fn put(bytes: &mut Vec<u8>, value: Option<&[u8]>) {
    bytes.put_i32(value.map_or(-1, |value| i32::try_from(value.len()).unwrap_or(i32::MAX)));
    bytes.put_slice(value.unwrap_or_default());
}

/// The next value with its length; -2 stands for `prior`.
fn next(bytes: &Bytes, rest: &mut &[u8], prior: Option<&Bytes>) -> Result<Option<Bytes>, BoxError> {
    match i32::from_be_bytes(take(rest)?) {
        -1 => Ok(None),
        -2 => Ok(prior.cloned()),
        length => Ok(Some(bytes.slice_ref(take_slice(rest, usize::try_from(length)?)?))),
    }
}
