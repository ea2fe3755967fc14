//! Runs `compat/queries`: generated pipelines of persistent SQL queries, compared with batch queries in DuckDB.

use anyhow::{Result, ensure};

use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, root, target};
use crate::suites::{Build, alone};

/// Its name on the command line.
pub(crate) const NAME: &str = "queries";

/// A replaced table filter, a cluster of two servers with a restoration and a kill, and a foreign-key join.
const QUICK_SEEDS: [&str; 3] = ["31", "81-95", "104"];

/// The seeds of each part of the deep tests. Each part has every kind of disruption.
pub(crate) const DEEP_SEEDS: [&str; 2] = ["1-100", "101-200"];

/// Installs what is missing, and returns the command that runs a Python module.
fn module(name: &str) -> Result<Cmd> {
    Ok(Cmd::new(prepare::queries(&root())?).args(["-Bum", name]).env("PYTHONPATH", root().join("compat")))
}

/// Tests the generator and the oracle themselves, without any server.
pub(crate) fn unit_tests(count: &mut Count) -> Result<()> {
    if let Some(unittest) = count.or_skip(NAME, module("unittest")) {
        unittest.args(["--quiet", "queries.unit_tests"]).run()?;
        count.passed += 1;
    }
    Ok(())
}

/// Runs the unit tests, and the seeds of the quick suite against the debug build.
pub(crate) fn quick(count: &mut Count) -> Result<()> {
    unit_tests(count)?;
    run(count, Build::Debug, &QUICK_SEEDS)
}

/// Counts each seed as one test.
pub(crate) fn run(count: &mut Count, build: Build, args: &[&str]) -> Result<()> {
    let Some(suite) = count.or_skip(NAME, module(NAME)) else { return Ok(()) };
    let logs = target().join("compat").join(NAME);
    let succeeded = suite.env("OTTLA_BIN", build.ottla()).args(["--logs"]).args([&logs]).args(args).lines(|line| {
        count.read(line);
        println!("{line}");
    })?;
    ensure!(succeeded, "the query tests failed; the logs of failed seeds are in {}", logs.display());
    Ok(())
}

/// `cargo xtask compat queries`, whose arguments are passed to the suite.
pub(super) fn verb(args: &[String]) -> Result<()> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    if args.iter().any(|arg| ["--help", "-h", "--print"].contains(arg)) {
        return module(NAME)?.args(args).run();
    }
    Build::Debug.make()?;
    alone(|count| run(count, Build::Debug, &args))
}
