//! [`SchemaTopic`]: the records about changes of tables, for `include.schema.changes`. Their topic has the name of the
//! server.

use std::sync::Arc;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Row};
use ottla_connect_api::DataError;
use ottla_connect_api::data::java::sort_as_map;
use ottla_connect_api::data::{Data, Record, Schema, Type, Value};
use ottla_env::time;
use ottla_schemas::json::Json;

use super::super::names::TableId;
use super::super::records::Records;
use super::super::schemas::{field, optional, structure};
use super::super::source::Marker;
use super::catalog::{quoted, quoted_table, text};
use super::error::CaptureError;
use super::history::of_change;
use super::place::Place;
use super::position::Position;
use super::settings::Settings;
use super::tables::{Change, Tables};
use crate::selection::try_filter;

/// The records about changes of tables.
#[derive(Debug)]
pub(super) struct SchemaTopic {
    key: Arc<Schema>,
    value: Arc<Schema>,
}

/// The tables and columns in the records.
fn changes() -> Schema {
    let text = || Schema::new(Type::String);
    let texts = || optional(Type::Array(text().into()));
    let column = vec![
        field("name", text()),
        field("jdbcType", Schema::new(Type::Int32)),
        field("nativeType", optional(Type::Int32)),
        field("typeName", text()),
        field("typeExpression", optional(Type::String)),
        field("charsetName", optional(Type::String)),
        field("length", optional(Type::Int32)),
        field("scale", optional(Type::Int32)),
        field("position", Schema::new(Type::Int32)),
        field("optional", optional(Type::Boolean)),
        field("autoIncremented", optional(Type::Boolean)),
        field("generated", optional(Type::Boolean)),
        field("comment", optional(Type::String)),
        field("defaultValueExpression", optional(Type::String)),
        field("enumValues", texts()),
    ];
    let columns = Type::Array(structure("io.debezium.connector.schema.Column", 1, column).into());
    let table = vec![
        field("defaultCharsetName", optional(Type::String)),
        field("primaryKeyColumnNames", texts()),
        field("columns", Schema::new(columns)),
        field("comment", optional(Type::String)),
    ];
    let table = structure("io.debezium.connector.schema.Table", 1, table).optional();
    let change = vec![field("type", text()), field("id", text()), field("table", table)];
    Schema::new(Type::Array(structure("io.debezium.connector.schema.Change", 1, change).into()))
}

impl SchemaTopic {
    /// `source` is the schema of the field with that name.
    pub(super) fn new(settings: &Settings, source: &Arc<Schema>) -> Self {
        let name = |part: &str| {
            settings.common.names.schema(&format!("io.debezium.connector.{}.SchemaChange{part}", settings.connector))
        };
        let value = vec![
            field("source", Arc::clone(source)),
            field("ts_ms", Schema::new(Type::Int64)),
            field("databaseName", optional(Type::String)),
            field("schemaName", optional(Type::String)),
            field("ddl", optional(Type::String)),
            field("tableChanges", changes()),
        ];
        let key = vec![field("databaseName", Schema::new(Type::String))];
        Self { key: structure(&name("Key"), 1, key).into(), value: structure(&name("Value"), 1, value).into() }
    }

    /// The record of a statement that has changed a table or a database.
    fn record(&self, settings: &Settings, source: Value, database: &str, ddl: &str, change: Option<Json>) -> Record {
        let database = || Value::String(database.to_owned());
        let changes = Json::Array(change.into_iter().collect());
        let changes = self.value.fields().last().map_or(Value::Null, |last| value_of(Some(&changes), &last.schema));
        let now = Value::Int64(time::wall_clock_ms());
        let value = vec![source, now, database(), Value::Null, Value::String(ddl.to_owned()), changes];
        Record {
            topic: settings.common.names.prefix.clone(),
            partition: Some(0),
            key: Data { schema: Some(Arc::clone(&self.key)), value: Value::Struct(vec![database()]) },
            value: Data { schema: Some(Arc::clone(&self.value)), value: Value::Struct(value) },
            timestamp_ms: None,
            headers: settings.common.headers.clone(),
        }
    }

    /// Passes on what a statement of the log has changed. Only the last record has the position after the statement:
    /// after a restart in between, the connector reads the statement again.
    pub(super) async fn tell(
        &self,
        settings: &Settings,
        told: (&str, &[Told], &Tables),
        place: Place,
        records: &mut Records,
        (before, after): (&Position, &Position),
    ) -> Result<(), CaptureError> {
        let mut changes = self.changes(settings, told, place, after)?;
        let last = changes.pop();
        for (record, bytes) in changes {
            records.push(record, before, bytes).await?;
        }
        if let Some((record, bytes)) = last {
            records.push(record, after, bytes).await?;
        }
        Ok(())
    }

    /// The records of a statement, one for each table or database, with the lengths of their texts.
    fn changes(
        &self,
        settings: &Settings,
        (ddl, changes, tables): (&str, &[Told], &Tables),
        mut place: Place,
        position: &Position,
    ) -> Result<Vec<(Record, usize)>, DataError> {
        place.time_us -= place.time_us.rem_euclid(1_000);
        let record = |(number, told): (usize, &Told)| {
            let (change, own) = match told {
                Told::Table(change @ Change::Dropped(id)) => {
                    (of_change(change, tables), Some(format!("DROP TABLE {}", quoted_table(id))))
                }
                Told::Table(change @ Change::Renamed(..)) => {
                    (of_change(change, tables), renaming(ddl, changes, number))
                }
                Told::Table(change) => (of_change(change, tables), None),
                Told::Database(_) => (None, None),
            };
            let source = place.source(settings, &subject(told, changes), position);
            let ddl = own.as_deref().unwrap_or(ddl);
            (self.record(settings, source, told.database(), ddl, change), ddl.len())
        };
        let told = try_filter(changes.iter().enumerate(), |(_, told)| settings.has_database(told.database()))?;
        Ok(told.into_iter().map(record).collect())
    }

    /// Passes on the statements that make the tables which a snapshot finds.
    pub(super) async fn describe(
        &self,
        connection: &mut Conn,
        (settings, tables): (&Settings, &Tables),
        records: &mut Records,
        position: &Position,
    ) -> Result<(), CaptureError> {
        let place = Place {
            marker: Some(Marker::Within),
            at: position.at,
            time_us: position.time.unwrap_or_default() * 1_000_000,
            ..Place::default()
        };
        let variables: Option<(String, String)> =
            connection.query_first("SELECT @@character_set_server, @@collation_server").await?;
        let (charset, collation) = variables.unwrap_or_default();
        let set = format!("SET character_set_server={charset}, collation_server={collation}");
        let ids: Vec<&TableId> = try_filter(tables.iter().map(|(id, _)| id), |id| settings.has_database(&id.schema))?;
        let mut found = vec![(Told::Database(String::new()), set)];
        let dropped = |id: &TableId| {
            (Told::Table(Change::Dropped(id.clone())), format!("DROP TABLE IF EXISTS {}", quoted_table(id)))
        };
        found.extend(ids.iter().map(|id| dropped(id)));
        for name in try_filter(tables.databases().keys(), |name| settings.has_database(name))? {
            let sql = "SELECT default_character_set_name, default_collation_name FROM information_schema.schemata \
                       WHERE schema_name = ?";
            let options: Option<(String, String)> = connection.exec_first(sql, (name,)).await?;
            let (charset, collation) = options.unwrap_or_default();
            let database = quoted(name);
            let create = format!("CREATE DATABASE {database} CHARSET {charset} COLLATE {collation}");
            let statements = [format!("DROP DATABASE IF EXISTS {database}"), create, format!("USE {database}")];
            found.extend(statements.map(|ddl| (Told::Database(name.clone()), ddl)));
            for id in ids.iter().filter(|id| id.schema == *name) {
                let row: Option<Row> =
                    connection.query_first(format!("SHOW CREATE TABLE {}", quoted_table(id))).await?;
                let ddl = row.and_then(|row| text(&row, 1)).unwrap_or_default();
                found.push((Told::Table(Change::Created((*id).clone())), ddl));
            }
        }
        for (told, ddl) in found {
            let change = if let Told::Table(change) = &told { of_change(change, tables) } else { None };
            let source = place.source(settings, &told.subject(), position);
            let record = self.record(settings, source, told.database(), &ddl, change);
            records.push(record, position, ddl.len()).await?;
        }
        Ok(())
    }
}

/// The tables of a statement in one database, in the order of a Java `HashSet`.
fn subject(told: &Told, all: &[Told]) -> TableId {
    let schema = told.database();
    let of_schema = all.iter().map(Told::subject).filter(|id| id.schema == schema);
    let mut names: Vec<(String, String)> = of_schema.map(|id| (id.to_string(), id.table)).collect();
    sort_as_map(&mut names);
    let names: Vec<String> = names.into_iter().map(|(_, name)| name).collect();
    TableId { schema: schema.to_owned(), table: names.join(",") }
}

/// The part of `RENAME TABLE a TO b, c TO d` for one table.
fn renaming(ddl: &str, all: &[Told], number: usize) -> Option<String> {
    let parts: Vec<&str> = ddl.split(',').collect();
    if all.len() < 2 || parts.len() != all.len() {
        return None;
    }
    let part = parts.get(number)?.trim();
    Some(if number == 0 { part.to_owned() } else { format!("RENAME TABLE {part}") })
}

/// Subject of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Told {
    Database(String),
    Table(Change),
}

impl Told {
    fn database(&self) -> &str {
        match self {
            Self::Database(name) => name,
            Self::Table(change) => &change.table().schema,
        }
    }

    /// The table. Its name is empty if the record is about a database.
    fn subject(&self) -> TableId {
        match self {
            Self::Database(name) => TableId { schema: name.clone(), table: String::new() },
            Self::Table(change) => change.table().clone(),
        }
    }
}

/// The value of a schema that a JSON document has. Missing members are null.
fn value_of(json: Option<&Json>, schema: &Schema) -> Value {
    match (&schema.kind, json) {
        (Type::String, Some(Json::String(text))) => Value::String(text.clone()),
        (Type::Boolean, Some(Json::Bool(value))) => Value::Boolean(*value),
        (Type::Int32, Some(Json::Number(number))) => {
            number.as_i64().and_then(|number| i32::try_from(number).ok()).map_or(Value::Null, Value::Int32)
        }
        (Type::Array(items), Some(Json::Array(values))) => {
            Value::Array(values.iter().map(|value| value_of(Some(value), items)).collect())
        }
        (Type::Struct(fields), Some(json @ Json::Object(_))) => {
            // Only enumerations and sets have values, and the others have none.
            let is_there = |name: &str, value: &Json| name != "enumValues" || *value != Json::Array(Vec::new());
            let member = |name: &str| json.get(name).filter(|value| is_there(name, value));
            Value::Struct(fields.iter().map(|field| value_of(member(&field.name), &field.schema)).collect())
        }
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::DataError;
    use ottla_connect_api::config::Config;
    use ottla_connect_api::connector::{SourceKey, SourceTask as _};
    use ottla_env::task::Runtime;

    use super::super::super::records::Position as _;
    use super::super::super::task::CaptureTask;
    use super::super::ddl::{Ddl, Dialect};
    use super::*;

    fn settings() -> Settings {
        let config = Config::from([
            ("topic.prefix", "server"),
            ("database.hostname", "db"),
            ("database.user", "debezium"),
            // Each record has a position.
            ("max.batch.size", "1"),
        ]);
        Settings::new(&config, "mariadb").unwrap()
    }

    #[test]
    fn a_statement_is_read_again_until_all_its_records_are_stored() {
        let settings = settings();
        let mut tables = Tables::new("utf8mb4");
        let mut run = |ddl| tables.apply(Ddl::read(ddl, "shop", Dialect::default()));
        drop([run("CREATE TABLE a (x INT)"), run("CREATE TABLE b (x INT)"), run("CREATE TABLE c (x INT)")]);
        let ddl = "DROP TABLE a, b, c";
        let told: Vec<Told> = run(ddl).into_iter().map(Told::Table).collect();
        let position = |at| Position { file: "binlog.1".to_owned(), at, ..Position::default() };
        let (before, after) = (position(4), position(9));
        let expected = [before.store(), before.store(), after.store()];
        let max_batch = settings.common.max_batch;
        let mut task = CaptureTask::new(SourceKey::new(), max_batch, |output| {
            Box::pin(async move {
                let schema = Place::schema("mariadb");
                let topic = SchemaTopic::new(&settings, &schema);
                let mut records = Records::new(&settings.common, schema, output);
                let told = (ddl, &told[..], &tables);
                let outcome = topic.tell(&settings, told, Place::default(), &mut records, (&before, &after)).await;
                outcome.map_err(|_| DataError::new("the worker wants no more records"))
            })
        });
        let stored = Runtime::new(1).unwrap().block_on(async {
            let mut stored = Vec::new();
            for _ in &expected {
                stored.extend(task.poll().await.unwrap().into_iter().map(|record| record.source_offset));
            }
            stored
        });
        assert_eq!(stored, expected);
    }

    #[test]
    fn a_statement_with_several_tables_has_a_record_for_each() {
        let id = |table: &str| TableId { schema: "shop".to_owned(), table: table.to_owned() };
        let renamed = [("copied", "swapped"), ("newest", "copied"), ("swapped", "newest")];
        let all = renamed.map(|(old, new)| Told::Table(Change::Renamed(id(old), id(new))));
        assert_eq!(subject(&all[0], &all).table, "newest,swapped,copied", "as Debezium shows them");
        let ddl = "RENAME TABLE copied TO swapped, newest TO copied, swapped TO newest";
        assert_eq!(renaming(ddl, &all, 0).as_deref(), Some("RENAME TABLE copied TO swapped"));
        assert_eq!(renaming(ddl, &all, 2).as_deref(), Some("RENAME TABLE swapped TO newest"));
        assert_eq!(renaming(ddl, &all[..1], 0), None);
    }

    #[test]
    fn a_record_has_the_columns_after_the_statement() {
        let settings = settings();
        let topic = SchemaTopic::new(&settings, &Place::schema("mariadb"));
        let ddl = "CREATE TABLE a (id INT PRIMARY KEY, e ENUM('x', 'y') DEFAULT 'x')";
        let mut tables = Tables::new("utf8mb4");
        let changes = tables.apply(Ddl::read(ddl, "shop", Dialect::default()));
        let record = topic.record(&settings, Value::Null, "shop", ddl, of_change(&changes[0], &tables));
        let text = |text: &str| Value::String(text.to_owned());
        assert_eq!((record.topic.as_str(), record.key.value), ("server", Value::Struct(vec![text("shop")])));
        let Value::Struct(value) = record.value.value else { panic!("a struct") };
        let [.., told, Value::Array(changes)] = &value[..] else { panic!("changes") };
        assert_eq!(*told, text(ddl));
        let Value::Struct(change) = &changes[0] else { panic!("a change") };
        assert_eq!(change[..2], [text("CREATE"), text("\"shop\".\"a\"")]);
        let Value::Struct(table) = &change[2] else { panic!("a table") };
        assert_eq!(table[..2], [text("utf8mb4"), Value::Array(vec![text("id")])]);
        let Value::Array(columns) = &table[2] else { panic!("columns") };
        let (none, number, yes, no) = (Value::Null, Value::Int32, Value::Boolean(true), Value::Boolean(false));
        let options = Value::Array(vec![text("'x'"), text("'y'")]);
        let expected = [
            vec![
                text("id"),
                number(4),
                none.clone(),
                text("INT"),
                text("INT"),
                none.clone(),
                none.clone(),
                none.clone(),
            ],
            vec![number(1), no.clone(), no.clone(), no.clone(), none.clone(), none.clone(), none.clone()],
            vec![
                text("e"),
                number(1),
                none.clone(),
                text("ENUM"),
                text("ENUM"),
                text("utf8mb4"),
                number(1),
                none.clone(),
            ],
            vec![number(2), yes, no.clone(), no, none, text("x"), options],
        ];
        let expected: Vec<Value> = expected.chunks(2).map(|parts| Value::Struct(parts.concat())).collect();
        assert_eq!(*columns, expected);
    }
}
