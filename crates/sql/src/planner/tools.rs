//! [`Tools`]: what every part of the planner needs.

use std::borrow::Cow;

use super::aggregation::one_group;
use super::magic_times;
use super::names;
use super::walk::{column, columns, rewrite};
use super::{Settings, Topics};
use crate::ast::Expression;
use crate::catalog::schema::{WINDOWEND, WINDOWSTART};
use crate::catalog::{Schema, StatementError};
use crate::expression::{Scope, TypeError, compile};
use crate::formats::{FormatError, Layout};
use crate::functions::{Accumulator, AggregateCall, AggregateOverload, Argument, CallError, FunctionError, Registry};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The functions and the properties of a statement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tools<'a> {
    pub(super) functions: &'a Registry,
    pub(super) settings: &'a Settings,
    pub(super) topics: Option<&'a Topics>,
}

impl From<FormatError> for StatementError {
    fn from(error: FormatError) -> Self {
        Self::new(error.to_string())
    }
}

impl From<TypeError> for StatementError {
    fn from(error: TypeError) -> Self {
        Self::new(error.to_string())
    }
}

impl From<CallError> for StatementError {
    fn from(error: CallError) -> Self {
        Self::new(error.to_string())
    }
}

impl From<FunctionError> for StatementError {
    fn from(error: FunctionError) -> Self {
        Self::new(error.to_string())
    }
}

/// The row of a step: the columns of its value.
pub(crate) struct RowScope<'a>(pub(crate) &'a Schema);

impl Scope for RowScope<'_> {
    fn column(&self, _source: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        self.0
            .value()
            .enumerate()
            .find(|(_, field)| field.name == name)
            .map(|(index, field)| (index, field.sql_type.clone()))
    }
}

/// The name and the arguments of a call. `COUNT(*)` and `COUNT()` count a column that is never null.
fn call_of(call: &Expression) -> Result<(&str, Cow<'_, [Expression]>), StatementError> {
    match call {
        Expression::Call { name, arguments } => Ok((
            name,
            match arguments.as_slice() {
                [] | [Expression::Star] => Cow::Owned(vec![Expression::Literal(Value::Bigint(0))]),
                arguments => Cow::Borrowed(arguments),
            },
        )),
        _ => Err(StatementError::new(format!("{call} is not a function call"))),
    }
}

/// The accumulator of a call of an aggregate function.
pub(crate) fn accumulator(
    call: &Expression,
    schema: &Schema,
    functions: &Registry,
    settings: &Settings,
) -> Result<Box<dyn Accumulator>, StatementError> {
    let (name, arguments) = call_of(call)?;
    let overload = aggregate(call, schema, functions)?;
    let variable = arguments.len().saturating_sub(overload.constants);
    let mut types = Vec::with_capacity(arguments.len());
    let mut constants = Vec::new();
    for (index, argument) in arguments.iter().enumerate() {
        let compiled = compile(argument, &RowScope(schema), functions)?;
        if index >= variable {
            if !columns(argument).is_empty() {
                return Err(StatementError::new(format!(
                    "Argument {} of {name} must be a literal, but is '{argument}'.",
                    index + 1
                )));
            }
            constants.push(compiled.evaluate(&[])?);
        } else {
            types.push(compiled.sql_type().cloned().unwrap_or(SqlType::String));
        }
    }
    Ok((overload.make)(&AggregateCall { types: &types, constants: &constants, properties: settings.properties() })?)
}

/// The overload of an aggregate function that a call means.
pub(crate) fn aggregate(
    call: &Expression,
    schema: &Schema,
    functions: &Registry,
) -> Result<&'static AggregateOverload, StatementError> {
    let (name, arguments) = call_of(call)?;
    let argument = |argument: &Expression| {
        let compiled = compile(argument, &RowScope(schema), functions)?;
        Ok(compiled.sql_type().cloned().map_or(Argument::Null, Argument::Typed))
    };
    let arguments = arguments.iter().map(argument).collect::<Result<Vec<_>, StatementError>>()?;
    Ok(functions.aggregate(name, &arguments)?.overload)
}

/// Whether ksqlDB finds the error when it compiles an expression, and not when it looks for its type. The words before
/// the error differ.
fn is_late(error: &TypeError) -> bool {
    matches!(error, TypeError::Coercion { .. } | TypeError::Literal { .. } | TypeError::Cast { .. })
}

impl Tools<'_> {
    /// The type of an expression; a null has none.
    pub(super) fn type_of(&self, expression: &Expression, schema: &Schema) -> Result<Option<SqlType>, StatementError> {
        if *expression == one_group() {
            return Ok(Some(SqlType::Bytes));
        }
        Ok(compile(expression, &RowScope(schema), self.functions)?.sql_type().cloned())
    }

    /// The type of a column of a result.
    pub(super) fn known_type(&self, expression: &Expression, schema: &Schema) -> Result<SqlType, StatementError> {
        self.type_of(expression, schema)?
            .ok_or_else(|| StatementError::new("This null has no type: write CAST(null AS STRING), or another type."))
    }

    /// The type of a column beside aggregate functions, whose types come from their accumulators.
    pub(super) fn result_type(
        &self,
        expression: &Expression,
        schema: &Schema,
        has_windows: bool,
    ) -> Result<SqlType, StatementError> {
        let mut value: Vec<Field> = schema.value().cloned().collect();
        if has_windows {
            value.extend(
                [WINDOWSTART, WINDOWEND].map(|name| Field { name: name.to_owned(), sql_type: SqlType::Bigint }),
            );
        }
        let mut problem = None;
        let replaced = rewrite(expression, &mut |part| match part {
            Expression::Call { name, .. } if self.functions.is_aggregate(name) => {
                let column_name = names::aggregate(value.len());
                match self.accumulator(part, schema) {
                    Ok(accumulator) => {
                        value.push(Field { name: column_name.clone(), sql_type: accumulator.result_type() });
                    }
                    Err(error) => problem = Some(error),
                }
                Some(column(column_name))
            }
            _ => None,
        });
        match problem {
            Some(problem) => Err(problem),
            None => self.known_type(&replaced, &Schema::of(Vec::new(), value)),
        }
    }

    /// See [`accumulator`].
    pub(super) fn accumulator(
        &self,
        call: &Expression,
        schema: &Schema,
    ) -> Result<Box<dyn Accumulator>, StatementError> {
        accumulator(call, schema, self.functions, self.settings)
    }

    /// The type of a selected column.
    pub(super) fn selected_type(&self, expression: &Expression, schema: &Schema) -> Result<SqlType, StatementError> {
        match compile(expression, &RowScope(schema), self.functions) {
            Err(error) if is_late(&error) => {
                Err(StatementError::new(format!("Cannot compile the SELECT list: {error}")))
            }
            _ => self.known_type(expression, schema),
        }
    }

    /// Refuses a condition that is neither true nor false.
    pub(super) fn check_condition(
        &self,
        clause: &str,
        condition: &Expression,
        schema: &Schema,
    ) -> Result<(), StatementError> {
        let compiled = compile(&self.magic_times(condition)?, &RowScope(schema), self.functions);
        let compiled = compiled.map_err(|error| {
            let place = if is_late(&error) {
                "Cannot compile the condition".to_owned()
            } else {
                format!("Cannot compile {clause}")
            };
            StatementError::new(format!("{place}: {error}"))
        })?;
        match compiled.sql_type() {
            Some(SqlType::Boolean) => Ok(()),
            other => {
                let other = other.map_or_else(|| "null".to_owned(), |other| other.to_string());
                Err(StatementError::new(format!("{clause} requires a BOOLEAN, but {condition} is of type {other}.")))
            }
        }
    }

    /// See [`magic_times`].
    pub(super) fn magic_times(&self, condition: &Expression) -> Result<Expression, StatementError> {
        magic_times::convert(condition)
    }

    /// Refuses columns that their format cannot write.
    pub(super) fn check_layouts<'l>(
        &self,
        layouts: impl IntoIterator<Item = &'l Layout>,
    ) -> Result<(), StatementError> {
        for layout in layouts {
            match layout.serde(None) {
                // The schema registry is asked when the query starts.
                Ok(_) | Err(FormatError::Registry(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
