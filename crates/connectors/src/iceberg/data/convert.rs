//! [`Converter`]: makes rows of records. A row is a struct with a value for each column of the table.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Data, Schema as ConnectSchema, Type as ConnectType, Value};

use super::scalar::{Misfit, is_exact, scalar};
use super::{evolve, infer};
use crate::database::conversions::{Conversions, Loss};
use crate::iceberg::format::edit::Edit;
use crate::iceberg::format::metadata::Metadata;
use crate::iceberg::format::name_mapping::Names;
use crate::iceberg::format::schema::Schema as TableSchema;
use crate::iceberg::format::types::{Field, Type};

/// Iceberg cannot change a decimal's scale, or a date into a timestamp.
const REMEDY: &str = "replace the column with one of a suitable type using ALTER TABLE";

const NO_COLUMN: &str = "the table has no column for the field: add it with ALTER TABLE or \
    iceberg.tables.evolve-schema-enabled=true, or remove the field with ReplaceField";

/// Makes rows of records.
#[derive(Debug)]
pub(crate) struct Converter {
    columns: Vec<Field>,
    names: Names,
    /// Whether the table changes for records. If so, whether new columns are never required.
    evolves: Option<bool>,
    /// The schema of the last record, for which the table has all columns.
    known: Option<Arc<ConnectSchema>>,
    /// Edits that the table does not take.
    refused: Vec<Edit>,
    /// The table's name in messages.
    table: String,
    conversions: Conversions,
}

/// What a record becomes.
#[derive(Debug, PartialEq)]
pub(crate) enum Converted {
    Row(Value),
    /// The table must change first.
    Needs(Vec<Edit>),
}

impl Converter {
    pub(crate) fn new(
        name: String,
        table: &Metadata,
        ignores_case: bool,
        evolves: Option<bool>,
        conversions: Conversions,
    ) -> Result<Self, DataError> {
        let names = Names::new(table, ignores_case)?;
        Ok(Self {
            columns: table.schema.fields.clone(),
            names,
            evolves,
            known: None,
            refused: Vec::new(),
            table: name,
            conversions,
        })
    }

    /// Fails if the time unit of a field has changed, and its column stores plain numbers.
    pub(crate) fn check_units(&self, data: &Data) -> Result<(), DataError> {
        self.conversions.check_units(&self.table, data.schema.as_ref(), |field| {
            let column = self.names.place(None, field).and_then(|place| self.columns.get(place));
            column.is_none_or(|column| matches!(column.kind, Type::Date | Type::Time | Type::Timestamp { .. }))
        })
    }

    /// # Errors
    /// When the record does not fit the table, which says why.
    pub(crate) fn convert(&mut self, data: &Data) -> Result<Converted, DataError> {
        if let (Some(forces_optional), Some(schema)) = (self.evolves, &data.schema) {
            let is_known = self.known.as_ref().is_some_and(|known| Arc::ptr_eq(known, schema) || known == schema);
            if !is_known {
                let mut edits = evolve::missing(schema, &self.columns, &self.names, forces_optional);
                edits.retain(|edit| !self.refused.contains(edit));
                if !edits.is_empty() {
                    return self.needs(edits);
                }
                self.known = Some(Arc::clone(schema));
            }
        }
        let mut walk = Walk { converter: self, evolves: self.evolves.is_some(), edits: Vec::new() };
        let row =
            walk.group(None, &self.columns, data.schema.as_deref(), &data.value).map_err(FieldError::with_path)?;
        let edits = walk.edits;
        if let Some(edit) = edits.iter().find(|edit| self.refused.contains(edit)) {
            return Err(DataError::new(format!("the table does not accept a change that the record requires: {edit}")));
        }
        if edits.is_empty() { Ok(Converted::Row(row)) } else { self.needs(edits) }
    }

    /// Requests edits, unless they would make the table unreadable.
    fn needs(&self, edits: Vec<Edit>) -> Result<Converted, DataError> {
        let schema = TableSchema { id: 0, fields: self.columns.clone(), identifiers: Vec::new() };
        // Negative IDs differ from those of existing columns.
        let mut last_id = i32::MIN;
        schema.edited(&edits, &mut last_id).map_or(Ok(()), |edited| edited.check_depth())?;
        Ok(Converted::Needs(edits))
    }

    /// The table does not take these edits: records that need them are rejected from now on.
    pub(crate) fn refuse(&mut self, edits: Vec<Edit>) {
        self.refused.extend(edits);
    }
}

struct Walk<'c> {
    converter: &'c Converter,
    evolves: bool,
    edits: Vec<Edit>,
}

/// An error, with the path of the field that caused it. The path of the record itself is empty.
struct FieldError {
    path: Vec<String>,
    cause: DataError,
}

impl From<DataError> for FieldError {
    fn from(cause: DataError) -> Self {
        Self { path: Vec::new(), cause }
    }
}

impl FieldError {
    fn with_path(self) -> DataError {
        if self.path.is_empty() {
            self.cause
        } else {
            DataError::new(format!("{}: {}", self.path.join("."), self.cause))
        }
    }
}

fn within(name: &str, mut error: FieldError) -> FieldError {
    error.path.insert(0, name.to_owned());
    error
}

impl Walk<'_> {
    /// The values of a struct's fields.
    fn group(
        &mut self,
        owner: Option<i32>,
        columns: &[Field],
        schema: Option<&ConnectSchema>,
        value: &Value,
    ) -> Result<Value, FieldError> {
        let mut row = vec![Value::Null; columns.len()];
        let mut member = |name: &str, schema: Option<&ConnectSchema>, value: &Value| -> Result<(), FieldError> {
            let Some(place) = self.converter.names.place(owner, name) else {
                return self.without_column(owner, name, schema, value).map_err(|error| within(name, error));
            };
            if let (Some(column), Some(slot)) = (columns.get(place), row.get_mut(place)) {
                match (&*slot, self.value(column, schema, value).map_err(|error| within(name, error))?) {
                    (_, Value::Null) => {}
                    (Value::Null, value) => *slot = value,
                    _ => {
                        return Err(within(
                            name,
                            DataError::new("another field has the same column: rename one").into(),
                        ));
                    }
                }
            }
            Ok(())
        };
        match (schema.map(|schema| &schema.kind), value) {
            (Some(ConnectType::Struct(fields)), Value::Struct(values)) => {
                for (field, value) in fields.iter().zip(values) {
                    member(&field.name, Some(&field.schema), value)?;
                }
            }
            (kind, Value::Map(entries)) => {
                let values = if let Some(ConnectType::Map(_, values)) = kind { Some(&**values) } else { None };
                for (key, value) in entries {
                    let Value::String(name) = key else { return Err(DataError::new("a name is not a string").into()) };
                    member(name, values, value)?;
                }
            }
            _ => return Err(DataError::new(format!("a value of type {} is not a struct", value.type_name())).into()),
        }
        Ok(Value::Struct(row))
    }

    fn without_column(
        &mut self,
        owner: Option<i32>,
        name: &str,
        schema: Option<&ConnectSchema>,
        value: &Value,
    ) -> Result<(), FieldError> {
        match (schema, value) {
            (_, Value::Null) => Ok(()),
            (_, Value::Struct(fields)) if fields.is_empty() => Ok(()),
            (None, _) => match infer::of_value(value) {
                Some(kind) if self.evolves => {
                    self.add(owner, name, kind);
                    Ok(())
                }
                Some(_) => Err(DataError::new(NO_COLUMN).into()),
                None => {
                    let cause = "an empty list or object has no column and does not show its type: add the column";
                    Ok(self.converter.conversions.column(&self.converter.table, name).lose(cause)?)
                }
            },
            // The columns for a schema were added before its first record.
            (Some(_), _) => Err(DataError::new(NO_COLUMN).into()),
        }
    }

    fn add(&mut self, owner: Option<i32>, name: &str, kind: Type) {
        // Several elements of a list can have the new field.
        let added = self.edits.iter_mut().find_map(|edit| match edit {
            Edit::Add { parent, field } if *parent == owner && field.name == name => Some(field),
            _ => None,
        });
        match added {
            Some(field) => field.kind.include(kind),
            None => self.edits.push(Edit::Add { parent: owner, field: Field::new(name, false, kind) }),
        }
    }

    fn value(&mut self, column: &Field, schema: Option<&ConnectSchema>, value: &Value) -> Result<Value, FieldError> {
        let Converter { conversions, table, .. } = self.converter;
        let to = conversions.column(table, &column.name);
        let value = to.or_default(schema, value);
        if !conversions.allows(Loss::Value) && !matches!(value, Value::Null) && !is_exact(&column.kind, schema, value) {
            if column.kind == Type::Float && self.evolves {
                self.edits.push(Edit::Widen { id: column.id, kind: Type::Double });
                return Ok(Value::Null);
            }
            to.lose(format_args!("a column of type {} cannot store the value exactly: {REMEDY}", column.kind.name()))?;
        }
        match (&column.kind, value) {
            (_, Value::Null) => Ok(Value::Null),
            (Type::Struct(columns), _) => self.group(Some(column.id), columns, schema, value),
            (Type::List(element), Value::Array(elements)) => {
                let items = schema.and_then(|schema| match &schema.kind {
                    ConnectType::Array(items) => Some(&**items),
                    _ => None,
                });
                let elements = elements.iter().map(|value| self.value(element, items, value));
                elements.collect::<Result<_, _>>().map(Value::Array)
            }
            (Type::Map(key_column, value_column), Value::Map(entries)) => {
                let (keys, values) = match schema.map(|schema| &schema.kind) {
                    Some(ConnectType::Map(keys, values)) => (Some(&**keys), Some(&**values)),
                    _ => (None, None),
                };
                let mut converted = Vec::with_capacity(entries.len());
                for (key, value) in entries {
                    converted.push((self.value(key_column, keys, key)?, self.value(value_column, values, value)?));
                }
                Ok(Value::Map(converted))
            }
            (Type::String, Value::Array(_) | Value::Map(_) | Value::Struct(_)) => {
                let json = super::scalar::text(schema, value, conversions.replaces_null)?;
                json.map(Value::String).ok_or_else(|| DataError::new("a value cannot be written as JSON").into())
            }
            (kind, _) => match scalar(kind, schema, value) {
                Ok(value) => Ok(value),
                Err(Misfit::Narrow(kind)) if self.evolves && kind.is_valid() => {
                    self.edits.push(Edit::Widen { id: column.id, kind });
                    Ok(Value::Null)
                }
                Err(_) => {
                    let (given, wanted) = (value.type_name(), kind.name());
                    Err(DataError::new(format!(
                        "a value of type {given} does not fit a column of type {wanted}: {REMEDY}"
                    ))
                    .into())
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::Field as ConnectField;
    use serde_json::json;

    use super::*;

    fn converter(evolves: Option<bool>) -> Converter {
        let table = Metadata::new(json!({
            "format-version": 2, "location": "/t", "partition-spec": [],
            "schema": { "fields": [
                { "id": 1, "name": "id", "required": true, "type": "int" },
                { "id": 2, "name": "s", "required": false, "type": { "type": "struct", "fields": [
                    { "id": 3, "name": "x", "required": false, "type": "float" }] } },
                { "id": 4, "name": "tags", "required": false, "type":
                    { "type": "list", "element-id": 5, "element-required": false, "element": "string" } },
                { "id": 6, "name": "counts", "required": false, "type":
                    { "type": "map", "key-id": 7, "key": "string", "value-id": 8, "value-required": false, "value": "long" } },
            ]},
        }));
        Converter::new("t".to_owned(), &table.unwrap(), false, evolves, Conversions::default()).unwrap()
    }

    fn text(text: &str) -> Value {
        Value::String(text.to_owned())
    }

    fn object(entries: Vec<(&str, Value)>) -> Value {
        Value::Map(entries.into_iter().map(|(name, value)| (text(name), value)).collect())
    }

    fn plain(value: Value) -> Data {
        Data { schema: None, value }
    }

    #[test]
    fn an_object_becomes_a_row() {
        let counts = object(vec![("a", Value::Int64(1))]);
        let value = object(vec![
            ("counts", counts),
            ("other", Value::Null),
            ("id", Value::Int64(7)),
            ("tags", Value::Array(vec![text("a"), Value::Null])),
            ("s", object(vec![("x", Value::Int64(2))])),
        ]);
        let row = Value::Struct(vec![
            Value::Int32(7),
            Value::Struct(vec![Value::Float32(2.0)]),
            Value::Array(vec![text("a"), Value::Null]),
            Value::Map(vec![(text("a"), Value::Int64(1))]),
        ]);
        assert_eq!(converter(None).convert(&plain(value)), Ok(Converted::Row(row)));
        let value = object(vec![("other", Value::Int64(1))]);
        assert_eq!(converter(None).convert(&plain(value.clone())).unwrap_err().message, format!("other: {NO_COLUMN}"));
        let empty = plain(object(vec![("other", Value::Array(Vec::new()))]));
        assert!(converter(Some(false)).convert(&empty).unwrap_err().message.starts_with("other: an empty list"));
        let other = Field::new("other", false, Type::Long);
        let needed = Converted::Needs(vec![Edit::Add { parent: None, field: other }]);
        assert_eq!(converter(Some(false)).convert(&plain(value)), Ok(needed));
    }

    #[test]
    fn a_record_that_does_not_fit_names_its_field() {
        let cases = [
            (
                object(vec![("s", object(vec![("x", text("y"))]))]),
                "s.x: a value of type string does not fit a column of type float",
            ),
            (
                object(vec![("id", Value::Int64(1 << 40))]),
                "id: a value of type int64 does not fit a column of type int",
            ),
            (object(vec![("tags", text("a"))]), "tags: a value of type string does not fit a column of type list"),
            (text("a"), "a value of type string is not a struct"),
        ];
        for (value, cause) in cases {
            assert_eq!(
                converter(None).convert(&plain(value)).unwrap_err().message.trim_end_matches(&format!(": {REMEDY}")),
                cause
            );
        }
        let wide = plain(object(vec![("id", Value::Int64(1 << 40))]));
        let needed = Converted::Needs(vec![Edit::Widen { id: 1, kind: Type::Long }]);
        assert_eq!(converter(Some(true)).convert(&wide), Ok(needed));
    }

    #[test]
    fn a_path_does_not_depend_on_its_names_or_its_cause() {
        let error = within("s", within("a b", DataError::new("too long").into()));
        assert_eq!(error.with_path().message, "s.a b: too long");
    }

    #[test]
    fn a_schema_shows_all_edits_before_its_first_record() {
        let field =
            |name: &str, schema: ConnectSchema| ConnectField { name: name.to_owned(), schema: Arc::new(schema) };
        let inner = ConnectType::Struct(vec![
            field("x", ConnectSchema::new(ConnectType::Float64)),
            field("y", ConnectSchema::new(ConnectType::Boolean)),
        ]);
        let fields = vec![
            field("id", ConnectSchema::new(ConnectType::Int64).optional()),
            field("s", ConnectSchema::new(inner).optional()),
        ];
        let schema = Arc::new(ConnectSchema::new(ConnectType::Struct(fields)));
        let data = Data { schema: Some(Arc::clone(&schema)), value: Value::Struct(vec![Value::Int64(1), Value::Null]) };
        let mut converter = converter(Some(false));
        let needed = vec![
            Edit::Relax { id: 1 },
            Edit::Widen { id: 1, kind: Type::Long },
            Edit::Widen { id: 3, kind: Type::Double },
            Edit::Add { parent: Some(2), field: Field::new("y", false, Type::Boolean) },
        ];
        assert_eq!(converter.convert(&data), Ok(Converted::Needs(needed.clone())));
        converter.refuse(needed);
        let row = Value::Struct(vec![Value::Int32(1), Value::Null, Value::Null, Value::Null]);
        assert_eq!(converter.convert(&data), Ok(Converted::Row(row)));
    }
}
