//! The parser: errors with their place, variables, types, precedence, and inputs that want to exhaust it.

#![allow(clippy::unwrap_used)]

use ottla_sql::ast::{Parsed, Statement};
use ottla_sql::parser::{Cause, LENGTH_MAX, ParseError, Types, Variables, parse, parse_expression, split};
use ottla_sql::types::SqlType;

fn read(text: &str) -> Result<Vec<Parsed>, ParseError> {
    parse(text, &Types::new(), &Variables::new())
}

fn error(text: &str) -> String {
    read(text).expect_err(text).to_string()
}

#[test]
fn operators_bind_as_in_ksqldb() {
    for (text, expected) in [
        ("a OR b AND NOT c = 1 + 2 * -d", "(A OR (B AND (NOT (C = (1 + (2 * -D))))))"),
        ("1 - 2 - 3 || 'x'", "(((1 - 2) - 3) || 'x')"),
        ("a -1", "(A - 1)"),
        ("-1 * - -2.50", "(-1 * - -2.50)"),
        ("-(1)", "-(1)"),
        ("a NOT BETWEEN 1 AND 2 AND b", "((NOT (A BETWEEN 1 AND 2)) AND B)"),
        ("a NOT LIKE 'x!%' ESCAPE '!'", "(NOT (A LIKE 'x!%' ESCAPE '!'))"),
        ("a IS NOT DISTINCT FROM b->c[1]->`d`", "(A IS NOT DISTINCT FROM B->C[1]->`d`)"),
        ("CASE a WHEN 1 THEN 'x' END", "(CASE A WHEN 1 THEN 'x' END)"),
        ("CASE WHEN a IS NULL THEN 1 ELSE 2 END", "(CASE WHEN (A IS NULL) THEN 1 ELSE 2 END)"),
        ("reduce(m, 0, (s, k, v) => s + v)", "REDUCE(M, 0, (S, K, V) => (S + V))"),
        ("count(*) + dateadd(days, 1, day)", "(COUNT(*) + DATEADD(DAYS, 1, DAY))"),
        ("MAP('a' := ARRAY[1, 2])", "MAP('a':=ARRAY[1, 2])"),
        ("struct(a := 1, `b` := array)", "STRUCT(A:=1, `b`:=ARRAY)"),
        ("cast(s.x as decimal(4, 2))", "CAST(S.X AS DECIMAL(4, 2))"),
        ("2147483648 + 1e3 + .5 + 1.", "(((2147483648 + 1E3) + 0.5) + 1.)"),
    ] {
        assert_eq!(parse_expression(text, &Types::new()).unwrap().to_string(), expected, "{text}");
    }
}

#[test]
fn regular_expression_operators_bind_as_in_postgresql() {
    for (text, expected) in [
        ("a || b ~ 'x'", "REGEXP_LIKE((A || B), 'x')"),
        ("a ~ 'x' || b", "(REGEXP_LIKE(A, 'x') || B)"),
        ("a + b~*c + d", "REGEXP_LIKE((A + B), (C + D), 'i')"),
        ("a!~'x' = b !~* 'y'", "((NOT REGEXP_LIKE(A, 'x')) = (NOT REGEXP_LIKE(B, 'y', 'i')))"),
        ("NOT a ~ 'x' IS NULL", "(NOT (REGEXP_LIKE(A, 'x') IS NULL))"),
    ] {
        assert_eq!(parse_expression(text, &Types::new()).unwrap().to_string(), expected, "{text}");
    }
}

#[test]
fn errors_say_where_and_what() {
    let mut wrong = Vec::new();
    for (text, expected) in [
        ("SELCT 1;", "line 1:1: Syntax Error at SELCT: expecting a statement. Did you mean SELECT instead of SELCT?"),
        ("SELECT *\nFORM s;", "line 2:1: Syntax Error at FORM: expecting , or FROM"),
        ("SELECT a FORM s;", "Did you mean FROM instead of FORM?"),
        ("SELECT * FROM s WHRE a = 1;", "Did you mean WHERE instead of WHRE?"),
        ("SHOW STREMS;", "Did you mean STREAMS instead of STREMS?"),
        ("SELECT group FROM s;", "GROUP is a reserved word: enclose it in backticks to use it as a name"),
        ("SELECT a, FROM s;", "Syntax Error at FROM: expecting * or an expression"),
        ("DROP STREAM table;", "TABLE is a reserved word: enclose it in backticks to use it as a name"),
        ("SHOW TOPICS", "line 1:12: Syntax Error at the end: expecting EXTENDED or ;"),
        ("SELECT a = b = c FROM s EMIT CHANGES;", "Syntax Error at ="),
        ("CREATE STREAM s (a FOO);", "line 1:20: There is no type named FOO"),
        ("CREATE STREAM s (a INT, A INT);", "line 1:25: Column A is given more than once"),
        (
            "CREATE STREAM `a b` (a INT);",
            "A stream or table name may contain only letters, digits, underscores and hyphens. Rename `a b`",
        ),
        ("SELECT 9223372036854775808 FROM s EMIT CHANGES;", "line 1:8: Cannot read 9223372036854775808 as a number"),
        ("SELECT 1E999 FROM s EMIT CHANGES;", "1E999 is too large for type DOUBLE"),
        ("SELECT * FROM s WINDOW TUMBLING (SIZE 9 YEARS) EMIT CHANGES;", "Syntax Error at YEARS"),
        ("SELECT DISTINCT a FROM s EMIT CHANGES;", "line 1:8: DISTINCT requires a pull query"),
        ("SELECT a FROM s ORDER BY a EMIT CHANGES;", "ORDER BY requires a pull query"),
        ("CREATE TABLE t AS SELECT a, COUNT(DISTINCT b) FROM s GROUP BY a;", "DISTINCT requires a pull query"),
        ("INSERT INTO t SELECT a FROM s ORDER BY a;", "ORDER BY requires a pull query"),
        ("SELECT (SELECT 1) FROM s EMIT CHANGES;", "line 1:8: A subquery requires a pull query"),
        ("SELECT (SELECT a FROM s EMIT CHANGES);", "A subquery requires a pull query"),
        ("CREATE STREAM t AS SELECT a FROM s WHERE a > (SELECT 1);", "A subquery requires a pull query"),
        ("INSERT INTO t VALUES ((SELECT 1));", "A subquery requires a pull query"),
        ("SELECT 1 EMIT CHANGES;", "SELECT without FROM requires a pull query"),
        ("CREATE STREAM t AS SELECT 1;", "SELECT without FROM requires a pull query"),
        ("SELECT f(x => 1) FROM s;", "Syntax Error at =>"),
        ("SELECT f(a, x => 1, 2) FROM s;", "only lambdas can follow a lambda argument"),
    ] {
        let error = error(text);
        wrong.extend((!error.to_uppercase().contains(&expected.to_uppercase())).then(|| format!("{text}\n{error}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn statements_have_their_text() {
    let statements = read("-- first\nSHOW TOPICS ; /* second */ EXPLAIN SELECT * FROM s;").unwrap();
    assert_eq!(
        statements.iter().map(|parsed| parsed.text.as_str()).collect::<Vec<_>>(),
        ["SHOW TOPICS ;", "EXPLAIN SELECT * FROM s;"]
    );
    let Statement::ExplainStatement(inner) = &statements[1].statement else { panic!("{statements:?}") };
    assert_eq!(inner.text, "SELECT * FROM s;");
}

#[test]
fn variables_are_names_literals_or_parts_of_strings() {
    let variables = [("s", "orders"), ("Topic", "it's"), ("n", "3"), ("text", "'x'"), ("bad", "a; DROP")];
    let variables: Variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let text = |text: &str| parse(text, &Types::new(), &variables).map(|parsed| parsed.last().unwrap().text.clone());
    for (written, expected) in [
        (
            "CREATE STREAM ${s} (a INT) WITH (kafka_topic='${topic}-$${n}', replicas=${N});",
            "CREATE STREAM orders (a INT) WITH (kafka_topic='it''s-${n}', replicas=3);",
        ),
        ("INSERT INTO ${s} VALUES (${text}, '${unknown}');", "INSERT INTO orders VALUES ('x', '${unknown}');"),
        ("DEFINE n = '4'; INSERT INTO t VALUES (${n});", "INSERT INTO t VALUES (4);"),
        ("PRINT ${s};", "PRINT orders;"),
    ] {
        assert_eq!(text(written).unwrap(), expected);
    }
    let error = |written: &str| text(written).unwrap_err().to_string();
    assert_eq!(error("DROP STREAM ${bad};"), "line 1:13: the value of ${bad} is neither a name nor a literal");
    assert_eq!(error("DROP STREAM ${x};"), "line 1:13: the variable ${x} is not defined");
    assert_eq!(error("DROP STREAM ${n};"), "line 1:13: the value of the variable is not a name");
    assert_eq!(error("UNDEFINE n; SELECT ${n} FROM s;"), "line 1:20: the variable ${n} is not defined");
}

#[test]
fn a_type_holds_for_the_statements_after_it() {
    let text = "CREATE TYPE point AS STRUCT<x INT, y INT>; CREATE STREAM s (p ARRAY<point>, q point ARRAY);";
    let Statement::CreateSource(create) = read(text).unwrap().remove(1).statement else { panic!("{text}") };
    let point = SqlType::structure([("X", SqlType::Integer), ("Y", SqlType::Integer)]);
    assert!(create.columns.iter().all(|column| column.sql_type == SqlType::array(point.clone())));
    assert_eq!(
        error("CREATE TYPE t AS INT; DROP TYPE t; CREATE STREAM s (a t);"),
        "line 1:55: There is no type named T"
    );
}

#[test]
fn an_alias_is_not_the_word_of_a_clause() {
    let text = "SELECT a emit, b AS partition FROM s emit PARTITION BY a EMIT CHANGES;";
    let expected = "SELECT\n  A EMIT,\n  B PARTITION\nFROM S EMIT\nPARTITION BY A\nEMIT CHANGES";
    assert_eq!(read(text).unwrap()[0].statement.to_string(), expected);
}

#[test]
fn a_text_is_cut_after_its_semicolons() {
    let text = "-- one;\nSELECT ';' FROM s; /* ; */ SHOW `a;b` ;; DROP x -- end";
    assert_eq!(split(text).unwrap(), ["SELECT ';' FROM s;", "SHOW `a;b` ;", ";", "DROP x"]);
    assert!(split(" -- nothing\n").unwrap().is_empty());
    assert!(matches!(split("SELECT 'a;").unwrap_err().cause, Cause::Unclosed(_)));
}

/// Each of these would exhaust the stack or the memory of a parser without bounds.
#[test]
fn deep_and_long_texts_are_refused() {
    let select = |expression: String| format!("SELECT {expression} FROM s;");
    let times = 100_000;
    for text in [
        select("(".repeat(times)),
        select("(SELECT ".repeat(times)),
        select(format!("a{}", " ~ a".repeat(times))),
        select("- ".repeat(times)),
        select("NOT ".repeat(times)),
        select("f(a, x => ".repeat(times)),
        select("CASE WHEN ".repeat(times)),
        select("a OR b AND c = d || e + f * (".repeat(times / 10)),
        select(format!("1{}", " + 1".repeat(times))),
        select(format!("a{}", "->b".repeat(times))),
        select(format!("a{}", "[1]".repeat(times))),
        format!("CREATE STREAM s (a {});", "ARRAY<".repeat(times)),
        format!("CREATE STREAM s (a INT {});", "ARRAY ".repeat(times)),
        "EXPLAIN ".repeat(times),
    ] {
        let error = error(&text);
        assert!(error.contains("nested too deeply"), "{error}");
    }
    assert!(error(&" ".repeat(LENGTH_MAX + 1)).contains("longer than"));
    let doubled: String = (1..30).map(|n| format!("CREATE TYPE t{n} AS STRUCT<a t{0}, b t{0}>;", n - 1)).collect();
    assert!(error(&format!("CREATE TYPE t0 AS INT; {doubled}")).contains("types in the SQL text are too large"));
    let long = format!("DEFINE x = '{}'; {}", "x".repeat(1000), "PRINT '${x}';".repeat(2000));
    assert!(error(&long).contains("after variable substitution, the text is longer"));
}

/// A statement as deep as it may be survives what comes after the parser: printing, comparing, cloning, dropping.
#[test]
fn the_deepest_statements_are_harmless() {
    let deepest = |write: &dyn Fn(usize) -> String| {
        let depths: Vec<usize> = (1..2000).collect();
        let depth = depths.partition_point(|depth| read(&write(*depth)).is_ok());
        let parsed = read(&write(depth)).unwrap();
        assert_eq!(parsed.clone(), parsed);
        assert!(!parsed[0].statement.to_string().is_empty());
        depth
    };
    let parentheses = deepest(&|depth| format!("SELECT {}1{} FROM s;", "(1 + ".repeat(depth), ")".repeat(depth)));
    let sum = deepest(&|depth| format!("SELECT 1{} FROM s;", " + 1".repeat(depth)));
    assert!(parentheses >= 40 && sum >= 400, "{parentheses} parentheses, {sum} summands");
}

#[test]
fn relational_clauses_require_a_pull_query_or_a_view() {
    let read = |text: &str| parse(text, &Types::new(), &Variables::new());
    for select in [
        "SELECT RANK() OVER (ORDER BY x) FROM s",
        "SELECT * FROM s JOIN (SELECT * FROM t) u ON s.k = u.k",
        "SELECT * FROM s WHERE k IN (SELECT k FROM t)",
        "SELECT * FROM s UNION ALL SELECT * FROM t",
    ] {
        for text in [
            format!("SHOW TYPES; CREATE STREAM c AS {select};"),
            format!("INSERT INTO c {select};"),
            format!("{select} EMIT CHANGES;"),
        ] {
            let message = read(&text).unwrap_err().to_string();
            assert!(message.to_uppercase().contains("MATERIALIZED VIEW"), "{text} {message}");
        }
        let parsed = read(&format!("{select}; CREATE MATERIALIZED VIEW v AS {select}; SELECT * FROM s EMIT CHANGES;"));
        assert_eq!(parsed.unwrap().len(), 3);
    }
}

#[test]
fn the_words_of_views_remain_names() {
    for word in ["materialized", "over", "qualify", "union", "using", "cross", "tumble", "hop", "rank", "range", "rows"]
    {
        let text = format!("CREATE STREAM {word} AS SELECT {word}.{word} {word} FROM {word} {word} WHERE {word} > 1;");
        let parsed = parse(&text, &Types::new(), &Variables::new()).unwrap_or_else(|error| panic!("{text} {error}"));
        assert!(parsed[0].statement.to_string().starts_with("CREATE STREAM"));
    }
}
