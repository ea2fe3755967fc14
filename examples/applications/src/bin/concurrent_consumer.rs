//! Processes up to 16 orders at a time, each at least once. Ctrl-C stops it gracefully.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let servers = std::env::var("BOOTSTRAP_SERVERS").unwrap_or_else(|_| "localhost:9092".to_owned());
    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", &servers)?;
    config.set("group.id", "order-workers")?;
    config.set("auto.offset.reset", "earliest")?;
    config.set("auto.commit.interval.ms", "500")?;
    let mut consumer = Consumer::connect(config).await?;
    consumer.subscribe(["orders"])?;

    // After Ctrl-C, the stream ends, and the orders in progress finish.
    let orders = consumer.tracked_stream().take_until(tokio::signal::ctrl_c());
    let outcome = orders
        .try_for_each_concurrent(16, |(order, completion)| async move {
            process(&order).await;
            // No commit passes this order until now, even if later ones have finished.
            completion.finish();
            Ok(())
        })
        .await;

    // Commits the finished orders and leaves the group.
    consumer.close().await?;
    Ok(outcome?)
}

async fn process(order: &ConsumerRecord) {
    let millis = 1 + order.offset.unsigned_abs() * 7 % 20;
    tokio::time::sleep(Duration::from_millis(millis)).await;
    println!("{} {}", order.partition, order.offset);
}
