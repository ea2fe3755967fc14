//! The `FROM` clause of standard SQL.

use super::lexer::Kind;
use super::query::JOINS;
use super::standard::call;
use super::{Parser, Result};
use crate::ast::relational::{JoinCondition, Table, TimeWindows};
use crate::ast::{Expression, JoinKind};

impl Parser<'_> {
    /// What follows `FROM`. A comma binds less strongly than `JOIN`.
    pub(super) fn tables(&mut self) -> Result<Table> {
        let depth = self.depth;
        let mut all = self.joined_tables()?;
        while self.take(",") {
            let sides = Box::new([all, self.joined_tables()?]);
            all = Table::Join { kind: JoinKind::Inner, sides, on: JoinCondition::None };
        }
        self.depth = depth;
        Ok(all)
    }

    fn joined_tables(&mut self) -> Result<Table> {
        let mut left = self.table()?;
        loop {
            let is_natural = self.is_standard_clause() && self.take("NATURAL");
            let is_cross = self.take_all(&["CROSS", "JOIN"]);
            let found = JOINS.into_iter().find(|(words, _)| is_cross || self.take_all(words));
            let Some((_, kind)) = found else { return self.refuse_unsupported().map(|()| left) };
            let sides = Box::new([left, self.table()?]);
            self.refuse_unsupported()?;
            let on = if is_cross {
                JoinCondition::None
            } else if is_natural {
                JoinCondition::Natural
            } else if self.take("USING") {
                JoinCondition::Using(self.names()?)
            } else {
                self.want("ON")?;
                JoinCondition::On(self.expression()?)
            };
            left = Table::Join { kind, sides, on };
        }
    }

    /// A table with its alias. Each one adds to the depth until the end of its `FROM` clause.
    fn table(&mut self) -> Result<Table> {
        self.deeper(5)?;
        let is_lateral = (self.is(1, "(") || self.is(2, "(") || self.is(2, ".")) && self.take("LATERAL");
        if self.is(3, "(") {
            self.skip_schema()?;
        }
        let table = if is_lateral && self.is(0, "(") {
            Table::Lateral(Box::new(self.parenthesized_query()?))
        } else if self.take_all(&["TABLE", "("]) {
            let function = self.table_function()?;
            self.want(")").map(|()| function)?
        } else if self.peek(0).kind == Kind::Word && self.is(1, "(") {
            self.table_function()?
        } else {
            self.plain_table()?
        };
        let has_alias = self.take("AS") || self.is_alias(&["JOIN", "WHERE", "GROUP", "ORDER", "LIMIT"]);
        Ok(if has_alias { Table::Aliased(Box::new(table), self.alias()?) } else { table })
    }

    pub(super) fn plain_table(&mut self) -> Result<Table> {
        if let Some(table) = self.system_table() {
            return Ok(table);
        }
        if !self.is(0, "(") {
            return self.source_or_topic().map(Table::Named);
        }
        if self.encloses_query(0) {
            return Ok(Table::Query(Box::new(self.in_enclosing_scope(Self::parenthesized_query)?)));
        }
        self.advance();
        let joined = self.nested(Self::tables)?;
        self.want(")").map(|()| joined)
    }

    fn table_function(&mut self) -> Result<Table> {
        if let Some(function) = ["TUMBLE", "HOP", "SESSION"].into_iter().find(|name| self.take(name)) {
            return self.time_windows(function);
        }
        if self.is(0, "CUMULATE") {
            return Err(self.invalid("CUMULATE is not supported: use TUMBLE with a running SUM(…) OVER (…)"));
        }
        let name = self.name()?;
        if let Some(call) = self.system_call(&name)? {
            return Ok(Table::Functions { calls: vec![call], has_ordinality: self.take_all(&["WITH", "ORDINALITY"]) });
        }
        let arguments = self.parenthesized(Self::expression)?;
        let calls = match name.as_str() {
            "UNNEST" => arguments.into_iter().map(|array| call(&name, [array])).collect(),
            _ => vec![Expression::Call { name, arguments }],
        };
        Ok(Table::Functions { calls, has_ordinality: self.take_all(&["WITH", "ORDINALITY"]) })
    }

    /// The arguments of `TUMBLE(TABLE source, DESCRIPTOR(ts), size)` and the like. `TABLE` and `DESCRIPTOR` are
    /// optional.
    fn time_windows(&mut self, function: &'static str) -> Result<Table> {
        self.want("(")?;
        self.take("TABLE");
        let input = self.nested(Self::plain_table)?;
        let partition_by = match function == "SESSION" && self.take_all(&["PARTITION", "BY"]) {
            false => Vec::new(),
            true if self.is(0, "(") => self.names()?,
            true => vec![self.name()?],
        };
        self.want(",")?;
        let has_descriptor = self.take_all(&["DESCRIPTOR", "("]);
        let time = self.name()?;
        if has_descriptor {
            self.want(")")?;
        }
        self.want(",")?;
        let intervals = self.list(Self::expression)?;
        self.want(")")?;
        Ok(Table::TimeWindows(Box::new(TimeWindows { function, input, partition_by, time, intervals })))
    }
}
