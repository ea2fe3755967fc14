//! `release macos`: type-checks the code for Apple silicon on any host. Nothing is linked or run.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::count::Count;
use crate::shell::{Cmd, target};

const TARGET: &str = "aarch64-apple-darwin";

/// The verb. `args` are passed to `cargo check`.
pub(crate) fn check(args: &[String]) -> Result<()> {
    require_target()?;
    run(args)
}

/// Counts the check as one test.
pub(crate) fn gate(count: &mut Count) -> Result<()> {
    if count.or_skip("type check for macOS", require_target()).is_some() {
        run(&[])?;
        count.passed += 1;
    }
    Ok(())
}

fn run(args: &[String]) -> Result<()> {
    let check = Cmd::cargo(["check", "--locked", "--target", TARGET, "--target-dir"]).args([target().join("macos")]);
    // Dependencies written in C require Apple's SDK. A type check does not use their objects, so they are not compiled.
    let check = check.env(&format!("CC_{TARGET}"), "true").env(&format!("AR_{TARGET}"), "true");
    check.env("RUSTFLAGS", "-D warnings").env("CARGO_INCREMENTAL", "0").args(args).run()
}

fn require_target() -> Result<()> {
    let libraries = Cmd::new("rustc").args(["--print", "target-libdir", "--target", TARGET]).output()?;
    ensure!(Path::new(libraries.trim()).exists(), "no standard library; run `rustup target add {TARGET}`");
    Ok(())
}
