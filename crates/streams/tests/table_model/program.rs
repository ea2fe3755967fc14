//! [`Program`]: table operations, both as a topology and as a batch computation.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_streams::{Consumed, KTable, Materialized, StreamsBuilder, Topology};

use super::Dice;

pub(super) const SOURCES: usize = 3;
pub(super) const KEYS: usize = 3;

pub(super) type Rows = BTreeMap<i64, i64>;
type Table = KTable<i64, i64>;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Inner,
    Left,
    Outer,
}

/// An operation with the indexes of its input tables.
#[derive(Debug, Clone, Copy)]
pub(super) enum Operation {
    Source(usize),
    Filter(usize),
    Map(usize),
    Sum(usize),
    Join(Kind, usize, usize),
    ForeignKey(Kind, usize, usize),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Store {
    Default,
    Cached,
    Uncached,
    Versioned,
}

/// Operations with their stores. Operation `n` writes the topic `out-n`.
#[derive(Debug)]
pub(super) struct Program(Vec<(Operation, Store)>);

fn is_kept(_: &i64, value: &i64) -> bool {
    value % 3 != 0
}

fn foreign_key(_: &i64, value: &i64) -> Option<i64> {
    Some(value % (KEYS as i64 + 1)).filter(|key| (0..KEYS as i64).contains(key))
}

/// The group of a row and its contribution, which is positive so that only an empty group has the sum 0.
fn group(_: &i64, value: &i64) -> (i64, i64) {
    (value.rem_euclid(2), value.abs() + 1)
}

/// Combines two rows. The product keeps errors in old values from canceling out in a sum.
fn combine(left: Option<&i64>, right: Option<&i64>) -> i64 {
    (left.map_or(1, |left| left + 2) * right.map_or(11, |right| right + 12)) % 1009
}

fn join(kind: Kind, left: &Table, right: &Table, store: Option<Materialized<i64, i64>>) -> Table {
    let inner = |_: &i64, left: &i64, right: &i64| combine(Some(left), Some(right));
    let of_left = |_: &i64, left: &i64, right: Option<&i64>| combine(Some(left), right);
    let outer = |_: &i64, left: Option<&i64>, right: Option<&i64>| combine(left, right);
    match (kind, store) {
        (Kind::Inner, None) => left.join(right, inner),
        (Kind::Inner, Some(store)) => left.join_with(right, inner, store),
        (Kind::Left, None) => left.left_join(right, of_left),
        (Kind::Left, Some(store)) => left.left_join_with(right, of_left, store),
        (Kind::Outer, None) => left.outer_join(right, outer),
        (Kind::Outer, Some(store)) => left.outer_join_with(right, outer, store),
    }
}

fn batch_join(kind: Kind, left: Option<&i64>, right: Option<&i64>) -> Option<i64> {
    let exists = match kind {
        Kind::Inner => left.and(right),
        Kind::Left => left,
        Kind::Outer => left.or(right),
    };
    exists.map(|_| combine(left, right))
}

impl Program {
    pub(super) fn new(operations: Vec<Operation>, dice: &mut Dice) -> Self {
        let with_store = |operation| match operation {
            Operation::Source(_) if dice.below(8) == 0 => (operation, Store::Versioned),
            _ => (operation, dice.pick(&[Store::Default, Store::Default, Store::Cached, Store::Uncached])),
        };
        Self((0..SOURCES).map(Operation::Source).chain(operations).map(with_store).collect())
    }

    pub(super) fn topology(&self) -> Topology {
        let (builder, mut tables) = (StreamsBuilder::new(), Vec::<Table>::new());
        for (index, (operation, choice)) in self.0.iter().enumerate() {
            let named = Materialized::in_store(format!("store-{index}"));
            let store = match choice {
                Store::Default => Materialized::default(),
                Store::Cached => named,
                Store::Uncached => named.without_caching(),
                Store::Versioned => named.versioned(Duration::from_secs(1)),
            };
            let table = match *operation {
                Operation::Source(source) => builder.table_with(&format!("in-{source}"), Consumed::default(), store),
                Operation::Filter(input) => tables[input].filter_with(is_kept, store),
                Operation::Map(input) => tables[input].map_values_with(|_, value| value + 1, store),
                Operation::Sum(input) => tables[input]
                    .group_by(|key, value| Some(group(key, value)))
                    .reduce_with(|sum, value| sum + value, |sum, value| sum - value, store)
                    .filter(|_, sum| *sum != 0),
                Operation::Join(kind, left, right) => {
                    join(kind, &tables[left], &tables[right], (*choice != Store::Default).then_some(store))
                }
                Operation::ForeignKey(Kind::Inner, left, right) => {
                    tables[left].join_on_with(&tables[right], foreign_key, |a, b| combine(Some(a), Some(b)), store)
                }
                Operation::ForeignKey(_, left, right) => {
                    tables[left].left_join_on_with(&tables[right], foreign_key, |a, b| combine(Some(a), b), store)
                }
            };
            table.to_stream().to(&format!("out-{index}"));
            tables.push(table);
        }
        builder.build().unwrap()
    }

    /// The expected rows of every table.
    pub(super) fn batch(&self, sources: &[Rows]) -> Vec<Rows> {
        let mut tables = Vec::<Rows>::new();
        for (operation, _) in &self.0 {
            let row = |key: &i64| match *operation {
                Operation::Source(source) => sources[source].get(key).copied(),
                Operation::Filter(input) => tables[input].get(key).copied().filter(|value| is_kept(key, value)),
                Operation::Map(input) => tables[input].get(key).map(|value| value + 1),
                Operation::Sum(input) => {
                    let groups = tables[input].iter().map(|(key, value)| group(key, value));
                    groups.filter(|(group, _)| group == key).map(|(_, value)| value).reduce(|sum, value| sum + value)
                }
                Operation::Join(kind, left, right) => batch_join(kind, tables[left].get(key), tables[right].get(key)),
                Operation::ForeignKey(kind, left, right) => {
                    let child = tables[left].get(key)?;
                    batch_join(kind, Some(child), foreign_key(key, child).and_then(|key| tables[right].get(&key)))
                }
            };
            let rows = (0..KEYS as i64).filter_map(|key| Some((key, row(&key)?))).collect();
            tables.push(rows);
        }
        tables
    }
}
