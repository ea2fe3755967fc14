//! Health and metrics of a server with a name.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use ottla_env::share::{Limits, Share};
use ottla_env::task::Runtime;
use ottla_metrics::{Exposition, Kind};

use super::exchange;
use crate::{Budget, Handler, HttpServer, Reply, Sockets, text, write_metrics};

struct Named;

impl Handler for Named {
    const NAME: Option<&'static str> = Some("test server");

    async fn handle(&self, _: IpAddr, _: Request<Incoming>) -> Reply {
        text(StatusCode::NOT_FOUND, "no such address")
    }

    fn metrics(&self, out: &mut Exposition) {
        out.metric("test_total", Kind::Counter, "Tests.").plain(7_u64);
    }
}

async fn start(change: impl FnOnce(Sockets) -> Sockets) -> HttpServer {
    let listen = Sockets::from(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))]);
    HttpServer::start("http test", change(listen), Arc::new(Named)).await.unwrap()
}

#[test]
fn a_scrape_has_a_sample_of_each_metric() {
    Runtime::new(1).unwrap().block_on(async {
        let server = start(|listen| listen).await;
        exchange(server.address(), b"DELETE /x HTTP/1.1\r\n\r\n", b"no such address").await;
        let scrape = exchange(server.address(), b"GET /metrics HTTP/1.1\r\n\r\n", b"test_total 7\n").await;
        let scrape = String::from_utf8(scrape).unwrap();
        let (head, body) = scrape.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 200 ") && head.contains("version=0.0.4"), "{head}");
        let samples: Vec<&str> = body.lines().filter(|line| !line.starts_with('#')).collect();
        for sample in &samples {
            assert!(sample.rsplit_once(' ').is_some_and(|(_, value)| value.parse::<f64>().is_ok()), "{sample}");
        }
        let names = body.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
        // This server has no certificate.
        for name in names.filter(|name| *name != "ottla_certificate_expiry_timestamp_seconds") {
            assert!(samples.iter().any(|sample| sample.starts_with(name)), "{name} has no sample");
        }
        let counted = "ottla_http_requests_total{server=\"test server\",method=\"DELETE\",status=\"4xx\"} 1";
        assert!(samples.contains(&counted), "{body}");
        server.stop().await;
    });
}

#[test]
fn everybody_reads_the_health_and_no_page_the_metrics() {
    Runtime::new(1).unwrap().block_on(async {
        let server = start(|listen| listen).await;
        exchange(server.address(), b"GET /healthz HTTP/1.1\r\nHost: evil.example\r\n\r\n", b"ok\n").await;
        for header in ["Host: evil.example", "Origin: http://evil.example"] {
            let request = format!("GET /metrics HTTP/1.1\r\n{header}\r\n\r\n");
            exchange(server.address(), request.as_bytes(), b"\"error_code\":403").await;
        }
        server.stop().await;
        let server = start(|listen| listen.for_nobody("there are no users")).await;
        exchange(server.address(), b"GET /healthz HTTP/1.1\r\n\r\n", b"ok\n").await;
        exchange(server.address(), b"GET /metrics HTTP/1.1\r\n\r\n", b"\"error_code\":401").await;
        server.stop().await;
    });
}

#[test]
fn the_metrics_of_a_server_in_a_node_are_those_of_the_node() {
    Runtime::new(2).unwrap().block_on(async {
        let limits = Limits { blocking: 4, connections: 8, threads: 4 };
        let budget = Budget::new(Share::new("http test", limits), 1 << 20);
        let server = start(|listen| listen.with_budget(Arc::clone(&budget))).await;
        exchange(server.address(), b"GET /metrics HTTP/1.1\r\n\r\n", b"no such address").await;
        let mut out = Exposition::default();
        write_metrics(&[("test server", &budget)], &mut out);
        assert!(out.into_text().ends_with("test_total 7\n"));
        server.stop().await;
    });
}
