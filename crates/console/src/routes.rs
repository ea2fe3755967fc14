//! From a request to its response: metrics, health, JSON of the API, or a page.

use std::net::IpAddr;
use std::sync::LazyLock;

use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::{Method, Request, StatusCode};
use ottla_actions::{Fault, catalog};
use ottla_http::{Api, ApiError as _, LocalAddress, Reply, header_text, reply, respond_to_pages, segments, text};
use serde_json::{Map, Value};

use crate::guard::{Access, Area, Caller};
use crate::metrics;
use crate::node::{Check, Probe};
use crate::node_login::is_for_page;
use crate::server::Console;

/// Paths that tell whether the node lives. Orchestrators ask for them without a login.
pub(crate) const HEALTH: [&str; 4] = ["/livez", "/healthz", "/readyz", "/readyz/caught-up"];

/// Pages load nothing from other sites, run only the scripts of this binary, and appear in no frame.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
     connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// A module of the pages.
macro_rules! script {
    ($name:literal) => {
        ($name, SCRIPT, include_str!(concat!("../assets/", $name)))
    };
}
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The files of the pages: name, type, content.
const ASSETS: &[(&str, &str, &str)] = &[
    ("style.css", "text/css; charset=utf-8", include_str!("../assets/style.css")),
    ("diagrams.css", "text/css; charset=utf-8", include_str!("../assets/diagrams.css")),
    ("header.css", "text/css; charset=utf-8", include_str!("../assets/header.css")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
    script!("act.js"),
    script!("app.js"),
    script!("chart.js"),
    script!("check-titles.js"),
    script!("cluster-state.js"),
    script!("clusters.js"),
    script!("command.js"),
    script!("configs.js"),
    script!("connector-fields.js"),
    script!("connector-form.js"),
    script!("csv-import.js"),
    script!("dom.js"),
    script!("editor.js"),
    script!("events.js"),
    script!("fields.js"),
    script!("form.js"),
    script!("headers.js"),
    script!("health.js"),
    script!("highlight.js"),
    script!("json.js"),
    script!("list.js"),
    script!("live.js"),
    script!("log.js"),
    script!("look-up.js"),
    script!("map.js"),
    script!("members.js"),
    script!("menu.js"),
    script!("names.js"),
    script!("pages.js"),
    script!("reassign.js"),
    script!("record-file.js"),
    script!("record-table.js"),
    script!("records.js"),
    script!("search.js"),
    script!("smooth.js"),
    script!("sql-chart.js"),
    script!("sql-download.js"),
    script!("sql-result.js"),
    script!("sql-session.js"),
    script!("sql-topics.js"),
    script!("topic-form.js"),
    script!("topology.js"),
    script!("traffic.js"),
    script!("uses.js"),
    script!("verdict.js"),
    script!("view-plan.js"),
    script!("write.js"),
    script!("pages/acls.js"),
    script!("pages/audit.js"),
    script!("pages/client-traffic.js"),
    script!("pages/clients.js"),
    script!("pages/cluster.js"),
    script!("pages/configuration.js"),
    script!("pages/connectors.js"),
    script!("pages/delays.js"),
    script!("pages/flow.js"),
    script!("pages/group.js"),
    script!("pages/doctor.js"),
    script!("pages/groups.js"),
    script!("pages/letters.js"),
    script!("pages/links.js"),
    script!("pages/maintenance.js"),
    script!("pages/partition.js"),
    script!("pages/quotas.js"),
    script!("pages/schemas.js"),
    script!("pages/sql.js"),
    script!("pages/storage.js"),
    script!("pages/topic.js"),
    script!("pages/topics.js"),
    script!("pages/transactions.js"),
    script!("pages/users.js"),
];
const PAGE: &str = include_str!("../assets/index.html");

/// The list of actions, from which the pages make forms.
static ACTIONS: LazyLock<String> = LazyLock::new(|| {
    let actions: Map<String, Value> =
        catalog::all().map(|action| (action.name.to_owned(), action.describe())).collect();
    format!("export const ACTIONS = {};\n", Value::Object(actions))
});

/// Answers a request.
pub(crate) async fn answer(server: &Console, peer: IpAddr, request: Request<Incoming>) -> Reply {
    let path = request.uri().path().to_owned();
    let area = match path.as_str() {
        path if HEALTH.contains(&path) => Area::Health,
        "/metrics" => Area::Metrics,
        _ => Area::Console,
    };
    if let Err(reason) = server.guard.check(area, &caller(peer, &request)) {
        return text(StatusCode::FORBIDDEN, format!("{reason}\n"));
    }
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    match path.as_str() {
        _ if !is_read && area != Area::Console => method_not_allowed(),
        "/livez" => health(server.node.check(Probe::Live)),
        "/healthz" => health(server.node.check(Probe::Healthy)),
        "/readyz" => health(server.node.check(Probe::Ready)),
        "/readyz/caught-up" => {
            health(server.node.check(Probe::Ready).into_iter().chain(server.node.caught_up()).collect())
        }
        "/metrics" => metrics::answer(server, &request).await,
        _ if server.guard.access == Access::None => {
            text(StatusCode::NOT_FOUND, "the console is disabled (ottla.console.access)\n")
        }
        "/api" => respond_to_pages(server, request).await,
        path if path.starts_with("/api/") => respond_to_pages(server, request).await,
        "/login" => {
            let has_passwords = server.has_users || server.node.admission(LocalAddress::of(&request)).passwords;
            server.login.enter(peer, request, has_passwords).await
        }
        "/logout" => server.login.leave(&request),
        _ if !is_read => method_not_allowed(),
        path => {
            // The pages have no data, so only a browser is sent to the login page.
            if is_for_page(&request)
                && !path.starts_with("/assets/")
                && let Err(fault) = server.cluster.identify(&request).await
                && fault.status() == StatusCode::UNAUTHORIZED
            {
                return fault.reply("application/json");
            }
            page(path, request.headers().get(header::IF_NONE_MATCH))
        }
    }
}

fn method_not_allowed() -> Reply {
    text(StatusCode::METHOD_NOT_ALLOWED, "this endpoint is read-only\n")
}

/// Whether a path leads to the JSON, also to that of one of several clusters: `/clusters/NAME/api/…`.
pub(crate) fn is_api(path: &str) -> bool {
    // A path can be written in several ways: `/clusters//NAME/%61pi`.
    let parts = segments(path).unwrap_or_default();
    let own = match parts.as_slice() {
        [first, _, rest @ ..] if first == "clusters" => rest,
        all => all,
    };
    own.first().is_some_and(|first| first.starts_with("api"))
}

/// The host and port of a request. HTTP/2 has them in the address.
pub(crate) fn host(request: &Request<Incoming>) -> Option<&str> {
    header_text(request, header::HOST).or_else(|| request.uri().authority().map(|authority| authority.as_str()))
}

pub(crate) fn caller(peer: IpAddr, request: &Request<Incoming>) -> Caller<'_> {
    Caller {
        peer,
        host: host(request),
        origin: header_text(request, header::ORIGIN),
        fetch_site: header_text(request, "sec-fetch-site"),
        // A link may lead to a page. It must not lead to the JSON, whose addresses can cost the cluster work.
        is_navigation: request.method() == Method::GET
            && header_text(request, "sec-fetch-mode") == Some("navigate")
            && !is_api(request.uri().path()),
    }
}

/// The conditions line by line, and 503 if one is not fulfilled.
fn health(checks: Vec<Check>) -> Reply {
    let is_ok = checks.iter().all(|check| check.ok);
    let mut lines = if is_ok { "ok\n".to_owned() } else { "not ok\n".to_owned() };
    for check in checks {
        let mark = if check.ok { "+" } else { "-" };
        lines.push_str(&format!("{mark} {}: {}\n", check.name, check.detail));
    }
    text(if is_ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, lines)
}

impl Api for Console {
    type Error = Fault;

    async fn answer(&self, path: &[&str], request: Request<Incoming>) -> Result<Reply, Fault> {
        self.api.answer(path.get(1..).unwrap_or_default(), request, None).await
    }
}

/// A file of the pages, or the page itself: its script reads the path.
pub(crate) fn page(path: &str, known: Option<&HeaderValue>) -> Reply {
    let asset = path.strip_prefix("/assets/");
    let found = match asset {
        Some("actions.js") => Some((SCRIPT, ACTIONS.as_str())),
        Some(name) => ASSETS.iter().find(|(asset, _, _)| *asset == name).map(|(_, kind, content)| (*kind, *content)),
        None => Some(("text/html; charset=utf-8", PAGE)),
    };
    let Some((kind, content)) = found else { return text(StatusCode::NOT_FOUND, "no such file\n") };
    let tag = format!("\"{:016x}\"", hash(content));
    let mut answer = if known.is_some_and(|known| known.as_bytes() == tag.as_bytes()) {
        reply(StatusCode::NOT_MODIFIED, kind, "")
    } else {
        reply(StatusCode::OK, kind, content)
    };
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CONTENT_POLICY));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    if let Ok(tag) = HeaderValue::from_str(&tag) {
        headers.insert(header::ETAG, tag);
    }
    answer
}

/// FNV-1a: tells the versions of a file apart.
fn hash(content: &str) -> u64 {
    content.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_actions::catalog::Effect;

    #[test]
    fn the_json_is_known_by_its_path() {
        for path in ["/api", "/api/topics", "/clusters/a/api/topics", "/clusters//a/api", "/clusters/a/%61pi/topics"] {
            assert!(is_api(path), "{path}");
        }
        for path in ["/", "/topics/api", "/clusters/api", "/clusters/a/topics/api"] {
            assert!(!is_api(path), "{path}");
        }
    }

    #[test]
    fn every_action_has_its_place_in_the_pages() {
        let is_there = |text: &str| ASSETS.iter().any(|(_, _, content)| content.contains(text));
        for action in catalog::all() {
            let Some((_, path)) = action.method_and_path() else { continue };
            let first = path.split('/').nth(1).unwrap_or_default();
            let places = [format!("\"/{first}"), format!("`/{first}"), format!("path(\"{first}\"")];
            let is_read = places.iter().any(|place| is_there(place));
            let is_used = match action.effect {
                // Health is for programs.
                Effect::Reads => is_read || action.name == "node_health",
                // Pages with records have special forms.
                Effect::Adds | Effect::Destroys => {
                    is_there(&format!("\"{}\"", action.name)) || action.name.ends_with("_records")
                }
            };
            assert!(is_used, "no page uses {}", action.name);
        }
    }
}
