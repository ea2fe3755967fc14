//! [`Over`]: window functions. It stores each partition in sort order, with the results that each row was emitted with.
//!
//! ```text
//! partition | 0                                         with a limit: the first key that is beyond it
//! partition | 1 | sort key | digest of the row | copy   the number of copies, the row, and its results
//! ```
//! A change only leaves a mark. At the next flush, a [`Walk`] recomputes the rows from there until they stay the same.
//! The functions that a walk cannot continue are recomputed for their whole [`partition`].

use super::accumulator::Aggregator;
use super::encoding::{DIGEST_BYTES, Reader, SortKey, after, digest, put_int, put_slice, put_sort_keys, row_bytes};
use super::operator::{Change, Context, Operator, TimeColumn, successor, ticks, with_ticks};
use super::partition;
use super::walk::Walk;
use super::{Result, Row};
use crate::relational::plan::Frame;
use crate::value::Value;

/// The bytes of a key after its sort key.
pub(super) const TIE_BYTES: usize = DIGEST_BYTES + size_of::<u32>();
/// Up to this limit, reading a partition from its start is cheaper than searching for the row before a change.
const SMALL_LIMIT: i64 = if cfg!(test) { 1 } else { 16 };

pub(super) enum Function {
    RowNumber,
    Rank,
    DenseRank,
    Offset { column: usize, offset: i64, default: Option<usize> },
    Aggregate(Aggregator, Frame),
    Value { column: usize, position: Option<i64>, frame: Frame },
    Ntile(i64),
    PercentRank,
    CumeDist,
}

pub(super) struct Over {
    pub(super) partition: Vec<usize>,
    pub(super) order: Vec<SortKey>,
    pub(super) functions: Vec<Function>,
    pub(super) width: usize,
    pub(super) limit: Option<(usize, i64)>,
    /// Whether no row is ever retracted, so that rows beyond the limit are deleted.
    pub(super) is_append_only: bool,
    pub(super) time: Option<TimeColumn>,
    /// Whether a change makes it compute its whole partition again.
    pub(super) reads_partitions: bool,
}

/// The value of a row's entry.
pub(super) struct Stored<'b> {
    /// Counts only in the entry of the first copy.
    pub(super) copies: i64,
    pub(super) row: &'b [u8],
    /// Empty unless the row has been emitted: the results, and then what those of the next row are computed from.
    pub(super) computed: &'b [u8],
}

impl<'b> Stored<'b> {
    pub(super) fn read(value: &'b [u8]) -> Result<Self> {
        let mut reader = Reader(value);
        Ok(Self { copies: reader.int()?, row: reader.slice()?, computed: reader.0 })
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let mut value = Vec::with_capacity(self.row.len() + self.computed.len() + 8);
        put_int(&mut value, self.copies);
        put_slice(&mut value, self.row);
        value.extend_from_slice(self.computed);
        value
    }
}

/// How a walk begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// At a change, which can also affect the rows before it.
    AtChange,
    /// Where the previous batch ended.
    Continued,
    /// The same, after the limit was reached.
    BeyondLimit,
}

/// The data of a mark.
pub(super) struct Mark {
    pub(super) start: Start,
    /// The length of the prefix that the rows of the partition share.
    pub(super) prefix: usize,
    /// The walk must not end before this key.
    pub(super) horizon: Vec<u8>,
}

impl Mark {
    pub(super) fn read(data: &[u8]) -> Result<Self> {
        let mut reader = Reader(data);
        let start = match reader.int()? {
            0 => Start::AtChange,
            1 => Start::Continued,
            _ => Start::BeyondLimit,
        };
        Ok(Self { start, prefix: reader.number()?, horizon: reader.0.to_vec() })
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let mut data = Vec::with_capacity(self.horizon.len() + 4);
        [self.start as i64, self.prefix as i64].into_iter().for_each(|number| put_int(&mut data, number));
        data.extend_from_slice(&self.horizon);
        data
    }
}

/// The key of a partition's limit, given the prefix of its rows.
pub(super) fn limit_key(prefix: &[u8]) -> Vec<u8> {
    [&prefix[..prefix.len().saturating_sub(1)], &[0]].concat()
}

impl Over {
    pub(super) fn frames(&self) -> impl Iterator<Item = Frame> {
        self.functions
            .iter()
            .filter_map(|one| if let Function::Aggregate(_, frame) = one { Some(*frame) } else { None })
    }

    /// How many rows before and after a row its results depend on, apart from ranges and running totals.
    pub(super) fn reach(&self) -> (usize, usize) {
        let offsets = self.functions.iter().flat_map(|function| match function {
            Function::Offset { offset, .. } => [*offset, 0],
            Function::Aggregate(_, Frame::Rows { start, end }) => [start.unwrap_or(0), *end],
            _ => [0, 0],
        });
        let (first, last) = offsets.fold((0, 0), |(first, last), offset| (offset.min(first), offset.max(last)));
        (first.unsigned_abs() as usize, last as usize)
    }

    /// How the keys begin of the rows whose sort value follows that of a row by a distance. `None` for a null.
    pub(super) fn moved(&self, prefix: &[u8], row: &[Value], distance: i64) -> Option<Vec<u8>> {
        let (by, mut key) = (self.order.first()?, prefix.to_vec());
        let moved = ticks(&row[by.index])?.saturating_add(if by.order.is_descending { -distance } else { distance });
        by.put(&mut key, &with_ticks(&row[by.index], moved));
        Some(key)
    }

    /// The row with the results that it was emitted with.
    pub(super) fn emitted(&self, stored: &Stored<'_>) -> Result<Option<Row>> {
        if stored.computed.is_empty() {
            return Ok(None);
        }
        let mut row = Reader(stored.row).row(self.width)?;
        row.append(&mut Reader(stored.computed).row(self.functions.len())?);
        Ok(Some(row))
    }

    /// Marks the rows whose results can depend on a row. `key` is that of its last copy.
    fn mark(&self, key: &[u8], prefix: usize, row: &[Value], context: &mut Context<'_>) {
        let (rows, peers) = (&key[..prefix], &key[..key.len() - TIE_BYTES]);
        let (mut start, mut horizon) = (&key[..key.len() - size_of::<u32>()], successor(key));
        for frame in self.frames() {
            let (first, last) = match frame {
                Frame::Rows { .. } | Frame::General { .. } => continue,
                Frame::Partition => (rows, None),
                Frame::Range { preceding } => (peers, preceding.and_then(|distance| self.moved(rows, row, distance))),
            };
            (start, horizon) = (start.min(first), horizon.max(after(last.as_deref().unwrap_or(first))));
        }
        if self.reads_partitions || self.limit.is_some_and(|(_, limit)| limit <= SMALL_LIMIT) {
            start = rows;
        }
        let data = Mark { start: Start::AtChange, prefix, horizon }.bytes();
        // The marks of one key differ only in their horizons, which end their data.
        match context.marks.get_mut(start) {
            Some(known) => *known = data.max(std::mem::take(known)),
            None => _ = context.marks.insert(start.to_vec(), data),
        }
    }
}

impl Operator for Over {
    fn apply(&self, mut change: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let Some(mut key) = context.group_key(&change.row, &self.partition, self.time, change.weight) else {
            return Ok(None);
        };
        key.push(1);
        let prefix = key.len();
        let limit = if self.limit.is_some() { context.state.get(&limit_key(&key))? } else { None };
        let is_beyond = |key: &[u8]| limit.as_ref().is_some_and(|limit| *key >= **limit);
        put_sort_keys(&mut key, &self.order, &change.row);
        if self.is_append_only && is_beyond(&key) {
            return Ok(None);
        }
        let (rest, row) = (change.split_off(), row_bytes(&change.row));
        key.extend_from_slice(&digest(&row));
        let copy_key =
            |copy: i64| Ok::<_, ottla_streams::BoxError>([&key[..], &u32::try_from(copy)?.to_be_bytes()].concat());
        let first_key = copy_key(0)?;
        let first = context.state.get(&first_key)?;
        let mut first_copy =
            first.as_deref().map_or(Ok(Stored { copies: 0, row: &row, computed: &[] }), Stored::read)?;
        let (old, new) = (first_copy.copies, (first_copy.copies + change.weight).max(0));
        if self.is_append_only && is_beyond(&copy_key(old)?) || old == new {
            return Ok(None);
        }
        for copy in old.max(1)..new {
            context.state.put(&copy_key(copy)?, Some(&Stored { copies: 0, row: &row, computed: &[] }.bytes()), false);
        }
        for copy in new..old {
            let value = if copy == 0 { first.clone() } else { context.state.get(&copy_key(copy)?)? };
            let emitted = value.as_deref().map(|value| self.emitted(&Stored::read(value)?)).transpose()?.flatten();
            context.out.changes.extend(emitted.map(|row| (row, -1)));
            context.state.delete(&copy_key(copy)?);
        }
        if new > 0 {
            first_copy.copies = new;
            context.state.put(&first_key, Some(&first_copy.bytes()), first.is_some());
        }
        if !is_beyond(&copy_key(old.min(new))?) {
            self.mark(&copy_key(old.max(new) - 1)?, prefix, &change.row, context);
        }
        Ok(rest)
    }

    fn settle(&self, key: Vec<u8>, data: &[u8], context: &mut Context<'_>) -> Result<()> {
        if self.reads_partitions {
            partition::run(self, &key, context)
        } else {
            Walk::run(self, &key, Mark::read(data)?, context)
        }
    }

    fn is_limited(&self) -> bool {
        self.limit.is_some()
    }
}
