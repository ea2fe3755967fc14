//! [`Limits`]: predicts which records the target rejects.
//!
//! A rejection aborts its transaction. Consumers with `read_uncommitted` then receive the transaction's accepted
//! batches twice, so a record that may be rejected must not share a transaction with another batch.

use std::collections::BTreeMap;

use crate::output::BATCH_BYTES;
use crate::topics::MAX_MESSAGE_BYTES;

/// Upper bound of the size of a batch without its records.
const BATCH_OVERHEAD: usize = 128;
const SCHEMA_VALIDATION: [&str; 2] = ["confluent.key.schema.validation", "confluent.value.schema.validation"];

/// What a target accepts. The default applies if its properties cannot be read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) requires_key: bool,
    max_batch_bytes: usize,
    /// Whether a record can be rejected for a reason that only the broker knows.
    may_reject_any: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self { requires_key: false, max_batch_bytes: BATCH_BYTES, may_reject_any: true }
    }
}

impl Limits {
    pub(crate) fn of(properties: &BTreeMap<String, String>) -> Self {
        let value = |name: &str| properties.get(name).map_or("", |value| value.trim());
        Self {
            requires_key: value("cleanup.policy").contains("compact"),
            max_batch_bytes: value(MAX_MESSAGE_BYTES).parse().unwrap_or(BATCH_BYTES),
            may_reject_any: SCHEMA_VALIDATION.iter().any(|name| value(name).eq_ignore_ascii_case("true")),
        }
    }

    /// How many of the records with these sizes the next transaction can contain; at least one.
    pub(crate) fn transaction_len(&self, sizes: impl Iterator<Item = usize>) -> usize {
        let mut total = BATCH_OVERHEAD;
        let fits = |size: &usize| {
            total += size;
            match self.may_reject_any {
                true => total <= self.max_batch_bytes.min(BATCH_BYTES),
                false => BATCH_OVERHEAD + size <= self.max_batch_bytes,
            }
        };
        sizes.take_while(fits).count().max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_possible_rejection_affects_only_one_batch() {
        let sizes = [800, 800, 800, 5000, 800];
        let lengths = |limits: Limits| [0, 3].map(|first| limits.transaction_len(sizes.into_iter().skip(first)));
        let mut properties = BTreeMap::from([(MAX_MESSAGE_BYTES.to_owned(), "2000".to_owned())]);
        assert_eq!(lengths(Limits::of(&properties)), [3, 1]);
        properties.insert(SCHEMA_VALIDATION[1].to_owned(), "true".to_owned());
        assert_eq!(lengths(Limits::of(&properties)), [2, 1]);
        assert_eq!(Limits::default().transaction_len([200_000; 5].into_iter()), 2);
    }
}
