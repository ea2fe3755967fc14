//! [`Process`]: an HTTP server that a test can kill and restart.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use ottla_env::{fs, time};
use ottla_http::{Call, HttpClient, Method};
use tempfile::{NamedTempFile, TempDir};

/// The longest startup. A JVM needs minutes on a busy machine.
const STARTUP: Duration = Duration::from_secs(300);

/// A file that `cargo xtask prepare` installs in the target directory. Reports it if the file is missing.
pub(crate) fn installed(path: &str) -> Option<PathBuf> {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(target).join(path);
    if !fs::exists(&file) {
        println!("NOT RUN: {path} is not installed; run `cargo xtask compat stores`");
        return None;
    }
    Some(file)
}

/// A server with its directory. Dropping it kills the process.
pub(crate) struct Process {
    command: Command,
    child: Child,
    client: HttpClient,
    log: NamedTempFile,
    _directory: TempDir,
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = fs::read_to_string(self.log.path()).unwrap_or_default();
            log.lines().skip(log.lines().count().saturating_sub(20)).for_each(|line| println!("{line}"));
        }
    }
}

impl Process {
    /// Runs a command in a directory, and waits until the server at `url` responds.
    pub(crate) async fn start(mut command: Command, directory: TempDir, url: &str) -> Self {
        let log = NamedTempFile::new().unwrap();
        let output = || log.as_file().try_clone().unwrap();
        command.current_dir(directory.path()).stdin(Stdio::null()).stdout(output()).stderr(output());
        let (child, client) = (command.spawn().unwrap(), HttpClient::new(url, None).unwrap());
        let mut process = Self { command, child, client, log, _directory: directory };
        process.wait_for_startup().await;
        process
    }

    async fn wait_for_startup(&mut self) {
        let call = Call { method: Method::GET, path: "/", body: None, media_type: "text/plain" };
        let responds = async {
            while self.client.send(&call).await.is_err() {
                assert_eq!(self.child.try_wait().unwrap(), None, "the server exited");
                time::sleep(Duration::from_millis(100)).await;
            }
        };
        assert!(time::timeout(STARTUP, responds).await.is_ok(), "the server starts within {STARTUP:?}");
    }

    pub(crate) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Kills the server if it runs, and starts it with the same directory.
    pub(crate) async fn restart(&mut self) {
        self.kill();
        self.child = self.command.spawn().unwrap();
        self.wait_for_startup().await;
    }

    /// Sends a request. Returns the status and the body of the response.
    pub(crate) async fn request(&self, method: Method, path: &str, body: Option<&str>) -> (u16, String) {
        let call = Call { method, path, body, media_type: "application/json" };
        let (status, body) = self.client.send(&call).await.unwrap();
        (status, String::from_utf8(body).unwrap())
    }
}
