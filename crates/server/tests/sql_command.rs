//! `ottla sql` against a server that responds as ksqlDB does.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::Arc;

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_http::{
    Handler, HttpServer, Incoming, Login, Reply, Request, StatusCode, header, json, read_body, stream, text,
};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::support::{Ran, binary, is_installed, ottla};

/// Responds to a few statements, and keeps the requests.
#[derive(Default)]
struct KsqlDb {
    requests: Mutex<Vec<Value>>,
    /// Keeps a push query without LIMIT open.
    open: Mutex<Vec<mpsc::Sender<bytes::Bytes>>>,
}

impl KsqlDb {
    fn statements(&self, request: &Value) -> Reply {
        let statements = request["ksql"].as_str().unwrap();
        let created = |text: &str| {
            let status = json!({"status": "SUCCESS", "message": "Stream created\nand running"});
            json!({"@type": "currentStatus", "statementText": text, "commandStatus": status, "commandSequenceNumber": 7})
        };
        let results: Vec<Value> = statements.split_inclusive(';').map(|statement| match statement {
            "SHOW STREAMS;" => {
                let stream = |name: &str| {
                    json!({"name": name, "topic": name.to_lowercase(), "keyFormat": "KAFKA", "valueFormat": "JSON", "isWindowed": false})
                };
                json!({"@type": "streams", "statementText": statement, "streams": [stream("ORDERS"), stream("CLICKS")]})
            }
            "SHOW TABLES;" => json!({"@type": "tables", "statementText": statement, "tables": []}),
            other => created(other),
        }).collect();
        match statements.contains("bad") {
            true => json(
                StatusCode::BAD_REQUEST,
                &json!({"@type": "statement_error", "error_code": 40001, "message": "line 1:6: no such thing", "entities": [created("CREATE …")]}),
            ),
            false => json(StatusCode::OK, &results),
        }
    }

    /// A pull query as Ottla's server answers it. The name of the source selects how the response ends.
    fn scan(&self, source: &str) -> Reply {
        let (sender, pieces) = mpsc::channel(16);
        let send = |text: &str| sender.try_send(format!("{text}\n").into()).unwrap();
        send(r#"[{"header":{"queryId":"q","summary":true,"schema":"`ITEM` STRING, `TOTAL` DECIMAL(20, 2)"}},"#);
        send(r#"{"progress":{"recordsRead":10,"recordsTotal":1205,"recordsSkipped":1}},"#);
        send(r#"{"row":{"columns":["=tea, green",12345678901234567.89]}},"#);
        send(r#"{"row":{"columns":[null,27967.90]}},"#);
        match source {
            "complete;" => {
                send(r#"{"warnings":["205 records were skipped: not a valid DATE"]},"#);
                send(r#"{"summary":{"recordsRead":1205,"recordsSkipped":205}},"#);
                send(r#"{"finalMessage":"Query Completed"}]"#);
            }
            "escapes;" => {
                send(r#"{"row":{"columns":["\u001b[31mred",0]}},"#);
                send(r#"{"summary":{"recordsRead":3,"recordsSkipped":0}}]"#);
            }
            "failed;" => send(r#"{"errorMessage":{"message":"The query needs more memory"}}]"#),
            "no_summary;" | "terminated EMIT CHANGES;" => send("]"),
            "slow;" => self.open.lock().push(sender),
            _ => {}
        }
        stream("application/json", pieces)
    }

    fn query(&self, request: &Value) -> Reply {
        if let Some(source) = request["ksql"].as_str().unwrap().strip_prefix("SELECT item, total FROM ") {
            return self.scan(source);
        }
        let (sender, pieces) = mpsc::channel(8);
        let send = |text: &str| sender.try_send(bytes::Bytes::from(text.to_owned())).unwrap();
        if request["ksql"].as_str().unwrap().starts_with("PRINT") {
            send("Key format: KAFKA_STRING\nrowtime: 1, key: a, value: 1\n");
            if request["ksql"] == "PRINT denied;" {
                send("topic denied: TOPIC_AUTHORIZATION_FAILED (29)\n");
            }
            return stream("application/json", pieces);
        }
        send("[{\"header\":{\"queryId\":\"q\",\"schema\":\"`ID` INTEGER KEY, `Name` STRING\"}},\n{\"row\":{\"colu");
        send("mns\":[1,\"ada\"]}},\n{\"row\":{\"columns\":[2,null],\"tombstone\":true}},\n");
        match request["ksql"].as_str().unwrap().contains("LIMIT") {
            true => send("{\"finalMessage\":\"Limit Reached\"}]\n"),
            false => self.open.lock().push(sender),
        }
        stream("application/json", pieces)
    }
}

impl Handler for KsqlDb {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let header = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        if header.and_then(Login::from_header).is_none_or(|login| login.user != "ada" || login.password != "secret") {
            return text(StatusCode::UNAUTHORIZED, "");
        }
        let path = request.uri().path().to_owned();
        let body = read_body(request.into_body(), 1 << 20).await.unwrap();
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        self.requests.lock().push(body.clone());
        match path.as_str() {
            "/info" => json(StatusCode::OK, &json!({"KsqlServerInfo": {"version": "0.29.0"}})),
            "/is_valid_property/auto.offset.reset" => json(StatusCode::OK, &true),
            "/large/ksql" => text(StatusCode::OK, " ".repeat((16 << 20) + 1)),
            "/ksql" => self.statements(&body),
            "/query" => self.query(&body),
            _ => json(StatusCode::BAD_REQUEST, &json!({"message": "One or more properties are not valid"})),
        }
    }
}

/// Runs a scenario with a server and its address.
fn with_server(scenario: impl FnOnce(&KsqlDb, &str)) {
    Runtime::new(1).unwrap().block_on(async {
        let server = Arc::new(KsqlDb::default());
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let http = HttpServer::start("ksqldb", listen, Arc::clone(&server)).await.unwrap();
        scenario(&server, &format!("http://{}", http.address()));
        http.stop().await;
    });
}

fn sql(address: &str, args: &[&str]) -> Ran {
    ottla(["sql", address, "-u", "ada", "-p", "secret"].iter().chain(args).copied())
}

#[test]
fn results_are_tables_and_the_session_is_sent() {
    with_server(|server, address| {
        let statements = "SET 'auto.offset.reset'='earliest'; DEFINE s='orders'; CREATE STREAM ${s} (id INT); SHOW STREAMS; \
                          SELECT * FROM ${s} EMIT CHANGES LIMIT 2; SHOW VARIABLES; version";
        let ran = sql(address, &["-d", "n=3", "-e", statements]);
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", ran.stdout);
        let expected = "\
Property 'auto.offset.reset' changed to 'earliest' for this session.

CREATE STREAM ${s} (id INT);
 Message        
----------------
 Stream created 
----------------

SHOW STREAMS;
 Stream Name | Kafka Topic | Key Format | Value Format | Windowed 
------------------------------------------------------------------
 CLICKS      | clicks      | KAFKA      | JSON         | false    
 ORDERS      | orders      | KAFKA      | JSON         | false    
------------------------------------------------------------------
+--------------------------------------+--------------------------------------+
|ID                                    |Name                                  |
+--------------------------------------+--------------------------------------+
|1                                     |ada                                   |
|2                                     |<TOMBSTONE>                           |
+--------------------------------------+--------------------------------------+
Limit Reached

 Variable Name | Value  
------------------------
 n             | 3      
 s             | orders 
------------------------
Version: 0.29.0
";
        assert_eq!(ran.stdout, expected);
        let requests = server.requests.lock();
        let query = requests.iter().rfind(|request| !request.is_null()).unwrap();
        assert_eq!(query["streamsProperties"], json!({"auto.offset.reset": "earliest"}));
        assert_eq!(query["sessionVariables"], json!({"n": "3", "s": "orders"}));
        assert_eq!(query["commandSequenceNumber"], 7);
    });
}

#[test]
fn a_wrong_server_argument_gets_a_remedy() {
    // The port stays reserved, but nothing listens on it.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).unwrap();
    let closed = format!("http://{}", reserved.local_addr().unwrap());
    for (arguments, remedy) in [
        (vec!["sql", "select * from t"], "use -e"),
        (vec!["sql", "select 'http://a@b'"], "use -e"),
        (vec!["sql", "report.sql"], "use -f report.sql"),
        (vec!["sql", closed.as_str(), "-e", "SHOW STREAMS;"], "`ottla server` or `ottla dev --services`"),
    ] {
        let ran = ottla(arguments);
        assert!(ran.code == Some(1) && ran.stderr.contains(remedy), "{}", ran.stderr);
    }
}

#[test]
fn the_first_error_ends_a_script() {
    with_server(|server, address| {
        let script = tempfile::NamedTempFile::new().unwrap();
        script.as_file().write_all(b"-- a script\nDROP bad; PRINT t;").unwrap();
        let path = script.path().to_str().unwrap();
        let ran = sql(address, &["-f", path]);
        assert_eq!(ran.code, Some(1), "{}", ran.stdout);
        assert!(ran.stdout.contains("Stream created"), "results before the error: {}", ran.stdout);
        assert!(ran.stderr.contains("line 1:6: no such thing"), "{}", ran.stderr);
        assert_eq!(server.requests.lock().len(), 1, "PRINT is not sent");

        for (statement, error) in [
            ("SET 'no.such'='1';", "One or more properties are not valid"),
            ("SELECT 'a", "line 1:8: the quote ' is not closed"),
            ("output xml", "valid formats are TABULAR, JSON and CSV"),
        ] {
            let ran = sql(address, &["-e", statement]);
            assert!(ran.code == Some(1) && ran.stderr.contains(error), "{statement}: {}", ran.stderr);
        }
        let ran = ottla(["sql", address, "-e", "SHOW STREAMS"]);
        assert!(ran.stderr.contains("the server requires authentication: use --user"), "{}", ran.stderr);
    });
}

#[test]
fn json_and_printed_topics_are_as_the_server_sends_them() {
    with_server(|_, address| {
        let ran = sql(address, &["--output", "json", "-e", "PRINT t; SELECT 1 FROM s LIMIT 1; SHOW STREAMS;"]);
        let (rows, entities) = ran.stdout.split_once("\n[\n").unwrap();
        assert!(rows.starts_with("Key format: KAFKA_STRING\nrowtime: 1, key: a, value: 1\n{\"header\""), "{rows}");
        assert!(rows.contains("\n{\"row\":{\"columns\":[1,\"ada\"]}}\n"), "{rows}");
        let entities: Value = serde_json::from_str(&format!("[{entities}")).unwrap();
        assert_eq!(entities[0]["streams"][0]["name"], "ORDERS");
    });
}

#[test]
fn an_interrupt_ends_a_push_query_and_not_the_script() {
    with_server(|_, address| {
        let statements = "SELECT * FROM s EMIT CHANGES; SHOW STREAMS;";
        let mut command = Command::new(binary());
        command.args(["sql", address, "-u", "ada", "-p", "secret", "-e", statements]).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.contains("<TOMBSTONE>")));
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        assert!(lines.any(|line| line == "Query ended"));
        assert!(lines.any(|line| line.contains("CLICKS")));
        assert_eq!(child.wait().unwrap().code(), Some(0));
    });
}

#[test]
fn a_failed_print_exits_with_1() {
    with_server(|_, address| {
        let ran = sql(address, &["-e", "PRINT denied;"]);
        assert!(ran.code == Some(1) && ran.stderr.contains("TOPIC_AUTHORIZATION_FAILED"), "{}", ran.stderr);
    });
}

#[test]
fn a_row_is_printed_before_its_separator_and_a_lost_connection_is_reported() {
    let mut running = None;
    with_server(|server, address| {
        let mut command = Command::new(binary());
        command.args(["sql", address, "-u", "ada", "-p", "secret", "-e", "SELECT * FROM s EMIT CHANGES;"]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.contains("<TOMBSTONE>")));
        let sender = server.open.lock().remove(0);
        for (separator, name) in [("", "bob"), (",\n", "eve")] {
            sender.try_send(format!("{separator}{}", json!({"row": {"columns": [3, name]}})).into()).unwrap();
            assert!(lines.any(|line| line.contains(name)));
        }
        running = Some((child, sender));
    });
    let (child, _sender) = running.unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("connection to the SQL server was lost"), "{output:?}");
    assert_eq!(output.status.code(), Some(1));
}

const COMPLETE: &str = "SELECT item, total FROM complete;";
const CSV: &str = "\"ITEM\",\"TOTAL\"\r\n\"'=tea, green\",12345678901234567.89\r\n,27967.90\r\n";

#[test]
fn a_pull_query_has_fitted_columns_and_one_last_line() {
    with_server(|_, address| {
        let expected = "\
+------------+---------------------+
|ITEM        |TOTAL                |
+------------+---------------------+
|=tea, green |12345678901234567.89 |
|null        |27967.90             |
+------------+---------------------+
WARNING: 205 records were skipped: not a valid DATE
2 rows (1,205 records read, 205 skipped)
";
        assert_eq!(sql(address, &["-e", COMPLETE]).stdout, expected);
    });
}

#[test]
fn an_empty_list_of_tables_points_to_the_topics() {
    with_server(|_, address| {
        let points = |format: &str| sql(address, &["-o", format, "-e", "SHOW TABLES;"]).stdout.contains("SHOW TOPICS");
        assert_eq!(["tabular", "json"].map(points), [true, false]);
    });
}

#[test]
fn every_format_keeps_decimals_and_reports_skipped_records() {
    with_server(|_, address| {
        for format in ["tabular", "json", "csv"] {
            let ran = sql(address, &["-o", format, "-e", &format!("SET 'auto.offset.reset'='earliest'; {COMPLETE}")]);
            let all = format!("{}{}", ran.stdout, ran.stderr);
            assert_eq!(ran.code, Some(0), "{all}");
            let counts = "2 rows (1,205 records read, 205 skipped)";
            for expected in ["12345678901234567.89", "27967.90", "not a valid DATE", counts] {
                assert!(all.contains(expected), "{expected}: {all}");
            }
            assert_eq!(ran.stderr.contains("apostrophe"), format == "csv", "{all}");
            assert!(!all.contains("progress") && (format != "csv" || ran.stdout == CSV), "{all}");
        }
    });
}

#[test]
fn an_incomplete_result_fails_and_does_not_replace_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("result");
    with_server(|_, address| {
        let export = |format: &str, statement: &str| {
            sql(address, &["-o", format, "--output-file", path.to_str().unwrap(), "-e", statement])
        };
        assert_eq!(export("parquet", COMPLETE).code, Some(0));
        let written = fs::read(&path).unwrap();
        assert!(written.starts_with(b"PAR1"));
        for (source, error) in [
            ("failed", "needs more memory"),
            ("no_summary", "incomplete"),
            ("cut", "incomplete"),
            ("terminated EMIT CHANGES", "incomplete"),
        ] {
            let statement = format!("SELECT item, total FROM {source};");
            let print = |format: &str| sql(address, &["-o", format, "-e", &statement]);
            for ran in [print("tabular"), print("json"), print("csv"), export("csv", &statement)] {
                assert!(ran.code == Some(1) && ran.stderr.contains(error), "{source}: {}", ran.stderr);
                assert!(!ran.stdout.contains("Query ended"), "{}", ran.stdout);
            }
        }
        assert_eq!(fs::read(&path).unwrap(), written);
        for (ran, error) in [
            (export("json", COMPLETE), "requires --output CSV"),
            (export("csv", "SHOW STREAMS;"), "requires a SELECT"),
            (export("csv", "PRINT t;"), "PRINT cannot write"),
            (export("csv", &COMPLETE.repeat(2)), "first SELECT"),
            (sql(address, &["-o", "parquet", "-e", COMPLETE]), "--output-file"),
        ] {
            assert!(ran.code == Some(1) && ran.stderr.contains(error), "{error}: {}", ran.stderr);
        }
        assert!(fs::read(&path).unwrap().ends_with(CSV.as_bytes()));
    });
}

#[test]
fn an_interrupt_fails_a_pull_query_and_ends_the_script() {
    with_server(|server, address| {
        let mut command = Command::new(binary());
        command.args([
            "sql",
            address,
            "-u",
            "ada",
            "-p",
            "secret",
            "-e",
            "SELECT item, total FROM slow; SHOW STREAMS;",
        ]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        assert!(BufReader::new(child.stdout.as_mut().unwrap()).lines().any(|line| line.unwrap().contains("27967.90")));
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains("canceled"), "{output:?}");
        assert_eq!((output.status.code(), server.requests.lock().len()), (Some(1), 1));
    });
}

#[test]
fn client_properties_provide_the_url_and_a_login_for_that_server_only() {
    with_server(|_, address| {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "sql.url={address}\nsql.basic.auth.user.info=ada:secret").unwrap();
        let statements = format!("version; server '{address}';");
        let ran = ottla(["sql", "--command-config", file.path().to_str().unwrap(), "-e", &statements]);
        assert!(ran.stdout.contains("Version: 0.29.0"), "{}", ran.stderr);
        assert!(ran.code == Some(1) && ran.stderr.contains("requires authentication"), "{}", ran.stderr);
    });
}

#[test]
fn a_service_response_above_16_mib_is_an_error() {
    with_server(|_, address| {
        let url = format!("{}/large", address.replace("://", "://ada:secret@"));
        let ran = ottla(["query", "list", "--sql-server", &url, "-b", address.trim_start_matches("http://")]);
        assert!(ran.code != Some(0) && ran.stderr.contains("too large"), "{}", ran.stderr);
    });
}

#[test]
fn a_terminal_shows_progress_and_does_not_interpret_records() {
    if !is_installed("script") {
        return;
    }
    with_server(|_, address| {
        let statement = "SELECT item, total FROM escapes;";
        for format in ["tabular", "csv"] {
            let line = format!(
                "stty cols 120 rows 40; \"$BINARY\" sql {address} -u ada -p secret -o {format} -e '{statement}'"
            );
            let mut script = Command::new("script");
            script
                .args(["-qec", &line, "/dev/null"])
                .env("BINARY", binary())
                .env("TERM", "xterm")
                .env_remove("NO_COLOR");
            let shown = String::from_utf8(script.output().unwrap().stdout).unwrap();
            assert!(shown.contains("␛[31mred") && shown.contains("10 records read, 1 skipped"), "{shown:?}");
            assert!(sql(address, &["-o", format, "-e", statement]).stdout.contains("\x1b[31mred"));
        }
    });
}

#[cfg(all(feature = "connect", feature = "sql"))]
#[test]
fn statements_spare_the_topics_of_services_with_configured_names() {
    use crate::support::http::post;
    use crate::support::service::Service;
    use crate::support::{eventually, with_node};

    with_node(&[], |node| async move {
        let (broker, listener) = (node.server.address(), "--set listeners=http://127.0.0.1:0");
        let start = async |line: &str| Service::start(&format!("{line} -b {broker} {listener}")).await;
        let (_registry, registry) = start("schema-registry --set kafkastore.topic=contracts").await;
        let registered = post(registry, "/subjects/s/versions", &json!({ "schema": "\"int\"" })).await;
        assert_eq!(registered.status, 200, "{registered:?}");
        let _worker = start(
            "connect distributed --set group.id=pipes --set config.storage.topic=pipe-configs \
             --set offset.storage.topic=pipe-offsets --set status.storage.topic=pipe-status \
             --set config.storage.replication.factor=1 --set offset.storage.replication.factor=1 \
             --set status.storage.replication.factor=1",
        )
        .await;
        let is_stable = async || node.admin().await.describe_group("pipes").await.is_ok_and(|it| it.state == "Stable");
        eventually("the worker has its assignment", is_stable).await;
        node.create("due", &[]).await;
        let delay = ottla(["delay", "create", "due", "--default-delay", "1h", "-b", &broker.to_string()]);
        assert_eq!(delay.code, Some(0), "{}", delay.stderr);

        let (_server, address) = start("sql-server").await;
        let run = async |text: &str| post(address, "/ksql", &json!({ "ksql": text })).await;
        eventually("the server is ready", async || run("SHOW STREAMS;").await.status == 200).await;
        for topic in ["contracts", "pipe-configs", "pipe-offsets", "pipe-status", "due.later"] {
            let create = format!("CREATE STREAM s (v STRING) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='KAFKA');");
            assert_eq!(run(&create).await.status, 200, "{topic}");
            // Producers are meant to write to a waiting topic.
            let inserted = run("INSERT INTO s VALUES ('a');").await;
            assert_eq!(inserted.status, if topic == "due.later" { 200 } else { 400 }, "{topic}: {inserted:?}");
            let dropped = run("DROP STREAM s DELETE TOPIC;").await;
            assert!(dropped.body.contains("DROP without DELETE TOPIC"), "{topic}: {dropped:?}");
            assert_eq!(run("DROP STREAM s;").await.status, 200);
        }
    });
}
