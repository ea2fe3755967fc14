//! Binds window functions. Those with the same partitions and order share an operator.

use super::names::Context;
use super::select::has_window_function;
use super::{Binder, Node, find_all, is_same};
use crate::ast::relational::{self, AggregateCall, FrameBound, FrameUnits, Window, WindowCall};
use crate::ast::{Expression, SortOrder};
use crate::planner::{column, rewrite};
use crate::relational::plan::{Frame, Kind, Over, WindowFunction};
use crate::relational::{Result, refuse};
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;

/// The largest offset of `LAG`, `LEAD` and `ROWS` whose rows are kept in memory together.
const MAX_OFFSET: i64 = 1_000;
const MAX_FUNCTIONS: usize = 200;

/// A window with the parts that it takes from the named ones before it.
fn complete(window: &Window, named: &[(String, Window)]) -> Result<Window> {
    let (mut window, mut named) = (window.clone(), named);
    while let Some(name) = &window.base {
        let Some(index) = named.iter().position(|(known, _)| known == name) else {
            return refuse(format!("The window {name} is not defined."));
        };
        let base = named[index].1.clone();
        if !window.partition_by.is_empty() || !window.order_by.is_empty() && !base.order_by.is_empty() {
            return refuse(format!("A window cannot override PARTITION BY or ORDER BY of the window {name}."));
        }
        let order_by = if base.order_by.is_empty() { window.order_by } else { base.order_by };
        (window, named) = (Window { order_by, frame: window.frame.or(base.frame), ..base }, &named[..index]);
    }
    Ok(window)
}

fn sorts_alike(one: &Window, other: &Window) -> bool {
    let keys = |window: &Window| Window { frame: None, ..window.clone() };
    let (one, other) = (keys(one), keys(other));
    one == other && one.operands().zip(other.operands()).all(|(left, right)| is_same(left, right))
}

fn has_range_offset(window: &Window) -> bool {
    let has_offset =
        |bound: &FrameBound| matches!(bound, FrameBound::Preceding(Some(_)) | FrameBound::Following(Some(_)));
    window
        .frame
        .iter()
        .any(|frame| frame.units == FrameUnits::Range && (has_offset(&frame.start) || has_offset(&frame.end)))
}

impl Binder<'_> {
    /// Resolves the names in a call with `OVER`.
    pub(super) fn window_call(&mut self, over: &WindowCall, context: Context<'_>) -> Result<Expression> {
        let (call, window) = (self.resolve_call(&over.call, context)?, complete(&over.window, context.windows)?);
        // A named window cannot refer to itself then.
        if window.operands().any(has_window_function) {
            return refuse("Window functions cannot be nested. Use a subquery.");
        }
        let resolved = window.operands().map(|operand| self.resolve(operand, context)).collect::<Result<Vec<_>>>()?;
        let mut resolved = resolved.into_iter();
        let window = window.map(&mut |operand| resolved.next().unwrap_or_else(|| operand.clone()));
        Ok(Expression::Over(Box::new(WindowCall { call, window })))
    }

    /// Adds an operator for each distinct window, and replaces the window functions by their columns.
    pub(super) fn window_functions(&mut self, mut node: Node, expressions: Vec<&mut Expression>) -> Result<Node> {
        let is_call = |part: &Expression| matches!(part, Expression::Over(_));
        let mut calls = find_all(expressions.iter().map(|one| &**one), is_call, MAX_FUNCTIONS);
        self.count_nodes(3 * calls.len())?;
        // The other functions of a window take the sort key that such a frame has converted.
        calls.sort_by_key(|call| !matches!(call, Expression::Over(over) if has_range_offset(&over.window)));
        let (mut windows, mut ids) = (Vec::<(Over, _)>::new(), Vec::new());
        for written in &calls {
            let Expression::Over(written) = written else { continue };
            let mut operands = written.call.operands().chain(written.window.operands());
            operands.try_for_each(|operand| self.refuse_aggregates("another window function", operand))?;
            let (over, sql_type);
            let is_shared = |call: &Expression| matches!(call, Expression::Over(other) if sorts_alike(&other.window, &written.window));
            let shared = calls.iter().zip(&windows).find(|(call, _)| is_shared(call)).map(|(_, (over, _))| over);
            (node, over, sql_type) = self.window_function(node, written, shared)?;
            let defined = self.symbols.define(&written.call.name, sql_type)?;
            ids.push(column(&defined.0));
            windows.push((over, defined));
        }
        // Two operators could put tied rows in different orders, so the functions that can tell share one.
        let counts_rows = |one: &Over| one.functions.iter().any(WindowFunction::counts_rows);
        let is_alike = |one: &Over, other: &Over| one.partition == other.partition && one.order == other.order;
        let shares = |one: &Over, other: &Over| is_alike(one, other) && counts_rows(one) && counts_rows(other);
        let reads_partitions = Vec::from_iter(windows.iter().map(|(one, _)| {
            one.reads_partitions() || windows.iter().any(|(other, _)| other.reads_partitions() && shares(one, other))
        }));
        let mut groups = Vec::<(Over, Vec<_>, bool)>::new();
        for ((mut over, defined), reads) in windows.into_iter().zip(reads_partitions) {
            match groups.iter_mut().find(|(known, _, own)| is_alike(known, &over) && *own == reads) {
                Some((known, columns, _)) => {
                    known.functions.append(&mut over.functions);
                    columns.push(defined);
                }
                None => groups.push((over, vec![defined], reads)),
            }
        }
        // Only the last operator can be limited by a condition on its rank.
        groups.sort_by_key(|(over, ..)| over.functions.iter().all(WindowFunction::is_ranking));
        for expression in expressions.into_iter().filter(|_| !calls.is_empty()) {
            let replace = &mut |part: &_| calls.iter().position(|known| is_same(known, part)).map(|at| ids[at].clone());
            *expression = rewrite(expression, replace);
        }
        Ok(groups.into_iter().fold(node, |node, (over, added, _)| node.append(Kind::Over(over), added)))
    }

    /// Computes the operands of one function. Returns its window, and the type of its result. `shared` has the keys
    /// of that window, if another function has computed them.
    fn window_function(
        &mut self,
        node: Node,
        WindowCall { call, window }: &WindowCall,
        shared: Option<&Over>,
    ) -> Result<(Node, Over, SqlType)> {
        let mut window = window.clone();
        let frame = self.frame(&mut window)?;
        let (node, partition, order) = match shared {
            Some(shared) => (node, shared.partition.clone(), shared.order.clone()),
            None => {
                let (node, partition) = self.symbols.keys(node, window.partition_by)?;
                let (node, order) = self.sort_keys(node, window.order_by)?;
                (node, partition, order)
            }
        };
        let (node, function, sql_type) = if self.symbols.functions.is_aggregate(&call.name) {
            if call.is_distinct || !call.order_by.is_empty() && !call.name.starts_with("PERCENTILE") {
                return refuse(
                    "With OVER, a call cannot have DISTINCT or ORDER BY. Join a subquery with GROUP BY instead.",
                );
            }
            let (node, mut calls) = self.aggregate_calls(node, vec![call.clone()], &window_order(call, &order))?;
            let (call, _, sql_type) = calls.remove(0);
            (node, WindowFunction::Aggregate(call, frame), sql_type)
        } else {
            self.positional(node, call, frame)?
        };
        Ok((node, Over { partition, order, functions: vec![function], ..Over::default() }, sql_type))
    }

    /// A function that is not an aggregate.
    fn positional(
        &mut self,
        node: Node,
        call: &AggregateCall,
        frame: Frame,
    ) -> Result<(Node, WindowFunction, SqlType)> {
        let name = call.name.as_str();
        if call.is_distinct || !call.order_by.is_empty() || call.filter.is_some() {
            return refuse(format!("{name} is not an aggregate function, so it has no DISTINCT, ORDER BY or FILTER."));
        }
        let (values, count) = match (name, call.arguments.as_slice()) {
            ("ROW_NUMBER", []) => return Ok((node, WindowFunction::RowNumber, SqlType::Bigint)),
            ("RANK", []) => return Ok((node, WindowFunction::Rank, SqlType::Bigint)),
            ("DENSE_RANK", []) => return Ok((node, WindowFunction::DenseRank, SqlType::Bigint)),
            ("PERCENT_RANK", []) => return Ok((node, WindowFunction::PercentRank, SqlType::Double)),
            ("CUME_DIST", []) => return Ok((node, WindowFunction::CumeDist, SqlType::Double)),
            ("NTILE", [buckets]) => {
                return Ok((
                    node,
                    WindowFunction::Ntile(self.integer(name, buckets, 1..=i32::MAX.into())?),
                    SqlType::Integer,
                ));
            }
            ("LAG" | "LEAD", [value, rest @ ..]) if rest.len() <= 2 => {
                let rows = rest.first().map_or(Ok(1), |rows| self.integer(name, rows, -MAX_OFFSET..=MAX_OFFSET))?;
                (Vec::from_iter(std::iter::once(value).chain(rest.get(1))), if name == "LAG" { -rows } else { rows })
            }
            ("FIRST_VALUE" | "LAST_VALUE", [value]) => (vec![value], 1),
            ("NTH_VALUE", [value, position]) => (vec![value], self.integer(name, position, 1..=i64::MAX)?),
            _ => return refuse(format!("{name} is not a window function, or does not accept these arguments.")),
        };
        let common = self.symbols.common_type(values.iter().copied(), name)?;
        let values = values.into_iter().map(|value| self.symbols.cast(value.clone(), &common));
        let (node, mut ids) = self.symbols.computed(node, "ARGUMENT", values.collect::<Result<_>>()?)?;
        let function = match (name, ids.remove(0)) {
            ("LAG" | "LEAD", column) => WindowFunction::Offset { column, offset: count, default: ids.pop() },
            (_, column) => WindowFunction::Value { column, position: (name != "LAST_VALUE").then_some(count), frame },
        };
        Ok((node, function, common))
    }

    fn integer(&self, what: &str, expression: &Expression, range: std::ops::RangeInclusive<i64>) -> Result<i64> {
        match self.symbols.constant(expression) {
            Some(Value::Integer(number)) if range.contains(&number.into()) => Ok(number.into()),
            Some(Value::Bigint(number)) if range.contains(&number) => Ok(number),
            _ => refuse(format!(
                "{what} requires a constant integer from {} to {}, not {expression}.",
                range.start(),
                range.end()
            )),
        }
    }

    /// The simplest form of a window's frame. With an offset in `RANGE`, it converts the sort key to the offset's unit.
    fn frame(&self, window: &mut Window) -> Result<Frame> {
        use FrameBound::{Current, Following, Preceding};
        let default =
            relational::Frame { units: FrameUnits::Range, start: Preceding(None), end: Current, exclusion: None };
        let relational::Frame { units, start, end, exclusion } = window.frame.take().unwrap_or(default);
        if matches!(
            (&start, &end),
            (Following(None), _)
                | (_, Preceding(None))
                | (Current, Preceding(_))
                | (Following(_), Preceding(_) | Current)
        ) {
            return refuse("A frame cannot start after its end.");
        }
        let mut offset = |bound: &FrameBound| match bound {
            Preceding(Some(offset)) => self.frame_offset(units, offset, window).map(|offset| Some(-offset)),
            Following(Some(offset)) => self.frame_offset(units, offset, window).map(Some),
            Current => Ok(Some(0)),
            Preceding(None) | Following(None) => Ok(None),
        };
        let (start, end, is_near) = (offset(&start)?, offset(&end)?, |offset: i64| offset.abs() <= MAX_OFFSET);
        Ok(match (units, start, end, exclusion) {
            (_, None, None, None) => Frame::Partition,
            (FrameUnits::Range, None | Some(0), Some(0) | None, None) if window.order_by.is_empty() => Frame::Partition,
            (FrameUnits::Range, None | Some(..=0), Some(0), None) if start != Some(0) => {
                Frame::Range { preceding: start.map(|start| -start) }
            }
            (FrameUnits::Rows, _, Some(end), None) if start.is_none_or(is_near) && is_near(end) => {
                Frame::Rows { start, end }
            }
            _ => Frame::General { units, start, end, exclusion },
        })
    }

    fn frame_offset(&self, units: FrameUnits, offset: &Expression, window: &mut Window) -> Result<i64> {
        let [(by, _)] = &mut window.order_by[..] else {
            return match units {
                FrameUnits::Range => refuse("RANGE with an offset requires exactly one ORDER BY expression."),
                _ => self.integer("A frame", offset, 0..=i64::MAX),
            };
        };
        let interval = self.symbols.constant(offset).as_ref().and_then(Interval::of);
        let (distance, sql_type) = match (self.symbols.type_of(by)?, interval) {
            _ if units != FrameUnits::Range => return self.integer("A frame", offset, 0..=i64::MAX),
            (Some(SqlType::Integer | SqlType::Bigint), None) => {
                (self.integer("RANGE", offset, 0..=i64::MAX)?, SqlType::Bigint)
            }
            (Some(SqlType::Date | SqlType::TimestampMicros | SqlType::TimestampTz), Some(length))
                if length.months == 0 && length.micros() >= 0 =>
            {
                (length.micros(), SqlType::TimestampMicros)
            }
            _ => {
                return refuse(
                    "RANGE requires an integer offset for an integer, or an interval without months for a time.",
                );
            }
        };
        *by = self.symbols.cast(by.clone(), &sql_type)?;
        Ok(distance)
    }
}

/// The order in which an aggregate that refuses unordered rows gets those of its frame.
fn window_order(call: &AggregateCall, order: &[(String, SortOrder)]) -> Vec<(Expression, SortOrder)> {
    order.iter().filter(|_| call.name.ends_with("_BY_OFFSET")).map(|(id, order)| (column(id), *order)).collect()
}
