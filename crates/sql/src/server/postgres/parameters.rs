//! [`Parameter`]: turns the value that a client binds into a constant of the query.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use bytes::Buf as _;
use uuid::Uuid;

use super::error::{LIMIT_EXCEEDED, PgError, Result};
use super::values::{EPOCH_DAYS, EPOCH_MICROS, NEGATIVE};
use crate::ast::Expression;
use crate::expression::{decimal, standard_text};
use crate::server::system::WireType;
use crate::time::{Span, checked_timestamp, exact_time, parse_local, postgres_timestamp};
use crate::types::SqlType;
use crate::value::Value;

/// The type `unknown`, which like 0 leaves the choice to the server.
const UNKNOWN: u32 = 705;
/// More groups of four digits than a `NUMERIC` has.
const MAX_NUMERIC_GROUPS: u16 = 2_000;
/// For all binary numbers of one message together. Eight bytes can stand for thousands of digits.
const MAX_DIGITS: u64 = 4 << 20;

/// Without a type, it is like a string literal.
#[derive(Debug, Clone, Default)]
pub(super) struct Parameter(Option<(WireType, SqlType)>);

/// The engine's type for a type of PostgreSQL.
fn element_type(name: &str) -> SqlType {
    match name {
        "bool" => SqlType::Boolean,
        "bytea" => SqlType::Bytes,
        "int2" | "int4" => SqlType::Integer,
        "int8" | "oid" => SqlType::Bigint,
        "float4" | "float8" => SqlType::Double,
        "numeric" => SqlType::Numeric,
        "date" => SqlType::Date,
        "time" => SqlType::Time,
        "timestamp" => SqlType::TimestampMicros,
        "timestamptz" => SqlType::TimestampTz,
        "interval" => Span::sql_type(),
        _ => SqlType::String,
    }
}

impl Parameter {
    pub(super) fn declared(oid: u32) -> Result<Self> {
        if oid == 0 || oid == UNKNOWN {
            return Ok(Self(None));
        }
        let wire = WireType::with_oid(oid)
            .ok_or_else(|| PgError::unsupported(&format!("A parameter of the type with OID {oid}")))?;
        let element = element_type(wire.base.name);
        Ok(Self(Some((wire, if wire.is_array { SqlType::array(element) } else { element }))))
    }

    /// Gives it a type, unless it has one.
    pub(super) fn infer(&mut self, sql_type: &SqlType) {
        self.0.get_or_insert_with(|| (WireType::of(sql_type), sql_type.clone()));
    }

    fn wire(&self) -> WireType {
        self.0.as_ref().map_or_else(|| WireType::of(&SqlType::String), |(wire, _)| *wire)
    }

    pub(super) fn oid(&self) -> u32 {
        self.wire().oid()
    }

    /// What stands for it while its statement is described.
    pub(super) fn placeholder(&self, index: usize) -> Expression {
        self.typed(Expression::Call { name: format!("${}", index + 1), arguments: Vec::new() })
    }

    fn typed(&self, value: Expression) -> Expression {
        match &self.0 {
            // Functions such as DATE_TRUNC need a literal.
            Some((_, SqlType::String)) if matches!(value, Expression::Literal(Value::String(_))) => value,
            Some((_, sql_type)) => Expression::Cast(Box::new(value), sql_type.clone()),
            None => value,
        }
    }

    /// `digits` counts those of the binary numbers in a message.
    pub(super) fn value(&self, bytes: Option<&[u8]>, is_binary: bool, digits: &mut u64) -> Result<Expression> {
        let Some(bytes) = bytes else { return Ok(self.typed(Expression::Literal(Value::Null))) };
        let (wire, element) = (self.wire(), element_type(self.wire().base.name));
        let text = if is_binary {
            let value = if wire.is_array { array } else { scalar }(bytes, wire.base.name, digits);
            if *digits > MAX_DIGITS {
                return Err(PgError::new(
                    LIMIT_EXCEEDED,
                    format!("Numeric parameters are limited to {MAX_DIGITS} digits"),
                ));
            }
            let invalid =
                || PgError::new("22P03", format!("A binary parameter is not a supported value of {}", wire.base.name));
            standard_text(&value.ok_or_else(invalid)?, &if wire.is_array { SqlType::array(element) } else { element })
        } else {
            let text = str::from_utf8(bytes).map_err(|_| PgError::new("22021", "A parameter is not valid UTF-8"))?;
            match wire.base.name {
                "uuid" if wire.is_array => {
                    let elements =
                        text.trim_matches(['{', '}']).split_terminator(',').map(|one| one.trim_matches(['"', ' ']));
                    let elements = elements.map(|one| if one == "NULL" { Ok(one.to_owned()) } else { uuid(one) });
                    format!("{{{}}}", elements.collect::<Result<Vec<_>>>()?.join(","))
                }
                "uuid" => uuid(text)?,
                // Drivers append their offset, which PostgreSQL ignores for these types.
                "timestamp" if let Some((local, _)) = parse_local(text) => postgres_timestamp(local),
                "time"
                    if !wire.is_array
                        && let Some((local, _)) = text.split_once(['+', '-']) =>
                {
                    local.to_owned()
                }
                _ => text.to_owned(),
            }
        };
        Ok(self.typed(Expression::Literal(Value::string(text))))
    }
}

/// A UUID is text in its usual form.
fn uuid(text: &str) -> Result<String> {
    let invalid = |_| PgError::new("22P02", "A parameter is not a valid UUID");
    Uuid::try_parse(text).map(|uuid| uuid.to_string()).map_err(invalid)
}

/// Reads an array with at most one dimension.
fn array(mut bytes: &[u8], element: &str, digits: &mut u64) -> Option<Value> {
    let [dimensions, _has_null, _oid] = [(); 3].map(|()| bytes.try_get_i32().ok());
    let [length, _first] = match dimensions? {
        0 => [Some(0); 2],
        1 => [(); 2].map(|()| bytes.try_get_i32().ok()),
        _ => return None,
    };
    let mut next = || match usize::try_from(bytes.try_get_i32().ok()?) {
        Ok(length) => scalar(bytes.split_off(..length)?, element, digits),
        Err(_) => Some(Value::Null),
    };
    let elements = (0..length?).map(|_| next()).collect::<Option<_>>()?;
    bytes.is_empty().then_some(Value::Array(elements))
}

fn scalar(mut bytes: &[u8], name: &str, digits: &mut u64) -> Option<Value> {
    let value = match name {
        "bool" => Value::Boolean(bytes.try_get_u8().ok()? != 0),
        "int2" => Value::Integer(bytes.try_get_i16().ok()?.into()),
        "int4" => Value::Integer(bytes.try_get_i32().ok()?),
        "int8" => Value::Bigint(bytes.try_get_i64().ok()?),
        "oid" => Value::Bigint(bytes.try_get_u32().ok()?.into()),
        "float4" => Value::Double(bytes.try_get_f32().ok()?.into()),
        "float8" => Value::Double(bytes.try_get_f64().ok()?),
        "numeric" => Value::Decimal(numeric(&mut bytes, digits)?),
        "time" => exact_time(bytes.try_get_i64().ok()?).ok()?,
        "date" => Value::Date(
            bytes.try_get_i32().ok()?.checked_add(EPOCH_DAYS).filter(|days| days.unsigned_abs() < 3_000_000)?,
        ),
        "timestamp" | "timestamptz" => checked_timestamp(bytes.try_get_i64().ok()?.checked_add(EPOCH_MICROS)).ok()?,
        "interval" => {
            let (micros, days, months) =
                (bytes.try_get_i64().ok()?, bytes.try_get_i32().ok()?, bytes.try_get_i32().ok()?);
            Span { months, days, micros }.to_value()
        }
        "uuid" => Value::string(Uuid::from_u128(bytes.try_get_u128().ok()?).to_string()),
        "bytea" => return Some(Value::Bytes(bytes.to_vec().into())),
        "jsonb" => return str::from_utf8(bytes.strip_prefix(&[1])?).ok().map(Value::string),
        _ => return str::from_utf8(bytes).ok().map(Value::string),
    };
    bytes.is_empty().then_some(value)
}

/// `None` for NaN and the infinities, which `NUMERIC` lacks.
fn numeric(bytes: &mut &[u8], all_digits: &mut u64) -> Option<BigDecimal> {
    let [count, weight, sign, scale] = [(); 4].map(|()| bytes.try_get_u16().ok());
    let (count, weight) = (count.filter(|count| *count <= MAX_NUMERIC_GROUPS)?, i64::from(weight?.cast_signed()));
    *all_digits += 4 * (u64::from(count) + weight.unsigned_abs()) + u64::from(scale?);
    if *all_digits > MAX_DIGITS {
        return None;
    }
    let digits = (0..count).try_fold(BigInt::ZERO, |digits, _| Some(digits * 10_000 + bytes.try_get_u16().ok()?))?;
    let digits = match sign? {
        0 => digits,
        NEGATIVE => -digits,
        _ => return None,
    };
    let number = decimal::numeric(BigDecimal::new(digits, 4 * (i64::from(count) - weight - 1))).ok()?;
    Some(number.with_scale(scale.filter(|scale| *scale <= 4 * MAX_NUMERIC_GROUPS)?.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digits_of_binary_numbers_are_limited() {
        let (parameter, zero) = (Parameter::declared(1700).unwrap(), [0, 0, 0, 0, 0, 0, 0x0f, 0xa0]);
        let mut digits = MAX_DIGITS - 4_000;
        assert!(parameter.value(Some(&zero), true, &mut digits).is_ok());
        assert_eq!(parameter.value(Some(&zero), true, &mut digits).unwrap_err().state, LIMIT_EXCEEDED);
    }
}
