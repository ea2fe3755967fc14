//! [`Allowance`]: what the JSON of one record may cost.
//!
//! A value can take no bytes of a record, and JSON repeats the names of fields and symbols for each value.

use crate::json::Json;

/// Cost that any data may have.
const FREE_COST: usize = 100_000;
/// How many bytes of a name cost as much as a value.
const NAME_BYTES_PER_COST: usize = 64;
/// Most bytes of the JSON, however large the record is.
const MAX_BYTES: usize = 256 << 20;

/// What is left for the values and names of a record.
#[derive(Debug)]
pub(crate) struct Allowance {
    cost: usize,
    bytes: usize,
}

impl Allowance {
    /// The allowance of data, each of whose bytes may make so many values.
    pub(crate) fn of(data: &[u8], cost_per_byte: usize) -> Self {
        Self { cost: data.len().saturating_mul(cost_per_byte).saturating_add(FREE_COST), bytes: MAX_BYTES }
    }

    /// Counts a name, or a value if the name is empty. `None` if nothing is left for it.
    pub(crate) fn spend(&mut self, name: &str) -> Option<()> {
        self.cost = self.cost.checked_sub(1 + name.len() / NAME_BYTES_PER_COST)?;
        self.bytes = self.bytes.checked_sub(size_of::<Json>() + name.len())?;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_record_has_a_ceiling_in_bytes() {
        let (mut allowance, name) = (Allowance::of(&vec![0; 1 << 20], 16), "n".repeat(440));
        let names = std::iter::from_fn(|| allowance.spend(&name)).count();
        assert_eq!(names, MAX_BYTES / (size_of::<Json>() + 440));
    }
}
