//! Servers that share their statements, and those that start again.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use ottla_env::net::TcpListener;
use ottla_env::{fs, task};
use serde_json::json;

use crate::server::support::{Node, eventually, with_node, with_runtime};

const STOCK: &str = "CREATE STREAM orders (id INT KEY, item STRING, pieces INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=4);
    CREATE TABLE stock AS SELECT item, SUM(pieces) AS pieces FROM orders GROUP BY item;";
const ITEMS: [&str; 5] = ["cup", "jug", "pan", "pot", "tea"];

#[test]
fn a_server_continues_its_queries() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(STOCK).await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        sql.has("SELECT * FROM stock;", &[json!(["tea", 2])]).await;
        sql.server.stop().await;

        let sql = cluster.sql(&[]).await;
        assert_eq!(sql.rows("SELECT * FROM stock;").await, [json!(["tea", 2])], "the first answer is complete");
        sql.execute("INSERT INTO orders VALUES (2, 'tea', 5);").await;
        sql.has("SELECT * FROM stock;", &[json!(["tea", 7])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn two_servers_share_a_table_and_answer_for_each_other() {
    with_node(async |cluster| {
        let (first, second) = (cluster.sql(&[]).await, cluster.sql(&[]).await);
        first.execute(STOCK).await;
        for (id, item) in ITEMS.iter().enumerate() {
            second.execute(&format!("INSERT INTO orders VALUES ({id}, '{item}', {id});")).await;
        }
        let sorted = async |sql: &crate::server::support::Sql| {
            let mut rows = sql.rows("SELECT item FROM stock;").await;
            rows.sort_by_key(|row| row[0].as_str().unwrap().to_owned());
            rows.iter().map(|row| row[0].as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        eventually("both have tasks", async || {
            let tasks = async |sql: &crate::server::support::Sql| {
                let status = sql.client.get("/clusterStatus").await;
                let servers = status["clusterStatus"].as_object().unwrap().clone();
                let has_tasks = |server: &serde_json::Value| {
                    let queries = server["activeStandbyPerQuery"].as_object().unwrap();
                    queries.values().any(|query| !query["activePartitions"].as_array().unwrap().is_empty())
                };
                servers.values().filter(|server| has_tasks(server)).count()
            };
            tasks(&first).await == 2 && tasks(&second).await == 2
        })
        .await;
        eventually("each answers for all", async || sorted(&first).await == ITEMS && sorted(&second).await == ITEMS)
            .await;
        for (sql, item) in [&first, &second].into_iter().flat_map(|sql| ITEMS.map(|item| (sql, item))) {
            let (status, error) =
                sql.query(&format!("SELECT 1 / (CASE WHEN item = '{item}' THEN 0 ELSE 1 END) FROM stock;")).await;
            assert_eq!((status, &error["error_code"]), (400, &json!(40004)), "{error}");
        }
        let times = BTreeSet::from_iter(first.rows("SELECT NOW() FROM stock;").await.iter().map(ToString::to_string));
        assert_eq!(times.len(), 1, "{times:?}");
        // The one that stays takes over.
        first.server.stop().await;
        eventually("the other one has all", async || sorted(&second).await == ITEMS).await;
        second.server.stop().await;
    });
}

#[test]
fn every_server_warns_about_a_collection_that_is_full_on_one() {
    with_node(async |cluster| {
        let limit = [("ksql.functions.collect_list.limit", "1")];
        let servers = [cluster.sql(&limit).await, cluster.sql(&limit).await];
        let create = "CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=2);
            CREATE TABLE t AS SELECT k, COLLECT_LIST(v) AS l FROM s GROUP BY k;";
        servers[0].execute(create).await;
        eventually("each server runs one task", async || {
            let listed = servers[0].execute("SHOW QUERIES EXTENDED;").await;
            let tasks = listed[0]["queryDescriptions"][0]["tasksMetadata"].as_array().unwrap();
            tasks.len() == 2
                && tasks.iter().all(|task| task["state"] == "RUNNING")
                && tasks[0]["host"] != tasks[1]["host"]
        })
        .await;
        servers[0].execute("INSERT INTO s VALUES (1, 1); INSERT INTO s VALUES (1, 2);").await;
        let id = servers[0].execute("SHOW QUERIES;").await[0]["queries"][0]["id"].as_str().unwrap().to_owned();
        let warns_once = |answer: &serde_json::Value| answer.to_string().matches("COLLECT_LIST omitted").count() == 1;
        for sql in &servers {
            for statement in ["SHOW QUERIES;", &format!("EXPLAIN {id};")] {
                eventually(statement, async || warns_once(&sql.execute(statement).await[0]["warnings"])).await;
            }
            for query in ["SELECT l FROM t WHERE k = 1;", "SELECT l FROM t;", "SELECT l FROM t EMIT CHANGES LIMIT 1;"] {
                eventually(query, async || warns_once(&sql.stream(query).await[0])).await;
            }
        }
        for sql in servers {
            sql.server.stop().await;
        }
    });
}

#[test]
fn the_number_of_standby_replicas_is_obeyed_or_reported() {
    with_node(async |cluster| {
        let standby = [("ksql.streams.num.standby.replicas", "1")];
        let (first, second) = (cluster.sql(&standby).await, cluster.sql(&standby).await);
        first.execute(STOCK).await;
        let shown = async || second.execute("SHOW QUERIES EXTENDED;").await[0].to_string();
        eventually("each partition has a standby task", async || shown().await.matches("STANDBY").count() == 4).await;
        first.execute("SET 'num.standby.replicas' = '99'; CREATE TABLE other AS SELECT * FROM stock;").await;
        eventually("the broker's limit is reported", async || shown().await.contains("replicas is not in effect"))
            .await;
        assert!(first.ksql("SET 'num.standby.replicas' = 'one';").await.is_err());
        first.server.stop().await;
        second.server.stop().await;
    });
}

/// The first server announces an address where nobody answers.
#[test]
fn a_dead_server_affects_only_the_keys_that_it_has() {
    with_node(async |cluster| {
        let dead = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = format!("http://{}", dead.local_addr().unwrap());
        task::spawn("dead server", async move { while dead.accept().await.is_ok() {} });
        let first = cluster.sql(&[("ksql.advertised.listener", &address)]).await;
        let second = cluster.sql(&[]).await;
        first.execute(STOCK).await;
        for (id, item) in ITEMS.iter().enumerate() {
            first.execute(&format!("INSERT INTO orders VALUES ({id}, '{item}', {id});")).await;
        }
        let answered = async |sql: &crate::server::support::Sql| {
            let found = ITEMS.map(async |item| {
                let query = format!("SELECT item FROM stock WHERE item = '{item}';");
                sql.query(&query).await.1.to_string().contains("\"row\"")
            });
            join_all(found).await.into_iter().filter(|is_found| *is_found).count()
        };
        eventually("the second one answers for its own keys, and the first one for all", async || {
            (1..ITEMS.len()).contains(&answered(&second).await) && answered(&first).await == ITEMS.len()
        })
        .await;
        first.server.stop().await;
        second.server.stop().await;
    });
}

#[test]
fn a_file_of_queries_runs_without_a_command_topic() {
    with_node(async |cluster| {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("queries.sql");
        fs::write_atomically(&file, STOCK).unwrap();
        let file = file.to_string_lossy().into_owned();
        let headless = cluster.sql(&[("ksql.queries.file", &file), ("ksql.service.id", "file_")]).await;
        let refused = headless.ksql("SHOW STREAMS;").await.unwrap_err();
        assert_eq!(refused["error_code"], 40300);
        eventually("the file has been run", async || headless.client.get("/healthcheck").await["isHealthy"] == true)
            .await;

        let other = cluster.sql(&[]).await;
        other.execute("CREATE STREAM orders (id INT KEY, item STRING, pieces INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');").await;
        other.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        other
            .execute(
                "CREATE STREAM stock (item STRING KEY, pieces INT) WITH (KAFKA_TOPIC='STOCK', VALUE_FORMAT='JSON');",
            )
            .await;
        other.has("SELECT * FROM stock;", &[json!(["tea", 2])]).await;
        let topics = cluster.admin().await.list_topics().await.unwrap();
        assert!(!topics.iter().any(|topic| &*topic.name == "_confluent-ksql-file__command_topic"));
        headless.server.stop().await;
        other.server.stop().await;
    });
}

/// Records as ksqlDB writes them, with its plan beside the statement. The query goes on in its group and with its
/// topics.
#[test]
fn statements_of_ksqldb_are_taken_over() {
    with_node(async |cluster| {
        const TOPIC: &str = "_confluent-ksql-default__command_topic";
        cluster.create(TOPIC, 1).await;
        let orders = "CREATE STREAM ORDERS (ID INTEGER KEY, ITEM STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);";
        let stock = "CREATE TABLE STOCK AS SELECT ITEM, COUNT(*) N FROM ORDERS GROUP BY ITEM EMIT CHANGES;";
        let command = |statement: &str, plan: serde_json::Value| {
            json!({
                "statement": statement, "streamsProperties": { "auto.offset.reset": "earliest" }, "plan": plan, "version": 15,
                "originalProperties": { "ksql.service.id": "default_", "ksql.streams.state.dir": "/tmp/kafka-streams" },
            })
        };
        let plan = json!({ "@type": "ksqlPlanV1", "statementText": stock, "queryPlan": { "sources": ["ORDERS"], "sink": "STOCK", "queryId": "CTAS_STOCK_17" } });
        let newest =
            "CREATE TABLE NEWEST AS SELECT ITEM, LATEST_BY_OFFSET(ID) ID FROM ORDERS GROUP BY ITEM EMIT CHANGES;";
        let newest_plan = json!({ "@type": "ksqlPlanV1", "statementText": newest, "queryPlan": { "sources": ["ORDERS"], "sink": "NEWEST", "queryId": "CTAS_NEWEST_18" } });
        let changelog =
            "_confluent-ksql-default_query_CTAS_NEWEST_18-Aggregate-Aggregate-Materialize-changelog".to_owned();
        for topic in ["orders", "STOCK", "NEWEST", &changelog] {
            cluster.create(topic, 1).await;
        }
        let state = json!({ "ITEM": "pot", "ID": null, "KSQL_AGG_VARIABLE_0": { "SEQ": 1, "VAL": 7 } });
        cluster.produce(&changelog, &[("pot", state.to_string())]).await;
        let records = [
            (
                "\"stream/`ORDERS`/create\"",
                command(orders, json!({ "@type": "ksqlPlanV1", "statementText": orders })).to_string(),
            ),
            ("\"table/`STOCK`/create\"", command(stock, plan).to_string()),
            ("\"table/`NEWEST`/create\"", command(newest, newest_plan).to_string()),
        ];
        cluster.produce(TOPIC, &records).await;
        let sql = cluster.sql(&[]).await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea');").await;
        sql.has("SELECT * FROM stock;", &[json!(["tea", 1])]).await;
        // Its state is that of ksqlDB.
        sql.has("SELECT * FROM newest WHERE item = 'pot';", &[json!(["pot", 7])]).await;
        sql.execute("INSERT INTO orders VALUES (8, 'pot');").await;
        sql.has("SELECT * FROM newest WHERE item = 'pot';", &[json!(["pot", 8])]).await;
        let groups = cluster.admin().await.list_groups().await.unwrap();
        let group = "_confluent-ksql-default_query_CTAS_STOCK_17";
        assert!(groups.iter().any(|found| found.id == group), "{groups:?}");
        sql.server.stop().await;
    });
}

/// The names of the topics that begin with that of the first query.
async fn internal_topics(cluster: &crate::server::support::Cluster) -> Vec<String> {
    let topics = cluster.admin().await.list_topics().await.unwrap();
    let names = topics.iter().map(|topic| topic.name.to_string());
    names.filter(|name| name.starts_with("_confluent-ksql-default_query_CTAS_STOCK_")).collect()
}

#[test]
fn queries_keep_their_topics_when_the_command_topic_is_lost() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(STOCK).await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        sql.has("SELECT * FROM stock;", &[json!(["tea", 2])]).await;
        let topics = internal_topics(&cluster).await;
        assert!(!topics.is_empty());
        let admin = cluster.admin().await;
        let commands = "_confluent-ksql-default__command_topic".to_owned();
        admin.delete_topics(&[commands]).await.unwrap().into_values().for_each(|outcome| outcome.unwrap());
        // The topic is created anew, and has this statement alone.
        eventually("a statement is taken", async || {
            let other = "CREATE STREAM IF NOT EXISTS other (id INT KEY) WITH (KAFKA_TOPIC='other', VALUE_FORMAT='JSON', PARTITIONS=1);";
            sql.ksql(other).await.is_ok()
        })
        .await;
        eventually("the query has ended", async || {
            let groups = admin.list_groups().await.unwrap();
            groups.iter().any(|group| group.id.contains("CTAS_STOCK") && group.state == "Empty")
        })
        .await;
        assert_eq!(internal_topics(&cluster).await, topics);
        sql.server.stop().await;
    });
}

/// No server runs when the statement gets into the command topic.
#[test]
fn a_server_cleans_up_after_queries_that_ended_without_it() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(STOCK).await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        sql.has("SELECT * FROM stock;", &[json!(["tea", 2])]).await;
        let id = sql.execute("SHOW QUERIES;").await[0]["queries"][0]["id"].as_str().unwrap().to_owned();
        sql.server.stop().await;
        assert!(!internal_topics(&cluster).await.is_empty());
        let terminate = json!({ "statement": format!("TERMINATE {id};") }).to_string();
        let key = format!("\"terminate/{id}/execute\"");
        cluster.produce("_confluent-ksql-default__command_topic", &[(key.as_str(), terminate)]).await;
        let sql = cluster.sql(&[]).await;
        let admin = cluster.admin().await;
        eventually("nothing is left", async || {
            let groups = admin.list_groups().await.unwrap();
            internal_topics(&cluster).await.is_empty() && !groups.iter().any(|group| group.id.ends_with(&id))
        })
        .await;
        sql.server.stop().await;
    });
}

#[test]
fn a_terminated_cluster_leaves_no_topics() {
    with_node(async |cluster| {
        let (first, second) = (cluster.sql(&[]).await, cluster.sql(&[]).await);
        first.execute(STOCK).await;
        first.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        first.has("SELECT * FROM stock;", &[json!(["tea", 2])]).await;
        let refused = second.post("/ksql/terminate", &json!({ "deleteTopicList": ["("] }), "application/json").await;
        assert_eq!(refused.0, 400, "{refused:?}");
        let list = json!({ "deleteTopicList": ["ST.*", "order"] });
        let (status, answer) = second.post("/ksql/terminate", &list, "application/json").await;
        assert_eq!(status, 200, "{answer}");
        let topics = cluster.admin().await.list_topics().await.unwrap();
        let left: Vec<&str> = topics.iter().map(|topic| &*topic.name).filter(|name| !name.starts_with("__")).collect();
        assert_eq!(left, ["orders"]);
        eventually("both servers are empty", async || {
            let streams =
                async |sql: &crate::server::support::Sql| sql.execute("SHOW STREAMS;").await[0]["streams"].clone();
            streams(&first).await == json!([]) && streams(&second).await == json!([])
        })
        .await;
        first.server.stop().await;
        second.server.stop().await;
    });
}

#[test]
fn a_server_whose_query_has_failed_is_listed_and_forwards_pull_queries() {
    with_node(async |cluster| {
        let failed = cluster.sql(&[("ottla.sql.state.memory.max.bytes", "1")]).await;
        failed.execute(STOCK).await;
        for item in ITEMS {
            failed.execute(&format!("INSERT INTO orders VALUES (1, '{item}', 1);")).await;
        }
        let listed = async |sql: &crate::server::support::Sql| sql.execute("SHOW QUERIES;").await.remove(0);
        eventually("the query fails", async || listed(&failed).await["queries"][0]["state"] == "ERROR:1").await;
        let healthy = cluster.sql(&[("ksql.streams.num.stream.threads", "2")]).await;
        for sql in [&healthy, &failed] {
            let (query, both) = (async || listed(sql).await["queries"][0].clone(), json!({ "ERROR": 1, "RUNNING": 1 }));
            eventually("both count", async || query().await["serversByState"] == both).await;
            assert_eq!(query().await["state"], "ERROR:1");
            let warnings = listed(sql).await["warnings"].to_string();
            assert!(warnings.contains(&format!("On {}: CTAS_STOCK", failed.server.address())), "{warnings}");
            assert_eq!(sql.client.get("/clusterStatus").await["clusterStatus"].as_object().unwrap().len(), 2);
            sql.has("SELECT item FROM stock WHERE item = 'tea';", &[json!(["tea"])]).await;
            eventually("each row appears once", async || sql.rows("SELECT * FROM stock;").await.len() == 5).await;
        }
        let forwarded = async |partitions: &str| {
            let properties = json!({ "request.ksql.query.pull.skip.forwarding": true, "request.ksql.query.pull.partition": partitions });
            let body = json!({ "sql": "SELECT * FROM stock;", "properties": properties });
            healthy.post("/query-stream", &body, "application/vnd.ksqlapi.delimited.v1").await.1
        };
        eventually("only the requested partitions are read", async || {
            let both = forwarded("0,1").await + &forwarded("2,3").await;
            both.lines().filter(|line| line.starts_with('[')).count() == 5
        })
        .await;
        assert!(forwarded("3,4").await.contains("4] are unavailable"));
        failed.server.stop().await;
        healthy.server.stop().await;
    });
}

#[test]
fn a_server_that_cannot_start_a_query_forwards_lookups_without_waiting_for_an_unresponsive_one() {
    with_node(async |cluster| {
        let healthy = cluster.sql(&[]).await;
        healthy.execute(STOCK).await;
        healthy.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        let (lookup, row) = ("SELECT * FROM stock WHERE item = 'tea';", [json!(["tea", 2])]);
        healthy.has(&lookup.replace(';', " ORDER BY item;"), &row).await;
        let listed = async || healthy.execute("SHOW QUERIES;").await[0]["queries"][0].clone();
        let application = format!("_confluent-ksql-default_query_{}", listed().await["id"].as_str().unwrap());
        // A file is in the place of the query's state directory.
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [first, second] = directories.each_ref().map(|directory| {
            fs::write_atomically(directory.path().join(&application), "").unwrap();
            ("ksql.streams.state.dir", directory.path().to_str().unwrap())
        });
        let silent = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = format!("http://{}", silent.local_addr().unwrap());
        let failed = cluster.sql(&[first, ("ksql.query.pull.table.scan.enabled", "false")]).await;
        let frozen = cluster.sql(&[second, ("ksql.advertised.listener", &address)]).await;
        let all = json!({ "ERROR": 1, "RUNNING": 1, "UNRESPONSIVE": 1 });
        eventually("all are listed", async || listed().await["serversByState"] == all).await;
        eventually("three lookups end before a statement that waits for the unresponsive server", async || {
            let lookups = async {
                for _ in 0..3 {
                    assert_eq!(failed.rows(lookup).await, row);
                }
            };
            tokio::select! {
                () = Box::pin(lookups) => true,
                _ = Box::pin(failed.execute("SHOW QUERIES;")) => false,
            }
        })
        .await;
        healthy.server.stop().await;
        assert_eq!(frozen.rows(lookup).await, row, "without any store, the topic is read");
        failed.server.stop().await;
        frozen.server.stop().await;
    });
}

#[test]
fn lookups_warn_while_the_server_with_the_key_cannot_reach_the_brokers() {
    with_runtime(async || {
        let mut node = Node::start().await;
        let servers = [node.cluster.sql(&[]).await, node.cluster.sql(&[]).await];
        servers[0].execute(STOCK).await;
        // A thread that is handing over a task or committing would wait for the broker instead of answering.
        eventually("each server runs half of the tasks", async || {
            let listed = servers[0].execute("SHOW QUERIES EXTENDED;").await;
            let tasks = listed[0]["queryDescriptions"][0]["tasksMetadata"].as_array().unwrap();
            let running = tasks.iter().filter(|task| task["state"] == "RUNNING");
            running.clone().count() == 8 && running.filter(|task| task["host"] == tasks[0]["host"]).count() == 4
        })
        .await;
        let query = async || servers[0].execute("SHOW QUERIES;").await[0]["queries"][0].clone();
        eventually("both count", async || query().await["serversByState"] == json!({ "RUNNING": 2 })).await;
        assert_eq!(query().await["state"], "RUNNING:1");
        assert_eq!(query().await["statusCount"], json!({ "RUNNING": 1 }));
        servers[0].execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        let lookup = "SELECT * FROM stock WHERE item = 'tea';";
        for sql in &servers {
            // A scan waits for the commit.
            sql.has("SELECT * FROM stock ORDER BY item;", &[json!(["tea", 2])]).await;
            sql.has(lookup, &[json!(["tea", 2])]).await;
        }
        let answers = async || format!("{} {}", servers[0].query(lookup).await.1, servers[1].query(lookup).await.1);
        let warning = "The result may be out of date: the server cannot reach";
        node.server.kill().unwrap();
        eventually("the local and the forwarded lookup warn", async || {
            let answers = answers().await;
            answers.contains(&format!("\"{warning}")) && answers.contains("\"On 127.0.0.1:")
        })
        .await;
        node.server.start().await.unwrap();
        eventually("the warnings end", async || !answers().await.contains(warning)).await;
        for sql in servers {
            sql.server.stop().await;
        }
    });
}
