//! The functions that read the clock, which have one value throughout a pull query.

use crate::ast::Expression;
use crate::functions::{WITHOUT_PARENTHESES, canonical};
use crate::planner::{convert_magic_times, rewrite};
use crate::time::{DAY_MS, format_timestamp};
use crate::types::SqlType;
use crate::value::Value;

/// The value of a function without arguments, if it reads the clock.
pub(super) fn current_time(name: &str, now_ms: i64) -> Option<Expression> {
    let now = format_timestamp(now_ms);
    let (date, time) = now.split_once('T')?;
    let (value, sql_type) = match canonical(name).as_str() {
        "UNIX_TIMESTAMP" => (now_ms.to_string(), SqlType::Bigint),
        "UNIX_DATE" => (now_ms.div_euclid(DAY_MS).to_string(), SqlType::Integer),
        _ if name.eq_ignore_ascii_case("LOCALTIMESTAMP") => (now.clone(), SqlType::TimestampMicros),
        "NOW" => (now.clone(), SqlType::TimestampTz),
        "CURRENT_DATE" => (date.to_owned(), SqlType::Date),
        "CURRENT_TIME" => (time.to_owned(), SqlType::Time),
        _ => return None,
    };
    Some(Expression::Cast(Box::new(Expression::Literal(Value::string(value))), sql_type))
}

/// A condition with its times resolved as in a plan, for use before the columns of a topic are known.
pub(crate) fn with_resolved_times(filter: &Expression, now_ms: i64) -> Option<Expression> {
    Some(rewrite(&convert_magic_times(filter).ok()?, &mut |part| match part {
        Expression::Column { source: None, name } if WITHOUT_PARENTHESES.contains(&name.as_str()) => {
            current_time(name, now_ms)
        }
        Expression::Call { name, arguments } if arguments.is_empty() => current_time(name, now_ms),
        _ => None,
    }))
}
