//! Load for `bench/lookups.py`: fills a topic, looks up random keys, and writes the topic for other databases.
//!
//! ```text
//!   key_lookups fill  localhost:9092 TOPIC KEYS BYTES                      a record for each key, with a value of so many bytes
//!   key_lookups find  localhost:9092 TOPIC KEYS CLIENTS TOGETHER SECONDS   random keys, TOGETHER in a request
//!   key_lookups dump  localhost:9092 TOPIC KEYS redis|copy                 input of `redis-cli --pipe`, or of COPY
//! ```
//! Keys are `order-000000000000` and so on. Results are JSON.

use std::io::{BufWriter, Write};
use std::time::Duration;

use ottla_client::{
    Admin, ClientConfig, Cluster, ConsumerRecord, KeyQuery, KeyReader, Producer, ProducerConfig, ProducerRecord,
    RangeReader, TopicPartition,
};
use ottla_env::time::Instant;
use ottla_env::{random, task};

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Records whose deliveries are awaited together.
const DELIVERIES: usize = 10_000;
/// Bytes that one fetch takes.
const FETCH_BYTES: i32 = 4 << 20;

#[tokio::main]
async fn main() -> Result<(), AnyError> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        ["fill", server, topic, keys, bytes] => fill(server, topic, keys.parse()?, bytes.parse()?).await,
        ["find", server, topic, keys, clients, together, seconds] => {
            let load = Load { keys: keys.parse()?, together: together.parse()?, seconds: seconds.parse()? };
            find(server, topic, clients.parse()?, load).await
        }
        ["dump", server, topic, keys, form] => dump(server, topic, keys.parse()?, form == "redis").await,
        _ => Err("fill, find or dump: see the first lines of the source".into()),
    }
}

fn key(number: u64) -> String {
    format!("order-{number:012}")
}

async fn fill(server: &str, topic: &str, keys: u64, bytes: usize) -> Result<(), AnyError> {
    let mut config = ProducerConfig::default();
    for (name, value) in [("bootstrap.servers", server), ("linger.ms", "5"), ("acks", "all")] {
        config.set(name, value)?;
    }
    let producer = Producer::connect(config).await?;
    // Text that no database compresses to nothing.
    let text: Vec<u8> = (0..bytes + 64).map(|_| b'a' + random::below(26) as u8).collect();
    let began = Instant::now();
    let mut deliveries = Vec::new();
    for number in 0..keys {
        let from = number as usize % 64;
        let value = text.get(from..from + bytes).unwrap_or_default();
        deliveries.push(producer.send(ProducerRecord::new(topic, value).with_key(key(number).as_bytes())).await?);
        if deliveries.len() == DELIVERIES || number + 1 == keys {
            for delivery in deliveries.drain(..) {
                delivery.await?;
            }
        }
    }
    println!("{{\"seconds\": {:.1}}}", began.elapsed().as_secs_f64());
    Ok(producer.close(Duration::from_secs(10)).await?)
}

async fn connect(server: &str) -> Result<Admin, AnyError> {
    let mut config = ClientConfig::default();
    config.set("bootstrap.servers", server)?;
    Ok(Admin::connect(&config).await?)
}

/// What each client looks up.
#[derive(Debug, Clone, Copy)]
struct Load {
    keys: u64,
    /// Keys of a request.
    together: usize,
    seconds: f64,
}

async fn find(server: &str, topic: &str, clients: usize, load: Load) -> Result<(), AnyError> {
    let mut running = Vec::new();
    let began = Instant::now();
    for _ in 0..clients {
        let admin = connect(server).await?;
        running.push(task::spawn("look-ups", look_up(admin.cluster().clone(), topic.to_owned(), load)));
    }
    let mut times = Vec::new();
    for client in running {
        times.extend(client.await??);
    }
    let (seconds, found) = (began.elapsed().as_secs_f64(), times.len() * load.together);
    times.sort_unstable();
    let at = |percent: usize| times.get(times.len() * percent / 100).map_or(0.0, Duration::as_secs_f64) * 1e6;
    println!(
        "{{\"found\": {found}, \"per_second\": {:.0}, \"p50_us\": {:.0}, \"p99_us\": {:.0}}}",
        found as f64 / seconds,
        at(50),
        at(99),
    );
    Ok(())
}

/// Looks up random keys, one request after the other. Returns the time of each.
async fn look_up(cluster: Cluster, topic: String, load: Load) -> Result<Vec<Duration>, AnyError> {
    let reader = KeyReader::new(&cluster);
    let query = KeyQuery { read_bytes_max: u64::MAX, ..KeyQuery::default() };
    let (began, mut times) = (Instant::now(), Vec::new());
    while began.elapsed().as_secs_f64() < load.seconds {
        let wanted: Vec<String> = (0..load.together).map(|_| key(random::below(load.keys))).collect();
        let asked = Instant::now();
        let found = reader.find_many(&topic, &wanted, &query).await?;
        times.push(asked.elapsed());
        if !found.iter().zip(&wanted).all(|(found, key)| has_key(found, key)) {
            return Err(format!("a key of {wanted:?} was not found").into());
        }
    }
    Ok(times)
}

fn has_key(found: &[ConsumerRecord], key: &str) -> bool {
    found.first().is_some_and(|record| record.key.as_deref() == Some(key.as_bytes()))
}

/// Writes the first `keys` records of partition 0 to standard output.
async fn dump(server: &str, topic: &str, keys: u64, is_redis: bool) -> Result<(), AnyError> {
    let admin = connect(server).await?;
    let (reader, partition) = (RangeReader::new(admin.cluster()), TopicPartition::new(topic, 0));
    let mut out = BufWriter::with_capacity(1 << 20, std::io::stdout().lock());
    let (mut next, end) = (0, i64::try_from(keys)?);
    while next < end {
        let piece = reader.read(&partition, next..end, FETCH_BYTES, |_| true).await?;
        next = piece.next_offset;
        for record in piece.records {
            let (key, value) = (record.key.unwrap_or_default(), record.value.unwrap_or_default());
            if is_redis {
                write!(out, "*3\r\n$3\r\nSET\r\n${}\r\n", key.len())?;
                out.write_all(&key)?;
                write!(out, "\r\n${}\r\n", value.len())?;
                out.write_all(&value)?;
                out.write_all(b"\r\n")?;
            } else {
                out.write_all(&key)?;
                out.write_all(b"\t")?;
                out.write_all(&value)?;
                out.write_all(b"\n")?;
            }
        }
    }
    Ok(out.flush()?)
}
