//! A server that starts with its first use.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::task::Runtime;
use ottla_env::time;
use tokio::sync::{mpsc, oneshot};

use super::{Echo, exchange};
use crate::{HttpServer, Listening, OnDemand, Service};

/// Tells of its start and of its end.
pub(super) struct Told(HttpServer, mpsc::Sender<&'static str>);

impl Service for Told {
    const NAME: &'static str = "test server";
    type Config = mpsc::Sender<&'static str>;

    async fn serve(events: Self::Config, listening: Listening) -> io::Result<Self> {
        events.send("started").await.unwrap();
        let (server, _) = HttpServer::serve("http test", listening, || Ok(Arc::new(Echo))).await?;
        Ok(Self(server, events))
    }

    async fn end(self) {
        self.0.stop().await;
        self.1.send("ended").await.unwrap();
    }
}

#[test]
fn a_server_starts_with_a_connection_or_when_it_is_wanted() {
    Runtime::new(1).unwrap().block_on(async {
        for is_wanted in [false, true] {
            let (events, mut told) = mpsc::channel(2);
            let (want, wanted) = oneshot::channel::<()>();
            let config = move || Some(events.clone());
            let wanted = async move { wanted.await.unwrap() };
            let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))].into();
            let server = OnDemand::listen::<Told>(listen, config, wanted).await.unwrap();
            let address = server.urls().strip_prefix("http://").unwrap().parse().unwrap();
            assert!(told.try_recv().is_err(), "nobody needs it");
            if is_wanted {
                want.send(()).unwrap();
                assert_eq!(time::timeout(TEST_TIMEOUT, told.recv()).await.unwrap(), Some("started"));
            }
            // The connection that starts the server gets its response.
            exchange(address, b"POST /x HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello", b"hello").await;
            server.stop().await;
            assert_eq!(told.recv().await, Some(if is_wanted { "ended" } else { "started" }));
        }
    });
}

/// The system refuses it threads at first.
struct Refused(HttpServer);

impl Service for Refused {
    const NAME: &'static str = "test server";
    type Config = Arc<AtomicUsize>;

    async fn serve(starts: Self::Config, listening: Listening) -> io::Result<Self> {
        if starts.fetch_add(1, Ordering::Relaxed) < 2 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Self(HttpServer::serve("http test", listening, || Ok(Arc::new(Echo))).await?.0))
    }

    async fn end(self) {
        self.0.stop().await;
    }
}

/// Such a server was gone until the node started again.
#[test]
fn a_start_that_fails_is_tried_again() {
    Runtime::new(1).unwrap().block_on(async {
        let starts = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&starts);
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))].into();
        let config = move || Some(Arc::clone(&counted));
        let server = OnDemand::listen::<Refused>(listen, config, std::future::ready(())).await.unwrap();
        let address = server.urls().strip_prefix("http://").unwrap().parse().unwrap();
        eventually("the third start", async || starts.load(Ordering::Relaxed) >= 3).await;
        exchange(address, b"POST /x HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello", b"hello").await;
        server.stop().await;
    });
}

#[test]
fn a_server_that_nobody_needs_ends_without_a_start() {
    Runtime::new(1).unwrap().block_on(async {
        let (events, mut told) = mpsc::channel(2);
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))].into();
        let config = move || Some(events.clone());
        let server = OnDemand::listen::<Told>(listen, config, std::future::pending()).await.unwrap();
        server.stop().await;
        assert_eq!(told.recv().await, None);
    });
}
