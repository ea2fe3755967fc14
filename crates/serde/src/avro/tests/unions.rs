//! The selection of a union's branch.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{State, decode, encode};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Id {
    id: i32,
}

fn record(name: &str) -> String {
    format!(r#"{{"type": "record", "name": "{name}", "fields": [{{"name": "id", "type": "int"}}]}}"#)
}

#[track_caller]
fn check<T: Debug + PartialEq + Serialize + DeserializeOwned>(schema: &str, value: T, bytes: &[u8]) {
    assert_eq!(encode(schema, &value).unwrap(), bytes);
    for reader in [None, Some(schema)] {
        assert_eq!(decode::<T>(schema, reader, bytes).unwrap(), value);
    }
}

#[track_caller]
fn check_error(schema: &str, value: impl Serialize, expected: &str) {
    let error = encode(schema, &value).unwrap_err();
    assert!(error.to_string().contains(expected), "{error}");
}

#[test]
fn a_map_that_also_fits_a_record_needs_a_variant() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Tags(BTreeMap<String, i32>);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Created {
        #[serde(flatten)]
        key: Id,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Event {
        Created(Created),
        Map(Tags),
    }
    #[derive(Serialize)]
    struct Other {
        n: i32,
    }
    let tags = |key: &str| Tags(BTreeMap::from([(key.to_owned(), 3)]));
    let created = || Created { key: Id { id: 3 } };
    let schema = format!(r#"[{}, {{"type": "map", "values": "int"}}]"#, record("Created"));
    check_error(&schema, tags("id"), "both Created and map");
    check_error(&schema, created(), "both Created and map");
    check(&schema, Event::Map(tags("id")), &[2, 2, 4, b'i', b'd', 6, 0]);
    check(&schema, Event::Created(created()), &[0, 6]);
    check(&schema, tags("n"), &[2, 2, 2, b'n', 6, 0]);
    check(&schema, Id { id: 3 }, &[0, 6]);
    check_error(&schema, Other { n: 3 }, "no field 'n'");
    check(&format!(r#"["null", {}]"#, record("Created")), Some(created()), &[2, 6]);
}

#[test]
fn a_unit_variant_selects_null_or_an_empty_record_before_a_string() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Field {
        Null,
        Deleted,
        String(String),
    }
    let text = |text: &str| Field::String(text.to_owned());
    let nullable = r#"["null", "string"]"#;
    check(nullable, Field::Null, &[0]);
    check(nullable, text("Null"), b"\x02\x08Null");
    check(nullable, Some(State::Paid), b"\x02\x08Paid");
    let schema = r#"["string", {"type": "record", "name": "shop.Deleted", "fields": []}, "null"]"#;
    check(schema, Field::Deleted, &[2]);
    check(schema, Field::Null, &[4]);
    check(schema, text("Deleted"), b"\x00\x0eDeleted");

    let symbols = |name: &str| format!(r#"["null", {{"type": "enum", "name": "{name}", "symbols": ["Null"]}}]"#);
    check(&symbols("Field"), Some(Field::Null), &[2, 0]);
    check_error(&symbols("Other"), Field::Null, "both null and Other");
}

#[test]
fn a_full_name_is_matched_first() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Event {
        Cancelled(Id),
        #[serde(rename = "bank.Cancelled")]
        Bank(Id),
        #[serde(rename = "shop.Cancelled")]
        Shop(Id),
    }
    let (bank, shop) = (record("bank.Cancelled"), record("shop.Cancelled"));
    let schema = format!("[{bank}, {shop}]");
    check(&schema, Event::Bank(Id { id: 3 }), &[0, 6]);
    check(&schema, Event::Shop(Id { id: 3 }), &[2, 6]);
    check_error(&schema, Event::Cancelled(Id { id: 3 }), "both bank.Cancelled and shop.Cancelled");
    check(&format!("[{shop}, {}]", record("Cancelled")), Event::Cancelled(Id { id: 3 }), &[2, 6]);
    let nullable = format!(r#"["null", {shop}]"#);
    check(&nullable, Some(Event::Shop(Id { id: 3 })), &[2, 6]);
    check_error(&nullable, Event::Bank(Id { id: 3 }), "bank.Cancelled");
}

#[test]
fn the_type_of_a_number_selects_its_branch() {
    check(r#"["int", "long"]"#, 3_i64, &[2, 6]);
    check(r#"["long", "int"]"#, 3_i32, &[2, 6]);
    check(r#"["double", "long"]"#, 3_i32, &[2, 6]);
    check_error(r#"["float", "double"]"#, 3_i32, "both float and double");
}
