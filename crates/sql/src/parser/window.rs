//! `OVER` and the `WINDOW` clause of relational queries.

use super::{Parser, Result};
use crate::ast::Expression;
use crate::ast::relational::{Frame, FrameBound, Marker, Window};

impl Parser<'_> {
    /// Adds the window to a call, if one follows it.
    pub(super) fn over(&mut self, call: Expression) -> Result<Expression> {
        if (self.is(0, "IGNORE") || self.is(0, "RESPECT")) && self.is(1, "NULLS") {
            return Err(
                self.invalid("IGNORE NULLS and RESPECT NULLS are not supported: filter the nulls in a subquery")
            );
        }
        if !self.is(0, "OVER") || self.is(1, ",") || self.is(1, "FROM") {
            return Ok(call);
        }
        self.advance();
        let window = match self.is(0, "(") {
            true => self.window_definition()?,
            false => Window { base: Some(self.name()?), ..Window::default() },
        };
        let windows = &mut self.parts.get_or_insert_default().windows;
        windows.push(window);
        Ok(Marker::Over.call(windows.len() - 1, [call]))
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
            order_by: if self.take_all(&["ORDER", "BY"]) { self.list(Self::sort_key)? } else { Vec::new() },
            frame: self.frame()?,
        };
        if self.is(0, "GROUPS") || self.is(0, "EXCLUDE") {
            return Err(self.invalid("GROUPS and EXCLUDE are not supported in a frame: use ROWS or RANGE"));
        }
        self.want(")").map(|()| window)
    }

    fn frame(&mut self) -> Result<Option<Frame>> {
        let is_range = self.take("RANGE");
        if !is_range && !self.take("ROWS") {
            return Ok(None);
        }
        if !self.take("BETWEEN") {
            return Ok(Some(Frame { is_range, start: self.frame_bound()?, end: FrameBound::Current }));
        }
        let start = self.frame_bound()?;
        self.want("AND")?;
        Ok(Some(Frame { is_range, start, end: self.frame_bound()? }))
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
