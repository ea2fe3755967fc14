use super::*;
use crate::formats::{Format, FormatName, Wrapping};
use crate::types::Field;

fn layout(wrapping: Wrapping, columns: &[(&str, SqlType)]) -> Layout {
    let columns =
        columns.iter().map(|(name, sql_type)| Field { name: (*name).to_owned(), sql_type: sql_type.clone() }).collect();
    Layout { part: Part::Value, format: Format::from(FormatName::Json), wrapping, columns }
}

/// What a text becomes after it was read and written.
fn again(columns: &[(&str, SqlType)], json: &str) -> Result<String, String> {
    let json_format = Json::new(&layout(Wrapping::Default, columns)).unwrap();
    let row = json_format.deserialize("t", json.as_bytes()).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(json_format.serialize(&row).unwrap().unwrap()).unwrap())
}

fn one(sql_type: SqlType, json: &str) -> Result<String, String> {
    let json_format = Json::new(&layout(Wrapping::Unwrapped, &[("F", sql_type)])).unwrap();
    let row = json_format.deserialize("t", json.as_bytes()).map_err(|error| error.to_string())?;
    Ok(json_format.serialize(&row).unwrap().map_or("-".to_owned(), |bytes| String::from_utf8(bytes).unwrap()))
}

const DECIMAL: SqlType = SqlType::Decimal { precision: 30, scale: 10 };

#[test]
fn numbers_strings_and_booleans_are_coerced_as_in_ksqldb() {
    let cases = [
        (SqlType::Integer, "\"-12\"", "-12"),
        (SqlType::Integer, "1e2", "100"),
        (SqlType::Integer, "7.0", "7"),
        (SqlType::Bigint, "-9223372036854775808", "-9223372036854775808"),
        (SqlType::Double, "\"1.5\"", "1.5"),
        (SqlType::Double, "10000000", "1.0E7"),
        (SqlType::Double, "\"NaN\"", "\"NaN\""),
        (SqlType::String, "1.10", "\"1.10\""),
        (SqlType::String, "true", "\"true\""),
        (SqlType::String, "{ \"a\" : [1, null] }", r#""{\"a\":[1,null]}""#),
        (SqlType::String, "[1, \"x\", null]", "\"[1, x, null]\""),
        (SqlType::String, "\"\\u00e9\\n\"", "\"é\\n\""),
        (DECIMAL, "12345678901234567890.0123456789", "12345678901234567890.0123456789"),
        (DECIMAL, "\"1.5\"", "1.5000000000"),
        (DECIMAL, "1e-9", "1.0E-9"),
        (DECIMAL, "0", "0E-10"),
        (SqlType::Bytes, "\"eWVz\"", "\"eWVz\""),
        (SqlType::Time, "\"1000\"", "1000"),
        (SqlType::Date, "-7", "-7"),
        (SqlType::Timestamp, "1700000000123", "1700000000123"),
        (SqlType::Timestamp, "null", "-"),
    ];
    for (sql_type, json, written) in cases {
        assert_eq!(one(sql_type, json).as_deref(), Ok(written), "{json}");
    }
    for json in ["2.7", "18446744073709551615", "1e999999999", "1e-999999999"] {
        assert!(one(SqlType::Bigint, json).is_err(), "{json}");
    }
    assert!(again(&[("A", SqlType::Integer)], r#"{"A":3000000000}"#).unwrap_err().contains("does not fit INTEGER"));
}

#[test]
fn a_text_that_only_begins_with_a_value_is_an_error() {
    for text in ["2026-12-22 14:10:33 INFO", "2026 12", "12,5", "12.5.1", "null x", "1\u{0}2"] {
        assert!(one(SqlType::Integer, text).unwrap_err().contains("Invalid JSON"), "{text}");
    }
    let columns = [("A", SqlType::Integer)];
    for rest in [r#"{"a":2}"#, "\n{\"a\":2}", "}", ",", " x"] {
        assert!(again(&columns, &format!("{{\"a\":1}}{rest}")).is_err(), "{rest}");
    }
    for rest in ["", " \t\r\n", "\u{0}"] {
        assert_eq!(again(&columns, &format!("{{\"a\":1}}{rest}")).as_deref(), Ok(r#"{"A":1}"#), "{rest:?}");
    }
}

#[test]
fn errors_say_what_is_wrong_and_where() {
    let item = SqlType::structure([("PRICE", SqlType::Integer)]);
    let columns =
        [("ITEMS", SqlType::array(item)), ("B", SqlType::Boolean), ("M", SqlType::map(SqlType::String, DECIMAL))];
    let fault = |json| again(&columns, json).unwrap_err();
    assert_eq!(
        fault(r#"{"items":[{"price":1},{"price":true}]}"#),
        "Cannot decode a record value of topic t: A JSON boolean cannot be read as INTEGER, path: $.ITEMS[1].PRICE"
    );
    assert!(fault(r#"{"b":"true"}"#).ends_with("A JSON string cannot be read as BOOLEAN, path: $.B"));
    assert!(fault(r#"{"items":[{"price":"x"}]}"#).contains("The JSON string cannot be read as INTEGER"));
    assert!(fault(r#"{"m":{"k":1e40}}"#).ends_with("path: $.M.k.value"));
    assert!(fault(r#"{"m":[]}"#).contains("A JSON array cannot be read as MAP<STRING, DECIMAL(30, 10)>"));
    assert!(fault("[]").ends_with("path: $"));
    for json in ["", "{", r#"{"b":tru}"#, "null", "\u{0}"] {
        assert!(again(&columns, json).is_err(), "{json}");
    }
}

#[test]
fn members_are_found_in_any_case_unless_the_column_has_lower_case_letters() {
    let columns = [("FOO", SqlType::Integer), ("bar", SqlType::Integer), ("ÄÖ", SqlType::Integer)];
    assert_eq!(again(&columns, r#"{"bar":2,"foo":1,"äö":3,"x":{}}"#).unwrap(), r#"{"FOO":1,"bar":2,"ÄÖ":3}"#);
    assert_eq!(again(&columns, r#"{"FOO":1,"foo":2,"BAR":3}"#).unwrap(), r#"{"FOO":1,"bar":null,"ÄÖ":null}"#);
    let twins = [("foo", SqlType::Integer), ("FOO", SqlType::String)];
    assert_eq!(again(&twins, r#"{"foo":1}"#).unwrap(), r#"{"foo":1,"FOO":"1"}"#);
    assert_eq!(again(&twins, r#"{"FOO":2,"foo":1}"#).unwrap(), r#"{"foo":1,"FOO":"2"}"#);
}

/// A line break after the brace makes an object one that `plain` leaves to `read`.
#[test]
fn plain_objects_are_read_as_all_others() {
    let columns = [
        ("ID", SqlType::Integer),
        ("N", SqlType::Bigint),
        ("AT", SqlType::Timestamp),
        ("X", SqlType::Double),
        ("OK", SqlType::Boolean),
        ("S", SqlType::String),
        ("IN", SqlType::structure([("A", SqlType::Bigint)])),
    ];
    let text = r#"{"id":-7,"N": 12, "AT":1700000000123,"x":-1.5e-3,"ok":true,"S":"é b","IN":{"A":null}}"#;
    let Kind::Struct(fields) = Shape::new(&SqlType::structure(columns.clone())).unwrap().kind else { panic!() };
    assert!(plain::row(&fields, text).is_some());
    let written = r#"{"ID":-7,"N":12,"AT":1700000000123,"X":-0.0015,"OK":true,"S":"é b","IN":{"A":null}}"#;
    assert_eq!(again(&columns, text).unwrap(), written);
    for (part, other) in [
        ("-7", "07"),
        ("-7", "-"),
        ("-7", "4294967297"),
        ("-7", "1.9"),
        ("-7", "nul"),
        ("-7", "null"),
        ("12", "9223372036854775807"),
        ("12", "18446744073709551617"),
        ("12", "1e2"),
        ("12", "\"12\""),
        ("12", "12 "),
        ("12", "-0"),
        ("-1.5e-3", "1."),
        ("-1.5e-3", ".5"),
        ("-1.5e-3", "1e"),
        ("-1.5e-3", "-0"),
        ("-1.5e-3", "1E+400"),
        ("-1.5e-3", "123456789012345678901"),
        ("true", "tru"),
        ("true", "false"),
        ("é b", "\\u00e9"),
        ("é b", "\t"),
        ("é b", ""),
        ("\"id\"", "\"ID\""),
        ("\"id\"", "\"i\""),
        ("\"ok\"", "\"S\""),
        ("null", "5"),
        ("\"A\":null", ""),
        ("}}", "},\"id\":8}"),
        ("}}", "}"),
        ("}}", "}}}"),
    ] {
        assert!(text.contains(part), "{part}");
        let changed = text.replacen(part, other, 1);
        let in_general = changed.replacen('{', "{\n", 1);
        assert!(plain::row(&fields, &in_general).is_none());
        assert_eq!(again(&columns, &changed).ok(), again(&columns, &in_general).ok(), "{changed}");
    }
}

#[test]
fn rows_without_columns_are_empty_objects() {
    assert_eq!(again(&[], r#"{"a":1}"#).unwrap(), "{}");
}

#[test]
fn maps_need_strings_as_keys() {
    let error = Json::new(&layout(Wrapping::Default, &[("M", SqlType::map(SqlType::Integer, SqlType::Double))]));
    assert_eq!(error.unwrap_err().to_string(), "A MAP in JSON requires keys of type STRING");
}
