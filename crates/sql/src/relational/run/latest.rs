//! Operators that keep one row for each key.

use super::Result;
use super::encoding::{Reader, digest, put_int, put_row, put_slice, put_sorted, row_bytes};
use super::operator::{Change, Context, Operator, TimeColumn, millis};
use crate::ast::SortOrder;
use crate::relational::plan::VERSION_FIELDS;
use crate::value::Value;

/// Turns the records of a table into changes. The value of a key is its record's partition, timestamp and row.
pub(super) struct Latest {
    pub(super) keys: Vec<usize>,
}

impl Operator for Latest {
    fn apply(&self, Change { mut row, .. }: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let version = row.split_off(row.len() - VERSION_FIELDS.len());
        let [Value::Boolean(is_deleted), Value::Integer(partition), timestamp] = &version[..] else { return Ok(None) };
        let (partition, timestamp_ms) = (i64::from(*partition), millis(timestamp).unwrap_or(0));
        let Some(key) = context.group_key(&row, &self.keys, None, 1) else { return Ok(None) };
        let (stored, mut value) = (context.state.get(&key)?, Vec::with_capacity(128));
        [partition, timestamp_ms].into_iter().for_each(|number| put_int(&mut value, number));
        let (row_at, mut is_changed) = (value.len(), true);
        put_row(&mut value, &row);
        if let Some(stored) = &stored {
            let mut reader = Reader(stored);
            // A key moves when its topic gains partitions, and offsets cannot order the records of two partitions.
            if (reader.int()? != partition) & (reader.int()? > timestamp_ms) {
                return Ok(None);
            }
            is_changed = *is_deleted || *reader.0 != value[row_at..];
            if is_changed {
                context.emit(reader.row(row.len())?, -1);
            }
        }
        context.state.put(&key, (!is_deleted).then_some(&value), stored.is_some());
        if is_changed && !is_deleted {
            context.emit(row, 1);
        }
        Ok(None)
    }
}

/// Keeps the first row of each partition. The value of a partition is the sort key and the row.
pub(super) struct First {
    pub(super) partition: Vec<usize>,
    pub(super) order: Vec<(usize, SortOrder)>,
    pub(super) time: Option<TimeColumn>,
}

impl Operator for First {
    fn apply(&self, Change { mut row, weight, .. }: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let Some(key) = context.group_key(&row, &self.partition, self.time, weight) else { return Ok(None) };
        let (stored, mut sort_key) = (context.state.get(&key)?, Vec::with_capacity(32));
        self.order.iter().for_each(|(index, order)| put_sorted(&mut sort_key, &row[*index], *order));
        if let Some(stored) = &stored {
            let mut reader = Reader(stored);
            // Ties are broken as in other window functions.
            let order = sort_key[..].cmp(reader.slice()?).then_with(|| digest(&row_bytes(&row)).cmp(&digest(reader.0)));
            if order.is_ge() {
                return Ok(None);
            }
            let mut old = reader.row(row.len())?;
            old.push(Value::Bigint(1));
            context.emit(old, -1);
        }
        let mut value = Vec::with_capacity(128);
        put_slice(&mut value, &sort_key);
        put_row(&mut value, &row);
        context.state.put(&key, Some(&value), stored.is_some());
        row.push(Value::Bigint(1));
        context.emit(row, 1);
        Ok(None)
    }
}
