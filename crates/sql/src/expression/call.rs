//! Calls of functions, with their lambdas.

use std::fmt;
use std::sync::Arc;

use super::checks::ValueChecks;
use super::compiler::{Compiler, Typed, is_printable};
use super::error::TypeError;
use super::node::{Context, Frame, Node, constant, forgiving};
use super::standard::{Conversions, common_number};
use super::standard_conversion;
use crate::ast::{Expression, Operator, cast_target};
use crate::functions::{
    Argument, Body, Call, FunctionError, Lambda, Match, Overload, Pattern, Variables, canonical, check_constants,
    limit, version_1_body,
};
use crate::time::{Interval, Span, TimeError, is_microsecond};
use crate::types::SqlType;
use crate::value::Value;

/// The functions that order their arguments, or the elements of their array.
const ORDERING: [&str; 5] = ["GREATEST", "LEAST", "ARRAY_MAX", "ARRAY_MIN", "ARRAY_SORT"];

/// What a call has before the overload is known. Lambdas are compiled afterwards.
pub(super) enum Part<'e> {
    Value(Typed<'e>),
    Unit(String),
    Lambda { expression: &'e Expression, parameters: &'e [String], body: &'e Expression },
}

impl<'e> From<Typed<'e>> for Part<'e> {
    fn from(typed: Typed<'e>) -> Self {
        Self::Value(typed)
    }
}

impl Part<'_> {
    fn argument(&self) -> Argument {
        match self {
            Self::Value(typed) => typed.sql_type().cloned().map_or(Argument::Null, Argument::Typed),
            Self::Unit(_) => Argument::Unit,
            Self::Lambda { parameters, .. } => Argument::Lambda(parameters.len()),
        }
    }
}

/// The arguments of a call, ready for rows.
#[derive(Default)]
struct Arguments {
    nodes: Vec<Node>,
    types: Vec<SqlType>,
    lambdas: Vec<Node>,
}

impl Compiler<'_> {
    pub(super) fn call<'e>(
        &self,
        expression: &'e Expression,
        name: &str,
        arguments: &'e [Expression],
    ) -> Result<Typed<'e>, TypeError> {
        if let ([value], Some(to)) = (arguments, cast_target(name)) {
            let mode = self.mode();
            let conversions = if mode.is_version_1() { mode.conversions() } else { mode.standard_conversions() };
            return self.cast(expression, value, &to, conversions);
        }
        if let Some(special) = self.special_call(expression, name, arguments) {
            return special;
        }
        let mut parts = self.parts(arguments)?;
        if let Some(zone) = self.registry.missing_zone(name, parts.len()) {
            let zone = constant(Value::string(zone.id()));
            parts.push(Typed::new(expression, SqlType::String, zone).into());
        }
        if self.registry.is_aggregate(name) || self.registry.is_table_function(name) {
            return Err(TypeError::Misplaced(expression.to_string()));
        }
        if self.mode().is_postgres() {
            return self.standard_call(expression, name, parts);
        }
        self.coercing_call(expression, name, parts)
    }

    /// Compiles `old`, which is the form of `expression` in version 1.
    fn in_place_of<'e>(&self, expression: &'e Expression, old: &Expression) -> Result<Typed<'e>, TypeError> {
        let Typed { shape, node } = self.compile(old)?;
        Ok(Typed::new(expression, shape.sql_type.unwrap_or(SqlType::String), node))
    }

    /// A call whose type or validity depends on how its arguments are written.
    fn special_call<'e>(
        &self,
        expression: &'e Expression,
        name: &str,
        arguments: &'e [Expression],
    ) -> Option<Result<Typed<'e>, TypeError>> {
        let invalid = |error: TimeError| TypeError::Result(error.0);
        let string = |argument: &'e Expression| {
            if let Expression::Literal(Value::String(text)) = argument { Some(&**text) } else { None }
        };
        let (is_version_1, is_postgres) = (self.mode().is_version_1(), self.mode().is_postgres());
        if is_version_1 && let Some(old) = expression.in_version_1() {
            return Some(self.in_place_of(expression, &old));
        }
        let parse_interval =
            |text| if is_version_1 { Interval::parse_with(text, f64::trunc) } else { Interval::parse(text) };
        let constants = Vec::from_iter(arguments.iter().map(string));
        Some(match (canonical(name).as_str(), constants.as_slice(), arguments) {
            ("TRY_CAST", _, [Expression::Cast(value, to)]) => self.try_cast(expression, value, to),
            ("TRY_CAST", ..) => Err(TypeError::Result("Write TRY_CAST(value AS type).".to_owned())),
            ("TO_INTERVAL", [Some(text)], _) if is_postgres => Span::parse(text)
                .map_err(invalid)
                .map(|span| Typed::new(expression, Span::sql_type(), constant(span.to_value()))),
            ("DATE_PART", [Some(part), _], _) if is_postgres && part.eq_ignore_ascii_case("epoch") => return None,
            ("DATE_PART" | "DATE_TRUNC", [Some(part), ..], _) | ("TO_INTERVAL", [_, Some(part)], _)
                if is_postgres && is_microsecond(part) =>
            {
                return None;
            }
            ("TO_INTERVAL", [Some(text)], _) => parse_interval(text)
                .map_err(invalid)
                .map(|interval| Typed::new(expression, Interval::sql_type(), constant(interval.to_value()))),
            ("DATE_PART", [Some(part), _], [_, time @ ..]) if part.eq_ignore_ascii_case("epoch") => {
                self.call(expression, "EPOCH", time)
            }
            (name, constants, _) => Err(invalid(check_constants(name, constants).err()?)),
        })
    }

    /// Converts an argument of a call that ksqlDB's rules reject.
    fn relaxed<'e>(&self, name: &str, part: Part<'e>) -> Result<Part<'e>, TypeError> {
        let Part::Value(typed) = part else { return Ok(part) };
        let takes = |wanted: SqlType| self.registry.takes(name, &Pattern::Simple(wanted));
        Ok(Part::Value(match typed.sql_type() {
            Some(own) if matches!(name, "CONCAT" | "CONCAT_WS") && is_printable(own) => {
                typed.coerced(Some(&SqlType::String))?
            }
            Some(own) if (*own == SqlType::Date || typed.is_time_column()) && takes(SqlType::Timestamp) => {
                typed.into_time(SqlType::Timestamp)
            }
            // Inferred integers and date parts are BIGINT.
            Some(SqlType::Bigint) if self.mode().is_analytic && takes(SqlType::Integer) => Typed::new(
                typed.shape.expression,
                SqlType::Integer,
                typed.converted_by(&SqlType::Integer, Conversions::CHECKED)?,
            ),
            _ => typed,
        }))
    }

    /// Gives alternative numbers a common type, and a rounded decimal the requested scale, if the mode allows it.
    fn coercing_call<'e>(
        &self,
        expression: &'e Expression,
        name: &str,
        mut parts: Vec<Part<'e>>,
    ) -> Result<Typed<'e>, TypeError> {
        if name == "ROUND"
            && self.mode().is_standard()
            && let [Part::Value(number), Part::Value(places)] = parts.as_slice()
            && let Some(&SqlType::Decimal { precision, scale }) = number.sql_type()
            && let Some(&Value::Integer(places @ 0..)) = places.literal()
        {
            let rounded = SqlType::Decimal { precision, scale: scale.min(places.unsigned_abs()) };
            let node = self.call_with(expression, name, parts)?.converted(&rounded)?;
            return Ok(Typed::new(expression, rounded, node));
        }
        if self.mode().is_analytic && matches!(name, "COALESCE" | "IFNULL" | "NULLIF" | "GREATEST" | "LEAST") {
            let types =
                parts.iter().filter_map(|part| if let Part::Value(typed) = part { typed.sql_type() } else { None });
            let common = common_number(&Vec::from_iter(types));
            for part in std::mem::take(&mut parts) {
                parts.push(match part {
                    Part::Value(typed) => Part::Value(typed.coerced(common.as_ref())?),
                    other => other,
                });
            }
        }
        self.call_with(expression, name, parts)
    }

    /// The same with arguments that are compiled already.
    pub(super) fn call_with<'e>(
        &self,
        expression: &'e Expression,
        name: &str,
        mut parts: Vec<Part<'e>>,
    ) -> Result<Typed<'e>, TypeError> {
        if !self.mode().is_postgres()
            && parts.iter().any(|part| matches!(part, Part::Value(typed) if typed.has_standard_type()))
        {
            return self.with_standard_rules().standard_call(expression, name, parts);
        }
        let find = |parts: &[Part<'e>]| self.registry.scalar(name, &Vec::from_iter(parts.iter().map(Part::argument)));
        let found = match find(&parts) {
            Ok(found) => found,
            Err(error) => {
                parts = parts.into_iter().map(|part| self.relaxed(name, part)).collect::<Result<_, _>>()?;
                find(&parts).map_err(|_| error)?
            }
        };
        // The function CONCAT ignores a null, but the standard operator does not.
        let is_strict = matches!(expression, Expression::Binary { operator: Operator::Concatenate, .. })
            && self.mode().is_latest_pull()
            && !self.mode().is_postgres();
        let (sql_type, node) = self.matched(name, found, parts, is_strict)?;
        Ok(Typed::new(expression, sql_type, node))
    }

    /// The type of a row and the node that makes an array of them.
    pub(super) fn table_function(&self, expression: &Expression) -> Result<(SqlType, Node), TypeError> {
        let Expression::Call { name, arguments } = expression else {
            return Err(TypeError::Misplaced(expression.to_string()));
        };
        let parts = self.parts(arguments)?;
        let arguments: Vec<Argument> = parts.iter().map(Part::argument).collect();
        self.matched(name, self.registry.table(name, &arguments)?, parts, false)
    }

    fn parts<'e>(&self, arguments: &'e [Expression]) -> Result<Vec<Part<'e>>, TypeError> {
        let part = |expression: &'e Expression| match expression {
            Expression::Lambda { parameters, body } => Ok(Part::Lambda { expression, parameters, body }),
            Expression::Unit(unit) => Ok(Part::Unit(unit.to_string())),
            _ => self.compile(expression).map(Part::Value),
        };
        // `F(*)` is `F()` for all but `COUNT`.
        arguments.iter().filter(|argument| **argument != Expression::Star).map(part).collect()
    }

    /// With `is_strict`, a null argument makes the result null even if the function accepts it.
    fn matched(
        &self,
        name: &str,
        found: Match<'_, Overload>,
        parts: Vec<Part<'_>>,
        is_strict: bool,
    ) -> Result<(SqlType, Node), TypeError> {
        let (mut variables, mut arguments) = (found.variables, Arguments::default());
        let count = parts.len();
        for (index, part) in parts.into_iter().enumerate() {
            let parameter = found.signature.parameter(index, count).unwrap_or(&Pattern::Any);
            match part {
                Part::Value(typed) => arguments.push(typed, parameter, &variables, self.mode().conversions())?,
                Part::Unit(unit) => {
                    arguments.nodes.push(constant(Value::string(unit)));
                    arguments.types.push(SqlType::String);
                }
                Part::Lambda { expression, parameters, body } => {
                    let Pattern::Lambda(patterns, result) = parameter else {
                        return Err(TypeError::Misplaced(expression.to_string()));
                    };
                    let types = patterns.iter().map(|pattern| pattern.resolve(&variables)).collect::<Option<Vec<_>>>();
                    let types = types.ok_or_else(|| TypeError::UnknownResult(name.to_owned()))?;
                    let body = self.within_lambda(parameters.iter().cloned().zip(types).collect()).compile(body)?;
                    let fits = body.sql_type().is_some_and(|actual| result.bind(actual, &mut variables));
                    if !fits {
                        let expected =
                            result.resolve(&variables).map_or_else(|| result.to_string(), |it| it.to_string());
                        let (function, lambda) = (name.to_owned(), expression.to_string());
                        return Err(TypeError::Lambda { function, lambda, actual: body.type_name(), expected });
                    }
                    let node = body.node;
                    arguments.lambdas.push(if canonical(name) == "FILTER" && self.mode().is_latest_pull() {
                        // As in WHERE, an unknown condition is not met.
                        Box::new(move |context| Ok(Value::Boolean(matches!(node(context)?, Value::Boolean(true)))))
                    } else {
                        node
                    });
                }
            }
        }
        let returns = match found.overload.returns {
            Some(returns) => returns(&arguments.types).map_err(|error| TypeError::Result(error.0))?,
            None => result_type(&found.signature.result, &variables, &arguments.types)
                .ok_or_else(|| TypeError::UnknownResult(name.to_owned()))?,
        };
        let returns = super::compiler::bounded(returns)?;
        // A function that ksqlDB has returns its timestamps in milliseconds.
        let has_milliseconds = self.mode().is_postgres() && returns == SqlType::Timestamp;
        let own = arguments.types.iter().find(|own| own.is_timestamp());
        let returns = if has_milliseconds { own.unwrap_or(&returns).in_standard_sql() } else { returns };
        let body = match self.mode().rules {
            rules if rules.is_version_1() => version_1_body(&canonical(name), count).unwrap_or(found.overload.body),
            _ => found.overload.body,
        };
        let checks = self.checks.filter(|_| ORDERING.contains(&canonical(name).as_str())).cloned();
        let node = arguments.call(body, found.overload.takes_null && !is_strict, returns.clone(), checks);
        let node = match standard_conversion(&SqlType::Timestamp, &returns).filter(|_| has_milliseconds) {
            Some(convert) => Box::new(move |context: &Context<'_>| convert(&node(context)?)),
            None => node,
        };
        Ok((returns, node))
    }
}

/// A decimal without digits has those of the first decimal among the arguments.
fn result_type(result: &Pattern, variables: &Variables, arguments: &[SqlType]) -> Option<SqlType> {
    match result {
        Pattern::Decimal => arguments.iter().find(|argument| argument.is_decimal()).cloned(),
        _ => result.resolve(variables),
    }
}

impl Arguments {
    /// Adds an argument, converted to the type of its parameter. In ksqlDB, a call or a field is null if it fails.
    fn push(
        &mut self,
        typed: Typed<'_>,
        parameter: &Pattern,
        variables: &Variables,
        conversions: Conversions,
    ) -> Result<(), TypeError> {
        let is_forgiving = matches!(typed.shape.expression, Expression::Call { .. } | Expression::Field(..));
        let wanted = match typed.sql_type() {
            Some(own) if parameter.has_variables() => own.clone(),
            Some(SqlType::String) if conversions.is_postgres && *parameter == Pattern::Simple(SqlType::Timestamp) => {
                SqlType::TimestampTz
            }
            Some(own) => parameter.converted(own),
            None if conversions.is_postgres && *parameter == Pattern::Decimal => SqlType::Numeric,
            // Nobody looks at the digits of null.
            None => parameter.resolve(variables).unwrap_or(SqlType::String),
        };
        let is_converted = typed.sql_type().is_some_and(|own| *own != wanted);
        let node = typed.converted_by(&wanted, conversions)?;
        self.nodes.push(if (is_forgiving || is_converted) && !conversions.is_postgres {
            forgiving(node)
        } else {
            node
        });
        self.types.push(wanted);
        Ok(())
    }

    fn call(self, body: Body, takes_null: bool, returns: SqlType, checks: Option<Arc<ValueChecks>>) -> Node {
        let Self { nodes, types, lambdas } = self;
        Box::new(move |context| {
            let mut arguments = Vec::with_capacity(nodes.len());
            for node in &nodes {
                arguments.push(node(context)?);
            }
            if !takes_null && arguments.iter().any(Value::is_null) {
                return Ok(Value::Null);
            }
            if let Some(checks) = &checks {
                checks.ordered_arguments(&arguments);
            }
            let lambdas: Vec<Bound<'_>> = lambdas.iter().map(|node| Bound { node, context }).collect();
            let lambdas: Vec<&dyn Lambda> = lambdas.iter().map(|lambda| lambda as &dyn Lambda).collect();
            limit::step()?;
            limit::made(body(&Call { arguments: &arguments, types: &types, lambdas: &lambdas, returns: &returns })?)
        })
    }
}

/// A lambda with the row and the lambdas around it.
struct Bound<'a> {
    node: &'a Node,
    context: &'a Context<'a>,
}

impl fmt::Debug for Bound<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bound")
    }
}

impl Lambda for Bound<'_> {
    fn call(&self, arguments: &[Value]) -> Result<Value, FunctionError> {
        limit::step()?;
        let frame = Frame { values: arguments, outer: self.context.frame };
        limit::if_decimal((self.node)(&Context { frame: Some(&frame), ..*self.context })?)
    }
}
