//! Runs one workload with `ottla-client` or `rdkafka`. `bench/rust_client.py` starts it and measures its CPU time.

mod feed;
mod with_ottla;
mod with_rdkafka;

use std::thread;

use anyhow::{Context, Result, anyhow, bail};

use feed::Feed;

const USAGE: &str =
    "usage: ottla|rdkafka produce|consume|latency TOPIC RECORDS BYTES [{producer|consumer}.NAME=VALUE]...";
/// Records per second in the latency workload.
const RATE: u64 = 10_000;
const PARTITIONS: i32 = 4;

type Properties<'a> = [(&'a str, &'a str)];

trait Client: Sync {
    /// Sends all records, and fails unless the broker has acknowledged each one.
    fn produce(&self, properties: &Properties, topic: &str, feed: Feed) -> Result<()>;

    /// Reads this many values from the beginning of the topic.
    fn consume(&self, properties: &Properties, topic: &str, records: u64, each: &mut dyn FnMut(&[u8])) -> Result<()>;
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [client, workload, topic, records, bytes, properties @ ..] = arguments.as_slice() else { bail!(USAGE) };
    let (records, bytes): (u64, usize) = (records.parse()?, bytes.parse()?);
    let with_prefix = |prefix: &str| -> Vec<(&str, &str)> {
        properties.iter().filter_map(|property| property.strip_prefix(prefix)?.split_once('=')).collect()
    };
    let (producer, consumer) = (with_prefix("producer."), with_prefix("consumer."));
    let client: Box<dyn Client> = match client.as_str() {
        "ottla" => Box::new(with_ottla::Ottla::new()?),
        "rdkafka" => Box::new(with_rdkafka::Rdkafka),
        _ => bail!(USAGE),
    };
    match workload.as_str() {
        "produce" => client.produce(&producer, topic, Feed::new(records, bytes, None))?,
        "consume" => {
            let mut total = 0;
            client.consume(&consumer, topic, records, &mut |value| total += value.len() as u64)?;
            anyhow::ensure!(total == records * bytes as u64, "read {total} bytes in {records} records");
        }
        "latency" => {
            let feed = Feed::new(records, bytes, Some(RATE));
            let (started, mut micros) = (feed.started(), Vec::with_capacity(records as usize));
            thread::scope(|scope| {
                let mut measure = |value: &[u8]| micros.push(feed::age_in_micros(started, value));
                let (client, consumer) = (&*client, &consumer);
                let reader = scope.spawn(move || client.consume(consumer, topic, records, &mut measure));
                client.produce(&producer, topic, feed)?;
                reader.join().map_err(|_| anyhow!("the consumer panicked"))?
            })?;
            // The clients connect during the first two seconds.
            let steady = micros.get_mut(2 * RATE as usize..).filter(|rest| !rest.is_empty());
            let steady = steady.context("the run is too short")?;
            steady.sort_unstable();
            println!("{} {}", steady[steady.len() / 2], steady[steady.len() * 99 / 100]);
        }
        _ => bail!(USAGE),
    }
    Ok(())
}
