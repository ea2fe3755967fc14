mod unions;

use std::collections::BTreeMap;
use std::fmt::Debug;

use proptest::collection::{btree_map, vec};
use proptest::prelude::{Strategy, any};
use proptest::test_runner::TestRunner;
use serde::Deserialize;

use super::*;

fn parsed(text: &str) -> Parsed {
    crate::Schema::new(text).parse(SchemaType::Avro).unwrap()
}

fn encode<T: Serialize>(schema: &str, value: &T) -> Result<Vec<u8>, Error> {
    let mut out = Vec::new();
    <Avro as Encode<T>>::encode(&parsed(schema), value, true, &mut out).map(|()| out)
}

fn decode<T: DeserializeOwned>(writer: &str, reader: Option<&str>, data: &[u8]) -> Result<T, Error> {
    <Avro as Decode<T>>::decode(&parsed(writer), reader.map(parsed).as_ref(), true, data)
}

fn convert<T: DeserializeOwned>(schema: &str, value: impl Serialize) -> Result<T, Error> {
    decode(schema, None, &encode(schema, &value)?)
}

/// Checks a law for the same generated values in every run.
fn for_all<T: Debug>(values: impl Strategy<Value = T>, law: impl Fn(T)) {
    let check = |value| {
        law(value);
        Ok(())
    };
    TestRunner::deterministic().run(&values, check).unwrap();
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum State {
    Open,
    Paid,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Reference {
    Long(i64),
    String(String),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Order {
    id: i32,
    note: Option<String>,
    state: State,
    picture: Vec<u8>,
    weights: BTreeMap<String, Vec<f32>>,
    reference: Option<Reference>,
}

const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "int"},
    {"name": "note", "type": ["null", "string"], "default": null},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["Open", "Paid"]}},
    {"name": "picture", "type": "bytes", "default": ""},
    {"name": "weights", "type": {"type": "map", "values": {"type": "array", "items": "float"}}, "default": {}},
    {"name": "reference", "type": ["null", "long", "string"], "default": null}]}"#;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct NewOrder {
    state: String,
    number: i64,
    tax: String,
}

/// Renames and promotes `id`, removes a symbol and several fields, and adds a field.
const NEW_ORDER: &str = r#"{"type": "record", "name": "Purchase", "aliases": ["Order"], "fields": [
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["Other", "Open"], "default": "Other"}},
    {"name": "number", "aliases": ["id"], "type": "long"},
    {"name": "tax", "type": {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2},
     "default": "\u0007"}]}"#;

fn orders() -> impl Strategy<Value = Order> {
    let weights = btree_map(any::<String>(), vec(-1e9_f32..1e9_f32, 0..3), 0..3);
    let parts = (any::<i32>(), any::<Option<String>>(), vec(any::<u8>(), 0..9), weights, any::<Option<i64>>());
    parts.prop_map(|(id, note, picture, weights, number)| Order {
        id,
        note,
        state: if id % 2 == 0 { State::Open } else { State::Paid },
        picture,
        weights,
        reference: number.map(|n| if n % 2 == 0 { Reference::Long(n) } else { Reference::String(n.to_string()) }),
    })
}

#[test]
fn values_survive_a_round_trip_with_and_without_a_reader_schema() {
    for_all(orders(), |order| {
        let data = encode(ORDER, &order).unwrap();
        assert_eq!(decode::<Order>(ORDER, None, &data).unwrap(), order);
        assert_eq!(decode::<Order>(ORDER, Some(ORDER), &data).unwrap(), order);
    });
}

#[test]
fn the_bytes_equal_those_of_the_codec_for_json() {
    let schema = Schema::parse(ORDER, &[]).unwrap();
    for_all(orders(), |order| {
        let data = encode(ORDER, &order).unwrap();
        let json = ottla_schemas::avro::decode(&schema, &mut &data[..]).unwrap();
        assert_eq!(ottla_schemas::avro::encode(&schema, &json).unwrap(), data);
    });
}

#[test]
fn a_newer_schema_reads_older_records() {
    for_all(orders(), |order| {
        let state = if order.state == State::Open { "Open" } else { "Other" };
        let expected = NewOrder { state: state.to_owned(), number: order.id.into(), tax: "0.07".to_owned() };
        assert_eq!(decode::<NewOrder>(ORDER, Some(NEW_ORDER), &encode(ORDER, &order).unwrap()).unwrap(), expected);
    });
}

#[test]
fn an_older_struct_reads_and_writes_newer_records() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct OldOrder {
        state: State,
        id: i64,
    }
    for_all(orders(), |order| {
        let old: OldOrder = convert(ORDER, &order).unwrap();
        assert_eq!(old, OldOrder { state: order.state.clone(), id: order.id.into() });
        let defaults = Order { note: None, picture: Vec::new(), weights: BTreeMap::new(), reference: None, ..order };
        assert_eq!(convert::<Order>(ORDER, &old).unwrap(), defaults);
    });
}

#[test]
fn damaged_data_never_panics_and_truncated_data_is_an_error() {
    for_all((orders(), any::<usize>(), any::<u8>()), |(order, place, byte)| {
        let mut data = encode(ORDER, &order).unwrap();
        let place = place % data.len();
        assert!(decode::<Order>(ORDER, None, &data[..place]).is_err());
        assert!(decode::<Order>(ORDER, None, &[&data[..], &[byte]].concat()).is_err());
        data[place] = byte;
        if let Ok(read) = decode::<Order>(ORDER, Some(ORDER), &data) {
            assert!(encode(ORDER, &read).is_ok());
        }
    });
}

#[test]
fn numbers_are_exact_or_errors() {
    for_all((any::<i64>(), 0..64_u32), |(number, shift)| {
        let number = number >> shift;
        assert_eq!(convert::<i32>(r#""long""#, number).ok(), i32::try_from(number).ok());
        assert_eq!(convert::<u64>(r#""long""#, number).ok(), u64::try_from(number).ok());
        assert_eq!(encode(r#""int""#, &number).is_ok(), i32::try_from(number).is_ok());
        let double = Some(number as f64).filter(|double| *double as i128 == i128::from(number));
        assert_eq!(convert::<f64>(r#""long""#, number).ok(), double);
    });
    assert!(convert::<f32>(r#""double""#, 0.1_f64).is_err());
    assert!(encode(r#""float""#, &0.1_f64).is_err());
    assert!(convert::<f32>(r#""double""#, f64::NAN).unwrap().is_nan());
}

#[test]
fn unknown_and_missing_fields_are_errors_when_writing() {
    let unknown = encode(ORDER, &serde_json::json!({"id": 1, "state": "Open", "colour": 2})).unwrap_err();
    assert!(unknown.to_string().contains("no field 'colour'"), "{unknown}");
    let missing = encode(ORDER, &serde_json::json!({"id": 1})).unwrap_err();
    assert!(missing.to_string().contains("'state' is missing"), "{missing}");
}

#[test]
fn decimals_keep_their_digits() {
    const LOGICAL: &str = r#""logicalType": "decimal", "precision": 12, "scale": 2"#;
    for kind in [r#""type": "bytes""#, r#""type": "fixed", "name": "Price", "size": 9"#] {
        let schema = format!(r#"["null", {{{kind}, {LOGICAL}}}]"#);
        for_all(any::<i32>(), |cents| {
            let (sign, magnitude) = (if cents < 0 { "-" } else { "" }, cents.unsigned_abs());
            let text = format!("{sign}{}.{:02}", magnitude / 100, magnitude % 100);
            assert_eq!(convert::<String>(&schema, &text).unwrap(), text);
            assert_eq!(convert::<f64>(&schema, &text).ok(), text.parse::<f64>().ok());
            assert_eq!(convert::<i32>(&schema, &text).ok(), (cents % 100 == 0).then_some(cents / 100));
        });
        for text in ["0.001", "10000000000", "1e999999999", "many"] {
            assert!(encode(&schema, &text).is_err(), "{text}");
        }
    }
    let long = decode::<String>(&format!(r#"{{"type": "bytes", {LOGICAL}}}"#), None, &[1; 2_001]).unwrap_err();
    assert!(long.to_string().contains("more than 2000 digits"), "{long}");
}

#[test]
fn times_convert_to_text_and_between_units() {
    let schema = |kind: &str, logical: &str| format!(r#"{{"type": "{kind}", "logicalType": "{logical}"}}"#);
    for (kind, logical, number, text) in [
        ("int", "date", -1_i64, "1969-12-31"),
        ("int", "date", 2_932_896, "9999-12-31"),
        ("int", "date", -719_162, "0001-01-01"),
        ("int", "date", -4_371_587, "-009999-01-01"),
        ("long", "timestamp-micros", 253_402_300_799_999_999, "9999-12-31T23:59:59.999999Z"),
        ("long", "timestamp-millis", -377_705_116_800_000, "-009999-01-01T00:00:00Z"),
        ("long", "local-timestamp-millis", 253_402_300_799_999, "9999-12-31T23:59:59.999"),
        ("long", "local-timestamp-millis", -377_705_116_800_000, "-009999-01-01T00:00:00"),
        ("long", "timestamp-nanos", i64::MAX, "2262-04-11T23:47:16.854775807Z"),
        ("long", "local-timestamp-nanos", i64::MIN, "1677-09-21T00:12:43.145224192"),
        ("int", "time-millis", 3_600_500, "01:00:00.5"),
        ("long", "timestamp-millis", -1, "1969-12-31T23:59:59.999Z"),
        ("long", "local-timestamp-micros", 86_400_000_001, "1970-01-02T00:00:00.000001"),
    ] {
        assert_eq!(convert::<String>(&schema(kind, logical), number).unwrap(), text);
        assert_eq!(convert::<i64>(&schema(kind, logical), text).unwrap(), number);
    }
    let (millis, micros) = (schema("long", "timestamp-millis"), schema("long", "timestamp-micros"));
    let data = encode(&millis, &1_500).unwrap();
    assert_eq!(decode::<i64>(&millis, Some(&micros), &data).unwrap(), 1_500_000);
    assert!(decode::<i64>(&micros, Some(&millis), &data).is_err());
    assert!(convert::<String>(&millis, i64::MAX).is_err());
    assert_eq!(convert::<i64>(&millis, "1970-01-01T02:00:01+02:00").unwrap(), 1_000);
    assert!(encode(&millis, &"1970-01-01T02:00:01").is_err());
    let date = schema("int", "date");
    assert!(convert::<String>(&date, 2_932_897).is_err() && convert::<String>(&date, -4_371_588).is_err());
    for_all((-4_371_587..=2_932_896_i64, 0..86_400_000_i64), |(days, time)| {
        let (day, number) = (convert::<String>(&date, days).unwrap(), days * 86_400_000 + time);
        let moment = convert::<String>(&millis, number).unwrap();
        assert!(moment.starts_with(&day), "{moment} is not on {day}");
        assert_eq!(convert::<i64>(&date, day).unwrap(), days);
        assert_eq!(convert::<i64>(&millis, moment).unwrap(), number);
    });
}

#[test]
fn depth_and_the_number_of_values_are_bounded() {
    use serde::de::IgnoredAny;
    let list = r#"{"type": "record", "name": "Node", "fields": [{"name": "next", "type": ["null", "Node"]}]}"#;
    let nested = |depth: usize| decode::<IgnoredAny>(list, None, &[vec![2_u8; depth], vec![0]].concat());
    assert!(nested(MAX_DEPTH / 2 - 2).is_ok());
    assert!(nested(MAX_DEPTH).unwrap_err().to_string().contains("too deeply"));
    let mut data = Vec::new();
    ottla_protocol::varint::write(&mut data, i64::MAX);
    let nulls = decode::<IgnoredAny>(r#"{"type": "array", "items": "null"}"#, None, &data).unwrap_err();
    assert!(nulls.to_string().contains("too many values"), "{nulls}");
}

#[test]
fn the_name_of_a_type_selects_its_branch() {
    #[derive(Serialize)]
    struct Cancelled {
        id: i32,
    }
    #[derive(Serialize)]
    #[serde(rename = "shop.Cancelled")]
    struct Qualified {
        id: i32,
    }
    #[derive(Serialize)]
    struct Other {
        id: i32,
    }
    #[derive(Serialize)]
    struct Created(Other);
    #[derive(Serialize)]
    struct Wrapper(Cancelled);

    let record =
        |name: &str| format!(r#"{{"type": "record", "name": "{name}", "fields": [{{"name": "id", "type": "int"}}]}}"#);
    let (created, cancelled) = (record("shop.Created"), record("shop.Cancelled"));
    let events = format!(r#"[{created}, {cancelled}, {{"type": "map", "values": "int"}}]"#);
    assert_eq!(encode(&events, &Cancelled { id: 3 }).unwrap(), [2, 6]);
    assert_eq!(encode(&events, &Wrapper(Cancelled { id: 3 })).unwrap(), [2, 6]);
    assert_eq!(encode(&events, &Created(Other { id: 3 })).unwrap(), [0, 6]);
    assert_eq!(encode(&events, &BTreeMap::from([("n", 3)])).unwrap(), [4, 2, 2, b'n', 6, 0]);
    let ambiguous = encode(&events, &Other { id: 3 }).unwrap_err();
    assert!(ambiguous.to_string().contains("both shop.Created and shop.Cancelled"), "{ambiguous}");
    assert_eq!(encode(&format!(r#"["null", {created}, {ORDER}]"#), &Other { id: 3 }).unwrap(), [2, 6]);

    let namespaces = format!("[{}, {cancelled}]", record("bank.Cancelled"));
    assert_eq!(encode(&namespaces, &Qualified { id: 3 }).unwrap(), [2, 6]);
    assert!(encode(&namespaces, &Cancelled { id: 3 }).is_err());

    let symbols = |name: &str| format!(r#"{{"type": "enum", "name": "{name}", "symbols": ["Open", "Paid"]}}"#);
    let (door, state) = (symbols("Door"), symbols("State"));
    assert_eq!(encode(&format!(r#"["string", {door}, {state}]"#), &State::Paid).unwrap(), [4, 2]);
    assert!(encode(&format!("[{door}, {state}]"), &"Paid").is_err());
}

#[test]
fn an_enum_reads_a_union_with_one_of_its_branches() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Column {
        Long,
        String,
    }
    let check = |schema: &str, reference: Option<Reference>| {
        let data = encode(schema, &reference).unwrap();
        for reader in [None, Some(schema), Some(r#"["null", "long", "string"]"#)] {
            assert_eq!(decode::<Option<Reference>>(schema, reader, &data).unwrap(), reference);
        }
    };
    let (numbers, texts) = (r#"["null", "long"]"#, r#"["string", "null"]"#);
    for_all(any::<Option<i64>>(), |number| check(numbers, number.map(Reference::Long)));
    for_all(any::<Option<String>>(), |text| check(texts, text.map(Reference::String)));
    for (text, column) in [("Long", Column::Long), ("String", Column::String)] {
        check(texts, Some(Reference::String(text.to_owned())));
        assert_eq!(convert::<Option<Column>>(texts, text).unwrap(), Some(column));
    }
}

#[test]
fn a_reader_schema_promotes_integers_to_the_nearest_number() {
    let (int, long, float, double) = (r#""int""#, r#""long""#, r#""float""#, r#"["null", "double"]"#);
    let data = encode(int, &16_777_217).unwrap();
    assert_eq!(decode::<f32>(int, Some(float), &data).unwrap(), 16_777_216.0);
    assert!(decode::<f32>(int, None, &data).is_err());
    let data = encode(long, &((1_i64 << 53) + 1)).unwrap();
    assert_eq!(decode::<f64>(long, Some(double), &data).unwrap(), 9_007_199_254_740_992.0);
    for_all(any::<i64>(), |number| {
        let data = encode(long, &number).unwrap();
        for writer in [long, r#"{"type": "long", "logicalType": "timestamp-millis"}"#] {
            assert_eq!(decode::<f32>(writer, Some(float), &data).unwrap(), number as f32);
            assert_eq!(decode::<f64>(writer, Some(double), &data).unwrap(), number as f64);
        }
    });
}

#[test]
fn a_big_decimal_carries_its_scale() {
    let schema = r#"["null", {"type": "bytes", "logicalType": "big-decimal"}]"#;
    // The branch, the two lengths, -1250 and the scale.
    assert_eq!(encode(schema, &"-12.50").unwrap(), [2, 8, 4, 0xfb, 0x1e, 4]);
    assert_eq!(decode::<String>(schema, None, &[2, 6, 2, 12, 5]).unwrap(), "12000");
    for_all((any::<i64>(), "[0-9]{1,40}"), |(whole, fraction)| {
        let text = format!("{whole}.{fraction}");
        let data = encode(schema, &text).unwrap();
        for reader in [None, Some(schema)] {
            assert_eq!(decode::<String>(schema, reader, &data).unwrap(), text);
        }
    });
    // No scale, a byte after the scale, and the scale -2001.
    for data in [vec![2_u8, 4, 2, 12], vec![2, 8, 2, 12, 0, 0], vec![2, 8, 2, 12, 0xa1, 0x1f]] {
        assert!(decode::<String>(schema, None, &data).is_err(), "{data:?}");
    }
    assert!(encode(schema, &"1e2001").is_err() && encode(schema, &"many").is_err());
}

#[test]
fn uuids_and_durations_are_not_stored_as_text() {
    let uuid = r#"{"type": "fixed", "name": "Id", "size": 16, "logicalType": "uuid"}"#;
    let as_string = r#"{"type": "string", "logicalType": "uuid"}"#;
    let text = "00112233-4455-6677-8899-aabbccddeeff";
    assert_eq!(encode(uuid, &text).unwrap(), Vec::from_iter((0..16_u8).map(|digit| digit * 0x11)));
    assert_eq!(convert::<String>(as_string, text).unwrap(), text);
    for_all(any::<[u8; 16]>(), |bytes| {
        assert_eq!(convert::<[u8; 16]>(uuid, convert::<String>(uuid, bytes).unwrap()).unwrap(), bytes);
    });
    for text in ["sixteen letters.", "0011223g-4455-6677-8899-aabbccddeeff"] {
        assert!(encode(uuid, &text).is_err() && encode(as_string, &text).is_err(), "{text}");
    }
    let duration = r#"{"type": "fixed", "name": "Period", "size": 12, "logicalType": "duration"}"#;
    assert_eq!(convert::<[u8; 12]>(duration, [1_u8; 12]).unwrap(), [1; 12]);
    assert!(encode(duration, &"P1Y2M3DT4H5M").is_err() && convert::<String>(duration, [1_u8; 12]).is_err());
}
