//! `ottla migrate check|wait`: the steps before and after a node changes between Apache Kafka and Ottla.
//!
//! ```text
//!   check FILE ── service: the running process ── child process with its user and environment
//!                                                   ├─ node: the server's startup checks, listeners, java, peers, back,
//!                                                   │        and in both directions acls, encoding and keys
//!                                                   └─ cluster, from the local metadata log
//!   check -b   ── remote ── cluster, from what the brokers disclose
//!   wait       ── health
//! ```

mod acls;
mod back;
mod changed_files;
mod cluster;
mod drop_in;
mod encoding;
mod health;
mod java;
mod keys;
mod listeners;
mod node;
mod peers;
mod remote;
mod report;
mod service;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use ottla_admin::units::period;
use ottla_env::fs;
use serde::{Deserialize, Serialize};

use super::connect::{self, ConnectArgs};
use crate::exit;
use crate::output::{self, Format, OutputArgs};
use node::Request;
use report::Report;
use service::Service;

/// The subcommands of `migrate`.
#[derive(Debug, Subcommand)]
pub(crate) enum MigrateCommand {
    /// List what would block, change or stop working if a node ran Ottla, without changing anything
    Check(CheckArgs),
    /// Wait until the next node may stop: all brokers respond, all replicas are in sync, and all voters have caught up
    Wait(WaitArgs),
    /// Run the checks of a node as its user. Reads the request from standard input
    #[command(hide = true)]
    CheckAsUser,
}

/// The program that a node changes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
enum Target {
    Ottla,
    Kafka,
}

/// Flags of `migrate check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Properties file of a node on this machine. Run the command as root or as the node's user. Without a file, only
    /// what the brokers disclose is checked
    #[arg(value_name = "SERVER.PROPERTIES")]
    file: Option<PathBuf>,
    /// The program that the node changes to; `kafka` checks the way back
    #[arg(long, value_enum, default_value = "ottla", value_name = "PROGRAM", requires_if("kafka", "file"))]
    to: Target,
    /// Write the systemd drop-in to this file if nothing blocks
    #[arg(long, value_name = "FILE", requires = "file")]
    drop_in: Option<PathBuf>,
    /// Add a property that only Ottla gets to the check and to the drop-in, such as ottla.http.listener=:7071
    #[arg(long, value_name = "KEY=VALUE", requires = "file", value_parser = own_property)]
    set: Vec<String>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Any other property would make the node behave differently than under Kafka, without a finding.
fn own_property(text: &str) -> Result<String, String> {
    let (name, value) = ottla_admin::units::key_value(text)?;
    let is_own = name.starts_with("ottla.");
    is_own.then(|| format!("{name}={value}")).ok_or_else(|| format!("set {name} in the properties file instead"))
}

/// Flags of `migrate wait`.
#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Fail after this time, such as 90s or 2h
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = period)]
    timeout: i64,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(command: MigrateCommand) -> anyhow::Result<ExitCode> {
    match command {
        MigrateCommand::Check(args) => return check(&args).await,
        MigrateCommand::Wait(args) => {
            let admin = connect::lazy(args.connect.endpoints(&health::TIMEOUTS, &[])?.kafka)?;
            // A negative period means no limit.
            let timeout = u64::try_from(args.timeout).map_or(Duration::MAX, Duration::from_millis);
            health::wait(&admin, timeout, |obstacle| output::note(&format!("waiting: {obstacle}"))).await?;
            println!("The next node may stop: all replicas are in sync, and all voters have caught up.");
            println!("{}", remote::programs(&admin).await?);
        }
        MigrateCommand::CheckAsUser => {
            let request: Request = serde_json::from_reader(io::stdin().lock())?;
            serde_json::to_writer(io::stdout().lock(), &node::check(&request).await)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn check(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    if let Some(path) = args.drop_in.as_ref().filter(|_| args.to == Target::Ottla) {
        drop_in::remove_earlier(path)?;
    }
    let (mut report, service) = match &args.file {
        Some(file) => {
            check_node(file, args.to, &args.set, true).await.map(|(report, service)| (report, Some(service)))?
        }
        None => (remote::check(&*args.connect.admin_with(&health::TIMEOUTS).await?).await?, None),
    };
    if args.file.is_none() || args.connect.is_explicit() {
        let admin = connect::lazy(args.connect.endpoints(&health::TIMEOUTS, &[])?.kafka)?;
        health::add_to(&mut report, &admin).await;
    } else {
        report.not_checked.push("whether the other nodes respond: specify the brokers with -b".to_owned());
    }
    report.finish(|line| match line.starts_with("ottla ") && !line.contains("--bootstrap-controller") {
        true => args.connect.complete(line),
        false => line.to_owned(),
    });
    // The report of a node comes from a process of its user, who must not write a part of a unit.
    report.drop_in = None;
    if let Some(service) = service.filter(|_| args.to == Target::Ottla && !report.is_blocked()) {
        let program = std::env::current_exe()?;
        report.drop_in = Some(drop_in::printable(&service, &program));
        if let Some(path) = &args.drop_in {
            fs::write_private(path, drop_in::text(&service, &program)).context("cannot write the drop-in")?;
        }
    }
    match args.output.format {
        Format::Table => write!(io::stdout().lock(), "{}", report.text(output::colours(&io::stdout())))?,
        Format::Json | Format::Yaml => args.output.show(&report, Vec::new)?,
    }
    Ok(ExitCode::from(if report.is_blocked() { exit::SERIOUS } else { exit::DONE }))
}

async fn check_node(file: &Path, target: Target, set: &[String], connects: bool) -> anyhow::Result<(Report, Service)> {
    let mut request = Request { target, service: Service::of(file)?, connects };
    request.service.overrides.extend_from_slice(set);
    let report = match request.service.process.is_some() {
        true => service::check_as_user(&mut request)?,
        false => node::check(&request).await,
    };
    Ok((report, request.service))
}

/// Why `ottla server` would exit with a properties file, why listeners could not use their dynamic properties, and
/// which directories it could not use.
///
/// # Errors
/// If this user cannot tell, because the node runs or will run as another one.
pub(super) async fn startup_problems(file: &Path) -> anyhow::Result<[Vec<String>; 3]> {
    let (report, service) = check_node(file, Target::Ottla, &[], false).await?;
    let problems = [&node::STARTUP[..], &[node::LISTENER], &[node::DIRECTORY]].map(|checks| {
        let found = report.findings.iter().filter(|finding| checks.contains(&&*finding.check));
        found.map(|finding| finding.seen.clone()).collect::<Vec<_>>()
    });
    match problems.iter().flatten().find(|problem| service.process.is_none() && problem.contains(&node::denied())) {
        Some(problem) => anyhow::bail!("{problem}; run the command as the node's user"),
        None => Ok(problems),
    }
}
