//! Incremental snapshots with `read.only=true`, as a user without write access.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::connector::{Plugin, SourceKey, SourceTask};
use ottla_connect_api::data::Value;
use ottla_connectors::debezium::mysql::{MARIADB, MYSQL};
use ottla_connectors::debezium::postgres::PostgresSource;
use ottla_env::task::{self, Runtime};
use ottla_env::{fs, time};
use serde_json::json;

use crate::systems::mysql::{Make, Mysql};
use crate::systems::postgres::Postgres;
use crate::systems::with_access;
use crate::tasks::{poll, source};

const ROWS: i32 = 1_000;
/// Each round increments the version of every fifth row.
const ROUNDS: i32 = 40;

type Run = Arc<dyn Fn(&str) + Send + Sync>;

/// A task, and the table that a consumer would build of its records. Rows begin with an id and a version.
struct Capture {
    start: Box<dyn Fn(Option<SourceKey>) -> Box<dyn SourceTask>>,
    task: Box<dyn SourceTask>,
    directory: tempfile::TempDir,
    offset: Option<SourceKey>,
    versions: BTreeMap<i32, i32>,
    /// The number of snapshot records.
    reads: usize,
}

impl Capture {
    /// Starts a task, and waits for its initial snapshot, which has only the table `ready`.
    async fn start(plugin: &'static dyn Plugin, access: [(&'static str, String); 7]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("signals").display().to_string();
        let start = move |offset| {
            let own = [
                ("database.user", "reader"),
                ("database.password", "secret"),
                ("topic.prefix", "server"),
                ("read.only", "true"),
                ("snapshot.include.collection.list", ".*ready"),
                ("include.schema.changes", "false"),
                ("tombstones.on.delete", "false"),
                ("column.exclude.list", ".*hidden"),
                ("message.key.columns", ".*Table:part"),
                ("signal.enabled.channels", "file"),
                ("signal.file", file.as_str()),
                ("signal.poll.interval.ms", "20"),
                ("incremental.snapshot.chunk.size", "25"),
            ];
            source(plugin, &[&with_access(&[], &access)[..], &own].concat(), offset)
        };
        let mut task = start(None);
        poll(&mut *task).await.unwrap();
        Self { start: Box::new(start), task, directory, offset: None, versions: BTreeMap::new(), reads: 0 }
    }

    fn snapshot(&self, table: &str, filter: &str) {
        let conditions = json!([{ "data-collection": table, "filter": filter }]);
        let data = json!({ "data-collections": [table], "additional-conditions": conditions });
        let signal = json!({ "type": "execute-snapshot", "data": data });
        fs::write_atomically(self.directory.path().join("signals"), signal.to_string()).unwrap();
    }

    /// Restarts the task at its last offset, and without the signal.
    async fn restart(&mut self) {
        self.task.stop().await;
        fs::write_atomically(self.directory.path().join("signals"), "").unwrap();
        self.task = (self.start)(self.offset.clone());
    }

    /// Applies records until a condition holds. No record may take a row back to an older version.
    async fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        let row = |row: &Value| {
            let Value::Struct(fields) = row else { return None };
            let [Value::Int32(id), version, ..] = &fields[..] else { return None };
            Some((*id, if let Value::Int32(version) = version { *version } else { 0 }))
        };
        while !holds(self) {
            for record in poll(&mut *self.task).await.unwrap() {
                let Value::Struct(event) = record.record.value.value else { panic!("an event is a struct") };
                self.reads += usize::from(event[4] == Value::String("r".to_owned()));
                match row(&event[1]) {
                    Some((id, version)) => assert!(self.versions.insert(id, version) <= Some(version), "row {id}"),
                    None => _ = self.versions.remove(&row(&event[0]).unwrap().0),
                }
                self.offset = Some(record.source_offset);
            }
        }
    }
}

fn create_tables(run: &Run, quoted: &str) {
    let rows: Vec<String> = (0..ROWS).map(|id| format!("({id}, 0)")).collect();
    run(&format!(
        "CREATE TABLE ready (id INT PRIMARY KEY, hidden INT); INSERT INTO ready VALUES (1, 1);
         CREATE TABLE items (id INT PRIMARY KEY, version INT); INSERT INTO items VALUES {};
         CREATE TABLE {quoted} (id INT, version INT, hidden INT NOT NULL, part INT);
         INSERT INTO {quoted} SELECT id, 0, 0, id % 7 FROM items",
        rows.join(", ")
    ));
}

async fn snapshots(mut capture: Capture, schema: &str, run: Run) {
    // An idle server, a quoted name, no primary key, and a message key that is not unique.
    capture.snapshot(&format!(r#"{schema}."My.Table""#), "id >= 100");
    capture.until(|capture| capture.reads > 0).await;
    capture.restart().await;
    capture.until(|capture| capture.versions.len() >= 900).await;
    assert_eq!(std::mem::take(&mut capture.versions), (100..ROWS).map(|id| (id, 0)).collect::<BTreeMap<_, _>>());
    assert!(std::mem::take(&mut capture.reads) < 900 + 900 / 7, "a restart repeats at most a part of a chunk");

    capture.restart().await;
    capture.snapshot(&format!("{schema}.items"), "id >= 0");
    capture.until(|capture| capture.reads > 0).await;
    let write = move || {
        for round in 0..ROUNDS {
            run(&format!(
                "UPDATE items SET version = version + 1 WHERE id % 5 = 0; DELETE FROM items WHERE id % 200 = {}",
                round * 5 + 1
            ));
        }
    };
    let kept = (0..ROWS).filter(|id| id % 5 != 1);
    let expected: BTreeMap<i32, i32> = kept.map(|id| (id, if id % 5 == 0 { ROUNDS } else { 0 })).collect();
    let read = async {
        capture.until(|capture| capture.reads > 300).await;
        capture.restart().await;
        capture.until(|capture| capture.versions == expected).await;
    };
    tokio::join!(task::blocking("writer", write), read);
}

/// Starts PostgreSQL and a task whose user cannot read the excluded columns.
async fn postgres() -> Option<(Capture, Run)> {
    Some(capture_of(Arc::new(Postgres::start().await?)).await)
}

async fn capture_of(postgres: Arc<Postgres>) -> (Capture, Run) {
    let access = postgres.debezium();
    let run: Run = Arc::new(move |sql| postgres.run(sql));
    create_tables(&run, r#""My.Table""#);
    run(
        r#"CREATE ROLE reader LOGIN REPLICATION PASSWORD 'secret'; ALTER ROLE reader SET default_transaction_read_only = on;
           GRANT SELECT ON items TO reader; GRANT SELECT (id) ON ready TO reader;
           GRANT SELECT (id, version, part) ON "My.Table" TO reader; CREATE PUBLICATION dbz_publication FOR ALL TABLES"#,
    );
    (Capture::start(&PostgresSource, access).await, run)
}

async fn mysql(make: Make) -> Option<(Capture, Run)> {
    let mysql = Mysql::start(make).await?;
    let access = mysql.debezium();
    let run: Run = Arc::new(move |sql| mysql.run(sql));
    if make == Make::Mysql {
        // The mode changes one step at a time, and is ON by default in new versions.
        run("SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = IF(@@gtid_mode = 'ON', 'ON', 'OFF_PERMISSIVE');
             SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = ON");
    }
    create_tables(&run, "`My.Table`");
    run(
        "CREATE USER reader IDENTIFIED BY 'secret'; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader",
    );
    Some((Capture::start(if make == Make::Mysql { &MYSQL } else { &MARIADB }, access).await, run))
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn snapshots_of_postgresql_need_no_write_access() {
    Runtime::new(2).unwrap().block_on(async {
        let Some((capture, run)) = postgres().await else { return };
        snapshots(capture, "public", Arc::clone(&run)).await;
    });
}

with_both!(snapshots_of, snapshots_of_mariadb_need_no_write_access, snapshots_of_mysql_need_no_write_access);

fn snapshots_of(make: Make) {
    Runtime::new(2).unwrap().block_on(async {
        let Some((capture, run)) = mysql(make).await else { return };
        run("FLUSH BINARY LOGS");
        snapshots(capture, "shop", Arc::clone(&run)).await;
    });
}

/// An update waits for a replica until `release` runs. The stream has it meanwhile, and queries do not.
async fn invisible_commit(mut capture: Capture, table: &str, run: &Run, release: &str) {
    let writer = Arc::clone(run);
    let update = task::blocking("writer", move || writer("UPDATE items SET version = 1 WHERE id = 0"));
    let read = async {
        capture.until(|capture| capture.versions.contains_key(&0)).await;
        let mut is_early = false;
        for restarts in [false, true] {
            if restarts {
                capture.restart().await;
            }
            capture.snapshot(table, "id < 10");
            is_early |= time::timeout(Duration::from_secs(3), poll(&mut *capture.task)).await.is_ok();
        }
        run(release);
        assert!(!is_early, "no chunk is read before the update is visible");
        capture.until(|capture| capture.reads == 10).await;
    };
    tokio::join!(update, read);
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn a_chunk_waits_for_a_synchronous_commit_of_postgresql() {
    Runtime::new(2).unwrap().block_on(async {
        let Some((capture, run)) = postgres().await else { return };
        run("ALTER SYSTEM SET synchronous_standby_names = 'absent'");
        run("SELECT pg_reload_conf()");
        // The checkpointer applies the setting.
        run("CHECKPOINT");
        let release = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
        invisible_commit(capture, "public.items", &run, release).await;
    });
}

#[test]
#[ignore = "deep: starts MariaDB"]
fn a_chunk_waits_for_a_semi_synchronous_commit_of_mariadb() {
    Runtime::new(2).unwrap().block_on(async {
        let Some((capture, run)) = mysql(Make::MariaDb).await else { return };
        run("SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, GLOBAL rpl_semi_sync_master_timeout = 100000,
             GLOBAL rpl_semi_sync_master_enabled = ON");
        invisible_commit(capture, "shop.items", &run, "SET GLOBAL rpl_semi_sync_master_enabled = OFF").await;
    });
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn a_chunk_does_not_wait_for_another_database() {
    let wait_for = |rows: &str| {
        format!(
            "SET statement_timeout = '60s';
             DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM {rows}) LOOP PERFORM pg_sleep(0.02); END LOOP; END $$"
        )
    };
    Runtime::new(2).unwrap().block_on(async {
        let Some(postgres) = Postgres::start().await.map(Arc::new) else { return };
        let (mut capture, run) = capture_of(Arc::clone(&postgres)).await;
        run("UPDATE items SET version = 1 WHERE id = 0");
        capture.until(|capture| capture.versions.contains_key(&0)).await;
        let hold = format!("SELECT txid_current(); {}", wait_for("pg_roles WHERE rolname = 'released'"));
        let other = task::blocking("writer", move || postgres.run_in("template1", &hold));
        let read = async {
            run(&wait_for("pg_locks WHERE locktype = 'transactionid'"));
            capture.restart().await;
            capture.snapshot("public.items", "id < 10");
            capture.until(|capture| capture.reads == 10).await;
            run("CREATE ROLE released");
        };
        tokio::join!(other, read);
    });
}
