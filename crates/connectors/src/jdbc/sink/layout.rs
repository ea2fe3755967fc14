//! [`Layout`]: which parts of a record become which columns.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::{Data, Decimal, Field, Schema, Type, Value};

use super::super::value::Cell;
use super::settings::{KeyMode, Settings};
use crate::database::conversions::Destination;
use crate::database::precision::time_unit;
use crate::unavailable::is_placeholder;

/// Where the value of a column comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Topic,
    Partition,
    Offset,
    /// The whole key.
    Key,
    /// A field of the key.
    KeyField(usize),
    /// The whole value.
    Value,
    /// A field of the value.
    ValueField(usize),
    /// The last header with the name of the column.
    Header,
}

/// A column.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) name: String,
    pub(super) schema: Arc<Schema>,
    place: Place,
}

impl Target {
    fn new(name: &str, schema: &Arc<Schema>, place: Place) -> Self {
        Self { name: name.to_owned(), schema: Arc::clone(schema), place }
    }

    fn name(&self) -> &str {
        &self.name
    }

    /// `None` for the record's coordinates, and for a field that it lacks.
    fn value<'r>(&self, record: &'r SinkRecord) -> Option<&'r Value> {
        let field = |data: &'r Data, place: usize| match &data.value {
            Value::Struct(fields) => fields.get(place),
            _ => None,
        };
        match self.place {
            Place::Topic | Place::Partition | Place::Offset => None,
            Place::Key => Some(&record.record.key.value),
            Place::KeyField(place) => field(&record.record.key, place),
            Place::Value => Some(&record.record.value.value),
            Place::ValueField(place) => field(&record.record.value, place),
            Place::Header => header(record, &self.name).map(|data| &data.value),
        }
    }

    /// Whether the record has the placeholder for a value that its source could not read.
    pub(super) fn is_unavailable(&self, record: &SinkRecord) -> bool {
        self.value(record).is_some_and(is_placeholder)
    }

    /// Whether a field of the value adds nothing to the key column with its name.
    pub(super) fn repeats(&self, key: &Self, record: &SinkRecord, to: Destination<'_>) -> bool {
        let nanoseconds = |target: &Self| match target.value(record)? {
            Value::Int32(count) => Some(time_unit(&target.schema)? * i128::from(*count)),
            Value::Int64(count) => Some(time_unit(&target.schema)? * i128::from(*count)),
            _ => None,
        };
        if let Some((key, value)) = nanoseconds(key).zip(nanoseconds(self)) {
            return key == value;
        }
        match (key.value(record), self.value(record)) {
            (_, None | Some(Value::Null)) => true,
            (Some(key), Some(value)) if key == value || is_placeholder(value) => true,
            (Some(Value::String(key)), Some(Value::Int32(value))) => key.parse() == Ok(*value),
            (Some(Value::String(key)), Some(Value::Int64(value))) => key.parse() == Ok(*value),
            (Some(Value::Int32(short)), Some(Value::Int64(long)))
            | (Some(Value::Int64(long)), Some(Value::Int32(short))) => i64::from(*short) == *long,
            _ => key.cell(record, to).ok().zip(self.cell(record, to).ok()).is_some_and(|(key, value)| {
                let (key, value) = (key.text(), value.text());
                let numbers = Decimal::parse(&key).zip(Decimal::parse(&value));
                key == value || numbers.is_some_and(|(key, value)| key.with_scale(value.scale()) == Some(value))
            }),
        }
    }

    pub(super) fn cell(&self, record: &SinkRecord, to: Destination<'_>) -> Result<Cell, DataError> {
        let value = match self.place {
            Place::Topic => return Ok(Cell::Text(record.record.topic.clone())),
            Place::Partition => return Ok(Cell::Whole(record.partition.into())),
            Place::Offset => return Ok(Cell::Whole(record.offset)),
            _ => self.value(record).ok_or_else(|| DataError::new(format!("the record has no field {}", self.name)))?,
        };
        Cell::of(&self.schema, to.or_default(Some(&self.schema), value))
    }
}

fn header<'r>(record: &'r SinkRecord, name: &str) -> Option<&'r Data> {
    record.record.headers.iter().rev().find(|(header, _)| header == name).map(|(_, data)| data)
}

/// The end of the name that the schemas of Debezium's events have.
const ENVELOPE: &str = ".Envelope";

/// The beginning of the names that SQL gives its Avro schemas.
const SQL_NAMESPACE: &str = "io.confluent.ksql.avro_schemas.";

fn has_sql_schema(data: &Data) -> bool {
    data.schema.as_ref().and_then(|schema| schema.name.as_ref()).is_some_and(|name| name.starts_with(SQL_NAMESPACE))
}

/// Whether a SQL query has written a record in Avro.
pub(super) fn is_of_sql(record: &SinkRecord) -> bool {
    has_sql_schema(&record.record.key) || has_sql_schema(&record.record.value)
}

/// Which parts of a record become which columns.
#[derive(Debug, Clone, Default)]
pub(super) struct Layout {
    /// The primary key.
    pub(super) keys: Vec<Target>,
    /// The other columns.
    pub(super) others: Vec<Target>,
    /// The fields of the value that have the name of a key column, each after that column.
    pub(super) shadowed: Vec<(Target, Target)>,
}

impl Layout {
    /// The columns of a record. One without a value has only keys.
    ///
    /// # Errors
    /// When the record has no schema, or not the fields that the properties name.
    pub(super) fn new(settings: &Settings, record: &SinkRecord) -> Result<Self, DataError> {
        let keys = keys(settings, record)?;
        let value = &record.record.value;
        let (mut others, mut shadowed) = (Vec::new(), Vec::new());
        if value.value != Value::Null {
            let schema = value.schema.as_ref().ok_or_else(|| {
                DataError::new(
                    "its value has no schema to derive columns from: the topic must be written and read with \
                     AvroConverter, JsonSchemaConverter, ProtobufConverter, or JsonConverter with schemas.enable=true, for \
                     keys and values. Records that lack a schema must be written again, into a new topic",
                )
            })?;
            match &schema.kind {
                Type::Struct(_) if schema.name.as_ref().is_some_and(|name| name.ends_with(ENVELOPE)) => {
                    return Err(DataError::new(
                        "its value is a change event: extract the row with the \
                         io.debezium.transforms.ExtractNewRecordState transformation",
                    ));
                }
                Type::Struct(fields) => others.extend(of_fields(fields, Place::ValueField)),
                Type::String => others.push(Target::new(&settings.value_column, schema, Place::Value)),
                _ => {
                    return Err(DataError::new(
                        "its value is not a struct, and only struct fields can be mapped to columns",
                    ));
                }
            }
            others.retain(|target| {
                let is_listed = settings.whitelist.is_empty() || settings.whitelist.contains(&target.name);
                let key = keys.iter().find(|key| key.name == target.name);
                let other = key.filter(|key| is_listed && key.place != target.place);
                shadowed.extend(other.map(|key| (key.clone(), target.clone())));
                is_listed && key.is_none()
            });
        }
        if keys.is_empty() && others.is_empty() {
            return Err(DataError::new("none of its fields maps to a column"));
        }
        Ok(Self { keys, others, shadowed })
    }

    /// Gives the fields that SQL has named without quotes, and so in upper case, the lower case of PostgreSQL.
    /// It changes nothing if the table has one of them in upper case.
    pub(super) fn fold_names(&mut self, record: &SinkRecord, has_column: impl Fn(&str) -> bool) {
        let taken: Vec<String> = self.keys.iter().chain(&self.others).map(|target| target.name.clone()).collect();
        let folds = |target: &&mut Target| {
            let is_of_sql = match target.place {
                Place::KeyField(_) => has_sql_schema(&record.record.key),
                Place::ValueField(_) => has_sql_schema(&record.record.value),
                _ => false,
            };
            is_of_sql && !target.name.contains(char::is_lowercase) && !taken.contains(&target.name.to_lowercase())
        };
        let folded = Vec::from_iter(self.keys.iter_mut().chain(&mut self.others).filter(folds));
        if !folded.iter().any(|target| has_column(&target.name)) {
            folded.into_iter().for_each(|target| target.name = target.name.to_lowercase());
        }
    }

    /// The names of the keys and of the other columns.
    pub(super) fn names(&self) -> (Vec<&str>, Vec<&str>) {
        (self.keys.iter().map(Target::name).collect(), self.others.iter().map(Target::name).collect())
    }
}

fn of_fields(fields: &[Field], place: fn(usize) -> Place) -> impl Iterator<Item = Target> {
    fields.iter().enumerate().map(move |(number, field)| Target::new(&field.name, &field.schema, place(number)))
}

fn keys(settings: &Settings, record: &SinkRecord) -> Result<Vec<Target>, DataError> {
    let names = &settings.key_fields;
    let required = |kind| Arc::new(Schema::new(kind));
    let all: Vec<Target> = match settings.key_mode {
        KeyMode::None => return Ok(Vec::new()),
        KeyMode::Kafka => {
            let kinds = [(Type::String, Place::Topic), (Type::Int32, Place::Partition), (Type::Int64, Place::Offset)];
            let targets =
                names.iter().zip(kinds).map(|(name, (kind, place))| Target::new(name, &required(kind), place));
            return Ok(targets.collect());
        }
        KeyMode::RecordKey => return of_key(names, &record.record.key),
        KeyMode::RecordValue => {
            let schema = record.record.value.schema.as_deref();
            of_fields(schema.map_or(&[], Schema::fields), Place::ValueField).collect()
        }
        KeyMode::RecordHeader => {
            let headers = record.record.headers.iter();
            let targets =
                headers.filter_map(|(name, data)| Some(Target::new(name, data.schema.as_ref()?, Place::Header)));
            targets.collect()
        }
    };
    chosen(names, all, if settings.key_mode == KeyMode::RecordHeader { "headers" } else { "value" })
}

fn of_key(names: &[String], key: &Data) -> Result<Vec<Target>, DataError> {
    let schema = key.schema.as_ref().filter(|_| key.value != Value::Null);
    let schema =
        schema.ok_or_else(|| DataError::new("it has no key or no key schema, and pk.mode=record_key requires both"))?;
    match (&schema.kind, names) {
        (Type::Struct(fields), names) => chosen(names, of_fields(fields, Place::KeyField).collect(), "key"),
        (Type::Array(_) | Type::Map(..), _) => Err(DataError::new("its key is an array or a map")),
        (_, [name]) => Ok(vec![Target::new(name, schema, Place::Key)]),
        _ => Err(DataError::new(
            "its key is a single value: if it should have fields, write it to a new topic and read it with a \
             key.converter that has schemas; otherwise pk.fields must specify its column",
        )),
    }
}

/// The columns with these names in their order, or all if there are no names.
fn chosen(names: &[String], all: Vec<Target>, part: &str) -> Result<Vec<Target>, DataError> {
    if names.is_empty() {
        return match all.is_empty() {
            true => Err(DataError::new(format!("its {part} has no field for the primary key"))),
            false => Ok(all),
        };
    }
    let find = |name: &String| {
        let found = all.iter().rev().find(|target| target.name == *name).cloned();
        found.ok_or_else(|| DataError::new(format!("pk.fields specifies {name}, which is missing from its {part}")))
    };
    names.iter().map(find).collect()
}
