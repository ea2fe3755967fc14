//! [`Columns`]: the values of records by column, with the levels that say where they stood.
//!
//! A definition level counts the optional and repeated fields above a value that are there. A repetition level is 0 for
//! the first value of a record, else the number of the innermost list that goes on.

use std::io::Write;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Schema, Type, Value};
use parquet::basic::Type as Physical;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FixedLenByteArray, FixedLenByteArrayType, FloatType,
    Int32Type, Int64Type,
};
use parquet::errors::Result as ParquetResult;
use parquet::file::writer::{SerializedColumnWriter, SerializedRowGroupWriter};
use parquet::schema::types::ColumnDescPtr;

/// The levels of a value take as many bytes.
const LEVELS: usize = 4;

/// The values of records by column, with the levels that say where they stood.
#[derive(Debug)]
pub(crate) struct Columns {
    columns: Vec<Column>,
    /// The numbers of levels and values of each column that belong to records of the file.
    kept: Vec<(usize, usize)>,
    bytes: usize,
    staged_bytes: usize,
}

#[derive(Debug)]
struct Column {
    has_definitions: bool,
    has_repetitions: bool,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    values: Values,
}

#[derive(Debug)]
enum Values {
    Boolean(Vec<bool>),
    Int32(Vec<i32>),
    Int64(Vec<i64>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    Bytes(Vec<ByteArray>),
    /// All of one length.
    Fixed {
        len: usize,
        values: Vec<FixedLenByteArray>,
    },
}

/// Why a record does not match the schema of the columns.
#[derive(Debug)]
pub(crate) struct Mismatch {
    pub(crate) cause: String,
    /// Whether a required value is null. Otherwise a value has the wrong type.
    pub(crate) is_null: bool,
}

/// Where a value stands.
#[derive(Debug, Clone, Copy)]
struct Place {
    definition: i16,
    repetition: i16,
    /// The lists around it.
    lists: i16,
}

impl Columns {
    pub(crate) fn new(descriptions: &[ColumnDescPtr]) -> Result<Self, DataError> {
        let column = |description: &ColumnDescPtr| {
            let values = match description.physical_type() {
                Physical::BOOLEAN => Values::Boolean(Vec::new()),
                Physical::INT32 => Values::Int32(Vec::new()),
                Physical::INT64 => Values::Int64(Vec::new()),
                Physical::FLOAT => Values::Float(Vec::new()),
                Physical::DOUBLE => Values::Double(Vec::new()),
                Physical::BYTE_ARRAY => Values::Bytes(Vec::new()),
                Physical::FIXED_LEN_BYTE_ARRAY => {
                    let len = usize::try_from(description.type_length()).unwrap_or_default();
                    Values::Fixed { len, values: Vec::new() }
                }
                other => return Err(DataError::new(format!("unsupported column type {other}"))),
            };
            Ok(Column {
                has_definitions: description.max_def_level() > 0,
                has_repetitions: description.max_rep_level() > 0,
                definitions: Vec::new(),
                repetitions: Vec::new(),
                values,
            })
        };
        let columns: Vec<Column> = descriptions.iter().map(column).collect::<Result<_, _>>()?;
        Ok(Self { kept: vec![(0, 0); columns.len()], columns, bytes: 0, staged_bytes: 0 })
    }

    /// Whether there is no record.
    pub(crate) fn is_empty(&self) -> bool {
        self.kept.iter().all(|(levels, _)| *levels == 0)
    }

    /// The memory that the records take, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Divides a record, in the place of one that was not kept.
    pub(crate) fn stage(&mut self, schema: &Schema, value: &Value) -> Result<(), Mismatch> {
        self.forget_staged();
        let mut divider = Divider { columns: &mut self.columns, at: 0, bytes: 0 };
        divider.value(schema, value, false, Place { definition: 0, repetition: 0, lists: 0 })?;
        self.staged_bytes = divider.bytes;
        Ok(())
    }

    /// Takes the values out that belong to no record of the file.
    fn forget_staged(&mut self) {
        self.staged_bytes = 0;
        for (column, (levels, values)) in self.columns.iter_mut().zip(&self.kept) {
            column.definitions.truncate(*levels);
            column.repetitions.truncate(*levels);
            column.values.truncate(*values);
        }
    }

    /// Adds the record to the file.
    pub(crate) fn keep(&mut self) {
        self.bytes += std::mem::take(&mut self.staged_bytes);
        self.mark();
    }

    fn mark(&mut self) {
        self.kept = self.columns.iter().map(|column| (column.definitions.len(), column.values.len())).collect();
    }

    /// Writes all records as a row group, and forgets them.
    pub(crate) fn write<W: Write + Send>(&mut self, group: &mut SerializedRowGroupWriter<'_, W>) -> ParquetResult<()> {
        self.forget_staged();
        for column in &mut self.columns {
            let Some(writer) = group.next_column()? else { break };
            column.write(writer)?;
            column.definitions.clear();
            column.repetitions.clear();
            column.values.truncate(0);
        }
        self.bytes = 0;
        self.mark();
        Ok(())
    }
}

impl Column {
    fn write(&self, mut writer: SerializedColumnWriter<'_>) -> ParquetResult<()> {
        match &self.values {
            Values::Boolean(values) => self.write_values::<BoolType>(&mut writer, values)?,
            Values::Int32(values) => self.write_values::<Int32Type>(&mut writer, values)?,
            Values::Int64(values) => self.write_values::<Int64Type>(&mut writer, values)?,
            Values::Float(values) => self.write_values::<FloatType>(&mut writer, values)?,
            Values::Double(values) => self.write_values::<DoubleType>(&mut writer, values)?,
            Values::Bytes(values) => self.write_values::<ByteArrayType>(&mut writer, values)?,
            Values::Fixed { values, .. } => self.write_values::<FixedLenByteArrayType>(&mut writer, values)?,
        }
        writer.close()
    }

    fn write_values<T: DataType>(&self, writer: &mut SerializedColumnWriter<'_>, values: &[T::T]) -> ParquetResult<()> {
        let definitions = self.has_definitions.then_some(self.definitions.as_slice());
        let repetitions = self.has_repetitions.then_some(self.repetitions.as_slice());
        writer.typed::<T>().write_batch(values, definitions, repetitions).map(drop)
    }
}

impl Values {
    fn len(&self) -> usize {
        match self {
            Self::Boolean(values) => values.len(),
            Self::Int32(values) => values.len(),
            Self::Int64(values) => values.len(),
            Self::Float(values) => values.len(),
            Self::Double(values) => values.len(),
            Self::Bytes(values) => values.len(),
            Self::Fixed { values, .. } => values.len(),
        }
    }

    fn truncate(&mut self, len: usize) {
        match self {
            Self::Boolean(values) => values.truncate(len),
            Self::Int32(values) => values.truncate(len),
            Self::Int64(values) => values.truncate(len),
            Self::Float(values) => values.truncate(len),
            Self::Double(values) => values.truncate(len),
            Self::Bytes(values) => values.truncate(len),
            Self::Fixed { values, .. } => values.truncate(len),
        }
    }

    /// Appends a value. Returns its size, or `None` if it does not fit the column.
    fn push(&mut self, value: &Value) -> Option<usize> {
        match (self, value) {
            (Self::Boolean(values), Value::Boolean(value)) => values.push(*value),
            (Self::Int32(values), Value::Int8(value)) => values.push((*value).into()),
            (Self::Int32(values), Value::Int16(value)) => values.push((*value).into()),
            (Self::Int32(values), Value::Int32(value)) => values.push(*value),
            (Self::Int64(values), Value::Int64(value)) => values.push(*value),
            (Self::Float(values), Value::Float32(value)) => values.push(*value),
            (Self::Double(values), Value::Float64(value)) => values.push(*value),
            (Self::Bytes(values), Value::String(value)) => {
                values.push(value.clone().into_bytes().into());
                return Some(size_of::<ByteArray>() + value.len());
            }
            (Self::Bytes(values), Value::Bytes(value)) => {
                values.push(value.clone().into());
                return Some(size_of::<ByteArray>() + value.len());
            }
            (Self::Fixed { len, values }, Value::Bytes(value)) if value.len() == *len => {
                values.push(ByteArray::from(value.clone()).into());
                return Some(size_of::<ByteArray>() + value.len());
            }
            _ => return None,
        }
        Some(size_of::<u64>())
    }
}

/// Walks through a record and its schema, from column to column.
struct Divider<'c> {
    columns: &'c mut [Column],
    /// The next column.
    at: usize,
    bytes: usize,
}

impl Divider<'_> {
    fn value(&mut self, schema: &Schema, value: &Value, is_optional: bool, mut place: Place) -> Result<(), Mismatch> {
        let value = match (value, &schema.default) {
            (Value::Null, Some(default)) if !is_optional => default,
            _ => value,
        };
        match (value, is_optional) {
            (Value::Null, true) => {
                self.nothing(schema, place);
                return Ok(());
            }
            (Value::Null, false) => {
                return Err(Mismatch { cause: format!("a required {} is null", schema.kind.name()), is_null: true });
            }
            (_, true) => place.definition += 1,
            (_, false) => {}
        }
        match (&schema.kind, value) {
            (Type::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
                for (field, value) in fields.iter().zip(values) {
                    self.value(&field.schema, value, field.schema.is_optional, place)
                        .map_err(|error| Mismatch { cause: format!("{}: {}", field.name, error.cause), ..error })?;
                }
                Ok(())
            }
            (Type::Array(items), Value::Array(elements)) => {
                self.list(elements, place, &[items], |divider, element, place| {
                    divider.value(items, element, items.is_optional, place)
                })
            }
            (Type::Map(keys, values), Value::Map(entries)) => {
                self.list(entries, place, &[keys, values], |divider, (key, value), place| {
                    divider.value(keys, key, false, place)?;
                    divider.value(values, value, values.is_optional, place)
                })
            }
            (Type::Struct(_) | Type::Array(_) | Type::Map(..), _) => Err(unfit(schema, value)),
            _ => {
                let size = self.next(place).and_then(|column| column.values.push(value));
                self.bytes += size.ok_or_else(|| unfit(schema, value))?;
                Ok(())
            }
        }
    }

    /// Walks through the columns of each element again.
    fn list<T>(
        &mut self,
        elements: &[T],
        place: Place,
        schemas: &[&Schema],
        mut element: impl FnMut(&mut Self, &T, Place) -> Result<(), Mismatch>,
    ) -> Result<(), Mismatch> {
        let first = self.at;
        if elements.is_empty() {
            schemas.iter().for_each(|schema| self.nothing(schema, place));
        }
        let mut inner = Place { definition: place.definition + 1, lists: place.lists + 1, ..place };
        for value in elements {
            self.at = first;
            element(self, value, inner)?;
            inner.repetition = inner.lists;
        }
        Ok(())
    }

    /// Notes in all columns of a schema that there is no value.
    fn nothing(&mut self, schema: &Schema, place: Place) {
        match &schema.kind {
            Type::Struct(fields) => fields.iter().for_each(|field| self.nothing(&field.schema, place)),
            Type::Array(items) => self.nothing(items, place),
            Type::Map(keys, values) => [keys, values].into_iter().for_each(|schema| self.nothing(schema, place)),
            _ => _ = self.next(place),
        }
    }

    /// Appends the levels to the next column.
    fn next(&mut self, place: Place) -> Option<&mut Column> {
        let column = self.columns.get_mut(self.at)?;
        self.at += 1;
        self.bytes += LEVELS;
        column.definitions.push(place.definition);
        column.repetitions.push(place.repetition);
        Some(column)
    }
}

fn unfit(schema: &Schema, value: &Value) -> Mismatch {
    let cause = format!("a value of type {} does not match type {}", value.type_name(), schema.kind.name());
    Mismatch { cause, is_null: false }
}
