//! `CREATE` statements whose schemas are in the schema registry.

use ottla_connect_api::SchemaStore;

use super::with::With;
use super::{Plan, Planner};
use crate::ast::{ColumnDefinition, ColumnRole, CreateAs, CreateSource, Parsed, Properties, SourceKind, Statement};
use crate::catalog::StatementError;
use crate::catalog::schema::quoted;
use crate::formats::{Format, FormatName, InferredSchema, Layout, Part, Wrapping};
use crate::types::Field;
use crate::value::Value;

/// What an inference needs to know of a statement.
struct Request<'a> {
    part: Part,
    topic: &'a str,
    properties: &'a Properties,
    registry: &'a dyn SchemaStore,
}

fn refuse<T>(cause: impl Into<String>) -> Result<T, StatementError> {
    Err(StatementError::new(cause))
}

fn property(part: Part, name: &str) -> String {
    format!("{}_{name}", if part == Part::Key { "KEY" } else { "VALUE" })
}

fn list(columns: &[&Field]) -> String {
    let columns: Vec<String> =
        columns.iter().map(|Field { name, sql_type }| format!("{} {sql_type}", quoted(name))).collect();
    format!("[{}]", columns.join(", "))
}

impl Request<'_> {
    fn has_id(&self) -> bool {
        self.properties.contains_key(&property(self.part, "SCHEMA_ID"))
    }

    /// The format of the statement. A schema id needs a format with schemas.
    fn format(&self, default: Option<FormatName>, source: &str) -> Result<Option<Format>, StatementError> {
        let mut named = ["FORMAT".to_owned(), property(self.part, "FORMAT")].into_iter();
        let name = named.find_map(|name| super::with::text(self.properties, &name));
        let name = name.map(|name| name.parse()).transpose()?.or(default);
        if let Some(name) = name.filter(|name| self.has_id() && !name.infers_schema()) {
            let (format, id) = (property(self.part, "FORMAT"), property(self.part, "SCHEMA_ID"));
            return refuse(format!("{id} requires a {format} that uses the schema registry, and {name} does not."));
        }
        Ok(Format::of(self.part, self.properties, default, source)?)
    }

    fn infer(&self, format: &Format, wrapping: Wrapping) -> Result<InferredSchema, StatementError> {
        Ok(format.infer(self.part, wrapping, self.topic, self.registry)?)
    }

    /// The name of a schema that the statement has by its id.
    fn schema_name(&self, inferred: &InferredSchema) -> Option<(String, Value)> {
        let names = ["SCHEMA_FULL_NAME", "AVRO_SCHEMA_FULL_NAME"].map(|name| property(self.part, name));
        let is_named = names.iter().any(|name| self.properties.contains_key(name));
        let [name, _] = names;
        let schema = inferred.schema_name.as_ref().filter(|_| self.has_id() && !is_named)?;
        Some((name, Value::string(schema)))
    }
}

impl Planner<'_> {
    /// Adds to a `CREATE` statement what the schema registry knows: columns that it does not list, and the names of
    /// schemas that it has by their ids. Planning the result needs no schema registry, so that its text can be
    /// replayed. The caller may block.
    pub fn complete(&self, parsed: Parsed, registry: &dyn SchemaStore) -> Result<Parsed, StatementError> {
        let statement = match &parsed.statement {
            Statement::CreateSource(create) => self.with_columns(create, registry)?.map(Statement::CreateSource),
            Statement::CreateAs(create) => self.with_schema_names(create, &parsed, registry)?.map(Statement::CreateAs),
            _ => None,
        };
        Ok(match statement {
            Some(statement) => Parsed { text: format!("{statement};"), statement },
            None => parsed,
        })
    }

    /// Whether executing a statement may send requests to the schema registry.
    pub(crate) fn needs_registry(&self, parsed: &Parsed) -> bool {
        match &parsed.statement {
            // It cannot be planned before its columns are inferred.
            Statement::CreateSource(create) => {
                let defaults = [
                    (Part::Key, self.settings.key_format().ok()),
                    (Part::Value, self.settings.value_format().ok().flatten()),
                ];
                defaults.into_iter().any(|(part, default)| {
                    let format = Format::of(part, &create.properties, default, &create.name);
                    format.ok().flatten().is_some_and(|format| format.name().infers_schema())
                })
            }
            _ => self.plan(parsed, 0).is_ok_and(|plan| {
                let mut deleted =
                    self.catalog.sources().filter(|source| plan.deleted_topic.as_ref() == Some(&source.topic.name));
                !plan.schemas.is_empty()
                    || plan.query.as_ref().is_some_and(|query| !query.schema_ids().is_empty())
                    || deleted.any(|source| source.topic.uses_registry())
            }),
        }
    }

    fn with_columns(
        &self,
        create: &CreateSource,
        registry: &dyn SchemaStore,
    ) -> Result<Option<CreateSource>, StatementError> {
        let with = With::read(&create.properties, true)?;
        let topic = with.topic.as_deref().unwrap_or_default();
        let mut changed = create.clone();
        let mut is_changed = false;
        changed.columns.retain(|column| matches!(column.role, ColumnRole::Headers | ColumnRole::Header(_)));
        for part in [Part::Key, Part::Value] {
            let request = Request { part, topic, properties: &create.properties, registry };
            let own = create.columns.iter().filter(|column| part_of(&column.role) == Some(part));
            let default =
                if part == Part::Key { Some(self.settings.key_format()?) } else { self.settings.value_format()? };
            let has_columns = own.clone().next().is_some();
            let format = request.format(default, &create.name)?;
            if request.has_id() && has_columns {
                let id = property(part, "SCHEMA_ID");
                return refuse(format!("The schema of {id} defines the columns: remove them from the statement."));
            }
            let Some(format) = format.filter(|format| !has_columns && format.name().infers_schema()) else {
                changed.columns.extend(own.cloned());
                continue;
            };
            let wrapping = match part {
                Part::Key => Wrapping::of_key(format.name(), 1),
                Part::Value => Wrapping::from(with.wraps_single_value),
            };
            let inferred = request.infer(&format, wrapping)?;
            changed.properties.extend(request.schema_name(&inferred));
            let role = match (part, create.kind) {
                (Part::Value, _) => ColumnRole::Value,
                (Part::Key, SourceKind::Stream) => ColumnRole::Key,
                (Part::Key, SourceKind::Table) => ColumnRole::PrimaryKey,
            };
            let definition = |Field { name, sql_type }| ColumnDefinition { name, sql_type, role: role.clone() };
            changed.columns.extend(inferred.columns.into_iter().map(definition));
            is_changed = true;
        }
        Ok(is_changed.then_some(changed))
    }

    fn with_schema_names(
        &self,
        create: &CreateAs,
        parsed: &Parsed,
        registry: &dyn SchemaStore,
    ) -> Result<Option<CreateAs>, StatementError> {
        let request = |part| Request { part, topic: &create.name, properties: &create.properties, registry };
        if !request(Part::Key).has_id() && !request(Part::Value).has_id() {
            return Ok(None);
        }
        let plan: Plan = self
            .plan(parsed, 0)
            .map_err(|error| StatementError::new(format!("Cannot determine the columns of the query: {error}")))?;
        let mut changed = create.clone();
        for schema in &plan.schemas {
            let request = request(schema.layout.part);
            if request.has_id() {
                let inferred = request.infer(&schema.layout.format, schema.layout.wrapping)?;
                check_columns(&schema.layout, &inferred.columns)?;
                changed.properties.extend(request.schema_name(&inferred));
            }
        }
        Ok(Some(changed))
    }
}

fn part_of(role: &ColumnRole) -> Option<Part> {
    match role {
        ColumnRole::Key | ColumnRole::PrimaryKey => Some(Part::Key),
        ColumnRole::Value => Some(Part::Value),
        ColumnRole::Headers | ColumnRole::Header(_) => None,
    }
}

/// Refuses a query whose columns are not those of the schema.
fn check_columns(layout: &Layout, inferred: &[Field]) -> Result<(), StatementError> {
    let is_known = |(index, column): &(usize, &Field)| inferred.get(*index) == Some(*column);
    let changed: Vec<&Field> =
        layout.columns.iter().enumerate().filter(|column| !is_known(column)).map(|(_, column)| column).collect();
    if changed.is_empty() {
        return Ok(());
    }
    let part = if layout.part == Part::Key { "key" } else { "value" };
    refuse(format!(
        "These {part} columns differ from the schema in the schema registry: {}. The schema has {}",
        list(&changed),
        list(&inferred.iter().collect::<Vec<_>>())
    ))
}
