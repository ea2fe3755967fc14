//! Servers that only conda-forge has, in `target/conda/`. Needs micromamba.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::cache::once;
use crate::shell::{Cmd, has, target};

/// `docs/use/connectors/tested-servers.md` also lists the versions of the servers.
const VERSIONS: [(&str, &str); 5] = [
    ("docker-compose", "5.5.1"),
    ("mongodb", "8.3.7"),
    ("mysql-server", "9.6.0"),
    ("podman", "5.8.2"),
    ("seaweedfs", "4.18"),
];

/// Installs a package with what it needs. Returns the directory of its programs.
pub(super) fn install(package: &str) -> Result<PathBuf> {
    let (_, version) = VERSIONS.iter().find(|(name, _)| *name == package).context("its version is not pinned")?;
    install_all(package, &[&format!("{package}=={version}")])
}

/// Installs several packages into one environment. Returns the directory of their programs.
pub(super) fn install_all(name: &str, packages: &[&str]) -> Result<PathBuf> {
    ensure!(has("micromamba"), "micromamba is not installed");
    let dir = target().join("conda").join(name);
    once(&dir, &packages.join(" "), || {
        let create = Cmd::new("micromamba").args(["create", "-y", "-q", "-c", "conda-forge", "-p"]);
        create.args([dir.join("installed")]).args(packages).output().map(drop)
    })?;
    Ok(dir.join("installed/bin"))
}
