//! Runs `compat/certificates`: other TLS libraries against generated certificates, through the manual's rotations.

use anyhow::Result;

use super::peer::Peer;
use super::setup::Setup;
use crate::count::Count;
use crate::prepare;
use crate::shell::{Cmd, root};

/// Its name on the command line.
pub(super) const NAME: &str = "certificates";

pub(super) fn run(count: &mut Count, &Setup { peer, dir, .. }: &Setup) -> Result<()> {
    let Peer::Ottla(build) = peer else { return Ok(()) };
    let Some(python) = count.or_skip("compat certificates", prepare::certificates(&root())) else {
        return Ok(());
    };
    let suite = Cmd::new(&python).args(["-B", "compat/certificates/rotations.py"]).args([dir.join(NAME)]);
    let suite = suite.env("OTTLA_BIN", build.ottla());
    suite.env("OTTLA_KAFKA_JARS", prepare::kafka_server(&root())?).run()?;
    count.passed += 1;
    Ok(())
}
