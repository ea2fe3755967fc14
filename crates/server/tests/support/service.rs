//! A standalone server as a child process.

use std::net::SocketAddr;
use std::process::{Child, Command, ExitStatus};

use ottla_env::fs;
use ottla_env::polling::Polling;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use super::{NO_PROFILES, binary, eventually};

/// A standalone server, which is killed when it is dropped.
pub struct Service(Child, NamedTempFile, NamedTempFile);

impl Service {
    /// Runs `ottla` with arguments that are separated by spaces, and returns the address of its HTTP listener.
    pub async fn start(arguments: &str) -> (Self, SocketAddr) {
        let (mut service, mut address) = (Self::spawn(arguments.split(' ')), None);
        eventually("the server is ready", async || {
            let log = service.log();
            assert!(service.0.try_wait().unwrap().is_none(), "{}", service.log());
            address =
                log.split_once("listening on http://").and_then(|(_, rest)| rest.split_once('\n')?.0.parse().ok());
            address.is_some()
        })
        .await;
        (service, address.unwrap())
    }

    /// Runs `ottla` without waiting for a listener.
    pub fn spawn<'a>(arguments: impl IntoIterator<Item = &'a str>) -> Self {
        let [log, output] = [(); 2].map(|()| NamedTempFile::new().unwrap());
        let mut command = Command::new(binary());
        command.envs(NO_PROFILES).args(arguments).stderr(log.reopen().unwrap()).stdout(output.reopen().unwrap());
        Self(command.spawn().unwrap(), log, output)
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().unwrap()
    }

    /// Waits for the process to exit, and returns whether it succeeded.
    pub async fn wait(&mut self) -> bool {
        Polling::DEFAULT.find("the exit", async || self.exit_status()).await.success()
    }

    /// Shuts the process down gracefully.
    pub async fn stop(&mut self) {
        if self.exit_status().is_none() {
            kill_process(Pid::from_child(&self.0), Signal::INT).unwrap();
        }
        self.wait().await;
    }

    /// Its standard output so far.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.2.path()).unwrap()).into_owned()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.1.path()).unwrap()
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // It has already exited if this fails.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// The status of a request below `consumer-groups` to a new REST proxy for the node.
pub async fn rest_group_status(node: &super::Node, path: &str) -> u16 {
    let flags = "--set listeners=http://127.0.0.1:0 --set client.default.api.timeout.ms=4000";
    let (_proxy, address) = Service::start(&format!("rest-proxy -b {} {flags}", node.server.address())).await;
    let cluster = node.admin().await.describe_cluster().await.unwrap().cluster_id;
    let path = format!("/v3/clusters/{cluster}/consumer-groups/{path}");
    super::http::get(address, path.trim_end_matches('/')).await.status
}
