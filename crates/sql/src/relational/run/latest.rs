//! Operators that keep one row for each key.

use super::Result;
use super::encoding::{Reader, SortKey, digest, put_int, put_row, put_slice, put_sort_keys, row_bytes};
use super::operator::{Change, Context, Operator, TimeColumn, millis};
use crate::relational::plan::VERSION_FIELDS;
use crate::value::Value;

/// Stands for the row of a tombstone. No value begins with this byte.
const DELETED: &[u8] = &[0];

/// Turns the records of a table into changes.
///
/// A key moves when its topic gains partitions, and offsets cannot order the records of two partitions. So the state of
/// a key has the last record of each partition, even a tombstone, and the one with the greatest timestamp is its row.
pub(super) struct Latest {
    pub(super) keys: Vec<usize>,
}

/// A record's timestamp, its partition, and the bytes of its row.
type Version<'b> = (i64, i64, &'b [u8]);

fn versions(bytes: &[u8], width: usize) -> Result<Vec<Version<'_>>> {
    let (mut reader, mut all) = (Reader(bytes), Vec::new());
    while !reader.0.is_empty() {
        let (partition, timestamp_ms, rest) = (reader.int()?, reader.int()?, reader.0);
        if rest.starts_with(DELETED) { reader.take(1).map(drop) } else { reader.row(width).map(drop) }?;
        all.push((timestamp_ms, partition, &rest[..rest.len() - reader.0.len()]));
    }
    Ok(all)
}

impl Operator for Latest {
    fn apply(&self, Change { mut row, .. }: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let version = row.split_off(row.len() - VERSION_FIELDS.len());
        let [Value::Boolean(is_deleted), Value::Integer(partition), timestamp] = &version[..] else { return Ok(None) };
        let Some(key) = context.group_key(&row, &self.keys, None, 1) else { return Ok(None) };
        let (stored, bytes) = (context.state.get(&key)?, if *is_deleted { DELETED.to_vec() } else { row_bytes(&row) });
        let mut all = versions(stored.as_deref().unwrap_or_default(), row.len())?;
        let old = all.iter().max().map_or(DELETED, |version| version.2);
        all.retain(|version| version.1 != i64::from(*partition));
        all.push((millis(timestamp).unwrap_or(0), (*partition).into(), &bytes));
        let mut value = Vec::with_capacity(bytes.len() + 16);
        for (timestamp_ms, partition, row) in &all {
            [*partition, *timestamp_ms].into_iter().for_each(|number| put_int(&mut value, number));
            value.extend_from_slice(row);
        }
        context.state.put(&key, Some(&value), stored.is_some());
        let new = all.iter().max().map_or(DELETED, |version| version.2);
        if old != new && old != DELETED {
            context.emit(Reader(old).row(row.len())?, -1);
        }
        if old != new && new != DELETED {
            context.emit(if new == bytes { row } else { Reader(new).row(row.len())? }, 1);
        }
        Ok(None)
    }
}

/// Keeps the first row of each partition. The value of a partition is the sort key and the row.
pub(super) struct First {
    pub(super) partition: Vec<usize>,
    pub(super) order: Vec<SortKey>,
    pub(super) time: Option<TimeColumn>,
}

impl Operator for First {
    fn apply(&self, Change { mut row, weight, .. }: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let Some(key) = context.group_key(&row, &self.partition, self.time, weight) else { return Ok(None) };
        let (stored, mut sort_key) = (context.state.get(&key)?, Vec::with_capacity(32));
        put_sort_keys(&mut sort_key, &self.order, &row);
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
