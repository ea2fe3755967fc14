//! Calls functions in tests, as a planner does once it has found the overload.

use super::{Call, Function, FunctionError};
use crate::types::SqlType;
use crate::value::Value;

/// The type of a value, for functions that look at it. Fields of a struct are `A`, `B` and so on.
pub(super) fn type_of(value: &Value) -> SqlType {
    match value {
        Value::Boolean(_) => SqlType::Boolean,
        Value::Integer(_) => SqlType::Integer,
        Value::Bigint(_) => SqlType::Bigint,
        Value::Double(_) => SqlType::Double,
        Value::Decimal(_) => SqlType::Decimal { precision: 10, scale: 2 },
        Value::Null | Value::String(_) => SqlType::String,
        Value::Bytes(_) => SqlType::Bytes,
        Value::Time(_) => SqlType::Time,
        Value::Date(_) => SqlType::Date,
        Value::Timestamp(_) => SqlType::Timestamp,
        Value::Micros(_) => SqlType::TimestampMicros,
        Value::Array(values) => SqlType::array(values.first().map_or(SqlType::String, type_of)),
        Value::Map(entries) => {
            let (key, value) =
                entries.first().map_or((SqlType::String, SqlType::String), |(k, v)| (type_of(k), type_of(v)));
            SqlType::map(key, value)
        }
        Value::Struct(values) => {
            SqlType::structure(('A'..='Z').zip(values.iter()).map(|(name, value)| (name, type_of(value))))
        }
    }
}

/// Calls a function of a list. The overload is the first that has as many parameters.
pub(super) fn call(functions: &[Function], name: &str, arguments: &[Value]) -> Result<Value, FunctionError> {
    let function = functions.iter().find(|function| function.name == name).unwrap();
    let parameters =
        |signature: &str| signature.split("->").next().unwrap().split(", ").filter(|p| !p.trim().is_empty()).count();
    let fits = |signature: &str| parameters(signature) == arguments.len() || signature.contains("...");
    let overload = function.overloads.iter().find(|overload| fits(overload.signature)).unwrap();
    if !overload.takes_null && arguments.iter().any(Value::is_null) {
        return Ok(Value::Null);
    }
    let types: Vec<SqlType> = arguments.iter().map(type_of).collect();
    (overload.body)(&Call { arguments, types: &types, lambdas: &[], returns: &SqlType::String })
}
