//! The command line.

use std::time::Duration;

use clap::Parser;

use crate::plan::Selection;
use crate::{reduce, run, search};

#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask sim deployment")]
enum Command {
    /// Run seeds for some time
    Run {
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// The first seed [default: derived from the current time]
        #[arg(long)]
        first: Option<u64>,
        /// Run at most this many seeds
        #[arg(long, default_value_t = u64::MAX, hide_default_value = true)]
        seeds: u64,
        /// Use at most this many CPUs
        #[arg(long)]
        jobs: Option<usize>,
        #[command(flatten)]
        selection: Selection,
    },
    /// Run one seed, and print its steps
    Replay {
        seed: u64,
        /// Also print the log lines that match a filter, such as `info` or `warn,ottla_broker=debug`
        #[arg(long)]
        log: Option<String>,
        #[command(flatten)]
        selection: Selection,
    },
    /// Remove the steps and features that the failure of a seed does not need
    Reduce {
        seed: u64,
        #[command(flatten)]
        selection: Selection,
    },
}

/// Runs the command line.
///
/// # Errors
/// If a run fails.
pub fn main() -> anyhow::Result<()> {
    match Command::parse() {
        Command::Run { seconds, first, seeds, jobs, selection } => {
            let first = first.unwrap_or_else(|| ottla_env::time::wall_clock_ms().unsigned_abs());
            search::run(first..first.saturating_add(seeds), Duration::from_secs(seconds), jobs, &selection)
        }
        Command::Replay { seed, log, selection } => {
            run::replay(seed, &selection, log.as_deref());
            Ok(())
        }
        Command::Reduce { seed, selection } => reduce::run(seed, selection),
    }
}
