//! The Rust side of `compat/python/typed_records.py`: `serde_peer COMMAND BOOTSTRAP_SERVERS REGISTRY_URL`.

use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition};
use ottla_serde::{AvroSerde, Decode, JsonSchemaSerde, ProtobufSerde, RegistrySerde, Schema, SchemaRegistry};
use ottla_streams::runtime::{KafkaStreams, State, StreamsConfig};
use ottla_streams::serde::StringSerde;
use ottla_streams::{Consumed, Materialized, Produced, StreamsBuilder};
use serde::{Deserialize, Serialize};
use serde_json::json;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Compared with Python's types, these have `channel` instead of `coupon`, and a wider `amount`.
#[derive(Serialize, Deserialize)]
struct Order {
    customer: String,
    amount: i64,
    price: String,
    placed: String,
    state: Payment,
    picture: Vec<u8>,
    channel: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Payment {
    Open,
    Paid,
}

const ORDER: &str = r#"{"type": "record", "name": "Order", "namespace": "shop", "fields": [
    {"name": "customer", "type": "string"},
    {"name": "amount", "type": "long"},
    {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
    {"name": "placed", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["OPEN", "PAID"]}},
    {"name": "picture", "type": "bytes"},
    {"name": "channel", "type": ["string", "null"], "default": "web"}]}"#;

/// The last day of the calendar, and unions whose branches are selected by name.
#[derive(Serialize, Deserialize)]
struct Contract {
    last_day: String,
    ends: String,
    reference: Option<Reference>,
    event: Cancelled,
}

#[derive(Serialize, Deserialize)]
enum Reference {
    Long(i64),
    String(String),
}

#[derive(Serialize, Deserialize)]
struct Cancelled {
    id: i32,
}

const CONTRACT: &str = r#"{"type": "record", "name": "Contract", "fields": [
    {"name": "last_day", "type": {"type": "int", "logicalType": "date"}},
    {"name": "ends", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "reference", "type": ["null", "long"]},
    {"name": "event", "type": [
        {"type": "record", "name": "Created", "fields": [{"name": "id", "type": "int"}]},
        {"type": "record", "name": "Cancelled", "fields": [{"name": "id", "type": "int"}]}]}]}"#;

#[derive(Serialize, Deserialize)]
struct Visit {
    page: String,
    channel: Option<String>,
}

const VISIT: &str = r#"{"title": "Visit", "type": "object", "required": ["page"],
    "properties": {"page": {"type": "string"}, "channel": {"type": ["string", "null"]}}}"#;

#[derive(Clone, PartialEq, Serialize, prost::Message)]
struct Money {
    #[prost(int64, tag = "1")]
    cents: i64,
}

#[derive(Clone, PartialEq, Serialize, prost::Message)]
struct Line {
    #[prost(message, optional, tag = "1")]
    price: Option<Money>,
    #[prost(string, tag = "3")]
    channel: String,
}

impl prost::Name for Line {
    const NAME: &'static str = "Invoice.Line";
    const PACKAGE: &'static str = "shop";
}

const MONEY: &str = r#"syntax = "proto3"; package shop; message Money { int64 cents = 1; }"#;
const INVOICE: &str = r#"syntax = "proto3"; package shop; import "money.proto"; message Receipt {}
    message Invoice { message Line { Money price = 1; string channel = 3; } }"#;

#[tokio::main]
async fn main() -> Outcome {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [command, servers, url] = &args[..] else { return Err("expected a command and two addresses".into()) };
    let registry = SchemaRegistry::new([("schema.registry.url", url.as_str()), ("max.retries", "0")])?;
    match command.as_str() {
        "write" => write(servers, &registry).await,
        "read" => read(servers, &registry).await,
        "contracts" => print(servers, "python-contracts", AvroSerde::<Contract>::for_values(&registry)).await,
        "totals" => totals(servers, &registry).await,
        _ => Err(format!("there is no command {command}").into()),
    }
}

async fn write(servers: &str, registry: &SchemaRegistry) -> Outcome {
    let order = Order {
        customer: "Zoë".to_owned(),
        amount: 1 << 40,
        price: "-12.5".to_owned(),
        placed: "2024-02-29T12:00:00.25Z".to_owned(),
        state: Payment::Paid,
        picture: vec![0, 255],
        channel: None,
    };
    let visit = Visit { page: "/".to_owned(), channel: Some("app".to_owned()) };
    let line = Line { price: Some(Money { cents: -5 }), channel: "app".to_owned() };
    let keys = AvroSerde::<String>::for_keys(registry).with_schema(r#""string""#)?;
    let orders = AvroSerde::<Order>::for_values(registry).with_schema(ORDER)?;
    let visits = JsonSchemaSerde::<Visit>::for_values(registry).with_schema(VISIT)?;
    let invoice = Schema::new(INVOICE).with_reference("money.proto", "money.proto", MONEY);
    let lines = ProtobufSerde::<Line>::for_values(registry).with_schema(invoice)?;
    let contract = Contract {
        last_day: "9999-12-31".to_owned(),
        ends: "9999-12-31T23:59:59Z".to_owned(),
        reference: Some(Reference::Long(7)),
        event: Cancelled { id: 3 },
    };
    let contracts = AvroSerde::<Contract>::for_values(registry).with_schema(CONTRACT)?;
    let values = [
        ("rust-contracts", contracts.encode("rust-contracts", &contract).await?),
        ("rust-avro", orders.encode("rust-avro", &order).await?),
        ("rust-json", visits.encode("rust-json", &visit).await?),
        ("rust-protobuf", lines.encode("rust-protobuf", &line).await?),
    ];
    let mut config = ProducerConfig::default();
    config.set("bootstrap.servers", servers)?;
    let producer = Producer::connect(config).await?;
    for (topic, value) in values {
        let key = keys.encode(topic, &order.customer).await?;
        producer.send(ProducerRecord::new(topic, &value).with_key(&key)).await?.await?;
    }
    Ok(())
}

async fn read(servers: &str, registry: &SchemaRegistry) -> Outcome {
    print(servers, "python-avro", AvroSerde::<String>::for_keys(registry)).await?;
    print(servers, "python-avro", AvroSerde::<Order>::for_values(registry)).await?;
    print(servers, "python-avro", AvroSerde::<Order>::for_values(registry).with_schema(ORDER)?).await?;
    print(servers, "python-json", JsonSchemaSerde::<Visit>::for_values(registry)).await?;
    print(servers, "python-protobuf", ProtobufSerde::<Line>::for_values(registry)).await
}

/// Prints a JSON array with the results for all records up to the first tombstone.
async fn print<T: Serialize, F: Decode<T>>(servers: &str, topic: &str, serde: RegistrySerde<T, F>) -> Outcome {
    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", servers)?;
    config.set("auto.offset.reset", "earliest")?;
    let mut consumer = Consumer::connect(config).await?;
    consumer.assign([TopicPartition::new(topic, 0)]);
    let mut results = Vec::new();
    loop {
        for record in consumer.poll(Duration::from_secs(1)).await? {
            results.push(match serde.decode(&record).await {
                Ok(value) => serde_json::to_value(value)?,
                Err(error) => json!(format!("{:?} at {}", error.kind(), error.offset().unwrap_or(-1))),
            });
            if record.value.is_none() {
                println!("{}", json!(results));
                return Ok(());
            }
        }
    }
}

/// Adds up orders at least once, with Avro in the repartition and changelog topics, and skips bad records.
async fn totals(servers: &str, registry: &SchemaRegistry) -> Outcome {
    let orders = AvroSerde::<Order>::for_values(registry).with_schema(ORDER)?;
    let sums = AvroSerde::<i64>::for_values(registry).with_schema(r#""long""#)?;
    let store = Materialized::in_store("sums").with_serdes(StringSerde, sums.clone());
    let builder = StreamsBuilder::new();
    builder
        .stream_with::<String, Order>("totals-in", Consumed::with(StringSerde, orders))
        .values()
        .group_by(|order| order.customer.clone())
        .aggregate_with(|| 0_i64, |_, order, sum| sum + order.amount, store)
        .to_stream()
        .to_with("totals-out", Produced::with(StringSerde, sums));
    let mut config = StreamsConfig::new("totals");
    config.set("bootstrap.servers", servers)?;
    config.set("deserialization.exception.handler", "LogAndContinueExceptionHandler")?;
    config.set("processing.exception.handler", "LogAndContinueProcessingExceptionHandler")?;
    let streams = KafkaStreams::new(builder.build()?, config)?;
    streams.start()?;
    streams.wait_for(State::Error).await;
    Err(format!("the application has stopped: {:?}", streams.error()).into())
}
