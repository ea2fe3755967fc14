//! What clients do to the HTTP servers of a node.

use std::future::pending;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_env::time;
use serde_json::json;

use super::call::{Answer, ask, crowd, post};
use super::host::{Guest, LOGIN};
use super::kafka::number;

/// Time for a statement that needs nothing of the others.
const SHORT: Duration = Duration::from_secs(5);
/// Requests that a client has open at a time.
const TOGETHER: usize = 32;
/// Bytes of a large schema.
const SCHEMA: usize = 700_000;
/// Media type of the REST proxy.
const REST: (&str, &str) = ("Content-Type", "application/vnd.kafka.v2+json");

/// Connections that send nothing to the server with the health checks.
pub(super) async fn idle_connections(guest: Guest, count: usize) -> Result<(), String> {
    let _held = crowd(guest.console, count, b"").await;
    pending().await
}

/// Requests to the registry that send one byte of their body. The SQL server answers all the same.
pub(super) async fn standing_bodies(guest: Guest, count: usize) -> Result<(), String> {
    let head = format!(
        "POST /subjects/guest/versions HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nContent-Length: 1000\r\n\r\n{{",
        guest.registry
    );
    let _held = crowd(guest.registry, count, head.as_bytes()).await;
    loop {
        let shown = time::timeout(SHORT, guest.sql("SHOW STREAMS;")).await;
        accepted(shown.map_err(|_| format!("a statement took more than {SHORT:?}"))??)?;
        time::sleep(Duration::from_millis(100)).await;
    }
}

fn accepted(answer: Answer) -> Result<(), String> {
    if answer.status == 200 { Ok(()) } else { Err(format!("status {}: {}", answer.status, answer.body)) }
}

/// HTTP/2: requests that are taken back at once.
pub(super) async fn reset_streams(guest: Guest, count: usize) -> Result<(), String> {
    let frame = |kind: u8, flags: u8, stream: u32, payload: &[u8]| {
        let length = u32::try_from(payload.len()).unwrap_or_default().to_be_bytes();
        [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
    };
    // GET http /metrics, with the authority, in HPACK.
    let authority = guest.console.to_string();
    let length = u8::try_from(authority.len()).unwrap_or_default();
    let head = [&b"\x82\x86\x04\x08/metrics\x41"[..], &[length], authority.as_bytes()].concat();
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend(frame(4, 0, 0, b""));
    for stream in (1..).step_by(2).take(count / 4) {
        bytes.extend(frame(1, 5, stream, &head));
        bytes.extend(frame(3, 0, stream, &8_u32.to_be_bytes()));
    }
    drop(crowd(guest.console, 4, &bytes).await);
    Ok(())
}

/// Requests with the host name of a page that leads to this machine.
pub(super) async fn strange_hosts(guest: Guest, count: usize) -> Result<(), String> {
    // A server with users needs no such rule.
    for address in guest.http().into_iter().filter(|address| *address != guest.rest).take(count) {
        let answer = ask(address, "GET /", &[("Host", "page.example")], "").await;
        let answer = answer.map_err(|error| format!("{address}: {error}"))?;
        if answer.status != 403 {
            return Err(format!("{address} answers a strange host with {}", answer.status));
        }
    }
    Ok(())
}

/// Guesses of a password, some at a time.
pub(super) async fn wrong_passwords(guest: Guest, count: usize) -> Result<(), String> {
    let guess = || ask(guest.rest, "GET /topics", &[("Authorization", "Basic Z3Vlc3Q6Z3Vlc3M=")], "");
    let answers = join_all((0..count).map(|_| guess())).await;
    answers.into_iter().try_for_each(|answer| match answer {
        Ok(Answer { status: 401, .. }) => Ok(()),
        other => Err(format!("a wrong password gets {other:?}")),
    })
}

/// Connectors that would read a file. No server of a node has any.
pub(super) async fn connectors(guest: Guest, count: usize) -> Result<(), String> {
    let config = json!({ "connector.class": "FileStreamSource", "file": "guest.txt", "topic": "load" });
    for address in guest.http().into_iter().take(count) {
        let answer = post(address, "/connectors", &json!({ "name": "guest", "config": config })).await?;
        if answer.status < 400 {
            return Err(format!("{address} takes a connector"));
        }
    }
    Ok(())
}

/// Locks the schema registry, and opens it again.
pub(super) async fn modes_of_the_registry(guest: Guest, _: usize) -> Result<(), String> {
    for mode in ["READONLY", "READWRITE"] {
        set_mode(&guest, mode).await?;
    }
    Ok(())
}

/// Sets the mode of the registry.
pub(super) async fn set_mode(guest: &Guest, mode: &str) -> Result<(), String> {
    let body = json!({ "mode": mode }).to_string();
    let answer = ask(guest.registry, "PUT /mode", &[("Content-Type", "application/json")], &body).await;
    accepted(answer.map_err(|error| format!("PUT /mode: {error}"))?)
}

/// Schemas that stay in the memory of the node. The registry may refuse them.
pub(super) async fn large_schemas(guest: Guest, count: usize) -> Result<(), String> {
    for _ in 0..count {
        let name = format!("Guest{}", number());
        let schema = json!({ "type": "record", "name": name, "doc": "x".repeat(SCHEMA), "fields": [] });
        let path = format!("/subjects/{name}/versions");
        let answer = post(guest.registry, &path, &json!({ "schema": schema.to_string() })).await?;
        if !matches!(answer.status, 200 | 422 | 503) {
            return Err(format!("{path}: status {}: {}", answer.status, answer.body));
        }
    }
    Ok(())
}

/// Consumer instances that nobody deletes. The proxy may refuse them.
pub(super) async fn rest_consumers(guest: Guest, count: usize) -> Result<(), String> {
    for _ in 0..count / TOGETHER {
        let one = async || {
            let body = json!({ "name": format!("guest-{}", number()), "format": "binary" }).to_string();
            ask(guest.rest, "POST /consumers/guests", &[REST, LOGIN], &body).await
        };
        let answers = join_all((0..TOGETHER).map(|_| one())).await;
        if let Some(Err(error)) = answers.into_iter().find(Result::is_err) {
            return Err(format!("POST /consumers/guests: {error}"));
        }
    }
    pending().await
}

/// A pattern whose classes take 2 GB, for a consumer instance and in a JSON schema.
pub(super) async fn patterns_of_schemas_and_consumers(guest: Guest, _: usize) -> Result<(), String> {
    let (name, pattern) = (format!("guest-{}", number()), r"\w".repeat(300_000));
    let instance = format!("POST /consumers/patterns/instances/{name}/subscription");
    for (first, body, status) in [
        ("POST /consumers/patterns", json!({ "name": name, "format": "binary" }), 200),
        (&instance, json!({ "topic_pattern": pattern }), 422),
    ] {
        let answer = ask(guest.rest, first, &[REST, LOGIN], &body.to_string()).await;
        let answer = answer.map_err(|error| format!("{first}: {error}"))?;
        if answer.status != status {
            return Err(format!("{first}: status {}: {}", answer.status, answer.body));
        }
    }
    for (keyword, key) in [("properties", "a"), ("patternProperties", &pattern)] {
        let schema = json!({ "type": "object", keyword: { key: { "type": "string" } } });
        let body = json!({ "schemaType": "JSON", "schema": schema.to_string() });
        post(guest.registry, &format!("/subjects/{name}/versions"), &body).await?;
    }
    Ok(())
}
