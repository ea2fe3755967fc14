//! The REST proxy of a node.

use std::net::SocketAddr;

use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};
use serde_json::json;

use crate::config_effects::sasl::{PLAIN, SASL};
use crate::config_effects::tls::secured;
use crate::support::http::{ask, get, post};
use crate::support::{binary, eventually, with_node};

const FREE_PORT: (&str, &str) = ("ottla.rest.listener", "127.0.0.1:0");

/// The address of the node's proxy, as its log has it.
fn address(log: &str) -> Option<SocketAddr> {
    let (_, rest) = log.rsplit_once("REST proxy http://")?;
    rest.split([',', ' ', '\n']).next()?.parse().ok()
}

#[test]
fn rest_listener() {
    with_node(&[FREE_PORT], |node| async move {
        eventually("the address is logged", async || address(&node.server.log()).is_some()).await;
        let started = || node.server.log().matches("started the REST proxy").count();
        assert_eq!(started(), 0, "nobody has asked for it");
        let http = address(&node.server.log()).unwrap();
        let written = post(http, "/topics/greetings", &json!({ "records": [{ "value": "aGVsbG8=" }] })).await;
        assert_eq!((written.status, &written.json()["offsets"][0]["offset"]), (200, &json!(0)));
        assert_eq!(started(), 1);
        assert_eq!(get(http, "/topics").await.json(), json!(["greetings"]));
        let from_a_page = ask(http, "GET /topics", &[("Origin", "http://example.com")], "").await;
        assert_eq!(from_a_page.status, 403);
    });
}

/// The proxy has the rights of the node.
#[test]
fn a_node_that_asks_everybody_for_a_login_lets_nobody_pass_by_the_rest_listener() {
    let mut properties = PLAIN.to_vec();
    properties.push(FREE_PORT);
    Runtime::new(2).unwrap().block_on(async {
        let server = Server::listening(Program::Ottla(binary()), &secured(SASL, &properties)).await;
        eventually("the address is logged", async || address(&server.log()).is_some()).await;
        let refused = get(address(&server.log()).unwrap(), "/topics").await;
        assert_eq!(refused.status, 401);
        assert!(refused.body.contains("ottla.rest.listener.authentication.method=BASIC"), "{refused:?}");
    });
}
