//! Connects to the listener of another node, to tell the exit of its process from a broken connection.

use std::time::Duration;

use ottla_client::connection::Address;
use ottla_client::error::has_no_process;
use ottla_env::backoff::Backoff;
use ottla_env::net::{self, TcpStream};
use ottla_env::time::{self, Instant};
use ottla_metadata::config::failover::FailoverTiming;

use super::detector::Reached;

/// Connects once to the listener of another node, and to `own`, the advertised listener of this controller. `None` if
/// the other node does not accept the connection.
pub(super) async fn reach(listener: &Address, own: Option<&Address>, timing: FailoverTiming) -> Option<Reached> {
    let connect = async |to: &Address| {
        time::timeout(timing.stall_timeout, net::connect(&to.host, to.port)).await.ok()?.ok()?.peer_addr().ok()
    };
    let began = Instant::now();
    let (address, round_trip) = (connect(listener).await?, began.elapsed());
    Some(Reached { address, round_trip, own: connect(own?).await })
}

/// Whether the listener refuses connections while that of this controller accepts them. If neither does, a proxy in
/// front of all nodes is down.
pub(super) async fn has_closed(listener: Reached, timing: FailoverTiming) -> bool {
    // A listener that is closing may drop the first packet, which TCP repeats only after a second.
    let timeout = listener.round_trip * 2 + timing.propagation() * 3;
    let is_refused = async || {
        let connected = time::timeout(timeout, TcpStream::connect(listener.address)).await;
        matches!(connected, Ok(Err(error)) if has_no_process(&error))
    };
    // An exiting process closes its connections some milliseconds before its listeners.
    let mut pause = Backoff::new(timing.propagation() / 8, Duration::MAX);
    while !is_refused().await {
        if pause.delay() > timing.interval() {
            return false;
        }
        time::sleep(pause.advance()).await;
    }
    // A running process uses this time to connect again.
    time::sleep(timing.propagation()).await;
    if let Some(own) = listener.own
        && !matches!(time::timeout(timing.election_wait(), TcpStream::connect(own)).await, Ok(Ok(_)))
    {
        return false;
    }
    is_refused().await
}
