//! [`Fields`]: the schema of a table's records, and the values of its rows.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Decimal, Field, Logical, Schema, Type, Value};

use super::super::clock::Clock;
use super::super::database::{Column, Kind};
use super::super::value::Cell;
use super::granularity::Granularity;
use crate::database::precision::Precision;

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
    /// All with digits after the point become floating-point numbers, even if that rounds them.
    BestFitEagerDouble,
}

/// How records represent numbers and times.
#[derive(Debug, Clone)]
pub(super) struct Formats {
    pub(super) numeric: NumericMapping,
    pub(super) granularity: Granularity,
    pub(super) clock: Clock,
}

/// The schema of a table's records, and the values of its rows.
#[derive(Debug)]
pub(super) struct Fields {
    pub(super) columns: Vec<Column>,
    pub(super) schema: Arc<Schema>,
    formats: Formats,
}

impl Fields {
    /// The fields of columns; `name` is the table.
    pub(super) fn new(name: Option<&str>, columns: Vec<Column>, formats: Formats) -> Self {
        let field = |column: &Column| {
            let schema = schema(&column.kind, &formats);
            // A topic can have older records without such a field, and a registry only lets optional ones be added.
            let is_optional = column.is_optional || matches!(column.kind, Kind::Other(_));
            Field { name: column.name.clone(), schema: Arc::new(if is_optional { schema.optional() } else { schema }) }
        };
        let mut schema = Schema::new(Type::Struct(columns.iter().map(field).collect()));
        schema.name = name.map(str::to_owned);
        Self { columns, schema: Arc::new(schema), formats }
    }

    /// Whether these are the fields of the columns.
    pub(super) fn are_of(&self, columns: &[Column]) -> bool {
        self.columns == columns
    }

    /// The value of a record. Fails if a field cannot represent its column's value exactly.
    pub(super) fn value(&self, row: &[Cell]) -> Result<Value, DataError> {
        let Formats { numeric, granularity, clock } = &self.formats;
        let fields = self.schema.fields().iter().zip(row).map(|(field, cell)| {
            let value = match cell {
                Cell::Time(us) => granularity.value(*us, true, clock),
                Cell::Timestamp(us) => granularity.value(*us, false, clock),
                Cell::Decimal(number)
                    if field.schema.kind == Type::Float64
                        && *numeric != NumericMapping::BestFitEagerDouble
                        && !Precision::Float64.keeps_decimal(number) =>
                {
                    Err("a double would round it; set numeric.mapping to none to keep its digits, or to \
                         best_fit_eager_double to round it")
                }
                _ => value(&field.schema, cell)
                    .ok_or("it does not fit the type of its field; cast the column to a decimal or to text in query"),
            };
            value.map_err(|cause| {
                let table = self.schema.name.as_ref().map(|name| format!(" of table {name}")).unwrap_or_default();
                DataError::needs_operator(format!("cannot copy a value of column {}{table}: {cause}", field.name))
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

fn schema(kind: &Kind, formats: &Formats) -> Schema {
    let kind = match kind {
        Kind::Boolean => Type::Boolean,
        Kind::Int8 => Type::Int8,
        Kind::Int16 => Type::Int16,
        Kind::Int32 => Type::Int32,
        Kind::Int64 => Type::Int64,
        Kind::Float32 => Type::Float32,
        Kind::Float64 => Type::Float64,
        Kind::Text | Kind::Other(_) => Type::String,
        Kind::Bytes => Type::Bytes,
        Kind::Date => return Logical::Date.schema(),
        Kind::Time => return formats.granularity.schema(Logical::Time),
        Kind::Timestamp => return formats.granularity.schema(Logical::Timestamp),
        Kind::Numeric { precision, scale } => return numeric(*precision, *scale, formats.numeric),
        Kind::Decimal { precision, scale } => return numeric(*precision, Some(*scale), NumericMapping::None),
    };
    Schema::new(kind)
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
        let kind = |precision, scale, mapping| numeric(precision, scale, mapping);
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
            is_key: false,
            is_local: false,
        };
        let columns = vec![
            column("id", Kind::Int32, false),
            column("box", Kind::Other("box".to_owned()), false),
            column("Price", Kind::Numeric { precision: 18, scale: Some(2) }, true),
        ];
        let value = |numeric, id, price| {
            let formats = Formats { numeric, granularity: Granularity::parse(""), clock: Clock::default() };
            let fields = Fields::new(Some("orders"), columns.clone(), formats);
            assert_eq!((fields.schema.fields()[1].schema.is_optional, fields.place("price")), (true, Some(2)));
            fields.value(&[id, Cell::Text("(1,1)".to_owned()), Cell::Decimal(Decimal::parse(price).unwrap())])
        };
        let row = |price| Ok(Value::Struct(vec![Value::Int32(7), Value::String("(1,1)".to_owned()), price]));
        assert_eq!(value(NumericMapping::None, Cell::Whole(7), "1.5"), row(Value::Bytes(vec![0, 150].into())));
        assert!(value(NumericMapping::None, Cell::Null, "1").unwrap_err().message.contains("column id"));
        let long = "9999999999999999.99";
        assert_eq!(value(NumericMapping::BestFit, Cell::Whole(7), "0.10"), row(Value::Float64(0.1)));
        assert_eq!(value(NumericMapping::BestFitEagerDouble, Cell::Whole(7), long), row(Value::Float64(1e16)));
        let error = value(NumericMapping::BestFit, Cell::Whole(7), long).unwrap_err();
        assert!(!error.allows_restart() && error.message.contains("column Price of table orders"), "{error}");
    }
}
