//! The client configurations of Confluent Cloud, Amazon MSK and Azure Event Hubs, against the mocks in `compat/hosted`.

use anyhow::Result;

use super::peer::Peer;
use super::setup::Setup;
use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, root};

/// Its name on the command line.
pub(super) const NAME: &str = "hosted";

pub(super) fn run(count: &mut Count, &Setup { peer, .. }: &Setup) -> Result<()> {
    let Peer::Ottla(build) = peer else { return Ok(()) };
    if Cmd::new("unshare").args(["--map-root-user", "--net", "--mount", "true"]).output().is_err() {
        count.not_run("compat hosted: cannot create namespaces");
        return Ok(());
    }
    let python = prepare::interpreter(&root())?;
    let tests = Cmd::new(python).args(["-B", "compat/hosted/services.py"]).env("OTTLA_BIN", build.ottla());
    tests.env("OTTLA_HOSTED_JARS", prepare::hosted(&root())?).run()?;
    count.passed += 1;
    Ok(())
}
