//! Steps that look at one row at a time.
//!
//! The operations and their order are those of ksqlDB's topologies. The numbers in the names of stores depend on both.

use std::sync::Arc;

use ottla_streams::{
    BoxError, Context, FixedKeyContext, FixedKeyProcessor, FixedKeyRecord, KStream, KTable, Materialized,
    ValueTransformer,
};

use super::evaluate::{Evaluator, evaluate_all};
use super::row::{Key, QueryKey, Row};
use crate::expression::Compiled;
use crate::functions::limit;
use crate::value::Value;

/// Hands on a row for each result of the table function with the most results. Deleted rows end here.
struct FlatMap(Arc<[Evaluator]>);

impl<K: QueryKey> FixedKeyProcessor<K, Row, Row> for FlatMap {
    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, Row>,
        record: FixedKeyRecord<'_, K, Row>,
    ) -> Result<(), BoxError> {
        let Some(row) = record.value() else { return Ok(()) };
        let results = evaluate_all(&self.0, row);
        let lists: Vec<&[Value]> =
            results.iter().map(|list| if let Value::Array(elements) = list { &**elements } else { &[] }).collect();
        // One row exists at a time: there may be a million, each with all columns.
        (0..lists.iter().map(|list| list.len()).max().unwrap_or_default()).try_for_each(|index| {
            let elements = lists.iter().map(|list| list.get(index).cloned().unwrap_or(Value::Null));
            let exploded: Row = row.iter().cloned().chain(elements).collect();
            context.forward(record.with_value(Some(&exploded)))
        })
    }
}

/// Forwards the rows for which a condition is true, and drops deleted rows.
struct Filter(Arc<Evaluator>);

impl<K: QueryKey> FixedKeyProcessor<K, Row, Row> for Filter {
    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, Row>,
        record: FixedKeyRecord<'_, K, Row>,
    ) -> Result<(), BoxError> {
        let is_kept = record.value().is_some_and(|row| self.0.is_true(row));
        if is_kept { context.forward(record) } else { Ok(()) }
    }
}

/// Hands on what a function makes of a row. Deleted rows stay deleted.
struct Map(Arc<[Evaluator]>);

impl Map {
    fn row(&self, row: &Row) -> Row {
        evaluate_all(&self.0, row)
    }

    /// Whether the columns are those of the row, as when a join only gives them other names.
    fn keeps(&self, row: &Row) -> bool {
        row.len() == self.0.len() && (0..).zip(&*self.0).all(|(place, column)| column.compiled.column() == Some(place))
    }
}

impl<K: QueryKey> FixedKeyProcessor<K, Row, Row> for Map {
    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, Row>,
        record: FixedKeyRecord<'_, K, Row>,
    ) -> Result<(), BoxError> {
        if record.value().is_some_and(|row| self.keeps(row)) {
            return context.forward(record);
        }
        let row = record.value().map(|row| self.row(row));
        context.forward(record.with_value(row.as_ref()))
    }
}

impl<K: QueryKey> ValueTransformer<K, Row, Row> for Map {
    fn transform(&mut self, _: &mut Context<'_, (), ()>, _: &K, row: Option<&Row>) -> Result<Option<Row>, BoxError> {
        Ok(row.map(|row| self.row(row)))
    }
}

/// ksqlDB's topologies have a node without effect before each of these. It takes a number, which the names of later
/// stores depend on.
fn take_number<K: QueryKey>(stream: &KStream<K, Row>) {
    let _ = stream.peek(|_, _| {});
}

pub(super) fn flat_map<K: QueryKey>(
    stream: &KStream<K, Row>,
    name: &str,
    functions: Arc<[Evaluator]>,
) -> KStream<K, Row> {
    stream.named(name).process_values(move || FlatMap(Arc::clone(&functions)), &[])
}

pub(super) fn filter_stream<K: QueryKey>(
    stream: &KStream<K, Row>,
    name: &str,
    condition: Evaluator,
) -> KStream<K, Row> {
    take_number(stream);
    let condition = Arc::new(condition);
    stream.named(name).process_values(move || Filter(Arc::clone(&condition)), &[])
}

pub(super) fn select_stream<K: QueryKey>(
    stream: &KStream<K, Row>,
    name: &str,
    columns: Arc<[Evaluator]>,
) -> KStream<K, Row> {
    take_number(stream);
    stream.named(name).process_values(move || Map(Arc::clone(&columns)), &[])
}

/// A table keeps the condition's result of a row beside it, so that its error is logged once.
///
/// A rejected row may be in the result if one of the `earlier` conditions is true for it, or if they are unknown.
pub(super) fn filter_table<K: QueryKey>(
    table: &KTable<K, Row>,
    name: &str,
    condition: Arc<Evaluator>,
    earlier: Option<Arc<[Compiled]>>,
) -> KTable<K, Row> {
    let decide = move || Decide { condition: Arc::clone(&condition), earlier: earlier.clone() };
    let decided: KTable<K, Decision> = table.named(format!("{name}-ApplyPredicate")).transform_values(decide, &[]);
    let kept =
        decided.named(format!("{name}-Filter")).filter_changing(|_, row| row.kept.is_some(), |row| row.may_have_passed);
    kept.named(format!("{name}-PostProcess")).map_values(|_, row| row.kept.clone().unwrap_or_default())
}

struct Decide {
    condition: Arc<Evaluator>,
    earlier: Option<Arc<[Compiled]>>,
}

struct Decision {
    /// The row, if the condition is true.
    kept: Option<Row>,
    may_have_passed: bool,
}

impl<K: QueryKey> ValueTransformer<K, Row, Decision> for Decide {
    fn transform(
        &mut self,
        _: &mut Context<'_, (), ()>,
        _: &K,
        row: Option<&Row>,
    ) -> Result<Option<Decision>, BoxError> {
        let Some(row) = row else { return Ok(None) };
        let kept = self.condition.is_true(row).then(|| row.clone());
        // Errors of conditions that are no longer part of the query are not logged.
        let is_true = |earlier: &Compiled| matches!(earlier.evaluate_reporting(row, &|_| {}), Ok(Value::Boolean(true)));
        let may_have_passed = kept.is_some() || self.earlier.as_ref().is_none_or(|earlier| earlier.iter().any(is_true));
        Ok(Some(Decision { kept, may_have_passed }))
    }
}

/// The serdes of a table, and its store if later steps and pull queries need one.
pub(super) struct Store<K> {
    pub(super) name: Option<String>,
    pub(super) key: ottla_streams::SharedSerde<K>,
    pub(super) value: ottla_streams::SharedSerde<Row>,
}

impl<K: QueryKey> Store<K> {
    pub(super) fn materialized(self) -> Materialized<K, Row> {
        let materialized = self.name.map_or_else(Materialized::default, Materialized::in_store);
        materialized.with_serdes(self.key, self.value)
    }
}

pub(super) fn select_table<K: QueryKey>(
    table: &KTable<K, Row>,
    name: &str,
    columns: Arc<[Evaluator]>,
    store: Store<K>,
) -> KTable<K, Row> {
    let map = move || Map(Arc::clone(&columns));
    let table = if store.name.is_none() { table.named(name) } else { table.clone() };
    table.transform_values_with(map, store.materialized(), &[])
}

/// The new key of a row, and the columns of the key that the row did not have.
pub(super) struct Rekey {
    pub(super) key: Vec<Evaluator>,
    /// Whether the column at this place of the key is new.
    pub(super) is_new: Vec<bool>,
    /// Whether rows lose their key.
    pub(super) is_null: bool,
    /// Whether the expressions see the columns of the old key only, which a deleted row still has.
    pub(super) sees_key: Vec<bool>,
    /// The columns of a missing key.
    pub(super) no_key: Vec<Value>,
}

impl Rekey {
    fn apply<K: QueryKey>(&self, old: Option<&K>, row: Option<&Row>) -> (Option<K>, Option<Row>) {
        if self.is_null {
            return (None, row.cloned());
        }
        let evaluate = |(column, sees_key): (&Evaluator, &bool)| match row {
            _ if *sees_key => column.evaluate(old.map_or(&self.no_key, |old| old.values())),
            Some(row) => column.evaluate(row),
            None => Value::Null,
        };
        let key: Key = limit::of_row(|| self.key.iter().zip(&self.sees_key).map(evaluate).collect());
        let row = row.map(|row| {
            let new = key.iter().zip(&self.is_new).filter(|(_, is_new)| **is_new).map(|(value, _)| value.clone());
            row.iter().cloned().chain(new).collect()
        });
        (K::rekeyed(old, key), row)
    }
}

pub(super) fn rekey_stream<K: QueryKey>(stream: &KStream<K, Row>, name: &str, rekey: Rekey) -> KStream<K, Row> {
    stream.named(format!("{name}-SelectKey")).map(move |key, row| rekey.apply(key, row))
}

pub(super) fn rekey_table<K: QueryKey>(
    table: &KTable<K, Row>,
    name: &str,
    rekey: Rekey,
    store: Store<K>,
) -> KTable<K, Row> {
    let mapped = table.to_stream().named(format!("{name}-SelectKey-Mapper")).map(move |key, row| rekey.apply(key, row));
    mapped.named(format!("{name}-SelectKey")).to_table_with(store.materialized())
}
