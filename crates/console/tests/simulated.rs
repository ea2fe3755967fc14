//! The HTTP server on simulated sockets, threads and time.
#![cfg(debug_assertions)]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_console::{Access, Check, ClientMetrics, Entrance, Figures, Node, Options, Probe};
use ottla_env::net::TcpStream;
use ottla_env::sim::{Sim, host};
use ottla_env::time;

/// A node without a Kafka listener.
struct Alone;

impl Node for Alone {
    fn metrics(&self) -> String {
        "up 1\n".to_owned()
    }

    fn check(&self, probe: Probe) -> Vec<Check> {
        vec![Check { name: "node", ok: probe != Probe::Ready, detail: "starts".to_owned() }]
    }

    fn figures(&self) -> Figures {
        Figures::default()
    }

    fn entrance(&self) -> Option<Entrance> {
        None
    }

    fn lag_trend(&self, _: &str) -> Vec<(i64, i64)> {
        Vec::new()
    }

    fn config_origins(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn client_metrics(&self) -> Vec<ClientMetrics> {
        Vec::new()
    }

    fn host_names(&self) -> Vec<String> {
        vec!["node-1".to_owned()]
    }

    fn node_id(&self) -> i32 {
        1
    }
}

/// Sends requests on one connection, and reads until the server closes it.
async fn converse(to: std::net::SocketAddr, requests: &str) -> String {
    let stream = TcpStream::connect(to).await.unwrap();
    stream.write_all(requests.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    let mut piece = [0; 1 << 14];
    while let Ok(got @ 1..) = stream.read(&mut piece).await {
        answer.extend_from_slice(&piece[..got]);
    }
    String::from_utf8(answer).unwrap()
}

#[test]
fn requests_are_answered_and_silent_connections_end() {
    for seed in 1..=10 {
        Sim::new(seed).run(async {
            let node = host("node-1");
            let address = (node.address(), 8080).into();
            let running = node.spawn("node", async {
                let listen = vec![([0, 0, 0, 0], 8080).into()];
                let options = Options { listen: listen.into(), access: Access::Full, console_hosts: Vec::new() };
                let server = ottla_console::start(options, Arc::new(Alone)).await.unwrap();
                time::sleep(Duration::from_secs(300)).await;
                server.stop().await;
            });
            let asking = host("browser").spawn("browser", async move {
                time::sleep(Duration::from_millis(10)).await;
                let get = |path: &str, end: &str| format!("GET {path} HTTP/1.1\r\nHost: node-1:8080\r\n{end}\r\n");
                let both = [get("/metrics", ""), get("/readyz", "Connection: close\r\n")].concat();
                let answer = converse(address, &both).await;
                assert!(
                    answer.contains("up 1\n") && answer.contains("503") && answer.contains("- node: starts"),
                    "{answer}"
                );
                let console = converse(address, &get("/", "Connection: close\r\n")).await;
                assert!(console.starts_with("HTTP/1.1 403"), "another machine asks: {console}");
                let began = time::Instant::now();
                assert_eq!(converse(address, "GET /metrics HTTP/1.1\r\nHost:").await, "");
                assert!((60..62).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
            });
            asking.await.unwrap();
            running.await.unwrap();
        });
    }
}
