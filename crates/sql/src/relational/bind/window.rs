//! Binds window functions. Those with the same partitions and order share an operator.

use super::is_same;
use super::names::Context;
use super::select::{contains, split_call};
use super::{Binder, Node};
use crate::ast::relational::{self, FrameBound, Marker, Window};
use crate::ast::{Expression, SortOrder};
use crate::functions::canonical;
use crate::planner::{column, rewrite, visit};
use crate::relational::plan::{Frame, Kind, Over, WindowFunction};
use crate::relational::{Result, refuse};
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;

/// The largest offset of `LAG`, `LEAD` and `ROWS`, whose rows are in memory together.
const MAX_OFFSET: i64 = 1_000;

/// A window function without its expressions, which follow in its marker: the arguments, the partition and the order.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Signature {
    name: String,
    arguments: usize,
    /// The rows between the current one and the one that `LAG` or `LEAD` reads.
    offset: i64,
    directions: Vec<SortOrder>,
    frame: Frame,
    /// Whether the offset of `RANGE` is an interval.
    has_interval: bool,
}

/// The operands of a marker.
struct Operands<'e> {
    arguments: &'e [Expression],
    partition: &'e [Expression],
    order: Vec<(Expression, SortOrder)>,
}

impl Signature {
    fn split<'e>(&self, operands: &'e [Expression]) -> Operands<'e> {
        let (arguments, rest) = operands.split_at(self.arguments);
        let (partition, order) = rest.split_at(rest.len() - self.directions.len());
        Operands { arguments, partition, order: order.iter().cloned().zip(self.directions.iter().copied()).collect() }
    }
}

/// A window with the parts that it takes from a named one.
fn complete(window: &Window, named: &[(String, Window)]) -> Result<Window> {
    let Some(name) = &window.base else { return Ok(window.clone()) };
    let Some(index) = named.iter().position(|(known, _)| known == name) else {
        return refuse(format!("The window {name} is not defined."));
    };
    if named[index].1.base.is_some() {
        return refuse(format!("The window {name} cannot extend another one. Repeat its clauses."));
    }
    let base = named[index].1.clone();
    if !window.partition_by.is_empty() || !window.order_by.is_empty() && !base.order_by.is_empty() {
        return refuse(format!("A window cannot override PARTITION BY or ORDER BY of the window {name}."));
    }
    let order_by = if base.order_by.is_empty() { window.order_by.clone() } else { base.order_by };
    Ok(Window { order_by, frame: window.frame.clone().or(base.frame), ..base })
}

impl Binder<'_> {
    /// Resolves a call with `OVER` to a marker that contains all its expressions.
    pub(super) fn window_call(&mut self, index: usize, call: &Expression, context: Context<'_>) -> Result<Expression> {
        let window = complete(&self.parts.windows[index], context.windows)?;
        let Expression::Call { name, arguments } = call else { return refuse("OVER must follow a function call.") };
        let (name, mut offset, mut operands) = (canonical(name), 0, Vec::new());
        match (name.as_str(), arguments.as_slice()) {
            ("ROW_NUMBER" | "RANK" | "DENSE_RANK", []) => {}
            ("LAG" | "LEAD", [value, rest @ ..]) if rest.len() <= 2 => {
                offset = rest.first().map_or(Ok(1), |rows| self.row_offset(rows))? * if name == "LAG" { -1 } else { 1 };
                for operand in std::iter::once(value).chain(rest.get(1)) {
                    operands.push(self.resolve_part(operand, context)?);
                }
            }
            ("ROW_NUMBER" | "RANK" | "DENSE_RANK" | "LAG" | "LEAD", _) => {
                return refuse(format!("{name} does not accept these arguments."));
            }
            _ if self.symbols.functions.is_aggregate(&name) => {
                let call = self.aggregate(&name, arguments, context)?;
                let (_, is_distinct, argument) = split_call(&call);
                if is_distinct {
                    return refuse("DISTINCT is not supported with OVER. Join a subquery with GROUP BY instead.");
                }
                operands.extend(argument.cloned());
            }
            _ => {
                return refuse(format!(
                    "{name} is not supported with OVER. The window functions are ROW_NUMBER, RANK, DENSE_RANK, LAG, LEAD, \
                     COUNT, SUM, AVG, MIN and MAX. For the first or last value, join the row with ROW_NUMBER() = 1."
                ));
            }
        }
        let (frame, has_interval) = match self.symbols.functions.is_aggregate(&name) {
            true => self.frame(&window)?,
            false => (Frame::Partition, false),
        };
        let directions = window.order_by.iter().map(|(_, direction)| *direction).collect();
        let signature = Signature { name, arguments: operands.len(), offset, directions, frame, has_interval };
        for operand in window.partition_by.iter().chain(window.order_by.iter().map(|(by, _)| by)) {
            if contains(operand, |part| matches!(Marker::of(part), Some((Marker::Over, ..)))) {
                return refuse("Window functions cannot be nested. Use a subquery.");
            }
            operands.push(self.resolve(operand, context)?);
        }
        let index = self.windows.iter().position(|known| *known == signature).unwrap_or(self.windows.len());
        self.windows.extend((index == self.windows.len()).then_some(signature));
        Ok(Marker::Over.call(index, operands))
    }

    fn row_offset(&self, rows: &Expression) -> Result<i64> {
        match self.symbols.constant(rows) {
            Some(Value::Integer(rows)) if (0..=MAX_OFFSET).contains(&rows.into()) => Ok(rows.into()),
            _ => refuse(format!("An offset in rows must be a constant from 0 to {MAX_OFFSET}, not {rows}.")),
        }
    }

    /// The frame of an aggregate, and whether its offset is an interval.
    fn frame(&self, window: &Window) -> Result<(Frame, bool)> {
        use FrameBound::{Current, Following, Preceding};
        let running = if window.order_by.is_empty() { Frame::Partition } else { Frame::Range { preceding: None } };
        let Some(relational::Frame { is_range, start, end }) = &window.frame else { return Ok((running, false)) };
        let rows = |bound: &FrameBound| match bound {
            Preceding(Some(rows)) => self.row_offset(rows).map(|rows| Some(-rows)),
            Following(Some(rows)) => self.row_offset(rows).map(Some),
            Current => Ok(Some(0)),
            Preceding(None) | Following(None) => Ok(None),
        };
        match (is_range, start, end) {
            (_, Preceding(None), Following(None)) => Ok((Frame::Partition, false)),
            (_, Following(None), _) | (_, _, Preceding(None) | Following(None)) => refuse(
                "A frame can end with UNBOUNDED FOLLOWING only if it starts with UNBOUNDED PRECEDING. Reverse the order.",
            ),
            (false, ..) => Ok((Frame::Rows { start: rows(start)?, end: rows(end)?.unwrap_or(0) }, false)),
            (true, Preceding(None), Current) => Ok((running, false)),
            (true, Preceding(Some(offset)), Current) if window.order_by.len() == 1 => {
                let constant = self.symbols.constant(offset);
                let (preceding, has_interval) = match (constant.as_ref().and_then(Interval::of), constant) {
                    (Some(Interval { months: 0, ms: ms @ 0.. }), _) => (ms, true),
                    (_, Some(Value::Integer(number @ 0..))) => (number.into(), false),
                    (_, Some(Value::Bigint(number @ 0..))) => (number, false),
                    _ => {
                        return refuse(
                            "The offset of RANGE must be a constant integer, or an interval without months.",
                        );
                    }
                };
                Ok((Frame::Range { preceding: Some(preceding) }, has_interval))
            }
            (true, ..) => refuse(
                "RANGE supports only UNBOUNDED PRECEDING or an offset PRECEDING up to CURRENT ROW, the latter with one \
                 ORDER BY expression. Use ROWS for other frames.",
            ),
        }
    }

    /// Adds an operator for each distinct window, and replaces the window functions by their columns.
    pub(super) fn window_functions(&mut self, mut node: Node, mut expressions: Vec<&mut Expression>) -> Result<Node> {
        let mut markers = Vec::<Expression>::new();
        for expression in &expressions {
            visit(expression, &mut |part| {
                let is_marker = Marker::of(part).is_some();
                markers.extend((is_marker && !markers.iter().any(|known| is_same(known, part))).then(|| part.clone()));
                !is_marker
            });
        }
        self.count_nodes(3 * markers.len())?;
        let (mut groups, mut replacements) = (Vec::<(Over, Vec<_>)>::new(), Vec::new());
        for marker in markers {
            let Some((_, index, operands)) = Marker::of(&marker) else { continue };
            operands.iter().try_for_each(|operand| self.refuse_aggregates("another window function", operand))?;
            let (signature, mut over, sql_type);
            signature = self.windows[index].clone();
            (node, over, sql_type) = self.window_function(node, &signature, signature.split(operands))?;
            let defined = self.symbols.define(&signature.name, sql_type)?;
            replacements.push((marker.clone(), column(&defined.0)));
            match groups.iter_mut().find(|(known, _)| known.partition == over.partition && known.order == over.order) {
                Some((known, columns)) => {
                    known.functions.append(&mut over.functions);
                    columns.push(defined);
                }
                None => groups.push((over, vec![defined])),
            }
        }
        // Only the last operator can be limited by a condition on its rank.
        groups.sort_by_key(|(over, _)| over.functions.iter().all(WindowFunction::is_ranking));
        for (over, added) in groups {
            let columns = node.columns.iter().cloned().chain(added).collect();
            node = Node::new(Kind::Over(over), node, columns);
        }
        for expression in &mut expressions {
            **expression = rewrite(expression, &mut |part| {
                replacements.iter().find(|(known, _)| is_same(known, part)).map(|(_, replacement)| replacement.clone())
            });
        }
        Ok(node)
    }

    /// Computes the operands of one function. Returns its window, and the type of its result.
    fn window_function(
        &mut self,
        node: Node,
        signature: &Signature,
        operands: Operands<'_>,
    ) -> Result<(Node, Over, SqlType)> {
        let Operands { arguments, partition, mut order } = operands;
        if let (Frame::Range { preceding: Some(_) }, [(by, _)]) = (signature.frame, order.as_mut_slice()) {
            let sql_type = match (self.symbols.type_of(by)?, signature.has_interval) {
                (Some(SqlType::Integer | SqlType::Bigint), false) => SqlType::Bigint,
                (Some(SqlType::Timestamp | SqlType::Date), true) => SqlType::Timestamp,
                _ => return refuse("RANGE requires an integer offset for an integer, or an interval for a TIMESTAMP."),
            };
            *by = self.symbols.cast(by.clone(), &sql_type)?;
        }
        let (node, partition) = self.symbols.computed(node, "PARTITION_KEY", partition.to_vec())?;
        let (node, order) = self.sort_keys(node, order)?;
        let common = self.common_type(arguments, &signature.name)?;
        let arguments = arguments.iter().map(|argument| self.symbols.cast(argument.clone(), &common));
        let (node, mut ids) = self.symbols.computed(node, "ARGUMENT", arguments.collect::<Result<_>>()?)?;
        let (function, sql_type) = match signature.name.as_str() {
            "ROW_NUMBER" => (WindowFunction::RowNumber, SqlType::Bigint),
            "RANK" => (WindowFunction::Rank, SqlType::Bigint),
            "DENSE_RANK" => (WindowFunction::DenseRank, SqlType::Bigint),
            "LAG" | "LEAD" => {
                let (column, offset) = (ids.remove(0), signature.offset);
                (WindowFunction::Offset { column, offset, default: ids.pop() }, common)
            }
            name => {
                let (call, sql_type) = self.call(name, false, ids.pop())?;
                (WindowFunction::Aggregate(call, signature.frame), sql_type)
            }
        };
        Ok((node, Over { partition, order, functions: vec![function], ..Over::default() }, sql_type))
    }
}
