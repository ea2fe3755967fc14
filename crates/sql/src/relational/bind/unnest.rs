//! Binds the functions that return a set of rows: `UNNEST`, `GENERATE_SERIES` and ksqlDB's table functions.

use super::{Binder, Node, find_all, is_same, literal};
use crate::ast::Expression;
use crate::expression::compile_table_function;
use crate::functions::canonical;
use crate::planner::{column, rewrite, visit};
use crate::relational::plan::{Kind, Set, Sql};
use crate::relational::{Result, refuse};
use crate::types::SqlType;

const SERIES: &str = "GENERATE_SERIES";
const MAX_FUNCTIONS: usize = 1_000;

fn is_series(expression: &Expression) -> bool {
    matches!(expression, Expression::Call { name, .. } if canonical(name) == SERIES)
}

impl Binder<'_> {
    /// `GENERATE_SERIES` is an array in ksqlDB, and rows in PostgreSQL. It is accepted only where just the first fits.
    pub(super) fn refuse_ambiguous_series(&self, expression: &Expression) -> Result<()> {
        let mut ambiguous = 0;
        visit(expression, &mut |part| {
            ambiguous += usize::from(is_series(part)).cast_signed();
            match part {
                Expression::Call { name, arguments }
                    if name != "CONCAT" && !self.symbols.functions.is_aggregate(name) =>
                {
                    ambiguous -= arguments.iter().filter(|argument| is_series(argument)).count().cast_signed();
                }
                Expression::Subscript(base, _) => ambiguous -= isize::from(is_series(base)),
                _ => {}
            }
            true
        });
        match ambiguous {
            0 => Ok(()),
            _ => refuse(
                "GENERATE_SERIES is ambiguous here. For rows, write it in FROM. For an array, write (SELECT ARRAY_AGG(n \
                 ORDER BY n) FROM GENERATE_SERIES(…) AS n).",
            ),
        }
    }

    /// Gives each row one for each element of the longest set. Returns the columns of the sets, and then the
    /// ordinality.
    pub(super) fn unnest(
        &mut self,
        mut node: Node,
        calls: &[Expression],
        has_ordinality: bool,
    ) -> Result<(Node, Vec<String>)> {
        if calls.len() > MAX_FUNCTIONS {
            return refuse(format!("At most {MAX_FUNCTIONS} sets or columns of VALUES can be read together."));
        }
        self.count_nodes(2)?;
        let (mut arguments, mut shapes) = (Vec::new(), Vec::new());
        for one in calls {
            let (name, own) = match one {
                Expression::Call { name, arguments } if is_series(one) => (name, self.series(arguments)?),
                Expression::Call { name, arguments } if self.is_table_function(one) => (name, arguments.clone()),
                _ => {
                    return refuse(format!(
                        "{one} is not supported in FROM. The functions there are UNNEST, GENERATE_SERIES, TUMBLE, HOP \
                         and SESSION."
                    ));
                }
            };
            shapes.push((canonical(name), own.len()));
            arguments.extend(own);
        }
        let (ids, mut sets, mut added);
        ((node, ids), sets, added) = (self.symbols.computed(node, "ARGUMENT", arguments)?, Vec::new(), Vec::new());
        let mut ids = ids.into_iter();
        for (name, count) in shapes {
            let own = Vec::from_iter(ids.by_ref().take(count));
            let sql_type = if name == SERIES {
                sets.push(Set::Series(own.iter().map(|id| Sql(column(id))).collect()));
                self.symbols.get(&own[0]).1
            } else {
                let call = Expression::Call { name: name.clone(), arguments: own.iter().map(column).collect() };
                let compiled = compile_table_function(&call, &self.symbols, self.symbols.functions)?;
                sets.push(Set::Function(Sql(call)));
                compiled.sql_type().cloned().unwrap_or(SqlType::String)
            };
            added.push(self.symbols.define(&name, sql_type)?);
        }
        if has_ordinality {
            added.push(self.symbols.define("ORDINALITY", SqlType::Bigint)?);
        }
        let ids = added.iter().map(|own| own.0.clone()).collect();
        Ok((node.append(Kind::Unnest { sets, has_ordinality }, added), ids))
    }

    /// The start, the end and the step, with one type.
    fn series(&self, arguments: &[Expression]) -> Result<Vec<Expression>> {
        let common = self.symbols.common_type(arguments, SERIES).ok();
        let Some(common @ (SqlType::Integer | SqlType::Bigint)) = common.filter(|_| matches!(arguments.len(), 2 | 3))
        else {
            return refuse("GENERATE_SERIES requires two or three integers. For times, multiply them by an interval.");
        };
        let all = arguments.iter().cloned().chain([literal(1)]).take(3);
        all.map(|argument| self.symbols.cast(argument, &common)).collect()
    }

    fn is_table_function(&self, expression: &Expression) -> bool {
        matches!(expression, Expression::Call { name, .. } if self.symbols.functions.is_table_function(name))
    }

    /// Replaces the set-returning functions of a `SELECT` list by their columns.
    pub(super) fn table_functions(&mut self, node: Node, expressions: Vec<&mut Expression>) -> Result<Node> {
        let calls = find_all(expressions.iter().map(|one| &**one), |part| self.is_table_function(part), MAX_FUNCTIONS);
        if calls.is_empty() {
            return Ok(node);
        }
        let (node, ids) = self.unnest(node, &calls, false)?;
        for expression in expressions {
            let replace =
                &mut |part: &_| calls.iter().position(|known| is_same(known, part)).map(|at| column(&ids[at]));
            *expression = rewrite(expression, replace);
        }
        Ok(node)
    }
}
