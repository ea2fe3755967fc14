//! Expressions as text, with the values that ksqlDB has for them.

use std::cell::RefCell;

use super::{Scope, compile, to_text};
use crate::functions::{Registry, Rules};
use crate::parser::{Types, parse_expression};
use crate::types::SqlType;
use crate::value::Value;

/// Columns with their values; `N` and `NB` are null.
struct Row(Vec<(&'static str, SqlType, Value)>);

impl Scope for Row {
    fn column(&self, source: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        let index = self.0.iter().position(|(column, ..)| *column == name && source.is_none_or(|it| it == "ROW"))?;
        Some((index, self.0[index].1.clone()))
    }
}

fn row() -> Row {
    let numbers = |numbers: &[i32]| Value::Array(numbers.iter().map(|number| Value::Integer(*number)).collect());
    let person = SqlType::structure([("NAME", SqlType::String), ("AGE", SqlType::Integer)]);
    Row(vec![
        ("I", SqlType::Integer, Value::Integer(7)),
        ("L", SqlType::Bigint, Value::Bigint(5_000_000_000)),
        ("D", SqlType::Double, Value::Double(2.5)),
        ("M", SqlType::Decimal { precision: 4, scale: 2 }, Value::Decimal("10.10".parse().unwrap())),
        ("S", SqlType::String, Value::string("text")),
        ("B", SqlType::Boolean, Value::Boolean(true)),
        ("N", SqlType::Integer, Value::Null),
        ("NB", SqlType::Boolean, Value::Null),
        ("A", SqlType::array(SqlType::Integer), numbers(&[1, 2, 3])),
        ("P", SqlType::map(SqlType::String, SqlType::Integer), Value::map([(Value::string("a"), Value::Integer(1))])),
        ("R", person, Value::Struct([Value::string("Ada"), Value::Null].into())),
        ("NR", SqlType::structure([("X", SqlType::Integer)]), Value::Null),
        ("T", SqlType::Timestamp, Value::Timestamp(1_758_031_711_275)),
        ("DAY", SqlType::Date, Value::Date(20_347)),
    ])
}

/// The type and the text of a value, or an error.
pub(crate) fn evaluate(text: &str) -> String {
    evaluate_with(text, Rules::Latest)
}

fn evaluate_with(text: &str, rules: Rules) -> String {
    let (row, registry) = (row(), Registry::standard().unwrap());
    let expression = parse_expression(text, &Types::new()).unwrap();
    let compiled = match compile(&expression, &row, registry.with_rules(rules)) {
        Ok(compiled) => compiled,
        Err(error) => return format!("type error: {error}"),
    };
    let sql_type = compiled.sql_type().cloned().unwrap_or(SqlType::String);
    let values: Vec<Value> = row.0.into_iter().map(|(_, _, value)| value).collect();
    match compiled.evaluate(&values) {
        Ok(value) => format!("{sql_type} {}", to_text(&value, &sql_type)),
        Err(error) => format!("error: {error}"),
    }
}

/// Compares expressions with their type and text.
pub(crate) fn check(cases: &[(&str, &str)]) {
    for (expression, expected) in cases {
        assert_eq!(evaluate(expression), *expected, "{expression}");
    }
}

#[test]
fn arithmetic_has_the_wider_type() {
    check(&[
        ("I + 1", "INTEGER 8"),
        ("I / 2 * 2", "INTEGER 6"),
        ("-I % 4", "INTEGER -3"),
        ("2147483647 + 1", "error: The result overflows its integer type. CAST an operand to a wider type"),
        ("L + I", "BIGINT 5000000007"),
        ("D * I", "DOUBLE 17.5"),
        ("D / 0", "DOUBLE Infinity"),
        ("D + M", "DOUBLE 12.6"),
        ("M + 5.1", "DECIMAL(5, 2) 15.20"),
        ("M - I", "DECIMAL(13, 2) 3.10"),
        ("M * 2.0", "DECIMAL(7, 3) 20.200"),
        ("M / 2.00", "DECIMAL(10, 6) 5.050000"),
        ("M / 3", "DECIMAL(15, 13) 3.3666666666667"),
        ("M % -2.00", "DECIMAL(3, 2) 0.10"),
        ("-M", "DECIMAL(4, 2) -10.10"),
        ("S + '!'", "STRING text!"),
        ("S || '!'", "STRING text!"),
        ("I / 0", "error: Division by zero"),
        ("M / 0.0", "error: Division by zero"),
        ("M % 0", "error: Division by zero"),
        ("TRANSFORM(A, X => X + N)", "error: An operand of an arithmetic expression is null"),
        ("I + N", "INTEGER null"),
        ("false + 0.25", "type error: The operator in (false + 0.25) is not defined for BOOLEAN and DECIMAL."),
        ("-S", "type error: The sign in -S requires a number, not STRING."),
    ]);
}

#[test]
fn comparisons_convert_numbers_and_times() {
    check(&[
        ("I = 7.0", "BOOLEAN true"),
        ("I < L", "BOOLEAN true"),
        ("D >= 2.50", "BOOLEAN true"),
        ("M <> 10.1", "BOOLEAN false"),
        ("S > 'tex'", "BOOLEAN true"),
        ("T > '2025-09-16T14:08:31'", "BOOLEAN true"),
        ("T < DAY", "BOOLEAN false"),
        ("'2025-09-16' = DAY", "BOOLEAN true"),
        (
            "DAY = 'no day'",
            "error: Cannot read 'no day' as a DATE. Write it like '2026-03-14'. Trailing fields may be omitted.",
        ),
        ("A = ARRAY[1, 2, 3]", "BOOLEAN true"),
        ("R = STRUCT(NAME := 'Ada')", "BOOLEAN false"),
        ("I BETWEEN 7 AND 8", "BOOLEAN true"),
        ("I NOT BETWEEN 7 AND 8", "BOOLEAN false"),
        ("A < A", "type error: Operator LESS_THAN is not defined for A (ARRAY<INTEGER>) and A (ARRAY<INTEGER>)."),
        (
            "I >= 'no number'",
            "type error: Operator GREATER_THAN_OR_EQUAL is not defined for I (INTEGER) and 'no number' (STRING).",
        ),
        (
            "I = NULL",
            "type error: INTEGER = NULL compares with an untyped NULL. To test for a null, write IS [NOT] NULL.",
        ),
    ]);
}

#[test]
fn comparisons_with_null_are_false() {
    check(&[
        ("I = N", "BOOLEAN false"),
        ("I <> N", "BOOLEAN false"),
        ("NOT I = N", "BOOLEAN true"),
        ("N IS NULL", "BOOLEAN true"),
        ("I IS DISTINCT FROM N", "BOOLEAN true"),
        ("N IS DISTINCT FROM N", "BOOLEAN false"),
        ("N IS NOT DISTINCT FROM N", "BOOLEAN true"),
        ("N IN (1, 7)", "BOOLEAN false"),
        ("N NOT IN (1, 7)", "BOOLEAN true"),
        ("B AND NB", "BOOLEAN null"),
        ("B OR NB", "BOOLEAN true"),
        ("NOT NB", "BOOLEAN null"),
        ("I AND B", "type error: Type error in I: expected BOOLEAN, got INTEGER."),
    ]);
}

#[test]
fn lists_have_a_common_type() {
    check(&[
        ("I IN (N, 7.00)", "BOOLEAN true"),
        ("I IN (1, '4.000', '7.000')", "BOOLEAN true"),
        ("B IN ('tr')", "BOOLEAN true"),
        ("S IN (10, 'text')", "BOOLEAN true"),
        ("A IN (ARRAY['1', 2, 3])", "BOOLEAN true"),
        ("R IN (STRUCT(NAME := 'Ada'))", "BOOLEAN true"),
        ("ARRAY[null, 10, '2e1', I, L]", "ARRAY<DECIMAL(19, 0)> [null, 10, 20, 7, 5000000000]"),
        (
            "ARRAY[STRUCT(X := I), STRUCT(Y := L)]",
            "ARRAY<STRUCT<`Y` BIGINT, `X` INTEGER>> [Struct{X=7}, Struct{Y=5000000000}]",
        ),
        ("MAP('a' := 1, 2 := L)", "MAP<STRING, BIGINT> {2=5000000000, a=1}"),
        ("ARRAY[1, I / 0]", "ARRAY<INTEGER> [1, null]"),
        ("I IN ('7 of 9')", "type error: Cannot read \"7 of 9\" as INTEGER."),
        (
            "B IN (true, 10)",
            "type error: 10 has type INTEGER, which has no common type with BOOLEAN. Convert it with CAST.",
        ),
        (
            "B IN (true, S)",
            "type error: S has type STRING, which has no common type with BOOLEAN. Convert it with CAST.",
        ),
        (
            "A IN (ARRAY[B])",
            "type error: ARRAY[B] has type ARRAY<BOOLEAN>, which has no common type with ARRAY<INTEGER>. Convert it \
             with CAST.",
        ),
        ("STRUCT(X := 1, X := 2)", "type error: STRUCT field 'X' is given more than once"),
        (
            "ARRAY[NULL]",
            "type error: Cannot determine a type: every ARRAY element is NULL. Give the type explicitly, as in \
             CAST(NULL AS STRING).",
        ),
    ]);
}

#[test]
fn casts_print_and_parse_as_java() {
    check(&[
        ("CAST(A AS STRING)", "STRING [1, 2, 3]"),
        ("CAST(P AS STRING)", "STRING {a=1}"),
        ("CAST(R AS STRING)", "STRING Struct{NAME=Ada}"),
        ("CAST(D * 10000000 AS STRING)", "STRING 2.5E7"),
        ("CAST(T AS STRING)", "STRING 2025-09-16T14:08:31.275"),
        ("CAST(L AS INTEGER)", "INTEGER null"),
        ("CAST(-10.99 AS BIGINT)", "BIGINT -10"),
        ("CAST(1e300 AS INTEGER)", "INTEGER null"),
        ("CAST(I AS DECIMAL(2, 1))", "DECIMAL(2, 1) 7.0"),
        ("CAST(L AS DECIMAL(2, 1))", "DECIMAL(2, 1) null"),
        ("CAST(0.99 AS DECIMAL(2, 1))", "DECIMAL(2, 1) 1.0"),
        ("CAST(9.9e-1 AS DECIMAL(2, 1))", "DECIMAL(2, 1) 1.0"),
        ("CAST(' +12 ' AS INTEGER)", "INTEGER 12"),
        ("CAST('12.5' AS INTEGER)", "INTEGER null"),
        ("CAST('NaN' AS DOUBLE)", "DOUBLE null"),
        ("CAST('Ye' AS BOOLEAN)", "BOOLEAN true"),
        ("CAST('2025-09-16T14:08:31.275' AS TIMESTAMP)", "TIMESTAMP 2025-09-16T14:08:31.275"),
        ("CAST(T AS DATE)", "DATE 2025-09-16"),
        ("CAST(DAY AS TIMESTAMP)", "TIMESTAMP 2025-09-16T00:00:00.000"),
        ("CAST(A AS ARRAY<STRING>)", "ARRAY<STRING> [1, 2, 3]"),
        (
            "CAST(R AS STRUCT<AGE BIGINT, NAME STRING, MORE INT>)",
            "STRUCT<`AGE` BIGINT, `NAME` STRING, `MORE` INTEGER> Struct{NAME=Ada}",
        ),
        ("CAST(NULL AS MAP<STRING, INT>)", "MAP<STRING, INTEGER> null"),
        ("CAST(S AS ARRAY<INTEGER>)", "type error: Type STRING cannot be cast to ARRAY<INTEGER>"),
    ]);
}

#[test]
fn parts_of_values_are_found() {
    check(&[
        ("A[1]", "INTEGER 1"),
        ("A[-1]", "INTEGER 3"),
        ("A[0]", "INTEGER null"),
        ("A[4]", "INTEGER null"),
        ("A[N]", "INTEGER null"),
        ("P['a']", "INTEGER 1"),
        ("P['b']", "INTEGER null"),
        ("R->NAME", "STRING Ada"),
        ("NR->X", "INTEGER null"),
        ("ROW.I", "INTEGER 7"),
        ("S[1]", "type error: Type STRING cannot be subscripted in S[1]: only ARRAY and MAP can."),
        ("R->NONE", "type error: Struct 'R' has no field 'NONE'."),
        ("NONE", "type error: No source has a column NONE."),
    ]);
}

#[test]
fn case_takes_the_first_branch() {
    check(&[
        ("CASE WHEN I < 5 THEN 'few' WHEN I < 10 THEN 'some' ELSE 'many' END", "STRING some"),
        ("CASE WHEN I > 5 THEN null WHEN I / 0 = 1 THEN 1 END", "INTEGER null"),
        ("CASE I WHEN 6.0 THEN 'six' WHEN 7.0 THEN 'seven' END", "STRING seven"),
        ("CASE WHEN NB THEN 1 ELSE 2 END", "INTEGER 2"),
        (
            "CASE WHEN B THEN null ELSE null END",
            "type error: Cannot determine a type: every CASE result is NULL. CAST one of them.",
        ),
        ("CASE WHEN I THEN 1 END", "type error: The WHEN condition 'I' has type INTEGER, but must be BOOLEAN"),
        (
            "CASE WHEN B THEN 1 ELSE 'x' END",
            "type error: CASE results must have a common type: ELSE is STRING, but the earlier results are INTEGER.",
        ),
    ]);
}

#[test]
fn an_error_ends_at_an_argument() {
    check(&[
        ("JSON_CONCAT(CAST('x' AS STRING), CAST(I / 0 AS STRING))", "STRING null"),
        ("UNIX_TIMESTAMP('2025-09-16T14:08:31.275')", "BIGINT 1758031711275"),
        ("TIMESTAMPADD(DAYS, 1, T)", "TIMESTAMP 2025-09-17T14:08:31.275"),
        ("GEO_DISTANCE(I, L / L, 7.0, 1)", "DOUBLE 0.0"),
        ("COUNT(I)", "type error: COUNT(I) cannot be used here."),
        ("COUNT(NONE)", "type error: No source has a column NONE."),
        ("NONE(I)", "type error: Function 'NONE' is not defined. SHOW FUNCTIONS lists all functions."),
    ]);
    let (row, registry) = (row(), Registry::standard().unwrap());
    let compiled = compile(&parse_expression("ARRAY[I / 0, I]", &Types::new()).unwrap(), &row, &registry).unwrap();
    let values: Vec<Value> = row.0.iter().map(|(_, _, value)| value.clone()).collect();
    let errors = RefCell::new(Vec::new());
    compiled.evaluate_reporting(&values, &|error| errors.borrow_mut().push(error.to_string())).unwrap();
    assert_eq!(errors.into_inner(), ["Division by zero"]);
}

#[test]
fn the_deepest_expressions_fit_on_a_stack() {
    let deepest = |text: fn(usize) -> String| {
        let depths: Vec<usize> = (1..2_000).collect();
        evaluate(&text(depths.partition_point(|depth| parse_expression(&text(*depth), &Types::new()).is_ok())))
    };
    assert!(deepest(|depth| vec!["1"; depth].join(" + ")).starts_with("INTEGER "));
    assert!(deepest(|depth| vec!["I = 7"; depth].join(" AND ")).starts_with("BOOLEAN "));
    assert!(deepest(|depth| vec!["'a'"; depth].join(" || ")).starts_with("STRING "));
    assert_eq!(deepest(|depth| format!("{}1{}", "ABS(".repeat(depth), ")".repeat(depth))), "INTEGER 1");
    assert!(deepest(|depth| format!("{}true", "NOT ".repeat(depth))).starts_with("BOOLEAN "));
    assert!(deepest(|depth| format!("{}1{}", "ARRAY[".repeat(depth), "]".repeat(depth))).starts_with("ARRAY<"));
    let case = |depth| format!("{}true{}", "CASE WHEN ".repeat(depth), " THEN true END".repeat(depth));
    assert_eq!(deepest(case), "BOOLEAN true");
    let lambda = |depth| format!("{}1{}", "REDUCE(ARRAY[1], 1, (S, X) => ".repeat(depth), ")".repeat(depth));
    assert!(deepest(lambda).starts_with("INTEGER 1"));
}

/// The latest values are those of PostgreSQL 15, or of DuckDB for `INTERVAL (n)`.
#[test]
fn standard_syntax_has_the_standard_value_except_in_version_1() {
    for (text, latest, first) in [
        ("'1'::BOOL", "BOOLEAN true", "BOOLEAN false"),
        ("'maybe'::BOOL", "BOOLEAN null", "BOOLEAN false"),
        ("(-2.5)::INT", "INTEGER -3", "INTEGER -2"),
        ("D::INT + (D + 1)::BIGINT", "BIGINT 6", "BIGINT 5"),
        ("TRY_CAST(2.7 AS INT)", "INTEGER 3", "INTEGER 2"),
        ("L::INT", "INTEGER null", "INTEGER null"),
        ("COALESCE(N + 1, 0)", "INTEGER 0", "error"),
        ("NB OR B", "BOOLEAN true", "error"),
        ("'2026-03-05 23:00:00-05'::DATE", "DATE 2026-03-05", "DATE null"),
        ("'2026-03-05 23:00'::TIMESTAMP", "TIMESTAMP 2026-03-05T23:00", "TIMESTAMP null"),
        ("(INTERVAL '1.3 years')->MONTHS", "INTEGER 16", "INTEGER 15"),
        ("TO_INTERVAL('-1.3' || 'y')->MONTHS", "INTEGER -16", "INTEGER -15"),
        ("EPOCH(INTERVAL '1.5' DAY)", "DOUBLE 86400.0", "DOUBLE 129600.0"),
        ("EPOCH(INTERVAL (D) MINUTE + INTERVAL '1.5' SECOND)", "DOUBLE 121.5", "DOUBLE 151.5"),
        ("INTERVAL '1' MONTH = INTERVAL '30' DAY", "BOOLEAN true", "BOOLEAN false"),
        ("TO_DATE('2026-03-05 10:00:00', 'YYYY-MM-DD')", "DATE 2026-03-05", "error"),
        ("TO_DATE('2026/03/05', 'YYYY-MM-DD')", "DATE 2026-03-05", "error"),
        ("TO_DATE('01-01-69', 'DD-MM-YY')", "DATE 2069-01-01", "DATE 1969-01-01"),
        ("TO_DATE('2026 10', 'IYYY IW')", "DATE 2026-03-02", "error"),
        ("TO_DATE('20260230', 'YYYYMMDD')", "error", "error"),
        ("TO_TIMESTAMP('5Mar2026 1 pm', 'DDMonYYYY HH AM MI')", "TIMESTAMP 2026-03-05T13:00", "error"),
    ] {
        for (rules, expected) in [(Rules::Latest, latest), (Rules::StoredTopicView, latest), (Rules::Version1, first)] {
            let actual = evaluate_with(text, rules);
            assert!(actual.starts_with(expected), "{text} under {rules:?}: {actual}");
        }
        let parsed = parse_expression(text, &Types::new()).unwrap();
        assert_eq!(parse_expression(&parsed.to_string(), &Types::new()).unwrap(), parsed);
    }
}
