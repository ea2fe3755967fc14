//! Reads orders and writes an invoice for each, exactly once: the invoices and the offsets of the orders are committed
//! together.
//!
//! Run it with a broker at hand: `cargo run -p ottla-client --example transaction -- localhost:9092 orders invoices`

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, OffsetAndMetadata, Producer, ProducerConfig, ProducerRecord};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let server = args.next().unwrap_or_else(|| "localhost:9092".to_owned());
    let orders = args.next().unwrap_or_else(|| "ottla-example".to_owned());
    let invoices = args.next().unwrap_or_else(|| "ottla-example-invoices".to_owned());
    run(&server, &orders, &invoices, Duration::from_secs(10)).await
}

/// Writes invoices until there is no order for `patience`.
pub async fn run(
    server: &str,
    orders: &str,
    invoices: &str,
    patience: Duration,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", server)?;
    config.set("group.id", "ottla-example-billing")?;
    config.set("auto.offset.reset", "earliest")?;
    config.set("isolation.level", "read_committed")?;
    // The transactions commit the offsets.
    config.set("enable.auto.commit", "false")?;
    let mut consumer = Consumer::connect(config).await?;
    consumer.subscribe([orders])?;

    let mut config = ProducerConfig::default();
    config.set("bootstrap.servers", server)?;
    // A second process with this name fences the first one. Every process of an application needs a name of its own.
    config.set("transactional.id", "ottla-example-billing-1")?;
    let producer = Producer::connect(config).await?;
    producer.init_transactions().await?;

    loop {
        let records = consumer.poll(patience).await?;
        if records.is_empty() {
            break;
        }
        producer.begin_transaction()?;
        let mut offsets = BTreeMap::new();
        for record in &records {
            let invoice =
                format!("invoice for {}", String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()));
            // The commit tells whether all records were written, so their deliveries need not be awaited.
            let _ = producer.send(ProducerRecord::new(invoices, invoice.as_bytes())).await?;
            offsets.insert(record.topic_partition(), OffsetAndMetadata::new(record.offset + 1));
        }
        producer.send_offsets_to_transaction(&offsets, &consumer.group_metadata()?).await?;
        // After a failure, `abort_transaction` drops the invoices, and the next process reads the orders again.
        producer.commit_transaction().await?;
        println!("{} invoices", records.len());
    }
    consumer.close().await?;
    producer.close(Duration::from_secs(10)).await?;
    Ok(())
}
