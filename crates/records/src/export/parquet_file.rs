//! Writes rows of scalars as a Parquet file, one row group at a time.

use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::data::Decimal;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::{Type, TypePtr};

use super::column::{Column, ColumnType, PRECISION};
use super::rows::Cell;

/// Memory for the rows of a row group.
pub(super) const ROW_GROUP_BYTES: usize = 32 << 20;
/// Bytes of a decimal with 38 digits.
const DECIMAL_BYTES: usize = 16;

/// The cells of a column in the current row group.
#[derive(Default)]
struct Cells {
    /// The definition levels: 0 for null.
    levels: Vec<i16>,
    /// The values that are not null, and the end of each.
    text: String,
    ends: Vec<usize>,
}

pub(super) struct ParquetFile<'f> {
    file: SerializedFileWriter<&'f mut (dyn Write + Send)>,
    columns: Vec<(ColumnType, Cells)>,
    /// The memory that the current row group takes while it is written.
    bytes: usize,
}

impl<'f> ParquetFile<'f> {
    pub(super) fn new(columns: &[Column], out: &'f mut (dyn Write + Send)) -> Result<Self> {
        let fields = columns.iter().map(field).collect::<Result<Vec<_>>>()?;
        let schema = Type::group_type_builder("schema").with_fields(fields).build()?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let file = SerializedFileWriter::new(out, Arc::new(schema), Arc::new(properties))?;
        let columns = columns.iter().map(|column| (column.column_type(), Cells::default())).collect();
        Ok(Self { file, columns, bytes: 0 })
    }

    /// The row has a cell for every column.
    pub(super) fn add(&mut self, row: &[Cell<'_>]) -> Result<()> {
        for ((_, cells), cell) in self.columns.iter_mut().zip(row) {
            self.bytes += size_of::<i16>();
            cells.levels.push(i16::from(!matches!(cell, Cell::Null)));
            if let Cell::Text(text) | Cell::Literal(text) = cell {
                self.bytes += size_of::<ByteArray>() + text.len();
                cells.text.push_str(text);
                cells.ends.push(cells.text.len());
            }
        }
        if self.bytes < ROW_GROUP_BYTES { Ok(()) } else { self.write_row_group() }
    }

    pub(super) fn close(mut self) -> Result<()> {
        if self.bytes > 0 {
            self.write_row_group()?;
        }
        self.file.close().map(drop)
    }

    fn write_row_group(&mut self) -> Result<()> {
        self.bytes = 0;
        let mut group = self.file.next_row_group()?;
        for (kind, cells) in &mut self.columns {
            let mut writer = group.next_column()?.ok_or_else(mismatch)?;
            write_column(writer.untyped(), *kind, std::mem::take(cells))?;
            writer.close()?;
        }
        group.close().map(drop)
    }
}

fn field(column: &Column) -> Result<TypePtr> {
    let of = |physical, logical| Type::primitive_type_builder(&column.name, physical).with_logical_type(logical);
    let unit = TimeUnit::MICROS;
    let builder = match column.column_type() {
        ColumnType::Boolean => of(Physical::BOOLEAN, None),
        ColumnType::Integer => of(Physical::INT64, None),
        ColumnType::Decimal { scale } => {
            let (scale, precision) = (scale.cast_signed(), PRECISION.cast_signed());
            of(Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::decimal(scale, precision)))
                .with_length(DECIMAL_BYTES as i32)
                .with_precision(precision)
                .with_scale(scale)
        }
        ColumnType::Double => of(Physical::DOUBLE, None),
        ColumnType::Text => of(Physical::BYTE_ARRAY, Some(LogicalType::String)),
        ColumnType::Date => of(Physical::INT32, Some(LogicalType::Date)),
        ColumnType::Time => of(Physical::INT64, Some(LogicalType::time(false, unit))),
        ColumnType::Timestamp { is_utc } => of(Physical::INT64, Some(LogicalType::timestamp(is_utc, unit))),
    };
    builder.with_repetition(Repetition::OPTIONAL).build().map(Arc::new)
}

fn write_column(writer: &mut ColumnWriter<'_>, kind: ColumnType, cells: Cells) -> Result<usize> {
    fn all<'t, T>(values: impl Iterator<Item = &'t str>, convert: impl Fn(&str) -> Option<T>) -> Result<Vec<T>> {
        values.map(|value| convert(value).ok_or_else(mismatch)).collect()
    }
    let Cells { levels, text, ends } = cells;
    let ranges = || ends.iter().scan(0, |start, end| Some(std::mem::replace(start, *end)..*end));
    let (values, levels) = (|| ranges().map(|range| &text[range]), Some(levels.as_slice()));
    match (writer, kind) {
        (ColumnWriter::BoolColumnWriter(writer), _) => {
            writer.write_batch(&all(values(), |value| value.parse::<bool>().ok())?, levels, None)
        }
        (ColumnWriter::Int32ColumnWriter(writer), _) => {
            writer.write_batch(&all(values(), |value| i32::try_from(kind.integer(value)?).ok())?, levels, None)
        }
        (ColumnWriter::Int64ColumnWriter(writer), _) => {
            writer.write_batch(&all(values(), |value| kind.integer(value))?, levels, None)
        }
        (ColumnWriter::DoubleColumnWriter(writer), _) => {
            writer.write_batch(&all(values(), |value| value.parse::<f64>().ok())?, levels, None)
        }
        (ColumnWriter::ByteArrayColumnWriter(writer), _) => {
            let bytes = Bytes::from(text);
            writer.write_batch(&Vec::from_iter(ranges().map(|range| bytes.slice(range).into())), levels, None)
        }
        (ColumnWriter::FixedLenByteArrayColumnWriter(writer), ColumnType::Decimal { scale }) => {
            writer.write_batch(&all(values(), |value| decimal(value, scale))?, levels, None)
        }
        _ => Err(mismatch()),
    }
}

fn decimal(value: &str, scale: u32) -> Option<FixedLenByteArray> {
    let integer = Decimal::integer(value, scale.cast_signed())?;
    let sign: u8 = if integer.first()? & 0x80 == 0 { 0 } else { 0xff };
    let mut bytes = vec![sign; DECIMAL_BYTES];
    bytes[DECIMAL_BYTES.checked_sub(integer.len())?..].copy_from_slice(&integer);
    Some(ByteArray::from(bytes).into())
}

fn mismatch() -> ParquetError {
    ParquetError::General("a value does not match the type of its column".to_owned())
}
