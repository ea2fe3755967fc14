//! [`Console`]: the console, metrics and health of a node on an HTTP server.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;
use ottla_http::{Challenge, Handler, HttpServer, Incoming, Reply, Request, Sockets};

use crate::api::Api;
use crate::cluster::Cluster;
use crate::guard::{Access, Guard};
use crate::history::INTERVAL_MS;
use crate::node::Node;
use crate::node_login::{self, NodeLogin};
use crate::routes;

/// Settings of the server.
#[derive(Debug, Clone)]
pub struct Options {
    /// What to listen on.
    pub listen: Sockets,
    /// What the console may do.
    pub access: Access,
    /// Host names under which browsers on other machines may open the console.
    pub console_hosts: Vec<String>,
}

/// What all connections share.
pub(crate) struct Console {
    pub(crate) guard: Guard,
    pub(crate) api: Api,
    pub(crate) node: Arc<dyn Node>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) login: NodeLogin,
    /// Whether the listener has an `authentication.method`.
    pub(crate) has_users: bool,
    pub(crate) has_user_file: bool,
}

/// Binds the address and serves requests.
///
/// # Errors
/// When the address cannot be bound, or threads cannot be started.
pub async fn start(options: Options, node: Arc<dyn Node>) -> io::Result<HttpServer> {
    let guard = Guard { access: options.access, console_hosts: options.console_hosts, own_hosts: node.host_names() };
    let cluster = Arc::new(Cluster::new(Arc::clone(&node), Arc::default()));
    let api = Api::new(Arc::clone(&cluster), options.access);
    let listen = options.listen.with_open_paths(&routes::HEALTH).with_open_paths(&node_login::PATHS);
    let (has_users, has_user_file) = (listen.has_users(), listen.logins().is_some_and(|logins| logins.has_file()));
    let logins = if has_users { listen.logins() } else { cluster.logins.as_ref() };
    let login = NodeLogin::new(logins.filter(|_| options.access != Access::None).cloned(), listen.is_secure());
    let console = Console { guard, api, node, cluster, login, has_users, has_user_file };
    HttpServer::start("http", listen, Arc::new(console)).await
}

impl Handler for Console {
    async fn handle(&self, peer: IpAddr, request: Request<Incoming>) -> Reply {
        routes::answer(self, peer, request).await
    }

    fn resume_session(&self, request: &mut Request<Incoming>) -> Challenge {
        self.login.resume(request)
    }

    /// The guard knows the names of the node.
    fn refuses_strange_hosts(&self) -> bool {
        false
    }

    /// Records the figures of the live charts.
    async fn run(&self) {
        loop {
            let figures = self.node.figures();
            self.cluster.history.lock().add(time::wall_clock_ms(), figures);
            time::sleep(Duration::from_millis(INTERVAL_MS)).await;
        }
    }
}
