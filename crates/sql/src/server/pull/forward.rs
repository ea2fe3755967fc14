//! Asks other servers for the rows in their stores.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::FuturesUnordered;
use ottla_env::diagnostic::{Diagnostic, Severity};
use ottla_env::time;
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};
use twox_hash::XxHash3_64;

use super::asked::{Asked, NOW};
use super::routes::Routes;
use super::stores::{CLOSE_TIME_UNKNOWN, DELETED_ROWS, DISCONNECTED, Wanted};
use crate::ast::Statement;
use crate::causes::PROCESSING_ERROR;
use crate::expression::COMPARED_AS_TEXT;
use crate::functions::{COLLECTION_FULL, INACCURATE_AGGREGATE, LIKELY_MISTAKE};
use crate::server::engine::{Engine, Session};
use crate::server::fault::{FAILED_EXPRESSION, Fault};
use crate::server::metastore::PersistentQuery;
use crate::server::others::Forwarded;
use crate::server::rest::{Form, PARTITIONS_CONFIRMED, WITH_DIAGNOSTICS};
use crate::server::session::OPEN_WINDOWS;
use crate::server::upstream::upstream;
use crate::server::warnings::{self, prefixed};

/// The property of a request that comes from another server.
pub(super) const IS_FORWARDED: &str = "request.ksql.query.pull.skip.forwarding";
/// The partitions that a forwarded request reads, separated by commas, as in ksqlDB.
const PARTITIONS: &str = "request.ksql.query.pull.partition";
/// The [`version`] of the query whose stores a forwarded request reads.
const VERSION: &str = "request.ksql.ottla.query.version";
/// Time for the rows of a server.
const PATIENCE: Duration = Duration::from_secs(30);
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(2);
const OLDER_SERVER: &str = "The result may be incomplete while tasks move, because this server runs an older release";

/// Distinguishes a query from the one that it has replaced, and from that of a dropped table with the same name.
fn version(query: &PersistentQuery) -> String {
    format!("{}/{:x}", query.plan.id, XxHash3_64::oneshot(query.text.as_bytes()))
}

/// The partitions that another server requests from the stores of `query`.
pub(super) fn requested_partitions(session: &Session, query: &PersistentQuery) -> Result<Option<BTreeSet<i32>>, Fault> {
    let Some(list) = session.get(PARTITIONS).filter(|_| session.contains_key(IS_FORWARDED)) else { return Ok(None) };
    if session.get(VERSION).is_some_and(|expected| *expected != version(query)) {
        return Err(Fault::server("The table was replaced, and not all servers run its new query yet"));
    }
    let partitions = list.split(',').map(|partition| partition.trim().parse()).collect::<Result<_, _>>();
    partitions.map(Some).map_err(|_| Fault::request(format!("{PARTITIONS}={list}: expected a list of partitions")))
}

impl Engine {
    /// The warnings of the other servers that run tasks of `keeper`, or of the queries upstream of a topic.
    /// A server that only misses `max_wait` does not count as silent, which would fail pull queries.
    pub(crate) async fn warnings_of_others(
        &self,
        topic: &str,
        keeper: Option<&str>,
        login: Option<&str>,
        max_wait: Option<Duration>,
    ) -> Vec<Diagnostic> {
        let (state, mut hosts) = (self.journal.state(), BTreeSet::new());
        for running in upstream(&state, topic, keeper).into_keys().filter_map(|id| self.queries.get(id)) {
            let Ok(streams) = &running.streams else { continue };
            hosts.extend(streams.endpoints().iter().map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port)));
        }
        hosts.remove(&self.config.host());
        let keeper = keeper.map(|id| format!("/{id}")).unwrap_or_default();
        let path = format!("/clusterStatus/warnings/{topic}{keeper}?{WITH_DIAGNOSTICS}");
        let forwarded =
            Forwarded { path: &path, media: Form::Array.media(), body: None, login, patience: WARNINGS_TIMEOUT };
        let (mut requests, mut warnings) = (Vec::new(), Vec::new());
        for host in &hosts {
            requests.push(time::timeout(max_wait.unwrap_or(PATIENCE), self.ask(host, forwarded)));
        }
        for (answer, host) in join_all(requests).await.into_iter().zip(&hosts) {
            let answer = answer.unwrap_or_else(|_| Err(Fault::server(format!("Server {host} did not answer in time"))));
            match answer.and_then(|answer| serde_json::from_str::<Json>(&answer).map_err(Fault::server)) {
                Ok(found) => warnings.extend(on_server(host, warnings::read(&found))),
                Err(fault) => {
                    let message = format!("Upstream queries on another server may have skipped records. {fault}");
                    warnings.push(Diagnostic::warning("server_unavailable", host, message));
                }
            }
        }
        warnings
    }

    /// The rows of the servers at `HOST:PORT` as texts of JSON. One of them has all rows of a key.
    pub(super) async fn rows_of_others(
        &self,
        query: &PersistentQuery,
        routes: &Routes,
        wanted: &Wanted,
        asked: Asked<'_>,
    ) -> Result<Vec<String>, Fault> {
        // The text of its query has parameters and names that only its session knows.
        if asked.is_postgres && !routes.is_empty() {
            return Err(Fault::server("The rows of the table have moved to another server. Try again"));
        }
        let form = if asked.form == Form::Protobuf { Form::Protobuf } else { Form::Delimited };
        let answers = routes.keys().map(async |host| {
            let mut properties = forwarded_session(asked.session, wanted.omits_open_windows);
            properties.insert(PARTITIONS.to_owned(), Vec::from_iter(routes[host].iter().map(i32::to_string)).join(","));
            properties.insert(VERSION.to_owned(), version(query));
            properties.insert(NOW.to_owned(), asked.now_ms.to_string());
            let body =
                json!({ "sql": format!("{};", Statement::Select(asked.query.clone())), "properties": properties })
                    .to_string();
            let forwarded = Forwarded {
                path: "/query-stream",
                media: form.media(),
                body: Some(&body),
                login: asked.login,
                patience: PATIENCE,
            };
            let answer = self.ask(host, forwarded).await.map_err(|fault| forwarding_failure(host, fault))?;
            wanted.warnings.lock().extend(on_server(host, warnings_in(&answer, wanted.keys.is_some())));
            let rows = if form == Form::Protobuf { messages(&answer) } else { lines(&answer) };
            rows.map_err(|error| Fault::server(format!("The rows on {host} cannot be read: {error}")))
        });
        match wanted.has_one_key() {
            true => first_rows(answers.collect()).await,
            false => Ok(try_join_all(answers).await?.concat()),
        }
    }
}

/// The session properties of a forwarded query.
fn forwarded_session(session: &Session, omits_open_windows: bool) -> Session {
    let mut properties = session.clone();
    properties.insert(IS_FORWARDED.to_owned(), "true".to_owned());
    // Older servers refuse this property, so it is sent only if it changes the result.
    properties.remove(OPEN_WINDOWS);
    properties.extend(omits_open_windows.then(|| (OPEN_WINDOWS.to_owned(), "false".to_owned())));
    properties
}

/// The error for the client, with its remedy.
fn forwarding_failure(host: &str, cause: Fault) -> Fault {
    if cause.code == FAILED_EXPRESSION {
        return cause;
    }
    Fault::server(if cause.message.contains(&format!("may not set {OPEN_WINDOWS}")) {
        format!("Server {host} runs a release that cannot omit open windows. Upgrade it, or set {OPEN_WINDOWS}=true.")
    } else {
        format!("Another server hosts a part of the table. If it is down, retry in a minute. {cause}")
    })
}

fn on_server(host: &str, warnings: Vec<Diagnostic>) -> impl Iterator<Item = Diagnostic> {
    warnings.into_iter().map(move |warning| {
        // Responses have no severity. Advice about an upstream query must not fail a scan that cannot carry warnings.
        let severity = if warning.code == LIKELY_MISTAKE { Severity::Advice } else { warning.severity };
        prefixed(&format!("On {host}"), warning.with_severity(severity))
    })
}

/// The warnings about the rows in another server's response. This server finds the others itself, but a key lookup
/// does not ask for those of aggregates.
fn warnings_in(response: &str, is_lookup: bool) -> Vec<Diagnostic> {
    // The header is the first line, or is inside the first element of an array.
    let mut values = serde_json::Deserializer::from_str(response.trim_start_matches('[')).into_iter::<Json>();
    let first = values.next().and_then(Result::ok).unwrap_or_default();
    let header = first.get("header").unwrap_or(&first);
    let mut found = warnings::read(header);
    found.retain(|warning| match &*warning.code {
        DISCONNECTED | DELETED_ROWS | CLOSE_TIME_UNKNOWN | PROCESSING_ERROR | COMPARED_AS_TEXT => true,
        COLLECTION_FULL | INACCURATE_AGGREGATE => is_lookup,
        _ => false,
    });
    if header.get(PARTITIONS_CONFIRMED).is_none() {
        found.push(Diagnostic::warning("older_server", "", OLDER_SERVER));
    }
    found
}

/// The rows of the first server with rows. Failures of the others are then ignored.
async fn first_rows(
    mut answers: FuturesUnordered<impl Future<Output = Result<Vec<String>, Fault>>>,
) -> Result<Vec<String>, Fault> {
    let mut outcome = Ok(Vec::new());
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(rows) if rows.is_empty() => {}
            Ok(rows) => return Ok(rows),
            Err(fault) => outcome = Err(fault),
        }
    }
    outcome
}

/// Reads the rows after the header of a response. The error is the first line that is not a row.
fn lines(answer: &str) -> Result<Vec<String>, String> {
    let row = |line: &str| {
        let is_row = line.starts_with('[') && serde_json::from_str::<&RawValue>(line).is_ok();
        if is_row { Ok(line.to_owned()) } else { Err(line.to_owned()) }
    };
    answer.lines().skip(1).map(row).collect()
}

/// As [`lines`], for [`Form::Protobuf`].
fn messages(answer: &str) -> Result<Vec<String>, String> {
    let items: Vec<Json> = serde_json::from_str(answer).map_err(|error| error.to_string())?;
    let row = |item: &Json| {
        let message = item["row"].get("protobufBytes").filter(|message| message.is_string());
        message.map(Json::to_string).ok_or_else(|| item.to_string())
    };
    items.iter().skip(1).map(row).collect()
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn the_property_for_open_windows_is_forwarded_only_if_it_changes_the_result() {
        let sessions = ["true", "false"].map(|value| Session::from([(OPEN_WINDOWS.to_owned(), value.to_owned())]));
        for session in sessions.iter().chain([&Session::new()]) {
            assert_eq!(forwarded_session(session, false).get(OPEN_WINDOWS), None);
            assert_eq!(forwarded_session(session, true)[OPEN_WINDOWS], "false");
        }
    }

    #[test]
    fn an_older_server_that_refuses_to_omit_open_windows_is_not_reported_as_down() {
        let message = |cause: &str| forwarding_failure("sql-2:8088", Fault::server(cause)).message;
        let refused = message("A session may not set ottla.sql.query.open.windows.enabled. UNSET ...");
        assert!(refused.contains("sql-2:8088") && refused.contains("Upgrade it"), "{refused}");
        assert!(message("connection refused").ends_with("retry in a minute. connection refused"));
    }

    #[test]
    fn a_server_that_does_not_confirm_its_partitions_causes_a_warning() {
        assert_eq!(warnings_in("{}", false)[0].message, OLDER_SERVER);
        let sent = [DISCONNECTED, "likely_mistake"].map(|code| Diagnostic::warning(code, "", "text"));
        let header = warnings::added_to(&json!({ PARTITIONS_CONFIRMED: true }), &sent);
        for response in [format!("{header}\n[1]\n"), format!("[{{\"header\":{header}}},\n{{}}]")] {
            assert_eq!(warnings_in(&response, false), sent[..1]);
        }
    }

    #[test]
    fn one_server_has_the_rows_of_a_key() {
        let answer = |rows: &[&str]| Ok(rows.iter().map(|row| (*row).to_owned()).collect::<Vec<_>>());
        let gone = || Err(Fault::server("gone"));
        let first = |answers: Vec<_>| {
            Runtime::new(1).unwrap().block_on(first_rows(answers.into_iter().map(std::future::ready).collect()))
        };
        assert_eq!(first(vec![gone(), answer(&[]), answer(&["[1]"])]), answer(&["[1]"]));
        assert_eq!(first(vec![gone(), answer(&[])]), gone(), "the one that is gone may have it");
        assert_eq!(first(vec![answer(&[]), answer(&[])]), answer(&[]));
    }

    #[test]
    fn rows_are_told_from_errors() {
        assert_eq!(lines("{\"queryId\":null}\n[1,\"a\"]\n[2,null]\n").unwrap(), ["[1,\"a\"]", "[2,null]"]);
        assert_eq!(lines("{}\n[1]\n{\"message\":\"x\"}\n").unwrap_err(), "{\"message\":\"x\"}");
        let answer = r#"[{"header":{}},{"row":{"protobufBytes":"CAE="}}]"#;
        assert_eq!(messages(answer).unwrap(), ["\"CAE=\""]);
        assert!(messages(r#"[{"header":{}},{"errorMessage":{}}]"#).is_err());
    }
}
