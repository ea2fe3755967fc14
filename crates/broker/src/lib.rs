//! The broker: network, dispatch, one handler per API, replicas, purgatory.
//!
//! ```text
//!  socket ─> network/connection ─> dispatch ─> handlers/<api> ─> replica/partition ─> ottla-storage
//!     ^           │  in request order             │ waits                │ high watermark moved
//!     └── bytes + file slices <── context::HandlerResult ─┴──── purgatory <─────┘
//! ```
//!
//! * [`network`] owns the sockets: reads frames under one memory budget, sends responses in the order of requests, and
//!   sends record bytes from files without copying them.
//! * [`dispatch`] is the table of supported APIs, with their listeners, versions, authorization and scheduling.
//! * `handlers` has one file per API. Handlers translate errors to Kafka's error codes.
//! * [`coordinator_driver`] executes the effects of coordinators' shards: [`groups`] and [`transactions`].
//! * [`replica`] manages this broker's partitions and applies metadata changes to them.
//! * [`remote_log`] copies closed segments to remote storage, and reads them there.
//! * [`schema_checks`] knows which schemas of produced records are registered.
//! * `retried_batches` remembers refused batches of idempotent producers, so that later ones do not overtake them.
//! * [`log_dirs`] watches the log directories for failures.
//! * `failover` holds back or forwards requests while leaders change.
//! * [`dynamic_config`] applies dynamic configuration.
//! * [`metrics`] writes the metrics for Prometheus.
//! * [`broker_context`] has what the parts below the handlers share.
//! * [`server_context`] has what a listener needs without logs, groups and replicas.
//! * [`lifecycle`] registers the broker, sends heartbeats, starts and stops its tasks.
//!
//! The crate does not depend on the controller: it sends request bodies through `ottla_metadata::controller_channel`.

mod audit;
pub mod auto_topics;
pub mod broker;
pub mod broker_context;
mod client_traffic;
mod clocks;
pub mod context;
pub mod coordinator_driver;
pub mod counters;
mod damage_report;
pub mod delayed;
pub mod dispatch;
pub mod dynamic_config;
#[cfg(test)]
#[path = "../../../fuzz/src/edited.rs"]
mod edited;
mod failover;
pub mod fetch_session;
pub mod forward;
pub mod groups;
mod handlers;
#[doc(hidden)]
pub mod hung_disks;
mod ignored_properties;
mod internal_topics;
pub mod lifecycle;
pub mod log_dirs;
pub mod metrics;
pub mod network;
#[doc(hidden)]
pub mod node_comparison;
mod outages;
pub mod own_fencing;
mod pattern_lane;
mod peers;
mod primitives;
pub mod producer_ids;
pub mod purgatory;
#[cfg(test)]
mod purgatory_tests;
pub mod quota;
mod recent;
pub mod remote_log;
pub mod replica;
pub mod request_times;
mod retried_batches;
pub mod schema_checks;
pub mod security;
mod segment_report;
pub mod server_context;
pub mod share;
pub mod silent_brokers;
mod sync_claim;
pub mod telemetry;
mod topic_clients;
pub mod topic_log_config;
pub mod transactions;

pub use broker::Broker;
#[doc(hidden)]
pub use handlers::write_txn_markers::mirror::act_on_mirrors;
pub use server_context::ServerContext;
