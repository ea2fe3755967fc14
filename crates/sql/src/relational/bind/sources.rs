//! Finds the streams, tables, views and topics that a query names.

use crate::ast::relational::{Body, JoinCondition, Marker, Query, Syntax, Table, Window};
use crate::ast::{Expression, SelectItem};
use crate::planner::visit;

/// The names in the `FROM` clauses of a query, other than those of its `WITH` queries, in their order.
pub(crate) fn source_names(syntax: &Syntax) -> Vec<String> {
    let mut finder = Finder { syntax, common_tables: Vec::new(), found: Vec::new() };
    finder.query(&syntax.query);
    finder.found
}

struct Finder<'a> {
    syntax: &'a Syntax,
    common_tables: Vec<&'a str>,
    found: Vec<String>,
}

impl<'a> Finder<'a> {
    fn query(&mut self, query: &'a Query) {
        let known = self.common_tables.len();
        for (alias, inner) in &query.with {
            self.query(inner);
            self.common_tables.push(&alias.name);
        }
        match &query.body {
            Body::Union { parts, .. } => parts.iter().for_each(|part| self.query(part)),
            Body::Select(select) => {
                select.from.iter().for_each(|table| self.table(table));
                for item in &select.items {
                    if let SelectItem::Single { expression, .. } | SelectItem::AllFields(expression) = item {
                        self.expression(expression);
                    }
                }
                let clauses = select.filter.iter().chain(&select.group_by).chain(&select.having).chain(&select.qualify);
                clauses.for_each(|expression| self.expression(expression));
                select.windows.iter().for_each(|(_, window)| self.window(window));
            }
        }
        query.order_by.iter().for_each(|(expression, _)| self.expression(expression));
        self.common_tables.truncate(known);
    }

    fn table(&mut self, table: &'a Table) {
        match table {
            Table::Named(name) => {
                let is_common = self.common_tables.iter().any(|known| known.eq_ignore_ascii_case(name));
                if !is_common && !self.found.contains(name) {
                    self.found.push(name.clone());
                }
            }
            Table::Query(query) => self.query(query),
            Table::Aliased(inner, _) => self.table(inner),
            Table::TimeWindows(windows) => self.table(&windows.input),
            Table::Join { sides, on, .. } => {
                sides.iter().for_each(|side| self.table(side));
                if let JoinCondition::On(condition) = on {
                    self.expression(condition);
                }
            }
        }
    }

    fn window(&mut self, window: &Window) {
        let all = window.partition_by.iter().chain(window.order_by.iter().map(|(by, _)| by));
        all.for_each(|expression| self.expression(expression));
    }

    fn expression(&mut self, expression: &Expression) {
        let parts = &self.syntax.parts;
        visit(expression, &mut |part| {
            match Marker::of(part) {
                Some((Marker::Over, index, _)) => parts.windows.get(index).into_iter().for_each(|one| self.window(one)),
                Some((_, index, _)) => parts.subqueries.get(index).into_iter().for_each(|one| self.query(one)),
                None => {}
            }
            true
        });
    }
}
