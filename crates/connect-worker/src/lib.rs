//! Kafka Connect: [`runtime`] runs connectors and serves the REST interface.
//!
//! The default feature `connectors` adds the built-in connectors and their database drivers. An application that runs
//! only [its own connectors](ottla_connect_api::sink) can omit it.
//!
//! ```no_run
//! use ottla_connect_api::config::Config;
//! use ottla_connect_worker::runtime::{Mode, Options, Plugins, start};
//!
//! async fn run(plugins: Plugins, shutdown: impl Future<Output = ()>) -> Result<(), Box<dyn std::error::Error>> {
//!     let connector = Config::from([("name", "counter"), ("connector.class", "Counter"), ("topics", "orders")]);
//!     let properties = [("bootstrap.servers", "localhost:9092"), ("offset.storage.file.filename", "connect.offsets")];
//!     let worker = start(Options::new(Mode::Standalone(vec![connector]), plugins, &properties)?).await?;
//!     shutdown.await;
//!     // Flushes the tasks and commits their offsets.
//!     worker.stop().await;
//!     Ok(())
//! }
//! ```

#![cfg_attr(test, allow(clippy::unwrap_used))]

#[cfg(test)]
#[path = "../../../fuzz/src/edited.rs"]
mod edited;
pub mod runtime;

#[cfg(feature = "connectors")]
pub use ottla_connectors as connectors;
