//! [`InferredSchema`]: the columns that the schema registry has for a topic.

use ottla_connect_api::SchemaStore;
use ottla_connect_api::data::{Field as ConnectField, Schema, Type};
use ottla_env::task;
use ottla_schemas::avro::types::Kind;
use ottla_schemas::{Schema as AnySchema, SchemaType};
use ottla_streams::runtime::work_memory::request;

use super::connect::{Language, TypeReader, parse};
use super::{Format, FormatError, Part, Wrapping};
use crate::types::Field;

/// The columns that the schema registry has for a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InferredSchema {
    /// The columns. A single value that is no record is the column `ROWKEY` or `ROWVAL`.
    pub columns: Vec<Field>,
    /// The id of the schema.
    pub schema_id: i32,
    /// The full name of the schema, if it has one. A statement with a schema id passes it on.
    pub schema_name: Option<String>,
    /// Fields whose types SQL does not have, with the reason. They are no columns.
    pub skipped: Vec<String>,
}

impl Format {
    /// Infers the columns of a topic's keys or values: from the schema id if the format has one, otherwise from the
    /// latest schema of the topic's subject. `wrapping` is that of keys, or `WRAP_SINGLE_VALUE`. The caller may block.
    ///
    /// # Errors
    /// When there is no schema, or ksqlDB has no columns for it.
    pub fn infer(
        &self,
        part: Part,
        wrapping: Wrapping,
        topic: &str,
        registry: &dyn SchemaStore,
    ) -> Result<InferredSchema, FormatError> {
        let source = Source { part, topic, schema_id: self.schema_id() };
        let language = Language::of(self).filter(|_| self.name().infers_schema()).ok_or_else(|| {
            FormatError::Properties(format!("The format {} does not use the schema registry", self.name()))
        })?;
        let found = match source.schema_id {
            Some(id) => task::wait(request(registry.schema(id))).map(|stored| stored.map(|stored| (id, stored))),
            None => task::wait(request(registry.latest(&part.subject(topic)))),
        };
        let (schema_id, stored) =
            found.map_err(|error| source.failed(&error.message))?.ok_or_else(|| source.missing())?;
        if stored.0 != language.schema_type() {
            return Err(source.has_other_format(language.schema_type(), stored.0));
        }
        let text = stored.1.clone();
        let schema = parse(stored)?;
        let definitions = definitions(&schema);
        if definitions.len() > 1 && self.schema_name().is_none() {
            return Err(source.has_many(&definitions));
        }
        let adopted = language.adopt(&schema).map_err(|error| error.to_string());
        let mut types = TypeReader { keeps_case: source.schema_id.is_some(), skipped: Vec::new() };
        let columns = adopted.and_then(|schema| columns(&mut types, part, wrapping, schema));
        let columns = columns.map_err(|cause| source.unfit(&cause, &text))?;
        if part == Part::Key && columns.len() > 1 {
            return Err(FormatError::Registry(format!(
                "The key schema for {source} has multiple columns, but a key inferred from the schema registry must have exactly one.\nSchema:{text}"
            )));
        }
        let schema_name = definitions.into_iter().next();
        Ok(InferredSchema { columns, schema_id, schema_name, skipped: types.skipped })
    }
}

impl Part {
    /// The subject of a topic in the schema registry.
    #[must_use]
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", if self == Self::Key { "key" } else { "value" })
    }
}

fn columns(types: &mut TypeReader, part: Part, wrapping: Wrapping, schema: Schema) -> Result<Vec<Field>, String> {
    let columns = match schema.kind {
        _ if wrapping == Wrapping::Unwrapped => {
            let name = if part == Part::Key { "ROWKEY" } else { "ROWVAL" };
            types.fields(&[ConnectField { name: name.to_owned(), schema: schema.into() }])
        }
        Type::Struct(fields) => types.fields(&fields),
        _ => {
            return Err(
                "The schema describes a single value instead of columns: read it with WRAP_SINGLE_VALUE=false."
                    .to_owned(),
            );
        }
    };
    if columns.is_empty() {
        let skipped = types.skipped.join(", ");
        return Err(format!("The schema has no column of a supported SQL type. {skipped}"));
    }
    Ok(columns)
}

/// The full names of the records or messages that a schema declares at its top.
pub(super) fn definitions(schema: &AnySchema) -> Vec<String> {
    match schema {
        AnySchema::Avro(schema) => match &schema.root().kind {
            Kind::Named(id) => vec![schema.named_type(*id).name.to_string()],
            _ => Vec::new(),
        },
        AnySchema::Json(schema) => schema.node(schema.root()).title.iter().cloned().collect(),
        AnySchema::Protobuf(schema) => (0..).map_while(|index| schema.message_name(&[index])).collect(),
    }
}

/// Where a schema comes from, as errors name it.
struct Source<'t> {
    part: Part,
    topic: &'t str,
    schema_id: Option<i32>,
}

impl std::fmt::Display for Source<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "topic {}", self.topic)?;
        self.schema_id.map_or(Ok(()), |id| write!(f, " (schema {id})"))
    }
}

impl Source<'_> {
    fn missing(&self) -> FormatError {
        let parts = if self.part == Part::Key { "keys" } else { "values" };
        let id = self.schema_id.map(|id| format!(" with ID {id}")).unwrap_or_default();
        let subject = self.part.subject(self.topic);
        FormatError::Registry(format!(
            "Cannot infer columns for the {parts} of topic '{}': subject {subject} has no schema{id}. Register one, \
             or list the columns.",
            self.topic
        ))
    }

    fn failed(&self, cause: &str) -> FormatError {
        let part = if self.part == Part::Key { "key" } else { "value" };
        FormatError::Registry(format!("Cannot load the {part} schema for {self}. {cause}"))
    }

    fn has_other_format(&self, expected: SchemaType, found: SchemaType) -> FormatError {
        let (part, property) = (self.part, self.part.property("FORMAT"));
        FormatError::Registry(format!(
            "{part:?} schema of {self} is {found}, but the statement uses {expected}. Write {property}='{found}'."
        ))
    }

    fn has_many(&self, definitions: &[String]) -> FormatError {
        let (part, property) = (self.part, self.part.property("SCHEMA_FULL_NAME"));
        let definitions = definitions.join("\n- ");
        FormatError::Registry(format!(
            "{part:?} schema has multiple definitions: select one with {property} in the WITH clause.\n\n- {definitions}"
        ))
    }

    fn unfit(&self, cause: &str, text: &str) -> FormatError {
        let part = if self.part == Part::Key { "key" } else { "value" };
        FormatError::Registry(format!(
            "The {part} schema for {self} cannot be converted to columns.\nReason: {cause}\nSchema:{text}"
        ))
    }
}

impl Part {
    /// The property of a `WITH` clause for the part.
    fn property(self, name: &str) -> String {
        format!("{}_{name}", if self == Self::Key { "KEY" } else { "VALUE" })
    }
}
