//! `ottla doctor`: looks at a cluster as its clients do, or at a properties file and this machine, and says what will
//! hurt.

mod file;
mod machine;
#[cfg(all(test, debug_assertions))]
mod sim_tests;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use ottla_admin::doctor::collect::{self, Collected};
use ottla_admin::doctor::facts::Facts;
use ottla_admin::doctor::finding::{Finding, Severity, named};
use ottla_admin::doctor::{NodeCertificate, Report, summary};
use ottla_admin::endpoints::CONNECT;
use ottla_client::{Admin, Error};

use super::connect::ConnectArgs;
use crate::exit;
use crate::output::{self, Format, OutputArgs, Table};

/// Time to connect to a broker. A firewall that swallows connections costs as much for each of them.
pub(super) const SETUP_TIMEOUT_MS: &str = "4000";

/// Flags of `doctor`.
#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Check a node's properties file and this machine, or a standalone server's properties file, without starting the
    /// server
    #[arg(value_name = "SERVER.PROPERTIES")]
    file: Option<PathBuf>,
    /// Also check the connectors and tasks of this Kafka Connect worker's cluster
    #[arg(long = "connect", value_name = "URL", conflicts_with = "file")]
    connect_worker: Option<String>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Looks at a cluster.
///
/// # Errors
/// When no broker describes the cluster.
pub(super) async fn examine(admin: &Admin, connect: &ConnectArgs) -> Result<(Facts, Report), Error> {
    Ok(evaluate(collect::cluster(admin).await?, connect))
}

fn evaluate(Collected { mut facts, not_checked }: Collected, connect: &ConnectArgs) -> (Facts, Report) {
    machine::add_local_brokers(&mut facts);
    let mut report = Report::of(&facts, not_checked);
    report.findings.iter_mut().for_each(|finding| finding.complete(|command| connect.complete(command)));
    (facts, report)
}

pub(super) async fn run(args: DoctorArgs) -> anyhow::Result<ExitCode> {
    let (facts, report) = match &args.file {
        Some(file) => {
            let facts = file::read(file).await?;
            let not_checked = facts.certificates.iter().flat_map(|of_file| of_file.not_checked.clone()).collect();
            let report = Report::of(&facts, not_checked);
            (facts, report)
        }
        None => {
            let timeouts = [("socket.connection.setup.timeout.ms", SETUP_TIMEOUT_MS)];
            let endpoints = args.connect.endpoints(&timeouts, &[(CONNECT, args.connect_worker.as_deref())])?;
            let admin = args.connect.session(&endpoints.kafka).await?;
            let mut collected = collect::cluster(&admin).await?;
            if let Some(client) = endpoints.client(CONNECT)? {
                match collect::connectors::failures(&client).await {
                    Ok(failures) => collected.facts.connector_failures = failures,
                    Err(error) if args.connect_worker.is_none() => {
                        collected.not_checked.push(format!("connectors: {error}"))
                    }
                    Err(error) => return Err(error).context("cannot read the states of the connectors"),
                }
            } else if collected.facts.topics.iter().any(|topic| topic.name.contains("connect-status")) {
                collected.not_checked.push("connectors: specify a worker with --connect URL".to_owned());
            }
            evaluate(collected, &args.connect)
        }
    };
    match args.output.format {
        Format::Table => print(&facts, &report)?,
        Format::Json | Format::Yaml => args.output.show(&report, Vec::new)?,
    }
    let is_serious = report.findings.iter().any(|finding| finding.severity == Severity::Serious);
    Ok(ExitCode::from(if is_serious { exit::SERIOUS } else { exit::DONE }))
}

fn print(facts: &Facts, report: &Report) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let colours = output::colours(&io::stdout());
    for finding in &report.findings {
        write!(out, "{}", text(finding, colours))?;
    }
    if !report.certificates.is_empty() {
        writeln!(out, "{}", certificates(&report.certificates).render(colours))?;
    }
    for question in &report.not_checked {
        writeln!(out, "not checked: {question}")?;
    }
    writeln!(out, "{}", summary(facts, &report.findings, &report.not_checked))?;
    out.flush()
}

fn certificates(served: &[NodeCertificate]) -> Table {
    /// The first eight bytes tell certificates apart. JSON and YAML have all.
    const FINGERPRINT_CHARS: usize = 23;
    let columns = ["NODE", "LISTENER", "SUBJECT", "ISSUER", "EXPIRES", "SHA-256 BEGINS WITH"];
    let mut table = Table::new(&columns).titled("certificates that the listeners serve");
    for NodeCertificate { node, certificate: c } in served {
        let cells = [node, &c.listener, &c.subject, &c.issuer, &c.expires].map(Clone::clone);
        table.row(cells.into_iter().chain([c.sha256.chars().take(FINGERPRINT_CHARS).collect()]));
    }
    table
}

/// A finding as a paragraph.
fn text(finding: &Finding, colours: bool) -> String {
    let colour = match finding.severity {
        _ if !colours => "",
        Severity::Serious => "\x1b[31;1m",
        Severity::Warning => "\x1b[33;1m",
        Severity::Advice => "\x1b[1m",
    };
    let plain = if colours { "\x1b[0m" } else { "" };
    let Finding { severity, on, seen, why, remedy, .. } = finding;
    let mut text = format!("{colour}{}{plain}: {}: {seen}\n  {why}\n  {}:\n", severity.name(), named(on), remedy.how);
    remedy.text.lines().for_each(|line| text.push_str(&format!("    {line}\n")));
    text.push('\n');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_says_what_was_seen_why_it_hurts_and_what_to_paste() {
        let finding = Finding::serious("x", ["broker 1".to_owned()], "a=1").because("It hurts.").set("a=2\nb=3");
        let expected =
            "serious: broker 1: a=1\n  It hurts.\n  in server.properties, then restart the node:\n    a=2\n    b=3\n\n";
        assert_eq!(text(&finding, false), expected);
        assert!(summary(&Facts::default(), &[finding], &[]).ends_with("1 serious, 0 warnings, 0 suggestions"));
        assert!(summary(&Facts::default(), &[], &["topics".to_owned()]).ends_with("; 1 check could not run"));
    }
}
