//! Stores of keys and values.

use std::ops::Bound;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::{StateStore, StoreAccess, StoreKind, StoreSerdes, ValueAndTimestamp};
use crate::BoxError;

/// A key-value store, to read.
pub struct ReadOnlyKeyValueStore<'a, K, V> {
    pub(crate) store: &'a StateStore,
    pub(crate) serdes: Arc<StoreSerdes<K, V>>,
}

impl<K, V> std::fmt::Debug for ReadOnlyKeyValueStore<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.store.fmt(f)
    }
}

impl<'a, K: 'static, V: 'static> ReadOnlyKeyValueStore<'a, K, V> {
    /// The value of a key.
    ///
    /// # Errors
    /// When the store cannot be read, or a serde fails.
    pub fn get(&self, key: &K) -> Result<Option<V>, BoxError> {
        Ok(self.get_with_timestamp(key)?.map(|found| found.value))
    }

    /// The value of a key with the timestamp of its record; -1 in a store without timestamps.
    ///
    /// # Errors
    /// When the store cannot be read, or a serde fails.
    pub fn get_with_timestamp(&self, key: &K) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        self.row(&self.serdes.key_bytes(&self.store.serde_topic, key)?)
    }

    /// The value of a key's bytes.
    pub(crate) fn row(&self, key: &[u8]) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        let mut found = None;
        self.store.bytes.look_at(key, &mut |bytes| {
            found = self.value(bytes)?;
            Ok(())
        })?;
        Ok(found)
    }

    /// The entries whose keys lie between two, both included, in the order of the keys' bytes.
    ///
    /// # Errors
    /// When a serde fails.
    pub fn range(&self, from: Option<&K>, to: Option<&K>) -> Result<Entries<'a, K, V>, BoxError> {
        let bytes = |key: Option<&K>| key.map(|key| self.serdes.key_bytes(&self.store.serde_topic, key)).transpose();
        let (from, to) = (bytes(from)?, bytes(to)?);
        let bound = |key: &'_ Option<Bytes>| key.clone().map_or(Bound::Unbounded, Bound::Included);
        let (from, to) = (bound(&from), bound(&to));
        let entries = self.store.bytes.range(from.as_ref().map(|key| &**key), to.as_ref().map(|key| &**key));
        let this = Self { store: self.store, serdes: self.serdes.clone() };
        Ok(Box::new(
            entries.filter_map(move |entry| entry.and_then(|(key, bytes)| this.entry(&key, &bytes)).transpose()),
        ))
    }

    /// All entries, in the order of the keys' bytes.
    ///
    /// # Errors
    /// When a serde fails.
    pub fn all(&self) -> Result<Entries<'a, K, V>, BoxError> {
        self.range(None, None)
    }

    /// The entries of rows.
    pub(crate) fn entries(&self, rows: Vec<(Bytes, Bytes)>) -> Result<Vec<(K, ValueAndTimestamp<V>)>, BoxError> {
        rows.iter().filter_map(|(key, row)| self.entry(key, row).transpose()).collect()
    }

    fn entry(&self, key: &[u8], bytes: &[u8]) -> Result<Option<(K, ValueAndTimestamp<V>)>, BoxError> {
        let Some(value) = self.value(bytes)? else { return Ok(None) };
        Ok(Some((self.serdes.key_of(&self.store.serde_topic, key)?, value)))
    }

    pub(crate) fn value(&self, bytes: &[u8]) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        let (timestamp_ms, bytes) =
            if self.store.spec.kind.is_timestamped() { split_timestamp(bytes)? } else { (-1, bytes) };
        let value = self.serdes.value_of(&self.store.serde_topic, bytes)?;
        Ok(value.map(|value| ValueAndTimestamp { value, timestamp_ms }))
    }
}

/// Entries of a key-value store.
pub type Entries<'a, K, V> = Box<dyn DoubleEndedIterator<Item = Result<(K, ValueAndTimestamp<V>), BoxError>> + 'a>;

/// A key-value store, to read and write.
pub struct KeyValueStore<'a, K, V> {
    pub(super) access: StoreAccess<'a>,
    pub(super) serdes: Arc<StoreSerdes<K, V>>,
}

impl<K, V> std::fmt::Debug for KeyValueStore<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.access.store.fmt(f)
    }
}

impl<K: 'static, V: 'static> KeyValueStore<'_, K, V> {
    /// The store, to read ranges.
    #[must_use]
    pub fn read(&self) -> ReadOnlyKeyValueStore<'_, K, V> {
        ReadOnlyKeyValueStore { store: self.access.store, serdes: self.serdes.clone() }
    }

    /// The value of a key.
    ///
    /// # Errors
    /// When the store cannot be read, or a serde fails.
    pub fn get(&self, key: &K) -> Result<Option<V>, BoxError> {
        self.read().get(key)
    }

    /// The value of a key with the timestamp of its record.
    ///
    /// # Errors
    /// When the store cannot be read, or a serde fails.
    pub fn get_with_timestamp(&self, key: &K) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        self.read().get_with_timestamp(key)
    }

    /// Writes a value with the timestamp of the record that is processed; `None` removes the key.
    ///
    /// # Errors
    /// When the store cannot be written, or a serde fails.
    pub fn put(&mut self, key: &K, value: Option<&V>) -> Result<(), BoxError> {
        self.put_with_timestamp(key, value, self.access.timestamp_ms)
    }

    /// Writes a value with a timestamp; `None` removes the key.
    ///
    /// # Errors
    /// When the store cannot be written, or a serde fails.
    pub fn put_with_timestamp(&mut self, key: &K, value: Option<&V>, timestamp_ms: i64) -> Result<(), BoxError> {
        let key = self.serdes.key_bytes(&self.access.store.serde_topic, key)?;
        self.put_row(key, value, timestamp_ms)
    }

    /// Writes the value of a key's bytes.
    pub(crate) fn put_row(&mut self, key: Bytes, value: Option<&V>, timestamp_ms: i64) -> Result<(), BoxError> {
        let value = self.serdes.value_bytes(&self.access.store.serde_topic, value)?;
        self.access.put_key_value(key, value, timestamp_ms)
    }
}

impl StoreAccess<'_> {
    /// Writes a row of a key-value store and of its changelog.
    pub(crate) fn put_key_value(
        &mut self,
        key: Bytes,
        value: Option<Bytes>,
        timestamp_ms: i64,
    ) -> Result<(), BoxError> {
        let timestamped = self.store.spec.kind.is_timestamped();
        let row =
            value.as_ref().map(|value| if timestamped { with_timestamp(value, timestamp_ms) } else { value.clone() });
        let is_deferred = self.store.cache.is_some() && self.defer(&key, &key, row.clone())?;
        self.store.bytes.put(key.clone(), row)?;
        if is_deferred {
            return Ok(());
        }
        let logged_ms = if timestamped && value.is_some() { timestamp_ms } else { self.timestamp_ms };
        self.log(key, value, Some(logged_ms), Vec::new())?;
        Ok(())
    }
}

impl StateStore {
    /// Applies a record of the changelog of a key-value store.
    pub(super) fn restore_key_value(
        &mut self,
        key: Bytes,
        value: Option<Bytes>,
        timestamp_ms: i64,
    ) -> Result<(), BoxError> {
        let timestamped = matches!(self.spec.kind, StoreKind::KeyValue { timestamped: true });
        let row = value.map(|value| if timestamped { with_timestamp(&value, timestamp_ms) } else { value });
        self.bytes.put(key, row)
    }
}

/// A value of a timestamped store: the timestamp, then the bytes of the value.
pub(super) fn with_timestamp(value: &[u8], timestamp_ms: i64) -> Bytes {
    let mut bytes = BytesMut::with_capacity(8 + value.len());
    bytes.put_i64(timestamp_ms);
    bytes.put_slice(value);
    bytes.freeze()
}

/// The reverse of [`with_timestamp`].
pub(super) fn split_timestamp(bytes: &[u8]) -> Result<(i64, &[u8]), BoxError> {
    let (timestamp, value) = bytes.split_first_chunk::<8>().ok_or("a value of a timestamped store has no timestamp")?;
    Ok((i64::from_be_bytes(*timestamp), value))
}
