//! `test`: the quick suite for every change, or with `--deep` everything.
//!
//! ```text
//!   test                  format, lints and the quick Rust tests; installs nothing
//!   test --all            also other clients, database pipelines and Python checks, and installs what they need
//!   test --deep           everything, in the parts of deep.rs; takes hours
//!   test CRATE [FILTER]   one crate's tests
//!   test --changed [REV]  the tests of changed crates, and of those that depend on them
//!   soak [ROUNDS [CRATE]] the quick tests again and again on busy cores
//! ```
//! A test that belongs to the deep suite is marked `#[ignore = "deep: why"]`. A step that fails does not stop those
//! after it: one run tells all.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, bail};

use crate::binaries::{self, Run, SIMULATION};
use crate::compat::pipelines::{self, Pipelines};
use crate::compat::queries;
use crate::count::Count;
use crate::packages::{self, Package, test_command};
use crate::prepare::{self, Prepared};
use crate::shell::{Cmd, root, target, timed};
use crate::{check, compat, deep};

/// The test of the testkit that kills a broker under load.
const CRASH_TEST: &str = "kill_nine";

/// The test of the testkit with clients that take what they can from a node.
const GUESTS_TEST: &str = "guests";

/// How long a broker is killed again and again in the quick suite.
const QUICK_CRASH_SECONDS: &str = "5";

/// How often each binary runs in a soak, unless the command says otherwise.
const SOAK_ROUNDS: usize = 3;

const WHAT_ALL_ADDS: &str = "\
`cargo xtask test --all` adds other Kafka clients, DuckDB, database pipelines and the Python checks.
It downloads them, and installs missing system packages if it runs as root or on macOS.";

/// The binary that foreign clients and the crash test meet.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// `target/debug/ottla`, which the workspace tests have built.
    Debug,
    /// `target/release/ottla`.
    #[default]
    Release,
}

impl Build {
    /// The binary under test, unless `OTTLA_BIN` names another.
    pub(crate) fn ottla(self) -> PathBuf {
        let own = target().join(if self == Self::Debug { "debug/ottla" } else { "release/ottla" });
        std::env::var_os("OTTLA_BIN").map_or(own, PathBuf::from)
    }

    /// Builds it, unless the one under test was named.
    pub(crate) fn make(self) -> Result<()> {
        if std::env::var_os("OTTLA_BIN").is_some() {
            return Ok(());
        }
        let cmd = Cmd::cargo(["build", "--quiet", "--package", "ottla-server", "--bin", "ottla"]);
        if self == Self::Release { cmd.args(["--release"]).run() } else { cmd.with_clippy().run() }
    }
}

/// The verb.
pub(crate) fn test(args: &[String]) -> Result<()> {
    match args {
        [] => quick(rust_steps, Some(WHAT_ALL_ADDS)),
        [flag] if flag == "--all" => quick(all_steps, None),
        [flag, rest @ ..] if flag == "--deep" => deep::run(rest),
        [flag] if flag == "--changed" => changed(&packages::base_revision(&root())?),
        [flag, revision] if flag == "--changed" => changed(revision),
        [name, filter @ ..] => match packages::all()?.iter().find(|package| package.folder() == name) {
            Some(package) => alone(|count| of_packages(count, &[package], filter)),
            None => {
                bail!(
                    "unknown arguments {args:?}: expected --all, --deep, --changed, or a folder of crates/ and a filter"
                )
            }
        },
    }
}

fn changed(revision: &str) -> Result<()> {
    let (all, files) = (packages::all()?, packages::changed_files(revision)?);
    let affected = packages::affected(&all, &files);
    let folders: Vec<&str> = affected.iter().map(|package| package.folder()).collect();
    println!("{} files differ from {revision}; testing {}", files.len(), folders.join(", "));
    alone(|count| of_packages(count, &affected, &[]))
}

fn quick(steps: fn(&mut Count), note: Option<&str>) -> Result<()> {
    let start = Instant::now();
    let mut total = Count::default();
    steps(&mut total);
    total.report_skips();
    println!("all steps: {:.0} s", start.elapsed().as_secs_f64());
    if let Some(note) = note {
        println!("{note}");
    }
    println!("{total}");
    if total.failed > 0 {
        bail!("{} failed", total.failed);
    }
    Ok(())
}

fn rust_steps(total: &mut Count) {
    check::format(total);
    let run = Run { env: quick_env(), ..Run::default() };
    step(total, "lints and workspace tests", |count| binaries::run(count, Cmd::cargo(["test", "--workspace"]), &run));
}

/// Steps that mostly wait run beside those that compute: downloads beside the build, and clients beside the tests.
fn all_steps(total: &mut Count) {
    prepare::programs::before_quick_tests();
    prepare::server_versions::check(total);
    let (mut tests, mut installed, mut pipelines) = (Vec::new(), Prepared::default(), None);
    let build = |count: &mut Count| {
        tests = binaries::build_all(count, Cmd::cargo(["test", "--workspace"]))?;
        Ok(())
    };
    let checks = |count: &mut Count| {
        installed = prepared(prepare::quick);
        check::format(count);
        check::python(count);
        pipelines = count.or_skip(pipelines::NAME, Pipelines::install());
        pipelines.as_ref().map_or(Ok(()), |pipelines| pipelines.unit_tests(count))
    };
    in_parallel(total, ("build and lints", build), ("format and Python checks", checks));
    if tests.is_empty() {
        return;
    }
    let tests = |count: &mut Count| binaries::run_built(count, tests, &Run { env: quick_env(), ..Run::default() });
    let clients = |count: &mut Count| compat::run(&compat::Options::quick(), &installed).map(|own| count.add(own));
    in_parallel(total, ("workspace tests", tests), ("clients", clients));
    if let Some(pipelines) = pipelines {
        step(total, pipelines::NAME, |count| pipelines.quick(count));
    }
    for generator in &queries::GENERATORS {
        step(total, generator.name, |count| generator.quick(count));
    }
}

fn in_parallel(
    total: &mut Count,
    first: (&str, impl FnOnce(&mut Count) -> Result<()>),
    second: (&str, impl FnOnce(&mut Count) -> Result<()> + Send),
) {
    let mut of_second = Count::default();
    std::thread::scope(|scope| {
        scope.spawn(|| step(&mut of_second, second.0, second.1));
        step(total, first.0, first.1);
    });
    total.add(of_second);
}

fn quick_env() -> Vec<(&'static str, PathBuf)> {
    vec![("OTTLA_BIN", Build::Debug.ottla()), ("OTTLA_CRASH_SECONDS", QUICK_CRASH_SECONDS.into())]
}

pub(crate) fn prepared(fetch: fn(&std::path::Path) -> Prepared) -> Prepared {
    let prepared = timed("prepare", || fetch(&root()));
    for lack in &prepared.lacking {
        println!("lacking: {lack}");
    }
    prepared
}

/// Runs one step; one that could not even run counts as one failure.
fn step(total: &mut Count, name: &str, work: impl FnOnce(&mut Count) -> Result<()>) {
    let mut count = Count::default();
    let result = timed(name, || work(&mut count));
    if let Err(e) = result {
        println!("{name} FAILED: {e:#}");
        // Failed tests have been counted one by one; a step that broke elsewhere must not look green.
        count.failed = count.failed.max(1);
    }
    println!("    {name}: {count}");
    total.add(count);
}

/// The tests of some packages, deep ones too if a filter names them.
fn of_packages(count: &mut Count, packages: &[&Package], filter: &[String]) -> Result<()> {
    if packages.iter().any(|package| package.needs_binary()) {
        Build::Debug.make()?;
    }
    let mut args = filter.to_vec();
    if !filter.is_empty() {
        args.push("--include-ignored".to_owned());
    }
    binaries::run(count, packages::tests_of(packages), &Run { args, env: quick_env() })
}

/// Repeats the quick tests on busy cores, so that a test whose outcome depends on luck fails here first.
pub(crate) fn soak(args: &[String]) -> Result<()> {
    let (rounds, packages) = match args.split_first() {
        Some((first, rest)) => (first.parse().with_context(|| format!("{first:?} is no number of rounds"))?, rest),
        None => (SOAK_ROUNDS, args),
    };
    // The outcome of a simulation depends on its seed alone.
    let run =
        Run { args: ["--skip", "simulation", "--skip", SIMULATION].map(str::to_owned).to_vec(), env: quick_env() };
    alone(|total| {
        let mut tests = binaries::build_all(total, Cmd::cargo(["test", "--workspace"]))?;
        tests.retain(|binary| !binary.name.contains(SIMULATION));
        tests.retain(|binary| packages.is_empty() || packages.iter().any(|folder| binary.package.ends_with(folder)));
        let _load = busy_loops();
        for round in 1..=rounds {
            step(total, &format!("round {round} of {rounds}"), |count| binaries::run_built(count, tests.clone(), &run));
        }
        Ok(())
    })
}

/// Runs one busy loop per core until the result is dropped.
fn busy_loops() -> Arc<()> {
    let guard = Arc::new(());
    for _ in 0..binaries::cores() {
        let guard = Arc::downgrade(&guard);
        std::thread::spawn(move || while guard.strong_count() > 0 {});
    }
    guard
}

/// Runs a `cargo test` and prints of it what a reader needs: results, failures, and what did not run.
pub(crate) fn cargo_test(count: &mut Count, cmd: Cmd) -> Result<()> {
    let mut quiet = false; // inside the output of tests that passed
    let success = cmd.lines(|line| {
        count.read(line);
        match line {
            "successes:" => quiet = true,
            "failures:" => quiet = false,
            _ if line.starts_with("test result:") => quiet = false,
            _ => {}
        }
        let passed = line.starts_with("test ") && line.ends_with("... ok");
        if line.contains("NOT RUN:") || !(quiet || passed || line.is_empty()) {
            println!("{line}");
        }
    })?;
    if !success {
        bail!("cargo test failed");
    }
    Ok(())
}

/// The crash test alone, for as long as asked, with lives as short as asked.
pub(crate) fn crash(seconds: Option<&str>, life_ms: Option<&str>) -> Result<()> {
    Build::Release.make()?;
    let mut cmd = test_command(["--package", "ottla-testkit", "--test", CRASH_TEST, "--", "--nocapture"]);
    cmd = cmd.env("OTTLA_BIN", Build::Release.ottla());
    if let Some(seconds) = seconds {
        cmd = cmd.env("OTTLA_CRASH_SECONDS", seconds);
    }
    if let Some(life_ms) = life_ms {
        cmd = cmd.env("OTTLA_CRASH_LIFE_MS", life_ms);
    }
    alone(|count| cargo_test(count, cmd))
}

/// The guests suite alone, or one of the things that guests do.
pub(crate) fn guests(thing: Option<&str>) -> Result<()> {
    Build::Release.make()?;
    let args = ["--package", "ottla-testkit", "--test", GUESTS_TEST, "--", "--ignored", "--nocapture"];
    let cmd = test_command(args).env("OTTLA_BIN", Build::Release.ottla()).env("OTTLA_GUEST", thing.unwrap_or_default());
    alone(|count| cargo_test(count, cmd))
}

/// Runs one piece of work with a count of its own.
pub(crate) fn alone(work: impl FnOnce(&mut Count) -> Result<()>) -> Result<()> {
    let mut count = Count::default();
    let result = work(&mut count);
    count.report_skips();
    println!("{count}");
    result?;
    if count.failed > 0 {
        bail!("{} failed", count.failed);
    }
    Ok(())
}
