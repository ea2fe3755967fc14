//! Turns the tree of a query into a [`Plan`]. For a view, it also decides where rows are repartitioned.
//!
//! A *stage* is a repartition topic with the operators that its tasks run. An operator without state runs wherever its
//! input does, so the tasks that read the sources have no state, and a source can gain partitions.

use std::collections::BTreeSet;

use super::bind::{Bound, Input, Node, Purpose, Symbols, unique};
use super::plan::{Aggregate, Column, Join, JoinKind, Kind, Operator, OutputKey, Over, Plan, Sql, WindowFunction};
use super::time_bounds::{Time, Times, is_converted, join_range};
use crate::ast::SourceKind;
use crate::catalog::schema::ROWTIME;
use crate::types::SqlType;

/// What is known about the output of an operator.
#[derive(Debug, Clone, Default)]
struct Properties {
    index: usize,
    is_append_only: bool,
    /// Its stage, and the columns whose hash determines the task of a row. Each has its equal columns.
    placement: Option<(usize, Vec<BTreeSet<String>>)>,
    /// Sets of columns that are unique once all changes have arrived.
    keys: Vec<Vec<String>>,
    /// Whether a row is always retracted before the next one with its first key is added.
    is_ordered: bool,
    times: Times,
}

struct Lowering<'l> {
    operators: Vec<Operator>,
    /// For each stage, whether all its rows go to one task.
    stages: Vec<bool>,
    inputs: &'l [Input],
    symbols: &'l Symbols<'l>,
    is_view: bool,
}

pub(super) fn lower(bound: Bound<'_>, inputs: &[Input], purpose: Purpose) -> Plan {
    let Bound { root, result, order, page, labels, has_wildcard, reads_clock, symbols, .. } = bound;
    let is_view = purpose == Purpose::View;
    let mut lowering = Lowering { operators: Vec::new(), stages: Vec::new(), inputs, symbols: &symbols, is_view };
    let (names, mut columns): (Vec<_>, Vec<_>) = result.into_iter().unzip();
    let positions = (columns.len()..).zip(&order).map(|(position, (_, direction))| (position, *direction)).collect();
    columns.extend(order.into_iter().map(|(id, _)| id));
    let input = lowering.node(root);
    lowering.output(input, columns);
    let single_stages = lowering.number_stages();
    Plan {
        operators: lowering.operators,
        names,
        single_stages,
        order: positions,
        page,
        labels,
        has_wildcard,
        reads_clock,
        ..Plan::default()
    }
}

impl Properties {
    /// Removes what concerns other columns than these.
    fn restricted(mut self, columns: &[Column]) -> Self {
        let has = |id: &String| columns.iter().any(|column| column.0 == *id);
        self.is_ordered &= self.keys.first().is_some_and(|key| key.iter().all(has));
        self.keys.retain(|key| key.iter().all(has));
        self.times.0.retain(|id, _| has(id));
        self.placement.iter_mut().flat_map(|(_, by)| by).for_each(|equal| equal.retain(has));
        self
    }

    /// The positions among some keys of the columns that determine the task, if rows with equal keys share one.
    fn placed_by(&self, keys: &[String]) -> Option<Vec<usize>> {
        let (_, by) = self.placement.as_ref()?;
        by.iter().map(|equal| keys.iter().position(|key| equal.contains(key))).collect()
    }

    fn stage(&self) -> usize {
        self.placement.as_ref().map_or(0, |(stage, _)| *stage)
    }
}

impl Lowering<'_> {
    fn add(&mut self, kind: Kind, inputs: Vec<usize>, columns: Vec<Column>, properties: Properties) -> Properties {
        let properties = Properties { index: self.operators.len(), ..properties }.restricted(&columns);
        self.operators.push(Operator { kind, inputs, columns, is_append_only: properties.is_append_only });
        properties
    }

    /// Adds an operator that passes its rows on.
    fn pass(&mut self, kind: Kind, input: Properties) -> Properties {
        self.add(kind, vec![input.index], self.operators[input.index].columns.clone(), input)
    }

    /// Identifies the time columns that the next operator adds.
    fn time_group(&self) -> usize {
        self.operators.len()
    }

    fn node(&mut self, mut node: Node) -> Properties {
        let mut inputs = Vec::new();
        for input in std::mem::take(&mut node.inputs) {
            inputs.push(self.node(input));
        }
        self.operator(node.kind, inputs, node.columns)
    }

    fn operator(&mut self, kind: Kind, mut inputs: Vec<Properties>, columns: Vec<Column>) -> Properties {
        let indexes = Vec::from_iter(inputs.iter().map(|input| input.index));
        let is_append_only = inputs.iter().all(|input| input.is_append_only);
        let mut own = inputs.pop().unwrap_or_default();
        match kind {
            Kind::Join(join) => return self.join(join, [inputs.remove(0), own], columns),
            Kind::Aggregate(aggregate) => return self.aggregate(aggregate, own, columns),
            Kind::Over(over) => return self.over(over, own, columns),
            Kind::Session { .. } => return self.session(kind, own, columns),
            Kind::Latest { keys } => {
                let input = self.place(own, &keys, false);
                let own = Properties {
                    placement: input.placement,
                    keys: vec![keys.clone()],
                    is_ordered: true,
                    ..Properties::default()
                };
                return self.add(Kind::Latest { keys }, vec![input.index], columns, own);
            }
            Kind::Scan { input, ref fields } => {
                own = Properties { is_append_only, times: self.source_times(input, fields, &columns), ..own };
            }
            Kind::Project(ref computed) => {
                let times = computed.iter().zip(&columns);
                let times =
                    times.filter_map(|(sql, column)| Some((column.0.clone(), own.times.of(&sql.0, self.symbols)?)));
                let times = Times(times.collect());
                // A key stays unique if one of its columns is replaced by one that determines it.
                let determines = |id: &String, (sql, other): &(&Sql, &Column)| {
                    let group = own.times.0.get(id).map(|time| time.group);
                    is_converted(&sql.0, id) || group.is_some() && group == times.0.get(&other.0).map(|time| time.group)
                };
                for id in own.keys.iter_mut().flatten().filter(|id| columns.iter().all(|kept| kept.0 != **id)) {
                    let found = computed.iter().zip(&columns).find(|other| determines(id, other));
                    found.into_iter().for_each(|(_, other)| id.clone_from(&other.0));
                }
                (own.keys, own.times) = (own.keys.into_iter().map(unique).collect(), times);
            }
            Kind::Hop { ref time, size_ms, slide_ms } => {
                if let (Some(Time { lag_ms, .. }), [.., start, end]) = (own.times.0.get(time).copied(), &*columns) {
                    let time = |lag_ms| Time { group: self.time_group(), lag_ms, is_window: true };
                    own.times
                        .0
                        .extend([(start.0.clone(), time(lag_ms + size_ms - 1)), (end.0.clone(), time(lag_ms - 1))]);
                }
                own.keys.retain(|_| size_ms == slide_ms);
            }
            Kind::Unnest { .. } => own.keys.clear(),
            Kind::Union | Kind::Empty => {
                // A column follows the event time if it does in every input.
                let lags = own.times.0.iter().filter_map(|(id, time)| {
                    let both = |all: Time, input: &Properties| {
                        let own = input.times.0.get(id)?;
                        Some(Time {
                            lag_ms: all.lag_ms.max(own.lag_ms),
                            is_window: all.is_window && own.is_window,
                            ..all
                        })
                    };
                    Some((id.clone(), inputs.iter().try_fold(*time, both)?))
                });
                let groups = (0..).map(|number| usize::MAX - self.time_group() * columns.len() - number);
                let times = lags.zip(groups).map(|((id, time), group)| (id, Time { group, ..time }));
                own = Properties { is_append_only, times: Times(times.collect()), ..Properties::default() };
            }
            _ => {}
        }
        self.add(kind, indexes, columns, own)
    }

    /// `ROWTIME` and the `TIMESTAMP` column of a stream. A topic has one event time: that of its first stream.
    fn source_times(&self, input: usize, fields: &[String], columns: &[Column]) -> Times {
        let source = &self.inputs[input].source;
        let mut streams =
            self.inputs.iter().map(|other| &other.source).filter(|other| other.kind == SourceKind::Stream);
        let first = streams.find(|other| other.topic.name == source.topic.name);
        let has_time = source.kind == SourceKind::Stream && first.is_some_and(|first| first.name == source.name);
        let is_time = |field: &String, column: &Column| {
            let is_declared = source.timestamp.as_ref().is_some_and(|timestamp| timestamp.name == *field);
            has_time && (field == ROWTIME || is_declared && column.1 != SqlType::String)
        };
        let times = fields.iter().zip(columns).filter(|(field, column)| is_time(field, column));
        let time = Time { group: self.time_group(), lag_ms: 0, is_window: false };
        Times(times.map(|(_, column)| (column.0.clone(), time)).collect())
    }

    /// Makes rows with equal keys meet in one task.
    fn place(&mut self, input: Properties, keys: &[String], carries_time: bool) -> Properties {
        if !self.is_view || input.placed_by(keys).is_some() {
            return input;
        }
        self.stages.push(keys.is_empty());
        self.exchange(input, keys.to_vec(), self.stages.len() - 1, carries_time)
    }

    fn exchange(&mut self, mut input: Properties, keys: Vec<String>, stage: usize, carries_time: bool) -> Properties {
        if !input.is_append_only {
            input = self.pass(Kind::Consolidate, input);
        }
        let placement = Some((stage, keys.iter().map(|key| BTreeSet::from([key.clone()])).collect()));
        self.pass(Kind::Exchange { keys, stage, carries_time }, Properties { placement, is_ordered: false, ..input })
    }

    fn aggregate(&mut self, mut aggregate: Aggregate, input: Properties, columns: Vec<Column>) -> Properties {
        aggregate.has_retractions = !input.is_append_only;
        if !self.is_view {
            // It emits each group once.
            let own = Properties { is_append_only: true, ..Properties::default() };
            return self.add(Kind::Group(aggregate), vec![input.index], columns, own);
        }
        aggregate.closing = input.times.closing_among(&aggregate.keys);
        let times = input.times.after(aggregate.closing.as_ref(), 0);
        let mut partial = columns[..aggregate.keys.len()].to_vec();
        partial.push(Column("(partial)".to_owned(), SqlType::Bytes));
        let combined = Properties { is_append_only: true, placement: input.placement, ..Properties::default() };
        let combined = self.add(Kind::Combine(aggregate.clone()), vec![input.index], partial, combined);
        let Properties { index, placement, .. } = self.place(combined, &aggregate.keys, aggregate.closing.is_some());
        let keys = vec![aggregate.keys.clone()];
        let own = Properties { index, is_append_only: false, placement, keys, is_ordered: true, times };
        self.add(Kind::Aggregate(aggregate), vec![index], columns, own)
    }

    fn over(&mut self, mut over: Over, input: Properties, columns: Vec<Column>) -> Properties {
        let is_numbering =
            over.partition.is_empty() && over.order.is_empty() && over.functions == [WindowFunction::RowNumber];
        if is_numbering && !self.is_view && input.is_append_only {
            return self.add(Kind::Number(over.limit.map(|(_, limit)| limit)), vec![input.index], columns, input);
        }
        over.closing = input.times.closing_among(&over.partition);
        let mut own = self.place(input, &over.partition, over.closing.is_some());
        let is_first =
            own.is_append_only && over.functions == [WindowFunction::RowNumber] && over.limit == Some((0, 1));
        let results = over.functions.iter().zip(&columns[columns.len() - over.functions.len()..]).enumerate();
        for (index, (_, number)) in results.filter(|(_, (function, _))| **function == WindowFunction::RowNumber) {
            let number = (over.limit != Some((index, 1))).then(|| number.0.clone());
            own.keys.insert(0, over.partition.iter().cloned().chain(number).collect());
        }
        own.times = own.times.after(over.closing.as_ref(), 0);
        (own.is_ordered, own.is_append_only) = (is_first, !self.is_view && over.limit.is_none());
        self.add(if is_first { Kind::First(over) } else { Kind::Over(over) }, vec![own.index], columns, own)
    }

    fn session(&mut self, mut kind: Kind, input: Properties, columns: Vec<Column>) -> Properties {
        let Kind::Session { time, partition, closing, .. } = &mut kind else { return input };
        *closing = input.times.closing(time);
        let Properties { index, placement, .. } = self.place(input, partition, closing.is_some());
        let end = closing.as_ref().zip(columns.last());
        let end = end.map(|(closing, end)| {
            (end.0.clone(), Time { group: self.time_group(), lag_ms: closing.lag_ms, is_window: true })
        });
        let times = Times(end.into_iter().collect());
        self.add(
            kind,
            vec![index],
            columns,
            Properties { is_append_only: !self.is_view, placement, times, ..Properties::default() },
        )
    }

    fn join(&mut self, mut join: Join, mut sides: [Properties; 2], columns: Vec<Column>) -> Properties {
        join.time = join_range(&join, [&sides[0].times, &sides[1].times], self.symbols);
        let keys = [0, 1].map(|side| Vec::from_iter(join.keys.iter().map(|pair| pair[side].clone())));
        let mut own = Properties::default();
        if self.is_view {
            let (stage, positions) = self.place_together(&mut sides, &keys, join.time.is_some());
            // The keys of a side that is padded with nulls no longer determine the task.
            let reliable = (0..2).filter(|side| !join.kind.preserves(1 - side));
            let equal = |position: &usize| reliable.clone().map(|side| keys[side][*position].clone()).collect();
            own.placement = Some((stage, positions.iter().map(equal).collect()));
        }
        own.is_append_only = join.kind == JoinKind::Inner && sides.iter().all(|side| side.is_append_only);
        let is_unique = |side: usize| sides[side].keys.iter().any(|key| key.iter().all(|id| keys[side].contains(id)));
        for (side, input) in sides.iter().enumerate() {
            if (side, join.kind) == (0, JoinKind::Mark) || is_unique(1 - side) && !join.kind.preserves(1 - side) {
                own.keys.extend(input.keys.iter().cloned());
            }
            if let Some(range) = &join.time {
                own.times.0.extend(input.times.after(Some(&range.columns[side]), range.delay_ms(side)).0);
            }
        }
        if let (Some(left), Some(right), false) =
            (sides[0].keys.first(), sides[1].keys.first(), join.kind == JoinKind::Full)
        {
            own.keys.push([&left[..], &right[..]].concat());
        }
        self.add(Kind::Join(join), vec![sides[0].index, sides[1].index], columns, own)
    }

    /// Brings the inputs of a join into one stage. Returns it, and the positions of the keys that determine the task.
    fn place_together(
        &mut self,
        sides: &mut [Properties; 2],
        keys: &[Vec<String>; 2],
        carries_time: bool,
    ) -> (usize, Vec<usize>) {
        // An input in a single task is repartitioned, so that the other one need not go there too.
        let placed =
            [0, 1].map(|side| sides[side].placed_by(&keys[side]).filter(|by| by.is_empty() == keys[side].is_empty()));
        let (stage, positions) = match (0..2).find_map(|side| Some((sides[side].stage(), placed[side].clone()?))) {
            Some(found) => found,
            None => {
                self.stages.push(keys[0].is_empty());
                (self.stages.len() - 1, Vec::from_iter(0..keys[0].len()))
            }
        };
        for side in 0..2 {
            if placed[side].as_ref() == Some(&positions) {
                self.rename_stage(sides[side].stage(), stage);
            } else {
                let by = positions.iter().map(|position| keys[side][*position].clone()).collect();
                sides[side] = self.exchange(std::mem::take(&mut sides[side]), by, stage, carries_time);
            }
        }
        (stage, positions)
    }

    fn rename_stage(&mut self, old: usize, new: usize) {
        for operator in &mut self.operators {
            if let Kind::Exchange { stage, .. } = &mut operator.kind
                && *stage == old
            {
                *stage = new;
            }
        }
    }

    /// Removes the stages that were merged into others.
    fn number_stages(&mut self) -> Vec<bool> {
        let stage_of =
            |operator: &Operator| if let Kind::Exchange { stage, .. } = operator.kind { Some(stage) } else { None };
        let used = BTreeSet::from_iter(self.operators.iter().filter_map(stage_of));
        used.iter().enumerate().for_each(|(new, old)| self.rename_stage(*old, new));
        used.into_iter().map(|old| self.stages[old]).collect()
    }

    fn output(&mut self, mut input: Properties, ids: Vec<String>) {
        let key = match input.keys.first().cloned() {
            _ if !self.is_view => OutputKey::None,
            _ if input.is_append_only => OutputKey::Sequence,
            Some(key) if input.is_ordered => OutputKey::Ordered(key),
            key => {
                let placed = input.keys.iter().find(|key| input.placed_by(key).is_some()).cloned();
                let key = placed.or(key);
                input = self.place(input, key.as_ref().unwrap_or(&ids), false);
                input = self.pass(Kind::Consolidate, input);
                key.map_or(OutputKey::Hash, OutputKey::Unique)
            }
        };
        let known = &self.operators[input.index].columns;
        let columns = ids.iter().filter_map(|id| known.iter().find(|column| column.0 == *id)).cloned().collect();
        self.add(Kind::Output { columns: ids, key }, vec![input.index], columns, input);
    }
}
