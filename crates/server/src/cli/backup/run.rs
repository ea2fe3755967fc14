//! `ottla backup run`: the schedule of restore points and pruning, and graceful shutdown.

use std::time::Duration;

use clap::Args;
use ottla_backup::{Backup, BackupOptions, Conflict, Pruned, Repository, Round, Summary};
use ottla_client::Admin;
use ottla_env::time;
use ottla_link::catalog::Selection;
use ottla_tools::date_time::Utc;

use super::{BackupArgs, report, report_kept, state};
use crate::cli::connect::ConnectArgs;
use crate::cli::interrupts::Interrupts;
use crate::cli::units::{self, count};
use crate::exit;
use crate::output::{self, bytes_of};

/// How long records are still copied after a signal.
const GRACE: Duration = Duration::from_secs(5);
/// How long after a signal the command exits even if the cluster or the store is unresponsive.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);
/// The longest wait after a failed round or an incomplete restore point.
const RETRY_MS: i64 = 60_000;
/// A continuous backup survives a collision with a single run, but yields to another continuous one.
const MAX_CONFLICTS: u32 = 3;

/// Flags of `run`.
#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    backup: BackupArgs,
    /// Keep adding restore points until SIGTERM or Ctrl-C
    #[arg(long)]
    pub(super) continuous: bool,
    /// Time between restore points [default: 1min]
    #[arg(long, value_name = "DURATION", value_parser = interval, requires = "continuous")]
    interval: Option<i64>,
    /// Also prune restore points that are older than this, such as 30d [default: keep all]
    #[arg(long, value_name = "DURATION", value_parser = units::period)]
    keep: Option<i64>,
    /// Only topics that match this regular expression; repeatable
    #[arg(long, value_name = "REGEX")]
    topics: Vec<String>,
    /// Omit topics that match this regular expression; repeatable
    #[arg(long, value_name = "REGEX")]
    exclude_topics: Vec<String>,
    /// Omit groups that match this regular expression; repeatable
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Vec<String>,
    /// Topic of the schema registry, which is included unless it is excluded
    #[arg(long, value_name = "TOPIC", default_value = "_schemas")]
    schemas_topic: String,
    /// Allow other topics and groups than the previous run selected
    #[arg(long)]
    change_selection: bool,
    /// Do not save ACLs
    #[arg(long)]
    no_acls: bool,
    /// Confirm the loss of all topics that the last run has reported, so that earlier restore points can expire
    #[arg(long, conflicts_with = "continuous")]
    accept_data_loss: bool,
    /// Copy all records again, so that the new restore point depends on no existing object
    #[arg(long)]
    full: bool,
    /// Bytes to read per second, such as 50MB
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    throttle: Option<i64>,
    #[command(flatten)]
    connect: ConnectArgs,
}

fn interval(text: &str) -> Result<i64, String> {
    Some(units::period(text)?).filter(|ms| *ms >= 1000).ok_or_else(|| "the interval must be at least 1s".to_owned())
}

pub(super) async fn run(args: RunArgs) -> anyhow::Result<u8> {
    let selection = Selection {
        topics: args.topics.clone(),
        exclude_topics: args.exclude_topics.clone(),
        exclude_groups: args.exclude_groups.clone(),
        ..Selection::default()
    };
    let options = BackupOptions {
        selection,
        changes_selection: args.change_selection,
        schemas_topic: args.schemas_topic.clone(),
        is_full: args.full,
        omits_acls: args.no_acls,
        accepts_data_loss: args.accept_data_loss,
        bytes_per_second: args.throttle.map(i64::unsigned_abs),
    };
    let location = args.backup.location()?;
    let admin = Admin::clone(&*args.connect.admin().await?);
    let mut backup = output::announced(|| location.to_string(), Backup::open(admin, &location, options)).await?;
    let (repository, interrupts) = (backup.repository().clone(), Interrupts::listen());
    let work = async {
        match args.continuous {
            true => continuously(&mut backup, args.interval.unwrap_or(60_000), &interrupts).await,
            false => once(&mut backup, &args, &interrupts).await,
        }
    };
    tokio::select! {
        outcome = work => outcome,
        never = prune_periodically(&repository, args.keep.filter(|_| args.continuous)) => never,
        () = interrupts.second() => Ok(exit::CUT_SHORT),
        () = after_signal(&interrupts, SHUTDOWN_TIMEOUT) => Ok(exit::CUT_SHORT),
    }
}

async fn after_signal(interrupts: &Interrupts, delay: Duration) {
    interrupts.first().await;
    time::sleep(delay).await;
}

async fn once(backup: &mut Backup, args: &RunArgs, interrupts: &Interrupts) -> anyhow::Result<u8> {
    let counter = output::byte_counter("copied");
    let (mut added_bytes, mut events) = (0, Vec::new());
    let Round { summary, omitted, .. } = loop {
        let mut round = backup.round(interrupts.first(), &|bytes| counter.inc(bytes)).await?;
        added_bytes += round.summary.added_bytes;
        events.append(&mut round.summary.events);
        if !round.has_more || interrupts.any() {
            break round;
        }
        counter.suspend(|| output::note(&format!("{} saved; continuing", bytes_of(added_bytes))));
    };
    drop(counter);
    let summary = Summary { added_bytes, events, ..summary };
    let content = format!(
        "{}, {}, {} added",
        count(summary.topics, "topic"),
        count(summary.groups, "group"),
        bytes_of(added_bytes)
    );
    let sentence =
        format!("restore point {} ({}) is {}: {content}", summary.point, Utc(summary.time_ms), state(&summary));
    args.backup.output.done(&summary, &sentence)?;
    report("warning", &[omitted, summary.events].concat(), exit::DONE);
    let status =
        report("incomplete", &summary.problems, if interrupts.any() { exit::CUT_SHORT } else { exit::FAILURE });
    if let Some(keep_ms) = args.keep.filter(|_| !interrupts.any()) {
        return Ok(status.max(report_kept(&ottla_backup::prune(backup.repository(), keep_ms, false).await?)));
    }
    Ok(status)
}

async fn continuously(backup: &mut Backup, interval_ms: i64, interrupts: &Interrupts) -> anyhow::Result<u8> {
    let (mut conflicts, mut logged) = (0, Vec::new());
    loop {
        let is_last = interrupts.any();
        let outcome = backup.round(after_signal(interrupts, GRACE), &drop).await;
        let scheduled_ms = until_next_round(time::wall_clock_ms(), interval_ms);
        let wait_ms = match outcome {
            Ok(Round { summary, omitted, has_more }) => {
                for omitted in omitted.iter().filter(|omitted| !logged.contains(*omitted)) {
                    tracing::warn!(omitted, "the backup omits a part of the cluster");
                }
                log(&summary);
                (conflicts, logged) = (0, omitted);
                match summary.complete {
                    true if is_last => return Ok(exit::DONE),
                    false if interrupts.any() => return Ok(exit::CUT_SHORT),
                    _ if has_more => 0,
                    true => scheduled_ms,
                    false => scheduled_ms.min(RETRY_MS),
                }
            }
            Err(error) => {
                conflicts += u32::from(error.is::<Conflict>());
                if conflicts == MAX_CONFLICTS || interrupts.any() {
                    return Err(error);
                }
                tracing::error!(error = output::with_causes(&error), "failed to write a restore point; retrying");
                scheduled_ms.min(RETRY_MS)
            }
        };
        // After a signal, a last round saves what was written since the previous one.
        let _ = time::timeout(Duration::from_millis(wait_ms.unsigned_abs()), interrupts.first()).await;
    }
}

/// Rounds start shortly before each multiple of the interval, so that `--at 12:30` selects 12:29:58, not 12:29:00.
fn until_next_round(now_ms: i64, interval_ms: i64) -> i64 {
    const LEAD_MS: i64 = 2000;
    interval_ms - (now_ms + LEAD_MS).rem_euclid(interval_ms)
}

fn log(summary: &Summary) {
    let Summary { point, topics, groups, added_bytes, .. } = *summary;
    for change in &summary.events {
        tracing::warn!(point, change, "the restore point does not continue the previous one");
    }
    if summary.complete {
        tracing::info!(point, topics, groups, added_bytes, "wrote a restore point");
    } else {
        tracing::warn!(point, added_bytes, problems = summary.problems.join("; "), "wrote an incomplete restore point");
    }
}

async fn prune_periodically(repository: &Repository, keep_ms: Option<i64>) -> anyhow::Result<u8> {
    let Some(keep_ms) = keep_ms else { return std::future::pending().await };
    loop {
        if let Err(error) = prune(repository, keep_ms).await {
            tracing::error!(error = output::with_causes(&error), "failed to prune the backup");
        }
        // Pruning reads the index of every old object, so it runs only as often as it can free much.
        time::sleep(Duration::from_millis((keep_ms.unsigned_abs() / 10).clamp(5000, 86_400_000))).await;
    }
}

async fn prune(repository: &Repository, keep_ms: i64) -> anyhow::Result<()> {
    let Pruned { points, bytes, held_point, damage } = ottla_backup::prune(repository, keep_ms, false).await?;
    tracing::info!(points, bytes, held_point, "pruned the backup");
    damage.iter().for_each(|damage| tracing::warn!(damage, "cannot prune an object"));
    Ok(())
}
