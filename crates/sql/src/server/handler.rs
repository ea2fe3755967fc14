//! [`Protocols`]: gives each client of a server to the code for its protocol.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_env::task;
use ottla_http::{Handler, Incoming, Peer, Reply, Request, preflight, respond};
use ottla_journal::Keeper;
use ottla_metrics::Exposition;
use parking_lot::Mutex;

use super::engine::Engine;
use super::metastore::Metastore;
use super::rest::Rest;
use super::{metrics, postgres};

pub(super) struct Protocols {
    pub(super) engine: Arc<Engine>,
    rest: Rest,
    connections: postgres::Connections,
    /// Taken by the task that runs it.
    keeper: Mutex<Option<Keeper<Metastore>>>,
}

impl Protocols {
    pub(super) fn new(engine: Arc<Engine>, keeper: Keeper<Metastore>) -> Self {
        Self {
            rest: Rest::new(Arc::clone(&engine)),
            engine,
            connections: Default::default(),
            keeper: Mutex::new(Some(keeper)),
        }
    }
}

impl Handler for Protocols {
    const NAME: Option<&'static str> = Some("SQL server");

    fn metrics(&self, out: &mut Exposition) {
        metrics::write(&self.engine, out);
    }

    async fn run(&self) {
        if let Some(keeper) = self.keeper.lock().take() {
            task::spawn("command topic", keeper.run());
        }
        self.engine.run().await;
        // The HTTP server drops this future at shutdown.
        std::future::pending().await
    }

    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        respond(&self.rest, request).await
    }

    async fn connect(&self, peer: Peer) {
        Box::pin(postgres::serve(&self.engine, &self.connections, peer)).await;
    }

    fn preflight(&self, request: &Request<Incoming>) -> Option<Reply> {
        preflight(&self.rest, request)
    }
}
