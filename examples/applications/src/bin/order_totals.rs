//! Adds up the orders of each customer. The input is Avro from Kafka Connect.

use std::{env, time::Duration};

use ottla_serde::{AvroSerde, SchemaRegistry};
use ottla_streams::runtime::{KafkaStreams, State, StreamsConfig};
use ottla_streams::serde::{BytesSerde, StringSerde};
use ottla_streams::{Consumed, Produced, StreamsBuilder};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Order {
    customer: String,
    amount: i64,
}

#[derive(Serialize, Deserialize)]
struct Total {
    customer: String,
    total: i64,
}

const TOTAL: &str = r#"{"type": "record", "name": "Total", "fields": [
    {"name": "customer", "type": "string"}, {"name": "total", "type": "long"}]}"#;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = env::var("SCHEMA_REGISTRY_URL").unwrap_or("http://localhost:8081".into());
    let registry = SchemaRegistry::new([("schema.registry.url", url)])?;
    let orders = AvroSerde::<Order>::for_values(&registry);
    let totals = AvroSerde::<Total>::for_values(&registry).with_schema(TOTAL)?;

    let builder = StreamsBuilder::new();
    builder
        .stream_with::<Vec<u8>, Order>("orders", Consumed::with(BytesSerde, orders))
        .values()
        .select_key(|order| order.customer.clone())
        .map(|order| order.amount)
        .group_by_key()
        .reduce(|total, amount| total + amount)
        .to_stream()
        .rows()
        .map_values(|customer, total| Total { customer: customer.clone(), total: *total })
        .to_with("order-totals", Produced::with(StringSerde, totals));

    let mut config = StreamsConfig::new("order-totals");
    let servers = env::var("BOOTSTRAP_SERVERS").unwrap_or("localhost:9092".into());
    config.set("bootstrap.servers", &servers)?;
    config.set("processing.guarantee", "exactly_once_v2")?;
    let streams = KafkaStreams::new(builder.build()?, config)?;
    streams.start()?;
    tokio::select! {
        _ = tokio::signal::ctrl_c() => streams.close(Duration::from_secs(30)).await?,
        _ = streams.wait_for(State::Error) => {}
    }
    streams.error().map_or(Ok(()), |error| Err(error.into()))
}
