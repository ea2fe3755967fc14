//! Server processes on simulated hosts. A process that exits is started again, as by systemd.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_env::sim::{Host, host};
use ottla_env::task::{self, JoinError};
use ottla_env::{time, watch};

use crate::laws::Law;
use crate::world::{World, event, seconds};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Node,
    Connect,
    Sql,
    /// A member of a group. Faults affect it only in busy runs.
    Client,
}

pub(crate) struct Server {
    pub(crate) role: Role,
    pub(crate) id: i32,
    /// The host name, such as `node-1`, `connect-2` or `sql-3`.
    pub(crate) name: String,
    pub(crate) host: Host,
    /// The number of faults that keep the process stopped.
    holds: watch::Sender<usize>,
    is_running: watch::Sender<bool>,
}

/// Prevents the restart of a process until it is dropped.
pub(crate) struct Hold(Arc<Server>);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.holds.send_modify(|holds| *holds -= 1);
    }
}

impl Server {
    /// Adds a server, which faults can then affect. `process` runs on its host, and must shut down gracefully when
    /// `task::signal::terminate` returns.
    pub(crate) fn start(
        world: &'static World,
        role: Role,
        id: i32,
        process: impl Fn() -> BoxFuture<'static, anyhow::Result<()>> + Send + 'static,
    ) -> Arc<Self> {
        let name = format!("{role:?}-{id}").to_lowercase();
        let (holds, is_running) = (watch::Sender::new(0), watch::Sender::new(false));
        let server = Arc::new(Self { role, id, host: host(&name), name, holds, is_running });
        world.servers.lock().push(Arc::clone(&server));
        task::spawn("service manager", Arc::clone(&server).supervise(world, process));
        server
    }

    async fn supervise(self: Arc<Self>, world: &World, process: impl Fn() -> BoxFuture<'static, anyhow::Result<()>>) {
        loop {
            let _ = self.holds.subscribe().wait_for(|holds| *holds == 0).await;
            self.is_running.send_replace(true);
            let exit = self.host.spawn("process", process()).await;
            self.host.kill();
            self.is_running.send_replace(false);
            if let Err(JoinError::Panicked(_, message)) = &exit {
                Law::Safety.violated("a server panics", message);
            } else if let Ok(Err(cause)) = exit {
                event!("{} exited: {cause:#}", self.name);
                if !world.faults.lock().explains_exit(&self, world.plan.is_busy) {
                    Law::Progress.violated("a healthy server exited", format_args!("{}: {cause:#}", self.name));
                }
                time::sleep(seconds(5)).await;
            }
        }
    }

    pub(crate) fn hold(self: &Arc<Self>) -> Hold {
        self.holds.send_modify(|holds| *holds += 1);
        Hold(Arc::clone(self))
    }

    pub(crate) fn is_held(&self) -> bool {
        *self.holds.borrow() > 0
    }

    /// As [`Self::hold`], for a script, which is then the only one that stops the process.
    pub(crate) fn set_held(&self, is_held: bool) {
        self.holds.send_replace(is_held.into());
    }

    /// Sends SIGTERM, and SIGKILL after systemd's default timeout. Returns whether the first was enough.
    pub(crate) async fn shut_down(&self) -> bool {
        self.host.terminate();
        let mut is_running = self.is_running.subscribe();
        let has_exited = time::timeout(seconds(90), is_running.wait_for(|is_running| !is_running)).await.is_ok();
        self.host.kill();
        has_exited
    }
}
