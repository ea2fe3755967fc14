//! `EARLIEST_BY_OFFSET` and `LATEST_BY_OFFSET`.

use std::sync::atomic::{AtomicI64, Ordering};

use ottla_env::time::wall_clock_ms;

use super::{elements, size, unfit};
use crate::functions::{Accumulator, Aggregate, AggregateCall, AggregateOverload, FunctionError, OF_KSQLDB, Undo};
use crate::types::SqlType;
use crate::value::Value;

/// The number of the last value. It orders the values of two sessions that are joined.
static SEQUENCE: AtomicI64 = AtomicI64::new(0);
/// Numbers of a millisecond, so that those after a restart are greater.
const NUMBERS_PER_MS: i64 = 1 << 20;

type Make = fn(&AggregateCall<'_>) -> Result<Box<dyn Accumulator>, FunctionError>;

const fn overloads(make: Make) -> [AggregateOverload; 4] {
    [
        AggregateOverload { signature: "T -> T", constants: 0, make },
        AggregateOverload { signature: "T, BOOLEAN -> T", constants: 1, make },
        AggregateOverload { signature: "T, INTEGER -> ARRAY<T>", constants: 1, make },
        AggregateOverload { signature: "T, INTEGER, BOOLEAN -> ARRAY<T>", constants: 2, make },
    ]
}

pub(super) const AGGREGATES: &[Aggregate] = &[
    Aggregate {
        name: "EARLIEST_BY_OFFSET",
        description: "The first value, or the first n values. Nulls are included if the last argument is false.",
        overloads: &overloads(|call| make(call, false)),
    },
    Aggregate {
        name: "LATEST_BY_OFFSET",
        description: "The last value, or the last n values. Nulls are included if the last argument is false.",
        overloads: &overloads(|call| make(call, true)),
    },
];

fn make(call: &AggregateCall<'_>, is_latest: bool) -> Result<Box<dyn Accumulator>, FunctionError> {
    let [value] = call.types else { return Err(FunctionError::new("The aggregate function requires one argument")) };
    let (size, ignores_null) = match call.constants {
        [] => (None, true),
        [Value::Boolean(ignores_null)] => (None, *ignores_null),
        [count] => (Some(size(Some(count), "BY_OFFSET")?), true),
        [count, Value::Boolean(ignores_null)] => (Some(size(Some(count), "BY_OFFSET")?), *ignores_null),
        _ => return Err(FunctionError::new("The last argument must be a BOOLEAN")),
    };
    let by_offset = ByOffset { value: value.clone(), size, ignores_null, is_latest };
    if size.is_none() && call.properties.contains_key(OF_KSQLDB) {
        return Ok(Box::new(OneByOffset(by_offset)));
    }
    Ok(Box::new(by_offset))
}

/// The first or the last values, each with its number.
#[derive(Debug)]
struct ByOffset {
    value: SqlType,
    /// How many values the result has. `None`: It is one value instead of an array.
    size: Option<usize>,
    ignores_null: bool,
    is_latest: bool,
}

impl ByOffset {
    fn entry_type(&self) -> SqlType {
        SqlType::structure([("SEQ", SqlType::Bigint), ("VAL", self.value.clone())])
    }

    fn keep(&self, mut values: Vec<Value>) -> Value {
        let surplus = values.len().saturating_sub(self.size.unwrap_or(1));
        if self.is_latest {
            values.drain(..surplus);
        } else {
            values.truncate(values.len() - surplus);
        }
        Value::Array(values.into())
    }
}

/// The next number.
fn next_number() -> i64 {
    let least = wall_clock_ms().saturating_mul(NUMBERS_PER_MS);
    let next = |last: i64| last.saturating_add(1).max(least);
    let last = SEQUENCE.try_update(Ordering::Relaxed, Ordering::Relaxed, |last| Some(next(last)));
    last.map_or(least, next)
}

fn field(entry: &Value, index: usize) -> Result<&Value, FunctionError> {
    match entry {
        Value::Struct(fields) => fields.get(index).ok_or_else(|| unfit(entry)),
        _ => Err(unfit(entry)),
    }
}

impl Accumulator for ByOffset {
    fn state_type(&self) -> SqlType {
        SqlType::array(self.entry_type())
    }

    fn result_type(&self) -> SqlType {
        if self.size.is_some() { SqlType::array(self.value.clone()) } else { self.value.clone() }
    }

    fn initial(&self) -> Value {
        Value::Array([].into())
    }

    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        let [value] = arguments else { return Err(unfit(&state)) };
        let mut values = elements(&state)?;
        let is_full = !self.is_latest && values.len() >= self.size.unwrap_or(1);
        if is_full || (self.ignores_null && value.is_null()) {
            return Ok(state);
        }
        values.push(Value::Struct([Value::Bigint(next_number()), value.clone()].into()));
        Ok(self.keep(values))
    }

    fn undo(&self) -> Option<&dyn Undo> {
        None
    }

    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError> {
        let mut values = elements(&left)?;
        values.extend(elements(&right)?);
        // The numbers stand first, and no two values have the same.
        values.sort();
        Ok(self.keep(values))
    }

    fn result(&self, state: &Value) -> Result<Value, FunctionError> {
        let values = elements(state)?;
        let mut values = values.iter().map(|entry| field(entry, 1).cloned());
        if self.size.is_some() {
            values.collect::<Result<_, _>>().map(Value::Array)
        } else {
            values.next().unwrap_or(Ok(Value::Null))
        }
    }
}

/// One value with the state that ksqlDB gives it: the entry itself in place of a list.
#[derive(Debug)]
struct OneByOffset(ByOffset);

impl OneByOffset {
    fn list(state: &Value) -> Value {
        match state {
            // Without a number there was no row yet.
            Value::Null => Value::Array([].into()),
            Value::Struct(fields) if fields.first().is_none_or(Value::is_null) => Value::Array([].into()),
            entry => Value::Array([entry.clone()].into()),
        }
    }

    fn entry(list: &Value) -> Result<Value, FunctionError> {
        Ok(elements(list)?.pop().unwrap_or(Value::Null))
    }
}

impl Accumulator for OneByOffset {
    fn state_type(&self) -> SqlType {
        self.0.entry_type()
    }

    fn result_type(&self) -> SqlType {
        self.0.result_type()
    }

    fn initial(&self) -> Value {
        Value::Null
    }

    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        Self::entry(&self.0.add(Self::list(&state), arguments)?)
    }

    fn undo(&self) -> Option<&dyn Undo> {
        None
    }

    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError> {
        Self::entry(&self.0.merge(Self::list(&left), Self::list(&right))?)
    }

    fn result(&self, state: &Value) -> Result<Value, FunctionError> {
        self.0.result(&Self::list(state))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{accumulator, array, results, state};
    use super::*;

    const ROWS: [Value; 4] = [Value::Null, Value::Integer(12), Value::Null, Value::Integer(13)];

    fn make(name: &str, constants: &[Value]) -> Box<dyn Accumulator> {
        accumulator(AGGREGATES, name, &[SqlType::Integer], constants, &[]).unwrap()
    }

    #[test]
    fn one_value_stays() {
        let [null, first, _, last] = ROWS;
        for (name, constants, expected) in [
            ("EARLIEST_BY_OFFSET", vec![], [&null, &first, &first, &first]),
            ("EARLIEST_BY_OFFSET", vec![Value::Boolean(false)], [&null, &null, &null, &null]),
            ("LATEST_BY_OFFSET", vec![Value::Boolean(true)], [&null, &first, &first, &last]),
            ("LATEST_BY_OFFSET", vec![Value::Boolean(false)], [&null, &first, &null, &last]),
        ] {
            assert_eq!(results(&*make(name, &constants), &ROWS), expected.map(Clone::clone), "{name} {constants:?}");
        }
    }

    #[test]
    fn the_state_of_ksqldb_goes_on() {
        let (types, properties) = ([SqlType::Integer], [(OF_KSQLDB.to_owned(), "true".to_owned())].into());
        let call = AggregateCall { types: &types, constants: &[], properties: &properties };
        let latest = super::make(&call, true).unwrap();
        let state_type = SqlType::structure([("SEQ", SqlType::Bigint), ("VAL", SqlType::Integer)]);
        assert_eq!(latest.state_type(), state_type);
        let old = Value::Struct([Value::Bigint(7), Value::Integer(12)].into());
        assert_eq!(latest.result(&old), Ok(Value::Integer(12)));
        let new = latest.add(old, &[Value::Integer(13)]).unwrap();
        assert_eq!(latest.result(&new), Ok(Value::Integer(13)));
        assert_eq!(latest.result(&latest.add(latest.initial(), &[Value::Null]).unwrap()), Ok(Value::Null));
    }

    #[test]
    fn several_values_stay_in_their_order() {
        let two = Value::Integer(2);
        for (name, constants, expected) in [
            ("EARLIEST_BY_OFFSET", vec![two.clone()], [Value::Integer(12), Value::Integer(13)]),
            ("EARLIEST_BY_OFFSET", vec![two.clone(), Value::Boolean(false)], [Value::Null, Value::Integer(12)]),
            ("LATEST_BY_OFFSET", vec![two.clone(), Value::Boolean(false)], [Value::Null, Value::Integer(13)]),
        ] {
            let by_offset = make(name, &constants);
            assert_eq!(results(&*by_offset, &ROWS)[3], array(expected), "{name} {constants:?}");
            assert_eq!(by_offset.result(&by_offset.initial()), Ok(array([])));
        }
        assert!(accumulator(AGGREGATES, "LATEST_BY_OFFSET", &[SqlType::Integer], &[Value::Integer(0)], &[]).is_err());
    }

    #[test]
    fn joined_sessions_keep_the_order_of_the_rows() {
        for (name, expected) in [("EARLIEST_BY_OFFSET", 12), ("LATEST_BY_OFFSET", 13)] {
            let by_offset = make(name, &[]);
            let (earlier, later) = (state(&*by_offset, &ROWS[..2]), state(&*by_offset, &ROWS[2..]));
            let merged = by_offset.merge(later.clone(), earlier.clone()).unwrap();
            assert_eq!(by_offset.result(&merged), Ok(Value::Integer(expected)));
            assert_eq!(by_offset.merge(by_offset.initial(), later.clone()), Ok(later));
        }
    }
}
