//! Binds `UNION`, `INTERSECT`, `EXCEPT` and `VALUES`.

use super::names::{Context, Names};
use super::{Binder, Node, Relation, binary, call, chain, literal};
use crate::ast::relational::{Query, SetOperation};
use crate::ast::{Expression, Operator};
use crate::planner::column;
use crate::relational::plan::{Call, Function, Kind, Sql};
use crate::relational::{Result, refuse};
use crate::types::SqlType;

impl Binder<'_> {
    pub(super) fn set_operation(
        &mut self,
        operation: SetOperation,
        keeps_duplicates: bool,
        parts: &[Query],
    ) -> Result<Relation> {
        let mut parts = parts.iter().map(|part| self.query(part)).collect::<Result<Vec<_>>>()?;
        if parts.iter().any(|part| part.outputs.len() != parts[0].outputs.len()) {
            return refuse(format!("The queries of {} must have the same number of columns.", name_of(operation)));
        }
        if operation != SetOperation::Union {
            let numbers = (0..).map(|number| ("PART".to_owned(), literal(number)));
            parts.iter_mut().zip(numbers).for_each(|(part, number)| part.outputs.push(number));
        }
        let (count, mut all) = (parts.len(), self.concatenate(operation, parts)?);
        let ids = Vec::from_iter(all.node.columns.iter().map(|column| column.0.clone()));
        all.node = match operation {
            SetOperation::Union if keeps_duplicates => all.node,
            SetOperation::Union => self.symbols.distinct(all.node, ids)?,
            _ => {
                all.outputs.pop();
                self.compare_parts(all.node, ids, count, (operation, keeps_duplicates))?
            }
        };
        Ok(all)
    }

    /// `INTERSECT` or `EXCEPT`, from how often each part has a row. The last column is the number of a row's part.
    fn compare_parts(
        &mut self,
        node: Node,
        mut ids: Vec<String>,
        parts: usize,
        (operation, keeps_duplicates): (SetOperation, bool),
    ) -> Result<Node> {
        self.count_nodes(4)?;
        let part = column(ids.pop().unwrap_or_default());
        let conditions = (0..).take(parts).map(|number| binary(Operator::Equal, part.clone(), literal(number)));
        let ((node, filters), mut calls) = (self.symbols.computed(node, "IS_PART", conditions.collect())?, Vec::new());
        for filter in filters {
            let count = Call { filter: Some(filter), ..Call::new(Function::Count, None) };
            calls.push((count, self.symbols.define("COUNT", SqlType::Bigint)?));
        }
        let mut counts = Vec::from_iter(calls.iter().map(|(_, count)| column(&count.0)));
        let node = self.symbols.aggregate(node, ids, calls)?;
        let copies = match operation {
            SetOperation::Intersect => Expression::Call { name: "LEAST".to_owned(), arguments: counts },
            _ => {
                // Without ALL, one row of another part removes all copies.
                if !keeps_duplicates {
                    counts[0] = call("LEAST", [counts[0].clone(), literal(1)]);
                }
                chain(Operator::Subtract, counts).unwrap_or(literal(0))
            }
        };
        match keeps_duplicates {
            true => Ok(self.unnest(node, &[call("GENERATE_SERIES", [literal(1), copies])], false)?.0),
            false => Ok(node.filter(binary(Operator::Greater, copies, literal(0)))),
        }
    }

    /// `UNION ALL`.
    fn concatenate(&mut self, operation: SetOperation, mut parts: Vec<Relation>) -> Result<Relation> {
        let (mut columns, mut outputs) = (Vec::new(), Vec::new());
        for (index, (name, _)) in parts[0].outputs.iter().enumerate() {
            let all = parts.iter().map(|part| &part.outputs[index].1);
            let sql_type = self.symbols.common_type(all, &format!("Column {name} of the {}", name_of(operation)))?;
            let defined = self.symbols.define(name, sql_type)?;
            outputs.push((name.clone(), column(&defined.0)));
            columns.push(defined);
        }
        let (labels, mut inputs) = (std::mem::take(&mut parts[0].labels), Vec::new());
        for part in parts {
            let mut computed = Vec::new();
            for ((_, expression), column) in part.outputs.into_iter().zip(&columns) {
                self.symbols.check_visible(&part.node, &expression)?;
                computed.push(Sql(self.symbols.cast(expression, &column.1)?));
            }
            inputs.push(Node::new(Kind::Project(computed), part.node, columns.clone()));
        }
        Ok(Relation { node: Node { kind: Kind::Union, inputs, columns }, outputs, order: Vec::new(), labels })
    }

    /// Each column of `VALUES` is an array, and their elements are read in step.
    pub(super) fn values(&mut self, rows: &[Vec<Expression>]) -> Result<Relation> {
        if rows.iter().any(|row| row.len() != rows[0].len()) {
            return refuse("The rows of VALUES must have the same number of columns.");
        }
        let (names, mut node, mut calls) = (Names::default(), Node::one_row(), Vec::new());
        for index in 0..rows[0].len() {
            let mut all = Vec::new();
            for row in rows {
                let mut value = self.resolve(&row[index], Context::new(&names))?;
                self.refuse_aggregates("VALUES", &value)?;
                node = self.attach_subqueries(node, &mut value, &names)?;
                all.push(value);
            }
            let common = self.symbols.common_type(&all, &format!("Column {} of VALUES", index + 1))?;
            let elements = all.into_iter().map(|value| self.symbols.cast(value, &common)).collect::<Result<_>>()?;
            calls.push(call("UNNEST", [Expression::Array(elements)]));
        }
        let (node, ids) = self.unnest(node, &calls, false)?;
        let outputs = (1..).zip(ids).map(|(number, id)| (format!("COLUMN{number}"), column(id))).collect();
        Ok(Relation { node, outputs, order: Vec::new(), labels: Vec::new() })
    }
}

fn name_of(operation: SetOperation) -> String {
    format!("{operation:?}").to_uppercase()
}
