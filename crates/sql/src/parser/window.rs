//! The clauses of aggregate and window functions, and the `WINDOW` clause of standard SQL.

use super::{Parser, Result};
use crate::ast::Expression;
use crate::ast::relational::{AggregateCall, Exclusion, Frame, FrameBound, FrameUnits, Window, WindowCall};

const UNITS: [(&str, FrameUnits); 3] =
    [("ROWS", FrameUnits::Rows), ("RANGE", FrameUnits::Range), ("GROUPS", FrameUnits::Groups)];
const EXCLUSIONS: [(&[&str], Option<Exclusion>); 4] = [
    (&["EXCLUDE", "CURRENT", "ROW"], Some(Exclusion::CurrentRow)),
    (&["EXCLUDE", "GROUP"], Some(Exclusion::Group)),
    (&["EXCLUDE", "TIES"], Some(Exclusion::Ties)),
    (&["EXCLUDE", "NO", "OTHERS"], None),
];

impl Parser<'_> {
    /// Adds `WITHIN GROUP`, `FILTER` and `OVER` to a call, as far as they follow it.
    pub(super) fn call_clauses(&mut self, mut call: AggregateCall) -> Result<Expression> {
        if call.order_by.is_empty() && self.is_standard && self.take_all(&["WITHIN", "GROUP", "("]) {
            call.order_by = self.order_by()?;
            self.want(")")?;
        }
        if self.is(1, "(") && self.take_standard("FILTER", "FILTER")? {
            self.advance();
            // DuckDB does not require the keyword.
            self.take("WHERE");
            call.filter = Some(self.expression()?);
            self.want(")")?;
        }
        if (self.is(0, "IGNORE") || self.is(0, "RESPECT")) && self.is(1, "NULLS") {
            return Err(
                self.invalid("IGNORE NULLS and RESPECT NULLS are not supported: filter the nulls in a subquery")
            );
        }
        if self.is_standard && !self.is(1, ",") && !self.is(1, "FROM") && self.take("OVER") {
            let window = match self.is(0, "(") {
                true => self.window_definition()?,
                false => Window { base: Some(self.name()?), ..Window::default() },
            };
            return Ok(Expression::Over(Box::new(WindowCall { call, window })));
        }
        Ok(match call {
            AggregateCall { name, arguments, is_distinct: false, order_by, filter: None } if order_by.is_empty() => {
                Expression::Call { name, arguments }
            }
            call => Expression::Aggregate(Box::new(call)),
        })
    }

    pub(super) fn named_window(&mut self) -> Result<(String, Window)> {
        let name = self.name()?;
        self.want("AS")?;
        Ok((name, self.window_definition()?))
    }

    fn window_definition(&mut self) -> Result<Window> {
        self.want("(")?;
        let has_base = ![")", "PARTITION", "ORDER", "ROWS", "RANGE", "GROUPS"].iter().any(|word| self.is(0, word));
        let window = Window {
            base: if has_base { Some(self.name()?) } else { None },
            partition_by: if self.take_all(&["PARTITION", "BY"]) { self.list(Self::expression)? } else { Vec::new() },
            order_by: self.order_by()?,
            frame: self.frame()?,
        };
        self.want(")").map(|()| window)
    }

    fn frame(&mut self) -> Result<Option<Frame>> {
        let Some((_, units)) = UNITS.into_iter().find(|(word, _)| self.take(word)) else { return Ok(None) };
        let has_end = self.take("BETWEEN");
        let start = self.frame_bound()?;
        let end = if has_end { self.want("AND").and_then(|()| self.frame_bound())? } else { FrameBound::Current };
        let exclusion = EXCLUSIONS.into_iter().find(|(words, _)| self.take_all(words)).and_then(|(_, found)| found);
        Ok(Some(Frame { units, start, end, exclusion }))
    }

    fn frame_bound(&mut self) -> Result<FrameBound> {
        if self.take_all(&["CURRENT", "ROW"]) {
            return Ok(FrameBound::Current);
        }
        let offset = if self.take("UNBOUNDED") { None } else { Some(self.value_expression()?) };
        if self.take("PRECEDING") {
            return Ok(FrameBound::Preceding(offset));
        }
        self.want("FOLLOWING").map(|()| FrameBound::Following(offset))
    }
}
