//! Infers the types of the parameters of a prepared statement from the expressions around them.

use super::Binder;
use super::names::Context;
use crate::ast::{Expression, Operator};
use crate::parser::parameter_index;
use crate::planner::{rewrite, visit};
use crate::time::{Interval, Span};
use crate::types::SqlType;
use crate::value::Value;

/// The types that are tried for the argument of a function, in this order. A driver would truncate a fraction to fit
/// an integer.
const ARGUMENT_TYPES: [SqlType; 5] =
    [SqlType::String, SqlType::Double, SqlType::Numeric, SqlType::Integer, SqlType::TimestampTz];

fn null(sql_type: SqlType) -> Expression {
    Expression::Cast(Box::new(Expression::Literal(Value::Null)), sql_type)
}

impl Binder<'_> {
    /// What stands for a parameter while its statement is described.
    pub(super) fn placeholder(&self, index: usize) -> Expression {
        self.parameters.get(&index).cloned().map_or(Expression::Literal(Value::Null), null)
    }

    /// Gives a type to each parameter of an expression that has none yet, if its place determines one.
    pub(super) fn infer_parameters(&mut self, expression: &Expression, context: Context<'_>) {
        // The operands are resolved without inferring again.
        self.infers_parameters = false;
        visit(expression, &mut |part| {
            match part {
                Expression::Cast(value, sql_type) => self.assign([&**value], |_| Some(sql_type.clone())),
                Expression::Not(value) => self.assign([&**value], |_| Some(SqlType::Boolean)),
                Expression::Binary { operator: Operator::And | Operator::Or, left, right } => {
                    self.assign([&**left, right], |_| Some(SqlType::Boolean));
                }
                Expression::Binary { operator: Operator::Concatenate, left, right }
                | Expression::Like { value: left, pattern: right, .. } => {
                    self.assign([&**left, right], |_| Some(SqlType::String));
                }
                Expression::Binary { operator, left, right } => self.assign([&**left, right], |binder| {
                    let other = [left, right].into_iter().find_map(|one| binder.operand_type(one, context))?;
                    Some(match operator {
                        Operator::Multiply | Operator::Divide if Interval::is_type(&other) => SqlType::Double,
                        Operator::Add if other.is_timestamp() => Span::sql_type(),
                        _ => other,
                    })
                }),
                Expression::Between { value, low, high } => self.unify(&[value, low, high], context),
                Expression::In { value, list } => {
                    self.unify(&Vec::from_iter([&**value].into_iter().chain(list)), context)
                }
                Expression::Case { branches, otherwise, .. } => match &branches[..] {
                    // `value = ANY (array)`
                    [(Expression::IsNull { value: array, .. }, Expression::Call { arguments, .. })]
                        if let [_, _, Expression::Lambda { body, .. }] = &arguments[..]
                            && let Expression::Binary { right: comparison, .. } = &**body
                            && let Expression::Binary { left: value, .. } = &**comparison =>
                    {
                        self.assign([&**array], |binder| binder.operand_type(value, context).map(SqlType::array));
                    }
                    _ => self.unify(
                        &Vec::from_iter(branches.iter().map(|(_, result)| result).chain(otherwise.as_deref())),
                        context,
                    ),
                },
                Expression::Call { name, arguments }
                    if matches!(name.as_str(), "COALESCE" | "NULLIF" | "GREATEST" | "LEAST") =>
                {
                    self.unify(&Vec::from_iter(arguments), context);
                }
                Expression::Call { arguments, .. } => {
                    arguments.iter().for_each(|one| self.try_types(one, part, context))
                }
                _ => {}
            }
            true
        });
        self.infers_parameters = true;
    }

    fn untyped(&self, operand: &Expression) -> Option<usize> {
        parameter_index(operand).filter(|index| !self.parameters.contains_key(index))
    }

    fn assign<'e>(
        &mut self,
        operands: impl IntoIterator<Item = &'e Expression>,
        sql_type: impl FnOnce(&mut Self) -> Option<SqlType>,
    ) {
        let untyped = Vec::from_iter(operands.into_iter().filter_map(|operand| self.untyped(operand)));
        if let Some(sql_type) = (!untyped.is_empty()).then(|| sql_type(self)).flatten() {
            // A parameter is not rounded to the scale of a column.
            let sql_type = if sql_type.is_decimal() { SqlType::Numeric } else { sql_type };
            self.parameters.extend(untyped.into_iter().map(|index| (index, sql_type.clone())));
        }
    }

    /// The parameters among some operands get the type of the first operand that has one.
    fn unify(&mut self, operands: &[&Expression], context: Context<'_>) {
        self.assign(operands.iter().copied(), |binder| {
            operands.iter().find_map(|one| binder.operand_type(one, context))
        });
    }

    fn try_types(&mut self, argument: &Expression, call: &Expression, context: Context<'_>) {
        let Some(index) = self.untyped(argument) else { return };
        let preferred = match call {
            Expression::Call { name, arguments } => match (name.as_str(), arguments.len()) {
                ("TO_INTERVAL", 1) => Some(Span::sql_type()),
                ("ROUND" | "TRUNC", 2) => Some(SqlType::Numeric),
                _ => None,
            },
            _ => None,
        };
        for sql_type in preferred.into_iter().chain(ARGUMENT_TYPES) {
            self.parameters.insert(index, sql_type);
            if self.operand_type(call, context).is_some() {
                return;
            }
        }
        self.parameters.remove(&index);
    }

    /// The type of an operand. That of a sum or an average is widened.
    fn operand_type(&mut self, operand: &Expression, context: Context<'_>) -> Option<SqlType> {
        let resolved = self.resolve_unchecked(operand, context).ok()?;
        let scalar = rewrite(&resolved, &mut |part| {
            let Expression::Aggregate(call) = part else { return None };
            let argument = call.arguments.first().and_then(|first| self.symbols.type_of(first).ok()?);
            Some(null(match (call.name.as_str(), argument) {
                ("COUNT", _) | ("SUM", Some(SqlType::Integer)) => SqlType::Bigint,
                ("MIN" | "MAX", Some(own)) | (_, Some(own @ (SqlType::Double | SqlType::String))) => own,
                _ => SqlType::Numeric,
            }))
        });
        self.symbols.type_of(&scalar).ok()?
    }
}
