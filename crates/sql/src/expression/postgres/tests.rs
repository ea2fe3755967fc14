//! Compares expressions with `cases.tsv`, whose types and values are those of PostgreSQL 15 in UTC.

use std::path::Path;

use super::standard_conversion;
use crate::expression::{Scope, compile};
use crate::functions::{Registry, Rules};
use crate::parser::{Types, parse_expression};
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;

const COLUMNS: [(&str, &str); 13] = [
    ("I", "7"),
    ("L", "5000000000"),
    ("D", "2.5::DOUBLE PRECISION"),
    ("M", "10.10::NUMERIC(4, 2)"),
    ("X", "1.250::NUMERIC"),
    ("S", "'text'"),
    ("B", "TRUE"),
    ("N", "NULL::INT"),
    ("NB", "NULL::BOOL"),
    ("A", "ARRAY[1, 2, 3]::INT[]"),
    ("T", "'2025-09-16 14:08:31.275123'::TIMESTAMP WITHOUT TIME ZONE"),
    ("Z", "'2025-09-16 16:08:31.275123+02'::TIMESTAMP WITH TIME ZONE"),
    ("DT", "'2025-09-16'::DATE"),
];

#[derive(Default)]
struct Row {
    types: Vec<SqlType>,
    values: Vec<Value>,
}

impl Scope for Row {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        let index = COLUMNS.iter().position(|(column, _)| *column == name)?;
        Some((index, self.types[index].clone()))
    }
}

impl Row {
    fn new(registry: &Registry) -> Self {
        let column = |(_, text)| Self::default().evaluate(text, registry.with_rules(Rules::Standard)).unwrap();
        let (types, values) = COLUMNS.into_iter().map(column).unzip();
        Self { types, values }
    }

    fn evaluate(&self, text: &str, registry: &Registry) -> Result<(SqlType, Value), String> {
        let expression = parse_expression(text, &Types::new()).map_err(|error| error.to_string())?;
        let compiled = compile(&expression, self, registry).map_err(|error| error.to_string())?;
        let value = compiled.evaluate(&self.values).map_err(|error| error.0)?;
        Ok((compiled.sql_type().cloned().unwrap_or(SqlType::String), value))
    }

    /// The type and the value as PostgreSQL prints them.
    fn describe(&self, text: &str, registry: &Registry) -> String {
        match self.evaluate(text, registry) {
            Err(error) => format!("error: {}", error.replace('\n', " ")),
            Ok((sql_type, value)) => match standard_conversion(&sql_type, &SqlType::String).unwrap()(&value).unwrap() {
                Value::String(text) => format!("{} {text}", type_name(&sql_type)),
                _ => format!("{} null", type_name(&sql_type)),
            },
        }
    }
}

fn type_name(sql_type: &SqlType) -> String {
    match sql_type {
        SqlType::Array(element) => format!("{}[]", type_name(element)),
        SqlType::Decimal { .. } => "numeric".to_owned(),
        SqlType::String => "text".to_owned(),
        SqlType::Timestamp => "milliseconds".to_owned(),
        _ if Interval::is_type(sql_type) => "interval".to_owned(),
        _ => sql_type.base_name().to_lowercase(),
    }
}

/// An expected error only has to be the beginning of the actual one.
fn check<'c>(rules: Rules, cases: impl IntoIterator<Item = (&'c str, &'c str)>) {
    let registry = Registry::standard().unwrap();
    let row = Row::new(&registry);
    let differences = cases.into_iter().filter_map(|(text, expected)| {
        let actual = row.describe(text, registry.with_rules(rules));
        let is_right = actual == expected || expected.starts_with("error") && actual.starts_with(expected);
        (!is_right).then(|| format!("{text}\t{expected}\t{actual}\n"))
    });
    let differences = String::from_iter(differences);
    assert!(differences.is_empty(), "expression, expected, actual:\n{differences}");
}

#[test]
fn expressions_have_the_types_and_values_of_postgresql() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/expression/postgres/cases.tsv");
    let cases = ottla_env::fs::read(&path).unwrap();
    check(Rules::Standard, str::from_utf8(&cases).unwrap().lines().map(|line| line.split_once('\t').unwrap()));
}

#[test]
fn calls_with_two_meanings_are_refused() {
    let cases = [
        ("LOG(100)", "error: The base of LOG(x)"),
        ("REGEXP_REPLACE('aa', 'a', 'b')", "error: Without flags"),
        ("REGEXP_REPLACE('ab', '(a)', '$1$1')", "error: Without flags"),
        ("REGEXP_MATCHES(s, 'a')", "error: REGEXP_MATCHES returns rows"),
        ("SUBSTRING(s, 0, 2)", "error: A substring from position 0"),
        ("SUBSTR(s, -1)", "error: A substring from position -1"),
        ("a[-1]", "error: A negative subscript"),
        ("'2025-01-01 10:00+02'::TIMESTAMP", "error: \"2025-01-01 10:00+02\" has an offset"),
        ("TIMEZONE('+02', t)", "error: '+02' is not a time zone"),
        ("t::TIME", "error: A TIME has milliseconds"),
        ("PARSE_TIME('10:00:00.000001', 'HH:mm:ss.SSSSSS')", "error: Cannot read"),
        ("'1e999999999'::NUMERIC", "error: A NUMERIC has at most"),
        ("GENERATE_SERIES(1, 2)", "error: GENERATE_SERIES(1, 2) cannot be used here"),
    ];
    check(Rules::Standard, cases);
}

#[test]
fn the_functions_of_ksqldb_keep_microseconds() {
    let cases = [
        ("TIMESTAMPADD(HOURS, 1, z)", "timestamptz 2025-09-16 15:08:31.275123+00"),
        ("CONVERT_TZ(t, 'UTC', 'Asia/Tokyo')", "timestamp 2025-09-16 23:08:31.275123"),
        ("FORMAT_TIMESTAMP(t, 'ss.SSSSSS')", "text 31.275123"),
        ("PARSE_TIMESTAMP('2025 1.000002', 'yyyy s.SSSSSS')", "timestamp 2025-01-01 00:00:01.000002"),
        ("STRPTIME(STRFTIME(t, '%c.%f'), '%c.%f')", "timestamp 2025-09-16 14:08:31.275123"),
        ("FROM_UNIXTIME(UNIX_TIMESTAMP(t))", "timestamp 2025-09-16 14:08:31.275"),
        ("EPOCH(t)", "double 1758031711.275123"),
        ("YEAR(dt) + DATE_DIFF('day', dt, z)", "bigint 2025"),
        ("(t - dt)->MICROSECONDS", "bigint 123"),
        ("TRANSFORM(a, e => e / x)[2]", "numeric 1.6000000000000000"),
        ("JSON_EXTRACT_PATH_TEXT(STRUCT(list := a), 'list', -1)", "text 3"),
        ("BITXOR(i, 2) + BITAND(l, 512) + BITOR(1, 2)", "bigint 520"),
        ("ROUND(-2.55::DOUBLE, 1)", "double -2.6"),
    ];
    check(Rules::Standard, cases);
}

#[test]
fn the_statements_of_ksqldb_compute_with_the_columns_of_views() {
    let cases = [
        ("x * 2", "numeric 2.500"),
        ("ROUND(x, 1)", "numeric 1.3"),
        ("x > n", "boolean false"),
        ("x IN (1.25, 2)", "boolean true"),
        ("CASE WHEN b THEN x ELSE 0 END", "numeric 1.250"),
        ("t > '2025-09-16T14:08:31.275'", "boolean true"),
        ("z + INTERVAL '1' DAY", "timestamptz 2025-09-17 14:08:31.275123+00"),
        ("FORMAT_TIMESTAMP(z, 'HH')", "text 14"),
        ("CAST(t AS TIMESTAMPTZ)", "milliseconds 2025-09-16 14:08:31.275"),
        ("CAST(x AS NUMERIC)", "numeric 1.250000000000"),
        ("s || x", "text text1.250"),
    ];
    check(Rules::Latest, cases);
}
