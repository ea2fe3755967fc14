//! The sink stores a value exactly, or rejects its record and names the table, the column and the remedy.

use ottla_connect_api::connector::{Plugin, SinkRecord};
use ottla_connect_api::converters::JsonConverter;
use ottla_connect_api::data::{Data, Decimal, Value};
use ottla_connect_api::sink::Sink;
use ottla_connectors::jdbc::JdbcSink;
use ottla_env::task::Runtime;
use serde_json::{Value as Json, json};

use crate::systems::mysql::{Make, Mysql};
use crate::systems::postgres::Postgres;
use crate::testing::{self, batch, config, open, places};

/// 2026-03-04 15:30 UTC.
pub(crate) const AT: i64 = 1_772_638_200_000;
const MIDNIGHT: i64 = AT - AT % 86_400_000;
pub(crate) const LOSSY: (&str, &str) = ("allow.lossy.conversions", "true");
pub(crate) const LOSSY_KEYS: (&str, &str) = ("allow.lossy.keys", "true");
const BERLIN: (&str, &str) = ("db.timezone", "Europe/Berlin");
/// 2026-10-25 00:30 UTC. Berlin has the same local time an hour later.
const REPEATED: i64 = 1_792_888_200_000;
const CREATE: (&str, &str) = ("auto.create", "true");

/// A struct of fields, each with a name, a type and a value.
pub(crate) fn data(fields: &[(&str, &str, Json)]) -> Data {
    let (mut schemas, mut payload, mut decimals) = (Vec::new(), json!({}), Vec::new());
    for (index, (name, kind, value)) in fields.iter().enumerate() {
        let logical = format!("org.apache.kafka.connect.data.{kind}");
        payload[name] = value.clone();
        let mut schema = match *kind {
            "Decimal" => {
                let number = Decimal::parse(payload[name].take().as_str().unwrap()).unwrap();
                decimals.push((index, Value::Bytes(number.to_bytes().into())));
                json!({ "type": "bytes", "name": logical, "parameters": { "scale": number.scale().to_string() } })
            }
            "Date" | "Time" => json!({ "type": "int32", "name": logical }),
            "Timestamp" => json!({ "type": "int64", "name": logical }),
            "MicroTime" | "MicroTimestamp" | "NanoTimestamp" | "MicroDuration" => {
                json!({ "type": "int64", "name": format!("io.debezium.time.{kind}") })
            }
            "IsoDate" | "ZonedTimestamp" => json!({ "type": "string", "name": format!("io.debezium.time.{kind}") }),
            "VariableScaleDecimal" => json!({
                "type": "struct", "name": "io.debezium.data.VariableScaleDecimal",
                "fields": [{ "field": "scale", "type": "int32" }, { "field": "value", "type": "bytes" }],
            }),
            "Bits" => json!({ "type": "bytes", "name": "io.debezium.data.Bits" }),
            "VARBIT" | "BIT" => {
                let parameters = json!({ "length": "5", "__debezium.source.column.type": kind });
                json!({ "type": "bytes", "name": "io.debezium.data.Bits", "parameters": parameters })
            }
            "default" => json!({ "type": "string", "default": "new" }),
            "array" => json!({ "type": "array", "items": { "type": "double" } }),
            _ => json!({ "type": kind }),
        };
        (schema["field"], schema["optional"]) = (json!(name), json!(true));
        schemas.push(schema);
    }
    let converter = JsonConverter::new(&config(&[("replace.null.with.default", "false")])).unwrap();
    let mut data = converter.read(super::order(&json!(schemas), &payload).as_bytes()).unwrap();
    if let Value::Struct(values) = &mut data.value {
        decimals.into_iter().for_each(|(index, value)| values[index] = value);
    }
    data
}

pub(super) fn record(table: &str, key: Data, value: Data) -> SinkRecord {
    SinkRecord { record: testing::record(table, key, value), partition: 0, offset: 0 }
}

/// A record with the key `id` and the field `v`.
pub(crate) fn row(table: &str, id: i64, kind: &str, value: Json) -> SinkRecord {
    let fields = [("id", "int64", json!(id)), ("v", kind, value)];
    record(table, data(&fields[..1]), data(&fields))
}

pub(crate) fn start(plugin: &dyn Plugin, properties: &[(&str, &str)]) -> Box<dyn Sink> {
    open(plugin, config(properties))
}

/// Fails with the cause if a record is rejected.
pub(crate) async fn put(task: &mut Box<dyn Sink>, records: Vec<SinkRecord>) -> Result<(), String> {
    let mut progress = task.put(batch(records)).await.map_err(|error| error.to_string())?;
    progress.rejected.pop().map_or(Ok(()), |errant| Err(errant.cause.message))
}

#[track_caller]
pub(super) fn names(outcome: Result<(), String>, parts: &[&str]) {
    assert!(
        outcome.as_ref().is_err_and(|error| parts.iter().all(|part| error.contains(part))),
        "{parts:?}: {outcome:?}"
    );
}

/// What happens to a value. Stored values are SQL literals.
enum Outcome {
    Exact(&'static str),
    /// Rejected, or stored like this if loss is allowed.
    Rounded(&'static str),
    /// With a part of the error.
    Rejected(&'static str),
}
use Outcome::{Exact, Rejected, Rounded};

pub(super) struct Target<'t> {
    pub(super) access: Vec<(&'t str, &'t str)>,
    pub(super) run: &'t dyn Fn(&str),
}

impl<'t> Target<'t> {
    pub(super) fn new(url: &'t str, login: &[(&'t str, &'t str)], run: &'t dyn Fn(&str)) -> Self {
        run("CREATE TABLE assertions (holds text CHECK (holds = 'yes'))");
        Self { access: [&[("connection.url", url)], login].concat(), run }
    }

    pub(super) fn sink(&self, own: &[(&str, &str)]) -> Box<dyn Sink> {
        let upsert = [("insert.mode", "upsert"), ("pk.mode", "record_key"), ("max.retries", "0")];
        start(&JdbcSink, &[&self.access[..], &upsert, own].concat())
    }

    /// Asserts the number of rows for a FROM clause.
    pub(super) fn has(&self, count: usize, rows: &str) {
        let failure = rows.replace('\'', "");
        (self.run)(&format!(
            "INSERT INTO assertions SELECT CASE count(*) WHEN {count} THEN 'yes' ELSE '{failure}' END FROM {rows}"
        ));
    }

    /// Writes each value, given with the types of its column and its field, into a new table.
    async fn stores(&self, cases: Vec<(&str, &str, Json, Outcome)>) {
        let (mut exact, mut lossy) = (self.sink(&[]), self.sink(&[LOSSY]));
        for (index, (column, kind, value, outcome)) in cases.into_iter().enumerate() {
            let table = format!("t{index}");
            (self.run)(&format!("CREATE TABLE {table} (id int PRIMARY KEY, v {column})"));
            let records = || vec![row(&table, 1, kind, value.clone())];
            let (written, named) = (put(&mut exact, records()).await, format!("table {table}, column v"));
            match outcome {
                Exact(_) => assert_eq!(written, Ok(()), "{column}"),
                Rejected(part) => names(written, &[&named, part]),
                Rounded(_) => {
                    names(written, &[&named, LOSSY.0]);
                    names(put(&mut self.sink(&[("errors.tolerance", "all")]), records()).await, &[&named]);
                    self.has(0, &table);
                    assert_eq!(put(&mut lossy, records()).await, Ok(()), "{column}");
                }
            }
            match outcome {
                Exact(stored) | Rounded(stored) => self.has(1, &format!("{table} WHERE v = {stored}")),
                Rejected(_) => self.has(0, &table),
            }
        }
    }

    async fn keeps_null_and_rejects_a_changed_key(&self) {
        let mut sink = self.sink(&[CREATE, ("auto.evolve", "true")]);
        put(&mut sink, vec![row("items", 1, "default", Json::Null)]).await.unwrap();
        let longer = data(&[("id", "int64", json!(1)), ("k", "int64", json!(2))]);
        let longer = |table| vec![record(table, longer.clone(), data(&[("v", "string", json!("x"))]))];
        names(put(&mut sink, longer("items")).await, &["table items", "(id, k)"]);
        self.has(1, "items WHERE v IS NULL");
        put(&mut sink, longer("pairs")).await.unwrap();
        names(put(&mut sink, vec![row("pairs", 1, "string", json!("y"))]).await, &["table pairs", "(id)"]);
    }

    /// Changes column types under a running task. `alter` precedes the new type in ALTER TABLE.
    async fn follows_type_changes(&self, alter: &str, timestamp: &str) {
        let mut sink = self.sink(&[]);
        for (table, before, after, kind, values, stored) in [
            ("a", "date", timestamp, "Timestamp", json!([MIDNIGHT, AT]), "'2026-03-04 15:30'"),
            ("b", "float4", "float8", "double", json!([0.5, 1_234_567.89]), "1234567.89"),
            ("c", "int", "text", "string", json!(["1", "00501"]), "'00501'"),
            ("d", "int", "bigint", "int64", json!([1, 3_000_000_000_i64]), "3000000000"),
            ("e", "decimal(9,2)", "decimal(12,4)", "Decimal", json!(["1.2300", "1.2345"]), "1.2345"),
        ] {
            (self.run)(&format!("CREATE TABLE {table} (id int PRIMARY KEY, v {before})"));
            put(&mut sink, vec![row(table, 1, kind, values[0].clone())]).await.unwrap();
            (self.run)(&format!("ALTER TABLE {table} {alter} {after}"));
            put(&mut sink, vec![row(table, 2, kind, values[1].clone())]).await.unwrap();
            self.has(1, &format!("{table} WHERE v = {stored}"));
        }
        (self.run)(&format!("ALTER TABLE e {alter} decimal(9,2)"));
        names(
            put(&mut sink, vec![row("e", 3, "Decimal", json!("1.2345"))]).await,
            &["table e, column v", "ALTER TABLE"],
        );
        self.has(0, "e WHERE id = 3");

        // The batch is repeated after the change. Each record is still written or rejected once.
        let mut sink = self.sink(&[("errors.tolerance", "all"), ("insert.mode", "insert")]);
        let price = |id, value: &str| row("e", id, "Decimal", json!(value));
        put(&mut sink, vec![price(4, "1.20")]).await.unwrap();
        (self.run)(&format!("ALTER TABLE e {alter} decimal(9,1)"));
        let records = [price(5, "1.20"), price(6, "1.25"), price(7, "1.255"), price(8, "1.30")];
        assert_eq!(places(&sink.put(batch(records)).await.unwrap().rejected), [1, 2]);
        self.has(2, "e WHERE id > 4");
    }

    /// Exceeds the rows of a batch, a pipeline and an INSERT, and MySQL's statement cache.
    async fn writes_large_batches(&self) {
        let columns: String = (0..210).map(|number| format!(", c{number} int")).collect();
        (self.run)(&format!("CREATE TABLE wide (id int PRIMARY KEY{columns})"));
        let records = (0..1_300).map(|id| {
            let column = format!("c{}", if id < 420 { id % 210 } else { 0 });
            record("wide", data(&[("id", "int64", json!(id))]), data(&[(&column, "int64", json!(1))]))
        });
        put(&mut self.sink(&[("batch.size", "1200")]), records.collect()).await.unwrap();
        self.has(1_300, "wide");
    }
}

/// The cases that PostgreSQL and MySQL share.
fn standard_cases(timestamp: &'static str) -> Vec<(&'static str, &'static str, Json, Outcome)> {
    vec![
        ("text", "double", json!(19.99), Exact("'19.99'")),
        ("int", "string", json!("501"), Exact("501")),
        ("int", "string", json!("+4930"), Rounded("4930")),
        ("decimal(9,2)", "string", json!("1.1"), Exact("1.1")),
        ("char(4)", "string", json!("ab "), Rounded("'ab'")),
        (timestamp, "string", json!("2026-01-01T10:00:00+09:00"), Exact("'2026-01-01 01:00:00'")),
        (timestamp, "string", json!("2026-01-01 10:00:00 CET"), Rejected("time zone")),
        (timestamp, "NanoTimestamp", json!(AT * 1_000_000 + 1), Rounded("'2026-03-04 15:30:00'")),
        ("date", "string", json!("2026-03-04T00:00:00+09:00"), Rounded("'2026-03-03'")),
        ("int", "Decimal", json!("100.00"), Exact("100")),
        ("int", "Decimal", json!("1.50"), Rounded("2")),
        ("int", "string", json!("00501"), Rounded("501")),
        ("bigint", "double", json!(1e15), Exact("1000000000000000")),
        ("boolean", "int8", json!(1), Exact("true")),
        ("decimal(9,2)", "double", json!(19.99), Exact("19.99")),
        ("decimal(9,2)", "Decimal", json!("1.2345"), Rounded("1.23")),
        ("decimal(3,2)", "Decimal", json!("10.00"), Rejected("ALTER TABLE")),
        ("float4", "double", json!(1_234_567.89), Rounded("1234567.875")),
        ("date", "Timestamp", json!(AT), Rounded("'2026-03-04'")),
        ("date", "MicroTimestamp", json!(AT * 1_000), Rounded("'2026-03-04'")),
        ("time", "MicroTimestamp", json!(120_000), Rejected("ALTER TABLE")),
        ("time(6)", "MicroTime", json!(1_000_001), Exact("'00:00:01.000001'")),
        ("date", "IsoDate", json!("2026-03-04Z"), Exact("'2026-03-04'")),
        ("bit(10)", "Bits", json!("AgE="), Exact("b'0100000010'")),
        ("int", "Bits", json!("AgE="), Exact("258")),
        ("bit(1)", "boolean", json!(true), Exact("b'1'")),
        (timestamp, "MicroTimestamp", json!(AT * 1_000 + 1), Exact("'2026-03-04 15:30:00.000001'")),
        (timestamp, "ZonedTimestamp", json!("2026-03-04T15:30:00.000001Z"), Exact("'2026-03-04 15:30:00.000001'")),
        ("time(0)", "Time", json!(1_001), Rounded("'00:00:01'")),
        ("time", "Time", json!(86_400_000), Exact("'24:00:00'")),
        ("decimal(9,2)", "double", json!(0.1 + 0.2), Rounded("0.3")),
        ("time(6)", "string", json!("10:00:00.000001001"), Rounded("'10:00:00.000001'")),
        ("time(6)", "string", json!("2026-03-04 10:00:00"), Rounded("'10:00:00'")),
        ("varchar(2)", "string", json!("abc"), Rejected("ALTER TABLE")),
        ("varchar(2)", "string", json!("ab "), Rounded("'ab'")),
    ]
}

#[test]
fn sqlite_stores_exact_values() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("shop.db");
    let (url, connection) = (format!("jdbc:sqlite:{}", path.display()), rusqlite::Connection::open(path).unwrap());
    let run = |sql: &str| connection.execute_batch(sql).expect(sql);
    let target = Target::new(&url, &[], &run);
    Runtime::new(1).unwrap().block_on(async {
        let long = json!("1.00000000000000000000000000001");
        let cases = vec![
            ("NUMERIC", "Decimal", long.clone(), Rounded("1")),
            ("TEXT", "Decimal", long.clone(), Exact("'1.00000000000000000000000000001'")),
            ("DECIMAL(9,2)", "Decimal", json!("1.2345"), Exact("1.2345")),
            ("NUMERIC", "Decimal", json!("9007199254740993.00"), Exact("9007199254740993")),
            ("NUMERIC", "Decimal", json!("18446744073709551615"), Rejected("TEXT")),
            ("REAL", "int64", json!(9_007_199_254_740_993_i64), Rounded("9007199254740992")),
            ("INT", "string", json!("00501"), Rounded("501")),
            ("TEXT", "double", json!(0.1 + 0.2), Exact("'0.30000000000000004'")),
        ];
        target.stores(cases).await;
        target.keeps_null_and_rejects_a_changed_key().await;
        let mut sink = target.sink(&[]);
        names(put(&mut sink, vec![row("t0", 1, "Decimal", long.clone())]).await, &["TEXT"]);
        run("DROP TABLE t0; CREATE TABLE t0 (id int PRIMARY KEY, v TEXT)");
        put(&mut sink, vec![row("t0", 1, "Decimal", long.clone())]).await.unwrap();
        target.has(1, "t0 JOIN t1 USING (v)");
        run("DROP TABLE t0; CREATE TABLE t0 (id int PRIMARY KEY, v NUMERIC)");
        names(put(&mut sink, vec![row("t0", 1, "Decimal", long)]).await, &["table t0, column v", "TEXT"]);
        target.has(0, "t0");
        super::keys::keeps_spellings_apart(&target, &["text COLLATE NOCASE"]).await;
        creates_columns_for_every_value(&target).await;
        super::unavailable::leaves_columns_unchanged(&target).await;
        super::keys::keeps_notations_apart(
            &target,
            &[("STRING", ["1000", "1e3", "100"]), ("REAL", ["0", "-0.0", "a"])],
        )
        .await;
    });
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn postgresql_stores_exact_values() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = Postgres::start().await else { return };
        let (url, run) = (server.url(), |sql: &str| server.run(sql));
        let target = Target::new(&url, &server.login(), &run);
        run("CREATE TYPE state AS ENUM ('new'); CREATE DOMAIN amount AS numeric(9,2); CREATE DOMAIN price AS amount");
        let mut cases = standard_cases("timestamp");
        cases.extend([
            ("interval", "MicroDuration", json!(3_600_000_000_i64), Rejected("interval.handling.mode=string")),
            ("interval", "string", json!("PT1H"), Exact("'1 hour'")),
            ("int", "int64", json!(3_000_000_000_i64), Rejected("ALTER TABLE")),
            ("text", "Decimal", json!("-0.00000001"), Exact("'-0.00000001'")),
            ("timestamp", "Timestamp", json!(9_223_372_036_825_200_000_i64), Exact("'infinity'")),
            ("uuid", "string", json!("0".repeat(32)), Exact("'00000000-0000-0000-0000-000000000000'")),
            ("varbit", "VARBIT", json!("BQ=="), Exact("b'101'")),
            ("varbit", "VARBIT", json!(""), Exact("b''")),
            ("varbit", "BIT", json!("BQ=="), Exact("b'00101'")),
            ("varbit", "Bits", json!("BQ=="), Rounded("b'101'")),
            ("bit(5)", "VARBIT", json!("BQ=="), Rounded("b'00101'")),
            ("interval day", "string", json!("P1DT2H"), Rounded("'1 day'")),
            ("name", "string", json!("a".repeat(64)), Rounded("repeat('a', 63)")),
            ("\"char\"", "string", json!("abc"), Rounded("'a'")),
            ("price[]", "array", json!([1.239]), Rounded("'{1.24}'")),
            ("money", "double", json!(12.34), Exact("12.34::money")),
            ("timestamp", "NanoTimestamp", json!(i64::MAX), Exact("'infinity'")),
            ("jsonb", "string", json!("[1]"), Exact("'[1]'")),
            ("state", "string", json!("new"), Exact("'new'")),
            ("timestamp(0)", "string", json!("2026-12-31T23:59:59.6"), Rounded("'2027-01-01'")),
            ("numeric", "string", json!("00501"), Rounded("501")),
            ("price", "string", json!("1.2345"), Rounded("1.23")),
            ("numeric(9,2)[]", "array", json!([1.234]), Rounded("'{1.23}'")),
        ]);
        target.stores(cases).await;
        target.keeps_null_and_rejects_a_changed_key().await;
        target.follows_type_changes("ALTER v TYPE", "timestamp").await;
        target.writes_large_batches().await;
        run("CREATE VIEW shown AS SELECT * FROM d; CREATE USER writer PASSWORD 'w'; GRANT INSERT ON shown TO writer");
        let mut sink =
            target.sink(&[("connection.user", "writer"), ("connection.password", "w"), ("insert.mode", "insert")]);
        for id in [3, 4] {
            put(&mut sink, vec![row("shown", id, "int64", json!(1))]).await.unwrap();
        }
        target.has(4, "d");
        rejects_inexact_keys(&target, "timestamp(6)").await;
        creates_columns_for_every_value(&target).await;
        super::unavailable::leaves_columns_unchanged(&target).await;
        run("CREATE EXTENSION citext; CREATE DOMAIN email AS citext;
             CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)");
        super::keys::keeps_spellings_apart(&target, &["citext", "email", "varchar(9) COLLATE nocase"]).await;
        checks_an_alter_that_blocks_the_write(&target).await;
        super::source::copies_special_times(&target).await;
        super::source::copies_every_type(&target).await;
        super::source::reads_dates_once(&target).await;
        let notations = [
            ("numeric", ["1.10", "1.1", "2.5"]),
            ("numeric(9,2)", ["1.10", "1.1", "-1.10"]),
            ("char(4)", ["abc ", "abc", " abc"]),
            ("int", ["1", "+1", "10"]),
            ("inet", ["::1", "0::1", "10.0.0.1"]),
            (
                "uuid",
                [
                    "0000000a-0000-0000-0000-000000000000",
                    "0000000A-0000-0000-0000-000000000000",
                    "0000000b-0000-0000-0000-000000000000",
                ],
            ),
            ("date", ["20261025", "20261025T021000Z", "2026-10-26"]),
            ("timestamptz", ["2026-10-25T02:30:00Z", "2026-10-25T02:30:00.000000200Z", "2026-10-25T02:30:00+02:00"]),
        ];
        super::keys::keeps_notations_apart(&target, &notations).await;
        super::keys::needs_access_to_collations(&target).await;
    });
}

#[test]
#[ignore = "deep: starts MariaDB"]
fn mariadb_stores_exact_values() {
    Runtime::new(2).unwrap().block_on(stores_exact_values(Make::MariaDb));
}

#[test]
#[ignore = "deep: starts MySQL"]
fn mysql_stores_exact_values() {
    Runtime::new(2).unwrap().block_on(stores_exact_values(Make::Mysql));
}

async fn stores_exact_values(make: Make) {
    let Some(server) = Mysql::start(make).await else { return };
    let (url, run) = (server.url(), |sql: &str| server.run(sql));
    let target = Target::new(&url, &server.login(), &run);
    let mut cases = standard_cases("datetime(6)");
    cases.push(("float(10,2)", "double", json!(1_234_567.89), Rejected("exactly")));
    cases.push(("enum('a','B')", "string", json!("B"), Exact("'B'")));
    cases.push(("enum('a','B')", "string", json!("b"), Rounded("'B'")));
    cases.push(("set('a','b')", "string", json!("a,b"), Exact("'a,b'")));
    cases.push(("set('a','b')", "string", json!("b,a"), Rounded("'a,b'")));
    cases.push(("binary(3)", "bytes", json!("AgE="), Rounded("X'020100'")));
    cases.push(("timestamp NOT NULL", "string", Json::Null, Rejected("null")));
    if make == Make::Mysql {
        cases.push(("json", "string", json!("[12345678901234567890.123]"), Rejected("exactly")));
    }
    target.stores(cases).await;
    run("CREATE TABLE plain (id int AUTO_INCREMENT PRIMARY KEY, v tinyint) ENGINE=MyISAM");
    let rows = vec![row("plain", 0, "int64", json!(1)), row("plain", 5, "int64", json!(300))];
    names(put(&mut target.sink(&[]), rows).await, &["table plain", "'v'"]);
    target.has(0, "plain WHERE id <> 0");
    target.keeps_null_and_rejects_a_changed_key().await;
    target.follows_type_changes("MODIFY v", "datetime").await;
    target.writes_large_batches().await;
    keeps_similar_keys_apart(&target).await;
    rejects_inexact_keys(&target, "datetime(6)").await;
    let notations =
        [("decimal(9,2)", ["1.10", "1.1", "-1.10"]), ("char(5)", ["abc", "abc ", " abc"]), ("int", ["0", "abc", "10"])];
    super::keys::keeps_notations_apart(&target, &notations).await;
    run("ALTER DATABASE CHARACTER SET latin1");
    creates_columns_for_every_value(&target).await;
    super::unavailable::leaves_columns_unchanged(&target).await;
    checks_views_and_tables_without_transactions(&target).await;
    super::source::reads_dates_once(&target).await;
    super::source::ignores_the_modes_of_mysql(&target, make).await;
}

pub(super) fn keyed(table: &str, kind: &str, key: &Json, value: usize) -> Vec<SinkRecord> {
    vec![record(table, data(&[("id", kind, key.clone())]), data(&[("v", "int64", json!(value))]))]
}

/// Checks a column that would store the second key as the first. A new task writes each record.
async fn rejects_the_second_key(target: &Target<'_>, table: &str, (column, kind, keys): (&str, &str, Json)) {
    (target.run)(&format!("CREATE TABLE {table} (id {column} PRIMARY KEY, v int)"));
    let upsert = |index: usize| keyed(table, kind, &keys[index], index);
    put(&mut target.sink(&[BERLIN]), upsert(0)).await.unwrap();
    let delete = vec![record(table, upsert(1).remove(0).record.key, Data::NULL)];
    for records in [upsert(1), upsert(1), delete] {
        names(put(&mut target.sink(&[BERLIN]), records).await, &[table, "column id", LOSSY_KEYS.0]);
    }
    target.has(1, &format!("{table} WHERE v = 0"));
    names(put(&mut target.sink(&[BERLIN, LOSSY]), upsert(1)).await, &[LOSSY_KEYS.0]);
    put(&mut target.sink(&[BERLIN, LOSSY_KEYS]), upsert(1)).await.unwrap();
    target.has(0, &format!("{table} WHERE v = 0"));
}

async fn rejects_inexact_keys(target: &Target<'_>, timestamp: &str) {
    let seconds = timestamp.replace('6', "0");
    let cases = [
        (seconds.as_str(), "Timestamp", json!([AT, AT + 100])),
        ("int", "double", json!([1.0, 1.1])),
        ("decimal(9,2)", "double", json!([0.3, 0.1 + 0.2])),
        (timestamp, "Timestamp", json!([REPEATED + 3_600_000, REPEATED])),
        (timestamp, "NanoTimestamp", json!([AT * 1_000_000, AT * 1_000_000 + 1])),
        (timestamp, "string", json!(["2026-10-25T02:30:00+01:00", "2026-10-25T02:30:00+02:00"])),
        ("time(6)", "string", json!(["10:00:00.000001", "10:00:00.000001001"])),
    ];
    for (index, case) in cases.into_iter().enumerate() {
        rejects_the_second_key(target, &format!("k{index}"), case).await;
    }
}

async fn creates_columns_for_every_value(target: &Target<'_>) {
    let (text, number) = ("😀".repeat(20_000), format!("1.{}1", "0".repeat(40)));
    let key = data(&[("id", "string", json!("😀".repeat(300))), ("part", "int64", json!(1))]);
    let value = data(&[
        ("t", "string", json!(text)),
        ("b", "bytes", json!("AAAA".repeat(30_000))),
        ("n", "Decimal", json!(number)),
        ("u", "VariableScaleDecimal", json!({ "scale": 3, "value": "BNI=" })),
    ]);
    let mut sink = target.sink(&[CREATE]);
    put(&mut sink, vec![record("roomy", key, value)]).await.unwrap();
    target.has(1, &format!("roomy WHERE length(b) = 90000 AND length(t) >= 20000 AND n = '{number}'"));
    target.has(1, "roomy WHERE u = '1.234'");

    put(&mut sink, vec![row("units", 1, "MicroTimestamp", json!(1))]).await.unwrap();
    let error = sink.put(batch([row("units", 2, "NanoTimestamp", json!(1))])).await.unwrap_err();
    assert!(!error.is_retriable() && error.to_string().contains("column v: the time unit"), "{error}");
    target.has(1, "units");
}

async fn checks_an_alter_that_blocks_the_write(target: &Target<'_>) {
    (target.run)(
        "CREATE TABLE busy (id int PRIMARY KEY, v decimal(9,2));
         CREATE FUNCTION has_lock(bool) RETURNS bool LANGUAGE sql AS
           $$ SELECT count(*) > 0 FROM pg_locks WHERE relation = 'busy'::regclass AND granted = $1 $$;
         CREATE TABLE gate (id int PRIMARY KEY, v int CHECK (has_lock(true)));
         ALTER ROLE CURRENT_USER SET default_transaction_isolation = 'repeatable read'",
    );
    let (mut sink, mut gate) = (target.sink(&[]), target.sink(&[]));
    put(&mut sink, vec![row("busy", 1, "Decimal", json!("1.20"))]).await.unwrap();
    let writing = ottla_env::task::spawn("blocked-write", async move {
        // The gate accepts a row once ALTER TABLE holds its lock.
        while put(&mut gate, vec![row("gate", 1, "int64", json!(1))]).await.is_err() {}
        put(&mut sink, vec![row("busy", 2, "Decimal", json!("1.25"))]).await
    });
    (target.run)(
        "SET statement_timeout = '1min'; DO $$ BEGIN ALTER TABLE busy ALTER v TYPE decimal(9,1);
         WHILE NOT has_lock(false) LOOP PERFORM pg_sleep(0.01); END LOOP; END $$;
         ALTER ROLE CURRENT_USER RESET default_transaction_isolation",
    );
    names(writing.await.unwrap(), &["table busy, column v"]);
    target.has(1, "busy");
}

async fn checks_views_and_tables_without_transactions(target: &Target<'_>) {
    (target.run)(
        "CREATE TABLE flat (id int PRIMARY KEY, v decimal(9,2)) ENGINE=MyISAM; \
         CREATE TABLE base (id int PRIMARY KEY, v decimal(9,2)) ENGINE=MyISAM; CREATE VIEW front AS SELECT * FROM base",
    );
    let mut sink = target.sink(&[CREATE]);
    for (topic, table) in [("flat", "flat"), ("front", "base")] {
        put(&mut sink, vec![row(topic, 1, "Decimal", json!("1.20"))]).await.unwrap();
        (target.run)(&format!("ALTER TABLE {table} MODIFY v decimal(9,1)"));
        names(put(&mut sink, vec![row(topic, 2, "Decimal", json!("1.25"))]).await, &[topic, "column v"]);
        target.has(1, table);
    }
    // SHOW CREATE TABLE fails for the second of three tables.
    for id in [1, 2] {
        (target.run)("DROP TABLE IF EXISTS m2");
        put(&mut sink, ["m1", "m3", "m2"].map(|table| row(table, id, "int64", json!(1))).into()).await.unwrap();
        target.has(1, "m1 JOIN m2 USING (id) JOIN m3 USING (id)");
    }
}

async fn keeps_similar_keys_apart(target: &Target<'_>) {
    let key = |id: &str| data(&[("id", "string", json!(id))]);
    let upsert = |table, id, value: i64| record(table, key(id), data(&[("v", "int64", json!(value))]));
    let mut sink = target.sink(&[CREATE]);
    put(&mut sink, ["aB", "Ab", "aB ", "äB"].map(|id| upsert("created", id, 1)).into()).await.unwrap();
    target.has(4, "created");

    (target.run)(
        "CREATE TABLE old (id varchar(9) PRIMARY KEY, v int UNIQUE); CREATE VIEW shown AS SELECT * FROM old; \
         CREATE USER writer IDENTIFIED BY 'w'; GRANT INSERT, SELECT (v), UPDATE ON old TO writer",
    );
    for table in ["old", "shown"] {
        put(&mut sink, vec![upsert(table, "äB", 1), upsert(table, "äB", 2)]).await.unwrap();
        for other in [upsert(table, "äb", 3), upsert(table, "c", 2)] {
            names(put(&mut sink, vec![upsert(table, "z", 9), other]).await, &[table, "(id)", "collation"]);
        }
        put(&mut sink, vec![record(table, key("äb"), Data::NULL)]).await.unwrap();
        target.has(1, "old WHERE v = 2");
        put(&mut sink, vec![record(table, key("äB"), Data::NULL)]).await.unwrap();
        target.has(0, "old");
    }
    let mut restricted = target.sink(&[("connection.user", "writer"), ("connection.password", "w")]);
    names(put(&mut restricted, vec![upsert("old", "a", 1)]).await, &["grant SELECT on column id"]);
    put(&mut target.sink(&[LOSSY_KEYS]), vec![upsert("old", "a", 1), upsert("old", "A", 3), upsert("old", "other", 3)])
        .await
        .unwrap();
    target.has(1, "old WHERE v = 3");
    names(put(&mut target.sink(&[]), vec![upsert("old", "replayed", 3)]).await, &["unique index", LOSSY_KEYS.0]);
    names(put(&mut target.sink(&[]), vec![upsert("old", "A", 4)]).await, &["collation"]);

    let columns = "(id varchar(9), v int, PRIMARY KEY (id, v))";
    (target.run)(&format!("CREATE TABLE whole {columns}; CREATE TABLE split {columns} PARTITION BY HASH (v)"));
    names(put(&mut target.sink(&[CREATE]), vec![upsert("whole", "a", 1)]).await, &["no unique index"]);
    put(&mut target.sink(&[CREATE]), vec![upsert("split", "a", 1), upsert("split", "a", 1)]).await.unwrap();
    let error = target.sink(&[("errors.tolerance", "all")]).put(batch([upsert("split", "a", 2)])).await.unwrap_err();
    assert!(error.to_string().contains("no unique index"), "{error}");
    target.has(1, "split");
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn the_results_of_sql_get_lowercase_columns_in_postgresql() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(postgres) = Postgres::start().await else { return };
        let (url, run) = (postgres.url(), |sql: &str| postgres.run(sql));
        let target = Target::new(&url, &postgres.login(), &run);
        let result = |table: &str, schema: &str| {
            let fields = [("ID", "int64", json!(1)), ("TOTAL", "int64", json!(2)), ("Mixed", "int64", json!(3))];
            let [key, value] = [&fields[..1], &fields[1..]].map(|fields| {
                let mut data = data(fields);
                std::sync::Arc::make_mut(data.schema.as_mut().unwrap()).name = Some(schema.to_owned());
                data
            });
            vec![record(table, key, value)]
        };
        let of_sql = "io.confluent.ksql.avro_schemas.KsqlDataSourceSchema";
        run(r#"CREATE TABLE existing ("ID" bigint PRIMARY KEY, "TOTAL" bigint, "Mixed" bigint)"#);
        let (lower, upper) = ("id = 1 AND total = 2", r#""ID" = 1 AND "TOTAL" = 2"#);
        for (table, schema, own, columns) in [
            ("created", of_sql, &[CREATE][..], lower),
            ("existing", of_sql, &[], upper),
            ("quoted", of_sql, &[CREATE, ("quote.sql.identifiers", "always")], upper),
            ("other", "shop.Order", &[CREATE], upper),
        ] {
            put(&mut target.sink(own), result(table, schema)).await.unwrap();
            target.has(1, &format!(r#"{table} WHERE {columns} AND "Mixed" = 3"#));
        }
    });
}
