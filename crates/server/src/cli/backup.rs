//! `ottla backup run|list|status|verify|prune`. Only `run` connects to a cluster.

mod run;

use std::io::Write as _;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use ottla_backup::{Choice, History, Location, Repository, Summary};
use ottla_env::time;
use ottla_tools::date_time::Utc;
use rustix::fs::Mode;
use serde_json::json;

use super::units::{self, count};
use crate::exit;
use crate::output::{self, OutputArgs, Table, bytes_of};

/// A command for backups.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Add a restore point to the backup of any Kafka cluster, once or continuously
    Run(Box<run::RunArgs>),
    /// List restore points
    List {
        #[command(flatten)]
        backup: BackupArgs,
        /// Number of restore points to show; 0 for all
        #[arg(long, value_name = "N", default_value_t = 20)]
        last: usize,
    },
    /// Show the age of the newest complete restore point, and check that its objects exist
    Status {
        #[command(flatten)]
        backup: BackupArgs,
        /// Exit with status 1 if it is older than this, such as 10min
        #[arg(long, value_name = "DURATION", value_parser = units::period)]
        max_age: Option<i64>,
        /// Print its time as a Prometheus metric
        #[arg(long, conflicts_with = "format")]
        prometheus: bool,
    },
    /// Read and check all data of one restore point, or by default of all
    Verify {
        #[command(flatten)]
        backup: BackupArgs,
        #[command(flatten)]
        point: PointArgs,
    },
    /// Delete old restore points, and the records that only they contain
    Prune {
        #[command(flatten)]
        backup: BackupArgs,
        /// History to keep before the newest complete restore point, such as 30d
        #[arg(long, value_name = "DURATION", value_parser = units::period)]
        keep: i64,
        /// Only show what would be deleted
        #[arg(long)]
        dry_run: bool,
        /// Delete without asking for confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
}

/// The flags of every command that uses a backup.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// A directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX
    location: String,
    /// Address of an S3-compatible or other self-hosted object store
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

impl BackupArgs {
    fn location(&self) -> anyhow::Result<Location> {
        Location::parse(&self.location, self.endpoint.clone())
    }

    pub(super) async fn open(&self) -> anyhow::Result<Repository> {
        output::announced(|| self.location.clone(), Repository::open(&self.location()?)).await
    }
}

/// The flags that select a restore point.
#[derive(Debug, Args)]
pub(crate) struct PointArgs {
    /// Use the last restore point at or before a time: 2026-01-31T12:30Z, 2026-01-31T13:30+01:00 or "2h ago"
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    at: Option<i64>,
    /// Use the restore point with this number
    #[arg(long, value_name = "N", conflicts_with = "at")]
    point: Option<u64>,
}

impl PointArgs {
    pub(super) fn choice(&self) -> Option<Choice> {
        self.at.map(Choice::At).or(self.point.map(Choice::Point))
    }
}

/// Unlike other commands, a restore does not assume UTC: the wrong hour would restore the wrong data.
fn past_time(text: &str) -> Result<i64, String> {
    let (text, now_ms) = (text.trim(), time::wall_clock_ms());
    if let Some(age) = text.strip_suffix("ago") {
        return Ok(now_ms - units::period(age)?);
    }
    match ottla_admin::date_time::zoned_timestamp(text) {
        Ok(ms) if ms > now_ms => Err(format!("{} is in the future", Utc(ms))),
        outcome => outcome.map_err(|expected| format!("{expected}, or \"2h ago\"")),
    }
}

impl BackupCommand {
    pub(super) fn is_service(&self) -> bool {
        matches!(self, Self::Run(args) if args.continuous)
    }

    /// Whether it reads or writes the records of a backup, and not only its indexes.
    pub(super) fn handles_records(&self) -> bool {
        matches!(self, Self::Run(_) | Self::Verify { .. } | Self::Prune { .. })
    }
}

pub(super) async fn run(command: BackupCommand) -> anyhow::Result<ExitCode> {
    if matches!(command, BackupCommand::Run(_) | BackupCommand::Prune { .. }) {
        // The files contain all records of the cluster, regardless of its ACLs.
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
    }
    let status = match command {
        BackupCommand::Run(args) => run::run(*args).await,
        BackupCommand::List { backup, last } => list(&backup, if last == 0 { usize::MAX } else { last }).await,
        BackupCommand::Status { backup, max_age, prometheus } => status(&backup, max_age, prometheus).await,
        BackupCommand::Verify { backup, point } => verify(&backup, point.choice()).await,
        BackupCommand::Prune { backup, keep, dry_run, yes } => {
            output::confirm(&format!("Delete the old restore points in {}?", backup.location), yes || dry_run)?;
            prune(&backup, keep, dry_run).await
        }
    };
    status.map(ExitCode::from)
}

/// Prints findings on standard error. Returns `status` if there are any.
pub(super) fn report(label: &str, findings: &[String], status: u8) -> u8 {
    findings.iter().for_each(|finding| output::note(&format!("{label}: {finding}")));
    if findings.is_empty() { exit::DONE } else { status }
}

fn state(summary: &Summary) -> &'static str {
    if summary.complete { "complete" } else { "incomplete" }
}

async fn list(args: &BackupArgs, last: usize) -> anyhow::Result<u8> {
    let history = History::read(&args.open().await?, last).await?;
    args.output.show(&history, || {
        let mut table = Table::new(&["POINT", "TIME", "STATE", "TOPICS", "GROUPS", "ADDED", "NOTES"]);
        for summary in &history.points {
            let mut notes = summary.problems.iter().chain(&summary.events);
            let first = notes.next().cloned().unwrap_or_default();
            table.row([
                summary.point.to_string(),
                Utc(summary.time_ms).to_string(),
                state(summary).to_owned(),
                summary.topics.to_string(),
                summary.groups.to_string(),
                bytes_of(summary.added_bytes),
                first + notes.next().map_or("", |_| " (more with -o yaml)"),
            ]);
        }
        vec![table]
    })?;
    Ok(report("damage", &history.damage, exit::DAMAGE))
}

async fn status(args: &BackupArgs, max_age_ms: Option<i64>, as_metric: bool) -> anyhow::Result<u8> {
    const METRIC: &str = "ottla_backup_last_complete_timestamp_seconds";
    let repository = args.open().await?;
    let complete = History::last_complete(&repository, u64::MAX).await?;
    let age_ms = complete.as_ref().map(|summary| time::wall_clock_ms() - summary.time_ms);
    let mut newest = History::read(&repository, 1).await?;
    let missing = match &complete {
        Some(summary) => ottla_backup::missing_objects(&repository, summary.point).await?,
        None => Vec::new(),
    };
    let (is_intact, is_lost) = (missing.is_empty(), newest.points.iter().any(|summary| summary.lost_after.is_some()));
    newest.damage.extend(missing);
    if as_metric {
        let seconds = complete.filter(|_| is_intact).map_or(0, |summary| summary.time_ms / 1000);
        writeln!(std::io::stdout(), "# TYPE {METRIC} gauge\n{METRIC} {seconds}")?;
    } else {
        let sentence = complete.as_ref().zip(age_ms).map(|(Summary { point, time_ms, .. }, age_ms)| {
            format!(
                "the newest complete restore point is {point}, from {} ({} ago){}",
                Utc(*time_ms),
                units::duration(age_ms),
                if is_intact { "" } else { ", but it is damaged" }
            )
        });
        let result = json!({"age_ms": age_ms, "last_complete": complete, "newest": newest.points.last(), "damage": newest.damage});
        args.output.done(&result, sentence.as_deref().unwrap_or("no restore point is complete"))?;
    }
    for summary in &newest.points {
        report(&format!("restore point {} is incomplete", summary.point), &summary.problems, exit::DONE);
    }
    // A time in the future would otherwise hide a stopped backup.
    let is_recent = age_ms.is_some_and(|age_ms| max_age_ms.is_none_or(|max| age_ms.abs() <= max));
    Ok(report("damage", &newest.damage, exit::DAMAGE).max(if is_recent && !is_lost {
        exit::DONE
    } else {
        exit::FAILURE
    }))
}

async fn verify(args: &BackupArgs, choice: Option<Choice>) -> anyhow::Result<u8> {
    let repository = args.open().await?;
    let counter = output::byte_counter("verified");
    let verified = ottla_backup::verify(&repository, choice, &|bytes| counter.inc(bytes)).await?;
    drop(counter);
    let sentence = match verified.damage.is_empty() {
        true => format!("no damage in {} with {}", count(verified.points, "restore point"), bytes_of(verified.bytes)),
        false => "the backup is damaged; if `verify --point` also fails for the newest restore point, \
                  `ottla backup run --full` copies all records again"
            .to_owned(),
    };
    args.output.done(&verified, &sentence)?;
    Ok(report("incomplete", &verified.problems, exit::FAILURE).max(report("damage", &verified.damage, exit::DAMAGE)))
}

async fn prune(args: &BackupArgs, keep_ms: i64, dry_run: bool) -> anyhow::Result<u8> {
    let pruned = ottla_backup::prune(&args.open().await?, keep_ms, dry_run).await?;
    let verb = if dry_run { "would delete" } else { "deleted" };
    args.output.done(
        &pruned,
        &format!("{verb} {} and {} of records", count(pruned.points, "restore point"), bytes_of(pruned.bytes)),
    )?;
    Ok(report_kept(&pruned))
}

/// Prints what pruning could not delete, and returns the exit status.
fn report_kept(pruned: &ottla_backup::Pruned) -> u8 {
    if let Some(point) = pruned.held_point {
        output::note(&format!(
            "restore point {point} and later ones are kept for a restore or verification (see holds/)"
        ));
    }
    report("damage", &pruned.damage, exit::DAMAGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_requires_its_zone() {
        for text in ["2001-09-09T01:46:40Z", "2001-09-09 03:46:40 +02:00", "2001-09-09 01:46:40 UTC", "1000000000000"] {
            assert_eq!(past_time(text), Ok(1_000_000_000_000), "{text}");
        }
        for text in ["2001-09-09T01:46", "2001-09-09", "12:30", "9999-01-01T00:00Z", "-2h ago"] {
            assert!(past_time(text).is_err(), "{text}");
        }
        assert!(past_time("2h ago").unwrap() <= time::wall_clock_ms() - 7_200_000);
    }
}
