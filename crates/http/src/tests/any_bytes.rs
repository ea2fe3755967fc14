//! Any bytes of a client end with a value, an error or a closed connection.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::net::TcpStream;
use ottla_env::task::Runtime;
use ottla_env::time;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;

use tokio::sync::mpsc;

use crate::edited::{cases, edited, edited_text, in_time};
use crate::{
    AllowedUrls, Handler, HttpClient, HttpServer, Incoming, Login, Query, Reply, Request, StatusCode, Target,
    basic_authorization, path_segment, read_body, segments, text, websocket,
};

proptest! {
    #![proptest_config(cases(500))]

    #[test]
    fn addresses_are_taken_apart_or_refused(text in edited_text(&["/topics/a%20b/%C3%A9?from=1&q=a+b", "http://u:p@[::1]:8443/a?b=c"])) {
        in_time(&text, || {
            let _ = (segments(&text), Query::parse(Some(&text)).map(|query| query.all("q").count()));
            let allowed = AllowedUrls::parse("https://*.example.com/a").unwrap();
            let _ = (allowed.refused(&text), AllowedUrls::parse(&text), Login::from_header(&text));
            // The client connects to the host that the list of allowed addresses has looked at.
            if let (Ok(client), [target]) = (HttpClient::new(&text, None), &Target::of(&text)[..]) {
                let client = format!("{client:?}");
                let host = client.split('"').nth(1).unwrap();
                let host = host.trim_start_matches('[').trim_end_matches(']').trim_end_matches('.');
                assert_eq!(target.host(), host, "{text}");
            }
        });
    }

    #[test]
    fn paths_queries_and_logins_are_read_as_they_were_written(parts in vec("(?s).{1,8}", 1..4), user in "[^:]{0,8}", password in ".{0,8}") {
        let path: String = parts.iter().map(|part| format!("/{}", path_segment(part))).collect();
        prop_assert_eq!(segments(&path), Some(parts.clone()), "{}", path);
        let query: String = parts.iter().map(|part| format!("&k={}", path_segment(part))).collect();
        let read = Query::parse(Some(&query)).unwrap();
        prop_assert_eq!(read.all("k").collect::<Vec<_>>(), parts);
        let login = Login::from_header(&basic_authorization(&format!("{user}:{password}"))).unwrap();
        prop_assert_eq!((login.user, login.password), (user, password));
    }
}

/// Reads every body, and sends no messages.
struct Reader;

impl Handler for Reader {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        if request.uri().path() == "/messages" {
            let (_, messages) = mpsc::channel(1);
            return websocket(request, messages).unwrap_or_else(|refused| text(refused.status, refused.reason));
        }
        match read_body(request.into_body(), 100).await {
            Ok(body) => text(StatusCode::OK, String::from_utf8_lossy(&body).into_owned()),
            Err(refused) => text(refused.status, refused.reason),
        }
    }
}

/// Requests of both versions of HTTP, and one for messages.
fn requests() -> Vec<Vec<u8>> {
    let mut second = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    second.extend(super::frame(4, 0, 0, &[]));
    second.extend(super::frame(1, 5, 1, b"\x82\x86\x04\x07/pieces\x41\x01x"));
    let websocket = b"GET /messages HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n\x89\x85\x01\x02\x03\x04hello";
    let chunks =
        b"POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\nAuthorization: Basic YTpi\r\n\r\n5\r\nhello\r\n0\r\n\r\n";
    vec![b"POST /x HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello".to_vec(), chunks.to_vec(), websocket.to_vec(), second]
}

#[test]
fn a_server_outlasts_all_requests() {
    Runtime::new(1).unwrap().block_on(async {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("http test", listen, Arc::new(Reader)).await.unwrap();
        let (mut runner, requests) = (TestRunner::new(cases(1)), edited(requests()));
        for _ in 0..300 {
            let request = requests.new_tree(&mut runner).unwrap().current();
            let connection = TcpStream::connect(server.address()).await.unwrap();
            // The server may close before it has read everything.
            let _ = connection.write_all(&request).await;
            let _ = time::timeout(Duration::from_millis(2), connection.read(&mut [0; 64])).await;
        }
        let sound = b"POST /x HTTP/1.1\r\ncontent-length: 5\r\n\r\nhello";
        let answer = super::exchange(server.address(), sound, b"hello").await;
        assert!(answer.starts_with(b"HTTP/1.1 200 OK\r\n"));
        server.stop().await;
    });
}
