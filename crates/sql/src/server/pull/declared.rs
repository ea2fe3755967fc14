//! [`Declared`]: the table that a query assumes for a topic without a stream or table.

use std::sync::Arc;

use ottla_connect_api::{SchemaStore, StoredSchema};
use ottla_env::task;
use ottla_schemas::SchemaType;

use crate::ast::{ColumnDefinition, ColumnRole, CreateSource, Parsed, Properties, SourceKind, Statement};
use crate::catalog::{Change, Source};
use crate::formats::{Format, FormatError, FormatName, MessageId, Part, ReaderSchema, Wrapping};
use crate::planner::{Planner, Settings};
use crate::scan::{KEY, ROWKEY, Sample, VALUE};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::types::SqlType;
use crate::value::Value;

pub(super) struct Declared {
    /// A `CREATE TABLE` that no catalog gets.
    pub(super) create: Parsed,
    /// The schema of the values.
    pub(super) reader: Option<Arc<ReaderSchema>>,
    /// Set if the key column is a whole Protobuf message, which no statement can declare.
    pub(super) key_wrapping: Option<Wrapping>,
}

impl Engine {
    /// A topic as a table, with the columns of its schemas. The caller may block.
    pub(super) fn topic_source(
        &self,
        settings: &Settings,
        name: &str,
        topic: &str,
        sample: &Sample,
    ) -> Result<(Source, Option<Arc<ReaderSchema>>), Fault> {
        let state = self.journal.state();
        let planner = Planner { catalog: &state.catalog, functions: &self.functions, settings, topics: None };
        let declared = self.declared(&planner, name, topic, sample.message.as_ref(), sample.key_message.as_ref())?;
        let Some(Change::Create { source, .. }) = planner.plan(&declared.create, 0)?.change else {
            return Err(Fault::server("the topic cannot be read as a table"));
        };
        let mut source = Source::clone(&source);
        source.topic.key.wrapping = declared.key_wrapping.unwrap_or(source.topic.key.wrapping);
        Ok((source, declared.reader))
    }

    /// The `CREATE TABLE` of a topic, with the columns that the schema registry has, and the schema of its values.
    pub(super) fn declared(
        &self,
        planner: &Planner<'_>,
        name: &str,
        topic: &str,
        message: Option<&MessageId>,
        key_message: Option<&MessageId>,
    ) -> Result<Declared, Fault> {
        let mut properties = Properties::from([("KAFKA_TOPIC".to_owned(), Value::string(topic))]);
        let (mut columns, mut of_keys, mut of_values, mut key_wrapping) = (Vec::new(), None, None, None);
        for (part, property, column, role) in [
            (Part::Key, "KEY_FORMAT", KEY, ColumnRole::PrimaryKey),
            (Part::Value, "VALUE_FORMAT", VALUE, ColumnRole::Value),
        ] {
            let latest = latest_schema(self.schemas.as_deref(), part, topic)?;
            let format = latest.as_ref().map(|(format, _)| *format);
            *(if part == Part::Key { &mut of_keys } else { &mut of_values }) = latest;
            properties.insert(property.to_owned(), Value::string(format.unwrap_or(FormatName::Kafka).name()));
            if format.is_none() {
                columns.push(ColumnDefinition { name: column.to_owned(), sql_type: SqlType::String, role });
            }
        }
        let refused = |error: &dyn std::fmt::Display| {
            Fault::statement(format!(
                "Cannot infer the columns of the topic {topic}. Declare it with CREATE STREAM. {error}"
            ))
        };
        if let Some(((FormatName::Protobuf, file), registry)) = of_keys.zip(self.schemas.as_deref())
            && let Some((message, sql_type)) =
                protobuf_key(topic, file, key_message, registry).map_err(|error| refused(&error))?
        {
            properties.insert("KEY_SCHEMA_FULL_NAME".to_owned(), Value::string(&message));
            columns.insert(0, ColumnDefinition { name: KEY.to_owned(), sql_type, role: ColumnRole::PrimaryKey });
            key_wrapping = Some(Wrapping::Unwrapped);
        }
        let reader = match of_values.zip(self.schemas.as_deref()) {
            Some(((format, stored), registry)) => {
                ReaderSchema::new(topic, format, stored, message, registry).map_err(|error| refused(&error))?
            }
            None => None,
        };
        let is_unwrapped = reader.as_ref().is_some_and(|reader| reader.is_unwrapped);
        if is_unwrapped {
            properties.insert("WRAP_SINGLE_VALUE".to_owned(), Value::string("false"));
        }
        if let Some((message, _)) = reader.as_ref().and_then(|reader| reader.message.as_ref()) {
            properties.insert("VALUE_SCHEMA_FULL_NAME".to_owned(), Value::string(message));
        }
        let create = CreateSource {
            kind: SourceKind::Table,
            or_replace: false,
            if_not_exists: false,
            is_source: false,
            name: name.to_owned(),
            columns,
            properties,
        };
        let mut parsed = Parsed { statement: Statement::CreateSource(create), text: String::new() };
        if let Some(schemas) = &self.schemas {
            parsed = planner.complete(parsed, &**schemas).map_err(|error| refused(&error))?;
        }
        if let Statement::CreateSource(create) = &mut parsed.statement {
            let is_taken = create.columns.iter().any(|column| column.role == ColumnRole::Value && column.name == KEY);
            let name = if is_taken { ROWKEY } else { KEY };
            // The schema of a single value has no name for it.
            let key = create.columns.iter_mut().find(|column| column.role == ColumnRole::PrimaryKey);
            key.into_iter().for_each(|column| name.clone_into(&mut column.name));
            for column in create.columns.iter_mut().filter(|column| is_unwrapped && column.role == ColumnRole::Value) {
                VALUE.clone_into(&mut column.name);
            }
        }
        Ok(Declared { create: parsed, reader, key_wrapping })
    }
}

/// A topic's latest schema for keys or values with its format, if there is one.
fn latest_schema(
    schemas: Option<&dyn SchemaStore>,
    part: Part,
    topic: &str,
) -> Result<Option<(FormatName, StoredSchema)>, Fault> {
    let Some(schemas) = schemas else { return Ok(None) };
    let latest = task::wait(schemas.latest(&part.subject(topic))).map_err(|error| Fault::server(error.message))?;
    Ok(latest.map(|(_, stored)| match stored.0 {
        SchemaType::Avro => (FormatName::Avro, stored),
        SchemaType::Json => (FormatName::JsonSr, stored),
        SchemaType::Protobuf => (FormatName::Protobuf, stored),
    }))
}

/// The message of a Protobuf key, and its type as a STRUCT. `None` if the file's only message has only the field
/// `key`, which is then the column.
fn protobuf_key(
    topic: &str,
    file: StoredSchema,
    sampled: Option<&MessageId>,
    registry: &dyn SchemaStore,
) -> Result<Option<(String, SqlType)>, FormatError> {
    let format = Format::from(FormatName::Protobuf);
    let fields = format.infer(Part::Key, Wrapping::Default, topic, registry);
    if fields.is_ok_and(|fields| fields.columns.iter().all(|column| column.name == KEY)) {
        return Ok(None);
    }
    let Some(name) = MessageId::name_in(topic, sampled, file, registry)? else { return Ok(None) };
    let mut whole = format.with_schema_name(&name).infer(Part::Key, Wrapping::Unwrapped, topic, registry)?;
    Ok(whole.columns.pop().map(|column| (name, column.sql_type)))
}
