//! Type-checks the programs of `examples/applications`, which is not a member of the workspace.
//! `cargo xtask compat rust-applications` builds and runs them.
#![allow(dead_code, unreachable_pub, reason = "nothing calls their `main`")]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "applications do not use ottla-env")]

#[path = "../../../examples/applications/src/bin/concurrent_consumer.rs"]
mod concurrent_consumer;
#[cfg(feature = "connect")]
#[path = "../../../examples/applications/src/bin/custom_sink.rs"]
mod custom_sink;
#[path = "../../../examples/applications/src/bin/order_totals.rs"]
mod order_totals;
