//! Accepts connections on one listener, within the limits of [`connection_counts`](super::connection_counts) and
//! `connection_rate`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::backoff::Backoff;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::{task, time, watch};
use ottla_metadata::config::listeners::Listener;
use ottla_protocol::frame;

use super::connection;
use super::connection_counts::Peers;
use super::listener_traffic::ListenerTraffic;
use super::reaper::ConnectionState;
use crate::broker::Broker;
use crate::server_context::ServerContext;

/// First and longest pause after a failed accept, which happens when file descriptors run out.
const BACK_OFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// Accepts connections until `stopping` is true.
pub async fn run(
    socket: TcpListener,
    listener: Arc<Listener>,
    server: Arc<ServerContext>,
    broker: Option<Arc<Broker>>,
    mut stopping: watch::Receiver<bool>,
) {
    let (mut pause, traffic) = (BACK_OFF, server.connections.of_listener(&listener.name));
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            accepted = socket.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                pause = BACK_OFF;
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stop| *stop) => return,
                    () = admit(stream, peer, &listener, &traffic, &server, broker.as_ref()) => {}
                }
            }
            Err(error) => {
                tracing::warn!(listener = %listener.name, %error, pause = ?pause.delay(),
                    "cannot accept a connection; retrying. If this persists, raise the open file limit (ulimit -n)");
                time::sleep(pause.advance()).await;
            }
        }
    }
}

/// A listener is for nodes only if clients have one of their own. Many clients must not keep brokers apart.
fn peers(listener: &Listener, server: &ServerContext) -> Peers {
    let config = &server.config;
    let is_of_brokers = listener.name == config.inter_broker_listener_name;
    let is_between_nodes = listener.is_controller || is_of_brokers && config.broker_listeners().count() > 1;
    if is_between_nodes {
        Peers::Nodes
    } else if is_of_brokers && server.connection_counts.is_full() && server.image().cluster.brokers.len() > 1 {
        Peers::Reserve
    } else {
        Peers::Clients
    }
}

/// Serves a connection on a new task, once the connection limits allow it.
async fn admit(
    stream: TcpStream,
    peer: SocketAddr,
    listener: &Arc<Listener>,
    traffic: &Arc<ListenerTraffic>,
    server: &Arc<ServerContext>,
    broker: Option<&Arc<Broker>>,
) {
    if broker.is_some() && server.hung_disks.is_out_of_service() {
        return;
    }
    // The connection has inherited its receive buffer from the listening socket.
    if let Err(error) = stream.set_buffer_sizes(server.config.socket_send_buffer_bytes, None) {
        tracing::debug!(%peer, %error, "cannot set the size of the send buffer");
    }
    let peers = peers(listener, server);
    if peers != Peers::Nodes {
        traffic.blocked_by(server.connection_rate.wait()).await;
    }
    // Clients on the host of a node must not use up the quota that its heartbeats need.
    let admitted = if listener.is_controller {
        Some(stream)
    } else {
        server.connection_rate.admit(stream, peer.ip(), &*server.quota)
    };
    let Some(stream) = admitted else { return };
    lend_descriptors(server, broker).await;
    // Clients may have reached their limit during the waits above.
    let peers = self::peers(listener, server);
    let make_room = |is_process_full| server.connections.make_room(time::monotonic_ms(), peers, is_process_full);
    let id = match traffic.blocked_by(server.connection_counts.wait_and_enter(peer.ip(), peers, make_room)).await {
        Ok(id) => id,
        Err(cause) => {
            tracing::debug!(%peer, listener = %listener.name, %cause, "closed a new connection: limit reached");
            return;
        }
    };
    let (server, broker) = (Arc::clone(server), broker.map(Arc::clone));
    let (listener, traffic) = (Arc::clone(listener), Arc::clone(traffic));
    let state = server.connections.add(id);
    state.admitted(peers);
    if broker.is_none() {
        state.of_controller();
    }
    server.counters.connections.add(1);
    traffic.opened();
    task::spawn("connection", async move {
        connection::serve(stream, peer, listener, Arc::clone(&server), broker.clone(), Arc::clone(&state)).await;
        if let Some(broker) = broker.as_ref().filter(|broker| !broker.share_leaders.sessions.is_empty()) {
            broker.share_leaders.check_sessions();
        }
        server.connections.remove(id);
        server.connection_counts.leave(peer.ip(), state.peers());
        server.counters.connections.sub(1);
        traffic.closed();
        lend_descriptors(&server, broker.as_ref()).await;
    });
}

/// Makes a connection in the reserve wait for the limit of clients, unless its first request is from a broker.
pub(super) async fn admit_from_reserve(first_frame: &[u8], server: &ServerContext, state: &ConnectionState) {
    let head = first_frame.get(4..).and_then(|bytes| frame::read_request_head(bytes).ok());
    if head.and_then(|head| head.client_id).is_some_and(is_broker) {
        return;
    }
    state.queued();
    server.connection_counts.wake();
    let make_room =
        |is_process_full| server.connections.make_room(time::monotonic_ms(), Peers::Clients, is_process_full);
    server.connection_counts.leave_reserve(make_room).await;
    state.admitted(Peers::Clients);
}

/// Whether a client ID has the form that brokers use, such as `broker-1-fetcher-0`.
fn is_broker(client_id: &str) -> bool {
    // The last two are those of Apache Kafka, for transactions and share groups.
    let prefixes = ["broker-", "AddPartitionsManager-client-", "Persister-client-"];
    prefixes
        .iter()
        .filter_map(|prefix| client_id.strip_prefix(prefix))
        .any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

async fn lend_descriptors(server: &ServerContext, broker: Option<&Arc<Broker>>) {
    if let Some(broker) = broker {
        server.connection_counts.lend_descriptors(broker.replicas.logs()).await;
    }
}
