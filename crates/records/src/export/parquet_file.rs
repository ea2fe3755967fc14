//! Writes rows of scalars as a Parquet file, one row group at a time.

use std::io::{self, Write};
use std::sync::Arc;

use ottla_connect_api::data::Decimal;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::{Type, TypePtr};

use super::column::{Column, ColumnType, PRECISION};
use crate::tree::Tree;

/// Memory for the rows of a row group.
pub(super) const ROW_GROUP_BYTES: usize = 32 << 20;
/// Bytes of a decimal with 38 digits.
const DECIMAL_BYTES: usize = 16;

/// Each row has a cell for every column.
pub(super) fn write(
    columns: &[Column],
    rows: &mut dyn Iterator<Item = io::Result<Vec<Tree>>>,
    out: &mut (dyn Write + Send),
) -> Result<()> {
    let fields = columns.iter().map(field).collect::<Result<Vec<_>>>()?;
    let schema = Type::group_type_builder("schema").with_fields(fields).build()?;
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let mut file = SerializedFileWriter::new(out, Arc::new(schema), Arc::new(properties))?;
    let mut rows = rows.peekable();
    while rows.peek().is_some() {
        // For each column, the definition levels and the values that are not null.
        let mut buffers = vec![(Vec::<i16>::new(), Vec::<Tree>::new()); columns.len()];
        let mut bytes = 0;
        while let Some(row) = rows.next_if(|_| bytes < ROW_GROUP_BYTES) {
            for ((levels, values), cell) in buffers.iter_mut().zip(row?) {
                bytes += size_of::<i16>() + cell.scalar().map_or(0, |text| size_of::<Tree>() + text.len());
                levels.push(i16::from(cell != Tree::Null));
                values.extend((cell != Tree::Null).then_some(cell));
            }
        }
        let mut group = file.next_row_group()?;
        for (column, (levels, values)) in columns.iter().zip(buffers) {
            let mut writer = group.next_column()?.ok_or_else(mismatch)?;
            write_column(writer.untyped(), column.column_type(), &values, Some(&levels))?;
            writer.close()?;
        }
        group.close()?;
    }
    file.close().map(drop)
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

fn write_column(
    writer: &mut ColumnWriter<'_>,
    kind: ColumnType,
    values: &[Tree],
    levels: Option<&[i16]>,
) -> Result<usize> {
    fn all<T>(values: &[Tree], convert: impl Fn(&Tree) -> Option<T>) -> Result<Vec<T>> {
        values.iter().map(|value| convert(value).ok_or_else(mismatch)).collect()
    }
    match (writer, kind) {
        (ColumnWriter::BoolColumnWriter(writer), _) => {
            writer.write_batch(&all(values, |value| Some(*value == Tree::Bool(true)))?, levels, None)
        }
        (ColumnWriter::Int32ColumnWriter(writer), _) => {
            writer.write_batch(&all(values, |value| i32::try_from(kind.integer(value)?).ok())?, levels, None)
        }
        (ColumnWriter::Int64ColumnWriter(writer), _) => {
            writer.write_batch(&all(values, |value| kind.integer(value))?, levels, None)
        }
        (ColumnWriter::DoubleColumnWriter(writer), _) => {
            writer.write_batch(&all(values, |value| value.scalar()?.parse::<f64>().ok())?, levels, None)
        }
        (ColumnWriter::ByteArrayColumnWriter(writer), _) => {
            writer.write_batch(&all(values, |value| value.scalar().map(ByteArray::from))?, levels, None)
        }
        (ColumnWriter::FixedLenByteArrayColumnWriter(writer), ColumnType::Decimal { scale }) => {
            writer.write_batch(&all(values, |value| decimal(value, scale))?, levels, None)
        }
        _ => Err(mismatch()),
    }
}

fn decimal(value: &Tree, scale: u32) -> Option<FixedLenByteArray> {
    let integer = Decimal::integer(value.scalar()?, scale.cast_signed())?;
    let sign: u8 = if integer.first()? & 0x80 == 0 { 0 } else { 0xff };
    let mut bytes = vec![sign; DECIMAL_BYTES.checked_sub(integer.len())?];
    bytes.extend(integer);
    Some(ByteArray::from(bytes).into())
}

fn mismatch() -> ParquetError {
    ParquetError::General("a value does not match the type of its column".to_owned())
}
