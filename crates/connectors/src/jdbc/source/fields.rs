//! [`Fields`]: the schema of a table's records, and the values of its rows.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Decimal, Field, Logical, Schema, Type, Value};

use super::super::database::{Column, Kind};
use super::super::value::{Cell, timestamp_ms};
use crate::database::precision::Precision;
use crate::warnings;

/// The scale of decimal numbers whose column has none.
const MOST_SCALE: i32 = 127;
/// The most digits that every number of 64 bits has.
const MOST_DIGITS: i32 = 18;
/// The parameter of a decimal number with its digits.
const PRECISION: &str = "connect.decimal.precision";

/// `numeric.mapping`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NumericMapping {
    /// Decimal numbers stay such.
    None,
    /// Those without digits after the point become whole numbers.
    PrecisionOnly,
    /// Those that fit into 64 bits become whole or floating-point numbers.
    BestFit,
    /// All with digits after the point become floating-point numbers.
    BestFitEagerDouble,
}

/// The schema of a table's records, and the values of its rows.
#[derive(Debug)]
pub(super) struct Fields {
    columns: Vec<Column>,
    pub(super) schema: Arc<Schema>,
    /// The place of each field among the columns. Columns of other types have none.
    places: Vec<usize>,
}

impl Fields {
    /// The fields of columns; `name` is the table.
    pub(super) fn new(name: Option<&str>, columns: Vec<Column>, mapping: NumericMapping) -> Self {
        let (mut fields, mut places) = (Vec::with_capacity(columns.len()), Vec::with_capacity(columns.len()));
        for (place, column) in columns.iter().enumerate() {
            let Some(schema) = schema(&column.kind, mapping) else {
                warnings::QUERY_COLUMN.report(&format!("{}.{}", name.unwrap_or("query"), column.name));
                continue;
            };
            let schema = if column.is_optional { schema.optional() } else { schema };
            fields.push(Field { name: column.name.clone(), schema: Arc::new(schema) });
            places.push(place);
        }
        let mut schema = Schema::new(Type::Struct(fields));
        schema.name = name.map(str::to_owned);
        Self { columns, schema: Arc::new(schema), places }
    }

    /// Whether these are the fields of the columns.
    pub(super) fn are_of(&self, columns: &[Column]) -> bool {
        self.columns == columns
    }

    /// The value of a record.
    pub(super) fn value(&self, row: &[Cell]) -> Result<Value, DataError> {
        let fields = self.schema.fields().iter().zip(&self.places).map(|(field, place)| {
            let cell = row.get(*place).unwrap_or(&Cell::Null);
            let subject = || format!("{}.{}", self.schema.name.as_deref().unwrap_or("query"), field.name);
            match (cell, &field.schema.kind) {
                (Cell::Time(us) | Cell::Timestamp(us), _) if us % 1_000 != 0 && ![i64::MAX, i64::MIN].contains(us) => {
                    warnings::QUERY_MICROSECONDS.report(&subject());
                }
                (Cell::Decimal(number), Type::Float64) if !Precision::Float64.keeps_decimal(number) => {
                    warnings::QUERY_DOUBLE.report(&subject());
                }
                _ => {}
            }
            value(&field.schema, cell).ok_or_else(|| {
                DataError::new(format!(
                    "column {} has the value {}, which is invalid for its field",
                    field.name,
                    cell.text()
                ))
            })
        });
        Ok(Value::Struct(fields.collect::<Result<_, _>>()?))
    }

    /// The place of a column, in this case of letters or in another.
    pub(super) fn place(&self, name: &str) -> Option<usize> {
        let exact = self.columns.iter().position(|column| column.name == name);
        exact.or_else(|| self.columns.iter().position(|column| column.name.eq_ignore_ascii_case(name)))
    }
}

fn schema(kind: &Kind, mapping: NumericMapping) -> Option<Schema> {
    let kind = match kind {
        Kind::Boolean => Type::Boolean,
        Kind::Int8 => Type::Int8,
        Kind::Int16 => Type::Int16,
        Kind::Int32 => Type::Int32,
        Kind::Int64 => Type::Int64,
        Kind::Float32 => Type::Float32,
        Kind::Float64 => Type::Float64,
        Kind::Text => Type::String,
        Kind::Bytes => Type::Bytes,
        Kind::Date => return Some(Logical::Date.schema()),
        Kind::Time => return Some(Logical::Time.schema()),
        Kind::Timestamp => return Some(Logical::Timestamp.schema()),
        Kind::Numeric { precision, scale } => return Some(numeric(*precision, *scale, mapping)),
        Kind::Decimal { precision, scale } => return Some(numeric(*precision, Some(*scale), NumericMapping::None)),
        Kind::Other(_) => return None,
    };
    Some(Schema::new(kind))
}

fn numeric(precision: i32, scale: Option<i32>, mapping: NumericMapping) -> Schema {
    let fits = (1..=MOST_DIGITS).contains(&precision);
    // A negative scale adds zeros.
    let digits = precision - scale.unwrap_or(0).min(0);
    let is_whole = fits && digits <= MOST_DIGITS && scale.is_some_and(|scale| scale <= 0);
    let has_fraction = scale.is_some_and(|scale| scale > 0);
    match mapping {
        NumericMapping::PrecisionOnly if is_whole && scale == Some(0) => whole(digits),
        NumericMapping::BestFit | NumericMapping::BestFitEagerDouble if is_whole => whole(digits),
        NumericMapping::BestFit if has_fraction && fits => Schema::new(Type::Float64),
        NumericMapping::BestFitEagerDouble if has_fraction => Schema::new(Type::Float64),
        _ => {
            let mut schema = Logical::Decimal { scale: scale.unwrap_or(MOST_SCALE) }.schema();
            schema.parameters.insert(PRECISION.to_owned(), precision.to_string());
            schema
        }
    }
}

/// The shortest type for numbers with so many digits.
fn whole(digits: i32) -> Schema {
    Schema::new(match digits {
        ..=2 => Type::Int8,
        3..=4 => Type::Int16,
        5..=9 => Type::Int32,
        _ => Type::Int64,
    })
}

/// A cell as the value of a field. `None` if it does not fit.
fn value(schema: &Schema, cell: &Cell) -> Option<Value> {
    if let Some(logical) = schema.logical() {
        return Some(match (logical, cell) {
            (Logical::Decimal { scale }, Cell::Decimal(number)) => {
                Value::Bytes(number.with_scale(scale)?.to_bytes().into())
            }
            (Logical::Date, Cell::Date(days)) => Value::Int32(*days),
            (Logical::Time, Cell::Time(us)) => Value::Int32(i32::try_from(us / 1_000).ok()?),
            (Logical::Timestamp, Cell::Timestamp(us)) => Value::Int64(timestamp_ms(*us)),
            (_, Cell::Null) if schema.is_optional => Value::Null,
            _ => return None,
        });
    }
    let whole = || match cell {
        Cell::Whole(value) => Some(*value),
        Cell::Decimal(number) => whole_number(number),
        _ => None,
    };
    Some(match (&schema.kind, cell) {
        (_, Cell::Null) if schema.is_optional => Value::Null,
        (Type::Boolean, Cell::Boolean(value)) => Value::Boolean(*value),
        (Type::Int8, _) => Value::Int8(whole()?.try_into().ok()?),
        (Type::Int16, _) => Value::Int16(whole()?.try_into().ok()?),
        (Type::Int32, _) => Value::Int32(whole()?.try_into().ok()?),
        (Type::Int64, _) => Value::Int64(whole()?),
        (Type::Float32, Cell::Single(value)) => Value::Float32(*value),
        (Type::Float64, Cell::Double(value)) => Value::Float64(*value),
        (Type::Float64, Cell::Decimal(number)) => Value::Float64(number.to_string().parse().ok()?),
        (Type::String, Cell::Text(text)) => Value::String(text.clone()),
        (Type::Bytes, Cell::Bytes(bytes)) => Value::Bytes(bytes.clone()),
        _ => return None,
    })
}

/// A decimal number without digits after the point, if it has at most 64 bits.
pub(super) fn whole_number(number: &Decimal) -> Option<i64> {
    number.with_scale(0)?.to_string().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_numbers_become_others_as_the_mapping_says() {
        use NumericMapping::{BestFit, BestFitEagerDouble, None as Never, PrecisionOnly};
        let kind = |precision, scale, mapping| schema(&Kind::Numeric { precision, scale }, mapping).unwrap();
        let cases = [
            (10, Some(0), PrecisionOnly, Some(Type::Int64)),
            (4, Some(0), PrecisionOnly, Some(Type::Int16)),
            (4, Some(2), PrecisionOnly, None),
            (4, Some(2), BestFit, Some(Type::Float64)),
            (30, Some(2), BestFit, None),
            (30, Some(2), BestFitEagerDouble, Some(Type::Float64)),
            (5, Some(-3), BestFit, Some(Type::Int32)),
            (0, None, BestFit, None),
            (0, None, BestFitEagerDouble, None),
            (10, Some(0), Never, None),
        ];
        for (precision, scale, mapping, expected) in cases {
            let schema = kind(precision, scale, mapping);
            let found = schema.logical().is_none().then(|| schema.kind.clone());
            assert_eq!(found, expected, "{precision} {scale:?} {mapping:?}");
        }
        assert_eq!(kind(0, None, Never).logical(), Some(Logical::Decimal { scale: MOST_SCALE }));
    }

    #[test]
    fn rows_have_the_fields_of_their_columns() {
        let column = |name: &str, kind, is_optional| Column {
            name: name.to_owned(),
            kind,
            is_optional,
            is_numbered: false,
            is_local: false,
        };
        let columns = vec![
            column("id", Kind::Int32, false),
            column("box", Kind::Other("box".to_owned()), true),
            column("Price", Kind::Numeric { precision: 5, scale: Some(2) }, true),
        ];
        let fields = Fields::new(Some("orders"), columns, NumericMapping::None);
        assert_eq!((fields.schema.fields().len(), fields.place("price")), (2, Some(2)));
        let price = Cell::Decimal(Decimal::parse("1.5").unwrap());
        let row = fields.value(&[Cell::Whole(7), Cell::Null, price]);
        assert_eq!(row, Ok(Value::Struct(vec![Value::Int32(7), Value::Bytes(vec![0, 150].into())])));
        let error = fields.value(&[Cell::Null, Cell::Null, Cell::Null]).unwrap_err();
        assert!(error.to_string().contains("column id"), "{error}");
    }
}
