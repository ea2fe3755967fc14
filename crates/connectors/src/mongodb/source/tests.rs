//! Records of events.

use ottla_connect_api::connector::Plugin as _;
use ottla_connect_api::data::{Data, Value, java_text};
use ottla_schemas::json::Json;

use super::events::{Maker, copy_offset, offset};
use super::settings::{Settings, Start};
use crate::mongodb::Mongo;
use crate::mongodb::bson::{Document, Timestamp};
use crate::testing::config;

const INSERT: &str = "{_id: {_data: '82'}, operationType: 'insert', ns: {db: 'shop', coll: 'orders'}, \
                      documentKey: {_id: 1}, fullDocument: {_id: 1, n: 2.5, at: ISODate('1970-01-01T00:00:01Z')}}";
const DELETE: &str =
    "{_id: {_data: '83'}, operationType: 'delete', ns: {db: 'shop', coll: 'orders'}, documentKey: {_id: 1}}";

/// Topic, key and value of the record of an event.
fn published(properties: &[(&str, &str)], event: &str) -> Option<[String; 3]> {
    let config = config(properties);
    assert_eq!(Mongo::Source.check(&config), [], "{properties:?}");
    let settings = Settings::new(&config).unwrap();
    let record = Maker::new(settings.records, settings.is_tolerant).record(&Document::from_json(event).unwrap());
    let record = record.unwrap()?;
    let text = |data: &Data| java_text(data.schema.as_deref(), &data.value);
    Some([record.topic.clone(), text(&record.key), text(&record.value)])
}

#[test]
fn an_event_becomes_a_record() {
    let event = concat!(
        r#"{"_id": {"_data": "82"}, "operationType": "insert", "ns": {"db": "shop", "coll": "orders"}, "#,
        r#""documentKey": {"_id": 1}, "fullDocument": {"_id": 1, "n": 2.5, "at": {"$date": 1000}}}"#
    );
    assert_eq!(published(&[], INSERT).unwrap(), ["shop.orders", r#"{"_id": 1}"#, event]);
    let simple = ("output.json.formatter", "com.mongodb.kafka.connect.source.json.formatter.SimplifiedJson");
    let only = ("publish.full.document.only", "true");
    let value = r#"{"_id": 1, "n": 2.5, "at": "1970-01-01T00:00:01Z"}"#;
    assert_eq!(published(&[simple, only], INSERT).unwrap()[2], value);
    assert_eq!(published(&[only], DELETE), None);
    let tombstones = [only, ("publish.full.document.only.tombstone.on.delete", "true")];
    assert_eq!(published(&tombstones, DELETE).unwrap()[1..], [r#"{"_id": 1}"#, "null"]);
    let token = [("change.stream.document.key.as.key", "false"), ("topic.prefix", "x")];
    assert_eq!(published(&token, DELETE).unwrap()[..2], ["x.shop.orders", r#"{"_id": {"_data": "83"}}"#]);
    assert_eq!(published(&[], "{_id: {_data: '84'}, operationType: 'invalidate'}"), None);
}

#[test]
fn schemas_make_structs() {
    let format = [("output.format.key", "schema"), ("output.format.value", "schema")];
    let [_, key, value] = published(&format, DELETE).unwrap();
    assert_eq!(key, r#"Struct{_id={"_data": "83"}}"#);
    assert!(value.starts_with(r#"Struct{_id={"_data": "83"},operationType=delete,"#), "{value}");
    let only = ("publish.full.document.only", "true");
    let infers = [format[1], only, ("output.schema.infer.value", "true")];
    assert!(published(&infers, INSERT).unwrap()[2].starts_with("Struct{_id=1,at="));
    let schema = r#"{"type": "record", "name": "o", "fields": [{"name": "n", "type": "int"}]}"#;
    let own = [format[1], only, ("output.schema.value", schema)];
    let settings = Settings::new(&config(&own)).unwrap();
    let event = Document::from_json(INSERT).unwrap();
    let refused = Maker::new(settings.records, false).record(&event).unwrap_err();
    assert!(refused.message.contains("n: "), "2.5 is no whole number: {refused}");
    let tolerant = [&own[..], &[("errors.tolerance", "all")]].concat();
    assert_eq!(published(&tolerant, INSERT), None);
    let letters = [&tolerant[..], &[("errors.deadletterqueue.topic.name", "refused")]].concat();
    assert_eq!(published(&letters, INSERT).unwrap()[0], "refused");
}

#[test]
fn offsets_are_those_of_the_java_connector() {
    let settings = Settings::new(&config(&[
        ("connection.uri", "mongodb://me:x@b:1,a/?replicaSet=rs"),
        ("database", "shop"),
        ("collection", "orders"),
    ]));
    let text = |text: &str| Json::String(text.to_owned());
    let partition = [("ns".to_owned(), text("mongodb://a,b:1/shop.orders"))];
    assert_eq!(settings.unwrap().partition, partition.into());
    let token = Document::from_json("{_data: '82'}").unwrap();
    assert_eq!(offset(&token), [("_id".to_owned(), text(r#"{"_data": "82"}"#))].into());
    let copied = Document::from_json("{_id: {_id: 1, copyingData: true}}").unwrap();
    let expected = [("_id".to_owned(), text(r#"{"_id": 1, "copyingData": true}"#)), ("copy".to_owned(), text("true"))];
    assert_eq!(copy_offset(&copied), expected.into());
}

#[test]
fn a_heartbeat_has_the_token_and_no_value() {
    let settings = Settings::new(&config(&[])).unwrap();
    let token = Document::from_json("{_data: '82'}").unwrap();
    let (record, offset) = Maker::new(settings.records, false).heartbeat("beats", &token);
    assert_eq!((record.key.value, record.value.value), (Value::String(r#"{"_data": "82"}"#.to_owned()), Value::Null));
    assert_eq!(offset.keys().collect::<Vec<_>>(), ["HEARTBEAT", "_id"]);
}

#[test]
fn a_start_has_three_forms() {
    let at = |text: &str| {
        let properties = [("startup.mode", "timestamp"), ("startup.mode.timestamp.start.at.operation.time", text)];
        Settings::new(&config(&properties)).map(|settings| settings.start)
    };
    for text in ["30", "1970-01-01T00:00:30Z", r#"{"$timestamp": {"t": 30, "i": 0}}"#] {
        let Ok(Start::At(found)) = at(text) else { panic!("{text}") };
        assert_eq!(found, Timestamp { seconds: 30, increment: 0 });
    }
    assert!(at("yesterday").is_err());
    assert!(matches!(Settings::new(&config(&[("copy.existing", "true")])).unwrap().start, Start::Copy(_)));
}

#[test]
fn contradictions_are_found_before_the_start() {
    for (properties, cause) in [
        (vec![("collection", "a")], "database"),
        (vec![("pipeline", "{}")], "list"),
        (vec![("topic.mapper", "org.example.Mine")], "Java classes"),
        (vec![("output.json.formatter", "org.example.Mine")], "Java classes"),
        (vec![("output.format.value", "schema"), ("output.schema.value", "{}")], ""),
        (vec![("mongo.custom.auth.mechanism.enable", "true")], "Java classes"),
        (vec![("connection.uri", "mongodb+srv://a:1")], "without a port"),
    ] {
        let config = config(&properties);
        let errors = [Mongo::Source.refused(&config), Mongo::Source.check(&config)].concat();
        assert!(errors.len() == 1 && errors[0].cause.contains(cause), "{properties:?}: {errors:?}");
    }
}
