//! `ottla bench produce`.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use ottla_client::{Error, Producer};
use ottla_tools::perf::Meter;
use ottla_tools::perf::load::{Load, Outcome, Pace, Values};
use parking_lot::Mutex;

use super::{Common, Limits, Report, watched};
use crate::cli::interrupts::Interrupts;

/// Time for the last records: more than `delivery.timeout.ms`.
const CLOSE_PATIENCE: Duration = Duration::from_secs(130);

/// Flags of `produce`.
#[derive(Debug, Args)]
pub(crate) struct ProduceBench {
    #[command(flatten)]
    pub(super) common: Common,
    /// Records per second [default: unlimited]
    #[arg(long, short = 'r', value_name = "RATE")]
    rate: Option<f64>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(long, short = 'z', default_value = "none")]
    compression: String,
}

pub(super) async fn run(args: &ProduceBench, topic: &str, interrupts: &Interrupts) -> anyhow::Result<()> {
    // Batches that fill within a few milliseconds, as an application with such a load sets them.
    let defaults = [("compression.type", args.compression.as_str()), ("batch.size", "131072")];
    let producer = Producer::connect(args.common.connect.producer(&defaults)?).await?;
    let limits = args.common.limits(interrupts);
    let report = fill(&producer, topic, args.common.size, args.rate.unwrap_or(-1.0), &limits).await?;
    producer.close(CLOSE_PATIENCE).await?;
    args.common.show(&report)
}

/// Writes records of a size until a limit ends it. The first record that fails is the error of the run.
pub(super) async fn fill(
    producer: &Producer,
    topic: &str,
    size: u32,
    rate: f64,
    limits: &Limits<'_>,
) -> anyhow::Result<Report> {
    let load = Load::new(topic, Values::random(size as usize), Pace::start(rate));
    let (meter, failure) = (Arc::new(Mutex::new(Meter::start())), Arc::new(Mutex::new(None::<Error>)));
    let (counted, failed) = (Arc::clone(&meter), Arc::clone(&failure));
    let ended = move |outcome: Outcome| match outcome.result {
        Ok(_) => counted.lock().add(outcome.bytes, outcome.latency),
        Err(error) => {
            failed.lock().get_or_insert(error);
        }
    };
    let goes_on = |record| limits.allow(record) && failure.lock().is_none();
    watched(&meter, load.run(producer, goes_on, ended)).await?;
    if let Some(error) = failure.lock().take() {
        return Err(error.into());
    }
    let report = Report::new(&meter.lock(), true);
    Ok(report)
}
