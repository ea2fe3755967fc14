//! Reads orders and writes an invoice for each, exactly once: the invoices and the offsets of the orders are committed
//! together.
//!
//! Run it with a broker at hand: `cargo run -p ottla-client --example transaction -- localhost:9092 orders invoices`

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::{
    Consumer, ConsumerConfig, ConsumerRecord, Error, OffsetAndMetadata, Producer, ProducerConfig, ProducerRecord,
    TransactionRecovery,
};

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
        match write_invoices(&producer, &consumer, &records, invoices).await {
            Ok(()) => println!("{} invoices", records.len()),
            Err(error) if producer.transaction_recovery(&error) == TransactionRecovery::Fatal => {
                return Err(error.into());
            }
            Err(error) => {
                eprintln!("aborting: {error}");
                retrying(&producer, || producer.abort_transaction()).await?;
                // The abort has dropped the invoices, so their orders must be read again.
                for record in records.iter().rev() {
                    consumer.seek(&record.topic_partition(), record.offset)?;
                }
            }
        }
    }
    consumer.close().await?;
    producer.close(Duration::from_secs(10)).await?;
    Ok(())
}

async fn write_invoices(
    producer: &Producer,
    consumer: &Consumer,
    orders: &[ConsumerRecord],
    topic: &str,
) -> Result<(), Error> {
    producer.begin_transaction()?;
    let mut offsets = BTreeMap::new();
    for order in orders {
        let invoice = format!("invoice for {}", String::from_utf8_lossy(order.value.as_deref().unwrap_or_default()));
        // The commit tells whether all records were written, so their deliveries need not be awaited.
        let _ = producer.send(ProducerRecord::new(topic, invoice.as_bytes())).await?;
        offsets.insert(order.topic_partition(), OffsetAndMetadata::new(order.offset + 1));
    }
    producer.send_offsets_to_transaction(&offsets, &consumer.group_metadata()?).await?;
    retrying(producer, || producer.commit_transaction()).await
}

/// Repeats a commit or an abort whose outcome is unknown.
async fn retrying<F: Future<Output = Result<(), Error>>>(
    producer: &Producer,
    end: impl Fn() -> F,
) -> Result<(), Error> {
    loop {
        match end().await {
            Err(error) if producer.transaction_recovery(&error) == TransactionRecovery::Retry => {}
            outcome => return outcome,
        }
    }
}
