//! Runs `compat/queries`: generated persistent SQL queries and views, compared with DuckDB and PostgreSQL.

use anyhow::{Result, ensure};

use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, root, target};
use crate::suites::{Build, alone};

/// A generator of queries, with the seeds that the test suites run.
pub(crate) struct Generator {
    /// Its name on the command line.
    pub(crate) name: &'static str,
    module: &'static str,
    quick_seeds: &'static [&'static str],
    /// The seeds of each part of the deep tests.
    pub(crate) deep_seeds: &'static [&'static str],
}

pub(crate) const GENERATORS: [Generator; 2] = [
    Generator {
        name: "queries",
        module: "queries",
        // A replaced table filter, a cluster of two servers with a restoration and a kill, and a foreign-key join.
        quick_seeds: &["31", "81-95", "104"],
        // Each part has every kind of disruption.
        deep_seeds: &["1-100", "101-200"],
    },
    Generator {
        name: "views",
        module: "queries.views",
        // One cluster, with aborted transactions, a kill and a server that joins.
        quick_seeds: &["26-33"],
        // Each part has one disrupted cluster.
        deep_seeds: &["1-250", "251-500", "501-750", "751-1000"],
    },
];

/// Installs what is missing, and returns the command that runs a Python module.
fn python(module: &str) -> Result<Cmd> {
    Ok(Cmd::new(prepare::queries(&root())?).args(["-Bum", module]).env("PYTHONPATH", root().join("compat")))
}

impl Generator {
    /// Tests the generator and the oracle themselves, without Ottla.
    pub(crate) fn unit_tests(&self, count: &mut Count) -> Result<()> {
        if let Some(unittest) = count.or_skip(self.name, python("unittest")) {
            unittest.args(["--quiet", &format!("{}.unit_tests", self.module)]).run()?;
            count.passed += 1;
        }
        Ok(())
    }

    /// Runs the unit tests, and the seeds of the quick suite against the debug build.
    pub(crate) fn quick(&self, count: &mut Count) -> Result<()> {
        self.unit_tests(count)?;
        self.run(count, Build::Debug, self.quick_seeds)
    }

    /// Counts each seed as one test.
    pub(crate) fn run(&self, count: &mut Count, build: Build, args: &[&str]) -> Result<()> {
        let Some(suite) = count.or_skip(self.name, python(self.module)) else { return Ok(()) };
        let logs = target().join("compat").join(self.name);
        let succeeded = suite
            .env("OTTLA_BIN", build.ottla())
            .args(["--logs"])
            .args([&logs])
            .args(args)
            .lines(|line| count.echo(line))?;
        ensure!(succeeded, "the query tests failed; the logs of failed seeds are in {}", logs.display());
        Ok(())
    }

    /// `cargo xtask compat NAME`, whose arguments are passed to the suite.
    pub(super) fn verb(&self, args: &[String]) -> Result<()> {
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        if args.iter().any(|arg| ["--help", "-h", "--print"].contains(arg)) {
            return python(self.module)?.args(args).run();
        }
        Build::Debug.make()?;
        alone(|count| self.run(count, Build::Debug, &args))
    }
}
