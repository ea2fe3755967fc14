//! Tests over sockets and files.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod any_bytes;
#[path = "../../../fuzz/src/edited.rs"]
mod edited;
mod kafka;
mod stores;
mod support;
mod transport;
