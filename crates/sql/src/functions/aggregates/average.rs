//! `AVG` of decimals, from an exact sum.

use bigdecimal::BigDecimal;
use ottla_env::diagnostic::Diagnostic;

use super::{unfit, zero_for_nulls};
use crate::expression::decimal;
use crate::functions::{Accumulator, AggregateCall, FunctionError, Undo};
use crate::types::SqlType;
use crate::value::Value;

/// The minimum scale of an average.
const MIN_SCALE: u32 = 12;
/// The digits of the largest row count.
const COUNT_DIGITS: u32 = 19;

/// The average of a `DECIMAL(precision, scale)`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecimalAverage {
    pub(crate) precision: u32,
    pub(crate) scale: u32,
}

pub(super) fn make(call: &AggregateCall<'_>) -> Result<Box<dyn Accumulator>, FunctionError> {
    let &[SqlType::Decimal { precision, scale }] = Vec::from_iter(call.types.iter().map(SqlType::in_ksqldb)).as_slice()
    else {
        return Err(FunctionError::new("AVG requires one argument"));
    };
    Ok(Box::new(DecimalAverage { precision, scale }))
}

impl DecimalAverage {
    /// A type that the sum cannot overflow.
    pub(crate) fn sum_type(self) -> SqlType {
        SqlType::Decimal { precision: self.precision.saturating_add(COUNT_DIGITS), scale: self.scale }
    }

    fn write(self, sum: &BigDecimal, count: i64) -> Value {
        Value::Struct([Value::Decimal(sum.with_scale(self.scale.into())), Value::Bigint(count)].into())
    }
}

fn read(state: &Value) -> Result<(&BigDecimal, i64), FunctionError> {
    let Value::Struct(fields) = state else { return Err(unfit(state)) };
    let [Value::Decimal(sum), Value::Bigint(count)] = &**fields else { return Err(unfit(state)) };
    Ok((sum, *count))
}

impl Accumulator for DecimalAverage {
    fn state_type(&self) -> SqlType {
        SqlType::structure([("SUM", self.sum_type()), ("COUNT", SqlType::Bigint)])
    }

    fn result_type(&self) -> SqlType {
        let scale = self.scale.max(MIN_SCALE);
        SqlType::Decimal { precision: self.precision.saturating_add(scale - self.scale), scale }
    }

    fn initial(&self) -> Value {
        self.write(&BigDecimal::from(0), 0)
    }

    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        let [Value::Decimal(value)] = arguments else { return Ok(state) };
        read(&state).map(|(sum, count)| self.write(&(sum + value), count + 1))
    }

    fn add_warning(&self, state: &Value, arguments: &[Value]) -> Option<Diagnostic> {
        (matches!(arguments, [Value::Null]) && read(state).ok()?.1 == 0).then(|| zero_for_nulls("AVG"))
    }

    fn undo(&self) -> Option<&dyn Undo> {
        Some(self)
    }

    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError> {
        let (left, right) = (read(&left)?, read(&right)?);
        Ok(self.write(&(left.0 + right.0), left.1 + right.1))
    }

    fn result(&self, state: &Value) -> Result<Value, FunctionError> {
        let (sum, count) = read(state)?;
        decimal::divide(sum, &BigDecimal::from(count.max(1)), self.scale.max(MIN_SCALE)).map(Value::Decimal)
    }
}

impl Undo for DecimalAverage {
    fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        let [Value::Decimal(value)] = arguments else { return Ok(state) };
        read(&state).map(|(sum, count)| self.write(&(sum - value), count - 1))
    }
}
