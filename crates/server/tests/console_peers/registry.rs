//! While an external registry fails, the console shows records undecoded, says why, and writes none with a schema.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ottla_client::ProducerRecord;
use ottla_http::{Handler, HttpServer, Incoming, Reply, Request, StatusCode, text};
use parking_lot::Mutex;
use serde_json::json;

use super::Console;
use crate::support::http::{get, post};
use crate::support::with_node;

/// The string `tea`, with the Avro schema 1.
const ENCODED: &[u8] = b"\0\0\0\0\x01\x06tea";

/// A registry that gives one response to all requests.
struct Registry(Mutex<(StatusCode, &'static str)>);

impl Handler for Registry {
    async fn handle(&self, _: IpAddr, _: Request<Incoming>) -> Reply {
        let (status, body) = *self.0.lock();
        text(status, body)
    }
}

/// Checks each use of the registry. `status` is that of the pages of schemas, whose error has `cause`.
async fn expect_failure(console: &Console, status: u16, cause: &str) {
    for path in ["/api/schemas?limit=9", "/api/schemas/orders-value"] {
        let answer = get(console.address, path).await;
        assert!(answer.status == status && answer.body.contains(cause), "{path} {cause}: {answer:?}");
    }
    let value = console.get("/topics/orders/records").await["records"][0]["value"].take();
    assert_eq!((&value["hex"], &value["schema_id"]), (&json!("000000000106746561"), &json!(1)), "{value}");
    assert!(value["schema_error"].as_str().unwrap().contains("schema registry"), "{value}");
    let found = console.get("/topics/orders/records?where=value%3D%27tea%27").await;
    assert!(found["records"] == json!([]) && found["warnings"].to_string().contains("incomplete"), "{found}");
    let names = console.get("/search?contains=orders").await["results"].take();
    assert!(names[0]["names"] == json!(["orders"]) && names[2]["not_searched"].is_string(), "{names}");
    let record = json!({ "value": "\"milk\"", "value_subject": "orders-value" });
    let refused = post(console.address, "/api/topics/orders/records", &record).await;
    assert!(refused.status >= 400 && refused.body.contains("schema registry"), "{refused:?}");
    assert_eq!(console.get("/topics/orders").await["partitions"][0]["end_offset"], 1);
}

#[test]
fn a_failing_registry_is_named_and_used_again_after_its_recovery() {
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        node.produce(ProducerRecord::new("orders", ENCODED)).await.unwrap();
        let registry = Arc::new(Registry(Mutex::new((StatusCode::OK, ""))));
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let server = HttpServer::start("registry", listen, Arc::clone(&registry)).await.unwrap();
        let url = format!("http://{}", server.address());
        let (flags, mut consoles) = (format!("--schema-registry {url}"), Vec::new());
        for (response, status, cause) in [
            ((StatusCode::SERVICE_UNAVAILABLE, "<html>No upstream</html>"), 502, url.as_str()),
            ((StatusCode::OK, "<html>Log in</html>"), 502, url.as_str()),
            (
                (StatusCode::INTERNAL_SERVER_ERROR, r#"{"error_code":50001,"message":"store error"}"#),
                502,
                "store error",
            ),
            // Status 401 would make the browser ask for another login.
            ((StatusCode::UNAUTHORIZED, r#"{"error_code":401,"message":"Unauthorized"}"#), 403, "Unauthorized"),
        ] {
            *registry.0.lock() = response;
            // A console remembers a failure for some seconds.
            let console = Console::start(&node, &flags).await;
            expect_failure(&console, status, cause).await;
            consoles.push(console);
        }
        *registry.0.lock() = (StatusCode::OK, r#"{"schema":"\"string\""}"#);
        for console in consoles {
            console.shows("/topics/orders/records", "/records/0/value/text", json!("\"tea\"")).await;
        }
        let console = Console::start(&node, &flags).await;
        server.stop().await;
        expect_failure(&console, 502, &url).await;
    });
}
