//! The client against sockets that answer by hand.

use std::io::ErrorKind;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_env::net::TcpListener;
use ottla_env::polling::TEST_TIMEOUT;
use ottla_security::Secret;

use super::*;
use crate::{HttpBody, HttpClient, NoResponse, ReceivedBody, Socks5};

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Reads until `end` has come.
async fn read_to(stream: &TcpStream, end: &[u8]) -> Vec<u8> {
    let (mut received, mut buf) = (Vec::new(), [0; 1024]);
    while !received.ends_with(end) {
        let n = stream.read(&mut buf).await.unwrap();
        assert!(n > 0, "{:?}", String::from_utf8_lossy(&received));
        received.extend_from_slice(&buf[..n]);
    }
    received
}

async fn collect(mut body: ReceivedBody) -> std::io::Result<Bytes> {
    let mut bytes = BytesMut::new();
    while let Some(frame) = std::future::poll_fn(|cx| std::pin::Pin::new(&mut body).poll_frame(cx)).await {
        bytes.extend_from_slice(frame?.data_ref().unwrap());
    }
    Ok(bytes.freeze())
}

fn request(pieces: &[&'static str]) -> Request<Vec<Bytes>> {
    let body = pieces.iter().map(|piece| Bytes::from_static(piece.as_bytes())).collect();
    Request::put("/object").body(body).unwrap()
}

#[test]
fn bodies_in_pieces_share_a_connection_until_the_server_closes_it() {
    Runtime::new(1).unwrap().block_on(async {
        let (listener, address) = listen().await;
        let server = task::spawn("server", async move {
            for answers in [2, 1] {
                let (stream, _) = listener.accept().await.unwrap();
                for _ in 0..answers {
                    let request = read_to(&stream, b"hello").await;
                    assert!(String::from_utf8(request).unwrap().to_lowercase().contains("content-length: 5\r\n"));
                    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nabc").await.unwrap();
                    task::yield_now().await;
                    stream.write_all(b"def").await.unwrap();
                }
            }
            listener
        });
        let client = HttpClient::new(&format!("http://{address}"), None).unwrap();
        for _ in 0..3 {
            let response = client.open(request(&["hel", "", "lo"]), TEST_TIMEOUT).await.unwrap();
            assert_eq!(collect(response.into_body()).await.unwrap(), "abcdef");
        }
        drop(server.await.unwrap());
        assert!(matches!(client.open(request(&[]), TEST_TIMEOUT).await, Err(NoResponse::Connect { .. })));
    });
}

#[test]
fn a_response_that_stops_is_an_error() {
    Runtime::new(1).unwrap().block_on(async {
        let (listener, address) = listen().await;
        let client = HttpClient::new(&format!("http://{address}"), None).unwrap();
        let server = task::spawn("server", async move {
            let (stuck, _) = listener.accept().await.unwrap();
            read_to(&stuck, b"\r\n\r\n").await;
            stuck.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nabc").await.unwrap();
            let (broken, _) = listener.accept().await.unwrap();
            read_to(&broken, b"\r\n\r\n").await;
            broken.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nabc").await.unwrap();
            stuck
        });
        let response = client.open(request(&[]), Duration::from_secs(3)).await.unwrap();
        assert_eq!(collect(response.into_body()).await.unwrap_err().kind(), ErrorKind::TimedOut);
        let response = client.open(request(&[]), TEST_TIMEOUT).await.unwrap();
        assert!(collect(response.into_body()).await.is_err());
        drop(server.await.unwrap());
    });
}

#[test]
fn a_proxy_gets_the_name_of_the_host() {
    Runtime::new(1).unwrap().block_on(async {
        let (listener, address) = listen().await;
        let server = task::spawn("proxy", async move {
            let (stream, _) = listener.accept().await.unwrap();
            read_to(&stream, &[5, 1, 2]).await;
            stream.write_all(&[5, 2]).await.unwrap();
            read_to(&stream, b"\x01\x04user\x06secret").await;
            stream.write_all(&[1, 0]).await.unwrap();
            read_to(&stream, b"\x05\x01\x00\x03\x0bstore.local\x00\x50").await;
            stream.write_all(&[5, 0, 0, 1, 127, 0, 0, 1, 0, 80]).await.unwrap();
            let request = read_to(&stream, b"\r\n\r\n").await;
            assert!(String::from_utf8(request).unwrap().contains("Host: store.local\r\n"));
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await.unwrap();
        });
        let login = Some(("user".to_owned(), Secret::from("secret")));
        let proxy = Socks5 { host: address.ip().to_string(), port: address.port(), login };
        let client = HttpClient::new("http://store.local", None).unwrap().through(proxy);
        let response = client.open(request(&[]), TEST_TIMEOUT).await.unwrap();
        assert_eq!(collect(response.into_body()).await.unwrap(), "ok");
        server.await.unwrap();
    });
}

#[test]
fn an_empty_body_has_a_length_if_the_method_expects_a_body() {
    Runtime::new(1).unwrap().block_on(async {
        let cases = [("POST", true), ("PUT", true), ("PATCH", true), ("GET", false)];
        let (listener, address) = listen().await;
        let server = task::spawn("server", async move {
            for (_, has_length) in cases {
                let (stream, _) = listener.accept().await.unwrap();
                let head = String::from_utf8(read_to(&stream, b"\r\n\r\n").await).unwrap();
                assert_eq!(head.contains("Content-Length: 0\r\n"), has_length, "{head}");
                stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
            }
        });
        for (method, _) in cases {
            let client = HttpClient::new(&format!("http://{address}"), None).unwrap();
            let request = Request::builder().method(method).uri("/").body(Bytes::new()).unwrap();
            assert_eq!(client.request(request, TEST_TIMEOUT).await.unwrap().0, 204);
        }
        server.await.unwrap();
    });
}
