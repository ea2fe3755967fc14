//! A single OpenSearch node. The distribution has no security plugin, and so no users.

use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use ottla_http::Method;
use ottla_testkit::process::free_port;
use serde_json::Value;
use tempfile::TempDir;

use super::process::{Process, installed};

/// The version that `compat/kafka-peer/opensearch.xml` names.
const DISTRIBUTION: &str = "opensearch-3.6.0";
const NOBODY: u32 = 65_534;

/// The home of the `java` on the path, which the server's script does not search.
fn java_home() -> String {
    let output = Command::new("java").args(["-XshowSettings:properties", "-version"]).output().unwrap();
    let settings = String::from_utf8(output.stderr).unwrap();
    settings.lines().find_map(|line| line.trim().strip_prefix("java.home = ")).unwrap().to_owned()
}

pub(crate) struct OpenSearch {
    pub(crate) process: Process,
    pub(crate) url: String,
}

impl OpenSearch {
    /// `None` if it is not installed.
    pub(crate) async fn start() -> Option<Self> {
        let archive = installed(&format!("kafka/opensearch/{DISTRIBUTION}.zip"))?;
        let directory = TempDir::new().unwrap();
        let run = |command: &mut Command| assert!(command.arg(directory.path()).status().unwrap().success());
        run(Command::new("unzip").arg("-q").arg(archive).arg("-d"));
        let mut command = Command::new(directory.path().join(DISTRIBUTION).join("bin/opensearch"));
        // The server refuses to run as root.
        if directory.path().metadata().unwrap().uid() == 0 {
            run(Command::new("chown").args(["-R", &NOBODY.to_string()]));
            command.uid(NOBODY).gid(NOBODY);
        }
        let (port, transport) = (free_port().await.unwrap(), free_port().await.unwrap());
        command
            .env("OPENSEARCH_JAVA_HOME", java_home())
            .env("OPENSEARCH_JAVA_OPTS", "-Xms256m -Xmx256m -XX:TieredStopAtLevel=1")
            .env("OPENSEARCH_TMPDIR", directory.path())
            .args(["-Ediscovery.type=single-node", "-Enetwork.host=127.0.0.1"])
            .arg("-Ecluster.routing.allocation.disk.threshold_enabled=false")
            .args([format!("-Ehttp.port={port}"), format!("-Etransport.port={transport}")]);
        let url = format!("http://127.0.0.1:{port}");
        Some(Self { process: Process::start(command, directory, &url).await, url })
    }

    /// The hits of a search; none while the index is unavailable.
    pub(crate) async fn search(&self, index: &str, search: &Value) -> Vec<Value> {
        self.process.request(Method::POST, &format!("/{index}/_refresh"), None).await;
        let path = format!("/{index}/_search?size=10000");
        let (_, body) = self.process.request(Method::POST, &path, Some(&search.to_string())).await;
        serde_json::from_str::<Value>(&body).unwrap()["hits"]["hits"].as_array().cloned().unwrap_or_default()
    }
}
