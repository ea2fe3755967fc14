//! [`ParquetDecoder`]: the rows of a Parquet file. It asks the store for what it needs, and for no piece twice in a
//! row.

use std::io::Read;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use ottla_connect_api::DataError;
use ottla_connect_api::data::{Data, Field as ConnectField, Logical, Schema, Type, Value};
use ottla_env::task;
use ottla_object_store::path::Path;
use ottla_object_store::{ObjectStore, ObjectStoreExt as _};
use parquet::basic::{ConvertedType, Repetition, Type as Physical};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::reader::{ChunkReader, FileReader as _, Length, SerializedFileReader};
use parquet::record::reader::RowIter;
use parquet::record::{Field, Row};
use parquet::schema::types::Type as Parquet;

use super::super::stored::StoredFile;
use super::{Decoder, Next};

/// The bytes that a reader asks for at a time.
const PIECE: u64 = if cfg!(test) { 7 } else { 1 << 20 };
/// How deeply schemas contain each other at most.
const MAX_DEPTH: usize = 100;

/// The rows of a Parquet file.
pub(super) struct ParquetDecoder {
    schema: Arc<Schema>,
    rows: RowIter<'static>,
}

impl std::fmt::Debug for ParquetDecoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ParquetDecoder").finish_non_exhaustive()
    }
}

/// A file in a store.
#[derive(Debug, Clone)]
struct Remote {
    store: Arc<dyn ObjectStore>,
    path: Path,
    size: u64,
}

/// Reads a file from a position on.
struct Pieces {
    remote: Remote,
    at: u64,
    piece: Bytes,
}

impl Remote {
    fn range(&self, start: u64, len: u64) -> Result<Bytes, ottla_object_store::Error> {
        let end = start.saturating_add(len).min(self.size);
        if start >= end { Ok(Bytes::new()) } else { task::wait(self.store.get_range(&self.path, start..end)) }
    }
}

impl Length for Remote {
    fn len(&self) -> u64 {
        self.size
    }
}

impl ChunkReader for Remote {
    type T = Pieces;

    fn get_read(&self, start: u64) -> ParquetResult<Pieces> {
        Ok(Pieces { remote: self.clone(), at: start, piece: Bytes::new() })
    }

    fn get_bytes(&self, start: u64, length: usize) -> ParquetResult<Bytes> {
        let bytes = self.range(start, length as u64).map_err(|error| ParquetError::External(error.into()))?;
        if bytes.len() == length { Ok(bytes) } else { Err(ParquetError::EOF("the file is too short".to_owned())) }
    }
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        if self.piece.is_empty() {
            self.piece = self.remote.range(self.at, PIECE).map_err(std::io::Error::other)?;
            self.at += self.piece.len() as u64;
        }
        let len = buffer.len().min(self.piece.len());
        if let Some(buffer) = buffer.get_mut(..len) {
            self.piece.copy_to_slice(buffer);
        }
        Ok(len)
    }
}

fn failed(error: impl std::fmt::Display) -> DataError {
    DataError::new(format!("the file is not a readable Parquet file: {error}"))
}

impl ParquetDecoder {
    pub(super) fn open(store: &Arc<dyn ObjectStore>, file: &StoredFile) -> Result<Self, DataError> {
        let remote = Remote { store: Arc::clone(store), path: file.path.clone(), size: file.size };
        let reader = task::blocking_here(|| SerializedFileReader::new(remote)).map_err(failed)?;
        let root = reader.metadata().file_metadata().schema().clone();
        let schema = Schema::new(Type::Struct(fields(&root, 0)?)).named(root.name());
        Ok(Self { schema: Arc::new(schema), rows: RowIter::from_file_into(Box::new(reader)) })
    }
}

impl Decoder for ParquetDecoder {
    fn push(&mut self, _: &[u8]) -> Result<(), DataError> {
        Ok(())
    }

    fn end(&mut self) -> Result<(), DataError> {
        Ok(())
    }

    fn next(&mut self) -> Result<Next, DataError> {
        let Some(row) = task::blocking_here(|| self.rows.next()) else { return Ok(Next::End) };
        let value = group(&self.schema, &row.map_err(failed)?)?;
        Ok(Next::Record(Data { schema: Some(Arc::clone(&self.schema)), value }))
    }
}

fn fields(group: &Parquet, depth: usize) -> Result<Vec<ConnectField>, DataError> {
    let field = |field: &Arc<Parquet>| {
        Ok(ConnectField { name: field.name().to_owned(), schema: Arc::new(schema(field, depth + 1)?) })
    };
    group.get_fields().iter().map(field).collect()
}

/// Connect's schema of a field.
fn schema(field: &Parquet, depth: usize) -> Result<Schema, DataError> {
    if depth >= MAX_DEPTH {
        return Err(DataError::new("the schema is nested too deeply"));
    }
    let info = field.get_basic_info();
    let only = |group: &Parquet| group.get_fields().first().cloned();
    let schema = match info.converted_type() {
        ConvertedType::LIST => {
            let repeated = only(field).ok_or_else(|| DataError::new("a list has no elements"))?;
            // The repeated field is the element itself in files of older writers.
            let has_element = repeated.is_group() && repeated.get_fields().len() == 1 && repeated.name() != "array";
            let element = if has_element { only(&repeated).unwrap_or(repeated) } else { repeated };
            Schema::new(Type::Array(Arc::new(self::schema(&element, depth + 1)?)))
        }
        ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE => {
            let entry = only(field);
            let parts = entry.as_ref().map(|entry| entry.get_fields()).unwrap_or_default();
            let [key, value] = parts else { return Err(DataError::new("a map has no keys and values")) };
            let inner = |part| self::schema(part, depth + 1).map(Arc::new);
            Schema::new(Type::Map(inner(key)?, inner(value)?))
        }
        _ if field.is_group() => Schema::new(Type::Struct(fields(field, depth + 1)?)),
        _ => column(field),
    };
    let is_optional = info.has_repetition() && info.repetition() == Repetition::OPTIONAL;
    Ok(if is_optional { schema.optional() } else { schema })
}

fn column(field: &Parquet) -> Schema {
    let kind = match (field.get_basic_info().converted_type(), field.get_physical_type()) {
        (ConvertedType::DECIMAL, _) => return Logical::Decimal { scale: field.get_scale() }.schema(),
        (ConvertedType::DATE, _) => return Logical::Date.schema(),
        (ConvertedType::TIME_MILLIS, _) => return Logical::Time.schema(),
        (ConvertedType::TIMESTAMP_MILLIS | ConvertedType::TIMESTAMP_MICROS, _) => return Logical::Timestamp.schema(),
        (ConvertedType::UTF8 | ConvertedType::ENUM | ConvertedType::JSON, _) => Type::String,
        (ConvertedType::INT_8, _) => Type::Int8,
        (ConvertedType::INT_16, _) => Type::Int16,
        (_, Physical::BOOLEAN) => Type::Boolean,
        (_, Physical::INT32) => Type::Int32,
        (_, Physical::INT64) => Type::Int64,
        (_, Physical::FLOAT) => Type::Float32,
        (_, Physical::DOUBLE) => Type::Float64,
        (_, Physical::INT96) => return Logical::Timestamp.schema(),
        (_, Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY) => Type::Bytes,
    };
    Schema::new(kind)
}

/// The struct of a row.
fn group(schema: &Schema, row: &Row) -> Result<Value, DataError> {
    let values = schema.fields().iter().zip(row.get_column_iter());
    let values =
        values.map(|(field, (name, value))| self::value(&field.schema, value).map_err(|error| error.context(name)));
    values.collect::<Result<_, _>>().map(Value::Struct)
}

fn value(schema: &Schema, field: &Field) -> Result<Value, DataError> {
    Ok(match (&schema.kind, field) {
        (_, Field::Null) => Value::Null,
        (Type::Struct(_), Field::Group(row)) => group(schema, row)?,
        (Type::Array(items), Field::ListInternal(list)) => {
            Value::Array(list.elements().iter().map(|element| value(items, element)).collect::<Result<_, DataError>>()?)
        }
        (Type::Map(keys, values), Field::MapInternal(map)) => {
            let entries = map.entries().iter().map(|(key, entry)| Ok((value(keys, key)?, value(values, entry)?)));
            Value::Map(entries.collect::<Result<_, DataError>>()?)
        }
        (_, Field::Bool(value)) => Value::Boolean(*value),
        (_, Field::Byte(number)) => Value::Int8(*number),
        (_, Field::Short(number)) => Value::Int16(*number),
        (_, Field::Int(number) | Field::Date(number) | Field::TimeMillis(number)) => Value::Int32(*number),
        (_, Field::Long(number) | Field::TimestampMillis(number)) => Value::Int64(*number),
        (_, Field::TimestampMicros(number)) if number % 1_000 == 0 => Value::Int64(number / 1_000),
        (_, Field::TimestampMicros(_)) => {
            let cause = "a Connect timestamp cannot hold microseconds; rewrite the column as an integer or a string";
            return Err(DataError::needs_operator(cause));
        }
        (_, Field::Float(number)) => Value::Float32(*number),
        (_, Field::Double(number)) => Value::Float64(*number),
        (_, Field::Str(text)) => Value::String(text.clone()),
        (_, Field::Bytes(bytes)) => Value::Bytes(bytes.data().to_vec().into()),
        (_, Field::Decimal(number)) => Value::Bytes(number.data().to_vec().into()),
        _ => return Err(DataError::new("a value does not match the schema of its file")),
    })
}
