//! The types of standard SQL keep all digits in every format, and no number is narrowed.

use super::evolution::read;
use super::*;
use crate::expression::standard_text;

const MICROS: i64 = 1_758_031_711_275_123;

fn numeric(text: &str) -> Value {
    Value::Decimal(text.parse().unwrap())
}

#[test]
fn the_types_of_standard_sql_are_read_as_they_were_written() {
    let list = [("N", SqlType::Numeric), ("T", SqlType::TimestampMicros), ("Z", SqlType::TimestampTz)];
    let rows = [
        [numeric("-123456789012345678901234567890.1200"), Value::Micros(MICROS), Value::Micros(-1)],
        [numeric("0.00000000000000000000"), Value::Micros(0), Value::Micros(MICROS - 123)],
        [Value::Null, Value::Null, Value::Null],
    ];
    let texts = |row: &[Value]| Vec::from_iter(row.iter().zip(&list).map(|(one, (_, of))| standard_text(one, of)));
    for row in &rows {
        for format in WITH_REGISTRY.into_iter().chain([FormatName::Json, FormatName::Delimited]) {
            assert_eq!(texts(&again(&value_layout(format.into(), &list, None), row)), texts(row), "{format}");
        }
    }
    for (column, value) in list.iter().zip(&rows[0]) {
        let layout = Layout::of_key(FormatName::Kafka.into(), columns(std::slice::from_ref(column)));
        assert_eq!(again(&layout, std::slice::from_ref(value)), std::slice::from_ref(value));
    }
}

#[test]
fn a_json_timestamp_is_text_or_milliseconds() {
    let read = |json: &str| typed_value(&SqlType::TimestampTz, json);
    assert_eq!(read("1758031711275"), Ok(Value::Micros(MICROS - 123)));
    assert_eq!(read("1758031711275.123"), Ok(Value::Micros(MICROS)));
    assert_eq!(read(r#""2025-09-16T16:08:31.275122900+02:00""#), Ok(Value::Micros(MICROS)));
    assert!(read("1758031711275123").unwrap_err().contains("looks like microseconds"));
    assert!(JsonColumns::is_null(b"null\n") && !JsonColumns::is_null(b"\"null\""));
}

#[test]
fn logical_types_and_unsigned_integers_keep_their_values() {
    let avro = |kind: &str, json: &str, sql_type| {
        read(SchemaType::Avro, &[&format!(r#"{{"name":"a","type":{kind}}}"#)], &format!(r#"{{"a":{json}}}"#), sql_type)
    };
    let long = |attribute: &str, name: &str| format!(r#"{{"type":"long","{attribute}":"{name}"}}"#);
    for (kind, number) in [
        (long("logicalType", "timestamp-micros"), MICROS),
        (long("logicalType", "local-timestamp-nanos"), MICROS * 1_000 - 400),
        (long("connect.name", "io.debezium.time.MicroTimestamp"), MICROS),
    ] {
        assert_eq!(avro(&kind, &number.to_string(), SqlType::TimestampMicros), Some(Value::Micros(MICROS)), "{kind}");
    }
    assert_eq!(avro(&long("logicalType", "time-micros"), "7001", SqlType::Time), None);
    let protobuf = |sql_type| {
        read(
            SchemaType::Protobuf,
            &["google.protobuf.Timestamp a = 1;"],
            r#"{"a":"2025-09-16T14:08:31.275123Z"}"#,
            sql_type,
        )
    };
    assert_eq!(protobuf(SqlType::TimestampTz), Some(Value::Micros(MICROS)));
    assert_eq!(protobuf(SqlType::Timestamp), Some(Value::Timestamp(MICROS / 1_000)));
    let largest =
        |sql_type| read(SchemaType::Protobuf, &["uint64 a = 1;"], r#"{"a":"18446744073709551615"}"#, sql_type);
    assert_eq!(largest(SqlType::Bigint), None);
    assert_eq!(largest(SqlType::Numeric), Some(numeric("18446744073709551615")));
}

#[test]
fn a_declared_column_has_the_default_of_its_avro_field() {
    let versions =
        [r#"{"name":"b","type":"int"}"#, r#"{"name":"b","type":"int"},{"name":"a","type":"int","default":7}"#];
    assert_eq!(read(SchemaType::Avro, &versions, r#"{"b":1}"#, SqlType::Integer), Some(Value::Integer(7)));
    let nested =
        versions.map(|fields| format!(r#"{{"name":"a","type":{{"type":"record","name":"N","fields":[{fields}]}}}}"#));
    let sql_type = SqlType::structure([("A", SqlType::Integer), ("B", SqlType::Integer)]);
    let found = read(SchemaType::Avro, &nested.each_ref().map(String::as_str), r#"{"a":{"b":1}}"#, sql_type);
    assert_eq!(found, Some(Value::Struct([Value::Integer(7), Value::Integer(1)].into())));
}

/// The type of a field, and the text of each of its values.
fn inferred(mut object: InferredObject, sampled: &[&str], values: &[&str]) -> String {
    let record = |json: &&str| format!(r#"{{"a":{json}}}"#);
    sampled.iter().for_each(|json| assert!(object.observe(&record(json))));
    let fields = object.fields();
    object.restrict(&fields, false);
    let (mut columns, sql_type) = (JsonColumns::inferred(object), &fields[0].sql_type);
    let texts = values.iter().map(record).map(|record| {
        let (text, mut row) = (columns.open(record.as_bytes()).unwrap(), [Value::Null]);
        columns.read(text, &[0], &mut row).map_or_else(|_| "error".to_owned(), |()| standard_text(&row[0], sql_type))
    });
    format!("{sql_type:?}: {}", Vec::from_iter(texts).join(", "))
}

#[test]
fn inferred_types_hold_every_value() {
    for (values, expected) in [
        (&["9007199254740993", "1e3"][..], "Numeric: 9007199254740993, 1000"),
        (&["18446744073709551615"], "Numeric: 18446744073709551615"),
        (&["9", r#""20""#], "Numeric: 9, 20"),
        (&[r#""NaN""#, "9.5"], "Double: NaN, 9.5"),
        (&[r#""20""#, r#""007""#], "String: 20, 007"),
        (&["9", r#""n/a""#], "String: error, n/a"),
        (&[r#""2025-01-01 10:00:00.000001""#], "TimestampMicros: 2025-01-01 10:00:00.000001"),
        (&[r#""2025-01-01T10:00:00.000001+01:00""#], "TimestampTz: 2025-01-01 09:00:00.000001+00"),
    ] {
        assert_eq!(inferred(InferredObject::default(), values, values), expected);
    }
    assert_eq!(inferred(InferredObject::default(), &["10.5"], &["1.25", "3"]), "Numeric: 1.25, 3");
}

#[test]
fn the_inferred_types_of_plan_version_1_stay() {
    let stored = |kind: &str| serde_json::from_str(&format!(r#"[["a",{kind}]]"#)).unwrap();
    let number = r#"{"Number":{"whole":2,"scale":1,"significant":3,"has_exponent":false,"exceeds_bigint":true}}"#;
    assert_eq!(inferred(stored(number), &[], &["3", "1.25"]), "Decimal { precision: 38, scale: 1 }: 3.0, error");
    let time = r#"{"Text":{"has_dates":true,"has_timestamps":true,"is_truncated":true,"has_others":false}}"#;
    let values = [r#""2025-01-01T10:00:00.0019Z""#];
    assert_eq!(inferred(stored(time), &[], &values), "Timestamp: 2025-01-01 10:00:00.001");
    assert_eq!(inferred(stored(r#""Mixed""#), &[], &["9"]), "String: 9");
}
