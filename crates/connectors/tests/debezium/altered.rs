//! DDL that changes existing rows is followed by a snapshot of the table, and other DDL is not.

use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

use ottla_env::task::Runtime;
use serde_json::{Value, json};

use super::stream::Stream;
use super::warnings::has_warned;
use crate::systems::mysql::{Make, Mysql};
use crate::systems::postgres::Postgres;

/// A session that holds a lock until it is dropped.
struct Lock(Child);

impl Lock {
    fn take(mut client: Command, statements: &str) -> Self {
        let mut child = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        writeln!(child.stdin.as_ref().unwrap(), "{statements}; SELECT 1;").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        Self(child)
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // This closes its input.
        let _ = self.0.wait();
    }
}

const SETTING: &str = "snapshot.altered.tables";

/// Runs each statement while the task is stopped, and compares the row of the snapshot that follows.
async fn expect_snapshots(stream: &mut Stream, run: impl Fn(&str), cases: &[(&str, Value)]) {
    for (statement, row) in cases {
        stream.stop().await;
        run(statement);
        assert_eq!(stream.expect("r1").await[0].value["after"], *row, "{statement}");
        expect_only_changes(stream, &run).await;
    }
}

async fn expect_only_changes(stream: &mut Stream, run: impl Fn(&str)) {
    for _ in 0..2 {
        run("INSERT INTO t (id) VALUES (2); DELETE FROM t WHERE id = 2");
        stream.expect("c2 d2").await;
    }
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn postgresql_reads_altered_rows_again() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(postgres) = Postgres::start().await else { return };
        let run = |sql: &str| postgres.run(sql);
        run("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id int PRIMARY KEY, a int, b int, s varchar(5), e mood, x int);
             INSERT INTO t VALUES (1, 1, 2, 's', 'ok', 0); ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC");
        let mut stream = Stream::of_postgres(&postgres);
        stream.unset(SETTING).await;
        stream.set("column.exclude.list", r"public\.t\.x").await;
        stream.expect("r1").await;
        for harmless in [
            "VACUUM FULL t",
            "ALTER TABLE t ADD n int, ALTER a SET DEFAULT 5, ALTER s TYPE text; ALTER TYPE mood ADD VALUE 'bad' BEFORE 'ok'",
            "ALTER TABLE t ALTER x TYPE bigint; ALTER TABLE t DROP x",
        ] {
            stream.stop().await;
            run(harmless);
            expect_only_changes(&mut stream, run).await;
        }
        let row = |a: Value, b: i32, e: &str| json!({ "id": 1, "a": a, "b": b, "s": "s", "e": e, "n": null });
        let mut filled = row(Value::Null, 10, "fine");
        filled["d"] = json!(7);
        let cases = [
            ("ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b", row(json!(2), 1, "ok")),
            ("ALTER TABLE t ALTER b TYPE int USING b * 10", row(json!(2), 10, "ok")),
            ("ALTER TABLE t DROP a, ADD a int", row(Value::Null, 10, "ok")),
            ("ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'", row(Value::Null, 10, "fine")),
            ("ALTER TABLE t ADD d int DEFAULT 7; ALTER TABLE t ALTER d DROP DEFAULT", filled),
        ];
        expect_snapshots(&mut stream, run, &cases).await;

        // It waits for a lock without holding up the stream.
        stream.stop().await;
        run("CREATE TABLE t2 (id int PRIMARY KEY); ALTER TABLE t ALTER d TYPE bigint");
        let lock = Lock::take(postgres.client(), "BEGIN; LOCK TABLE t");
        for _ in 0..2 {
            run("INSERT INTO t2 VALUES (3); DELETE FROM t2");
            stream.expect("c3 d3").await;
        }
        drop(lock);
        stream.expect("r1").await;
        expect_only_changes(&mut stream, run).await;
        stream.stop().await;
        run("ALTER TABLE t ADD f int DEFAULT 1");
        stream.expect("r1").await;
        expect_only_changes(&mut stream, run).await;
        stream.stop().await;
        run("VACUUM FULL t");
        expect_only_changes(&mut stream, run).await;

        // The snapshot follows the change that was logged before the statement.
        stream.stop().await;
        run("UPDATE t SET b = 3");
        run("ALTER TABLE t ALTER b TYPE int USING b + 1");
        assert_eq!(stream.expect("u1 r1").await[1].value["after"]["b"], 4);
        // Only the log shows these names.
        run("BEGIN; ALTER TABLE t RENAME b TO c; UPDATE t SET c = 5; ALTER TABLE t RENAME c TO b; COMMIT");
        assert_eq!(stream.expect("u1 r1").await[1].value["after"]["b"], 5);
        run("BEGIN; CREATE TABLE t1 (id int PRIMARY KEY); INSERT INTO t1 VALUES (8); ALTER TABLE t1 ADD v int DEFAULT 6; COMMIT");
        assert_eq!(stream.expect("c8 r8").await[1].value["after"]["v"], 6);

        // Only the name under which changes are published gets a snapshot.
        run("CREATE TABLE t3 (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE t4 PARTITION OF t3 DEFAULT;
             INSERT INTO t3 VALUES (9)");
        stream.expect("c9").await;
        for (via_root, table) in [(false, "t4"), (true, "t3")] {
            for statement in [format!("ALTER PUBLICATION dbz_publication SET (publish_via_partition_root = {via_root})"), format!("ALTER TABLE t3 ADD {table} int DEFAULT 1")] {
                stream.stop().await;
                run(&statement);
                if statement.contains("ADD") {
                    assert_eq!(stream.expect("r9").await[0].value["source"]["table"], table);
                }
                expect_only_changes(&mut stream, run).await;
            }
        }

        stream.stop().await;
        run("ALTER TABLE t ALTER id TYPE bigint USING id + 100");
        stream.stops(&["the key of table public.t,", SETTING]).await;
        stream.set(SETTING, "false").await;
        expect_only_changes(&mut stream, run).await;
        stream.unset(SETTING).await;
        expect_only_changes(&mut stream, run).await;
        stream.stop().await;
        run("ALTER TABLE t ALTER id TYPE bigint USING id + 100");
        stream.stops(&["the key of table public.t,", SETTING]).await;

        stream.set("snapshot.mode", "no_data").await;
        run("ALTER TABLE t DROP d");
        expect_only_changes(&mut stream, run).await;
        assert!(has_warned("public.t", "altered column"));
    });
}

fn mysql_reads_altered_rows_again(make: Make) {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mysql) = Mysql::start(make).await else { return };
        let run = |sql: &str| mysql.run(sql);
        // Without GTIDs, the snapshots are blocking.
        if make == Make::Mysql {
            run("SET GLOBAL gtid_mode = IF(@@gtid_mode = 'ON', 'ON_PERMISSIVE', 'OFF'); SET GLOBAL gtid_mode = OFF_PERMISSIVE;
                 SET GLOBAL gtid_mode = OFF");
        }
        run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, s VARCHAR(5)); INSERT INTO t VALUES (1, 1, 2, 's')");
        let mut stream = Stream::of_mysql(&mysql);
        stream.unset(SETTING).await;
        stream.expect("r1").await;
        run("ALTER TABLE t ADD n INT, MODIFY s VARCHAR(9) COMMENT 'text', ALTER a SET DEFAULT 5, ADD INDEX (b); ALTER TABLE t MODIFY s TEXT");
        expect_only_changes(&mut stream, run).await;
        let row = |a: Value, n: Value| json!({ "id": 1, "a": a, "b": 1, "s": "s", "n": n });
        let cases = [
            ("ALTER TABLE t CHANGE a b INT, CHANGE b a INT", row(json!(2), Value::Null)),
            ("ALTER TABLE t DROP a, ADD a INT", row(Value::Null, Value::Null)),
            ("ALTER TABLE t DROP n, ADD n INT DEFAULT 7", row(Value::Null, json!(7))),
            ("ALTER TABLE t MODIFY n TEXT", row(Value::Null, json!("7"))),
        ];
        expect_snapshots(&mut stream, run, &cases).await;
        stream.stop().await;
        run("ALTER TABLE t ADD h INT NOT NULL DEFAULT 0; ALTER TABLE t ADD g INT AS (id + 2) STORED");
        assert_eq!(stream.expect("r1").await[0].value["after"]["g"], 3);
        if make == Make::MariaDb {
            expect_only_changes(&mut stream, run).await;
            stream.stop().await;
            run("CREATE TABLE t2 (id INT PRIMARY KEY); ALTER TABLE t DROP h");
            let lock = Lock::take(mysql.client(), "LOCK TABLES t WRITE");
            run("INSERT INTO t2 VALUES (3)");
            stream.expect("c3").await;
            drop(lock);
            stream.expect("r1").await;
        }
    });
}

with_both!(mysql_reads_altered_rows_again, mariadb_repeats_the_snapshot, mysql_repeats_the_snapshot);

/// Expects the task to stop at a conversion of `t.code`, and to continue as its error says.
async fn expect_stop(stream: &mut Stream, run: impl Fn(&str), converted: Value) {
    stream.stops(&["the key of table", SETTING]).await;
    stream.set(SETTING, "false").await;
    for _ in 0..2 {
        run("UPDATE t SET v = v + 1");
        assert_eq!(stream.next().await.key["payload"], json!({ "code": converted }));
    }
    stream.unset(SETTING).await;
    run("UPDATE t SET v = v + 1");
    assert_eq!(stream.next().await.value["op"], "u");
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn postgresql_stops_at_a_converted_column_of_the_message_key() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(postgres) = Postgres::start().await else { return };
        let run = |sql: &str| postgres.run(sql);
        run("CREATE TABLE t (id int PRIMARY KEY, code int, v int); ALTER TABLE t REPLICA IDENTITY FULL;
             INSERT INTO t VALUES (1, 12, 0)");
        let mut stream = Stream::of_postgres(&postgres);
        stream.unset(SETTING).await;
        stream.set("message.key.columns", "public.t:code").await;
        stream.set("column.exclude.list", r"public\.t\.code").await;
        stream.set("skip.messages.without.change", "true").await;
        stream.expect("r").await;
        stream.stop().await;
        run("UPDATE t SET v = v; ALTER TABLE t ALTER id TYPE int USING id + 1");
        assert_eq!(stream.expect("r").await[0].value["after"]["id"], 2);
        run("UPDATE t SET v = 1");
        stream.expect("u").await;

        // The task reads the former columns in the log before it compares the catalog.
        run("BEGIN; ALTER TABLE t SET (fillfactor = 90); UPDATE t SET v = 2;
             ALTER TABLE t ALTER code TYPE bigint USING code + 1, ALTER v TYPE bigint; COMMIT");
        stream.expect("u").await;
        expect_stop(&mut stream, run, json!(13)).await;
    });
}

fn mysql_stops_at_a_converted_key(make: Make) {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mysql) = Mysql::start(make).await else { return };
        let run = |sql: &str| mysql.run(sql);
        run("CREATE TABLE t (code DECIMAL(4,1) PRIMARY KEY, v INT); INSERT INTO t VALUES (12.4, 0)");
        let mut stream = Stream::of_mysql(&mysql);
        stream.unset(SETTING).await;
        stream.set("decimal.handling.mode", "string").await;
        stream.set("skip.messages.without.change", "true").await;
        stream.set("column.exclude.list", r".*\.hidden").await;
        let key = stream.next().await.key;
        run("ALTER TABLE t MODIFY code DECIMAL(6,1), ADD hidden INT");
        assert_eq!(stream.expect("r").await[0].key, key);
        run("UPDATE t SET hidden = 1; UPDATE t SET v = 1; ALTER TABLE t MODIFY code DECIMAL(6,0)");
        assert_eq!(stream.expect("u").await[0].value["after"]["v"], 1);
        expect_stop(&mut stream, run, json!("12")).await;

        stream.set("message.key.columns", ".*.t:code").await;
        run("ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (hidden); ALTER TABLE t MODIFY code INT NOT NULL");
        expect_stop(&mut stream, run, json!(12)).await;
    });
}

with_both!(mysql_stops_at_a_converted_key, mariadb_stops_at_a_key_conversion, mysql_stops_at_a_key_conversion);
