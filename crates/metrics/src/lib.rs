//! Counters, histograms, and their text for Prometheus.
//!
//! ```text
//!   hot path ── Counter::add, Histogram::record ──> atomics            no lock; per thread under contention
//!   scrape   ── Exposition::metric ── Metric::with(labels, value) ──> text
//! ```
//!
//! Each part of a node owns its counters and has a function that writes them into an [`Exposition`]. This crate knows
//! nothing of Kafka and reads no clock.

mod counter;
mod exposition;
mod histogram;
mod recent;
mod striped;
mod window;

pub use counter::Counter;
pub use exposition::{Exposition, Kind, Labels, Metric, Number};
pub use histogram::{Distribution, Histogram};
#[doc(hidden)]
pub use recent::Recent;
pub use window::Window;
