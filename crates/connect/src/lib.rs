//! Kafka Connect with the built-in connectors: [`runtime`] runs connectors and serves the REST interface.
//!
//! An application that runs only its own connectors can depend on [`ottla_connect_worker`] instead, which has the same
//! API and can omit the built-in connectors and their database drivers.
//! This crate has no such feature, because manifests that disable its default features rely on the built-in connectors.

pub use ottla_connect_worker::{connectors, runtime};
