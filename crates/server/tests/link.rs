//! `ottla link` between two nodes.
#![allow(clippy::unwrap_used, reason = "test helpers")]

mod access;

use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::{ErrorCode, OffsetAndMetadata, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_link::catalog::note_missing_users;
use ottla_link::client_properties::ClientProperties;
use ottla_link::control::Control;
use ottla_link::definition::Definition;
use ottla_metadata::config::link::STATE_TOPIC;
use ottla_testkit::process::free_port;
use serde_json::{Value, json};

use crate::secured::certificates;
use crate::support::{Node, Ran, eventually, http, ottla, with_node};

const SMALL: [(&str, &str); 2] = [("offsets.topic.num.partitions", "1"), ("transaction.state.log.num.partitions", "1")];
const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

async fn start(properties: &[(&str, &str)]) -> Node {
    Node::start(&[&SMALL, properties].concat()).await
}

fn run(node: &Node, line: &str) -> Ran {
    ottla(format!("{line} -b {}", node.server.address()).split(' '))
}

#[track_caller]
fn succeeds(node: &Node, line: &str) -> String {
    let ran = run(node, line);
    assert_eq!(ran.code, Some(0), "{line}: {}{}", ran.stdout, ran.stderr);
    ran.stdout + &ran.stderr
}

#[track_caller]
fn fails(node: &Node, line: &str, expected: &str) {
    let ran = run(node, line);
    let output = ran.stdout + &ran.stderr;
    assert!(ran.code == Some(1) && output.contains(expected), "{line}: {:?} {output}", ran.code);
}

/// The output of a command as JSON.
#[track_caller]
fn json_of(node: &Node, line: &str) -> Value {
    let ran = run(node, &format!("{line} -o json"));
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{line}: {}", ran.stderr))
}

async fn reaches(node: &Node, topic: &str, end: i64) {
    eventually("the copy", async || node.offset(topic, OffsetSpec::Latest).await == end).await;
}

/// Requests promotions until one has had enough time to report the expected obstacle.
fn is_not_promoted(node: &Node, obstacle: &str) {
    let is_reported = |seconds: u32| {
        let ran = run(node, &format!("link promote move --timeout {seconds}s --quiet-period 0s"));
        assert_eq!(ran.code, Some(1), "{}", ran.stdout);
        ran.stderr.contains(obstacle)
    };
    assert!([1, 2, 4, 8, 16, 32].into_iter().any(is_reported), "{obstacle}");
}

#[test]
fn a_cluster_moves_over_and_back() {
    with_node(&SMALL, |old| async move {
        let new = start(&[("ottla.http.listener", "127.0.0.1:0")]).await;
        let (from_old, from_new) = (old.server.address(), new.server.address());
        old.create("orders", &[("retention.ms", "123456789")]).await;
        old.fill("orders", 10, 100).await;
        for node in [&old, &new] {
            node.create("local", &[]).await;
            node.fill("local", 1, 10).await;
        }
        fails(&old, &format!("link create self --source {from_old}"), "the source is this cluster");
        let created = succeeds(&new, &format!("link create move --source {from_old} --throttle 1MB"));
        assert!(created.contains("topic local: not copied") && created.contains("schemas are not copied"), "{created}");
        fails(&new, &format!("link create move --source {from_old}"), "already exists");
        is_not_promoted(&new, "already has a topic with that name");
        let status = json_of(&new, "link alter move --exclude-topics local --no-throttle --wait");
        assert_eq!((&status["state"], &status["definition"]["throttle"]), (&json!("following"), &Value::Null));
        assert!(new.produce(ProducerRecord::new("orders", b"early")).await.is_err());
        fails(&new, "topic alter orders -p 3", "has the partitions of its source");
        assert!(succeeds(&new, "topic explain orders").contains("mirror topic of link move"));
        assert!(succeeds(&new, "topic describe orders").contains("123456789"));
        let console = http::address(&new).unwrap();
        let metrics = http::ask(console, "GET /metrics", &[], "").await.body;
        assert!(metrics.contains("ottla_link_lag_records{link=\"move\"} 0"), "{metrics}");
        assert_eq!(http::ask(console, "GET /api/links", &[], "").await.json()["links"][0]["lag"], 0);
        fails(&new, "link delete move", "still has mirror topics");
        fails(&old, &format!("link reverse move --source {from_new}"), "has not been promoted");

        let offsets = [(TopicPartition::new("orders", 0), OffsetAndMetadata::new(7))].into();
        old.admin().await.alter_group_offsets("billing", &offsets).await.unwrap();
        let mut consumer = old.consumer("billing", &[("enable.auto.commit", "false")]).await;
        consumer.subscribe(["orders"]).unwrap();
        consumer.recv().await.unwrap();
        is_not_promoted(&new, "group billing has active consumers");
        consumer.close().await.unwrap();
        let trial = [(TopicPartition::new("orders", 0), OffsetAndMetadata::new(9))].into();
        eventually("a trial run in the target prevents the promotion", async || {
            new.admin().await.alter_group_offsets("billing", &trial).await.unwrap();
            succeeds(&new, "link alter move --no-throttle").contains("higher in the target")
        })
        .await;
        is_not_promoted(&new, "higher in the target");
        succeeds(&new, "group delete billing");
        // The promotion includes what the periodic synchronization has not seen yet.
        old.create("late", &[]).await;
        old.admin().await.create_partitions(&[("orders".to_owned(), 2)].into()).await.unwrap();
        old.produce(ProducerRecord::new("orders", b"last").with_partition(1)).await.unwrap();
        let promoted = json_of(&new, "link promote move --quiet-period 0s");
        assert_eq!(promoted["topics"][1]["partitions"][1]["copied"], 1, "{promoted}");
        assert!(promoted["notes"].to_string().contains("schemas are not copied"), "{promoted}");
        assert_eq!(json_of(&new, "link promote move")["topics"], promoted["topics"]);
        assert_eq!(new.admin().await.group_offsets("billing").await.unwrap(), offsets);
        assert_eq!(new.produce(ProducerRecord::new("orders", b"new").with_partition(0)).await.unwrap().offset, 10);
        assert!(succeeds(&new, "link verify move").contains("11 records"));

        old.fill("late", 2, 10).await;
        fails(&new, "link verify move", "offsets 0 to 1 of the source were not copied");
        fails(&old, &format!("link reverse move --source {from_new}"), "late-0 ends at offset 2");
        old.fill("late", 1, 10).await;
        succeeds(&old, "topic delete late");
        new.create("added", &[]).await;
        let reversed = succeeds(&old, &format!("link reverse move --source {from_new} --wait"));
        assert!(reversed.contains("will apply to them: added\n"), "{reversed}");
        assert!(succeeds(&old, "link verify move").contains("12 records"));
        succeeds(&old, "link promote move --quiet-period 0s");
        fails(&old, &format!("link reverse move --source {from_new}"), "already exists");
        succeeds(&new, &format!("link reverse move --source {from_old}"));
        old.produce(ProducerRecord::new("orders", b"back").with_partition(0)).await.unwrap();
        reaches(&new, "orders", 12).await;
        succeeds(&old, "link delete move");
        assert_eq!(json_of(&old, "link list"), json!([]));
        assert_eq!(new.produce(ProducerRecord::new("local", b"mine")).await.unwrap().offset, 1);
    });
}

#[test]
fn one_of_two_links_fails_over_without_its_source() {
    with_node(&SMALL, |mut old| async move {
        let mut new = start(&[]).await;
        let from = old.server.address();
        let producer = old.producer(&[("transactional.id", "open"), ("transaction.timeout.ms", "600000")]).await;
        old.create("a", &[]).await;
        old.create("b", &[]).await;
        old.fill("a", 2, 10).await;
        old.fill("b", 20, 10_000).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        producer.send(ProducerRecord::new("a", b"open")).await.unwrap().wait().await.unwrap();
        succeeds(&new, &format!("link create move --source {from} --topics a --wait"));
        let second = json_of(&new, &format!("link create slow --source {from} --throttle 10"));
        assert!(second["problems"][0].as_str().unwrap().contains("belongs to link:move"), "{second}");
        is_not_promoted(&new, "open transaction in the source, from offset 2");
        reaches(&new, "b", 1).await;

        old.server.kill().unwrap();
        new.server.kill_and_restart().await;
        assert!(succeeds(&new, "link failover move").contains("aborted transactions"));
        let partition = &json_of(&new, "link status move")["topics"][0]["partitions"][0];
        assert_eq!((&partition["copied"], &partition["aborted"][0]["first_offset"]), (&json!(3), &json!(2)));
        assert_eq!(new.produce(ProducerRecord::new("a", b"new")).await.unwrap().offset, 4);
        assert!(new.produce(ProducerRecord::new("b", b"new")).await.is_err());
        let partial = &json_of(&new, "link failover slow --topic b")["topics"][0];
        assert_eq!((&partial["lag"], &partial["partitions"][0]["complete_at_ms"]), (&json!(19), &Value::Null));
        fails(&new, "link promote move", "already failed over");
        old.server.start().await.unwrap();
        fails(&old, &format!("link reverse move --source {}", new.server.address()), "has failed over");
    });
}

#[test]
fn copied_sql_statements_take_effect_at_the_promotion() {
    Runtime::new(2).unwrap().block_on(async {
        let [old_sql, new_sql] =
            [free_port().await, free_port().await].map(|port| format!("127.0.0.1:{}", port.unwrap()));
        let old = start(&[("ottla.sql.listener", &old_sql)]).await;
        let new = start(&[("ottla.sql.listener", &new_sql)]).await;
        let sql = |address: &str, statement: &str| ottla(["sql", &format!("http://{address}"), "-e", statement]);
        for address in [&old_sql, &new_sql] {
            eventually("SQL is ready", async || sql(address, "SHOW STREAMS;").code == Some(0)).await;
        }
        let create = "SET 'processing.guarantee'='exactly_once_v2';
            CREATE STREAM sales (item STRING) WITH (KAFKA_TOPIC='sales', PARTITIONS=1, VALUE_FORMAT='JSON');";
        let created = sql(&old_sql, create);
        assert_eq!(created.code, Some(0), "{}", created.stderr);
        let topics = "--topics sales --topics _confluent-ksql-default__command_topic";
        succeeds(&new, &format!("link create move --source {} {topics} --wait", old.server.address()));
        let refused = sql(&new_sql, create);
        assert!(refused.stderr.contains("read-only mirror topic"), "{}", refused.stderr);
        let has_stream = async || sql(&new_sql, "SHOW STREAMS;").stdout.contains("SALES");
        assert!(!has_stream().await);
        let listed = sql(&new_sql, "SHOW STREAMS;");
        assert!((listed.stdout + &listed.stderr).contains("read-only mirror topic"));
        succeeds(&new, "link promote move --quiet-period 0s");
        eventually("the stream exists", has_stream).await;

        succeeds(&old, &format!("link reverse move --source {}", new.server.address()));
        assert_eq!(sql(&new_sql, &create.replace("STREAM sales", "STREAM later")).code, Some(0));
        eventually("the former source unloads its statements", async || {
            let streams = sql(&old_sql, "SHOW STREAMS;").stdout;
            assert!(!streams.contains("LATER"), "{streams}");
            !streams.contains("SALES")
        })
        .await;
    });
}

/// A node whose anonymous listener is for super users, and whose second listener has TLS and the user `ada`.
/// Returns the path of a client properties file for that user.
async fn secured(more: &[(&str, &str)]) -> (Node, String, tempfile::TempDir) {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port().await.unwrap());
    let [keys, trust] = certificates(&dir.path().join("tls"), "127.0.0.1");
    let advertised = format!("PLAINTEXT://127.0.0.1:{{port}},SASL_SSL://127.0.0.1:{port}");
    let listeners = format!("{advertised},CONTROLLER://127.0.0.1:{{controller_port}}");
    let users = "org.apache.kafka.common.security.plain.PlainLoginModule required user_ada=\"ada-secret\";";
    let properties = [
        ("listeners", &*listeners),
        ("advertised.listeners", &advertised),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config", users),
        ("listener.name.sasl_ssl.ssl.client.auth", "required"),
        (keys.0, &keys.1),
        (trust.0, &trust.1),
        ("super.users", "User:ANONYMOUS"),
        AUTHORIZER,
    ];
    let file = dir.path().join("ada.properties");
    let text = format!(
        "bootstrap.servers=127.0.0.1:{port}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=ada\n\
         sasl.password=ada-secret\n{}={}\n{}={}\n",
        keys.0, keys.1, trust.0, trust.1
    );
    fs::write_atomically(&file, text).unwrap();
    (start(&[&properties, more].concat()).await, file.display().to_string(), dir)
}

fn properties_in(file: &str) -> ClientProperties {
    let mut properties = ClientProperties::default();
    ottla_tools::client_file::apply(file.as_ref(), |name, value| properties.set(name, value)).unwrap();
    properties
}

fn acls(node: &Node, flags: &str) -> String {
    let ran = ottla(format!("kafka-acls --bootstrap-server {} {flags}", node.server.address()).split(' '));
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    ran.stdout
}

#[test]
fn a_link_between_secured_clusters_keeps_its_secrets_and_grants_no_permissions() {
    Runtime::new(2).unwrap().block_on(async {
        let ((old, reader, _old_files), (new, operator, _new_files)) = (secured(&[]).await, secured(&[]).await);
        let allow = |node, flags| acls(node, &format!("--add --allow-principal User:ada {flags}"));
        old.create("orders", &[]).await;
        old.fill("orders", 3, 10).await;
        allow(&old, "--operation Read --operation DescribeConfigs --topic orders");
        allow(&old, "--operation Describe --cluster --group *");
        acls(&old, "--add --allow-principal User:bob --operation Read --topic orders");
        new.create("own", &[]).await;
        acls(&old, "--add --allow-principal User:eve --operation Read --topic own --topic *");
        let as_ada = |line: &str| ottla(format!("link {line} --command-config {operator}").split(' '));
        let create = format!("create move --wait --source-config {reader}");
        assert_eq!(as_ada("list").code, Some(1));
        allow(&new, "--operation AlterConfigs --cluster");
        let refusal = as_ada(&create).stderr;
        assert!(refusal.contains("requires Alter on the cluster"), "{refusal}");
        allow(&new, "--operation Alter --cluster");

        let wrong = format!("{reader}.wrong");
        fs::write_atomically(&wrong, fs::read_to_string(&reader).unwrap().replace("ada-secret", "bad-secret")).unwrap();
        fails(&new, &format!("link create move --source-config {wrong}"), "was not created");
        let created = as_ada(&create);
        assert_eq!(created.code, Some(0), "{}", created.stderr);
        assert!(acls(&new, "--list").contains("User:bob"));
        assert!(acls(&new, "--list --topic orders").contains("User:eve"));
        assert!(!acls(&new, "--list --topic own --resource-pattern-type match").contains("User:eve"));
        acls(&old, "--remove --force --allow-principal User:bob --operation Read --topic orders");
        fails(&new, &format!("link alter move --source-config {wrong}"), "replaced, but the link cannot connect");
        let status = succeeds(&new, &format!("link alter move --source-config {reader} --wait -o json"));
        assert!(!acls(&new, "--list").contains("User:bob"));
        assert!(succeeds(&new, &format!("link verify move --source-config {reader}")).contains("3 records"));

        let admin = new.admin().await;
        for broker in [None, Some(1)] {
            let configs = admin.describe_configs(&ConfigResource::Broker(broker)).await.unwrap();
            let shown = format!("{configs:?} {status} {}", new.server.log());
            assert!(shown.contains("ottla.link.move.client") && !shown.contains("-secret") && !shown.contains("BEGIN"));
        }
        let unrevised = [("ottla.link.move.definition".to_owned(), ConfigChange::Set("{}".to_owned()))];
        assert!(admin.alter_configs(&ConfigResource::Broker(None), &unrevised, false).await.is_err());
        allow(&new, "--operation Write --topic *");
        let client = properties_in(&operator).config().unwrap();
        let mut config = ottla_client::ProducerConfig { client, ..Default::default() };
        config.set("client.id", "__admin_client").unwrap();
        let producer = ottla_client::Producer::connect(config).await.unwrap();
        let sent = producer.send(ProducerRecord::new("__ottla_links", b"v").with_key(b"k")).await.unwrap();
        assert_eq!(sent.wait().await.unwrap_err().code(), Some(ErrorCode::InvalidTopicException));
        assert_eq!(as_ada("promote move --quiet-period 0s").code, Some(0));

        // The reversed link revokes the original of an ACL, but not after its topic has failed over.
        for node in [&old, &new] {
            acls(node, "--add --allow-principal User:bob --allow-principal User:cy --operation Read --topic orders");
        }
        acls(&old, "--add --allow-principal User:dan --operation Read --topic orders");
        let reversed = succeeds(&old, &format!("link reverse move --source {} --topics orders", new.server.address()));
        assert!(reversed.contains("User:dan") && !reversed.contains("User:cy"), "{reversed}");
        for (user, is_kept) in [("User:bob", false), ("User:cy", true)] {
            acls(&new, &format!("--remove --force --allow-principal {user} --operation Read --topic orders"));
            succeeds(&old, "link alter move");
            assert_eq!(acls(&old, "--list").contains(user), is_kept);
            succeeds(&old, "link failover move --topic orders");
        }
    });
}

#[test]
fn a_link_uses_the_files_of_brokers_only_if_they_allow_it() {
    with_node(&SMALL, |strict| async move {
        let (lenient, file, _files) = secured(&[("ottla.links.allow.local.credentials", "true")]).await;
        let client = properties_in(&file);
        let link = Control::new(strict.admin().await, "files").unwrap();
        let refusal = link.create(Definition::default(), &client).await.unwrap_err().to_string();
        assert!(refusal.contains("ottla.links.allow.local.credentials=true"), "{refusal}");
        let link = Control::new(lenient.admin().await, "files").unwrap();
        link.create(Definition::default(), &client).await.unwrap();
        link.delete().await.unwrap();
    });
}

#[test]
fn schemas_keep_their_ids() {
    Runtime::new(2).unwrap().block_on(async {
        let with_registry = async || {
            let address = format!("127.0.0.1:{}", free_port().await.unwrap());
            (start(&[("ottla.schema.registry.listener", &address)]).await, address.parse().unwrap())
        };
        let ((old, old_registry), (new, new_registry)) = (with_registry().await, with_registry().await);
        let register = async |registry, kind: &str| {
            let (line, body) = (format!("POST /subjects/{kind}/versions"), json!({ "schema": format!("\"{kind}\"") }));
            http::ask(registry, &line, &[("Content-Type", "application/json")], &body.to_string()).await.json()
        };
        assert_eq!(register(old_registry, "long").await["id"], 1);
        new.create("_schemas", &[("cleanup.policy", "compact")]).await;
        assert_eq!(http::ask(new_registry, "GET /subjects", &[], "").await.json(), json!([]));
        succeeds(&new, &format!("link create move --source {} --wait", old.server.address()));
        eventually("the schema", async || http::ask(new_registry, "GET /schemas/ids/1", &[], "").await.status == 200)
            .await;
        assert_eq!(register(new_registry, "int").await["id"], Value::Null);
        let link = Control::new(new.admin().await, "move").unwrap();
        link.promote(Duration::from_secs(60), Duration::ZERO, |_| true).await.unwrap();
        assert_eq!(register(new_registry, "int").await["id"], 2);
    });
}

#[test]
fn link_state_is_read_beyond_the_first_fetch() {
    with_node(&SMALL, |old| async move {
        let mut new = start(&[]).await;
        old.create("a", &[]).await;
        old.fill("a", 3, 10).await;
        succeeds(&new, &format!("link create move --source {} --wait", old.server.address()));
        // Brokers ignore records that they cannot parse. The result of the failover follows 3 MB of them.
        let producer = new.producer(&[("client.id", "__admin_client"), ("enable.idempotence", "false")]).await;
        let padding = vec![0; 600_000];
        for key in 0..5 {
            producer
                .send(ProducerRecord::new(STATE_TOPIC, &padding).with_key(&[key]))
                .await
                .unwrap()
                .wait()
                .await
                .unwrap();
        }
        succeeds(&new, "link failover move");
        new.fill("a", 1, 10).await;
        new.server.kill_and_restart().await;
        eventually("the stored result", async || {
            json_of(&new, "link status move")["topics"][0]["partitions"][0]["copied"] == 3
        })
        .await;
    });
}

#[test]
fn missing_users_beyond_the_listed_names_are_counted() {
    with_node(&SMALL, |node| async move {
        let users = (0..1_002).map(|number| format!("u{number:04}")).collect();
        let note = note_missing_users(&node.admin().await, Some(&users), &[]).await.unwrap();
        assert!(note.text.contains(": u0000, ") && note.text.ends_with("u0999 and 2 more"), "{}", note.text);
    });
}
