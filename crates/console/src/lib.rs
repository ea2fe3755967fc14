//! The HTTP server of a node: metrics, health, the console and its JSON.
//!
//! ```text
//!   browser, curl, Prometheus
//!        │ HTTP, on threads of its own
//!   server ── guard: who may ask, under which name ── routes ─┬─ /metrics /livez /healthz /readyz ──> Node
//!                                                             ├─ /api/…  ── ottla-actions ────────────> a Kafka listener
//!                                                             └─ the pages, from the binary
//! ```
//!
//! A console for several clusters has `clusters` in the place of the guard and the node: it logs users in, checks their
//! roles, and writes their changes to the audit log.
//!
//! The console sees and does what a Kafka client may: every call goes through a listener, with its authorization. Only
//! figures that the node has in memory (metrics, health, trends) come from [`Node`].
// The futures of the routes nest too deeply for the default limit.
#![recursion_limit = "256"]

mod api;
mod cluster;
mod clusters;
mod guard;
mod history;
mod login_page;
mod metrics;
mod node;
mod node_login;
pub mod redrive;
mod routes;
mod server;
mod sessions;
mod user;

pub use clusters::{ClusterConfig, ConsoleConfig, start_clusters};
pub use guard::Access;
#[doc(hidden)]
pub use node::Connecting;
pub use node::{Admission, Check, ClientMetrics, Entrance, Figures, Node, Probe, Refusing};
pub use ottla_actions::{Fault, Neighbour, Scope, Servers, catalog as actions, parameters};
pub use ottla_admin::{acls, offsets, report};
pub use server::{Options, start};
