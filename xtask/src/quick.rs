//! `test`: the quick suite for every change, or with `--deep` everything.
//!
//! ```text
//!   test                  format, lints and the quick Rust tests; installs nothing
//!   test --all            also other clients, database pipelines and Python checks, and installs what they need
//!   test --deep           everything, in the parts of deep.rs; takes hours
//!   test CRATE [FILTER]   one crate's tests
//!   test --changed [REV]  the tests of changed crates, and of those that depend on them
//! ```
//! A test that belongs to the deep suite is marked `#[ignore = "deep: why"]`. A step that fails does not stop those
//! after it: one run tells all.

use std::time::Instant;

use anyhow::{Result, bail};

use crate::binaries::{self, Run};
use crate::compat::pipelines::{self, Pipelines};
use crate::compat::queries;
use crate::count::Count;
use crate::packages::{self, Package};
use crate::prepare::{self, Prepared};
use crate::shell::{Cmd, root};
use crate::suites::{Build, alone, prepared, quick_env, step};
use crate::{check, compat, deep};

const WHAT_ALL_ADDS: &str = "\
`cargo xtask test --all` adds other Kafka clients, DuckDB, database pipelines and the Python checks.
It downloads them, and installs missing system packages if it runs as root or on macOS.";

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
    step(total, compat::postgres::NAME, |count| compat::postgres::run(count, &[]));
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
