//! Finds the streams, tables, views and topics that a query names.

use std::collections::BTreeSet;

use crate::ast::relational::{Body, JoinCondition, Query, Select, Table};
use crate::ast::{Expression, SelectItem, StandardQuery};
use crate::catalog::Catalog;
use crate::planner::visit;

/// A name in a `FROM` clause that is not that of a `WITH` query.
#[derive(Debug)]
pub(crate) struct Reference {
    pub(crate) name: String,
    /// The text of the statement or view in which it stands.
    pub(crate) text: String,
    /// The `WHERE` clause of a query that reads only this source, if nothing else reads it.
    pub(crate) filter: Option<Expression>,
}

/// The references of a query in their order. Those to the plain views of a catalog are replaced by their own.
pub(crate) fn references(query: &StandardQuery, catalog: &Catalog) -> Vec<Reference> {
    let (mut found, mut views, mut pending) = (Vec::<Reference>::new(), BTreeSet::new(), vec![query]);
    while let Some(StandardQuery { query, text, .. }) = pending.pop() {
        let mut finder = Finder::default();
        finder.query(query);
        for (name, filter) in finder.found {
            if let Some(view) = catalog.view(&name) {
                pending.extend(views.insert(name).then_some(&view.query));
            } else if let Some(known) = found.iter_mut().find(|known| known.name == name) {
                known.filter = None;
            } else if found.len() <= Reference::MAX {
                found.push(Reference { name, text: text.clone(), filter });
            }
        }
    }
    found
}

impl Reference {
    /// The number of sources that a query can read.
    pub(crate) const MAX: usize = 64;
}

#[derive(Default)]
struct Finder {
    common_tables: Vec<String>,
    found: Vec<(String, Option<Expression>)>,
}

impl Finder {
    fn query(&mut self, query: &Query) {
        let known = self.common_tables.len();
        for (alias, inner) in &query.with {
            self.query(inner);
            self.common_tables.push(alias.name.clone());
        }
        match &query.body {
            Body::Select(select) => self.select(select),
            Body::Values(rows) => rows.iter().flatten().for_each(|value| self.expression(value)),
            Body::Parenthesized(inner) => self.query(inner),
            Body::Set { parts, .. } => parts.iter().for_each(|part| self.query(part)),
        }
        query.order_by.iter().for_each(|(expression, _)| self.expression(expression));
        self.common_tables.truncate(known);
    }

    fn select(&mut self, select: &Select) {
        select.from.iter().for_each(|table| self.table(table, select.filter.as_ref()));
        let items = select.items.iter().filter_map(|item| match item {
            SelectItem::Single { expression, .. } | SelectItem::AllFields(expression) => Some(expression),
            SelectItem::All { .. } => None,
        });
        let keys = select.group_by.iter().flatten().chain(&select.distinct_on);
        let windows = select.windows.iter().flat_map(|(_, window)| window.operands());
        let conditions = select.filter.iter().chain(&select.having).chain(&select.qualify);
        items.chain(conditions).chain(keys).chain(windows).for_each(|expression| self.expression(expression));
    }

    fn table(&mut self, table: &Table, filter: Option<&Expression>) {
        match table {
            Table::Named(name) if self.common_tables.iter().any(|known| known.eq_ignore_ascii_case(name)) => {}
            Table::Named(name) => self.found.push((name.clone(), filter.cloned())),
            Table::Query(query) | Table::Lateral(query) => self.query(query),
            Table::Functions { calls, .. } => calls.iter().for_each(|call| self.expression(call)),
            Table::Aliased(inner, _) => self.table(inner, filter),
            Table::TimeWindows(windows) => self.table(&windows.input, filter),
            Table::Join { sides, on, .. } => {
                sides.iter().for_each(|side| self.table(side, None));
                if let JoinCondition::On(condition) = on {
                    self.expression(condition);
                }
            }
        }
    }

    fn expression(&mut self, expression: &Expression) {
        visit(expression, &mut |part| {
            if let Expression::Subquery(subquery) = part {
                self.query(&subquery.query);
            }
            true
        });
    }
}
