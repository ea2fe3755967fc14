//! [`Table`]: the records that rows of a table make.

use std::sync::{Arc, Once};

use mysql_async::Value as Raw;
use ottla_connect_api::DataError;
use ottla_connect_api::data::{Schema, Value};

use super::super::inexact::{EXCLUDE, MICROSECONDS, UNKNOWN_TYPE, lossy_column};
use super::super::names::TableId;
use super::super::shape::{Column, Row, Shape};
use super::charset::Charset;
use super::declaration::Declaration;
use super::kind::Kind;
use super::settings::Settings;
use super::times::Times;
use super::value::{Origin, logged_timestamp};

const ZERO_DATE: &str = "it has a zero or invalid date; set event.converting.failure.handling.mode=warn to emit null, or \
                         1970-01-01 in a NOT NULL column, or add the column to column.exclude.list";
const UNSIGNED: &str = "it has a value of 2^63 or above; set bigint.unsigned.handling.mode=precise";
const INVALID_TEXT: &str = "it has text that is invalid in its character set; add the column to column.exclude.list, or set \
                            event.converting.failure.handling.mode=warn to emit null";

/// Until when the present row of a table is valid whose earlier rows the server keeps: the greatest time, in seconds
/// with 32 bits. Newer servers have 32 bits without a sign, which the driver reads with one.
const ENDLESS: [&[u8]; 2] = [b"2147483647.999999", b"-1.999999"];

/// A column whose values records have.
#[derive(Debug)]
struct Shown {
    /// Its place in the rows of the server.
    place: usize,
    name: String,
    kind: Kind,
    charset: Charset,
    is_required: bool,
    is_key: bool,
    /// Whether the key or the value of records contains the column.
    is_used: bool,
    /// Completed when a replaced value was logged.
    logged: Once,
}

/// The records that rows of a table make.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) id: TableId,
    pub(super) shape: Shape,
    pub(super) times: Option<Times>,
    /// The position of `row_end`, if the log also contains earlier versions of rows.
    row_end: Option<usize>,
    columns: Vec<Shown>,
}

impl Table {
    pub(super) fn new(
        id: TableId,
        declaration: &Declaration,
        source: &Arc<Schema>,
        settings: &Settings,
    ) -> Result<Self, DataError> {
        let (mut shown, mut shaped) = (Vec::new(), Vec::new());
        for (place, column) in declaration.columns.iter().enumerate() {
            let Some(schema) = column.kind.schema(&settings.forms) else {
                if !settings.omits_unknown && settings.common.columns.has(&id, &column.name)? {
                    let remedy = if column.kind == Kind::Other { EXCLUDE } else { UNKNOWN_TYPE };
                    return Err(lossy_column(&id, &column.name, remedy));
                }
                continue;
            };
            let default = column.default.as_ref();
            let default = default.and_then(|default| default.value(&column.kind, column.is_required, &settings.forms));
            let schema = Schema { is_optional: !column.is_required, default, ..schema };
            shaped.push(Column { name: column.name.clone(), schema, origin: column.origin.clone() });
            shown.push(Shown {
                place,
                name: column.name.clone(),
                kind: column.kind.clone(),
                charset: column.charset.clone(),
                is_required: column.is_required,
                is_key: false,
                is_used: false,
                logged: Once::new(),
            });
        }
        let shape = Shape::new(&settings.common, &id, &shaped, &declaration.key, source)?;
        for column in &mut shown {
            column.is_key = shape.key_columns().any(|name| name == column.name);
            column.is_used = shape.uses(&column.name);
        }
        let row_end = declaration.is_versioned.then_some(declaration.columns.len() + 1);
        Ok(Self { id, shape, times: None, row_end, columns: shown })
    }

    /// Whether a row of the log is one that queries see, and not an earlier version of it.
    pub(super) fn is_present(&self, raw: &[Raw]) -> bool {
        self.row_end.is_none_or(|place| matches!(raw.get(place), Some(Raw::Bytes(end)) if ENDLESS.contains(&&**end)))
    }

    /// The values of a row.
    pub(super) fn row(&self, mut raw: Vec<Raw>, is_logged: bool, settings: &Settings) -> Result<Row, DataError> {
        if let Some(times) = &self.times {
            times.decode(&mut raw);
        }
        let value = |column: &Shown| {
            // Each column is shown once.
            let raw = raw.get_mut(column.place).map_or(Raw::NULL, |raw| std::mem::replace(raw, Raw::NULL));
            let origin = if is_logged { Origin::Log(&column.charset) } else { Origin::Query };
            self.value(column, raw, origin, settings)
        };
        self.columns.iter().map(value).collect()
    }

    fn value(&self, column: &Shown, mut raw: Raw, origin: Origin<'_>, settings: &Settings) -> Result<Value, DataError> {
        // Snapshots omit trailing zeros, as in Debezium. In a key, that would select another partition.
        if column.is_key && matches!(column.kind, Kind::Timestamp(_)) {
            raw = logged_timestamp(raw);
        }
        let is_null = raw == Raw::NULL;
        let null = || if column.is_required { column.kind.zero(&settings.forms) } else { Value::Null };
        let (substitute, remedy) = match (column.kind.value(raw, origin, &settings.forms), &column.kind) {
            (Some(Value::Null), _) if is_null => return Ok(null()),
            (Some(Value::Null), _) => (null(), ZERO_DATE),
            (Some(value @ Value::Int64(..0)), Kind::Whole { is_unsigned: true, .. }) if !settings.wraps_unsigned => {
                (value, UNSIGNED)
            }
            (Some(value), _) => return Ok(value),
            (None, Kind::Time(_)) => (Value::Null, MICROSECONDS),
            (None, Kind::Text) => (Value::Null, INVALID_TEXT),
            (None, _) => (Value::Null, EXCLUDE),
        };
        if column.is_used {
            settings.common.on_failure.allow(&self.id, &column.name, remedy, &column.logged)?;
        }
        Ok(substitute)
    }
}
