//! Binds the `FROM` clause: sources, subqueries, joins and time windows.

use std::sync::Arc;

use super::names::{Context, Name, Names};
use super::subquery::has_subquery;
use super::{Binder, Node, Purpose, binary, call, conjuncts};
use crate::ast::relational::{Alias, JoinCondition, Query, Table, TimeWindows};
use crate::ast::{self, Expression, Operator, SourceKind};
use crate::catalog::schema::is_pseudo_column;
use crate::parser::spellings;
use crate::planner::{GENERATED, column};
use crate::relational::plan::{JoinKind, Kind, VERSION_FIELDS};
use crate::relational::{Result, refuse};
use crate::time::Interval;
use crate::types::SqlType;

/// The number of windows that a row may get from all `HOP` functions of a query together.
const MAX_WINDOWS: i64 = 1_000;
/// The longest window: 100 years, so that time arithmetic cannot overflow.
const MAX_WINDOW_MS: i64 = 36_525 * 86_400_000;

/// The largest number of windows that one row gets below a node.
fn windows_per_row(node: &Node) -> i64 {
    let below = node.inputs.iter().map(windows_per_row).max().unwrap_or(1);
    let Kind::Hop { size_ms, slide_ms, .. } = node.kind else { return below };
    below.saturating_mul((size_ms + slide_ms - 1) / slide_ms)
}

impl Binder<'_> {
    pub(super) fn table(&mut self, table: &Table) -> Result<(Node, Names)> {
        self.count_nodes(1)?;
        match table {
            Table::Named(name) => self.named_table(name),
            Table::Query(query) => self.derived_table(query),
            Table::Lateral(query) => self.within(&self.preceding.clone(), |binder| binder.derived_table(query)),
            Table::Functions { calls, has_ordinality } => {
                self.within(&self.preceding.clone(), |binder| binder.functions(calls, *has_ordinality))
            }
            Table::Aliased(inner, alias) => {
                let (node, mut names) = self.table(inner)?;
                // The alias of a function also names its column.
                if let (Table::Functions { calls, .. }, [first, ..]) = (&**inner, &mut names.columns[..])
                    && calls.len() == 1
                {
                    first.name.clone_from(&alias.name);
                }
                aliased((node, names), alias)
            }
            Table::TimeWindows(windows) => self.time_windows(windows),
            Table::Join { kind, sides, on } => {
                let left = self.table(&sides[0])?;
                self.preceding.push(left.1.clone());
                let right = self.table(&sides[1])?;
                self.preceding.pop();
                let enclosing = self.symbols.outer.len();
                self.within(&self.preceding.clone(), |binder| binder.join(*kind, [left, right], on, enclosing))
            }
        }
    }

    fn derived_table(&mut self, query: &Query) -> Result<(Node, Names)> {
        let relation = self.query(query)?;
        let (node, columns) = self.symbols.named(relation.node, relation.outputs)?;
        Ok((node, Names { order: relation.order, ..Names::of(columns) }))
    }

    fn functions(&mut self, calls: &[Expression], has_ordinality: bool) -> Result<(Node, Names)> {
        let (none, mut node, mut resolved, mut names) = (Names::default(), Node::one_row(), Vec::new(), Vec::new());
        for one in calls {
            let mut call = self.resolve_unchecked(one, Context::new(&none))?;
            self.refuse_aggregates("a function in FROM", &call)?;
            node = self.attach_subqueries(node, &mut call, &none)?;
            names.extend(if let Expression::Call { name, .. } = one { Some(name.clone()) } else { None });
            resolved.push(call);
        }
        let (node, ids) = self.unnest(node, &resolved, has_ordinality)?;
        Ok((node, Names::of(names.into_iter().chain(["ORDINALITY".to_owned()]).zip(ids).collect())))
    }

    fn named_table(&mut self, name: &str) -> Result<(Node, Names)> {
        let found = self.common_tables.iter().rposition(|known| known.0.name.eq_ignore_ascii_case(name));
        // A query sees the tables and columns that were in scope where it was defined.
        let ((alias, query, depth), known) = match (found, self.catalog.view(name)) {
            (Some(index), _) => (self.common_tables[index].clone(), index),
            (None, Some(view)) => {
                let alias = Alias { name: name.to_owned(), columns: view.columns.clone() };
                ((alias, Arc::clone(&view.query.query), 0), 0)
            }
            (None, None) => return self.source(name),
        };
        let (later, inner) = (self.common_tables.split_off(known), self.symbols.outer.split_off(depth));
        let own = self.catalog.view(name).filter(|_| found.is_none() && self.inputs.iter().any(|input| input.is_topic));
        let of_reader = own.map(|view| std::mem::replace(&mut self.spellings, spellings(&view.query.text)));
        let (node, names) = self.derived_table(&query)?;
        of_reader.into_iter().for_each(|spellings| self.spellings = spellings);
        self.common_tables.extend(later);
        self.symbols.outer.extend(inner);
        if node.breaks_ties() || node.is_volatile() {
            let ids = Vec::from_iter(names.columns.iter().map(|one| one.id.clone()));
            if let Some((_, earlier)) = self.undetermined.iter().find(|(other, _)| Arc::ptr_eq(other, &query)) {
                if node.is_volatile() {
                    return refuse(format!("{name} has RANDOM or UUID, so the query can read it only once."));
                }
                // Ties are broken by the columns that remain, so all uses must keep the same ones.
                self.pinned.extend(earlier.iter().chain(&ids).cloned());
            }
            self.undetermined.push((query, ids));
        }
        aliased((node, names), &alias)
    }

    fn source(&mut self, name: &str) -> Result<(Node, Names)> {
        let Some(index) = self.inputs.iter().position(|input| input.source.name == name) else {
            return refuse(format!("{name} does not exist."));
        };
        let (input, mut names) = (&self.inputs[index], Vec::new());
        let source = &input.source;
        let is_changelog = source.kind == SourceKind::Table && self.purpose == Purpose::View;
        if is_changelog && source.is_windowed() {
            return refuse(format!(
                "A materialized view cannot read the windowed table {name}, whose rows expire. Apply TUMBLE, HOP or \
                 SESSION to its source instead."
            ));
        }
        let all = source.schema.for_query(source.is_windowed());
        let mut ordered = Vec::from_iter(all.value());
        ordered.sort_by_key(|field| source.column_rank(&field.name));
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for field in ordered {
            let defined = self.symbols.define(&field.name, field.sql_type.clone())?;
            names.push(Name {
                table: Some(name.to_owned()),
                name: field.name.clone(),
                id: defined.0.clone(),
                is_hidden: is_pseudo_column(&field.name) || input.hidden.contains(&field.name.as_str()),
                is_merged: false,
            });
            fields.push(field.name.clone());
            columns.push(defined);
        }
        let visible = columns.clone();
        for (field, sql_type) in VERSION_FIELDS.into_iter().filter(|_| is_changelog) {
            fields.push(field.to_owned());
            columns.push(self.symbols.define(field, sql_type)?);
        }
        let mut node = Node { kind: Kind::Scan { input: index, fields }, inputs: Vec::new(), columns };
        if is_changelog {
            let keys = names.iter().filter(|one| source.schema.is_key(&one.name)).map(|one| one.id.clone()).collect();
            node = Node::new(Kind::Latest { keys }, node, visible);
        }
        Ok((node, Names { columns: names, order: Vec::new() }))
    }

    /// `enclosing` is the number of outer scopes that are not earlier tables of the same `FROM` clause.
    fn join(
        &mut self,
        kind: ast::JoinKind,
        sides: [(Node, Names); 2],
        on: &JoinCondition,
        enclosing: usize,
    ) -> Result<(Node, Names)> {
        let [(left, mut names), (right, right_names)] = sides;
        let mut tables = right_names.columns.iter().filter_map(|one| one.table.as_deref());
        if let Some(table) = tables.find(|table| names.in_table(Some(table)).next().is_some()) {
            return refuse(format!("{table} appears twice in FROM. Give each an alias."));
        }
        let kind = match kind {
            ast::JoinKind::Inner => JoinKind::Inner,
            ast::JoinKind::Left => JoinKind::Left,
            ast::JoinKind::Right => JoinKind::Right,
            ast::JoinKind::Outer => JoinKind::Full,
        };
        names.order.clear();
        let on = match on {
            JoinCondition::Natural => {
                let visible = |side: &Names| {
                    Vec::from_iter(side.in_table(None).filter(|one| !one.is_hidden).map(|one| one.name.clone()))
                };
                let (mut shared, others) = (visible(&names), visible(&right_names));
                shared.retain(|name| others.iter().any(|other| other.eq_ignore_ascii_case(name)));
                if shared.iter().any(|name| name.starts_with(GENERATED)) {
                    return refuse("Each column of a NATURAL JOIN needs a name. Give its expression an alias.");
                }
                return self.join_using(kind, [(left, names), (right, right_names)], &shared);
            }
            JoinCondition::Using(shared) => {
                return self.join_using(kind, [(left, names), (right, right_names)], shared);
            }
            JoinCondition::On(condition) => Some(condition),
            JoinCondition::None => None,
        };
        names.columns.extend(right_names.columns);
        // Earlier tables must not hide the columns of an enclosing query.
        let earlier = if enclosing > 0 { self.symbols.outer.split_off(enclosing) } else { Vec::new() };
        let condition = on.map(|condition| self.resolve(condition, Context::new(&names))).transpose()?;
        self.symbols.outer.extend(earlier);
        let all = condition.into_iter().flat_map(conjuncts);
        let (late, early): (Vec<_>, Vec<_>) = all.partition(has_subquery);
        if kind != JoinKind::Inner && !late.is_empty() {
            return refuse("The ON clause of an outer join cannot contain a subquery. Move it into a joined subquery.");
        }
        for condition in &early {
            self.refuse_aggregates("ON", condition)?;
            self.symbols.check_condition("ON", condition)?;
        }
        let node = self.lateral_join(kind, left, right, early)?;
        Ok((self.filter("ON", node, late, &names)?, names))
    }

    /// The merged columns come first.
    fn join_using(&mut self, kind: JoinKind, sides: [(Node, Names); 2], shared: &[String]) -> Result<(Node, Names)> {
        let [(left, mut names), (right, mut right_names)] = sides;
        let (mut conditions, mut merged) = (Vec::new(), Vec::new());
        for name in shared {
            let [left, right] =
                [&names, &right_names].map(|side| self.require(side, None, name).map(|one| column(&one.id)));
            let (left, right) = (left?, right?);
            let equality = binary(Operator::Equal, left.clone(), right.clone());
            self.symbols.check_condition("USING", &equality)?;
            conditions.push(equality);
            let common = self.symbols.common_type([&left, &right], &format!("Column {name} of USING"))?;
            let (left, right) = (self.symbols.cast(left, &common)?, self.symbols.cast(right, &common)?);
            let value = match kind {
                JoinKind::Right => right,
                JoinKind::Full => call("COALESCE", [left, right]),
                _ => left,
            };
            merged.push((name.clone(), value));
        }
        let node = self.lateral_join(kind, left, right, conditions)?;
        let (node, merged) = self.symbols.named(node, merged)?;
        for (position, (name, id)) in merged.into_iter().enumerate() {
            let is_shared = |one: &Name| !one.is_merged && one.name.eq_ignore_ascii_case(&name);
            for one in names.columns.iter_mut().chain(&mut right_names.columns) {
                one.is_merged |= is_shared(one);
            }
            names.columns.insert(position, Name { table: None, name, id, is_hidden: false, is_merged: false });
        }
        names.columns.extend(right_names.columns);
        Ok((node, names))
    }

    fn time_windows(&mut self, windows: &TimeWindows) -> Result<(Node, Names)> {
        let (function, (input, mut names)) = (windows.function, self.table(&windows.input)?);
        let time = self.symbols.get(&self.require(&names, None, &windows.time)?.id);
        if !matches!(time.1, SqlType::TimestampMicros | SqlType::TimestampTz | SqlType::Bigint) {
            return refuse(format!(
                "{function} requires a TIMESTAMP or BIGINT column, but {} is {}.",
                windows.time, time.1
            ));
        }
        let lengths = windows.intervals.iter().map(|interval| self.window_length(function, interval));
        let kind = match (function, lengths.collect::<Result<Vec<_>>>()?.as_slice()) {
            ("TUMBLE", &[size_ms]) => Kind::Hop { time: time.0, size_ms, slide_ms: size_ms },
            ("HOP", &[slide_ms, size_ms]) if slide_ms <= size_ms => Kind::Hop { time: time.0, size_ms, slide_ms },
            ("SESSION", &[gap_ms]) => {
                let partition =
                    windows.partition_by.iter().map(|name| Ok(self.require(&names, None, name)?.id.clone()));
                Kind::Session { time: time.0, partition: partition.collect::<Result<_>>()?, gap_ms, closing: None }
            }
            ("HOP", _) => return refuse("HOP requires two intervals: the slide, and then a size that is not smaller."),
            _ => return refuse(format!("{function} requires exactly one interval. Offsets are not supported.")),
        };
        let (mut columns, table) = (input.columns.clone(), names.columns.first().and_then(|one| one.table.clone()));
        for name in ["WINDOW_START", "WINDOW_END"] {
            let defined = self.symbols.define(name, time.1.clone())?;
            names.columns.retain(|one| one.name != name);
            let (table, name, id) = (table.clone(), name.to_owned(), defined.0.clone());
            names.columns.push(Name { table, name, id, is_hidden: false, is_merged: false });
            columns.push(defined);
        }
        let node = Node::new(kind, input, columns);
        if windows_per_row(&node) > MAX_WINDOWS {
            return refuse(format!("HOP would put each row into more than {MAX_WINDOWS} windows. Use a longer slide."));
        }
        Ok((node, names))
    }

    fn window_length(&self, function: &str, interval: &Expression) -> Result<i64> {
        match self.symbols.constant(interval).as_ref().and_then(Interval::of) {
            Some(length @ Interval { months: 0, ms: 1..=MAX_WINDOW_MS, .. }) if length.micros() % 1_000 == 0 => {
                Ok(length.ms)
            }
            Some(Interval { months: 1.., .. }) => {
                refuse(format!("{function} does not support months or years. Group by DATE_TRUNC('month', …) instead."))
            }
            _ => refuse(format!("{function} requires a positive constant interval, such as INTERVAL '10' SECOND.")),
        }
    }
}

fn aliased((node, mut names): (Node, Names), alias: &Alias) -> Result<(Node, Names)> {
    names.columns.retain(|one| !one.is_merged);
    names.columns.iter_mut().for_each(|one| one.table = Some(alias.name.clone()));
    let mut visible = names.columns.iter_mut().filter(|one| !one.is_hidden);
    for name in &alias.columns {
        let Some(one) = visible.next() else {
            return refuse(format!("{} has fewer columns than its alias lists.", alias.name));
        };
        one.name.clone_from(name);
    }
    Ok((node, names))
}
