//! Rows and types as JSON, the way ksqlDB's responses have them.

use serde_json::{Map, Value as Json, json};

use crate::catalog::Column;
use crate::json::{self, Order, Text};
use crate::types::SqlType;
use crate::value::Value;

/// Writes a row as a JSON array.
pub(super) fn row(values: &[Value], columns: &[Column], text: &mut Text<'_>) {
    text.list(["[", "]"], values.iter().zip(columns), |(value, column), text| {
        json::write(value, &column.field.sql_type, Order::Declared, text);
    });
}

/// A type as `DESCRIBE` has it.
pub(super) fn schema(sql_type: &SqlType) -> Json {
    let sql_type = &sql_type.in_ksqldb();
    let fields = match sql_type {
        SqlType::Struct(fields) => {
            fields.iter().map(|field| json!({ "name": field.name, "schema": schema(&field.sql_type) })).collect()
        }
        _ => Json::Null,
    };
    let member = match sql_type {
        SqlType::Array(member) | SqlType::Map(_, member) => schema(member),
        _ => Json::Null,
    };
    let mut schema = Map::new();
    schema.insert("type".to_owned(), sql_type.base_name().into());
    schema.insert("fields".to_owned(), fields);
    schema.insert("memberSchema".to_owned(), member);
    if let SqlType::Decimal { precision, scale } = sql_type {
        schema.insert("parameters".to_owned(), json!({ "precision": precision, "scale": scale }));
    }
    Json::Object(schema)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Place;
    use crate::types::Field;

    #[test]
    fn a_row_is_written_as_ksqldb_does() {
        let columns = [
            SqlType::Decimal { precision: 20, scale: 2 },
            SqlType::Double,
            SqlType::Timestamp,
            SqlType::map(SqlType::String, SqlType::array(SqlType::Integer)),
            SqlType::structure([("a\"b", SqlType::Bytes)]),
            SqlType::map(SqlType::array(SqlType::String), SqlType::Boolean),
        ];
        let column = |sql_type| Column { field: Field { name: "C".to_owned(), sql_type }, place: Place::Value };
        let columns = columns.map(column);
        let values = [
            Value::Decimal("123456789012345678.90".parse().unwrap()),
            Value::Double(1e10),
            Value::Timestamp(1_000),
            Value::map([(Value::string("k"), Value::Array([Value::Integer(1), Value::Null].into()))]),
            Value::Struct([Value::Bytes(vec![1, 2].into())].into()),
            Value::map([(Value::Array([Value::string("k")].into()), Value::Boolean(true))]),
        ];
        let expected = r#"[123456789012345678.90,1.0E10,"1970-01-01T00:00:01.000",{"k":[1,null]},{"a\"b":"AQI="},{"[\"k\"]":true}]"#;
        let mut written = Vec::new();
        json::append(&mut written, Err, |text| row(&values, &columns, text)).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), expected);
        assert!(serde_json::from_str::<Json>(expected).is_ok());
    }
}
