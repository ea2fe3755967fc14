//! Installs Podman and the programs that use the image in `compat/containers`.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::cache::once;
use super::programs::{self, require};
use super::{clients, conda, kafka};
use crate::shell::{Cmd, target};

/// Installs Podman, and returns the root file system of the base image.
pub(crate) fn podman() -> Result<PathBuf> {
    let mut lacking = Vec::new();
    programs::install(programs::PODMAN, &mut lacking);
    ensure!(lacking.is_empty(), "lacking: {}", lacking.join("; "));
    debian()
}

/// The Python with Testcontainers.
pub(crate) fn python(root: &Path) -> Result<PathBuf> {
    clients::python(root, &target().join("compat"), "requirements-testcontainers")
}

/// Docker Compose and the other Testcontainers modules, as environment variables for the suite.
pub(crate) fn tools(root: &Path) -> Result<[(&'static str, PathBuf); 5]> {
    require(&["java", "javac", "mvn", "node", "npm", "go"])?;
    let (source, compat) = (root.join("compat"), target().join("compat"));
    let node = clients::npm(&source.join("node/testcontainers"), &compat.join("node-testcontainers"), |cmd| cmd)?;
    let go = clients::go_module(&source.join("go/testcontainers"), &compat.join("go-testcontainers"), "roundtrip")?;
    // Debian 12 has Podman 4.3, with which the Node.js module cannot start an image that has unpublished ports.
    let path = format!("{}:{}", conda::install("podman")?.display(), std::env::var("PATH")?);
    Ok([
        ("PATH", path.into()),
        ("CLASSPATH", kafka::jars(root, &target().join("kafka"), "testcontainers")?.join("*")),
        ("NODE_PATH", node),
        ("OTTLA_GO_ROUND_TRIP", go),
        ("OTTLA_COMPOSE", conda::install("docker-compose")?.join("docker-compose")),
    ])
}

/// The directory with Helm, kubectl, etcd, the kubelet, kube-proxy and the Kubernetes control plane.
pub(crate) fn kubernetes() -> Result<PathBuf> {
    require(&["openssl"])?;
    let packages = ["kubernetes-helm=4.2.0", "kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "etcd=3.4.16"];
    conda::install_all("kubernetes", &packages)
}

/// CoreDNS, the CNI plugins and containerd, as environment variables for the suite.
pub(crate) fn kubernetes_node() -> Result<[(&'static str, PathBuf); 2]> {
    Ok([
        ("OTTLA_NODE_TOOLS", conda::install_all("kubernetes-node", &["coredns=1.8.4", "cni-plugins=1.3.0"])?),
        // An installation of the package would start containerd for the whole machine.
        ("OTTLA_CONTAINERD", programs::unpack("containerd", "compat/containerd")?),
    ])
}

/// The files of a small Debian, as the image `debian:trixie-slim` has them, in a tar file.
pub(crate) fn debian() -> Result<PathBuf> {
    // With the CA certificates in the base, the image builds without a network.
    const OPTIONS: &str = "--variant=minbase --include=ca-certificates trixie";
    let dir = target().join("image/debian");
    once(&dir, OPTIONS, || {
        let files = dir.join("files");
        // debootstrap can leave /proc mounted below `files`.
        Cmd::new("unshare").args(["--mount", "debootstrap"]).args(OPTIONS.split(' ')).args([&files]).output()?;
        let unneeded = [
            "--exclude=./var/cache/apt/archives/*.deb",
            "--exclude=./var/lib/apt/lists/*",
            "--exclude=./usr/share/doc/*",
        ];
        let pack = Cmd::new("tar").args(unneeded).args(["-C"]).args([&files]).args(["-cf"]);
        pack.args([dir.join("debian.tar")]).args(["."]).output()?;
        std::fs::remove_dir_all(&files).map_err(Into::into)
    })?;
    Ok(dir.join("debian.tar"))
}
