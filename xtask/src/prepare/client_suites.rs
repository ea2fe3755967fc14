//! The test suites of franz-go, sarama and aiokafka, and the applications of the manual, in `target/compat/suites`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::cache::once;
use super::clients::{self, interpreter};
use super::programs::require;
use crate::shell::{Cmd, root, target};

const FRANZ_GO: &str = "github.com/twmb/franz-go@v1.22.3";
const SARAMA: &str = "github.com/IBM/sarama@v1.62.0";
const TOXIPROXY: &str = "github.com/Shopify/toxiproxy/v2/cmd/server@v2.12.0";

/// aiokafka's packages do not contain its tests. The environment variable of the same name selects a mirror.
const AIOKAFKA_REPOSITORY: &str = "https://github.com/aio-libs/aiokafka";
const AIOKAFKA_TAG: &str = "v0.15.0";
const AIOKAFKA_COMMIT: &str = "d73efc8957e2179c0c6983873253ead85ca940c1";

/// What a module of `compat/suites` needs.
pub(crate) struct Installed {
    pub(crate) python: PathBuf,
    /// The argument of the module, such as the directory with the tests or their data.
    pub(crate) dir: PathBuf,
}

pub(crate) fn franz_go() -> Result<Installed> {
    require(&["go", "ip"])?;
    let dir = target().join("compat/suites/franz-go");
    once(&dir, FRANZ_GO, || build_go_tests(&dir, FRANZ_GO, &["./pkg/kgo"]))?;
    Ok(Installed { python: interpreter(&root())?, dir })
}

pub(crate) fn sarama() -> Result<Installed> {
    require(&["go", "ip"])?;
    let dir = target().join("compat/suites/sarama");
    once(&dir, &format!("{SARAMA} {TOXIPROXY}"), || {
        go(&dir).args(["install", TOXIPROXY]).env("GOBIN", &dir).output()?;
        build_go_tests(&dir, SARAMA, &["-tags=functional", "."])
    })?;
    Ok(Installed { python: interpreter(&root())?, dir })
}

pub(crate) fn aiokafka() -> Result<Installed> {
    // The tests create their certificates with OpenSSL and Java's keytool.
    require(&["ip", "java", "openssl"])?;
    let dir = target().join("compat/suites/aiokafka");
    once(&dir, AIOKAFKA_COMMIT, || {
        let repository = std::env::var("AIOKAFKA_REPOSITORY").unwrap_or_else(|_| AIOKAFKA_REPOSITORY.to_owned());
        Cmd::new("git").args(["clone", "--depth=1", "--branch", AIOKAFKA_TAG, &repository]).args([&dir]).output()?;
        let commit = Cmd::new("git").args(["rev-parse", "HEAD"]).dir(&dir).output()?;
        ensure!(commit.trim() == AIOKAFKA_COMMIT, "{AIOKAFKA_TAG} is not commit {AIOKAFKA_COMMIT}");
        Ok(())
    })?;
    Ok(Installed { python: clients::python(&root(), &target().join("compat"), "requirements-aiokafka")?, dir })
}

pub(crate) fn tutorials() -> Result<Installed> {
    require(&["go", "ip", "java", "javac", "mvn", "node", "npm", "pg_ctlcluster"])?;
    Ok(Installed { python: interpreter(&root())?, dir: target().join("compat/suites/tutorials") })
}

pub(crate) fn python_with_clients() -> Result<PathBuf> {
    require(&["ip"])?;
    clients::python(&root(), &target().join("compat"), "requirements")
}

pub(crate) fn rust_applications() -> Result<Installed> {
    ensure!(root().join(".git").exists(), "the applications require a Git checkout");
    Ok(Installed { python: python_with_clients()?, dir: target().join("compat/suites/rust-applications") })
}

/// Builds the applications with the commands of their pages. Only the one in Rust can change while the pages do not.
pub(crate) fn build_applications(dir: &Path) -> Result<()> {
    let mut pages = String::new();
    for page in ["start/first-application.md", "start/postgresql-to-view.md", "use/application-logs.md", "use/flink.md"]
    {
        pages.push_str(&std::fs::read_to_string(root().join("docs").join(page))?);
    }
    let build = Cmd::new(interpreter(&root())?).args(["-B", "compat/suites/pages.py"]).args([dir]);
    once(dir, &pages, || build.env("GOTOOLCHAIN", "local").run())?;
    build_rust("tutorial", &dir.join("rust"))
}

/// Builds the `applications` or the `tutorial` with the crates of the current commit, and puts the programs in `dir`.
pub(crate) fn build_rust(what: &str, dir: &Path) -> Result<()> {
    let build = Cmd::new(interpreter(&root())?).args(["-B", "-m", "suites.rust_builds", what]).args([dir]);
    build.args([target().join("compat/suites/rust-target")]).env("PYTHONPATH", root().join("compat")).run()
}

fn go(dir: &Path) -> Cmd {
    Cmd::new("go").dir(dir).env("GOTOOLCHAIN", "local")
}

/// Compiles the tests of one package of a module into `dir/tests`.
fn build_go_tests(dir: &Path, module: &str, package: &[&str]) -> Result<()> {
    let downloaded: Value = serde_json::from_str(&go(dir).args(["mod", "download", "-json", module]).output()?)?;
    let source = downloaded["Dir"].as_str().context("go did not print the directory of the module")?;
    let build = go(source.as_ref()).args(["test", "-c", "-vet=off", "-o"]).args([dir.join("tests")]);
    build.args(package).output().map(drop)
}
