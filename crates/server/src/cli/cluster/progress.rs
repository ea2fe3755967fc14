//! `ottla cluster moves`, and the progress of every command that waits for moves.

use std::collections::{BTreeSet, VecDeque};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use ottla_admin::doctor::finding::named;
use ottla_admin::moves::{self, Moves};
use ottla_admin::units::{self, duration};
use ottla_client::{Admin, TopicPartition};
use ottla_env::time::{self, Instant};
use serde_json::json;

use super::{ONLY_A_PLAN, count, ids};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs, Table, bytes_of};

/// Pause between two samples.
const POLL: Duration = Duration::from_secs(1);
/// The rates of a wait cover at least and at most this many samples.
const MIN_SAMPLES: usize = 4;
const MAX_SAMPLES: usize = 30;
/// Without a terminal, the progress is printed this often, and whenever a partition arrives.
const NOTE_INTERVAL: Duration = Duration::from_secs(30);

pub(super) const THROTTLE_REMAINS: &str =
    "the throttle remains while replicas are being copied; `ottla cluster moves --wait` removes it afterward";

/// Flags of `moves`.
#[derive(Debug, Args)]
pub(crate) struct MovesArgs {
    /// Topics [default: all]
    topics: Vec<String>,
    /// Wait until the moves complete, and then remove their throttle
    #[arg(long)]
    wait: bool,
    /// Throttle all moves to this rate per second and broker, such as 50MB
    #[arg(long, value_name = "SIZE", value_parser = units::size, conflicts_with = "topics")]
    throttle: Option<i64>,
    /// Remove the throttle of all moves
    #[arg(long, conflicts_with_all = ["topics", "throttle"])]
    no_throttle: bool,
    /// Return the partitions to their previous replicas. Requires --execute
    #[arg(long, conflicts_with_all = ["wait", "throttle", "no_throttle"])]
    cancel: bool,
    /// Execute the cancellation
    #[arg(long, requires = "cancel")]
    execute: bool,
    /// Skip the confirmation
    #[arg(long, short = 'y', requires = "execute")]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: MovesArgs) -> anyhow::Result<ExitCode> {
    // The list takes two seconds by design, which the session would announce as a wait.
    let admin = Admin::clone(&*args.connect.admin().await?);
    for topic in &args.topics {
        ottla_admin::report::view(&admin, topic).await?;
    }
    let is_chosen = |topic: &str| args.topics.is_empty() || args.topics.iter().any(|chosen| chosen == topic);
    if args.execute {
        let moving = admin.list_partition_reassignments().await?.into_keys();
        let moving = Vec::from_iter(moving.filter(|partition| is_chosen(&partition.topic)));
        args.connect.confirm(&format!("Cancel {}?", count(moving.len(), "move")), args.yes || moving.is_empty())?;
        moves::cancel(&admin, &moving).await?;
        args.output
            .done(&json!({ "cancelled": moving.len() }), &format!("canceled {}", count(moving.len(), "move")))?;
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(rate) = args.throttle {
        anyhow::ensure!(rate > 0, "the throttle must be at least 1 byte per second; --no-throttle removes it");
        moves::set_throttle(&admin, rate).await?;
    } else if args.no_throttle {
        moves::remove_throttle(&admin).await?;
        output::note("reassignments are not throttled");
    }
    let mut remains = args.throttle.is_some();
    if args.wait {
        wait(&admin, |partition| is_chosen(&partition.topic)).await?;
        remains = !moves::clear_throttle(&admin).await?;
    }
    let mut found = moves::describe(&admin).await?;
    found.moves.retain(|one| is_chosen(&one.topic));
    if args.wait || args.no_throttle {
        // The broker that described the topics may not have applied the change yet.
        found.throttled_topics.clear();
    }
    args.output.show(&found, || vec![table(&found)])?;
    warnings(&found).iter().for_each(|warning| output::note(warning));
    if remains {
        output::note(THROTTLE_REMAINS);
    } else if args.cancel {
        output::note(ONLY_A_PLAN);
    }
    Ok(ExitCode::SUCCESS)
}

fn table(found: &Moves) -> Table {
    let columns = ["PARTITION", "REPLICAS", "NEW REPLICAS", "COPIED", "SIZE", "WRITES/S", "THROTTLE/S", "TIME LEFT"];
    let mut table = Table::new(if found.moves.is_empty() { &[] } else { &columns }).titled(found.summary());
    for one in &found.moves {
        let unknown = if one.problem.is_some() { "never" } else { "-" };
        let replicas = [format!("{}-{}", one.topic, one.partition), ids(&one.from), ids(&one.to)];
        let rest = [
            one.throttle.map_or_else(|| "-".to_owned(), bytes_of),
            one.remaining_ms.map_or_else(|| unknown.to_owned(), duration),
        ];
        table.row(
            replicas.into_iter().chain([one.bytes_copied, one.bytes, one.written_per_s].map(bytes_of)).chain(rest),
        );
    }
    table
}

fn warnings(found: &Moves) -> Vec<String> {
    let stuck = |(problem, partitions): (&str, Vec<String>)| {
        let remedy =
            if problem.contains("throttled") { "; raise it with `ottla cluster moves --throttle SIZE`" } else { "" };
        format!("warning: {} cannot complete: {problem}{remedy}", named(&partitions))
    };
    let throttled = (!found.throttled_topics.is_empty()).then(|| {
        let topics = named(&Vec::from_iter(found.throttled_topics.iter().cloned()));
        format!("warning: replication is still throttled for {topics}; run `ottla cluster moves --no-throttle`")
    });
    found.problems().into_iter().map(stuck).chain(throttled).collect()
}

/// Waits until none of these partitions is reassigned any more. It outlasts failures of brokers and controllers.
pub(super) async fn wait(admin: &Admin, is_awaited: impl Fn(&TopicPartition) -> bool) -> anyhow::Result<()> {
    let (bar, mut samples) = (output::byte_bar(0), VecDeque::new());
    let (mut noted, mut stuck) = ((0, Instant::now()), BTreeSet::new());
    loop {
        match Box::pin(moves::sample(admin)).await {
            Ok(sample) => samples.push_back(sample),
            Err(error) if error.is_retriable() => bar.suspend(|| output::note(&format!("retrying: {error}"))),
            Err(error) => return Err(error.into()),
        }
        if let (Some(first), Some(last)) = (samples.front(), samples.back()) {
            let mut found = Moves::between(first, last);
            found.moves.retain(|one| is_awaited(&TopicPartition::new(one.topic.as_str(), one.partition)));
            if found.moves.is_empty() {
                bar.finish_and_clear();
                return Ok(());
            }
            if samples.len() < MIN_SAMPLES {
                found.moves.iter_mut().for_each(|one| (one.remaining_ms, one.problem) = (None, None));
            }
            let (copied, all) = found.bytes();
            bar.set_length(all);
            bar.set_position(copied);
            bar.set_message(found.outlook());
            if bar.is_hidden() && (noted.0 != found.moves.len() || noted.1.elapsed() >= NOTE_INTERVAL) {
                output::note(&found.summary());
                noted = (found.moves.len(), Instant::now());
            }
            // Each partition is reported once.
            found.moves.retain(|one| one.problem.is_some() && stuck.insert((one.topic.clone(), one.partition)));
            warnings(&found).iter().for_each(|warning| bar.suspend(|| output::note(warning)));
        }
        if samples.len() >= MAX_SAMPLES {
            samples.pop_front();
        }
        time::sleep(POLL).await;
    }
}
