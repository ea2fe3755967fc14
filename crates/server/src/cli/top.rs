//! `ottla top`: what a cluster does now, in the terminal. In a pipe it prints once.
//!
//! ```text
//!   brokers ── sample ─┬─> report (rates between two samples) ── grid ──> screen, or tables
//!   /metrics ──────────┘                                             keys ──^
//! ```

mod grid;
mod metrics;
mod pace;
mod report;
mod sample;
mod screen;

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use crossterm::event::{self, Event};
use ottla_client::Error;
use ottla_env::task::{self, JoinHandle};
use ottla_env::time::{self, Instant};
use tokio::sync::mpsc;

use super::connect::ConnectArgs;
use super::interrupts::Interrupts;
use crate::output::{Format, OutputArgs, Table};
use grid::View;
use pace::Paces;
use report::Report;
use sample::{Sample, Sampler};
use screen::{Screen, State};

/// Events of the terminal that wait to be handled.
const EVENTS_MAX: usize = 64;
/// How long a broker may take before the figures count as old.
const PATIENCE_MS: &str = "5000";

fn interval(text: &str) -> Result<Duration, String> {
    let interval = Some(ottla_admin::date_time::seconds(text)?).filter(|given| (1..=3600).contains(&given.as_secs()));
    interval.ok_or_else(|| "the interval must be from 1s to 1h".to_owned())
}

/// Flags of `top`.
#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// Refresh interval in seconds
    #[arg(long, short = 'i', value_name = "SECONDS", default_value = "2", value_parser = interval)]
    interval: Duration,
    /// Print the tables once and exit, as when the output is not a terminal
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: TopArgs) -> anyhow::Result<ExitCode> {
    // The session would announce a wait in the middle of the screen.
    let admin = (*args.connect.admin_with(&[("default.api.timeout.ms", PATIENCE_MS)]).await?).clone();
    let sampler = Sampler::new(admin).await;
    let interval = args.interval;
    let first = sampler.take().await?;
    let is_live =
        !args.once && args.output.format == Format::Table && io::stdout().is_terminal() && io::stdin().is_terminal();
    if is_live {
        live(sampler, first, interval).await?;
    } else {
        time::sleep(interval).await;
        let (second, mut paces) = (sampler.take().await?, Paces::default());
        [&first, &second].into_iter().for_each(|sample| paces.add(sample));
        let report = Report::between(&first, &second, &paces);
        args.output.show(&report, || tables(&report))?;
    }
    Ok(ExitCode::SUCCESS)
}

const MISSING_GROUPS: &str = "the list of groups may be incomplete: a coordinator is unavailable, or hidden by ACLs";

fn tables(report: &Report) -> Vec<Table> {
    let table = |view: View| grid::table(report, view, view.first_sort(), false, "").titled(view.title());
    let has_rows = |view: &View| match view {
        View::Topics | View::Nodes => true,
        View::Groups => !report.groups.is_empty(),
        View::Partitions => !report.partitions.is_empty(),
        View::Clients => !report.clients.is_empty(),
    };
    let lost = report.lost_majority.iter().map(|lost| Table::new(&[]).titled(lost.message.clone()));
    let missing = report.groups_may_be_missing.then(|| Table::new(&[]).titled(MISSING_GROUPS));
    lost.chain(View::ALL.into_iter().filter(has_rows).map(table)).chain(missing).collect()
}

/// Reads keys on a thread of its own, which ends with the process.
fn events() -> io::Result<mpsc::Receiver<Event>> {
    let (sender, receiver) = mpsc::channel(EVENTS_MAX);
    task::thread("keys", move || {
        while let Ok(event) = event::read() {
            if sender.blocking_send(event).is_err() {
                return;
            }
        }
    })?;
    Ok(receiver)
}

fn look(sampler: &Sampler) -> JoinHandle<Result<Sample, Error>> {
    let sampler = sampler.clone();
    task::spawn("sample", async move { sampler.take().await })
}

async fn live(sampler: Sampler, first: Sample, interval: Duration) -> anyhow::Result<()> {
    let interrupts = Interrupts::listen();
    let screen = Screen::open().context("cannot use the terminal; use --once to print the tables")?;
    let mut events = events()?;
    let (mut state, mut trouble) = (State::default(), None);
    let mut paces = Paces::default();
    paces.add(&first);
    let mut report = Report::between(&first, &first, &paces);
    let mut before = first;
    let mut next = Instant::now() + interval;
    let mut looking: Option<JoinHandle<_>> = None;
    loop {
        screen.draw(&mut state, &report, trouble.as_deref())?;
        tokio::select! {
            event = events.recv() => match event {
                Some(Event::Key(key)) if !state.press(key) => return Ok(()),
                Some(_) => {}
                None => return Ok(()),
            },
            () = interrupts.first() => return Ok(()),
            () = time::sleep_until(next), if looking.is_none() => {
                next = Instant::now() + interval;
                looking = (!state.is_paused).then(|| look(&sampler));
            }
            Some(outcome) = async { Some(looking.as_mut()?.await) }, if looking.is_some() => {
                looking = None;
                match outcome? {
                    Ok(now) => {
                        paces.add(&now);
                        report = Report::between(&before, &now, &paces);
                        (before, trouble) = (now, None);
                    }
                    Err(error) => trouble = Some(error.to_string()),
                }
            }
        }
    }
}
