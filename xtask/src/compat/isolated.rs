//! Runs `compat/suites`: the tests of client libraries, the data that earlier releases wrote, a rolling upgrade, the
//! tutorials, and the example applications in Rust.
//!
//! All use fixed ports, so each runs in its own namespaces.

use anyhow::{Context, Result, ensure};

use super::peer::Peer;
use super::setup::Setup;
use crate::count::Count;
use crate::prepare;
use crate::prepare::client_suites::{self, Installed};
use crate::shell::{Cmd, empty_dir, root};

/// A suite that starts its own nodes.
pub(super) struct Suite {
    /// Its name on the command line.
    pub(super) name: &'static str,
    /// The Python module and its first arguments.
    module: &'static [&'static str],
    install: fn() -> Result<Installed>,
}

pub(super) const FRANZ_GO: Suite =
    Suite { name: "franz-go-suite", module: &["suites.clients", "franz-go"], install: client_suites::franz_go };
pub(super) const SARAMA: Suite =
    Suite { name: "sarama-suite", module: &["suites.clients", "sarama"], install: client_suites::sarama };
pub(super) const AIOKAFKA: Suite =
    Suite { name: "aiokafka-suite", module: &["suites.clients", "aiokafka"], install: client_suites::aiokafka };
pub(super) const RELEASED_DATA: Suite =
    Suite { name: "released-data", module: &["suites.released_data"], install: released_data };
pub(super) const UPGRADE: Suite = Suite { name: "upgrade", module: &["suites.upgrade"], install: previous_release };
pub(super) const TUTORIALS: Suite =
    Suite { name: "tutorials", module: &["suites.tutorials"], install: client_suites::tutorials };
pub(super) const RUST_APPLICATIONS: Suite = Suite {
    name: "rust-applications",
    module: &["suites.rust_applications"],
    install: client_suites::rust_applications,
};

pub(super) const NAMES: [&str; 7] = [
    FRANZ_GO.name,
    SARAMA.name,
    AIOKAFKA.name,
    RELEASED_DATA.name,
    UPGRADE.name,
    TUTORIALS.name,
    RUST_APPLICATIONS.name,
];

fn released_data() -> Result<Installed> {
    let dir = std::env::var_os("RELEASED_DATA").context("RELEASED_DATA is not set")?;
    prepare::require(&["ip", "kcat", "zstd"])?;
    Ok(Installed { python: prepare::interpreter(&root())?, dir: std::path::absolute(dir)? })
}

fn previous_release() -> Result<Installed> {
    let binary = std::env::var_os("RELEASED_BINARY").context("RELEASED_BINARY is not set")?;
    Ok(Installed { python: client_suites::python_with_clients()?, dir: std::path::absolute(binary)? })
}

/// Runs the example applications against the broker under test, and always against Apache Kafka.
pub(super) fn rust_applications(count: &mut Count, setup: &Setup) -> Result<()> {
    if setup.peer != Peer::Kafka {
        RUST_APPLICATIONS.run(count, setup)?;
    }
    RUST_APPLICATIONS.run(count, &Setup { peer: Peer::Kafka, dir: &setup.dir.join("with-kafka"), ..*setup })
}

impl Suite {
    pub(super) fn run(&self, count: &mut Count, &Setup { peer, dir, .. }: &Setup) -> Result<()> {
        if peer == Peer::Kafka && [RELEASED_DATA.name, UPGRADE.name, TUTORIALS.name].contains(&self.name) {
            return Ok(());
        }
        println!("--> {}", self.name);
        let logs = dir.join(self.name);
        let work = logs.join("work");
        empty_dir(&work)?;
        let isolated = || Cmd::new(root().join("compat/kafka-tests/isolate.sh")).args([&work]);
        let installed = (self.install)().and_then(|installed| {
            isolated().args(["true"]).output().context("cannot create namespaces")?;
            Ok(installed)
        });
        let Some(installed) = count.or_skip(&format!("compat {}", self.name), installed) else { return Ok(()) };
        // An example that does not compile is a failure, not a missing prerequisite.
        if self.name == TUTORIALS.name {
            client_suites::build_applications(&installed.dir)?;
        } else if self.name == RUST_APPLICATIONS.name {
            client_suites::build_rust("applications", &installed.dir)?;
        }
        let mut suite = isolated()
            .args([installed.python])
            .args(["-B", "-m"])
            .args(self.module)
            .args([installed.dir])
            .env("PYTHONPATH", root().join("compat"))
            .env("OTTLA_BIN", std::path::absolute(peer.build().ottla())?)
            .env("SUITE_LOGS", &logs)
            .without("OTTLA_KAFKA_SERVER");
        if peer == Peer::Kafka {
            let jars = prepare::kafka_server(&root())?;
            suite = suite.env("OTTLA_KAFKA_SERVER", jars);
        }
        let failed_before = count.failed;
        let succeeded = suite.lines(|line| count.echo(line))?;
        ensure!(succeeded || count.failed > failed_before, "{} did not finish; see {}", self.name, logs.display());
        Ok(())
    }
}
