//! `ottla bench consume`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, Consumer, Producer, TopicPartition};
use ottla_tools::perf::{Meter, reading};
use parking_lot::Mutex;

use super::produce::fill;
use super::{Common, Limits, Report, watched};
use crate::cli::interrupts::Interrupts;
use crate::output;

/// Bytes that are written to the created topic before it is read.
const FILL_BYTES: u64 = 256 << 20;
/// Longest wait of one poll.
const POLL: Duration = Duration::from_millis(100);

/// Flags of `consume`.
#[derive(Debug, Args)]
pub(crate) struct ConsumeBench {
    #[command(flatten)]
    pub(super) common: Common,
}

pub(super) async fn run(args: &ConsumeBench, topic: &str, interrupts: &Interrupts) -> anyhow::Result<()> {
    let common = &args.common;
    if common.topic.is_none() {
        output::note("producing the records to consume");
        let producer = Producer::connect(common.connect.producer(&[("batch.size", "131072")])?).await?;
        let records = common.records.unwrap_or(FILL_BYTES / u64::from(common.size));
        fill(&producer, topic, common.size, -1.0, &Limits { records, until: None, interrupts }).await?;
    }
    let mut consumer = Consumer::connect(common.connect.consumer(&[])?).await?;
    let ends = begin(&mut consumer, topic).await?;
    let (limits, meter) = (common.limits(interrupts), Mutex::new(Meter::start()));
    let read = async {
        let is_at_end =
            |consumer: &Consumer| ends.iter().all(|(tp, end)| consumer.position(tp).is_some_and(|at| at >= *end));
        while limits.allow(meter.lock().records) && !is_at_end(&consumer) {
            let (records, bytes) = reading::size(&consumer.poll(POLL).await?);
            meter.lock().count(records, bytes);
        }
        Ok::<(), ottla_client::Error>(())
    };
    watched(&meter, read).await?;
    let report = Report::new(&meter.lock(), false);
    consumer.close().await?;
    ensure!(report.records > 0, "topic {topic} has no records");
    common.show(&report)
}

/// Begins at the start of all partitions. Returns their ends.
async fn begin(consumer: &mut Consumer, topic: &str) -> anyhow::Result<BTreeMap<TopicPartition, i64>> {
    let admin = Admin::with_cluster(consumer.cluster().clone());
    let topics = admin.describe_topics(&[topic.to_owned()]).await?;
    let partitions = topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| p.partition));
    let partitions: Vec<TopicPartition> = partitions.map(|partition| TopicPartition::new(topic, partition)).collect();
    ensure!(!partitions.is_empty(), "topic {topic} does not exist");
    consumer.assign(partitions.iter().cloned());
    partitions.iter().try_for_each(|tp| consumer.seek_to_beginning(tp))?;
    Ok(ottla_admin::offsets::offsets(&admin, &partitions, OffsetSpec::Latest).await?)
}
