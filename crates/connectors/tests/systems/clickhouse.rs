//! ClickHouse: Debian's old server, or a current engine behind a mock of the HTTP interface (`clickhouse.py`).

use std::path::{Path, PathBuf};
use std::process::Command;

use ottla_env::fs;
use ottla_http::{Method, path_segment};
use ottla_testkit::process::free_port;
use tempfile::TempDir;

use super::process::{Process, installed};

const PASSWORD: &str = "sharp & short";

/// A server whose tables stay when it is killed.
pub(crate) struct ClickHouse {
    pub(crate) process: Process,
    port: u16,
}

impl ClickHouse {
    /// Starts the current engine, with a table engine for states. `None` if it is not installed.
    pub(crate) async fn engine(states: &str) -> Option<Self> {
        let python = std::env::var_os("OTTLA_CHDB").map(PathBuf::from);
        let mut command =
            Command::new(python.or_else(|| installed("compat/python-requirements-clickhouse/bin/python"))?);
        let (directory, port) = (TempDir::new().unwrap(), free_port().await.unwrap());
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/systems/clickhouse.py");
        command.arg(script).arg(port.to_string()).arg(directory.path().join("data")).arg(states);
        Some(Self::start(command, directory, port).await)
    }

    /// Starts Debian's server. `None` if it is not installed.
    pub(crate) async fn server() -> Option<Self> {
        let mut command = Command::new(installed("compat/clickhouse-server/usr/sbin/clickhouse-server")?);
        let (directory, port) = (TempDir::new().unwrap(), free_port().await.unwrap());
        let config = include_str!("clickhouse.xml").replace("@PORT@", &port.to_string());
        let file = directory.path().join("config.xml");
        fs::write_atomically(&file, config.replace("@DIRECTORY@", directory.path().to_str().unwrap())).unwrap();
        command.arg(format!("--config-file={}", file.display()));
        Some(Self::start(command, directory, port).await)
    }

    async fn start(command: Command, directory: TempDir, port: u16) -> Self {
        let url = format!("http://admin:{PASSWORD}@127.0.0.1:{port}");
        Self { process: Process::start(command, directory, &url).await, port }
    }

    /// The properties with which a connector reaches the server.
    pub(crate) fn access(&self) -> [(&'static str, String); 4] {
        [
            ("hostname", "127.0.0.1".to_owned()),
            ("port", self.port.to_string()),
            ("username", "shop".to_owned()),
            ("password", PASSWORD.to_owned()),
        ]
    }

    /// Runs a statement. Returns the lines of its result.
    pub(crate) async fn run(&self, statement: &str) -> Vec<String> {
        let path = format!("/?query={}", path_segment(statement));
        let (status, text) = self.process.request(Method::POST, &path, None).await;
        assert_eq!(status, 200, "{statement}: {text}");
        text.lines().map(str::to_owned).collect()
    }
}
