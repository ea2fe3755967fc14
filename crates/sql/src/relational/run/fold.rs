//! [`Fold`]: computes an aggregate that cannot retract a value from all values of its group, in their order.

use std::collections::BTreeMap;

use ottla_env::diagnostic::Severity;

use super::Result;
use super::accumulator::Aggregator;
use super::encoding::canonicalize;
use crate::catalog::StatementError;
use crate::functions::{self, AggregateCall, Argument, Registry};
use crate::relational::plan::Function;
use crate::types::SqlType;
use crate::value::Value;

/// The largest array or text that an aggregate makes.
const MAX_BYTES: usize = 32 << 20;

/// The accumulator of one of ksqlDB's aggregates. `types` ends with those of the constants.
pub(in crate::relational) fn registered_aggregate(
    name: &str,
    types: &[SqlType],
    constants: &[Value],
    functions: &Registry,
    properties: &BTreeMap<String, String>,
) -> Result<Box<dyn functions::Accumulator>, StatementError> {
    let overload = functions.aggregate(name, &Vec::from_iter(types.iter().cloned().map(Argument::Typed)))?.overload;
    let types = &types[..types.len().saturating_sub(constants.len())];
    Ok((overload.make)(&AggregateCall { types, constants, properties })?)
}

pub(super) struct Fold<'a> {
    call: &'a Aggregator,
    /// The number of all rows, and of those so far.
    count: i64,
    seen: i64,
    /// The result so far, or the state of a registered function.
    value: Value,
    /// For an interpolation, the value before the position. For `MODE`, the last one.
    previous: Value,
    /// For `MODE`, how often `value` and `previous` have occurred.
    frequencies: (i64, i64),
    elements: Vec<Value>,
    text: String,
    bytes: usize,
    error: Option<String>,
}

impl Aggregator {
    /// Begins to compute the result for a number of rows.
    pub(super) fn fold(&self, count: i64) -> Fold<'_> {
        let value = self.registered.as_ref().map_or(Value::Null, |registered| registered.initial());
        let (frequencies, elements, text, bytes, error) = Default::default();
        Fold { call: self, count, seen: 0, value, previous: Value::Null, frequencies, elements, text, bytes, error }
    }

    /// Passes the arguments of a row to a registered function.
    pub(super) fn add_registered(&self, state: &mut Value, arguments: &[Value]) -> Result<(), String> {
        let Some(registered) = &self.registered else { return Ok(()) };
        // Such a warning says that the result would be incomplete.
        if let Some(warning) = registered.add_warning(state, arguments).filter(|one| one.severity != Severity::Advice) {
            return Err(warning.to_string());
        }
        *state = registered.add(std::mem::replace(state, Value::Null), arguments).map_err(|error| error.0)?;
        Ok(())
    }

    pub(super) fn registered_result(&self, state: &Value) -> Result<Value, String> {
        let mut result =
            self.registered.as_ref().map_or(Ok(Value::Null), |own| own.result(state)).map_err(|error| error.0)?;
        canonicalize(&mut result);
        Ok(result)
    }
}

impl Fold<'_> {
    /// Adds the next [entry](Aggregator::put_entry).
    pub(super) fn add_entry(&mut self, entry: &[u8], copies: i64) -> Result<()> {
        let arguments = self.call.arguments_of(entry)?.row(self.call.arguments.len())?;
        self.add(&arguments, if self.call.is_distinct { copies.min(1) } else { copies });
        Ok(())
    }

    /// Adds the arguments of the next row.
    pub(super) fn add(&mut self, arguments: &[Value], copies: i64) {
        if copies > 0 && self.error.is_none() {
            self.error = self.try_add(arguments, copies).err();
            self.seen += copies;
        }
    }

    fn try_add(&mut self, arguments: &[Value], copies: i64) -> Result<(), String> {
        let (call, value) = (self.call, &arguments[0]);
        let fraction = if let [Value::Double(fraction)] = call.constants[..] { fraction } else { f64::NAN };
        let is_here = |position: f64| (self.seen as f64..(self.seen + copies) as f64).contains(&position);
        match &call.function {
            Function::BitAnd => self.combine_bits(value, |left, right| left & right),
            Function::BitOr => self.combine_bits(value, |left, right| left | right),
            // The second of two copies cancels the first.
            Function::BitXor => (0..2 - copies % 2).for_each(|_| self.combine_bits(value, |left, right| left ^ right)),
            Function::PercentileDisc if is_here((fraction * self.count as f64).ceil().clamp(1.0, f64::MAX) - 1.0) => {
                self.value = value.clone();
            }
            Function::PercentileCont => {
                let position = fraction * (self.count - 1) as f64;
                if is_here(position.floor()) {
                    self.previous = value.clone();
                }
                if is_here(position.ceil()) {
                    self.value = interpolated(&self.previous, value, position.fract());
                }
            }
            Function::Mode => {
                self.frequencies.1 = copies + if *value == self.previous { self.frequencies.1 } else { 0 };
                self.previous = value.clone();
                if self.frequencies.1 > self.frequencies.0 {
                    (self.value, self.frequencies.0) = (value.clone(), self.frequencies.1);
                }
            }
            Function::ArrayAgg | Function::StringAgg | Function::Registered(_) => {
                return (0..copies).try_for_each(|copy| self.append(arguments, self.seen + copy == 0));
            }
            _ => {}
        }
        Ok(())
    }

    fn append(&mut self, arguments: &[Value], is_first: bool) -> Result<(), String> {
        match (&self.call.function, arguments) {
            (Function::StringAgg, [Value::String(text), separator]) => {
                if let (Value::String(separator), false) = (separator, is_first) {
                    self.text += separator;
                }
                self.text += text;
                self.bytes = self.text.len();
            }
            (Function::ArrayAgg, [value]) => {
                self.bytes += value.weight();
                self.elements.push(value.clone());
            }
            _ => self.call.add_registered(&mut self.value, arguments)?,
        }
        if self.bytes > MAX_BYTES {
            Err(format!("The result of an aggregate exceeds {MAX_BYTES} bytes"))
        } else {
            Ok(())
        }
    }

    fn combine_bits(&mut self, value: &Value, combine: fn(i64, i64) -> i64) {
        self.value = match (&self.value, value) {
            (Value::Integer(left), Value::Integer(right)) => {
                Value::Integer(combine((*left).into(), (*right).into()) as i32)
            }
            (Value::Bigint(left), Value::Bigint(right)) => Value::Bigint(combine(*left, *right)),
            _ => value.clone(),
        };
    }

    pub(super) fn finish(self) -> Result<Value, String> {
        match &self.call.function {
            _ if let Some(error) = self.error => Err(error),
            Function::Registered(_) => self.call.registered_result(&self.value),
            Function::ArrayAgg if self.seen > 0 => Ok(Value::Array(self.elements.into())),
            Function::StringAgg if self.seen > 0 => Ok(Value::string(self.text)),
            _ => Ok(self.value),
        }
    }
}

fn interpolated(low: &Value, high: &Value, fraction: f64) -> Value {
    let mut value = match (low, high) {
        (Value::Double(low), Value::Double(high)) if fraction > 0.0 => Value::Double(low + fraction * (high - low)),
        (Value::Micros(low), Value::Micros(high)) => {
            Value::Micros(low.saturating_add((fraction * high.saturating_sub(*low) as f64).round() as i64))
        }
        _ => low.clone(),
    };
    canonicalize(&mut value);
    value
}
