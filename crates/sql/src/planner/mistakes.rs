//! [`Mistakes`]: finds expressions that are valid in ksqlDB, but were almost surely written for another dialect.

use ottla_env::diagnostic::Diagnostic;

use super::null_differences;
use super::walk::{columns, visit};
use crate::ast::{Expression, Operator, Query, Statement};
use crate::catalog::Catalog;
use crate::catalog::schema::is_time_column;
use crate::expression::{Scope, compile};
use crate::functions::{LIKELY_MISTAKE, Registry, canonical};
use crate::time::{format_date, parse_date};
use crate::types::SqlType;
use crate::value::Value;

const MAX_WARNINGS: usize = 10;
/// The maximum number of operands that are compiled to learn their type.
const MAX_TYPE_CHECKS: usize = 200;

/// The functions whose second argument is a pattern of Java's `DateTimeFormatter`.
#[rustfmt::skip]
const WITH_JAVA_PATTERN: [&str; 10] = [
    "FORMAT_DATE", "FORMAT_TIME", "FORMAT_TIMESTAMP", "PARSE_DATE", "PARSE_TIME", "PARSE_TIMESTAMP",
    "DATETOSTRING", "STRINGTODATE", "TIMESTAMPTOSTRING", "STRINGTOTIMESTAMP",
];

#[derive(Debug, Default)]
pub(crate) struct Mistakes {
    pub(crate) warnings: Vec<Diagnostic>,
    type_checks: usize,
    /// Only other queries check the values that they divide.
    is_persistent: bool,
}

/// The declared sources of a query.
struct Sources<'a>(&'a Query, &'a Catalog);

impl Scope for Sources<'_> {
    fn column(&self, alias: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        let all = std::iter::once(&self.0.from).chain(self.0.joins.iter().map(|join| &join.relation));
        let mut named = all.filter(|relation| alias.is_none_or(|alias| alias == relation.alias));
        named.find_map(|relation| Some((0, self.1.source(&relation.source)?.schema.find(name)?.field.sql_type.clone())))
    }
}

impl Mistakes {
    /// For a query that does not check its values while it runs.
    pub(crate) fn without_value_checks() -> Self {
        Self { is_persistent: true, ..Self::default() }
    }

    /// The warnings for a statement. A scan finds more, because it knows the inferred columns.
    pub(crate) fn of_statement(statement: &Statement, catalog: &Catalog, functions: &Registry) -> Vec<Diagnostic> {
        let (query, properties) = match statement {
            Statement::Query(query) | Statement::InsertInto { query, .. } => (Some(query), None),
            Statement::CreateAs(create) => (Some(&create.query), Some(&create.properties)),
            Statement::CreateSource(create) => (None, Some(&create.properties)),
            _ => (None, None),
        };
        let mut mistakes = Self { is_persistent: !matches!(statement, Statement::Query(_)), ..Self::default() };
        if let Some(Value::String(pattern)) = properties.and_then(|properties| properties.get("TIMESTAMP_FORMAT")) {
            mistakes.warnings.extend(java_pattern(pattern).map(warning));
        }
        if let Some(query) = query {
            let all = query.select_and_filter().chain(&query.group_by).chain(&query.partition_by).chain(&query.having);
            mistakes.check(all, &Sources(query, catalog), functions);
            if mistakes.is_persistent || query.emit.is_some() {
                let room = MAX_WARNINGS.saturating_sub(mistakes.warnings.len());
                mistakes.warnings.extend(null_differences::of(query, catalog, room).into_iter().map(warning));
            }
        }
        mistakes.warnings
    }

    pub(crate) fn check<'e>(
        &mut self,
        all: impl IntoIterator<Item = &'e Expression>,
        scope: &dyn Scope,
        functions: &Registry,
    ) {
        let mut type_of = |operand: &Expression| {
            self.type_checks += 1;
            (self.type_checks <= MAX_TYPE_CHECKS)
                .then(|| compile(operand, scope, functions).ok()?.sql_type().cloned())?
        };
        for expression in all {
            visit(expression, &mut |part| {
                let found = call(part)
                    .or_else(|| unquoted_column(part, scope, functions))
                    .or_else(|| partial_date(part, &mut type_of))
                    .or_else(|| self.is_persistent.then(|| lost_fraction(part, &mut type_of))?)
                    .map(warning);
                let new =
                    found.filter(|warning| self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(warning));
                self.warnings.extend(new);
                true
            });
        }
    }
}

fn warning(message: String) -> Diagnostic {
    Diagnostic::warning(LIKELY_MISTAKE, "", message)
}

fn string(expression: &Expression) -> Option<&str> {
    if let Expression::Literal(Value::String(text)) = expression { Some(text) } else { None }
}

fn call(expression: &Expression) -> Option<String> {
    let Expression::Call { name, arguments } = expression else { return None };
    match (canonical(name).as_str(), arguments.as_slice()) {
        (name, [_, pattern, ..]) if WITH_JAVA_PATTERN.contains(&name) => java_pattern(string(pattern)?),
        ("STRFTIME", [_, format]) if !string(format)?.contains('%') => {
            Some("The format of STRFTIME has no specifier. Write it like '%Y-%m', or use TO_CHAR".to_owned())
        }
        ("REGEXP_REPLACE", [_, _, replacement]) => {
            let unescaped = string(replacement)?.replace("\\\\", "");
            let digit =
                unescaped.split('\\').skip(1).find_map(|rest| rest.chars().next().filter(char::is_ascii_digit))?;
            Some(format!("In REGEXP_REPLACE, \\{digit} is the digit {digit}. Write ${digit} for the capture group"))
        }
        (name @ ("REGEXP_EXTRACT" | "REGEXP_EXTRACT_ALL"), [first, second, ..])
            if string(second).is_some() && !columns(first).is_empty() =>
        {
            Some(format!("{name} takes the regular expression first. Write {name}({:.100}, …)", second.to_string()))
        }
        ("LOG", [_]) => Some("LOG is the natural logarithm. Write LN, or LOG10 for base 10".to_owned()),
        _ => None,
    }
}

/// An aggregate of a number that is also the name of a column, as in a table with a column for each year.
fn unquoted_column(expression: &Expression, scope: &dyn Scope, functions: &Registry) -> Option<String> {
    let Expression::Call { name, arguments } = expression else { return None };
    let [Expression::Literal(Value::Integer(number))] = arguments.as_slice() else { return None };
    (name != "COUNT" && functions.is_aggregate(name) && scope.column(None, &number.to_string()).is_some())
        .then(|| format!("{number} is a constant. For the column, write {name}(`{number}`)"))
}

/// Corrects the letters that have another meaning in PostgreSQL's formats or in spreadsheets.
fn java_pattern(pattern: &str) -> Option<String> {
    // Every second part is text in quotes.
    let letters: String = pattern.split('\'').step_by(2).collect();
    let has = |any: &str| letters.contains(|c| any.contains(c));
    if letters.contains("%Y") || letters.contains("%m") || letters.contains("%H") {
        return Some(format!(
            "'{pattern:.100}' is read as a Java pattern. Write it like 'yyyy-MM-dd', or use STRFTIME or STRPTIME"
        ));
    }
    let rules = [
        ("Y", "y", !has("w"), "Y is the week-based year"),
        ("D", "d", has("Mm") && !has("d") && !letters.contains("DDD"), "D is the day of the year"),
        ("m", "M", has("yYdD") && !has("MHhKks"), "m is the minute"),
        ("HH24", "HH", true, "24 is text"),
        ("h", "H", !has("aB"), "h is the hour from 1 to 12"),
        ("H:MM", "H:mm", true, "M is the month"),
        ("H:MI", "H:mm", true, "M is the month"),
        ("m:SS", "m:ss", !has("s"), "S is a fraction of a second"),
    ];
    let (mut parts, mut causes) = (Vec::from_iter(pattern.split('\'').map(str::to_owned)), Vec::new());
    for (wrong, right, applies, cause) in rules {
        if applies && parts.iter().step_by(2).any(|part| part.contains(wrong)) {
            parts.iter_mut().step_by(2).for_each(|part| *part = part.replace(wrong, right));
            causes.push(cause);
        }
    }
    (!causes.is_empty()).then(|| {
        format!("In the pattern '{pattern:.100}', {}. Did you mean '{:.100}'?", causes.join(", and "), parts.join("''"))
    })
}

/// A year or a month that is compared with a time, where it matters that it stands only for its first day.
fn partial_date(expression: &Expression, type_of: &mut dyn FnMut(&Expression) -> Option<SqlType>) -> Option<String> {
    use Operator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let (time, constants): (&Expression, &[Expression]) = match expression {
        Expression::Binary { operator: Equal | NotEqual | Less | GreaterOrEqual, left, right }
            if string(left).is_some() =>
        {
            (right, std::slice::from_ref(left))
        }
        Expression::Binary { operator: Equal | NotEqual | Greater | LessOrEqual, left, right } => {
            (left, std::slice::from_ref(right))
        }
        Expression::Between { value, high, .. } => (value, std::slice::from_ref(high)),
        Expression::In { value, list } => (value, list),
        _ => return None,
    };
    let mut partial = constants.iter().filter_map(string).filter(|text| matches!(text.len(), 4 | 7));
    let (text, day) = partial.find_map(|text| Some((text, format_date(parse_date(text).ok()?))))?;
    let is_time = match time {
        Expression::Column { name, .. } if is_time_column(name) => true,
        Expression::Call { name, .. } if canonical(name) == "DATE_TRUNC" => false,
        _ => matches!(type_of(time)?, SqlType::Date | SqlType::Timestamp),
    };
    let unit = if text.len() == 4 { "year" } else { "month" };
    is_time.then(|| format!("'{text}' means only the start of {day}. To compare whole {unit}s, apply DATE_TRUNC('{unit}', …) to the column"))
}

/// An integer division whose result is treated as if it had a fraction.
fn lost_fraction(expression: &Expression, type_of: &mut dyn FnMut(&Expression) -> Option<SqlType>) -> Option<String> {
    let (quotient, factor) = match expression {
        Expression::Call { name, arguments } if matches!(name.as_str(), "ROUND" | "CEIL" | "CEILING") => {
            (arguments.first()?, None)
        }
        // In PostgreSQL, a date part is not an integer.
        Expression::Binary { operator: Operator::Divide, left, .. } if matches!(&**left, Expression::Call { name, arguments } if name == "DATE_PART" && arguments.first().and_then(string) != Some("year")) => {
            (expression, None)
        }
        Expression::Cast(value, SqlType::Double | SqlType::Decimal { .. } | SqlType::Numeric) => (&**value, None),
        Expression::Binary { operator: Operator::Multiply, left, right } => match (&**left, &**right) {
            (quotient, factor @ Expression::Literal(_)) | (factor @ Expression::Literal(_), quotient) => {
                (quotient, Some(factor))
            }
            _ => return None,
        },
        _ => return None,
    };
    let Expression::Binary { operator: Operator::Divide, right: divisor, .. } = quotient else { return None };
    // `n / 10 * 10` rounds down on purpose.
    (factor != Some(divisor) && matches!(type_of(quotient)?, SqlType::Integer | SqlType::Bigint))
        .then(|| "Dividing two integers drops the fraction. To keep it, write a::DOUBLE / b".to_owned())
}
