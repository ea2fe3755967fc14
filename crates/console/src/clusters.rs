//! [`start_clusters`]: one console for several clusters, with logins, roles and an audit log.
//!
//! ```text
//!   request ── guard ─┬─ /assets/…                  for everybody
//!                     ├─ /login, /logout ── Logins ── a file of users, or an identity provider
//!                     └─ /clusters/NAME/… ── Sessions: the user ─┬─ the pages
//!                                                                └─ /api/… ── Visitor: Rights, Audit ── actions
//! ```

mod audit;
mod claims;
mod config;
mod logins;
mod openid;
mod roles;
mod visitor;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use hyper::{Method, StatusCode};
use ottla_actions::Fault;
use ottla_http::{
    ApiError, Handler, HttpServer, Incoming, Reply, Request, header, host_of, json, redirect, segments, text,
};
use parking_lot::Mutex;
use serde_json::json;

use crate::api::Api;
use crate::cluster::Cluster;
use crate::guard::{Access, Area, Guard};
use crate::history::History;
use crate::login_page::{login_before, page};
use crate::node::Node;
use crate::routes;
use logins::Logins;
use roles::Person;

pub(crate) use audit::shown;
pub use config::{ClusterConfig, ConsoleConfig};
pub(crate) use visitor::Visitor;

const NO_ROLE: &str = r#"<h1>No access</h1><p>You have no role in any cluster. Ask an administrator for one.</p>
<form method="post" action="/logout"><button class="main">Log out</button></form>"#;

/// State that all connections share.
struct Clusters {
    guard: Guard,
    /// The clusters by name, in the order of the page.
    all: Vec<(String, Api)>,
    logins: Arc<Logins>,
}

/// Starts a console for several clusters. Each name of the properties has what stands for its node.
///
/// # Errors
/// When an address cannot be bound, or a file of the properties cannot be read.
pub async fn start_clusters(config: &ConsoleConfig, nodes: Vec<(String, Arc<dyn Node>)>) -> io::Result<HttpServer> {
    let mut console_hosts = config.hosts.clone();
    if let Some((_, rest)) = config.url.split_once("://") {
        console_hosts.push(host_of(rest.split('/').next().unwrap_or_default()).to_owned());
    }
    let guard = Guard { access: Access::Full, console_hosts, own_hosts: Vec::new() };
    let history = Arc::new(Mutex::new(History::default()));
    let api = |(name, node): (String, Arc<dyn Node>)| {
        let is_read_only = config.clusters().any(|(of, cluster)| of == name && cluster.is_read_only);
        let access = if is_read_only { Access::ReadOnly } else { Access::Full };
        (name, Api::new(Arc::new(Cluster::new(node, Arc::clone(&history))), access))
    };
    let logs = nodes.iter().map(|(_, node)| node.audit_log()).collect();
    let all = nodes.into_iter().map(api).collect();
    let logins = Arc::new(Logins::new(config, logs)?);
    HttpServer::start("console", config.http.addresses().await?, Arc::new(Clusters { guard, all, logins })).await
}

impl Handler for Clusters {
    async fn handle(&self, peer: IpAddr, request: Request<Incoming>) -> Reply {
        let path = request.uri().path().to_owned();
        if routes::HEALTH.contains(&path.as_str()) {
            return text(StatusCode::OK, "ok\n");
        }
        if let Err(reason) = self.guard.check(Area::Console, &routes::caller(peer, &request)) {
            return text(StatusCode::FORBIDDEN, format!("{reason}\n"));
        }
        if path.starts_with("/assets/") {
            return routes::page(&path, request.headers().get(header::IF_NONE_MATCH));
        }
        if matches!(path.as_str(), "/login" | "/login/callback" | "/logout") {
            return self.logins.answer(peer, request).await;
        }
        let person = self.logins.person(&request).await;
        match person {
            Some(person) => self.answer(peer, person, request).await,
            None if routes::is_api(&path) => {
                json(StatusCode::UNAUTHORIZED, &json!({ "error": "log in at /login", "code": null }))
            }
            None => redirect(&login_before(&request)),
        }
    }

    /// The guard knows the names of the console.
    fn refuses_strange_hosts(&self) -> bool {
        false
    }
}

impl Clusters {
    /// Handles a request of a user who has logged in, or needs no login.
    async fn answer(&self, peer: IpAddr, person: Option<Arc<Person>>, request: Request<Incoming>) -> Reply {
        let path = segments(request.uri().path()).unwrap_or_default();
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        let names = self.all.iter().map(|(name, _)| name);
        let names = names.filter(|name| self.logins.rights.shows(person.as_deref(), name));
        let clusters: Vec<String> = names.cloned().collect();
        let (name, rest) = match path[..] {
            [] | ["clusters"] => return start_page(&clusters),
            ["clusters", name, ref rest @ ..] if clusters.iter().any(|known| known == name) => (name, rest),
            _ => {
                return text(StatusCode::NOT_FOUND, "no such cluster; paths start with /clusters/NAME/\n");
            }
        };
        let Some((_, api)) = self.all.iter().find(|(known, _)| known == name) else { return start_page(&clusters) };
        if let ["api", rest @ ..] = rest {
            let address = peer.to_canonical();
            let visitor = Visitor::new(Arc::clone(&self.logins), person, name.to_owned(), clusters.clone(), address);
            // The state of all kinds of work together does not fit on the stack of a worker.
            let answered = Box::pin(api.answer(rest, request, Some(Arc::new(visitor)))).await;
            return answered.unwrap_or_else(|fault| refusal(&fault));
        }
        match *request.method() {
            Method::GET | Method::HEAD => routes::page("/", request.headers().get(header::IF_NONE_MATCH)),
            _ => text(StatusCode::METHOD_NOT_ALLOWED, "this endpoint is read-only\n"),
        }
    }
}

/// Redirects to the first cluster of a user.
fn start_page(clusters: &[String]) -> Reply {
    match clusters.first() {
        Some(first) => redirect(&format!("/clusters/{first}/")),
        None => page(StatusCode::FORBIDDEN, NO_ROLE),
    }
}

/// The error response of a request. If a cluster refuses the login of the console, the browser is not asked for another
/// login.
fn refusal(fault: &Fault) -> Reply {
    let status = if fault.status() == StatusCode::UNAUTHORIZED { StatusCode::BAD_GATEWAY } else { fault.status() };
    json(status, &fault.to_json())
}
