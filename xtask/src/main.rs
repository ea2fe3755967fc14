//! The development tasks of the repository. They need no tool other than Rust to start.
//!
//! Imports run downward only, and `tidy/circles.rs` rejects a cycle:
//!
//! ```text
//!   command line   commands.rs, help.rs
//!   test runs      quick.rs (`test`), deep.rs (`test --deep`)
//!   suites         check.rs, tidy/, licences.rs       format, lints and the layout of the repository
//!                  simulation.rs, simulator.rs        `sim`
//!                  stress.rs, fuzz.rs, compat/chaos/  `stress`
//!                  compat/                            `compat`
//!                  bench.rs, instructions.rs, weight.rs                          `bench`
//!                  package.rs, publishable.rs, notices.rs, macos.rs   `release`
//!   shared code    suites.rs                          the binary under test, and how steps are run
//!                  prepare/                           installs what tests need into target/
//!                  packages.rs, binaries.rs, test_build.rs, slow_tests.rs   selects, builds and runs Rust tests
//!                  count.rs, strict.rs                counts results and skipped tests
//!                  planted.rs                         a copy of the tree with planted bugs
//!                  rule.rs                            recorded measurements
//!                  shell.rs                           child processes and directories
//! ```
//!
//! Only `fmt`, `fix`, `docs`, `bench` and the flag `--write` change files of the repository.
#![allow(
    clippy::disallowed_methods,
    reason = "a build tool runs outside the product: files, processes and clocks are its trade, and nothing simulates it"
)]

mod bench;
#[expect(
    clippy::disallowed_types,
    reason = "parking_lot would slow the build of xtask down, which every verb waits for"
)]
mod binaries;
mod check;
mod commands;
mod compat;
mod count;
mod deep;
mod fuzz;
mod help;
mod instructions;
mod licences;
mod macos;
mod notices;
mod package;
mod packages;
mod planted;
mod prepare;
mod publishable;
mod quick;
mod rule;
mod shell;
mod simulation;
mod simulator;
mod slow_tests;
mod stress;
mod strict;
mod suites;
mod test_build;
mod tidy;
mod weight;

use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match commands::run(&args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            // The sentence alone: a backtrace of a build tool helps nobody.
            eprintln!("xtask: {e:#}");
            ExitCode::FAILURE
        }
    }
}
