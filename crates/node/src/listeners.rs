//! Binds the sockets of all listeners before anything else starts, so that a taken port is found at once.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Context as _;
use ottla_broker::lifecycle::BoundListener;
use ottla_env::net::{self, TcpListener};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::listeners::Listener;

use crate::control_plane::ControlPlane;

/// Binds every listener.
pub(crate) async fn bind(config: &BrokerConfig, control: &ControlPlane) -> anyhow::Result<Vec<BoundListener>> {
    let mut bound = Vec::with_capacity(config.listeners.len());
    for listener in config.listeners.clone() {
        let (is_controller, receive_buffer) = (listener.is_controller, config.socket_receive_buffer_bytes);
        let binding = async move { bind_one(&listener, receive_buffer).await };
        bound.push(if is_controller { control.run(binding).await? } else { binding.await? });
    }
    Ok(bound)
}

/// Names the bound address of each listener for clients, and the advertised one where it differs. A node without a
/// broker has controller listeners only.
pub(crate) fn describe(bound: &[BoundListener]) -> anyhow::Result<String> {
    let mut described = Vec::new();
    let has_clients = bound.iter().any(|b| !b.listener.is_controller);
    for BoundListener { listener, socket, port } in bound.iter().filter(|b| b.listener.is_controller != has_clients) {
        let address = socket.local_addr()?;
        let mut advertised = listener.advertised.clone();
        advertised.port = if advertised.port == 0 { *port } else { advertised.port };
        let difference = if advertised.to_string() == address.to_string() {
            String::new()
        } else {
            format!(" (advertised as {advertised})")
        };
        described.push(format!("{}://{address}{difference}", listener.name));
    }
    Ok(described.join(", "))
}

pub(crate) async fn bind_one(listener: &Listener, receive_buffer: Option<usize>) -> anyhow::Result<BoundListener> {
    let name = &listener.name;
    let port = listener.bind.port;
    let socket = if listener.bind.is_wildcard() {
        let bound = bind_all(port, receive_buffer).await;
        bound.with_context(|| cannot_bind(name, &format!("port {port} on all interfaces")))?
    } else {
        let address = address(listener).await.with_context(|| format!("listener {name} has no address"))?;
        let bound = TcpListener::bind_with_receive_buffer(address, receive_buffer).await;
        bound.with_context(|| cannot_bind(name, &address.to_string()))?
    };
    let port = socket.local_addr()?.port();
    let mut listener = listener.clone();
    if listener.advertised.is_wildcard() {
        listener.advertised.host = net::host_name().await;
    }
    Ok(BoundListener { listener: Arc::new(listener), socket, port })
}

fn cannot_bind(name: &str, address: &str) -> String {
    format!("listener {name} cannot be bound to {address}; stop the program that is using it, or change `listeners`")
}

/// Binds a port of all interfaces, for IPv6 and IPv4. Java does the same for an empty host and for `0.0.0.0`.
async fn bind_all(port: u16, receive_buffer: Option<usize>) -> io::Result<TcpListener> {
    let bind = |ip: IpAddr| TcpListener::bind_with_receive_buffer(SocketAddr::new(ip, port), receive_buffer);
    match bind(IpAddr::V6(Ipv6Addr::UNSPECIFIED)).await {
        // A system without IPv6 refuses the address with one of several errors.
        Err(error) if !matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied) => {
            bind(IpAddr::V4(Ipv4Addr::UNSPECIFIED)).await
        }
        bound => bound,
    }
}

/// Resolves the host of a listener.
async fn address(listener: &Listener) -> io::Result<SocketAddr> {
    let found = net::resolve(&listener.bind.host, listener.bind.port).await?;
    // `localhost` may have addresses of both kinds. Java binds the one of IPv4, too.
    let first = found.iter().find(|a| a.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
}
