//! Syntax whose meaning in ksqlDB's dialect depends on the version of its expressions.

use super::{Expression, Operator};
use crate::types::SqlType;
use crate::value::Value;

/// The types for which `::` differs from ksqlDB's `CAST`, each with the name of its call.
const CASTS: [(&str, SqlType); 3] =
    [("::BOOLEAN", SqlType::Boolean), ("::INTEGER", SqlType::Integer), ("::BIGINT", SqlType::Bigint)];

/// The target type, if a call with this name represents `::`.
pub(crate) fn cast_target(name: &str) -> Option<SqlType> {
    CASTS.into_iter().find(|(known, _)| *known == name).map(|(_, to)| to)
}

impl Expression {
    /// Converts a `CAST` to the same cast with `::`.
    pub(crate) fn with_double_colon(self) -> Self {
        let Self::Cast(value, to) = self else { return self };
        match CASTS.into_iter().find(|(_, known)| *known == to) {
            Some((name, _)) => Self::Call { name: name.to_owned(), arguments: vec![*value] },
            None => Self::Cast(value, to),
        }
    }

    /// How version 1 of expressions parses the text of this node, if that differs. Operands are not converted.
    pub(crate) fn in_version_1(&self) -> Option<Self> {
        let Self::Call { name, arguments } = self else { return None };
        let interval =
            |text: String| Self::Call { name: name.clone(), arguments: vec![Self::Literal(Value::string(text))] };
        match (name.as_str(), arguments.as_slice()) {
            ("TO_INTERVAL", [count, Self::Literal(Value::String(unit))]) => Some(match count {
                Self::Literal(Value::String(count)) => interval(format!("{count} {unit}")),
                _ => Self::Binary {
                    operator: Operator::Multiply,
                    left: Box::new(interval(format!("1 {unit}"))),
                    right: Box::new(count.clone()),
                },
            }),
            (_, [value]) => cast_target(name).map(|to| Self::Cast(Box::new(value.clone()), to)),
            _ => None,
        }
    }
}
