//! `ottla consume --share`: reads as a member of a share group, and accepts each record once it is written.

use std::io::{self, IsTerminal};
use std::process::ExitCode;

use ottla_client::{AcknowledgeType, ConsumerRecord, ShareConsumer};
use ottla_env::time::Instant;

use super::view::View;
use super::{ConsumeArgs, POLL, check_leaders, check_topics};
use crate::cli::interrupts::Interrupts;
use crate::cli::silence::{self, Explanation};
use crate::{exit, output};

pub(super) async fn run(args: &ConsumeArgs, group: &str, view: &mut View) -> anyhow::Result<ExitCode> {
    let config = args.connect.consumer(&[("group.id", group)])?;
    let mut consumer = args.connect.announced(ShareConsumer::connect(config, args.topics.clone())).await?;
    let topics = check_topics(&args.topics, consumer.cluster());
    output::announced(|| format!("the metadata of {}", args.topics.join(", ")), topics).await?;
    let interrupts = Interrupts::listen();
    tokio::select! {
        biased;
        () = interrupts.second() => {
            output::note("stopped immediately: the last records may be delivered again");
            Ok(ExitCode::from(exit::CUT_SHORT))
        }
        read = async {
            let read = read(args, group, view, &mut consumer, &interrupts).await;
            let waiting = || "the final acknowledgments; press Ctrl-C twice to exit immediately".to_owned();
            output::announced(waiting, consumer.close()).await?;
            read
        } => read.map(|()| ExitCode::SUCCESS),
    }
}

async fn read(
    args: &ConsumeArgs,
    group: &str,
    view: &mut View,
    consumer: &mut ShareConsumer,
    interrupts: &Interrupts,
) -> anyhow::Result<()> {
    let idle_limit = args.timeout;
    let progress = output::counter("records read", !io::stdout().is_terminal());
    let mut left = args.max_messages.unwrap_or(u64::MAX);
    let mut last_record = Instant::now();
    let mut out = Vec::new();
    let mut explanation: Option<Explanation> = None;
    while left > 0 {
        let shared = tokio::select! {
            biased;
            () = interrupts.first() => break,
            shared = consumer.poll(POLL) => shared?,
        };
        let records: Vec<ConsumerRecord> = shared.into_iter().map(|shared| shared.record).collect();
        if !records.is_empty() {
            last_record = Instant::now();
            explanation = None;
            let written = view.write(&records, left, &mut out, &progress).await;
            // Another member gets the records that are not written.
            let passed = written.as_ref().map_or(0, |written| written.passed);
            records.iter().skip(passed).for_each(|record| consumer.acknowledge(record, AcknowledgeType::Release));
            left -= written?.shown;
        } else if idle_limit.is_some_and(|limit| last_record.elapsed() >= limit) {
            progress.finish_and_clear();
            return check_leaders(args, consumer.cluster()).await;
        } else if explanation.is_none() && last_record.elapsed() >= output::SILENCE {
            explanation = Some(silence::explain_share(consumer.cluster(), group));
        }
    }
    progress.finish_and_clear();
    Ok(())
}
