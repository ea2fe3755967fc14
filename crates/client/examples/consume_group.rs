//! Reads a topic as a member of a group, until there is no record for ten seconds. Start it twice to share the
//! partitions.
//!
//! Run it with a broker at hand:
//! `cargo run -p ottla-client --example consume_group -- localhost:9092 my-topic my-group`

use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let server = args.next().unwrap_or_else(|| "localhost:9092".to_owned());
    let topic = args.next().unwrap_or_else(|| "ottla-example".to_owned());
    let group = args.next().unwrap_or_else(|| "ottla-example-group".to_owned());
    run(&server, &topic, &group, Duration::from_secs(10)).await.map(drop)
}

/// Reads until there is no record for `patience`. Returns the number of records.
pub async fn run(
    server: &str,
    topic: &str,
    group: &str,
    patience: Duration,
) -> Result<usize, Box<dyn std::error::Error>> {
    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", server)?;
    config.set("group.id", group)?;
    config.set("auto.offset.reset", "earliest")?;
    // The coordinator assigns the partitions (KIP-848). Clusters older than Kafka 4.0 know only the default, `classic`.
    config.set("group.protocol", "consumer")?;
    let mut consumer = Consumer::connect(config).await?;
    consumer.on_rebalance(|change| println!("{change:?}"));
    consumer.subscribe([topic])?;

    let mut count = 0;
    loop {
        let records = consumer.poll(patience).await?;
        if records.is_empty() {
            break;
        }
        count += records.len();
        for record in records {
            let text = |bytes: Option<&[u8]>| bytes.map_or("null".into(), |b| String::from_utf8_lossy(b).into_owned());
            let (key, value) = (text(record.key.as_deref()), text(record.value.as_deref()));
            println!("{}-{}@{} {key} = {value}", record.topic, record.partition, record.offset);
        }
    }
    // Commits the positions and leaves the group, so that other members get the partitions at once.
    consumer.close().await?;
    Ok(count)
}
