//! A TCP port that forwards its connections to a service of one node, so that the address outlives any node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_env::net::{ReservedPort, TcpListener, TcpStream};
use ottla_env::task::{self, AbortOnDrop};
use ottla_env::time;
use tokio::sync::{Semaphore, watch};

use super::WATCH_INTERVAL;
use crate::free_ports;

/// Further connections wait until one is closed. Each takes two file descriptors, of which a process may have 1,024.
const CONNECTIONS_MAX: usize = 64;
const BUFFER_BYTES: usize = 16 << 10;

/// A listener on 127.0.0.1. Dropping it closes the listener and all connections.
pub(super) struct Forwarder {
    port: ReservedPort,
    target: watch::Sender<Option<SocketAddr>>,
    _acceptor: AbortOnDrop,
}

impl Forwarder {
    /// Listens on the wanted port if it is free, and otherwise on one that the system assigns.
    pub(super) async fn bind(wanted: Option<u16>) -> io::Result<Self> {
        let mut port = None;
        if let Some(wanted) = wanted
            && !free_ports::would_shadow(wanted).await
        {
            port = ReservedPort::at(wanted).ok();
        }
        let port = port.map_or_else(ReservedPort::any, Ok)?;
        let listener = TcpListener::bind(port.address()).await?;
        let (target, targets) = watch::channel(None);
        Ok(Self { port, target, _acceptor: task::spawn("forwarder", accept(listener, targets)).abort_on_drop() })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Sets the target. A change closes all connections, because a paused node would leave them unanswered.
    /// Without a target, new connections are closed too.
    pub(super) fn set_target(&self, address: Option<SocketAddr>) {
        self.target.send_if_modified(|target| std::mem::replace(target, address) != address);
    }
}

async fn accept(listener: TcpListener, targets: watch::Receiver<Option<SocketAddr>>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        let Ok((client, _)) = listener.accept().await else {
            time::sleep(WATCH_INTERVAL).await;
            continue;
        };
        let mut targets = targets.clone();
        let target = *targets.borrow_and_update();
        let Some(address) = target else { continue };
        drop(task::spawn("forwarded connection", async move {
            let _permit = permit;
            tokio::select! {
                _ = forward(&client, address) => {}
                _ = targets.changed() => {}
            }
        }));
    }
}

async fn forward(client: &TcpStream, address: SocketAddr) -> io::Result<()> {
    let server = TcpStream::connect(address).await?;
    tokio::try_join!(copy(client, &server), copy(&server, client))?;
    Ok(())
}

async fn copy(from: &TcpStream, to: &TcpStream) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return to.shut_down_write();
        }
        to.write_all(&buffer[..length]).await?;
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    /// Makes a new listener the target.
    async fn new_target(forwarder: &Forwarder) -> TcpListener {
        let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        forwarder.set_target(Some(listener.local_addr().unwrap()));
        listener
    }

    /// Returns the client's and the server's end of a forwarded connection.
    async fn connect(forwarder: &Forwarder, target: &TcpListener) -> (TcpStream, TcpStream) {
        let client = TcpStream::connect(forwarder.port.address()).await.unwrap();
        (client, target.accept().await.unwrap().0)
    }

    async fn is_closed(stream: &TcpStream) -> bool {
        matches!(stream.read(&mut [0]).await, Ok(0) | Err(_))
    }

    #[test]
    fn a_connection_lasts_until_the_target_changes() {
        Runtime::new(2).unwrap().block_on(async {
            let forwarder = Forwarder::bind(None).await.unwrap();
            assert!(is_closed(&TcpStream::connect(forwarder.port.address()).await.unwrap()).await);
            let first = new_target(&forwarder).await;
            let (client, server) = connect(&forwarder, &first).await;
            forwarder.set_target(Some(first.local_addr().unwrap()));
            // The response follows the end of the request.
            client.shut_down_write().unwrap();
            assert!(is_closed(&server).await);
            let (sent, mut received) = (vec![7; 3 * BUFFER_BYTES], vec![0; 3 * BUFFER_BYTES]);
            tokio::try_join!(server.write_all(&sent), client.read_exact(&mut received)).unwrap();
            assert_eq!(received, sent);
            let second = new_target(&forwarder).await;
            assert!(is_closed(&client).await);
            let (client, server) = connect(&forwarder, &second).await;
            client.write_all(b"x").await.unwrap();
            assert!(!is_closed(&server).await);
        });
    }

    #[test]
    fn a_connection_beyond_the_limit_waits_for_another_to_close() {
        Runtime::new(2).unwrap().block_on(async {
            let forwarder = Forwarder::bind(None).await.unwrap();
            let target = new_target(&forwarder).await;
            let mut open = Vec::new();
            for _ in 0..CONNECTIONS_MAX {
                open.push(connect(&forwarder, &target).await);
            }
            let _waiting = TcpStream::connect(forwarder.port.address()).await.unwrap();
            assert!(time::timeout(WATCH_INTERVAL, target.accept()).await.is_err());
            open.truncate(CONNECTIONS_MAX - 1);
            target.accept().await.unwrap();
        });
    }

    #[test]
    fn the_wanted_port_is_used_only_if_it_is_free() {
        Runtime::new(1).unwrap().block_on(async {
            let first = Forwarder::bind(None).await.unwrap();
            let second = Forwarder::bind(Some(first.port.address().port())).await.unwrap();
            assert_ne!(first.address(), second.address());
            // The system does not assign ports of this range.
            let free = free_ports::in_a_row(30_000 + first.port.address().port() % 2_000, 1).await.unwrap();
            assert_eq!(Forwarder::bind(Some(free)).await.unwrap().port.address().port(), free);
        });
    }
}
