//! Runs `compat/pipelines`: generated database histories through change data capture and sink connectors.

use std::path::PathBuf;

use anyhow::{Result, ensure};

use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, root, target};
use crate::suites::{Build, alone};

/// Its name on the command line.
pub(crate) const NAME: &str = "pipelines";

/// One seed for each source database, with both workers, both converters, restarts, kills, TOASTed values, a late
/// commit, a `TRUNCATE` and most cases of `records.py`. MySQL starts slowest and is last.
const QUICK_SEEDS: [&str; 3] = ["81", "7", "56"];

/// The seeds of each part of the deep tests.
pub(crate) const DEEP_SEEDS: [&str; 4] = ["1-50", "51-100", "101-150", "151-200"];

/// The installed test suite.
pub(crate) struct Pipelines {
    python: PathBuf,
    mysqld: Option<PathBuf>,
}

impl Pipelines {
    /// Installs what is missing. The suite reports a database server that could not be installed as not run.
    pub(crate) fn install() -> Result<Self> {
        let (python, mysql) = prepare::pipelines(&root())?;
        let mysqld = std::env::var_os("OTTLA_MYSQL").map(PathBuf::from).or(mysql.map(|dir| dir.join("mysqld")));
        Ok(Self { python, mysqld })
    }

    fn module(&self, name: &str) -> Cmd {
        Cmd::new(&self.python)
            .args(["-m", name])
            .env("PYTHONPATH", root().join("compat"))
            .env("PYTHONPYCACHEPREFIX", target().join("compat/pycache"))
            .env("OTTLA_MYSQL", self.mysqld.clone().unwrap_or_default())
    }

    /// Tests the generator and the oracle themselves, without any server.
    pub(crate) fn unit_tests(&self, count: &mut Count) -> Result<()> {
        self.module("unittest").args(["--quiet", "pipelines.unit_tests"]).run()?;
        count.passed += 1;
        Ok(())
    }

    /// Runs the seeds of the quick suite against the debug build.
    pub(crate) fn quick(&self, count: &mut Count) -> Result<()> {
        self.run(count, Build::Debug, &QUICK_SEEDS)
    }

    /// Counts each seed as one test.
    pub(crate) fn run(&self, count: &mut Count, build: Build, args: &[&str]) -> Result<()> {
        let logs = target().join("compat").join(NAME);
        let suite = self.module(NAME).env("OTTLA_BIN", build.ottla()).args(["--logs"]).args([&logs]).args(args);
        let succeeded = suite.lines(|line| count.echo(line))?;
        ensure!(succeeded, "the pipeline tests failed; the logs of failed seeds are in {}", logs.display());
        Ok(())
    }
}

/// `cargo xtask compat pipelines`, whose arguments are passed to the suite.
pub(super) fn verb(args: &[String]) -> Result<()> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let pipelines = Pipelines::install()?;
    if args.iter().any(|arg| ["--help", "-h", "--print"].contains(arg)) {
        return pipelines.module(NAME).args(args).run();
    }
    Build::Release.make()?;
    alone(|count| pipelines.run(count, Build::Release, &args))
}
