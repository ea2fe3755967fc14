//! [`Memory`]: accounts for the rows that a pull query holds.

use crate::value::Value;

/// The property that limits the groups, sorted rows and table rows of a query.
pub(crate) const MEMORY_MAX: &str = "ottla.sql.query.memory.max.bytes";
/// Memory is reserved from the server in multiples of this size.
const STEP: usize = 64 << 10;
/// The estimated overhead of a row: its allocations and its slot in a vector or hash table.
const ROW_OVERHEAD: usize = 48;

/// Reserves a total number of bytes from the server. The string says what they are for.
pub(crate) type Reserve = Box<dyn FnMut(usize, &str) -> Result<(), String> + Send>;

pub(crate) struct Memory {
    limit: usize,
    state: usize,
    reserved: usize,
    reserve: Reserve,
}

pub(crate) fn weight(row: &[Value]) -> usize {
    ROW_OVERHEAD + row.iter().map(value_weight).sum::<usize>()
}

/// As [`Value::weight`], with the digits of long decimals and the reference counts of strings.
pub(super) fn value_weight(value: &Value) -> usize {
    match value {
        Value::Decimal(number) => size_of::<Value>() + (number.as_bigint_and_scale().0.bits() / 64 * 8) as usize,
        Value::String(text) => size_of::<Value>() + (text.len() + 2 * size_of::<usize>()).next_multiple_of(16),
        other => other.weight(),
    }
}

impl Memory {
    pub(crate) fn new(limit: usize, reserve: Reserve) -> Self {
        Self { limit, state: 0, reserved: 0, reserve }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// The bytes that the limit leaves beside the state.
    pub(crate) fn spare(&self) -> usize {
        self.limit.saturating_sub(self.state)
    }

    /// Sets the size of the state, most of which is for `what`. Only the server's limit applies to the `ready` rows.
    pub(crate) fn set(&mut self, (state, what): (usize, &str), ready: usize) -> Result<(), String> {
        self.state = state;
        if state > self.limit {
            return Err(format!(
                "The query needs more memory for its {what} than the {} bytes of {MEMORY_MAX}. Select fewer rows with \
                 {}, or raise the limit: ALTER SYSTEM '{MEMORY_MAX}'='{}';",
                self.limit,
                if what == "sorted rows" { "WHERE or LIMIT" } else { "WHERE" },
                self.limit.saturating_mul(4)
            ));
        }
        if state + ready > self.reserved {
            self.reserved = (state + ready).next_multiple_of(STEP);
            (self.reserve)(self.reserved, if ready > state { "rows" } else { what })?;
        }
        Ok(())
    }
}
