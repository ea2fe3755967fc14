//! A sink connector that prints Avro orders, and the worker that runs it until Ctrl-C.

use std::env;
use std::io::{Write, stdout};

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkPlugin, SinkResult};
use ottla_connect_api::{Work, data::java_text};
use ottla_connect_worker::runtime::{Mode, Options, Plugins, start};

const PRINTER: SinkPlugin = SinkPlugin::new("Printer", &[], |_config| Ok(Box::new(Printer)));

#[derive(Debug)]
struct Printer;

impl Sink for Printer {
    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        Box::pin(async move {
            for SinkRecord { record, partition, offset } in batch.records {
                let value = java_text(record.value.schema.as_deref(), &record.value.value);
                writeln!(stdout(), "{partition} {offset} {value}")?;
            }
            Ok(Progress::default())
        })
    }

    // The worker commits offsets only after a successful flush.
    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async {
            stdout().flush()?;
            Ok(Progress::default())
        })
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let servers = env::var("BOOTSTRAP_SERVERS").unwrap_or("localhost:9092".into());
    let registry = env::var("SCHEMA_REGISTRY_URL").unwrap_or("http://localhost:8081".into());
    let connector = Config::from([("name", "order-printer"), ("connector.class", "Printer"), ("topics", "orders")]);
    let properties = [
        ("bootstrap.servers", servers.as_str()),
        ("listeners", "http://127.0.0.1:0"),
        ("offset.storage.file.filename", "connect.offsets"),
        ("key.converter", "org.apache.kafka.connect.converters.ByteArrayConverter"),
        ("value.converter", "io.confluent.connect.avro.AvroConverter"),
        ("value.converter.schema.registry.url", registry.as_str()),
    ];
    let worker = start(Options::new(Mode::Standalone(vec![connector]), Plugins(&[&PRINTER]), &properties)?).await?;
    eprintln!("The REST API is at {}", worker.urls());
    tokio::signal::ctrl_c().await?;
    worker.stop().await;
    Ok(())
}
