//! `ottla bench produce|consume|latency`: how fast a cluster takes and returns records. Kafka's performance tools
//! measure with the same code.
//!
//! ```text
//!   a topic of its own, or a named one ──> ottla_tools::perf ──> Meter ──> live line, report
//! ```

mod consume;
mod latency;
mod produce;

use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use ottla_client::Uuid;
use ottla_client::admin::NewTopic;
use ottla_env::random;
use ottla_env::time::{self, Instant};
use ottla_tools::perf::{Meter, Rates};
use parking_lot::Mutex;
use serde::Serialize;

use super::connect::ConnectArgs;
use super::interrupts::Interrupts;
use crate::exit;
use crate::output::{self, OutputArgs, Table};

/// Time between two updates of the live line.
const REFRESH: Duration = Duration::from_millis(250);

/// A command that measures.
#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Produce records as fast as possible, or at a fixed rate
    Produce(produce::ProduceBench),
    /// Consume records as fast as possible
    Consume(consume::ConsumeBench),
    /// Measure end-to-end latency, one record at a time
    Latency(latency::LatencyBench),
}

/// Flags of every measurement.
#[derive(Debug, Args)]
struct Common {
    /// Topic [default: a temporary topic, deleted after the run]
    topic: Option<String>,
    /// Number of partitions of the created topic
    #[arg(long, default_value_t = 6, conflicts_with = "topic")]
    partitions: i32,
    /// Record size, such as 100 or 10KB
    #[arg(long, short = 's', value_name = "BYTES", default_value_t = 1024, value_parser = record_size)]
    size: u32,
    /// Stop after this many records
    #[arg(long, short = 'n', value_name = "COUNT")]
    records: Option<u64>,
    /// Stop after this many seconds, or a duration such as 5min [default: 10, unless --records is given]
    #[arg(long, short = 'd', value_name = "SECONDS", value_parser = ottla_admin::date_time::seconds)]
    duration: Option<Duration>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

fn record_size(text: &str) -> Result<u32, String> {
    let size = u32::try_from(super::units::size(text)?).ok().filter(|size| *size <= 1_000_000);
    size.ok_or_else(|| "a record can have at most 1MB".to_owned())
}

/// When a run ends.
struct Limits<'i> {
    records: u64,
    until: Option<Instant>,
    interrupts: &'i Interrupts,
}

impl Limits<'_> {
    /// Whether a run that has so many records goes on.
    fn allow(&self, records: u64) -> bool {
        let in_time = self.until.is_none_or(|until| Instant::now() < until);
        records < self.records && in_time && !self.interrupts.any()
    }
}

impl Common {
    /// The limits of a run that begins now.
    fn limits<'i>(&self, interrupts: &'i Interrupts) -> Limits<'i> {
        let duration = self.duration.or(self.records.is_none().then_some(Duration::from_secs(10)));
        let until = duration.map(|duration| Instant::now() + duration);
        Limits { records: self.records.unwrap_or(u64::MAX), until, interrupts }
    }

    fn show(&self, report: &Report) -> anyhow::Result<()> {
        self.output.show(report, || vec![report.table()])
    }
}

pub(super) async fn run(command: BenchCommand) -> anyhow::Result<ExitCode> {
    let common = match &command {
        BenchCommand::Produce(args) => &args.common,
        BenchCommand::Consume(args) => &args.common,
        BenchCommand::Latency(args) => &args.common,
    };
    let topic = match &common.topic {
        Some(topic) => topic.clone(),
        None => create_topic(common).await?,
    };
    let interrupts = Interrupts::listen();
    let measured = tokio::select! {
        biased;
        () = interrupts.second() => Ok(ExitCode::from(exit::CUT_SHORT)),
        measured = async {
            match &command {
                BenchCommand::Produce(args) => produce::run(args, &topic, &interrupts).await,
                BenchCommand::Consume(args) => consume::run(args, &topic, &interrupts).await,
                BenchCommand::Latency(args) => latency::run(args, &topic, &interrupts).await,
            }
        } => measured.map(|()| ExitCode::SUCCESS),
    };
    if common.topic.is_none() {
        let deleted = common.connect.admin().await?.delete_topics(&[topic]).await?;
        deleted.into_values().collect::<Result<(), _>>()?;
    }
    measured
}

/// Creates a topic for one run.
async fn create_topic(common: &Common) -> anyhow::Result<String> {
    let name = format!("ottla-bench-{}", Uuid::from_random_bytes(random::bytes16()));
    let new = NewTopic { name: name.clone(), partitions: Some(common.partitions), ..NewTopic::default() };
    let created = common.connect.admin().await?.create_topics(&[new], false).await?;
    created.into_values().collect::<Result<Vec<_>, _>>()?;
    Ok(name)
}

/// Shows the counts of a meter on a terminal while `work` runs.
async fn watched<T>(meter: &Mutex<Meter>, work: impl Future<Output = T>) -> T {
    let live = output::counter("records", true);
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => {
                live.finish_and_clear();
                return done;
            }
            () = time::sleep(REFRESH) => {
                let meter = meter.lock();
                let p99 = meter.latencies.quantile_ms(0.99);
                let latency = if p99 > 0.0 { format!(", p99 {p99:.1} ms") } else { String::new() };
                live.set_position(meter.records);
                live.set_message(format!("records, {:.1} MB/s{latency}", meter.rates().mib));
            }
        }
    }
}

/// The result of a run.
#[derive(Debug, Serialize)]
struct Report {
    records: u64,
    bytes: u64,
    seconds: f64,
    records_per_second: f64,
    /// MB of 2^20 bytes.
    mb_per_second: f64,
    /// Absent if the run has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    latency_ms: Option<LatencyReport>,
}

/// Latencies in milliseconds.
#[derive(Debug, Serialize)]
struct LatencyReport {
    mean: f64,
    p50: f64,
    p95: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

impl Report {
    /// Of a run that ends now.
    fn new(meter: &Meter, has_latencies: bool) -> Self {
        let (latencies, elapsed) = (&meter.latencies, meter.elapsed());
        let [p50, p95, p99, p999] = [0.5, 0.95, 0.99, 0.999].map(|quantile| latencies.quantile_ms(quantile));
        let latency = LatencyReport { mean: latencies.mean_ms(), p50, p95, p99, p999, max: latencies.max_ms() };
        let rates = Rates::new(meter.records, meter.bytes, elapsed);
        Self {
            records: meter.records,
            bytes: meter.bytes,
            seconds: elapsed.as_secs_f64(),
            records_per_second: rates.records,
            mb_per_second: rates.mib,
            latency_ms: has_latencies.then_some(latency),
        }
    }

    fn table(&self) -> Table {
        let mut row = vec![
            self.records.to_string(),
            format!("{:.0}", self.records_per_second),
            format!("{:.1}", self.mb_per_second),
        ];
        let Some(latency) = &self.latency_ms else {
            let mut table = Table::new(&["RECORDS", "RECORDS/S", "MB/S"]);
            table.row(row);
            return table;
        };
        let LatencyReport { mean, p50, p95, p99, p999, max } = latency;
        row.extend([mean, p50, p95, p99, p999, max].map(|ms| format!("{ms:.2}")));
        let mut table = Table::new(&[
            "RECORDS",
            "RECORDS/S",
            "MB/S",
            "MEAN MS",
            "P50 MS",
            "P95 MS",
            "P99 MS",
            "P99.9 MS",
            "MAX MS",
        ]);
        table.row(row);
        table
    }
}
