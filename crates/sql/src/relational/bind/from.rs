//! Binds the `FROM` clause: sources, subqueries, joins and time windows.

use super::names::{Context, Name, Names};
use super::{Binder, Node, Purpose, binary, conjuncts};
use crate::ast::relational::{Alias, JoinCondition, Query, Table, TimeWindows};
use crate::ast::{self, Expression, Operator, SourceKind};
use crate::catalog::schema::is_pseudo_column;
use crate::planner::column;
use crate::relational::plan::{Aggregate, Frame, Join, JoinKind, Kind, Sql, VERSION_FIELDS, WindowFunction};
use crate::relational::{Result, refuse};
use crate::time::Interval;
use crate::types::SqlType;

/// The number of windows that a row may get from all `HOP` functions of a query together.
const MAX_WINDOWS: i64 = 1_000;
/// The longest window: 100 years, so that time arithmetic cannot overflow.
const MAX_WINDOW_MS: i64 = 36_525 * 86_400_000;

pub(super) fn join(kind: JoinKind, left: Node, right: Node, conditions: Vec<Expression>) -> Node {
    let columns = left.columns.iter().chain(&right.columns).cloned().collect();
    let join = Join { kind, keys: Vec::new(), conditions: conditions.into_iter().map(Sql).collect(), time: None };
    Node { kind: Kind::Join(join), inputs: vec![left, right], columns }
}

/// The largest number of windows that one row gets below a node.
fn windows_per_row(node: &Node) -> i64 {
    let below = node.inputs.iter().map(windows_per_row).max().unwrap_or(1);
    let Kind::Hop { size_ms, slide_ms, .. } = node.kind else { return below };
    below.saturating_mul((size_ms + slide_ms - 1) / slide_ms)
}

/// Whether the result of a node can depend on the order of rows with equal sort keys.
fn breaks_ties(node: &Node) -> bool {
    use WindowFunction::{Aggregate, Offset, RowNumber};
    let counts_rows =
        |one: &WindowFunction| matches!(one, RowNumber | Offset { .. } | Aggregate(_, Frame::Rows { .. }));
    matches!(&node.kind, Kind::Over(over) if over.functions.iter().any(counts_rows))
        || node.inputs.iter().any(breaks_ties)
}

impl<'a> Binder<'a> {
    /// The source of a query without `FROM`.
    pub(super) fn one_row() -> (Node, Names) {
        (Node::new(Kind::Aggregate(Aggregate::default()), Node::empty(), Vec::new()), Names::default())
    }

    pub(super) fn table(&mut self, table: &'a Table) -> Result<(Node, Names)> {
        self.count_nodes(1)?;
        match table {
            Table::Named(name) => self.named_table(name),
            Table::Query(query) => self.derived_table(query),
            Table::Aliased(inner, alias) => self.table(inner).and_then(|table| aliased(table, alias)),
            Table::TimeWindows(windows) => self.time_windows(windows),
            Table::Join { kind, sides, on } => {
                let sides = [self.table(&sides[0])?, self.table(&sides[1])?];
                self.join(*kind, sides, on)
            }
        }
    }

    fn derived_table(&mut self, query: &'a Query) -> Result<(Node, Names)> {
        let relation = self.query(query, None)?;
        let (node, columns) = self.symbols.named(relation.node, relation.outputs)?;
        Ok((node, Names::of(columns)))
    }

    fn named_table(&mut self, name: &str) -> Result<(Node, Names)> {
        let Some(index) = self.common_tables.iter().rposition(|known| known.0.name.eq_ignore_ascii_case(name)) else {
            return self.source(name);
        };
        let later = self.common_tables.split_off(index);
        let (alias, query) = later[0];
        let table = self.derived_table(query);
        self.common_tables.extend(later);
        let (node, names) = table?;
        if breaks_ties(&node) {
            self.tie_breakers.push((query, names.0.iter().map(|one| one.id.clone()).collect()));
        }
        aliased((node, names), alias)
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
        let declared = source.schema.columns().iter().map(|column| &column.field);
        let added = all.value().filter(|field| source.schema.find(&field.name).is_none());
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for field in declared.chain(added) {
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
        Ok((node, Names(names)))
    }

    fn join(&mut self, kind: ast::JoinKind, sides: [(Node, Names); 2], on: &JoinCondition) -> Result<(Node, Names)> {
        let [(left, mut names), (right, right_names)] = sides;
        let mut tables = right_names.0.iter().filter_map(|one| one.table.as_deref());
        if let Some(table) = tables.find(|table| names.in_table(Some(table)).next().is_some()) {
            return refuse(format!("{table} appears twice in FROM. Give each an alias."));
        }
        let kind = match kind {
            ast::JoinKind::Inner => JoinKind::Inner,
            ast::JoinKind::Left => JoinKind::Left,
            ast::JoinKind::Right => JoinKind::Right,
            ast::JoinKind::Outer => JoinKind::Full,
        };
        let on = match on {
            JoinCondition::Using(shared) => {
                return self.join_using(kind, [(left, names), (right, right_names)], shared);
            }
            JoinCondition::On(condition) => Some(condition),
            JoinCondition::None => None,
        };
        names.0.extend(right_names.0);
        let condition = on.map(|condition| self.resolve(condition, Context::new(&names))).transpose()?;
        let all = condition.into_iter().flat_map(conjuncts);
        let (late, early): (Vec<_>, Vec<_>) = all.partition(super::subquery::has_subquery);
        if kind != JoinKind::Inner && !late.is_empty() {
            return refuse("The ON clause of an outer join cannot contain a subquery. Move it into a joined subquery.");
        }
        for condition in &early {
            self.refuse_aggregates("ON", condition)?;
            self.symbols.check_condition("ON", condition)?;
        }
        let node = self.filter("ON", join(kind, left, right, early), late, &names)?;
        Ok((node, names))
    }

    /// A merged column has the position of the left one, as in DuckDB.
    fn join_using(&mut self, kind: JoinKind, sides: [(Node, Names); 2], shared: &[String]) -> Result<(Node, Names)> {
        let [(left, mut names), (right, mut right_names)] = sides;
        let (mut conditions, mut merged) = (Vec::new(), Vec::new());
        for name in shared {
            let [left, right] = [&names, &right_names].map(|side| side.require(None, name).map(|one| column(&one.id)));
            let (left, right) = (left?, right?);
            let equality = binary(Operator::Equal, left.clone(), right.clone());
            self.symbols.check_condition("USING", &equality)?;
            conditions.push(equality);
            merged.push((
                name.clone(),
                match kind {
                    JoinKind::Right => right,
                    JoinKind::Full => {
                        let common = self.common_type([&left, &right], &format!("Column {name} of USING"))?;
                        let arguments = vec![self.symbols.cast(left, &common)?, self.symbols.cast(right, &common)?];
                        Expression::Call { name: "COALESCE".to_owned(), arguments }
                    }
                    _ => left,
                },
            ));
        }
        let (node, merged) = self.symbols.named(join(kind, left, right, conditions), merged)?;
        for (name, id) in merged {
            let is_shared = |one: &Name| !one.is_merged && one.name.eq_ignore_ascii_case(&name);
            let position = names.0.iter().position(is_shared).unwrap_or(0);
            for one in names.0.iter_mut().chain(&mut right_names.0) {
                one.is_merged |= is_shared(one);
            }
            names.0.insert(position, Name { table: None, name, id, is_hidden: false, is_merged: false });
        }
        names.0.extend(right_names.0);
        Ok((node, names))
    }

    fn time_windows(&mut self, windows: &'a TimeWindows) -> Result<(Node, Names)> {
        let (function, (input, mut names)) = (windows.function, self.table(&windows.input)?);
        let time = self.symbols.get(&names.require(None, &windows.time)?.id);
        if !matches!(time.1, SqlType::Timestamp | SqlType::Bigint) {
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
                let partition = windows.partition_by.iter().map(|name| Ok(names.require(None, name)?.id.clone()));
                Kind::Session { time: time.0, partition: partition.collect::<Result<_>>()?, gap_ms, closing: None }
            }
            ("HOP", _) => return refuse("HOP requires two intervals: the slide, and then a size that is not smaller."),
            _ => return refuse(format!("{function} requires exactly one interval. Offsets are not supported.")),
        };
        let (mut columns, table) = (input.columns.clone(), names.0.first().and_then(|one| one.table.clone()));
        for name in ["WINDOW_START", "WINDOW_END"] {
            let defined = self.symbols.define(name, time.1.clone())?;
            names.0.retain(|one| one.name != name);
            let (table, name, id) = (table.clone(), name.to_owned(), defined.0.clone());
            names.0.push(Name { table, name, id, is_hidden: false, is_merged: false });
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
            Some(Interval { months: 0, ms: ms @ 1..=MAX_WINDOW_MS }) => Ok(ms),
            Some(Interval { months: 1.., .. }) => {
                refuse(format!("{function} does not support months or years. Group by DATE_TRUNC('month', …) instead."))
            }
            _ => refuse(format!("{function} requires a positive constant interval, such as INTERVAL '10' SECOND.")),
        }
    }
}

fn aliased((node, mut names): (Node, Names), alias: &Alias) -> Result<(Node, Names)> {
    names.0.retain(|one| !one.is_merged);
    names.0.iter_mut().for_each(|one| one.table = Some(alias.name.clone()));
    let mut visible = names.0.iter_mut().filter(|one| !one.is_hidden);
    for name in &alias.columns {
        let Some(one) = visible.next() else {
            return refuse(format!("{} has fewer columns than its alias lists.", alias.name));
        };
        one.name.clone_from(name);
    }
    Ok((node, names))
}
