//! An HTTP client of one request a connection, for tests.

use std::net::SocketAddr;
use std::time::Duration;

use ottla_env::net::TcpStream;
use ottla_env::time;

use super::Node;

/// A response.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Answer {
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|e| panic!("{e}: {}", self.body))
    }
}

/// The address of the node's HTTP server, as its log has it.
pub fn address(node: &Node) -> Option<SocketAddr> {
    let log = node.server.log();
    let (_, rest) = log.split_once("http://")?;
    rest.split([',', ' ', '\n']).next()?.parse().ok()
}

/// Sends a request with these header lines, and reads until the server closes.
pub async fn ask(address: SocketAddr, first_line: &str, headers: &[(&str, &str)], body: &str) -> Answer {
    let mut request = format!("{first_line} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n", body.len());
    if !headers.iter().any(|(name, _)| *name == "Host") {
        request.push_str(&format!("Host: {address}\r\n"));
    }
    headers.iter().for_each(|(name, value)| request.push_str(&format!("{name}: {value}\r\n")));
    request.push_str("\r\n");
    request.push_str(body);
    // A node binds its HTTP listeners after the Kafka listener that `Server::start` waits for.
    let mut connected = None;
    super::eventually("the HTTP server listens", async || {
        connected = TcpStream::connect(address).await.ok();
        connected.is_some()
    })
    .await;
    let stream = connected.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut bytes = Vec::new();
    let read = async {
        let mut piece = vec![0; 1 << 16];
        loop {
            match stream.read(&mut piece).await.unwrap() {
                0 => break,
                n => bytes.extend_from_slice(&piece[..n]),
            }
        }
    };
    // A debug build on a busy machine needs more than 30 s for the largest responses.
    time::timeout(Duration::from_secs(180), read).await.expect("the server closes");
    let text = String::from_utf8(bytes).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no response: {text}"));
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Answer { status, head: head.to_owned(), body: body.to_owned() }
}

/// `GET` of a path.
pub async fn get(address: SocketAddr, path: &str) -> Answer {
    ask(address, &format!("GET {path}"), &[], "").await
}

/// `POST` of JSON.
pub async fn post(address: SocketAddr, path: &str, body: &serde_json::Value) -> Answer {
    let headers = [("Content-Type", "application/json")];
    ask(address, &format!("POST {path}"), &headers, &body.to_string()).await
}

/// Sends JSON with an `Authorization` header.
pub async fn send_as(authorization: &str, address: SocketAddr, first_line: &str, body: &serde_json::Value) -> Answer {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    ask(address, first_line, &[("Authorization", authorization), ("Content-Type", "application/json")], &body).await
}
