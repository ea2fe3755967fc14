//! [`Tally`]: counts dead letters by origin and cause.

use std::collections::BTreeMap;

use serde::Serialize;

use super::letter::Letter;

/// Causes that are told apart. Further ones are counted together.
const MAX_CAUSES: usize = 100;

/// Letters with the same origin and cause.
#[derive(Debug, Clone, Serialize)]
pub struct Counted {
    /// Topic.
    pub origin: String,
    /// The first line of the cause.
    pub cause: String,
    /// Number of letters.
    pub letters: u64,
}

/// Counts dead letters by origin and cause.
#[derive(Debug, Default)]
pub struct Tally {
    causes: BTreeMap<(String, String), u64>,
    /// Letters whose records no longer exist. They are not part of the total.
    #[doc(hidden)]
    pub unavailable: usize,
}

impl Tally {
    pub(super) fn add(&mut self, letter: &Letter) {
        let origin = letter.origin.as_ref().map_or_else(|| "unknown".to_owned(), |(tp, _)| tp.topic.to_string());
        let mut key = (origin, letter.cause.lines().next().unwrap_or_default().to_owned());
        if self.causes.len() >= MAX_CAUSES && !self.causes.contains_key(&key) {
            key = ("others".to_owned(), String::new());
        }
        *self.causes.entry(key).or_default() += 1;
    }

    /// The number of all letters.
    #[must_use]
    pub fn total(&self) -> usize {
        usize::try_from(self.causes.values().sum::<u64>()).unwrap_or(usize::MAX)
    }

    /// The most frequent first.
    #[must_use]
    pub fn rows(&self) -> Vec<Counted> {
        let counted = |((origin, cause), letters): (&(String, String), &u64)| Counted {
            origin: origin.clone(),
            cause: cause.clone(),
            letters: *letters,
        };
        let mut rows: Vec<Counted> = self.causes.iter().map(counted).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.letters));
        rows
    }
}
