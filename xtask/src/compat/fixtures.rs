//! The pytest plugin and the JUnit extension, installed from locally built packages and tested with real clients.

use anyhow::Result;

use super::peer::Peer;
use super::setup::Setup;
use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, has, root};

/// Its name on the command line.
pub(super) const NAME: &str = "fixtures";

pub(super) fn run(count: &mut Count, &Setup { peer, dir, .. }: &Setup) -> Result<()> {
    let Peer::Ottla(build) = peer else { return Ok(()) };
    let Some(python) = count.or_skip("compat fixtures", prepare::interpreter(&root())) else { return Ok(()) };
    for framework in ["pytest", "junit"] {
        if framework == "junit" && !has("mvn") {
            count.not_run(&format!("compat {NAME}, {framework}: mvn is not installed"));
            continue;
        }
        let suite = Cmd::new(&python).args(["-B", "compat/fixtures/fixture_suite.py", framework]);
        suite.args([dir.join(NAME).join(framework)]).env("OTTLA_BIN", build.ottla()).run()?;
        count.passed += 1;
    }
    Ok(())
}
