//! The calls whose types or evaluation PostgreSQL does not derive from a signature.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{common_of, comparison_key, standard_text};
use crate::ast::Expression;
use crate::expression::call::Part;
use crate::expression::compiler::{Compiler, OPAQUE, Typed};
use crate::expression::decimal::MAX_PRECISION;
use crate::expression::error::TypeError;
use crate::expression::node::Node;
use crate::functions::{FunctionError, canonical, limit};
use crate::types::SqlType;
use crate::value::Value;

fn refuse<T>(message: &str) -> Result<T, TypeError> {
    Err(TypeError::Result(message.to_owned()))
}

impl Compiler<'_> {
    pub(in crate::expression) fn standard_call<'e>(
        &self,
        expression: &'e Expression,
        name: &str,
        parts: Vec<Part<'e>>,
    ) -> Result<Typed<'e>, TypeError> {
        if !parts.iter().all(|part| matches!(part, Part::Value(_))) {
            return self.call_with(expression, name, parts);
        }
        let value = |part| if let Part::Value(typed) = part { Some(typed) } else { None };
        let values = Vec::from_iter(parts.into_iter().filter_map(value));
        let call =
            |values: Vec<Typed<'e>>| self.call_with(expression, name, values.into_iter().map(Part::Value).collect());
        match (canonical(name).as_str(), values.len()) {
            ("LOG", 1) => refuse("The base of LOG(x) is 10 in PostgreSQL, but e in ksqlDB. Write LOG10(x) or LN(x)."),
            _ if name.eq_ignore_ascii_case("REGEXP_MATCHES") => {
                refuse("REGEXP_MATCHES returns rows in PostgreSQL. Write REGEXP_LIKE or REGEXP_EXTRACT_ALL.")
            }
            ("COALESCE", 1..) | ("IFNULL", 2) => coalesce(expression, values),
            ("NULLIF", 2) => null_if(expression, values),
            ("GREATEST", 1..) => self.outermost(expression, values, Ordering::Greater),
            ("LEAST", 1..) => self.outermost(expression, values, Ordering::Less),
            ("CONCAT" | "CONCAT_WS", _) => call(values.into_iter().map(printed).collect::<Result<_, _>>()?),
            ("ROUND" | "TRUNC" | "CEIL" | "FLOOR", _) => {
                let fixed = rounded_type(&values);
                let mut rounded = call(values)?;
                rounded.shape.sql_type = fixed.or(rounded.shape.sql_type);
                Ok(rounded)
            }
            _ => call(values),
        }
    }

    /// `GREATEST` or `LEAST`. Of equal values, the first is the result.
    fn outermost<'e>(
        &self,
        expression: &'e Expression,
        values: Vec<Typed<'e>>,
        wanted: Ordering,
    ) -> Result<Typed<'e>, TypeError> {
        let (common, nodes) = unified(values)?;
        let (order, checks) = (order_of(&common), self.checks.map(Arc::clone));
        let node: Node = Box::new(move |context| {
            let mut best = Value::Null;
            for node in &nodes {
                let value = node(context)?;
                checks.iter().for_each(|checks| checks.ordered(&value, &best));
                if !value.is_null() && (best.is_null() || order(&value, &best)? == wanted) {
                    best = value;
                }
            }
            Ok(best)
        });
        Ok(Typed::new(expression, common, node))
    }
}

fn unified(values: Vec<Typed<'_>>) -> Result<(SqlType, Vec<Node>), TypeError> {
    let common = common_of(&values)?;
    let nodes = values.into_iter().map(|value| Ok(value.cast_to(&common)?.node)).collect::<Result<_, TypeError>>()?;
    Ok((common, nodes))
}

fn order_of(sql_type: &SqlType) -> impl Fn(&Value, &Value) -> Result<Ordering, FunctionError> + use<> {
    let key = comparison_key(sql_type);
    move |left, right| Ok(if let Some(key) = &key { key(left)?.cmp(&key(right)?) } else { left.cmp(right) })
}

/// The arguments after the first one that is not null are not computed.
fn coalesce<'e>(expression: &'e Expression, values: Vec<Typed<'e>>) -> Result<Typed<'e>, TypeError> {
    let (common, nodes) = unified(values)?;
    let node: Node = Box::new(move |context| {
        nodes
            .iter()
            .map(|node| node(context))
            .find(|value| !matches!(value, Ok(Value::Null)))
            .unwrap_or(Ok(Value::Null))
    });
    Ok(Typed::new(expression, common, node))
}

/// The result has the type of the first argument, unless `=` has to convert that argument.
fn null_if<'e>(expression: &'e Expression, values: Vec<Typed<'e>>) -> Result<Typed<'e>, TypeError> {
    let own = values.first().and_then(Typed::known_type).cloned();
    let (common, nodes) = unified(values)?;
    let keeps_type =
        |own: &SqlType| common == SqlType::Bigint || super::is_instant(own) || common.is_decimal() && own.is_decimal();
    let (own, order) = (own.filter(keeps_type), order_of(&common));
    let node: Node = Box::new(move |context| {
        let [first, second] = &nodes[..] else { return Ok(Value::Null) };
        let first = first(context)?;
        Ok(if order(&first, &second(context)?)?.is_eq() { Value::Null } else { first })
    });
    let result = own.unwrap_or_else(|| common.clone());
    Ok(Typed::new(expression, result.clone(), Typed::new(expression, common, node).cast_to(&result)?.node))
}

/// An argument of `CONCAT` as text. Unlike `CAST`, it abbreviates booleans.
fn printed(typed: Typed<'_>) -> Result<Typed<'_>, TypeError> {
    match typed.sql_type() {
        Some(SqlType::Bytes) => refuse("CONCAT of BYTES returns their text in PostgreSQL. Write a || b to join bytes."),
        Some(SqlType::Boolean) => {
            let node = typed.node;
            let node: Node = Box::new(move |context| match node(context)? {
                Value::Null => Ok(Value::Null),
                value => limit::made(Value::string(standard_text(&value, &SqlType::Boolean))),
            });
            Ok(Typed::new(&OPAQUE, SqlType::String, node))
        }
        _ => typed.cast_to(&SqlType::String),
    }
}

/// The type of a `DECIMAL` that is rounded to a constant number of places.
fn rounded_type(arguments: &[Typed<'_>]) -> Option<SqlType> {
    let &SqlType::Decimal { precision, scale } = arguments.first()?.sql_type()? else { return None };
    let places = match arguments.get(1).map(Typed::literal) {
        None => 0,
        Some(Some(Value::Integer(places))) => u32::try_from(*places).ok()?,
        Some(_) => return None,
    };
    let precision = precision.saturating_sub(scale).checked_add(places + 1).filter(|all| *all <= MAX_PRECISION)?;
    Some(SqlType::Decimal { precision, scale: places })
}
