//! [`StoreBuilder`]: describes a state store.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::StoreSerdes;
use crate::serde::{Serde, SharedSerde, default_serde};
use crate::window::millis;
use crate::{BoxError, TopologyError};

/// Describes a state store, for [`Topology::add_state_store`](crate::Topology::add_state_store).
pub struct StoreBuilder<K, V> {
    name: String,
    kind: StoreKind,
    key: Option<SharedSerde<K>>,
    value: Option<SharedSerde<V>>,
    log: Option<BTreeMap<String, String>>,
    caches: bool,
}

impl<K, V> std::fmt::Debug for StoreBuilder<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoreBuilder").field("name", &self.name).field("kind", &self.kind).finish_non_exhaustive()
    }
}

impl<K: 'static, V: 'static> StoreBuilder<K, V> {
    /// Keys and values.
    #[must_use]
    pub fn key_value(name: impl Into<String>) -> Self {
        Self::of(name, StoreKind::KeyValue { timestamped: false })
    }

    /// Keys and values, each with the timestamp of its record.
    #[must_use]
    pub fn timestamped_key_value(name: impl Into<String>) -> Self {
        Self::of(name, StoreKind::KeyValue { timestamped: true })
    }

    /// Keys with the versions that their values had, for as long as the history is kept.
    #[must_use]
    pub fn versioned(name: impl Into<String>, history_retention: Duration) -> Self {
        Self::of(name, StoreKind::Versioned { retention_ms: millis(history_retention) })
    }

    /// A value for each key and window.
    #[must_use]
    pub fn window(name: impl Into<String>, retention: Duration, size: Duration) -> Self {
        let (retention_ms, size_ms) = (millis(retention), millis(size));
        let kind =
            StoreKind::Window { retention_ms, size_ms, duplicates: false, timestamped: false, time_ordered: false };
        Self::of(name, kind)
    }

    /// A value for each key and session.
    #[must_use]
    pub fn session(name: impl Into<String>, retention: Duration) -> Self {
        Self::of(name, StoreKind::Session { retention_ms: millis(retention), emits_on_close: false })
    }

    pub(crate) fn of(name: impl Into<String>, kind: StoreKind) -> Self {
        Self { name: name.into(), kind, key: None, value: None, log: Some(BTreeMap::new()), caches: true }
    }

    /// Sets the serdes. Types that Kafka has a serde for need none.
    #[must_use]
    pub fn with_serdes(self, key: impl Serde<K> + 'static, value: impl Serde<V> + 'static) -> Self {
        self.with_shared_serdes(Some(Arc::new(key)), Some(Arc::new(value)))
    }

    pub(crate) fn with_shared_serdes(self, key: Option<SharedSerde<K>>, value: Option<SharedSerde<V>>) -> Self {
        Self { key, value, ..self }
    }

    pub(crate) fn with_log(self, log: Option<BTreeMap<String, String>>) -> Self {
        Self { log, ..self }
    }

    pub(crate) fn with_caching(self, caches: bool) -> Self {
        Self { caches, ..self }
    }

    /// Writes no changelog: the store is empty after its task has moved.
    #[must_use]
    pub fn without_logging(self) -> Self {
        Self { log: None, ..self }
    }

    /// Sets a property of the changelog topic.
    #[must_use]
    pub fn with_log_config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.log.get_or_insert_default().insert(key.into(), value.into());
        self
    }

    pub(crate) fn build(self) -> Result<Arc<StoreSpec>, TopologyError> {
        let Self { name, kind, key, value, log, caches } = self;
        let lack =
            |what: &str, data: &str| TopologyError::new(format!("store {name} has no serde for its {what}: {data}"));
        let key = key.or_else(default_serde).ok_or_else(|| lack("keys", std::any::type_name::<K>()))?;
        let value = value.or_else(default_serde).ok_or_else(|| lack("values", std::any::type_name::<V>()))?;
        Ok(Arc::new(StoreSpec { name, kind, serdes: Arc::new(StoreSerdes { key, value }), log, caches }))
    }
}

/// A state store without its types.
pub(crate) struct StoreSpec {
    pub(crate) name: String,
    pub(crate) kind: StoreKind,
    /// An `Arc<StoreSerdes<K, V>>`.
    pub(crate) serdes: Arc<dyn Any + Send + Sync>,
    /// The properties of the changelog topic; `None` for a store without one.
    pub(crate) log: Option<BTreeMap<String, String>>,
    /// Whether its table may hold updates back until the next commit.
    pub(crate) caches: bool,
}

impl StoreSpec {
    pub(crate) fn serdes<K: 'static, V: 'static>(&self) -> Result<Arc<StoreSerdes<K, V>>, BoxError> {
        self.serdes.clone().downcast().map_err(|_| {
            let (key, value) = (std::any::type_name::<K>(), std::any::type_name::<V>());
            format!("store {} does not have keys of type {key} and values of type {value}", self.name).into()
        })
    }

    pub(super) fn expect(&self, is: bool, kind: &str) -> Result<(), BoxError> {
        if is { Ok(()) } else { Err(format!("store {} is not a {kind} store", self.name).into()) }
    }
}

/// What a store holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoreKind {
    KeyValue {
        timestamped: bool,
    },
    Versioned {
        retention_ms: i64,
    },
    Window {
        retention_ms: i64,
        size_ms: i64,
        /// Whether a key can have many values in a window, as in the stores of joins.
        duplicates: bool,
        timestamped: bool,
        /// Whether queries over all keys answer in the order of time.
        time_ordered: bool,
    },
    Session {
        retention_ms: i64,
        emits_on_close: bool,
    },
    /// Lists of values of a left or outer join that have found no partner yet.
    JoinBuffer,
    /// Changes that `suppress` holds back.
    TimeOrdered,
    /// Records of a stream that wait for rows of a table.
    GracePeriod,
    /// The entries of a batch processor.
    Batch {
        needs_watermark: bool,
    },
}

impl StoreKind {
    pub(crate) fn is_timestamped(self) -> bool {
        matches!(self, Self::KeyValue { timestamped: true } | Self::Window { timestamped: true, .. })
    }

    /// How long windows, sessions or versions are kept; 0 for other stores.
    pub(crate) fn retention_ms(self) -> i64 {
        match self {
            Self::Versioned { retention_ms }
            | Self::Window { retention_ms, .. }
            | Self::Session { retention_ms, .. } => retention_ms,
            Self::KeyValue { .. } | Self::JoinBuffer | Self::TimeOrdered | Self::GracePeriod | Self::Batch { .. } => 0,
        }
    }
}
