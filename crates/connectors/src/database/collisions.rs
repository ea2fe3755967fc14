//! Detects different keys that a table stores as the same key.
//!
//! The table does not store what its columns drop from a key, so the worker remembers it for recent keys.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use ottla_connect_api::DataError;
use parking_lot::Mutex;

/// The number of recently used entries that are always kept. At most twice as many exist, in about 6 MB.
const MAX_RECENT: usize = if cfg!(test) { 100 } else { 100_000 };

/// Shared by all tasks of the worker, so that neither another task nor a restarted one writes a rejected key.
static KEYS: Mutex<RecentKeys> = Mutex::new(RecentKeys::new());

/// The hashes of a key as the table stores it, and of the parts that its columns drop.
#[derive(Debug, Default)]
pub(crate) struct StoredKey {
    stored: DefaultHasher,
    dropped: DefaultHasher,
}

impl StoredKey {
    pub(crate) fn new(table: impl Hash) -> Self {
        let mut key = Self::default();
        key.push(table, ());
        key
    }

    /// Adds the value of the next key column.
    pub(crate) fn push(&mut self, stored: impl Hash, dropped: impl Hash) {
        stored.hash(&mut self.stored);
        dropped.hash(&mut self.dropped);
    }

    /// Remembers the key, or fails if it collides with an earlier one. `columns` are those that can change a value.
    pub(crate) fn check(&self, table: &str, columns: &[&str]) -> Result<(), DataError> {
        if KEYS.lock().admit(self) {
            return Ok(());
        }
        Err(DataError::new(format!(
            "table {table}, column {}: the key differs from an earlier key only in digits or a UTC offset that the \
             column drops, so their rows would merge: change the column's type, or set allow.lossy.keys=true to \
             accept the loss",
            columns.join(", ")
        )))
    }
}

/// The dropped parts of recent keys, in two generations.
pub(crate) struct RecentKeys {
    recent: BTreeMap<u64, u64>,
    older: BTreeMap<u64, u64>,
}

impl RecentKeys {
    pub(crate) const fn new() -> Self {
        Self { recent: BTreeMap::new(), older: BTreeMap::new() }
    }

    pub(crate) fn admit(&mut self, key: &StoredKey) -> bool {
        let (stored, dropped) = (key.stored.finish(), key.dropped.finish());
        let first = *self.recent.entry(stored).or_insert_with(|| self.older.get(&stored).copied().unwrap_or(dropped));
        if self.recent.len() >= MAX_RECENT {
            self.older = std::mem::take(&mut self.recent);
        }
        first == dropped
    }

    pub(crate) fn remove(&mut self, key: &StoredKey) {
        let stored = key.stored.finish();
        self.recent.remove(&stored);
        self.older.remove(&stored);
    }
}

/// Splits a number or a time after `digits` fractional digits, into the kept parts and the dropped digits.
pub(crate) fn truncate(text: &str, digits: usize) -> ([&str; 3], &str) {
    let mut dots = text.match_indices('.').filter_map(|(index, _)| text.get(..index).zip(text.get(index + 1..)));
    let (whole, rest) = dots.find(|(before, after)| is_fraction(before, after)).unwrap_or((text, ""));
    let suffix = rest.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let fraction = rest.strip_suffix(suffix).unwrap_or(rest);
    let (kept, dropped) = fraction.split_at(digits.min(fraction.len()));
    ([whole, kept.trim_end_matches('0'), suffix], dropped.trim_end_matches('0'))
}

/// Whether a dot begins a fraction, unlike those in `2026.10.25`, `25.Oct.2026` and `1.25e3`.
fn is_fraction(before: &str, after: &str) -> bool {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let suffix = after.trim_start_matches(is_digit).as_bytes();
    after.starts_with(is_digit)
        && !before.ends_with(char::is_alphabetic)
        && !before.trim_end_matches(is_digit).ends_with('.')
        && !matches!(suffix, [b'.', ..] | [b'e' | b'E', b'0'..=b'9' | b'+' | b'-', ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fraction_is_truncated() {
        for text in ["2026.10.25 10:00:00", "25.10.2026", "25.Oct.2026 10:00", "1.25e3"] {
            assert_eq!(truncate(text, 0), ([text, "", ""], ""));
        }
        for (whole, suffix) in [("2026.10.25 10:00:00", "EST"), ("10:00:00", " 25.10.2026"), ("-1", ""), ("", "")] {
            assert_eq!(truncate(&format!("{whole}.1230{suffix}"), 1), ([whole, "1", suffix], "23"));
        }
    }

    #[test]
    fn memory_is_bounded_and_keeps_the_recent_keys() {
        let key = |stored: usize, dropped: u8| {
            let mut key = StoredKey::new("t");
            key.push(stored, dropped);
            key
        };
        let mut keys = RecentKeys::new();
        for id in 0..5 * MAX_RECENT {
            assert!(keys.admit(&key(id, 1)));
            assert!(!keys.admit(&key(0, 2)));
            assert!(keys.recent.len() + keys.older.len() <= 2 * MAX_RECENT);
        }
    }
}
