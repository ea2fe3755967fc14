//! The audit log of nodes and standalone servers, and `ottla audit`.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_http::basic_authorization;
use ottla_testkit::process::{Program, Server};
use serde_json::{Value, json};

use crate::config_effects::http_principals::with_alice;
use crate::secured::start;
use crate::support::http::{address, send_as};
use crate::support::service::Service;
use crate::support::{Ran, binary, eventually, names, ottla, with_node};

/// Runs a command as a user of PLAIN, or without a login if the user is empty.
pub(crate) fn run(server: &Server, user: &str, words: &str) -> Ran {
    let login = format!(
        "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username={user} -X sasl.password={user}-secret"
    );
    ottla(format!("{words} -b {} {}", server.address(), if user.is_empty() { "" } else { &login }).split_whitespace())
}

pub(crate) fn succeeds(server: &Server, user: &str, words: &str) -> String {
    let ran = run(server, user, words);
    assert_eq!(ran.code, Some(0), "{words}: {}", ran.stderr);
    ran.stdout
}

fn search(server: &Server, user: &str, conditions: &str) -> Vec<Value> {
    let report: Value = serde_json::from_str(&succeeds(server, user, &format!("audit -o json {conditions}"))).unwrap();
    report["events"].as_array().unwrap().clone()
}

fn summaries(events: &[Value]) -> Vec<String> {
    let fields = ["server", "principal", "operation", "resource", "outcome"];
    events.iter().map(|event| fields.map(|field| event[field].as_str().unwrap()).join(" ")).collect()
}

fn assert_recorded(events: &[Value], expected: &[&str]) {
    let found = summaries(events);
    expected.iter().for_each(|line| assert!(found.iter().any(|event| event == line), "{line} in {found:#?}"));
    assert!(!json!(events).to_string().contains("-secret"), "{events:#?}");
}

#[test]
fn changes_name_their_author_also_after_a_crash() {
    with_alice(|mut node, _| async move {
        let server = &mut node.server;
        let password = tempfile::NamedTempFile::new().unwrap();
        fs::write_atomically(password.path(), "carol-secret").unwrap();
        assert_ne!(run(server, "alice", "topic delete orders --yes").code, Some(0));
        for words in [
            "topic alter orders --set retention.ms=5000",
            "topic alter orders --partitions 2",
            "quota set producer_byte_rate=1024 --user bob --client-id app",
            &format!("user add carol --password-file {}", password.path().display()),
            "group reset-offsets kitchen --topic orders --to-earliest --execute",
            "group delete kitchen --yes",
            "acl remove alice read orders",
            "topic delete orders --yes",
        ] {
            succeeds(server, "admin", words);
        }
        server.kill_and_restart().await;
        assert_recorded(
            &search(server, "admin", ""),
            &[
                "broker User:admin CreateTopics orders success",
                "broker User:admin CreateAcls orders success",
                "broker User:alice DeleteTopics orders denied",
                "broker User:admin CreatePartitions orders success",
                "broker User:admin AlterClientQuotas client-id=app,user=bob success",
                "broker User:admin AlterUserScramCredentials carol success",
                "broker User:admin OffsetCommit kitchen success",
                "broker User:admin DeleteGroups kitchen success",
                "broker User:admin DeleteAcls orders success",
            ],
        );
        let deletion = search(server, "admin", "orders --operation deletetopic --outcome success --since 1h");
        assert_eq!(summaries(&deletion), ["broker User:admin DeleteTopics orders success"]);
        assert_eq!(deletion[0]["address"], "127.0.0.1");
        assert_eq!(
            search(server, "admin", "orders --operation config")[0]["details"],
            json!({ "retention.ms": "5000" })
        );
        assert_eq!(search(server, "admin", "kitchen --operation commit")[0]["details"]["orders-0"], 0);
        let refused = run(server, "alice", "audit");
        assert!(refused.code == Some(1) && refused.stderr.contains("Alter permission"), "{}", refused.stderr);
    });
}

#[test]
fn logins_and_denials_are_counted_and_logged() {
    with_alice(|node, _| async move {
        let server = &node.server;
        let login = tempfile::NamedTempFile::new().unwrap();
        let properties =
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=admin-secret";
        fs::write_atomically(login.path(), properties).unwrap();
        let level = format!(
            "kafka-configs --bootstrap-server {} --command-config {} --alter --entity-type broker-loggers \
             --entity-name 1 --add-config kafka.authorizer.logger=DEBUG",
            server.address(),
            login.path().display()
        );
        for _ in 0..3 {
            run(server, "alice", "topic delete orders --yes");
        }
        run(server, "mistyped-secret", "topic list");
        let denials = search(server, "admin", "orders --kind denial --user alice --operation delete");
        assert_eq!(denials.iter().map(|event| event["count"].as_u64().unwrap()).sum::<u64>(), 3);
        assert_recorded(
            &search(server, "admin", "--kind login"),
            &["broker User:alice Login CLIENTS success", "broker  Login CLIENTS denied"],
        );
        let denial = "kafka.authorizer.logger: Principal = User:alice is Denied operation = DELETE from host = 127.0.0.1 \
                      on resource = Topic:LITERAL:orders for request = DeleteTopics with resourceRefCount = 1 based on rule DefaultDeny";
        assert_eq!((server.log().matches(denial).count(), server.log().matches("is Allowed").count()), (3, 0));
        assert_eq!(ottla(level.split(' ')).code, Some(0));
        succeeds(server, "alice", "topic list");
        let log = server.log();
        assert!(
            log.lines().any(|line| line.contains("User:alice is Allowed") && line.contains("MatchingAcl")),
            "{log}"
        );

        let topics: Vec<String> = (0..1_100).map(|n| format!("t{n}")).collect();
        let mut config = crate::config_effects::sasl::login(&node, "PLAIN", "alice", "alice-secret");
        config.set("default.api.timeout.ms", "60000").unwrap();
        let alice = ottla_client::Admin::connect(&config).await.unwrap();
        alice.delete_topics(&topics).await.unwrap();
        assert_eq!(
            summaries(&search(server, "admin", "(others) --kind denial")),
            ["broker User:alice Describe (others) denied"]
        );
    });
}

#[test]
fn embedded_servers_record_their_users() {
    with_alice(|node, [registry, proxy, sql]| async move {
        let (admin, alice) = (basic_authorization("admin:admin-secret"), basic_authorization("alice:alice-secret"));
        let cluster =
            send_as(&admin, proxy, "GET /v3/clusters", &Value::Null).await.json()["data"][0]["cluster_id"].clone();
        let topics = format!("POST /v3/clusters/{}/topics", cluster.as_str().unwrap());
        let (console, schema) = (address(&node).unwrap(), json!({ "schema": "\"int\"" }));
        let statements = "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='payments', FORMAT='JSON'); \
                          INSERT INTO s VALUES (1); DROP STREAM s DELETE TOPIC;";
        let derived = "CREATE STREAM a (n INT) WITH (KAFKA_TOPIC='a', PARTITIONS=1, FORMAT='JSON'); \
                       CREATE STREAM b AS SELECT * FROM a;";
        for (login, server, request, body, status) in [
            (&admin, registry, "POST /subjects/a-value/versions", &schema, 200),
            (&admin, registry, "POST /subjects/a-value/versions", &schema, 200),
            (&alice, registry, "DELETE /subjects/a-value", &Value::Null, 403),
            (&admin, proxy, &topics, &json!({ "topic_name": "new" }), 201),
            (&admin, sql, "POST /ksql", &json!({ "ksql": statements }), 200),
            (&admin, sql, "POST /ksql", &json!({ "ksql": derived }), 200),
            (&alice, sql, "POST /query", &json!({ "ksql": "SELECT COUNT(*) FROM orders;" }), 200),
            (&alice, console, "POST /api/topics/orders/records/file", &json!({ "csv": { "base64": "YQoxCg==" } }), 200),
            (&admin, console, "POST /api/topics/new/records/file", &json!({ "lines": ["?"] }), 200),
            (&admin, console, "POST /api/topics/new/delete", &json!({}), 200),
            (&alice, console, "GET /api/audit", &Value::Null, 403),
        ] {
            let answer = send_as(login, server, request, body).await;
            assert_eq!(answer.status, status, "{request}: {answer:?}");
        }
        let report = send_as(&admin, console, "GET /api/audit?kind=all&limit=1000", &Value::Null).await.json();
        assert_recorded(
            report["events"].as_array().unwrap(),
            &[
                "schema registry User:alice Login schema registry success",
                "schema registry User:alice DeleteSubject a-value denied",
                "REST proxy User:admin CreateTopics new success",
                "SQL server User:admin CreateStream S success",
                "SQL server User:admin DeleteTopics payments success",
                "SQL server User:admin Write payments success",
                "SQL server User:admin CreateTopics a success",
                "SQL server User:admin Read a success",
                "SQL server User:admin Write B success",
                "SQL server User:alice Read orders success",
                "console User:alice load_records orders denied",
                "console User:admin load_records new failed",
                "broker User:admin Write payments success",
                "console User:admin delete_topic new success",
                "broker User:admin DeleteTopics new success",
            ],
        );
        let registered = search(&node.server, "admin", "--operation RegisterSchema");
        assert_eq!((registered.len(), &registered[0]["details"]), (1, &json!({ "id": 1, "version": 1 })));
    });
}

#[test]
fn a_link_is_found_by_its_name() {
    with_node(&[], |node| async move {
        let source = Server::listening(Program::Ottla(binary()), &[]).await;
        succeeds(&node.server, "", &format!("link create east --source {}", source.address()));
        succeeds(&node.server, "", "link delete east");
        let events = search(&node.server, "", "east");
        assert_recorded(
            &events,
            &["broker User:ANONYMOUS CreateLink east success", "broker User:ANONYMOUS DeleteLink east success"],
        );
        assert!(events.iter().all(|event| event["details"]["source"] == source.address().to_string()), "{events:#?}");
    });
}

#[test]
fn a_standalone_server_sends_its_events_once_it_is_allowed_to() {
    with_alice(|node, _| async move {
        let (server, dir) = (&node.server, tempfile::tempdir().unwrap());
        let (worker, address) = Service::start(&format!(
            "connect standalone -b {} --set listeners=http://127.0.0.1:0 --set offset.storage.file.filename={}/offsets \
             --set security.protocol=SASL_PLAINTEXT --set sasl.mechanism=PLAIN --set sasl.username=alice \
             --set sasl.password=alice-secret",
            server.address(),
            dir.path().display()
        ))
        .await;
        let config = json!({ "connector.class": "FileStreamSink", "topics": "orders", "note": "db-secret" });
        let connector = json!({ "name": "copy", "config": config, "initial_state": "STOPPED" });
        let created = send_as("", address, "POST /connectors", &connector).await;
        assert_eq!(created.status, 201, "{created:?}");
        assert!(worker.log().contains("CreateConnector"));
        let warning = "User:alice sent events without the Write permission on the topic __ottla_audit";
        eventually("the search warns", async || run(server, "admin", "audit").stderr.contains(warning)).await;
        succeeds(server, "admin", "acl add alice write __ottla_audit");
        eventually("the event arrives", async || !search(server, "admin", "copy").is_empty()).await;
        let events = search(server, "admin", "copy");
        assert_recorded(&events, &["Connect worker User:ANONYMOUS CreateConnector copy success"]);
        assert_eq!(events[0]["reported_by"], "User:alice");
    });
}

#[test]
fn a_search_covers_all_nodes_and_names_those_that_are_down() {
    Runtime::new(2).unwrap().block_on(async {
        let mut nodes = Vec::new();
        for (id, role) in [(1, "controller"), (2, "broker"), (3, "broker")] {
            nodes.push(Server::member(Program::Ottla(binary()), id, role, &[]).await);
        }
        start(&mut nodes).await;
        succeeds(&nodes[1], "", "topic create orders");
        let events = search(&nodes[2], "", "orders");
        assert_eq!(summaries(&events), ["broker User:ANONYMOUS CreateTopics orders success"]);
        let (recorder, other) = if events[0]["node"] == 2 { (1, 2) } else { (2, 1) };
        nodes[recorder].kill().unwrap();
        let ran = run(&nodes[other], "", "audit orders");
        assert!(ran.stdout.contains("controller 1") && ran.stdout.contains("Topic:orders"), "{}", ran.stdout);
        assert!(
            ran.code == Some(1) && ran.stderr.contains(&format!("incomplete: node {}", recorder + 1)),
            "{}",
            ran.stderr
        );
    });
}

#[test]
fn a_node_without_an_audit_log_is_reported() {
    with_node(&[("ottla.audit.log.enable", "false")], |node| async move {
        node.create("orders", &[]).await;
        let ran = run(&node.server, "", "audit");
        assert!(ran.code == Some(1) && ran.stderr.contains("ottla.audit.log.enable"), "{}", ran.stderr);
        assert!(names(&node.server.data(), ".jsonl").iter().all(|name| !name.starts_with("audit-")));
    });
}

#[test]
fn the_log_stays_within_its_size_limit() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let properties = [("ottla.audit.log.dir", dir.to_str().unwrap()), ("ottla.audit.log.max.bytes", "1048576")];
    with_node(&properties, |node| async move {
        node.fill("automatic", 1, 1).await;
        let missing: Vec<String> = (0..3_000).map(|n| format!("{n:0200}")).collect();
        node.admin().await.delete_topics(&missing).await.unwrap();
        let search = || run(&node.server, "", "audit automatic");
        eventually("old files are deleted", async || search().stderr.contains("rejected changes have been deleted"))
            .await;
        assert!(search().stdout.contains("CreateTopics"));
        let bytes: u64 = names(dir, ".jsonl").iter().filter_map(|name| fs::file_len(dir.join(name)).ok()).sum();
        assert!((1..1 << 20).contains(&bytes), "{bytes}");
    });
}
