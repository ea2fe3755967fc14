//! Servers and clients over sockets.

mod any_bytes;
mod api;
mod client;
#[cfg(debug_assertions)]
mod crowds;
mod metrics;
mod on_demand;
mod tls;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use ottla_env::net::TcpStream;
use ottla_env::share::{Limits, Share};
use ottla_env::task::{self, Runtime};
use ottla_env::time;
use tokio::sync::mpsc;

use crate::{Budget, Caller, Handler, HttpServer, Message, Reply, Sockets, read_body, stream, text, websocket};

/// Bytes of a response that does not fit in the buffers of its connection.
const LARGE: usize = 64 << 20;

pub(crate) struct Echo;

impl Handler for Echo {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        if request.uri().path() == "/pieces" {
            let (sender, pieces) = mpsc::channel(1);
            task::spawn("pieces", async move {
                for piece in ["one,", "two,", "three"] {
                    sender.send(Bytes::from(piece)).await.unwrap();
                }
            });
            return stream("text/plain", pieces);
        }
        if request.uri().path() == "/messages" {
            let (sender, messages) = mpsc::channel(2);
            let reply = websocket(request, messages);
            task::spawn("messages", async move {
                sender.send(Message::Text("one".to_owned())).await.unwrap();
                sender.send(Message::Close(1000, "done".to_owned())).await.unwrap();
            });
            return reply.unwrap_or_else(|refused| text(refused.status, refused.reason));
        }
        if request.uri().path() == "/large" {
            return text(StatusCode::OK, "x".repeat(LARGE));
        }
        if request.uri().path() == "/share" {
            return text(StatusCode::OK, Share::current().map_or("none", |share| share.name()));
        }
        if request.uri().path() == "/caller" {
            return text(StatusCode::OK, format!("{:?}", Caller::of(&request)));
        }
        let body = read_body(request.into_body(), 100).await.unwrap();
        text(StatusCode::OK, String::from_utf8(body.to_vec()).unwrap())
    }
}

/// Sends bytes, and reads until `end` has come.
async fn exchange(address: SocketAddr, request: &[u8], end: &[u8]) -> Vec<u8> {
    let connection = TcpStream::connect(address).await.unwrap();
    connection.write_all(request).await.unwrap();
    let (mut received, mut buf) = (Vec::new(), [0; 1024]);
    while !received.windows(end.len()).any(|window| window == end) {
        let n = connection.read(&mut buf).await.unwrap();
        assert!(n > 0, "the server closed after {:?}", String::from_utf8_lossy(&received));
        received.extend_from_slice(&buf[..n]);
    }
    received
}

/// A frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![0, 0, u8::try_from(payload.len()).unwrap(), kind, flags, 0, 0, 0, stream];
    frame.extend_from_slice(payload);
    frame
}

#[test]
fn both_versions_of_http_get_whole_bodies_and_pieces() {
    Runtime::new(1).unwrap().block_on(async {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("http test", listen, Arc::new(Echo)).await.unwrap();
        let address = server.address();

        let echoed = exchange(address, b"POST /x HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello", b"hello").await;
        assert!(echoed.starts_with(b"HTTP/1.1 200 OK\r\n"));
        let pieces = exchange(address, b"GET /pieces HTTP/1.1\r\n\r\n", b"\r\n0\r\n\r\n").await;
        let pieces = String::from_utf8(pieces).unwrap();
        assert!(pieces.contains("transfer-encoding: chunked") && pieces.contains("4\r\none,\r\n4\r\ntwo,"), "{pieces}");

        // The preface, empty settings, and GET /pieces from the static table of HPACK.
        let mut request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        request.extend(frame(4, 0, 0, &[]));
        request.extend(frame(1, 5, 1, b"\x82\x86\x04\x07/pieces\x41\x09localhost"));
        let received = exchange(address, &request, b"three").await;
        let (one, two) = (frame(0, 0, 1, b"one,"), frame(0, 0, 1, b"two,"));
        assert!([one, two].iter().all(|piece| received.windows(piece.len()).any(|window| window == piece)));
        server.stop().await;
    });
}

/// A server whose places were all taken did not answer its health checks, and was restarted.
#[test]
fn idle_connections_give_way_to_new_ones() {
    Runtime::new(2).unwrap().block_on(async {
        let limits = Limits { blocking: 4, connections: 8, threads: 4 };
        let listen = Sockets::from(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))]);
        let listen = listen.with_budget(Budget::new(Share::new("http test", limits), 1 << 20));
        let server = HttpServer::start("http test", listen, Arc::new(Echo)).await.unwrap();
        let mut idle = Vec::new();
        for _ in 0..30 {
            idle.push(TcpStream::connect(server.address()).await.unwrap());
        }
        let echoed = exchange(server.address(), b"POST /x HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello", b"hello").await;
        assert!(echoed.starts_with(b"HTTP/1.1 200 OK\r\n"));
        server.stop().await;
    });
}

/// Statements that waited for a registry took the places in which the controller syncs its log.
#[test]
fn requests_use_the_share_of_their_server() {
    Runtime::new(2).unwrap().block_on(async {
        let limits = Limits { blocking: 4, connections: 8, threads: 4 };
        let listen = Sockets::from(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))]);
        let listen = listen.with_budget(Budget::new(Share::new("of the server", limits), 1 << 20));
        let server = HttpServer::start("http test", listen, Arc::new(Echo)).await.unwrap();
        exchange(server.address(), b"GET /share HTTP/1.1\r\n\r\n", b"of the server").await;
        server.stop().await;
    });
}

#[test]
fn a_page_that_leads_its_name_to_this_machine_gets_nothing() {
    Runtime::new(1).unwrap().block_on(async {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("http test", listen, Arc::new(Echo)).await.unwrap();
        let refused = exchange(server.address(), b"GET / HTTP/1.1\r\nHost: site.local\r\n\r\n", b"ottla.hosts").await;
        assert!(refused.starts_with(b"HTTP/1.1 403 "));
        server.stop().await;
    });
}

#[test]
fn a_websocket_gets_messages() {
    Runtime::new(1).unwrap().block_on(async {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("http test", listen, Arc::new(Echo)).await.unwrap();
        // The key and its answer are those of RFC 6455.
        let request = b"GET /messages HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
            Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
        let received = exchange(server.address(), request, b"\x88\x06\x03\xe8done").await;
        let text = String::from_utf8_lossy(&received);
        assert!(text.starts_with("HTTP/1.1 101 ") && text.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{text}");
        assert!(received.ends_with(b"\x81\x03one\x88\x06\x03\xe8done"), "{text}");
        let refused = exchange(server.address(), b"GET /messages HTTP/1.1\r\n\r\n", b"WebSocket connection").await;
        assert!(refused.starts_with(b"HTTP/1.1 400 "));
        server.stop().await;
    });
}

#[test]
#[ignore = "deep: a download takes longer than a connection may be idle"]
fn a_slow_client_gets_the_whole_response() {
    Runtime::new(1).unwrap().block_on(async {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("http test", listen, Arc::new(Echo)).await.unwrap();
        let connection = TcpStream::connect(server.address()).await.unwrap();
        connection.write_all(b"GET /large HTTP/1.1\r\n\r\n").await.unwrap();
        let (mut received, mut buf) = (0, vec![0; 1 << 20]);
        while received < LARGE {
            let n = connection.read(&mut buf).await.unwrap();
            assert!(n > 0, "the server closed after {received} bytes");
            received += n;
            // 75 seconds for all of them.
            time::sleep(Duration::from_micros(75_000_000 * n as u64 / LARGE as u64)).await;
        }
        server.stop().await;
    });
}
