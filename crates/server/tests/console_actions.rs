//! What the pages of the console do, asked for as they ask.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ottla_client::ProducerRecord;
use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_env::task::Runtime;
use ottla_http::{Handler, HttpServer, Incoming, Login, Reply, Request, StatusCode, header, text};
use serde_json::{Value, json};

use crate::cluster::with_cluster;
use crate::command_line::Running;
use crate::support::http::{address, get, post};
use crate::support::{Node, commit, eventually, ottla, with_node};

const HTTP: (&str, &str) = ("ottla.http.listener", "127.0.0.1:0");

pub(crate) fn with_console<F: Future<Output = ()>>(
    more: &[(&str, &str)],
    scenario: impl FnOnce(Node, SocketAddr) -> F,
) {
    with_node(&[&[HTTP][..], more].concat(), |node| async move {
        eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
        let http = address(&node).unwrap();
        scenario(node, http).await;
    });
}

/// Does something that succeeds.
pub(crate) async fn done(http: SocketAddr, path: &str, body: Value) -> Value {
    let answer = post(http, &format!("/api{path}"), &body).await;
    assert_eq!(answer.status, 200, "{path} {body}: {answer:?}");
    answer.json()
}

/// Looks at something that is there.
pub(crate) async fn seen(http: SocketAddr, path: &str) -> Value {
    let answer = get(http, &format!("/api{path}")).await;
    assert_eq!(answer.status, 200, "{path}: {answer:?}");
    answer.json()
}

/// A field of each entry.
fn each<'v>(entries: &'v Value, field: &str) -> Vec<&'v str> {
    let entries = entries.as_array().unwrap_or_else(|| panic!("{entries}"));
    entries.iter().map(|entry| entry[field].as_str().unwrap()).collect()
}

#[test]
fn a_topic_is_created_changed_and_deleted() {
    with_console(&[], |node, http| async move {
        let mut orders =
            json!({ "topic": "orders", "partitions": 2, "configs": { "retention.ms": "60000" }, "dry_run": true });
        assert_eq!(done(http, "/topics", orders.clone()).await["created"], false);
        assert!(node.admin().await.list_topics().await.unwrap().is_empty(), "it was only tried");
        orders["dry_run"] = false.into();
        assert_eq!(done(http, "/topics", orders.clone()).await["partitions"], 2);
        let again = post(http, "/api/topics", &orders).await;
        assert_eq!((again.status, &again.json()["code"]), (400, &json!("TOPIC_ALREADY_EXISTS")));

        done(http, "/topics/orders/partitions", json!({ "partitions": 3 })).await;
        let change = json!({ "set": { "max.message.bytes": "5000" }, "unset": ["retention.ms"] });
        done(http, "/topics/orders/configs", change).await;
        let configs = seen(http, "/topics/orders/configs").await;
        let value = |name: &str| {
            configs.as_array().unwrap().iter().find(|config| config["name"] == name).unwrap()["value"].clone()
        };
        assert_eq!((value("max.message.bytes"), value("retention.ms")), (json!("5000"), json!("604800000")));

        for _ in 0..3 {
            node.produce(ProducerRecord::new("orders", b"tea").with_partition(1)).await.unwrap();
        }
        let mut old = json!({ "partition": 1, "offset": 2, "dry_run": true });
        let moves = json!([{ "partition": 1, "from": 0, "to": 2, "records": 2 }]);
        let starts = async || seen(http, "/topics/orders").await["partitions"][1]["start_offset"].clone();
        assert_eq!(done(http, "/topics/orders/delete-records", old.clone()).await["partitions"], moves);
        assert_eq!(starts().await, 0, "nothing was deleted yet");
        old["dry_run"] = false.into();
        done(http, "/topics/orders/delete-records", old).await;
        assert_eq!(starts().await, 2);

        done(http, "/topics/orders/delete", json!({})).await;
        assert_eq!(get(http, "/api/topics/orders").await.status, 404);
    });
}

#[test]
fn long_lists_come_page_by_page() {
    with_console(&[], |node, http| async move {
        let topics = ["clicks", "invoices", "orders", "payments"].map(|name| NewTopic {
            name: name.to_owned(),
            partitions: Some(if name == "invoices" { 2 } else { 1 }),
            ..NewTopic::default()
        });
        node.admin().await.create_topics(&topics, false).await.unwrap();
        node.fill("orders", 3, 1).await;
        for (query, names) in [
            ("limit=2&skip=1", &["invoices", "orders"][..]),
            ("limit=2&descending=1", &["payments", "orders"]),
            ("limit=1&sort=partitions&descending=1", &["invoices"]),
            ("limit=1&sort=records&descending=1", &["orders"]),
        ] {
            let page = seen(http, &format!("/topics?{query}")).await;
            assert_eq!((each(&page["topics"], "name"), &page["total"]), (names.to_vec(), &json!(4)), "{query}");
        }
        let found = seen(http, "/topics?contains=ORD&limit=9").await;
        assert_eq!((&found["total"], &found["topics"][0]["records"]), (&json!(1), &Value::Null), "{found}");
        let counted = seen(http, "/topics?contains=ORD&limit=9&counts=1").await;
        assert_eq!(counted["topics"][0]["records"], 3, "{counted}");

        for (group, offset) in [("bar", 3), ("kitchen", 1)] {
            commit(&node.admin().await, group, "orders", offset).await;
        }
        let first = seen(http, "/groups?limit=1").await;
        let lag = &first["groups"][0]["total_lag"];
        assert_eq!((&first["total"], &first["groups"][0]["group"], lag), (&json!(2), &json!("bar"), &Value::Null));
        let late = seen(http, "/groups?limit=1&sort=lag&descending=1").await;
        assert_eq!((&late["groups"][0]["group"], &late["groups"][0]["total_lag"]), (&json!("kitchen"), &json!(2)));
        let refused = get(http, "/api/groups?limit=many").await;
        assert!(refused.status == 400 && refused.body.contains("`limit`"), "{refused:?}");
    });
}

#[test]
fn offsets_move_by_the_plan_that_was_shown() {
    with_console(&[], |node, http| async move {
        node.create("orders", &[]).await;
        node.fill("orders", 5, 1).await;
        commit(&node.admin().await, "kitchen", "orders", 1).await;
        let uses = seen(http, "/topics/orders/uses").await;
        assert_eq!(each(&uses["groups"], "group"), ["kitchen"], "{uses}");

        let shown = done(http, "/groups/kitchen/offsets", json!({ "to": "latest" })).await;
        let moves = json!([{ "topic": "orders", "partition": 0, "from": 1, "to": 5 }]);
        assert_eq!((&shown["moves"], &shown["executed"]), (&moves, &json!(false)));
        let of_another = json!({ "to": "earliest", "plan": shown["plan"] });
        assert_eq!(post(http, "/api/groups/kitchen/offsets", &of_another).await.status, 400);
        let moved = done(http, "/groups/kitchen/offsets", json!({ "to": "latest", "plan": shown["plan"] })).await;
        assert_eq!(moved["executed"], true);
        assert_eq!(seen(http, "/groups/kitchen").await["partitions"][0]["committed_offset"], 5);

        let deleted = done(http, "/groups/kitchen/delete-offsets", json!({ "topics": ["orders"] })).await;
        assert_eq!(deleted["partitions"], json!(["orders-0"]));
        commit(&node.admin().await, "bar", "orders", 1).await;
        done(http, "/groups/bar/delete", json!({})).await;
        assert_eq!(get(http, "/api/groups/bar").await.status, 404);
    });
}

#[test]
fn a_schema_is_tried_before_it_is_registered() {
    with_console(&[("ottla.schema.registry.listener", "127.0.0.1:0")], |node, http| async move {
        let schema = |fields: Value| json!({ "schema": json!({ "type": "record", "name": "Order", "fields": fields }).to_string() });
        let id = json!({ "name": "id", "type": "int" });
        let first = done(http, "/schemas/orders-value", schema(json!([id]))).await;
        assert_eq!(first["version"], 1, "{first}");
        let breaking = schema(json!([id, { "name": "item", "type": "string" }]));
        let tried = done(http, "/schemas/orders-value/try", breaking.clone()).await;
        assert!(tried["compatible"] == false && !tried["reasons"].as_array().unwrap().is_empty(), "{tried}");
        let refused = post(http, "/api/schemas/orders-value", &breaking).await;
        assert_eq!(refused.status, 409, "{refused:?}");
        let fitting = schema(json!([id, { "name": "item", "type": "string", "default": "" }]));
        assert_eq!(done(http, "/schemas/orders-value/try", fitting.clone()).await["compatible"], true);
        assert_eq!(done(http, "/schemas/orders-value", fitting).await["version"], 2);

        let compared = seen(http, "/schemas/orders-value/differences").await;
        assert_eq!((&compared["from"], &compared["to"]), (&json!(1), &json!(2)));
        let mut added = compared["lines"].as_array().unwrap().iter().filter(|line| line["change"] == "added");
        assert!(added.any(|line| line["text"].as_str().unwrap().contains("\"item\"")), "{compared}");
        done(http, "/schemas/orders-value/level", json!({ "level": "FULL" })).await;
        let described = seen(http, "/schemas/orders-value").await;
        assert_eq!((&described["versions"], &described["level"]), (&json!([1, 2]), &json!("FULL")), "{described}");
        done(http, "/schemas/orders-value/delete", json!({})).await;
        assert_eq!(seen(http, "/schemas?limit=9").await["total"], 0);
        drop(node);
    });
}

#[test]
fn statements_are_checked_and_queries_shown() {
    with_console(&[("ottla.sql.listener", "127.0.0.1:0")], |node, http| async move {
        node.create("orders", &[]).await;
        node.produce(ProducerRecord::new("orders", br#"{"item":"tea"}"#)).await.unwrap();
        let create = "CREATE STREAM orders (item STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
            CREATE STREAM teas AS SELECT * FROM orders WHERE item = 'tea';";
        done(http, "/sql", json!({ "statements": create })).await;
        let check = async |statement: &str| done(http, "/sql/check", json!({ "statement": statement })).await;
        assert_eq!(check("SELECT item FROM orders;").await["valid"], true);
        // ksqlDB has no error code for a statement that is not a query, so its message is a part of the API.
        assert_eq!(check("DROP STREAM teas;").await, json!({ "valid": true }));
        let wrong = check("SELECT item\nFROM orders WHERE;").await;
        assert_eq!((&wrong["valid"], &wrong["line"]), (&json!(false), &json!(2)), "{wrong}");

        // A check does not reveal what records contain.
        node.create("payroll", &[]).await;
        node.produce(ProducerRecord::new("payroll", br#"{"salary":1.50}"#)).await.unwrap();
        assert_eq!(check("SELECT nope FROM payroll ORDER BY 1;").await, json!({ "valid": true }));
        for progress in [false, true] {
            let sum = json!({ "statement": "SELECT SUM(salary) FROM payroll;", "progress": progress });
            let rows = post(http, "/api/sql/rows", &sum).await;
            assert!(rows.body.contains("[1.50]") && rows.body.contains("recordsSkipped") == progress, "{rows:?}");
        }

        let select = json!({ "statement": "SELECT * FROM orders EMIT CHANGES LIMIT 1;", "set": { "auto.offset.reset": "earliest" } });
        let rows = post(http, "/api/sql/rows", &select).await;
        assert!(rows.status == 200 && rows.body.contains("[\"tea\"]"), "{rows:?}");

        let queries = seen(http, "/queries").await;
        let id = queries[0]["query"].as_str().unwrap().to_owned();
        assert_eq!((queries[0]["state"].as_str(), id.starts_with("CSAS_TEAS")), (Some("RUNNING"), true), "{queries}");
        assert_eq!(seen(http, "/search?contains=teas&kind=queries").await["results"][0]["names"], json!([id]));
        let described = seen(http, &format!("/queries/{id}")).await;
        assert!(described["topology"].as_str().unwrap().contains("topics: [orders]"), "{described}");
        let uses = seen(http, "/topics/orders/uses").await;
        assert_eq!(each(&uses["queries"], "query"), [id.as_str()], "{uses}");
        done(http, &format!("/queries/{id}/terminate"), json!({})).await;
        assert_eq!(seen(http, "/queries").await, json!([]));
    });
}

#[test]
fn the_console_runs_beside_any_cluster() {
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        let bootstrap = node.server.address().to_string();
        let console = Running::start(&["console", "--listen", "127.0.0.1:0", "--read-only", "-b", &bootstrap]);
        let http = || {
            let told = console.told();
            let (line, _) = told.split_once("listening on http://")?.1.split_once('\n')?;
            line.trim().parse::<SocketAddr>().ok()
        };
        eventually("the console listens", async || http().is_some()).await;
        let http = http().unwrap();
        let about = seen(http, "/console").await;
        assert_eq!(
            (&about["bootstrap_server"], &about["node_id"], &about["read_only"]),
            (&json!(bootstrap), &Value::Null, &json!(true))
        );
        assert_eq!(each(&seen(http, "/topics?limit=9").await["topics"], "name"), ["orders"]);
        assert_eq!(post(http, "/api/topics/orders/delete", &json!({})).await.status, 403);
        assert!(get(http, "/topics/orders").await.body.contains("<html"));
    });
}

/// A worker of Kafka Connect with one connector. It wants a login.
struct Worker;

impl Handler for Worker {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let login = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        if login.and_then(Login::from_header).is_none_or(|login| login.user != "ada" || login.password != "secret") {
            return text(StatusCode::UNAUTHORIZED, "");
        }
        let files = json!({
            "info": { "name": "files", "type": "source", "config": { "connector.class": "FileStreamSource", "topic": "lines" } },
            "status": { "connector": { "state": "RUNNING" }, "tasks": [{ "id": 0, "state": "FAILED" }] },
        });
        match (request.method().as_str(), request.uri().path()) {
            ("GET", "/connectors") => ottla_http::json(StatusCode::OK, &json!({ "files": files })),
            ("PUT", "/connectors/files/pause") => text(StatusCode::ACCEPTED, ""),
            _ => text(StatusCode::NOT_FOUND, ""),
        }
    }
}

/// The worker knows one login, that of the console. So users of the console need permissions of the cluster.
#[test]
fn connectors_are_those_of_the_worker() {
    Runtime::new(2).unwrap().block_on(async {
        let listen = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let worker = HttpServer::start("worker", listen, Arc::new(Worker)).await.unwrap();
        let url = format!("http://ada:secret@{}", worker.address());
        let properties = [
            HTTP,
            ("ottla.console.connect", &url),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
        ];
        let node = Node::start(&properties).await;
        eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
        let http = address(&node).unwrap();
        assert_eq!(seen(http, "/console").await["connect"], format!("http://{}", worker.address()));
        let expected = json!([{
            "connector": "files",
            "class": "FileStreamSource",
            "type": "source",
            "state": "RUNNING",
            "tasks": 1,
            "failed_tasks": 1,
            "diagnostics": 0,
            "topics": null,
        }]);
        assert_eq!(seen(http, "/connectors").await, expected);
        done(http, "/connectors/files/pause", json!({})).await;

        let bootstrap = node.server.address().to_string();
        let table = ottla(["connector", "list", "--connect", &url, "-b", &bootstrap]).stdout;
        let header = table.lines().next().unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(header, "CONNECTOR CLASS FAILED TASKS STATE TASKS TOPICS TYPE DIAGNOSTICS");
        let added = ottla(["acl", "add", "ANONYMOUS", "describe,cluster-action", "cluster", "-b", &bootstrap]);
        assert_eq!(added.code, Some(0), "{}", added.stderr);
        eventually("a user without Alter changes nothing", async || {
            let refused = post(http, "/api/connectors/files/pause", &json!({})).await;
            refused.status == 403 && refused.body.contains("requires Alter permission on the cluster")
        })
        .await;
        assert_eq!(seen(http, "/connectors").await, expected);
        worker.stop().await;
    });
}

#[test]
fn a_reassignment_is_previewed_checked_throttled_and_cancelled() {
    const PATH: &str = "/topics/orders/reassignments";
    with_cluster(["broker,controller"; 3], |cluster| async move {
        cluster.assign("orders", &[&[1], &[1]]).await;
        let console = Running::start(&["console", "--listen", "127.0.0.1:0", "-b", &cluster.brokers[0]]);
        let http = || console.told().split_once("listening on http://")?.1.split_once('\n')?.0.trim().parse().ok();
        eventually("the console listens", async || http().is_some()).await;
        let (http, admin): (SocketAddr, _) = (http().unwrap(), cluster.admin().await);
        let send = async |body: &Value| post(http, &format!("/api{PATH}"), body).await;
        let refuses = async |body: Value, reason: &str| {
            let answer = send(&body).await;
            assert!(answer.status == 400 && answer.json()["error"].to_string().contains(reason), "{answer:?}");
        };
        let mut wanted = json!({ "replication_factor": 2, "brokers": ["1", "2"], "throttle": 1_000_000 });
        eventually("the console sees the topic", async || send(&wanted).await.status == 200).await;
        refuses(json!({ "replication_factor": 4 }), "only 3 brokers").await;
        refuses(json!({ "brokers": ["9"] }), "no broker 9").await;
        let preview = done(http, PATH, wanted.clone()).await;
        assert_eq!(cluster.replicas("orders").await, [[1], [1]], "a preview changes nothing");
        let elsewhere = json!({ "replication_factor": 2, "brokers": ["1", "3"], "plan": preview["plan"] });
        refuses(elsewhere, "preview again").await;

        // A broker that differs is refused even if it matched at the time of the preview.
        let retention = async |change, status| {
            let changes = [("log.retention.ms".to_owned(), change)];
            admin.alter_configs(&ConfigResource::Broker(Some(2)), &changes, false).await.unwrap();
            let probe = json!({ "brokers": ["2"] });
            eventually("the broker applies the change", async || send(&probe).await.status == status).await;
        };
        wanted["plan"] = preview["plan"].clone();
        retention(ConfigChange::Set("1000".to_owned()), 400).await;
        refuses(wanted.clone(), "log.retention.ms differs").await;
        retention(ConfigChange::Delete, 200).await;

        done(http, PATH, wanted.clone()).await;
        let replicas = json!([preview["moves"][0]["to"], preview["moves"][1]["to"]]);
        let is_settled = async || {
            json!(cluster.replicas("orders").await) == replicas
                && seen(http, PATH).await == json!([])
                && seen(http, "/topics/orders").await["configs"] == json!({})
        };
        eventually("the previewed replicas are assigned, without a throttle", async || is_settled().await).await;
        refuses(wanted, "preview again").await;
        let lowered = done(http, PATH, json!({ "replication_factor": 1 })).await;
        assert!(lowered["warnings"].to_string().contains("fewer broker failures"), "{lowered}");

        for _ in 0..6 {
            done(http, "/topics/orders/records", json!({ "partition": 0, "value": "x".repeat(900_000) })).await;
            done(http, "/topics/orders/records", json!({ "partition": 1, "value": "x".repeat(900_000) })).await;
        }
        let mut slow = json!({ "replication_factor": 3, "throttle": 1 });
        slow["plan"] = done(http, PATH, slow.clone()).await["plan"].clone();
        done(http, PATH, slow).await;
        // Another process removes the rate, because it saw no reassignment a moment ago.
        let removal = ottla_balance::throttle::RATES.map(|name| (name.to_owned(), ConfigChange::Delete));
        admin.alter_configs(&ConfigResource::Broker(Some(2)), &removal, false).await.unwrap();
        eventually("the throttle is restored", async || {
            console.told().contains("restoring the replication throttle")
                && ottla_balance::throttle::is_set(&admin, "orders").await.unwrap()
        })
        .await;
        assert_eq!(seen(http, PATH).await[0]["adding"], json!([3]));
        refuses(json!({}), "in progress").await;
        assert_eq!(post(http, &format!("/api{PATH}/remove-throttle"), &json!({})).await.status, 400);
        // This reassignment ends at once, while that of `orders` is still in progress.
        cluster.assign("short", &[&[1, 2]]).await;
        let (path, mut short) = ("/topics/short/reassignments", json!({ "replication_factor": 1, "throttle": 1 }));
        let url = format!("/api{path}");
        eventually("the console sees the topic", async || post(http, &url, &short).await.status == 200).await;
        short["plan"] = done(http, path, short.clone()).await["plan"].clone();
        done(http, path, short).await;
        eventually("the topic is throttled", async || seen(http, "/topics/short").await["configs"] != json!({})).await;
        assert_eq!(done(http, &format!("{PATH}/cancel"), json!({})).await["cancelled"], 2);
        eventually("broker 3 has no replica, and the throttle is removed", async || {
            !cluster.replicas("orders").await.concat().contains(&3)
                && seen(http, "/topics/short").await["configs"] == json!({})
                && seen(http, "/topics/orders").await["configs"] == json!({})
        })
        .await;
    });
}
