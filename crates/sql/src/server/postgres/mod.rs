//! PostgreSQL's protocol. Its clients run the same pull queries and define the same views as those of the HTTP API.
//!
//! ```text
//!   startup: TLS, login ── Session ─┬─ extended: prepared statements and portals
//!                                   └─ execute: one command ── results: its rows ── values
//! ```

mod connections;
mod copy;
mod error;
mod execute;
mod extended;
mod lookups;
mod parameters;
mod results;
mod session;
mod settings;
mod startup;
mod values;
mod wire;

pub(super) use connections::Connections;
pub(super) use startup::serve;

/// The property with the address for PostgreSQL clients.
pub const POSTGRES_LISTENER: &str = "ottla.sql.postgres.listener";
