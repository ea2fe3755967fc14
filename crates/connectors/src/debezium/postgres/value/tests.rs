use super::super::kind::Words;
use super::*;

/// The forms of a configuration without properties.
fn forms() -> Forms {
    Forms::of(&[])
}

fn string(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn bytes(bytes: &[u8]) -> Value {
    Value::Bytes(bytes.to_vec().into())
}

#[test]
fn texts_become_values_of_their_kind() {
    let cases = [
        (Kind::Boolean, "t", Value::Boolean(true)),
        (Kind::Boolean, "0", Value::Boolean(false)),
        (Kind::Int16, "-7", Value::Int16(-7)),
        (Kind::Float64, "NaN", Value::Null),
        (Kind::Numeric(5, 2), "1.50", bytes(&[0, 150])),
        (Kind::Money(2), "-$1,234.50", bytes(&[0xfe, 0x1d, 0xc6])),
        // 1,235 yen.
        (Kind::Money(0), "-$12.35", bytes(&[0xfe, 0x1d, 0x94])),
        (Kind::Money(2), "$0.05", bytes(&[5])),
        (Kind::Bytes, "\\x00ff", bytes(&[0, 255])),
        (Kind::Bits(12), "000100000010", bytes(&[2, 1])),
        (Kind::Date, "1970-01-11", Value::Int32(10)),
        (Kind::Time(6), "00:00:01", Value::Int64(1_000_000)),
        (Kind::Moment(3), "1970-01-01 00:00:01.5", Value::Int64(1_500)),
        (Kind::ZonedTime, "01:30:00+02", string("23:30:00Z")),
        (Kind::ZonedMoment(6), "2020-01-01 02:00:00.5+02", string("2020-01-01T00:00:00.500000Z")),
        (Kind::ZonedMoment(0), "2020-01-01 02:00:00+02", string("2020-01-01T00:00:00Z")),
        (Kind::ZonedMoment(6), "-infinity", string("-infinity")),
        (Kind::Moment(6), "-infinity", Value::Int64(i64::MIN)),
        (Kind::Moment(3), "infinity", Value::Int64(9_223_372_036_825_200_000)),
        (Kind::Interval, "1 day", Value::Int64(86_400_000_000)),
        (Kind::Hstore, r#""b"=>"2", "a"=>NULL"#, string(r#"{"a":null,"b":"2"}"#)),
        (Kind::Vector { is_half: false }, "[1,2.5]", Value::Array(vec![Value::Float64(1.0), Value::Float64(2.5)])),
        (Kind::Array(Box::new(Kind::Int32)), "{1,NULL}", Value::Array(vec![Value::Int32(1), Value::Null])),
    ];
    for (kind, text, expected) in cases {
        match (kind.value(text, &forms()), expected) {
            (Some(Value::Float64(number)), Value::Null) => assert!(number.is_nan()),
            (value, expected) => assert_eq!(value, Some(expected), "{kind:?} {text}"),
        }
    }
}

#[test]
fn texts_of_another_type_have_no_value() {
    let kinds = [
        Kind::Int32,
        Kind::Numeric(5, 2),
        Kind::AnyNumeric,
        Kind::Bytes,
        Kind::Bits(3),
        Kind::Moment(6),
        Kind::Interval,
        Kind::Point,
        Kind::Hstore,
        Kind::Array(Box::new(Kind::Int32)),
    ];
    assert!(kinds.iter().all(|kind| kind.value("wrong", &forms()).is_none()));
}

#[test]
fn every_kind_has_a_value_for_what_the_log_lacks() {
    for kind in [
        Kind::Int64,
        Kind::Numeric(5, 2),
        Kind::AnyNumeric,
        Kind::Interval,
        Kind::Time(0),
        Kind::Circle,
        Kind::Money(2),
    ] {
        assert_ne!(kind.empty(&forms()), Value::Null, "{kind:?}");
    }
    assert_eq!(Kind::Bits(9).empty(&forms()), bytes(&[]));
    let placeholder = string("__debezium_unavailable_value");
    assert_eq!(Kind::Text(Words::Json).unchanged(&forms()), Some(placeholder.clone()));
    let uuids = Kind::Array(Box::new(Kind::Text(Words::Uuid)));
    // Java's UUID.nameUUIDFromBytes of the placeholder.
    assert_eq!(uuids.unchanged(&forms()), Some(Value::Array(vec![string("b68a35a7-17ad-35b3-af2a-ae46edb4545a")])));
    assert_eq!(Kind::Numeric(5, 2).unchanged(&forms()), None);
    let map = Forms::of(&[("hstore.handling.mode", "map"), ("binary.handling.mode", "hex")]);
    assert_eq!(Kind::Hstore.unchanged(&map), Some(Value::Map(vec![(placeholder.clone(), placeholder.clone())])));
    assert_eq!(Kind::Bytes.unchanged(&map), Some(placeholder));
}

#[test]
fn null_in_an_enum_array_is_a_conversion_failure() {
    let moods = Kind::Array(Box::new(Kind::Enum(vec!["low".to_owned()])));
    assert_eq!(moods.value("{low}", &forms()), Some(Value::Array(vec![Value::String("low".to_owned())])));
    assert_eq!(moods.value("{low,NULL}", &forms()), None);
}
