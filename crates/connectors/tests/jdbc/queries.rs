//! The source reads each row once with any `query` and `query.suffix`, also after a restart at any record.

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Plugin as _, SourceKey, SourceRecord};
use ottla_connect_api::data::Value;
use ottla_connectors::jdbc::JdbcSource;
use ottla_env::task::Runtime;

use super::sink::Target;
use crate::support::config;
use crate::systems::mysql::{Make, Mysql};
use crate::systems::postgres::Postgres;
use crate::tasks::{poll, source};

const ROWS: i64 = 24;
/// Each has all rows of `events`, and `nr` as its first column.
const QUERIES: [&str; 13] = [
    "SELECT * FROM events",
    "SELECT * FROM events; -- it's all?",
    "SELECT * FROM events -- all events",
    "SELECT * FROM events WHERE nr < 9 OR nr >= 9 /* where */",
    "SELECT * FROM events WHERE nr < 9 UNION ALL SELECT * FROM events WHERE nr >= 9",
    "SELECT * FROM (SELECT * FROM events WHERE nr > 0) t",
    "SELECT nr, id, ts FROM events GROUP BY nr, id, ts ORDER BY nr DESC",
    "SELECT nr, 100 * id AS id, ts FROM events",
    "SELECT nr, CAST(id AS decimal(9)) AS id, ts FROM events",
    "SELECT nr, CAST(id AS decimal(9)) AS id, ts FROM texts",
    "SELECT e.nr, e.id, e.ts, l.nr FROM events e JOIN labels l ON l.nr = e.nr",
    "SELECT e.nr, e.id, e.ts, l.nr FROM events e JOIN labels l ON l.nr = e.nr WHERE l.nr > 0",
    "SELECT e.nr, e.id, e.ts FROM events e JOIN events other ON other.nr = e.nr",
];
const SUFFIXES: [&str; 4] = ["", "LIMIT 2;", "ORDER BY 1 DESC LIMIT 7 -- newest first", ", 1 LIMIT 5 OFFSET 0"];

fn number(record: &SourceRecord) -> i64 {
    match &record.record.value.value {
        Value::Struct(fields) if let Value::Int64(number) = fields[0] => number,
        other => panic!("{other:?}"),
    }
}

/// Reads until the last row has arrived, and then polls a few more times.
async fn read(properties: &[(&str, &str)], offset: Option<SourceKey>) -> Vec<SourceRecord> {
    let (mut task, mut records) = (source(&JdbcSource, properties, offset), Vec::new());
    while !records.iter().any(|record| number(record) == ROWS) {
        records.extend(poll(&mut *task).await.unwrap_or_else(|error| panic!("{properties:?}: {error}")));
        assert!(records.len() <= ROWS as usize, "{properties:?}");
    }
    for _ in 0..2 {
        records.extend(task.poll().await.unwrap());
    }
    records
}

fn limited<'t>(target: &Target<'t>, query: &'t str) -> Vec<(&'t str, &'t str)> {
    let own = [
        ("query", query),
        ("query.suffix", "LIMIT 5"),
        ("mode", "incrementing"),
        ("topic.prefix", "rows"),
        ("incrementing.column.name", "nr"),
        ("poll.interval.ms", "0"),
    ];
    [&target.access[..], &own].concat()
}

async fn keeps_the_values_of_window_functions(target: &Target<'_>) {
    let query = "SELECT nr, coalesce(lag(nr) OVER (ORDER BY nr), 0) AS a, \
                 coalesce(lead(nr) OVER (ORDER BY nr), 0) AS b \
                 FROM events";
    let properties = limited(target, query);
    let records = read(&properties, None).await;
    let expected = (1..=ROWS).map(|nr| Value::Struct([nr, nr - 1, (nr + 1) % (ROWS + 1)].map(Value::Int64).into()));
    assert_eq!(Vec::from_iter(records.into_iter().map(|row| row.record.value.value)), Vec::from_iter(expected));
    assert_eq!(poll(&mut *source(&JdbcSource, &properties, None)).await.unwrap().len(), 5);
    // The suffix is invalid for a subquery.
    let extended = [&properties[..], &[("query.suffix", ", events.id LIMIT 5")]].concat();
    let error = poll(&mut *source(&JdbcSource, &extended, None)).await.unwrap_err();
    assert!(error.message.contains("window functions must run as a subquery"), "{error}");
}

async fn reads_rows_before_zero(target: &Target<'_>, timestamp: &str) {
    (target.run)(&format!(
        "CREATE TABLE early (nr bigint, id int NOT NULL, ts {timestamp} NOT NULL); INSERT INTO early VALUES \
         (1, -5, '1901-01-01 00:00:00'), (2, -5, '1901-01-01 00:00:00'), (3, -2, '1969-12-31 23:59:59'), \
         (4, -1, '1970-01-01 00:00:00'), (5, 0, '1970-01-01 00:00:00'), ({ROWS}, 1, '2020-01-01 00:00:00')"
    ));
    for (mode, after_zero) in [
        ("incrementing", &[1, 2, 3, 4, 5, ROWS][..]),
        ("timestamp", &[ROWS]),
        ("timestamp+incrementing", &[4, 5, ROWS]),
    ] {
        let own = [
            ("mode", mode),
            ("incrementing.column.name", "id"),
            ("timestamp.column.name", "ts"),
            ("query.suffix", ", nr LIMIT 2"),
        ];
        let properties = [&limited(target, "SELECT * FROM early")[..], &own].concat();
        let numbers = |records: &[SourceRecord]| records.iter().map(number).collect::<Vec<_>>();
        let records = read(&properties, None).await;
        assert_eq!(numbers(&records), [1, 2, 3, 4, 5, ROWS], "{mode}");
        // The first two rows have the same position.
        for (stop, next) in [(0, 0), (1, 2), (2, 3)] {
            let resumed = read(&properties, Some(records[stop].source_offset.clone())).await;
            assert_eq!(numbers(&resumed), numbers(&records[next..]), "{mode}");
        }
        let from_zero = [&properties[..], &[("timestamp.initial", "0")]].concat();
        assert_eq!(numbers(&read(&from_zero, None).await), after_zero, "{mode}");
    }
}

async fn reads_each_row_once(target: &Target<'_>, timestamp: &str, locks: &[&str]) {
    // Three rows share an ID, and six a timestamp. The last row has its own.
    let row = |nr: i64| format!("({nr}, {}, '2026-01-01 10:00:0{}')", nr / 3, nr / 6);
    let rows = (1..=ROWS).map(row).collect::<Vec<_>>().join(",");
    (target.run)(&format!(
        "CREATE TABLE events (nr bigint NOT NULL, id bigint NOT NULL, ts {timestamp} NOT NULL); \
         INSERT INTO events VALUES {rows}; CREATE TABLE labels (nr bigint); INSERT INTO labels SELECT nr FROM events; \
         CREATE TABLE texts (nr bigint, id varchar(9), ts {timestamp}); \
         INSERT INTO texts SELECT nr, 5 * id, ts FROM events"
    ));
    let crossed = QUERIES.iter().flat_map(|query| SUFFIXES.map(|suffix| (("query", *query), suffix)));
    let tables = SUFFIXES.iter().chain(locks).map(|suffix| (("tables", "events"), *suffix));
    for (index, (rows, suffix)) in crossed.chain(tables).enumerate() {
        for mode in ["incrementing", "timestamp", "timestamp+incrementing"] {
            let own = [
                rows,
                ("query.suffix", suffix),
                ("mode", mode),
                ("topic.prefix", "rows"),
                ("incrementing.column.name", "id"),
                ("timestamp.column.name", "ts"),
                ("poll.interval.ms", "0"),
            ];
            let properties = [&target.access[..], &own].concat();
            let records = read(&properties, None).await;
            let mut numbers: Vec<i64> = records.iter().map(number).collect();
            numbers.sort_unstable();
            assert_eq!(numbers, Vec::from_iter(1..=ROWS), "{own:?}");
            let stop = index % (records.len() - 1);
            let resumed = read(&properties, Some(records[stop].source_offset.clone())).await;
            let mut numbers: Vec<i64> = records[..=stop].iter().chain(&resumed).map(number).collect();
            assert!(numbers.len() < ROWS as usize + 6, "only rows with the same position repeat: {own:?}");
            numbers.sort_unstable();
            numbers.dedup();
            assert_eq!(numbers, Vec::from_iter(1..=ROWS), "after record {stop}: {own:?}");
        }
    }
    keeps_the_values_of_window_functions(target).await;
    reads_rows_before_zero(target, timestamp).await;
    let errors = JdbcSource.check(&Config(config(&limited(target, "SELECT * FROM events ORDER BY nr LIMIT 5"))));
    assert!(matches!(&errors[..], [error] if error.to_string().contains("query.suffix")), "{errors:?}");
    let bulk =
        [("query", QUERIES[1]), ("query.suffix", "ORDER BY 1 LIMIT 3"), ("mode", "bulk"), ("topic.prefix", "rows")];
    let mut task = source(&JdbcSource, &[&target.access[..], &bulk].concat(), None);
    assert_eq!(poll(&mut *task).await.unwrap().iter().map(number).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn sqlite_returns_each_row_once() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("shop.db");
    let (url, connection) = (format!("jdbc:sqlite:{}", path.display()), rusqlite::Connection::open(path).unwrap());
    let run = |sql: &str| connection.execute_batch(sql).expect(sql);
    Runtime::new(2).unwrap().block_on(reads_each_row_once(&Target::new(&url, &[], &run), "timestamp", &[]));
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn postgresql_returns_each_row_once() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = Postgres::start().await else { return };
        let (url, run) = (server.url(), |sql: &str| server.run(sql));
        let locks = ["FOR UPDATE", "FOR SHARE LIMIT 4", "FETCH FIRST 4 ROWS ONLY FOR UPDATE"];
        let target = Target::new(&url, &server.login(), &run);
        reads_each_row_once(&target, "timestamp", &locks).await;
        let outbox = limited(&target, "WITH m AS (DELETE FROM events RETURNING *) SELECT * FROM m");
        assert_eq!(read(&outbox, None).await.iter().map(number).collect::<Vec<_>>(), Vec::from_iter(1..=ROWS));
    });
}

#[test]
#[ignore = "deep: starts MariaDB"]
fn mariadb_returns_each_row_once() {
    returns_each_row_once(Make::MariaDb);
}

#[test]
#[ignore = "deep: starts MySQL"]
fn mysql_returns_each_row_once() {
    returns_each_row_once(Make::Mysql);
}

fn returns_each_row_once(make: Make) {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = Mysql::start(make).await else { return };
        let (url, run) = (server.url(), |sql: &str| server.run(sql));
        let locks = ["FOR UPDATE", "LIMIT 0, 4 LOCK IN SHARE MODE # locked"];
        reads_each_row_once(&Target::new(&url, &server.login(), &run), "datetime", &locks).await;
    });
}
