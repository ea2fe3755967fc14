//! Reads a topic as a queue: the members of a share group share its partitions, and each record goes to one of them
//! until it is accepted. Start it several times to work in parallel, also with a single partition.
//!
//! Run it with a broker at hand:
//! `cargo run -p ottla-client --example share_consumer -- localhost:9092 my-topic my-queue`
//!
//! A new share group begins at the end of the topic. `ottla group reset-offsets my-queue --to-earliest --execute` moves
//! it.

use std::time::Duration;

use ottla_client::{AcknowledgeType, ConsumerConfig, ShareConsumer};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let server = args.next().unwrap_or_else(|| "localhost:9092".to_owned());
    let topic = args.next().unwrap_or_else(|| "ottla-example".to_owned());
    let group = args.next().unwrap_or_else(|| "ottla-example-queue".to_owned());
    run(&server, &topic, &group, Duration::from_secs(30)).await.map(drop)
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
    let mut consumer = ShareConsumer::connect(config, [topic]).await?;

    let mut done = 0;
    loop {
        let records = consumer.poll(patience).await?;
        if records.is_empty() {
            break;
        }
        for shared in &records {
            let value = shared.record.value.as_deref().unwrap_or_default();
            match std::str::from_utf8(value) {
                Ok(text) => println!("delivery {}: {text}", shared.delivery_count),
                // No later attempt can read it. `Release` would give it to another member.
                Err(_) => consumer.acknowledge(&shared.record, AcknowledgeType::Reject),
            }
        }
        done += records.len();
        // The next poll accepts the other records. A commit also waits until the brokers have stored that.
        consumer.commit().await?;
    }
    consumer.close().await?;
    Ok(done)
}
