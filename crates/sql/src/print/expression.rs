//! Expressions as text.

use std::fmt;

use super::{List, Literal, Names, Text, Type};
use crate::ast::{Expression, Operator, TimeUnit, cast_target};
use crate::parser::Name;

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Literal(value) => Literal(value).fmt(f),
            // A digit after a point would begin a number.
            Self::Column { source: Some(source), name } if name.starts_with(|c: char| c.is_ascii_digit()) => {
                write!(f, "{}.`{}`", Name(source), name.replace('`', "``"))
            }
            Self::Column { source: Some(source), name } => write!(f, "{}.{}", Name(source), Name(name)),
            Self::Column { source: None, name } => Name(name).fmt(f),
            Self::Field(base, field) => write!(f, "{}->{}", Base(base), Name(field)),
            Self::Subscript(base, index) => write!(f, "{}[{index}]", Base(base)),
            Self::Not(value) => write!(f, "(NOT {value})"),
            Self::Sign { is_minus, value } => sign(f, *is_minus, value),
            Self::Binary { operator, left, right } => write!(f, "({left} {operator} {right})"),
            Self::Between { value, low, high } => write!(f, "({value} BETWEEN {low} AND {high})"),
            Self::In { value, list } => write!(f, "({value} IN ({}))", List(list)),
            Self::Like { value, pattern, escape: None } => write!(f, "({value} LIKE {pattern})"),
            Self::Like { value, pattern, escape: Some(escape) } => {
                write!(f, "({value} LIKE {pattern} ESCAPE {})", Text(&escape.to_string()))
            }
            Self::IsNull { value, is_negated } => {
                write!(f, "({value} IS {}NULL)", if *is_negated { "NOT " } else { "" })
            }
            Self::Case { operand, branches, otherwise } => case(f, operand.as_deref(), branches, otherwise.as_deref()),
            Self::Cast(value, sql_type) => write!(f, "CAST({value} AS {})", Type(sql_type)),
            Self::Call { name, arguments } if is_constructor(name) => write!(f, "`{name}`({})", List(arguments)),
            Self::Call { name, arguments } => match arguments.as_slice() {
                [value] if cast_target(name).is_some() => write!(f, "{}{name}", Base(value)),
                _ => write!(f, "{}({})", Name(name), List(arguments)),
            },
            // Only errors show these, because a plan has columns in their place.
            Self::Aggregate(call) => write!(f, "{}({})", Name(&call.name), List(&call.arguments)),
            Self::Over(over) => write!(f, "{}({}) OVER (…)", Name(&over.call.name), List(&over.call.arguments)),
            Self::Subquery(_) => f.write_str("(SELECT …)"),
            Self::Star => f.write_str("*"),
            Self::Lambda { parameters, body } => write!(f, "({}) => {body}", Names(parameters)),
            Self::Unit(unit) => unit.fmt(f),
            Self::Array(elements) => write!(f, "ARRAY[{}]", List(elements)),
            Self::Map(entries) => {
                let entries: Vec<String> = entries.iter().map(|(key, value)| format!("{key}:={value}")).collect();
                write!(f, "MAP({})", List(&entries))
            }
            Self::Struct(fields) => {
                let fields: Vec<String> =
                    fields.iter().map(|(name, value)| format!("{}:={value}", Name(name))).collect();
                write!(f, "STRUCT({})", List(&fields))
            }
        }
    }
}

/// Whether a name before a bracket makes a value, unless the name is in backticks.
fn is_constructor(name: &str) -> bool {
    ["ARRAY", "MAP", "STRUCT"].contains(&name)
}

/// What stands before `->` and `[`.
pub(super) struct Base<'a>(pub(super) &'a Expression);

impl fmt::Display for Base<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Expression::Sign { .. } => write!(f, "({})", self.0),
            Expression::Column { source: None, name } if is_constructor(name) => write!(f, "`{name}`"),
            base => base.fmt(f),
        }
    }
}

fn sign(f: &mut fmt::Formatter<'_>, is_minus: bool, value: &Expression) -> fmt::Result {
    let text = value.to_string();
    match (is_minus, text.starts_with('-')) {
        (false, _) => write!(f, "+{text}"),
        // Two of them would begin a comment.
        (true, true) => write!(f, "- {text}"),
        // The minus before a number would belong to the number.
        (true, false) if text.starts_with(|c: char| c.is_ascii_digit()) => write!(f, "-({text})"),
        (true, false) => write!(f, "-{text}"),
    }
}

fn case(
    f: &mut fmt::Formatter<'_>,
    operand: Option<&Expression>,
    branches: &[(Expression, Expression)],
    otherwise: Option<&Expression>,
) -> fmt::Result {
    f.write_str("(CASE")?;
    if let Some(operand) = operand {
        write!(f, " {operand}")?;
    }
    for (condition, result) in branches {
        write!(f, " WHEN {condition} THEN {result}")?;
    }
    if let Some(otherwise) = otherwise {
        write!(f, " ELSE {otherwise}")?;
    }
    f.write_str(" END)")
}

impl fmt::Display for Operator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::And => "AND",
            Self::Or => "OR",
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Distinct => "IS DISTINCT FROM",
            Self::NotDistinct => "IS NOT DISTINCT FROM",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Modulo => "%",
            Self::Concatenate => "||",
        })
    }
}

impl fmt::Display for TimeUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Milliseconds => "MILLISECONDS",
            Self::Seconds => "SECONDS",
            Self::Minutes => "MINUTES",
            Self::Hours => "HOURS",
            Self::Days => "DAYS",
            Self::Months => "MONTHS",
            Self::Years => "YEARS",
        })
    }
}
