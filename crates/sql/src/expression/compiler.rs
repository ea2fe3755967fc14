//! [`Compiler`]: settles the names and types of an expression and its parts.

use std::sync::Arc;

use super::arithmetic::arithmetic;
use super::checks::ValueChecks;
use super::coercion::Shape;
use super::error::TypeError;
use super::mode::Mode;
use super::node::{Node, constant};
use super::predicate::{compare, logical};
use super::standard::Conversions;
use super::{Scope, decimal, temporal};
use crate::ast::{Expression, Operator};
use crate::functions::{FunctionError, Registry, Rules, WITHOUT_PARENTHESES};
use crate::types::SqlType;
use crate::value::Value;

/// The shape of a converted part. It must not be that of a literal, whose value would be read with the new type.
pub(super) static OPAQUE: Expression = Expression::Star;
const NEGATIVE_SUBSCRIPT: &str = "A negative subscript counts from the end in ksqlDB, but yields null in PostgreSQL. \
                                  Write a[ARRAY_LENGTH(a)] for the last element";

/// Compiles the parts of one expression.
pub(super) struct Compiler<'a> {
    scope: &'a dyn Scope,
    pub(super) registry: &'a Registry,
    pub(super) checks: Option<&'a Arc<ValueChecks>>,
    /// The parameters of the lambdas around the part, the innermost last.
    lambdas: Vec<Vec<(String, SqlType)>>,
}

/// A part that is ready for rows.
pub(super) struct Typed<'e> {
    pub(super) shape: Shape<'e>,
    pub(super) node: Node,
}

impl<'e> Typed<'e> {
    pub(super) fn new(expression: &'e Expression, sql_type: SqlType, node: Node) -> Self {
        Self { shape: Shape { expression, sql_type: Some(sql_type), parts: Vec::new() }, node }
    }

    fn of_literal(expression: &'e Expression, value: &Value) -> Self {
        let shape = Shape { expression, sql_type: type_of_literal(value), parts: Vec::new() };
        Self { shape, node: constant(value.clone()) }
    }

    /// The type; none for `NULL`.
    pub(super) fn sql_type(&self) -> Option<&SqlType> {
        self.shape.sql_type.as_ref()
    }

    /// The name of the type in errors.
    pub(super) fn type_name(&self) -> String {
        self.sql_type().map_or_else(|| "NULL".to_owned(), ToString::to_string)
    }

    /// The value of a literal.
    pub(super) fn literal(&self) -> Option<&'e Value> {
        match self.shape.expression {
            Expression::Literal(value) => Some(value),
            _ => None,
        }
    }

    /// The node for values of another type. A literal is converted once.
    pub(super) fn converted(self, to: &SqlType) -> Result<Node, TypeError> {
        self.converted_by(to, Conversions::default())
    }

    /// The same part with another type, if there is one.
    pub(super) fn coerced(self, to: Option<&SqlType>) -> Result<Self, TypeError> {
        let Some(to) = to else { return Ok(self) };

        Ok(Self::new(&OPAQUE, to.clone(), self.converted(to)?))
    }

    pub(super) fn converted_by(self, to: &SqlType, conversions: Conversions) -> Result<Node, TypeError> {
        let Some(from) = self.sql_type().filter(|from| *from != to) else { return Ok(self.node) };
        let unsupported = || TypeError::Cast { from: from.clone(), to: to.clone() };
        let convert = conversions.between(from, to).ok_or_else(unsupported)?;
        if let Some(value) = self.literal() {
            let converted: Result<Value, FunctionError> = convert(value);
            return Ok(Box::new(move |_| converted.clone()));
        }
        let node = self.node;
        Ok(Box::new(move |context| convert(&node(context)?)))
    }
}

/// Refuses the type of a constructor or a call, if it is too large or too deep. Lambdas can double one at each level.
pub(super) fn bounded(sql_type: SqlType) -> Result<SqlType, TypeError> {
    match crate::size::of_type(&sql_type) {
        Some(_) => Ok(sql_type),
        None => Err(TypeError::Result("The type of the expression is too large or too deep.".to_owned())),
    }
}

impl<'a> Compiler<'a> {
    pub(super) fn new(scope: &'a dyn Scope, registry: &'a Registry, checks: Option<&'a Arc<ValueChecks>>) -> Self {
        Self { scope, registry, checks, lambdas: Vec::new() }
    }

    pub(super) fn mode(&self) -> Mode {
        let rules = self.registry.rules();
        let is_analytic = matches!(rules, Rules::StoredTopicView | Rules::Standard) || self.scope.is_analytic();
        Mode { rules, is_analytic, is_in_lambda: !self.lambdas.is_empty() }
    }

    /// The compiler for a call with an argument whose type ksqlDB lacks.
    pub(super) fn with_standard_rules(&self) -> Self {
        Self { registry: self.registry.with_rules(Rules::Standard), lambdas: self.lambdas.clone(), ..*self }
    }

    /// The compiler for the body of a lambda.
    pub(super) fn within_lambda(&self, parameters: Vec<(String, SqlType)>) -> Self {
        let lambdas = self.lambdas.iter().cloned().chain([parameters]).collect();
        Self { scope: self.scope, registry: self.registry, checks: self.checks, lambdas }
    }

    /// Each arm only passes a result on: expressions are nested, and a frame of this function has to be small.
    pub(super) fn compile<'e>(&self, expression: &'e Expression) -> Result<Typed<'e>, TypeError> {
        match expression {
            Expression::Literal(value) => Ok(Typed::of_literal(expression, value)),
            Expression::Column { source, name } => self.column(expression, source.as_deref(), name),
            Expression::Field(base, name) => self.field(expression, base, name),
            Expression::Subscript(base, index) => self.subscript(expression, base, index),
            Expression::Sign { is_minus, value } => self.sign(expression, *is_minus, value),
            Expression::Binary { .. } => self.chain(expression),
            Expression::Case { operand, branches, otherwise } => {
                self.case(expression, operand.as_deref(), branches, otherwise.as_deref())
            }
            Expression::Cast(value, sql_type) => self.cast(expression, value, sql_type, self.mode().conversions()),
            Expression::Call { name, arguments } => self.call(expression, name, arguments),
            Expression::Array(elements) => self.array(expression, elements),
            Expression::Map(entries) => self.map(expression, entries),
            Expression::Struct(fields) => self.structure(expression, fields),
            Expression::Star | Expression::Lambda { .. } | Expression::Unit(_) => misplaced(expression),
            Expression::Aggregate(_) | Expression::Over(_) | Expression::Subquery(_) => misplaced(expression),
            Expression::Not(_)
            | Expression::Between { .. }
            | Expression::In { .. }
            | Expression::Like { .. }
            | Expression::IsNull { .. } => self.predicate(expression),
        }
    }

    /// Compiles `a + b + c` from its first operand on. A recursion for each operator would need too much of the stack.
    fn chain<'e>(&self, expression: &'e Expression) -> Result<Typed<'e>, TypeError> {
        let (mut links, mut first) = (Vec::new(), expression);
        while let Expression::Binary { operator, left, right } = first {
            links.push((first, *operator, right.as_ref()));
            first = left;
        }
        let (mut left, mode) = (self.compile(first)?, self.mode());
        for (expression, operator, right) in links.into_iter().rev() {
            let right = self.compile(right)?;
            let is_standard = mode.is_postgres() || left.has_standard_type() || right.has_standard_type();
            left = match operator {
                Operator::Add | Operator::Subtract | Operator::Multiply | Operator::Divide | Operator::Modulo
                    if is_standard =>
                {
                    self.standard_arithmetic(expression, operator, left, right)
                }
                Operator::Concatenate if mode.is_postgres() => self.concatenation(expression, left, right),
                Operator::Add | Operator::Subtract | Operator::Multiply | Operator::Divide
                    if left.is_temporal() || right.is_temporal() =>
                {
                    temporal::arithmetic(expression, operator, left, right)
                }
                Operator::Add | Operator::Subtract | Operator::Multiply | Operator::Divide | Operator::Modulo => {
                    arithmetic(expression, operator, left, right, mode)
                }
                // Unlike CONCAT, `+` does not ignore a null.
                Operator::Concatenate
                    if mode.is_standard()
                        && left.sql_type().is_some_and(|own| *own == SqlType::String || is_printable(own)) =>
                {
                    let text = Some(&SqlType::String);
                    arithmetic(expression, Operator::Add, left.coerced(text)?, right.coerced(text)?, mode)
                }
                Operator::Concatenate => self.call_with(expression, "CONCAT", vec![left.into(), right.into()]),
                Operator::And | Operator::Or => logical(expression, operator == Operator::And, left, right, mode),
                _ => compare(expression, operator, left, right, mode, self.checks),
            }?;
        }
        Ok(left)
    }

    /// A parameter of a lambda, or else a column.
    fn column<'e>(&self, expression: &'e Expression, source: Option<&str>, name: &str) -> Result<Typed<'e>, TypeError> {
        let parameters = self.lambdas.iter().rev().enumerate().filter(|_| source.is_none());
        for (depth, parameters) in parameters {
            let place = parameters.iter().position(|(parameter, _)| parameter == name);
            if let Some((index, (_, sql_type))) = place.and_then(|index| Some((index, parameters.get(index)?))) {
                return Ok(Typed::new(expression, sql_type.clone(), parameter(depth, index)));
            }
        }
        let unknown = || TypeError::UnknownColumn(expression.to_string());
        let Some((index, sql_type)) = self.scope.column(source, name) else {
            return if WITHOUT_PARENTHESES.contains(&name) { self.call(expression, name, &[]) } else { Err(unknown()) };
        };
        let node: Node = Box::new(move |context| Ok(context.row.get(index).cloned().unwrap_or(Value::Null)));
        Ok(Typed::new(expression, sql_type, node))
    }

    fn field<'e>(&self, expression: &'e Expression, base: &'e Expression, name: &str) -> Result<Typed<'e>, TypeError> {
        let base = self.compile(base)?;
        let Some(SqlType::Struct(fields)) = base.sql_type() else { return Err(TypeError::NotStruct(base.type_name())) };
        let found = fields.iter().enumerate().find(|(_, field)| field.name == *name);
        let unknown = || TypeError::UnknownField { field: name.to_owned(), base: base.shape.expression.to_string() };
        let (index, field) = found.ok_or_else(unknown)?;
        let (sql_type, node) = (field.sql_type.clone(), base.node);
        let node: Node = Box::new(move |context| match node(context)? {
            Value::Struct(values) => Ok(values.get(index).cloned().unwrap_or(Value::Null)),
            _ => Ok(Value::Null),
        });
        Ok(Typed::new(expression, sql_type, node))
    }

    fn subscript<'e>(
        &self,
        expression: &'e Expression,
        base: &'e Expression,
        index: &'e Expression,
    ) -> Result<Typed<'e>, TypeError> {
        let (base, index) = (self.compile(base)?, self.compile(index)?);
        let base_type = base.sql_type().cloned();
        let (sql_type, node): (SqlType, Node) = match &base_type {
            Some(SqlType::Array(element)) => {
                let is_postgres = self.mode().is_postgres();
                let index = if is_postgres && index.sql_type().is_none_or(SqlType::is_number) {
                    index.cast_to(&SqlType::Bigint)?
                } else {
                    index
                };
                if !matches!(index.sql_type(), Some(SqlType::Integer | SqlType::Bigint)) {
                    return Err(TypeError::Index { base: SqlType::Array(element.clone()), index: index.type_name() });
                }
                let (base, index) = (base.node, index.converted(&SqlType::Bigint)?);
                let allows_null = self.mode().allows_null() && !self.mode().is_version_1();
                let node: Node = Box::new(move |context| match (base(context)?, index(context)?) {
                    (Value::Array(elements), Value::Bigint(index)) => match element_at(&elements, index) {
                        Some(_) if is_postgres && index < 0 => Err(FunctionError::new(NEGATIVE_SUBSCRIPT)),
                        found => Ok(found.cloned().unwrap_or(Value::Null)),
                    },
                    (Value::Null, _) => Ok(Value::Null),
                    _ if allows_null => Ok(Value::Null),
                    _ => Err(FunctionError::new("The subscript of an array is null")),
                });
                (element.as_ref().clone(), node)
            }
            Some(map @ SqlType::Map(key, value)) => {
                if index.sql_type().is_some_and(|index| index != key.as_ref()) {
                    return Err(TypeError::Index { base: map.clone(), index: index.type_name() });
                }
                let (base, index) = (base.node, index.node);
                let node: Node = Box::new(move |context| match base(context)? {
                    Value::Map(entries) => Ok(value_of(&entries, &index(context)?).cloned().unwrap_or(Value::Null)),
                    _ => Ok(Value::Null),
                });
                (value.as_ref().clone(), node)
            }
            _ => return Err(TypeError::Subscript { expression: expression.to_string(), base: base.type_name() }),
        };
        Ok(Typed::new(expression, sql_type, node))
    }

    pub(super) fn cast<'e>(
        &self,
        expression: &'e Expression,
        value: &'e Expression,
        sql_type: &SqlType,
        conversions: Conversions,
    ) -> Result<Typed<'e>, TypeError> {
        let (mode, to) = (self.mode(), self.mode().named_type(sql_type));
        let node = match value {
            Expression::Array(none) if mode.is_postgres() && none.is_empty() && matches!(to, SqlType::Array(_)) => {
                constant(Value::Array([].into()))
            }
            _ if mode.is_postgres() => self.compile(value)?.cast_to(&to)?.node,
            _ => mode.forgiving(self.compile(value)?.before_cast(&to).converted_by(&to, conversions)?),
        };
        Ok(Typed::new(expression, to, node))
    }

    /// Only an error of the conversion becomes null, not one of its operand.
    pub(super) fn try_cast<'e>(
        &self,
        expression: &'e Expression,
        value: &Expression,
        to: &SqlType,
    ) -> Result<Typed<'e>, TypeError> {
        let to = &self.mode().named_type(to);
        let Typed { shape, node } = self.compile(value)?.before_cast(to);
        let from = shape.sql_type.unwrap_or_else(|| to.clone());
        let convert = self
            .mode()
            .standard_conversions()
            .between(&from, to)
            .ok_or_else(|| TypeError::Cast { from, to: to.clone() })?;
        Ok(Typed::new(
            expression,
            to.clone(),
            Box::new(move |context| Ok(convert(&node(context)?).unwrap_or(Value::Null))),
        ))
    }
}

/// Whether a concatenation converts the type to a string.
pub(super) fn is_printable(sql_type: &SqlType) -> bool {
    sql_type.is_number()
        || matches!(sql_type, SqlType::Boolean | SqlType::Date | SqlType::Time)
        || sql_type.is_timestamp()
}

fn misplaced<T>(expression: &Expression) -> Result<T, TypeError> {
    Err(TypeError::Misplaced(expression.to_string()))
}

/// A parameter of the lambda that is so many lambdas further out.
fn parameter(depth: usize, index: usize) -> Node {
    Box::new(move |context| {
        let frame = (0..depth).fold(context.frame, |frame, _| frame.and_then(|frame| frame.outer));
        Ok(frame.and_then(|frame| frame.values.get(index)).cloned().unwrap_or(Value::Null))
    })
}

/// The first element is 1, the last one -1.
fn element_at(elements: &[Value], index: i64) -> Option<&Value> {
    let length = i64::try_from(elements.len()).ok()?;
    let index = if index < 0 { length.checked_add(index)? } else { index - 1 };
    elements.get(usize::try_from(index).ok()?)
}

/// The value of a key.
pub(crate) fn value_of<'v>(entries: &'v [(Value, Value)], key: &Value) -> Option<&'v Value> {
    let place = entries.binary_search_by(|(other, _)| other.cmp(key)).ok()?;
    entries.get(place).map(|(_, value)| value)
}

/// Only what the parser makes of a literal has a type here.
fn type_of_literal(value: &Value) -> Option<SqlType> {
    Some(match value {
        Value::Boolean(_) => SqlType::Boolean,
        Value::Integer(_) => SqlType::Integer,
        Value::Bigint(_) => SqlType::Bigint,
        Value::Double(_) => SqlType::Double,
        Value::Decimal(value) => decimal::type_of(value),
        Value::String(_) => SqlType::String,
        Value::Bytes(_) => SqlType::Bytes,
        Value::Time(_) => SqlType::Time,
        Value::Date(_) => SqlType::Date,
        Value::Timestamp(_) => SqlType::Timestamp,
        Value::Micros(_) => SqlType::TimestampMicros,
        Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => return None,
    })
}
