//! One node as a child process that can be killed, paused and restarted.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context as _, ensure};
use ottla_env::{fs, time};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::POLL_INTERVAL;
use super::log::Log;
use crate::serve::configuration::FIRST_START_VARIABLE;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Running,
    Paused,
    Stopped,
}

impl State {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Stopped => "stopped",
        }
    }
}

/// A node. Dropping it kills its process.
pub(super) struct Node {
    pub(super) id: usize,
    command: Command,
    pub(super) log: Log,
    child: Option<Child>,
    is_paused: bool,
}

/// The settings that all nodes share.
pub(super) struct Launch<'a> {
    pub(super) cluster_id: &'a str,
    pub(super) overrides: &'a [String],
    pub(super) process_group: i32,
}

impl Node {
    /// Prepares the directory of a node without starting it.
    pub(super) fn create(id: usize, dir: &Path, properties: &str, launch: &Launch<'_>) -> anyhow::Result<Self> {
        fs::create_private_dir(dir)?;
        let config = dir.join("server.properties");
        // A node whose data disappears later must not start as a new cluster.
        let first_start = dir.join("first-start");
        if !fs::exists(&config) {
            fs::replace_unsynced(&first_start, "")?;
        }
        fs::replace_unsynced(&config, properties)?;
        let log = Log::create(dir)?;
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["server", "--stop-with-stdin", "--config"]).arg(config).env("CLUSTER_ID", launch.cluster_id);
        for property in launch.overrides {
            command.args(["--set", property]);
        }
        // Variables such as OTTLA_LOG_DIRS would give all nodes the same directory.
        for (name, _) in std::env::vars_os() {
            let is_property = ["KAFKA_", "OTTLA_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix));
            if is_property {
                command.env_remove(name);
            }
        }
        command.env(FIRST_START_VARIABLE, first_start);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log.writer()?);
        command.process_group(launch.process_group);
        Ok(Self { id, command, log, child: None, is_paused: false })
    }

    pub(super) fn state(&self) -> State {
        match self.child {
            None => State::Stopped,
            Some(_) if self.is_paused => State::Paused,
            Some(_) => State::Running,
        }
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Starts the process of a stopped node.
    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        self.child = Some(self.command.spawn().with_context(|| format!("cannot start node {}", self.id))?);
        self.is_paused = false;
        Ok(())
    }

    /// Sends SIGKILL, and waits until the process has exited.
    pub(super) fn kill(&mut self) -> io::Result<()> {
        self.signal(Signal::KILL)?;
        self.child.take().map_or(Ok(()), |mut child| child.wait().map(drop))
    }

    /// Sends SIGSTOP, and waits until all threads have stopped.
    pub(super) fn pause(&mut self) -> io::Result<()> {
        self.signal(Signal::STOP)?;
        if let Some(child) = &self.child {
            let changes = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(Pid::from_child(child)), changes)?;
            self.is_paused = true;
        }
        Ok(())
    }

    pub(super) fn resume(&mut self) -> io::Result<()> {
        self.is_paused = false;
        self.signal(Signal::CONT)
    }

    pub(super) fn signal(&self, signal: Signal) -> io::Result<()> {
        self.child.as_ref().map_or(Ok(()), |child| Ok(kill_process(Pid::from_child(child), signal)?))
    }

    /// Begins a graceful shutdown.
    pub(super) fn request_stop(&mut self) -> io::Result<()> {
        self.resume()?;
        if let Some(child) = &mut self.child {
            child.stdin = None;
        }
        Ok(())
    }

    /// Shuts the node down gracefully. Fails if the shutdown was not clean.
    pub(super) async fn stop(&mut self) -> anyhow::Result<()> {
        self.request_stop()?;
        while self.child.is_some() {
            match self.try_wait()? {
                Some(status) => ensure!(status.success(), self.exit_report(status)),
                None => time::sleep(POLL_INTERVAL).await,
            }
        }
        Ok(())
    }

    /// Returns a report, once, if the process has exited.
    pub(super) fn check_exit(&mut self) -> io::Result<Option<String>> {
        Ok(self.try_wait()?.map(|status| self.exit_report(status)))
    }

    fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        let status = self.child.as_mut().map_or(Ok(None), Child::try_wait)?;
        if status.is_some() {
            self.child = None;
        }
        Ok(status)
    }

    fn exit_report(&self, status: ExitStatus) -> String {
        format!("node {} exited ({status}); its log ends with:{}", self.id, self.log.tail())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}
