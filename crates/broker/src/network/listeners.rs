//! Opens listeners: a task for each accepts its connections, and one task closes idle ones.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_env::net::TcpListener;
use ottla_env::{supervisor, watch};
use ottla_metadata::config::listeners::Listener;

use super::{acceptor, reaper};
use crate::broker::Broker;
use crate::server_context::ServerContext;

/// A listener with its socket.
#[derive(Debug)]
pub struct BoundListener {
    /// The configured listener.
    pub listener: Arc<Listener>,
    /// The socket that accepts connections.
    pub socket: TcpListener,
    /// The port of the socket.
    pub port: u16,
}

impl ServerContext {
    /// Accepts connections until `stopping`. Without a `broker`, the listeners must be those of the controller.
    pub fn listen(
        self: &Arc<Self>,
        listeners: Vec<BoundListener>,
        broker: Option<&Arc<Broker>>,
        stopping: &watch::Receiver<bool>,
    ) {
        for BoundListener { listener, socket, .. } in listeners {
            let (server, broker) = (Arc::clone(self), broker.map(Arc::clone));
            supervisor::spawn("acceptor", acceptor::run(socket, listener, server, broker, stopping.clone()));
        }
        if !self.is_reaped.swap(true, Ordering::SeqCst) {
            let (memory, max_idle_ms) = (self.memory.clone(), self.config.connections_max_idle_ms);
            supervisor::spawn("reaper", reaper::run(Arc::clone(&self.connections), memory, max_idle_ms));
            self.security.fetch_keys();
            supervisor::spawn("certificates", Arc::clone(&self.security).watch_files());
        }
    }
}
