//! Tokio's `watch` channel, with an order of wake-ups that a simulated run can repeat.
//!
//! Tokio wakes the receivers of a channel in a random order that no seed controls. That order decides which future of a
//! `FuturesUnordered` runs first. A debug build therefore wraps the channel, and a release build uses it as it is.

pub use tokio::sync::watch::error;
#[cfg(not(debug_assertions))]
pub use tokio::sync::watch::{Receiver, Sender, channel};

#[cfg(debug_assertions)]
pub use crate::sim::watch::{Receiver, Sender, channel};
