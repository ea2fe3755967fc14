//! Sockets: accept connections, read frames, send responses in order, send record bytes from files.

pub mod acceptor;
pub mod connection;
pub mod connection_counts;
pub(crate) mod connection_rate;
mod descriptors;
mod handshake;
mod in_flight;
pub(crate) mod large_requests;
pub(crate) mod listener_traffic;
pub(crate) mod listeners;
pub mod memory;
mod memory_waits;
mod old_clients;
mod other_protocol;
mod read_buffer;
pub mod reaper;
mod send;
