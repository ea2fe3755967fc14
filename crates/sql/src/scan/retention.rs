//! [`Retention`]: expires the windows in a table's topic by the rule of the table's state store.

use std::time::Duration;

use crate::catalog::{Source, WindowType};
use crate::value::Value;

/// Tracks the newest window of one partition at a time.
pub(super) struct Retention {
    retention_ms: i64,
    /// Sessions expire by their end, and other windows by their start.
    is_session: bool,
    partition: i32,
    newest_ms: i64,
    /// The number of rows at which the expired ones are removed next.
    pub(super) sweep_at: usize,
}

impl Retention {
    pub(super) fn new(retention: Duration, source: &Source) -> Self {
        Self {
            retention_ms: i64::try_from(retention.as_millis()).unwrap_or(i64::MAX),
            is_session: source.topic.window.is_some_and(|window| window.kind == WindowType::Session),
            partition: -1,
            newest_ms: -1,
            sweep_at: 0,
        }
    }

    /// The bounds of a window are the last two values of a key or a row.
    fn time_ms(&self, key: &[Value]) -> Option<i64> {
        let [.., Value::Bigint(start), Value::Bigint(end)] = key else { return None };
        Some(if self.is_session { *end } else { *start })
    }

    pub(super) fn observe(&mut self, partition: i32, key: &[Value]) {
        if partition != self.partition {
            (self.partition, self.newest_ms, self.sweep_at) = (partition, -1, 0);
        }
        self.newest_ms = self.newest_ms.max(self.time_ms(key).unwrap_or(-1));
    }

    pub(super) fn end_partition(&mut self) {
        self.partition = -1;
    }

    pub(super) fn is_expired(&self, key: &[Value]) -> bool {
        self.time_ms(key).is_some_and(|time_ms| time_ms <= self.newest_ms.saturating_sub(self.retention_ms))
    }
}
