//! Statements and queries of a SQL server, with the addresses of ksqlDB.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use ottla_client::admin::acl::Operation;
use ottla_env::task;
use ottla_http::{HttpBody, ReceivedBody};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::action::{Action, Effect, Server};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview, topic_ids};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;
use crate::servers::{Asking, refusal};

const QUERY: Parameter = must("query", Kind::Text, "Query ID");
const PROPERTIES: Parameter = may("set", Kind::Map, "Session properties, such as auto.offset.reset=earliest");
const VARIABLES: Parameter = may("variables", Kind::Map, "Variables, which replace ${NAME} in statements");
/// Media type of a response with one row a line.
const LINES: &str = "application/vnd.ksqlapi.delimited.v1";
/// Most chunks of rows that wait for the browser.
const AHEAD: usize = 16;
/// Most bytes of an error.
const MAX_ERROR: usize = 64 << 10;
/// Ends a response that the SQL server did not complete. The first line break ends a partial row.
const LOST: &str = "\n{\"@type\":\"generic_error\",\"message\":\"The connection to the SQL server was lost, so the result is incomplete.\"}\n";
/// Prefix of a statement that the server only checks.
const EXPLAIN: &str = "EXPLAIN ";
/// The statements whose results [`sql_definitions`] reads.
pub const DESCRIBE_SOURCES: &str = "DESCRIBE STREAMS; DESCRIBE TABLES;";

const SQL: Action = Action { server: Server::Sql, is_listed_command: true, ..Action::READS };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_sql_names",
        title: "List streams, tables and functions",
        description: "Streams, tables and materialized views with their topics and columns, and the names of functions.",
        parameters: &[may("errors", Kind::Flag, "Include the processing errors of each stream and table")],
        route: "GET /sql",
        command: "ottla query list-names --errors={errors}",
        run: Some(|scope, arguments| Box::pin(names(scope, arguments))),
        ..SQL
    },
    Action {
        name: "check_sql",
        title: "Check a statement",
        description: "Validates a statement without running it, and returns the line, column and cause of any error.",
        parameters: &[must("statement", Kind::Document, "One statement"), PROPERTIES, VARIABLES],
        route: "POST /sql/check",
        command: "ottla query check {statement}",
        run: Some(|scope, arguments| Box::pin(check(scope, arguments))),
        ..SQL
    },
    Action {
        name: "run_sql",
        title: "Run statements",
        description: "Runs statements in order and returns one result for each. For SELECT and PRINT, use the action that reads the rows of a query.",
        effect: Effect::Destroys,
        parameters: &[
            must("statements", Kind::Document, "Statements, each terminated by a semicolon"),
            PROPERTIES,
            VARIABLES,
            DRY_RUN,
            PLAN,
        ],
        route: "POST /sql",
        command: "ottla sql --execute={statements} --define={variables}",
        is_listed_command: false,
        preview: Some(|scope, arguments| Box::pin(preview_statements(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(execute(scope, arguments))),
        ..SQL
    },
    Action {
        name: "select_rows",
        title: "Read the rows of a query",
        description: "Sends a line of JSON with the columns, then a line for each row. The query ends when the client disconnects.",
        parameters: &[
            must("statement", Kind::Document, "SELECT or PRINT"),
            PROPERTIES,
            VARIABLES,
            may("progress", Kind::Flag, "Also send the progress of a scan, and a summary after a complete pull query"),
        ],
        route: "POST /sql/rows",
        command: "ottla sql --execute={statement} --define={variables}",
        is_listed_command: false,
        ..SQL
    },
    Action {
        name: "list_queries",
        title: "List queries",
        description: "Persistent queries, and push queries with a connected client.",
        route: "GET /queries",
        command: "ottla query list",
        run: Some(|scope, _| Box::pin(list(scope))),
        ..SQL
    },
    Action {
        name: "describe_query",
        title: "Describe a query",
        description: "Statement, state, errors, sources and topology of a query.",
        parameters: &[QUERY],
        route: "GET /queries/{query}",
        command: "ottla query describe {query}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..SQL
    },
    Action {
        name: "pause_query",
        title: "Pause a query",
        description: "Pauses a query. When resumed, it continues from the same offsets.",
        effect: Effect::Destroys,
        parameters: &[QUERY],
        route: "POST /queries/{query}/pause",
        command: "ottla query pause {query}",
        run: Some(|scope, arguments| Box::pin(change(scope, arguments, "PAUSE"))),
        ..SQL
    },
    Action {
        name: "resume_query",
        title: "Resume a query",
        description: "Resumes a paused or stopped query.",
        effect: Effect::Destroys,
        parameters: &[QUERY],
        route: "POST /queries/{query}/resume",
        command: "ottla query resume {query}",
        run: Some(|scope, arguments| Box::pin(change(scope, arguments, "RESUME"))),
        ..SQL
    },
    Action {
        name: "terminate_query",
        title: "Terminate a query",
        description: "Terminates a query permanently. Its stream or table keeps its rows.",
        effect: Effect::Destroys,
        parameters: &[QUERY, DRY_RUN, PLAN],
        route: "POST /queries/{query}/terminate",
        command: "ottla query terminate {query}",
        preview: Some(|scope, arguments| Box::pin(preview_terminate(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(change(scope, arguments, "TERMINATE"))),
        ..SQL
    },
];

pub(super) async fn server(scope: &Scope, operation: Operation) -> Result<Asking, Fault> {
    let missing = "no SQL server is configured: use --sql-server URL, or set ottla.sql.listener on the node";
    scope.asking(|servers| servers.sql, operation).await?.ok_or_else(|| Fault::new(StatusCode::NOT_FOUND, missing))
}

/// Runs statements. Returns an element for each statement with a result.
pub(super) async fn run(server: &Asking, statements: &str, properties: &Value) -> Result<Value, Fault> {
    server.send(Method::POST, "/ksql", Some(&json!({ "ksql": statements, "streamsProperties": properties }))).await
}

/// The properties and the variables of a call.
fn session(arguments: &Arguments) -> [Value; 2] {
    [PROPERTIES, VARIABLES].map(|parameter| arguments.map(parameter.name()).into_iter().collect())
}

/// The request that runs statements in the session of a call.
fn request(statements: &str, arguments: &Arguments) -> Value {
    let [properties, variables] = session(arguments);
    json!({ "ksql": statements, "streamsProperties": properties, "sessionVariables": variables })
}

async fn names(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let extended = if arguments.flag("errors") { " EXTENDED" } else { "" };
    let statements = format!("DESCRIBE STREAMS{extended}; DESCRIBE TABLES{extended}; SHOW FUNCTIONS;");
    let found = run(&server(&scope, Operation::Describe).await?, &statements, &json!({})).await?;
    let elements = || found.as_array().into_iter().flatten();
    let of =
        |list: &str| elements().filter_map(|element| element[list].as_array().cloned()).flatten().collect::<Vec<_>>();
    let column = |column: &Value| {
        let is_key = column["type"] == "KEY";
        json!({ "name": column["name"], "type": column["schema"]["type"], "key": is_key })
    };
    let source = |source: &Value| {
        let columns: Vec<Value> = source["fields"].as_array().into_iter().flatten().map(column).collect();
        let ids = |list: &str| -> Value {
            source[list].as_array().into_iter().flatten().map(|query| query["id"].clone()).collect()
        };
        let kind = if source["isView"] == true { "MATERIALIZED VIEW".into() } else { source["type"].clone() };
        json!({
            "name": source["name"],
            "kind": kind,
            "topic": source["topic"],
            "columns": columns,
            "value_format": source["valueFormat"],
            "statement": source["statement"],
            "read_by": ids("readQueries"),
            "written_by": ids("writeQueries"),
            "errors": source["errorStats"],
        })
    };
    let sources: Vec<Value> = of("sourceDescriptions").iter().map(source).collect();
    let functions: Vec<Value> = of("functions").iter().map(|function| function["name"].clone()).collect();
    Ok(json!({ "sources": sources, "functions": functions }))
}

/// The place in an error such as `line 2:7: …`, and the rest of it.
fn place(message: &str) -> Option<(usize, usize, &str)> {
    let (_, rest) = message.split_once("line ")?;
    let (line, rest) = rest.split_once(':')?;
    let digits = rest.find(|c: char| !c.is_ascii_digit())?;
    let (column, cause) = rest.split_at(digits);
    Some((line.parse().ok()?, column.parse().ok()?, cause.trim_start_matches([':', ' '])))
}

/// Whether a text without its last semicolon is one statement. The server would run the statements after a semicolon.
fn is_one(text: &str) -> bool {
    let text = text.replace("\r\n", "\n");
    // Servers differ in whether a mere carriage return ends a comment.
    if text.contains('\r') {
        return !text.contains(';');
    }
    let mut rest = text.as_str();
    while let Some(at) = rest.find([';', '\'', '"', '`', '-', '/']) {
        let found = rest.get(at..).unwrap_or_default();
        // Two quotes within a text stand for one: the first ends the text, and the second begins another.
        let (begin, end) = match found.as_bytes() {
            [b';', ..] => return false,
            [b'-', b'-', ..] => (2, "\n"),
            [b'/', b'*', ..] => (2, "*/"),
            [b'\'', ..] => (1, "'"),
            [b'"', ..] => (1, "\""),
            [b'`', ..] => (1, "`"),
            _ => (1, ""),
        };
        let within = found.get(begin..).unwrap_or_default();
        match within.split_once(end) {
            Some((_, after)) => rest = after,
            None => return end == "\n" || !within.contains(';'),
        }
    }
    true
}

async fn check(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let statement = arguments.required("statement");
    let statement = statement.trim_end().trim_end_matches(';');
    if !is_one(statement) {
        return Ok(json!({ "valid": false, "message": "expected exactly one statement" }));
    }
    let explained = request(&format!("{EXPLAIN}{statement};"), &arguments);
    let error = match server(&scope, Operation::Describe).await?.send(Method::POST, "/ksql", Some(&explained)).await {
        Ok(_) => return Ok(json!({ "valid": true })),
        Err(fault) if !fault.is_of_client() => return Err(fault),
        Err(fault) => fault.to_string(),
    };
    // Only queries can be explained, and the parser has read the others.
    if error.contains("does not run a ksql query") {
        return Ok(json!({ "valid": true }));
    }
    let Some((line, column, cause)) = place(&error) else { return Ok(json!({ "valid": false, "message": error })) };
    let column = if line == 1 { column.saturating_sub(EXPLAIN.len()) } else { column };
    Ok(json!({ "valid": false, "line": line, "column": column, "message": cause }))
}

/// The streams, tables and views in the results of [`DESCRIBE_SOURCES`] by name, each with its topic, its statement and
/// the queries that write to it.
#[must_use]
pub fn sql_definitions(results: &Value) -> BTreeMap<String, Value> {
    let lists = results.as_array().into_iter().flatten().filter_map(|result| result["sourceDescriptions"].as_array());
    let definition = |source: &Value| {
        let writers = source["writeQueries"].as_array().into_iter().flatten();
        let mut writers = Vec::from_iter(writers.filter_map(|query| query["id"].as_str()));
        writers.sort_unstable();
        let definition = json!({ "topic": source["topic"], "statement": source["statement"], "writers": writers });
        (source["name"].as_str().unwrap_or_default().to_owned(), definition)
    };
    lists.flatten().map(definition).collect()
}

/// Only the server can parse the statements, so no definition may change before they run.
async fn preview_statements(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let values = arguments.map(VARIABLES.name()).into_iter().map(|(_, value)| value);
    let text = Vec::from_iter(values.chain([arguments.required("statements")])).join(" ").to_uppercase();
    let server = server(&scope, Operation::Alter).await?;
    let definitions = sql_definitions(&run(&server, DESCRIBE_SOURCES, &json!({})).await?);
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let is_named = |name: &str| {
        let name = name.to_uppercase();
        text.match_indices(&name)
            .any(|(at, _)| !text[..at].ends_with(is_word) && !text[at + name.len()..].starts_with(is_word))
    };
    let named = definitions.iter().filter(|(name, _)| is_named(name));
    let named = Vec::from_iter(named.map(|(name, source)| (name, source["topic"].as_str().unwrap_or_default())));
    let ids = topic_ids(&scope.admin()?, named.iter().map(|(_, topic)| (*topic).to_owned()).collect()).await?;
    let connectors = match is_named("CONNECTOR") && scope.servers().connect.is_some() {
        true => {
            let all = super::connectors::all(&super::connectors::worker(&scope, Operation::Describe).await?).await?;
            BTreeMap::from_iter(
                all.into_iter().map(|(name, found)| (name, found["info"]["config"]["connector.class"].clone())),
            )
        }
        false => BTreeMap::new(),
    };
    Ok(Preview::of((&definitions, ids, connectors))
        .saying(["Runs the statements.".to_owned()])
        .saying(named.iter().map(|(name, topic)| format!("{name} has its records in topic {topic}."))))
}

async fn execute(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let request = request(&arguments.required("statements"), &arguments);
    server(&scope, Operation::Alter).await?.send(Method::POST, "/ksql", Some(&request)).await
}

/// Streams the rows of a query as JSON lines. Dropping the receiver ends the query.
pub async fn rows(scope: &Scope, arguments: &Arguments) -> Result<mpsc::Receiver<Bytes>, Fault> {
    let (statement, [properties, variables]) = (arguments.required("statement"), session(arguments));
    let is_print = statement.trim_start().get(..5).is_some_and(|word| word.eq_ignore_ascii_case("PRINT"));
    let select = if arguments.flag("progress") {
        "/query-stream?warnings=true&progress=true"
    } else {
        "/query-stream?warnings=true"
    };
    // ksqlDB takes PRINT at its older address alone.
    let (path, body) = match is_print {
        true => ("/query", request(&statement, arguments)),
        false => (select, json!({ "sql": statement, "properties": properties, "sessionVariables": variables })),
    };
    let response = server(scope, Operation::Alter).await?.open(path, &body, LINES).await?;
    let (status, mut rows) = (response.status().as_u16(), response.into_body());
    if status != 200 {
        let mut error = Vec::new();
        while let Some(Ok(piece)) = next(&mut rows).await.filter(|_| error.len() < MAX_ERROR) {
            error.extend_from_slice(&piece);
        }
        return Err(refusal(status, &error));
    }
    let (sender, pieces) = mpsc::channel(AHEAD);
    task::spawn("rows", async move {
        loop {
            let piece = tokio::select! {
                biased;
                piece = next(&mut rows) => piece,
                // The browser has disconnected. The query ends when its connection closes.
                () = sender.closed() => return,
            };
            let Some(piece) = piece else { return };
            let is_lost = piece.is_err();
            if sender.send(piece.unwrap_or(Bytes::from_static(LOST.as_bytes()))).await.is_err() || is_lost {
                return;
            }
        }
    });
    Ok(pieces)
}

/// The next chunk of rows; `None` at the end, and an error if the connection is lost.
async fn next(rows: &mut ReceivedBody) -> Option<std::io::Result<Bytes>> {
    loop {
        let frame = std::future::poll_fn(|cx| Pin::new(&mut *rows).poll_frame(cx)).await?;
        if let Some(piece) = frame.map(|frame| frame.into_data().ok()).transpose() {
            return Some(piece);
        }
    }
}

/// The queries as the server lists them.
pub(super) async fn queries(server: &Asking) -> Result<Vec<Value>, Fault> {
    let found = run(server, "SHOW QUERIES;", &json!({})).await?;
    Ok(found[0]["queries"].as_array().cloned().unwrap_or_default())
}

async fn list(scope: Arc<Scope>) -> Result<Value, Fault> {
    let query = |query: &Value| {
        let state = query["state"].as_str().unwrap_or_default().split(':').next().unwrap_or_default();
        json!({
            "query": query["id"],
            "type": query["queryType"],
            "state": state,
            "restored_percent": query["restoredPercent"],
            "history_percent": query["historyPercent"],
            "sinks": query["sinks"],
            "topics": query["sinkKafkaTopics"],
            "statement": query["queryString"],
        })
    };
    Ok(queries(&server(&scope, Operation::Describe).await?).await?.iter().map(query).collect())
}

/// The ID of a query as a part of a statement. A plain word stays unquoted, so that its case does not matter.
fn identifier(arguments: &Arguments) -> String {
    let id = arguments.required(QUERY.name());
    let is_word = !id.is_empty() && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if is_word { id } else { format!("`{}`", id.replace('`', "``")) }
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let statement = format!("{EXPLAIN}{};", identifier(&arguments));
    let found = run(&server(&scope, Operation::Describe).await?, &statement, &json!({})).await?;
    let query = &found[0]["queryDescription"];
    Ok(json!({
        "query": query["id"],
        "state": query["state"],
        "restored_percent": query["restoredPercent"],
        "history_percent": query["historyPercent"],
        "statement": query["statementText"],
        "sources": query["sources"],
        "sinks": query["sinks"],
        "fields": query["fields"],
        "group": query["consumerGroupId"],
        "errors": query["queryErrors"],
        "warnings": found[0]["warnings"],
        "late_records": query["eventTime"]["lateRecords"],
        "future_records": query["eventTime"]["futureRecords"],
        "watermark_ms": query["eventTime"]["watermark"],
        "watermark_held_by": query["eventTime"]["heldBy"],
        "topology": query["topology"],
        "plan": query["executionPlan"],
        "operators": query["operators"],
    }))
}

async fn preview_terminate(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (id, all) = (arguments.required(QUERY.name()), queries(&server(&scope, Operation::Alter).await?).await?);
    let named = all.iter().filter_map(|query| Some((query["id"].as_str()?, &query["queryString"])));
    let named = BTreeMap::from_iter(
        named.filter(|(found, _)| [*found, "ALL"].iter().any(|name| id.eq_ignore_ascii_case(name))),
    );
    if named.is_empty() {
        return Err(Fault::new(StatusCode::NOT_FOUND, format!("there is no query {id}")));
    }
    Ok(Preview::of(&named).saying(named.keys().map(|id| format!("Terminates query {id}."))))
}

async fn change(scope: Arc<Scope>, arguments: Arguments, verb: &str) -> Result<Value, Fault> {
    let statement = format!("{verb} {};", identifier(&arguments));
    run(&server(&scope, Operation::Alter).await?, &statement, &json!({})).await?;
    Ok(json!({ "query": arguments.required(QUERY.name()), "done": verb.to_lowercase() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_its_place() {
        assert_eq!(place("line 2:7: mismatched input 'FORM'"), Some((2, 7, "mismatched input 'FORM'")));
        assert_eq!((place("no such table"), place("line x")), (None, None));
    }

    #[test]
    fn a_check_runs_no_second_statement() {
        for one in [
            "SELECT ';' FROM a",
            "SELECT 'it''s;' AS `a;`, \"b;\" - 1 / 2 FROM a",
            "SELECT 1 -- a; b\r\n FROM a /* ; ' */",
            "SELECT 1 -- ;",
            "SELECT 'a",
        ] {
            assert!(is_one(one), "{one}");
        }
        for more in [
            "SELECT 1; DROP STREAM a",
            "SELECT '''; DROP STREAM a",
            "SELECT 1 -- '\n; DROP STREAM a -- '",
            "SELECT 1 /* ' */; DROP STREAM a /* ' */",
            "SELECT 1 -- \r; DROP STREAM a",
            "SELECT 1 /*/; DROP STREAM a",
        ] {
            assert!(!is_one(more), "{more}");
        }
    }

    #[test]
    fn an_id_is_one_name_in_a_statement() {
        let read = |text: &str| identifier(&Arguments::read(&[QUERY], &json!({ "query": text })).unwrap());
        assert_eq!(read("CSAS_ORDERS_1"), "CSAS_ORDERS_1");
        assert_eq!(read("CTAS_LOW-VIEW_1"), "`CTAS_LOW-VIEW_1`");
        assert_eq!(read("a`; DROP TABLE b"), "`a``; DROP TABLE b`");
    }
}
