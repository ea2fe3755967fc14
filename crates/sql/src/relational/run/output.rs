//! Turns the changes of a view into the records of its compacted topic.

use std::fmt::Write as _;

use super::encoding::{Reader, digest, put_int, put_slice, row_bytes};
use super::operator::{Change, Context, Operator, with_int};
use super::{Result, Row};
use crate::value::Value;

/// A longer key is replaced by its hash, so that it fits in the index of a database.
const MAX_KEY_BYTES: usize = 200;

/// The result of a view whose rows can be retracted.
pub(super) struct Output {
    pub(super) columns: Vec<usize>,
    /// The unique columns, if there are any.
    pub(super) key: Option<Vec<usize>>,
    /// Whether a row is always retracted before the next one with its key is added, so that no state is needed.
    pub(super) is_ordered: bool,
}

fn hex(bytes: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(digest(bytes)))
}

/// The values as a JSON array, or their hash.
fn key_text<'v>(values: impl Iterator<Item = &'v Value> + Clone) -> String {
    let mut text = String::with_capacity(48) + "[";
    for value in values.clone() {
        text.push_str(if text.len() > 1 { "," } else { "" });
        let written = match value {
            Value::Null => write!(text, "null"),
            Value::Boolean(value) => write!(text, "{value}"),
            Value::Integer(value) | Value::Time(value) | Value::Date(value) => write!(text, "{value}"),
            Value::Bigint(value) | Value::Timestamp(value) => write!(text, "{value}"),
            Value::Decimal(value) => write!(text, "{}", value.to_plain_string()),
            Value::String(value) => write!(text, "{}", serde_json::Value::from(&**value)),
            _ => Err(std::fmt::Error),
        };
        if written.is_err() || text.len() >= MAX_KEY_BYTES {
            return hex(&row_bytes(values));
        }
    }
    text + "]"
}

/// The row that the record of a key has.
fn visible<'r>(rows: &[(&'r [u8], i64)]) -> Option<&'r [u8]> {
    rows.iter().rfind(|(_, weight)| *weight > 0).map(|(row, _)| *row)
}

impl Output {
    /// While changes are on their way, a key can have several rows. Its state lists them, and its record has the last.
    fn keep_latest(&self, key: &[u8], row: Row, weight: i64, context: &mut Context<'_>) -> Result<Option<Option<Row>>> {
        let (stored, bytes) = (context.state.get(key)?, row_bytes(&row));
        let (mut reader, mut rows) = (Reader(stored.as_deref().unwrap_or_default()), Vec::new());
        while !reader.0.is_empty() {
            rows.push((reader.slice()?, reader.int()?));
        }
        let old = visible(&rows);
        match rows.iter_mut().find(|(known, _)| **known == *bytes) {
            Some((_, known)) => *known += weight,
            None => rows.push((&bytes, weight)),
        }
        let mut value = Vec::with_capacity(bytes.len() + 16);
        for (row, weight) in rows.iter().filter(|(_, weight)| *weight != 0) {
            put_slice(&mut value, row);
            put_int(&mut value, *weight);
        }
        context.state.put(key, (!value.is_empty()).then_some(&value), stored.is_some());
        Ok(match visible(&rows) {
            new if new == old => None,
            Some(new) if new == bytes => Some(Some(row)),
            new => Some(new.map(|new| Reader(new).row(row.len())).transpose()?),
        })
    }
}

impl Operator for Output {
    fn apply(&self, mut change: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let rest = if self.key.is_none() { change.split_off() } else { None };
        let (row, weight) =
            (Row::from_iter(self.columns.iter().map(|index| change.row[*index].clone())), change.weight);
        let text = match &self.key {
            Some(key) => key_text(key.iter().map(|index| &change.row[*index])),
            None => hex(&row_bytes(&row)),
        };
        if self.is_ordered {
            context.out.records.push((text, (weight > 0).then_some(row)));
            return Ok(None);
        }
        let mut key = context.key();
        key.extend_from_slice(text.as_bytes());
        if self.key.is_some() {
            let record = self.keep_latest(&key, row, weight, context)?;
            context.out.records.extend(record.map(|row| (text, row)));
            return Ok(None);
        }
        let old = context.state.get(&key)?.map_or(Ok(0), |stored| Reader(&stored).int())?;
        let new = old + weight;
        context.state.put(&key, (new != 0).then(|| with_int(&[], new)).as_deref(), old != 0);
        let copies = old.min(new).max(0)..old.max(new);
        context.out.records.extend(copies.map(|copy| (format!("{text}-{copy}"), (weight > 0).then(|| row.clone()))));
        Ok(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_json_unless_they_are_long_or_binary() {
        let values = [Value::string("a\",b"), Value::Null, Value::Bigint(-7), Value::Decimal("1.50".parse().unwrap())];
        assert_eq!(key_text(values.iter()), r#"["a\",b",null,-7,1.50]"#);
        assert_eq!(key_text([].iter()), "[]");
        for value in [Value::string("x".repeat(MAX_KEY_BYTES)), Value::Double(1.5)] {
            assert_eq!(key_text([value].iter()).len(), 32);
        }
    }
}
