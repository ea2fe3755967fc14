//! Runs `compat/postgres`: PostgreSQL's clients against Ottla and against PostgreSQL. It starts both servers.

use anyhow::{Result, ensure};

use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, has, root};
use crate::suites::{Build, alone};

/// Its name on the command line.
pub(crate) const NAME: &str = "postgres";

/// Counts each check as one test. Without names, all checks run.
pub(crate) fn run(count: &mut Count, checks: &[String]) -> Result<()> {
    if let Some(missing) = ["psql", "java", "mvn", "npm", "go", "openssl"].into_iter().find(|program| !has(program)) {
        count.not_run(&format!("{NAME}: {missing} is not installed"));
        return Ok(());
    }
    let Some(python) = count.or_skip(NAME, prepare::postgres(&root())) else { return Ok(()) };
    let suite = Cmd::new(python).args(["-Bum", NAME]).env("PYTHONPATH", root().join("compat"));
    ensure!(suite.args([Build::Debug.ottla()]).args(checks).lines(|line| count.echo(line))?, "a client has failed");
    Ok(())
}

/// `cargo xtask compat postgres [CHECK]...`.
pub(super) fn verb(checks: &[String]) -> Result<()> {
    Build::Debug.make()?;
    alone(|count| run(count, checks))
}
