//! `ottla restore`: writes a cluster or some topics from a backup into an Ottla cluster.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use ottla_backup::{Choice, Report, Repository, Restore, RestoreOptions};
use ottla_client::Admin;
use ottla_env::diagnostic::Diagnostic;
use ottla_tools::date_time::Utc;

use super::backup::{BackupArgs, PointArgs, report};
use super::connect::ConnectArgs;
use super::interrupts::Interrupts;
use super::units::{self, count};
use crate::exit;
use crate::output::{self, Table, bytes_of};

/// A continuous backup has a restore point within this distance of any time.
const NOTABLE_DISTANCE_MS: i64 = 120_000;

/// Flags of `restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    backup: BackupArgs,
    #[command(flatten)]
    point: PointArgs,
    /// Restore only this topic, optionally under a new name; repeatable [default: the whole cluster]
    #[arg(long = "topic", value_name = "TOPIC[=NEW_NAME]")]
    topics: Vec<String>,
    /// Omit this topic from the whole cluster; repeatable
    #[arg(long, value_name = "TOPIC", conflicts_with = "topics")]
    exclude: Vec<String>,
    /// Verify the backup and check the cluster, without changing it
    #[arg(long)]
    dry_run: bool,
    /// Do not restore group offsets
    #[arg(long)]
    no_groups: bool,
    /// Do not restore schemas
    #[arg(long)]
    no_schemas: bool,
    /// Do not restore ACLs
    #[arg(long)]
    no_acls: bool,
    /// With --topic, also restore the ACLs that applied to these topics
    #[arg(long, requires = "topics", conflicts_with = "no_acls")]
    acls: bool,
    /// Accept a restore point that lacks some of the selected records or groups
    #[arg(long)]
    allow_incomplete: bool,
    /// Replicas of each partition [default: as saved, adjusted to the cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Override a property of all restored topics; repeatable
    #[arg(long = "config", short = 'c', value_name = "KEY=VALUE", value_parser = units::property)]
    configs: Vec<(String, String)>,
    /// Instead of restoring, resume retention and compaction after a finished restore. This deletes expired records
    #[arg(long)]
    apply_retention: bool,
    /// Apply retention without asking for confirmation; required if there is no terminal
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl RestoreArgs {
    fn options(&self) -> RestoreOptions {
        let names = self.topics.iter().map(|text| text.split_once('=').unwrap_or((text, text)));
        RestoreOptions {
            choice: self.point.choice().unwrap_or_default(),
            topics: names.map(|(source, name)| (source.to_owned(), name.to_owned())).collect(),
            excluded: self.exclude.clone(),
            groups: !self.no_groups,
            // ACLs outlive a deleted topic, so the ones that its cluster lacks were revoked.
            acls: if self.topics.is_empty() { !self.no_acls } else { self.acls },
            schemas: !self.no_schemas,
            allows_incomplete: self.allow_incomplete,
            replication_factor: self.replication_factor,
            configs: self.configs.iter().cloned().collect(),
        }
    }
}

pub(super) async fn run(args: RestoreArgs) -> anyhow::Result<ExitCode> {
    let repository = args.backup.open().await?;
    let admin = Admin::clone(&*args.connect.admin().await?);
    if args.apply_retention {
        return apply_retention(&args, &repository, &admin).await;
    }
    if let Some(Choice::At(at_ms)) = args.point.choice() {
        output::note(&format!("using the last restore point at or before {}", Utc(at_ms)));
    }
    let counter = output::byte_counter("verified");
    let restore = Restore::prepare(repository, admin, args.options(), &|bytes| counter.inc(bytes)).await;
    drop(counter);
    let restore = restore.context("nothing was written")?;
    let Report { point, time_ms, bytes, resumed, .. } = *restore.report();
    if let Some(Choice::At(at_ms)) = args.point.choice()
        && at_ms - time_ms > NOTABLE_DISTANCE_MS
    {
        output::note(&format!(
            "warning: the last restore point before that time is {} older",
            units::duration(at_ms - time_ms)
        ));
    }
    if args.dry_run {
        return show(&args, restore.report(), &[]);
    }
    let shown = restore.report().warnings.clone();
    shown.iter().for_each(output::diagnostic);
    let verb = if resumed { "resuming" } else { "starting" };
    output::note(&format!(
        "verified {}; {verb} the restore of restore point {point} ({})",
        bytes_of(bytes),
        Utc(time_ms)
    ));
    let unfinished = format!(
        "the restore is unfinished, and its topics reject producers (repeat it with --point {point} to resume)"
    );
    let (bar, interrupts) = (output::byte_bar(bytes), Interrupts::listen());
    let progress = |bytes| bar.inc(bytes);
    let outcome = tokio::select! {
        outcome = restore.run(&progress) => Some(outcome),
        () = interrupts.first() => None,
    };
    bar.finish_and_clear();
    match outcome {
        Some(outcome) => show(&args, &outcome.context(unfinished)?, &shown),
        None => Ok(report("interrupted", &[unfinished], exit::CUT_SHORT).into()),
    }
}

fn show(args: &RestoreArgs, result: &Report, shown_warnings: &[Diagnostic]) -> anyhow::Result<ExitCode> {
    args.backup.output.show(result, || {
        let verb = if args.dry_run { "would restore" } else { "restored" };
        let mut parts =
            vec![count(result.topics.len(), "topic"), count(result.groups, "group"), count(result.acls, "ACL")];
        parts.extend((result.schemas > 0).then(|| count(result.schemas, "schema version")));
        let title =
            format!("{verb} {} from restore point {} ({})", parts.join(", "), result.point, Utc(result.time_ms));
        let mut table = Table::new(&["TOPIC", "PARTITIONS", "OFFSETS", "SUSPENDED RETENTION"]).titled(title);
        for topic in &result.topics {
            table.row([
                topic.name.clone(),
                topic.partitions.to_string(),
                topic.offsets.to_string(),
                properties(&topic.suspended_retention),
            ]);
        }
        vec![table]
    })?;
    report("aborted an open transaction", &result.aborted_transactions, exit::DONE);
    result.warnings.iter().filter(|warning| !shown_warnings.contains(warning)).for_each(output::diagnostic);
    if !args.dry_run && result.topics.iter().any(|topic| !topic.suspended_retention.is_empty()) {
        output::note(&format!(
            "retention and compaction are suspended, so the topics grow without limit; to set the saved values, repeat \
             the command with --point {} --apply-retention",
            result.point
        ));
    }
    Ok(ExitCode::SUCCESS)
}

fn properties(properties: &BTreeMap<String, String>) -> String {
    Vec::from_iter(properties.iter().map(|(key, value)| format!("{key}={value}"))).join(" ")
}

async fn apply_retention(args: &RestoreArgs, repository: &Repository, admin: &Admin) -> anyhow::Result<ExitCode> {
    if args.dry_run || !args.yes {
        if set_retention(args, repository, admin, true).await? == 0 || args.dry_run {
            return Ok(ExitCode::SUCCESS);
        }
        anyhow::ensure!(
            output::is_interactive(),
            "nothing was changed; add -y to let retention delete their old records"
        );
        args.connect.confirm_at_terminal("Let retention delete the old records of these topics?", false)?;
    }
    set_retention(args, repository, admin, false).await.map(|_| ExitCode::SUCCESS)
}

/// Sets the retention or only lists it. Returns the number of topics.
async fn set_retention(
    args: &RestoreArgs,
    repository: &Repository,
    admin: &Admin,
    dry_run: bool,
) -> anyhow::Result<usize> {
    let changes = ottla_backup::apply_retention(repository, admin, &args.options(), dry_run).await?;
    args.backup.output.show(&changes, || {
        let verb = if dry_run { "would set" } else { "set" };
        let mut table = Table::new(&["TOPIC", "RETENTION"])
            .titled(format!("{verb} the retention of {}", count(changes.len(), "topic")));
        changes.iter().for_each(|(topic, limits)| table.row([topic.clone(), properties(limits)]));
        vec![table]
    })?;
    Ok(changes.len())
}
