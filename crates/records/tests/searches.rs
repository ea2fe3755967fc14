//! What is shown can be searched for, conditions compare by type, and an incomplete search says so.

use std::cmp::Ordering;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_connect_api::data::Moment;
use ottla_env::task::Runtime;
use ottla_records::{Coverage, Decoder, Filter, SchemaId, Schemas, Side, Tree};
use serde_json::json;

use crate::{record, serve};

const AVRO: &str = r#"{"type":"record","name":"E","fields":[{"name":"the_text","type":["null","string"]},
    {"name":"count","type":"long"},{"name":"ratio","type":"float"},
    {"name":"event_at","type":{"type":"long","logicalType":"timestamp-millis"}},
    {"name":"tags","type":{"type":"array","items":"string"}}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message E { string the_text = 1; optional int64 count = 2; optional float ratio = 3;
    google.protobuf.Timestamp event_at = 4; repeated string tags = 5; }"#;
const SCHEMAS: &[(&str, &str, &str)] =
    &[("/schemas/ids/1", "AVRO", AVRO), ("/schemas/ids/2", "PROTOBUF", PROTOBUF), ("/schemas/ids/3", "JSON", "{}")];

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: i64) -> i64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0.rotate_right(33) >> 1) as i64 % end
    }

    fn text(&mut self) -> String {
        let pieces = ["Zürich", "東京", "😀", "x/y", "\"", "'", "\\", "\n", " ", "7", "e", ".", "{", ": ", "\u{85}"];
        (0..=self.below(4)).map(|_| pieces[self.below(pieces.len() as i64) as usize]).collect()
    }
}

/// A time in a zone east of UTC, without the offset.
fn local(ms: i64, hours: i64) -> String {
    let ms = ms + hours * 3_600_000;
    let (hour, minute, second) = (ms / 3_600_000 % 24, ms / 60_000 % 60, ms / 1_000 % 60);
    format!("{}T{hour:02}:{minute:02}:{second:02}.{:03}", Moment::from_ms(ms).date(), ms % 1_000)
}

/// JSON as Python and PHP write it.
fn escaped(json: &str) -> String {
    let unit = |unit: u16| if unit < 128 { char::from(unit as u8).to_string() } else { format!("\\u{unit:04x}") };
    json.replace('/', "\\/").encode_utf16().map(unit).collect()
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn with_value(value: impl Into<Vec<u8>>) -> ConsumerRecord {
    ConsumerRecord { value: Some(value.into().into()), ..record("", None) }
}

/// Evaluates a condition. Under `NOT`, no record is excluded by its bytes alone, and the result must be the opposite.
async fn holds(decoder: &Decoder, record: &ConsumerRecord, condition: &str) -> bool {
    let filter = |text: &str| Filter::default().with_condition(text).unwrap();
    let is_match = filter(condition).matches(decoder, record).await;
    assert_ne!(
        filter(&format!("NOT ({condition})")).matches(decoder, record).await,
        is_match,
        "{condition}: {record:?}"
    );
    is_match
}

async fn assert_order(decoder: &Decoder, record: &ConsumerRecord, field: &str, literal: &str, order: Ordering) {
    for (sign, expected) in [("<", order.is_lt()), ("=", order.is_eq()), (">=", order.is_ge()), ("!=", order.is_ne())] {
        let condition = format!("{field} {sign} {literal}");
        assert_eq!(holds(decoder, record, &condition).await, expected, "{condition}: {record:?}");
    }
}

/// Searches for every object, list and scalar that is shown of a value.
async fn assert_shown_is_found(decoder: &Decoder, record: &ConsumerRecord) {
    let shown = decoder.part(record, Side::Value).await.text().unwrap();
    let mut left = vec![("value".to_owned(), Tree::parse(&shown).unwrap())];
    while let Some((path, tree)) = left.pop() {
        let text = tree.scalar().map_or_else(|| tree.to_string(), str::to_owned);
        for test in [format!("{path} ="), format!("{path} LIKE"), format!("{path} CONTAINS"), "value CONTAINS".into()] {
            assert!(holds(decoder, record, &format!("{test} {}", quoted(&text))).await, "{test} {text}: {shown}");
        }
        match tree {
            Tree::Object(members) => {
                left.extend(members.into_iter().map(|(name, tree)| (format!("{path}.`{name}`"), tree)))
            }
            Tree::List(elements) => left.extend(elements.into_iter().map(|tree| (path.clone(), tree))),
            _ => assert!(Filter::default().with_part(&text).unwrap().matches(decoder, record).await, "{text}: {shown}"),
        }
    }
    let keyed = ConsumerRecord { key: record.value.clone(), ..record.clone() };
    assert!(Filter::default().with_key(&shown).unwrap().matches(decoder, &keyed).await, "{shown}");
    assert!(!Filter::default().with_part("Zurich").unwrap().matches(decoder, record).await, "{shown}");
}

#[test]
fn what_is_shown_is_found_and_compares_by_type() {
    Runtime::new(1).unwrap().block_on(async {
        let decoder = Decoder::new(Schemas::at(&serve(SCHEMAS).await.0).unwrap().map(Arc::new));
        for seed in 0..400 {
            let mut random = Random(seed);
            let count = (random.below(1 << 62) - (1 << 61)) >> random.below(62);
            let (cents, ms) = (random.below(99_999), (1 + random.below(8_000_000_000)) * 500);
            let (text, tags, at) = (random.text(), [random.text(), random.text()], local(ms, 0) + "Z");
            let json = json!({ "the_text": text, "count": count, "ratio": cents as f64 / 100.0, "event_at": at, "tags": tags });
            let json = json.to_string();
            let value = match (seed % 5) as u8 {
                id @ (1 | 2) => {
                    let format = decoder.schemas().unwrap().format(SchemaId::Id(id.into())).await.unwrap();
                    [vec![0, 0, 0, 0, id], format.encode(&Tree::parse(&json).unwrap()).unwrap()].concat()
                }
                3 => format!("\0\0\0\0\x03{}", escaped(&json)).into_bytes(),
                4 => escaped(&json).into_bytes(),
                _ => json.into_bytes(),
            };
            let record = ConsumerRecord { timestamp_ms: ms, ..with_value(value) };
            assert_shown_is_found(&decoder, &record).await;
            assert_order(&decoder, &record, "value.the_text", &quoted(&text), Ordering::Equal).await;
            let (step, hours) = (random.below(3) - 1, random.below(13));
            let zone = [":00", "00", ""][random.below(3) as usize];
            for (field, literal) in [
                ("value.count", format!("{:e}", count + step)),
                ("value.count", format!("{}.0", count + step)),
                ("value.ratio", format!("{}e-2", cents + step)),
                ("value.ratio", format!("'{:.3}'", (cents + step) as f64 / 100.0)),
                ("value.event_at", format!("'{}+{hours:02}{zone}'", local(ms + step * 500, hours))),
                ("timestamp", quoted(&local(ms + step * 500, 0).replace('T', " ").replace(".000", "Z"))),
            ] {
                assert_order(&decoder, &record, field, &literal, 0.cmp(&step)).await;
            }
            // A shorter number is more likely to be in seconds.
            match ms + step {
                long @ 1_000_000_000_000.. => assert_order(&decoder, &record, "timestamp", &long.to_string(), 0.cmp(&step)).await,
                short => assert!(Filter::default().with_condition(&format!("timestamp = {short}")).is_err()),
            }
        }
    });
}

#[test]
fn other_notations_are_found() {
    Runtime::new(1).unwrap().block_on(async {
        let decoder = Decoder::default();
        let mut record = with_value(r#"{"n":1.5E3,"wallet":"0xAB12","at":"12:00:00","id":"007"}"#);
        record.key = Some("0xAB12".into());
        record.headers.push(("retry.count".into(), Some(vec![0, 0, 0, 42].into())));
        for condition in [
            "value.n = 1500",
            "value.at = '12:00'",
            "value.id != '7'",
            "headers.retry.count = 42",
            "headers.retry.count = '0x0000002a'",
            "timestamp = '1969-12-31T20:30-03:30'",
            "timestamp = '1970' AND timestamp < '1970-01-01T01' AND timestamp < '9999-12'",
        ] {
            assert!(holds(&decoder, &record, condition).await, "{condition}");
        }
        for part in ["0xAB12", "42", r#""id": "007""#] {
            let filter = Filter::default().with_key("0xAB12").unwrap().with_part(part).unwrap();
            assert!(filter.matches(&decoder, &record).await, "{part}");
        }
        let refused = Filter::default().with_condition("timestamp > '23.12.2026'").unwrap_err();
        assert!(refused.to_string().starts_with("expected a time such as"), "{refused}");
    });
}

#[test]
fn a_search_names_what_it_could_not_evaluate() {
    Runtime::new(1).unwrap().block_on(async {
        let decoder = Decoder::new(Schemas::at(&serve(SCHEMAS).await.0).unwrap().map(Arc::new));
        let warnings = async |condition: &str, records: &[ConsumerRecord]| {
            let (filter, mut coverage) = (Filter::default().with_condition(condition).unwrap(), Coverage::default());
            for record in records {
                filter.matches_with_coverage(&decoder, record, &mut coverage).await;
            }
            coverage.warnings(&filter, true).join(" ")
        };
        let records =
            [with_value("{}"), with_value(r#"{"city":"Rome","note":null}"#), with_value("\0\0\0\0\x02\0\x0a\x01a")];
        for (condition, expected) in [
            ("value.city = 'Oslo' AND value.note > 1 AND value.the_text = 'Oslo' AND key IS NULL", ""),
            ("value.town = 'Oslo' OR value.town = 'Rome'", "No searched record has the field value.town."),
            ("headers.trace IS NULL", "No searched record has the field headers.trace."),
            ("value.city > 5", "No searched record has a value in value.city whose type matches the comparison."),
        ] {
            assert_eq!(warnings(condition, &records).await, expected, "{condition}");
        }
        let marked = with_value("\u{feff}{\"n\":\"Z\\u00fcrich\"}");
        assert!(holds(&decoder, &marked, "value.n = 'Zürich'").await);
        for (value, text) in
            [(&br#"{"n":"nan","x":NaN}"#[..], "nan"), (b"{\"n\":\"Z\xfcrich\"}", "Zürich"), (br#"[{"n":"cut","#, "cut")]
        {
            let records = [marked.clone(), with_value("[INFO] nan cut"), with_value(value)];
            let said = warnings(&format!("value.n = '{text}'"), &records).await;
            assert!(said.starts_with("1 record could not be decoded"), "{text}: {said}");
            assert_eq!(warnings("value CONTAINS 'n'", &records).await, "");
        }
        let times =
            [json!(null), json!("2026-01-01T12:00+01:00[Europe/Paris]"), json!("2026-01-01T12:00 [Europe/Paris]")]
                .map(|time| with_value(json!({ "t": time }).to_string()));
        assert_order(&decoder, &times[1], "value.t", "'2026-01-01T11:00Z'", Ordering::Equal).await;
        assert_eq!(
            warnings("timestamp >= 0 AND value.t > '2025-02-01' AND value.t = '2025-02-01'", &times[..2]).await,
            ""
        );
        for (condition, count, expected) in [
            ("value.t > '2025-2-1'", 2, "not compared as times"),
            ("value.t > '2025-02-01'", 3, "not compared as times"),
            ("value.t = 1766448000000000", 2, "whose type matches"),
            ("value.t != '2025-2-1'", 2, "whose type matches"),
        ] {
            assert!(warnings(condition, &times[..count]).await.contains(expected), "{condition}");
        }
        // An unknown schema, and data that does not fit its schema.
        let undecodable = [record("000000019402", None), record("00000000017f", None)];
        let said = warnings("value.count > 1", &undecodable).await;
        assert!(said.starts_with("2 records could not be decoded") && !said.contains("No searched"), "{said}");
        assert_eq!(warnings("offset = 1", &undecodable).await, "");
    });
}
