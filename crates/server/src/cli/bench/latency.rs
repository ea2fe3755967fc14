//! `ottla bench latency`.

use clap::Args;
use ottla_client::{Consumer, Producer, ProducerRecord};
use ottla_tools::perf::Meter;
use ottla_tools::perf::load::Pace;
use ottla_tools::perf::round_trip::RoundTrip;
use parking_lot::Mutex;

use super::{Common, Report, watched};
use crate::cli::interrupts::Interrupts;

/// Flags of `latency`.
#[derive(Debug, Args)]
pub(crate) struct LatencyBench {
    #[command(flatten)]
    pub(super) common: Common,
    /// Records per second [default: send each record as soon as the previous one is consumed]
    #[arg(long, short = 'r', value_name = "RATE")]
    rate: Option<f64>,
}

pub(super) async fn run(args: &LatencyBench, topic: &str, interrupts: &Interrupts) -> anyhow::Result<()> {
    let connect = &args.common.connect;
    let producer = Producer::connect(connect.producer(&[("linger.ms", "0")])?).await?;
    let consumer = Consumer::connect(connect.consumer(&[])?).await?;
    let mut round_trip = RoundTrip::new(producer, consumer, topic).await?;
    let value = vec![b'x'; args.common.size as usize];
    let (limits, pace) = (args.common.limits(interrupts), Pace::start(args.rate.unwrap_or(-1.0)));
    let meter = Mutex::new(Meter::start());
    let measure = async {
        let mut record = 0;
        while limits.allow(record) {
            let latency = round_trip.measure(ProducerRecord::new(topic, &value)).await?;
            meter.lock().add(value.len(), latency);
            record += 1;
            pace.wait_for(record).await;
        }
        Ok::<(), ottla_client::Error>(())
    };
    watched(&meter, measure).await?;
    let report = Report::new(&meter.lock(), true);
    round_trip.close().await?;
    args.common.show(&report)
}
