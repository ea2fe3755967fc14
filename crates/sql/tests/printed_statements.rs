//! What is printed is read as the same tree, and looks as ksqlDB formats it.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use bigdecimal::BigDecimal;
use ottla_sql::ast::*;
use ottla_sql::parser::{Types, Variables, parse, parse_expression};
use ottla_sql::types::SqlType;
use ottla_sql::value::Value;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

/// Names of all kinds: plain, in lower case, with odd characters, keywords, and words with a meaning before a bracket.
fn name() -> impl Strategy<Value = String> {
    let words = [
        "A",
        "B1",
        "1ST",
        "1E5",
        "ARRAY",
        "MAP",
        "STRUCT",
        "DAY",
        "EMIT",
        "PARTITION",
        "SELECT",
        "TABLES",
        "DAYS",
        "OFFSET",
        "ILIKE",
        "FILTER",
    ];
    prop_oneof![3 => select(words.to_vec()).prop_map(str::to_owned), 1 => "[ -~é]{1,5}"]
}

/// Names of streams and tables.
fn source() -> impl Strategy<Value = String> {
    prop_oneof![
        select(&["S", "EMIT", "PARTITION", "FINAL", "TABLES", "FROM"][..]).prop_map(str::to_owned),
        "[A-Za-z0-9_-]{1,4}"
    ]
}

fn literal() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Boolean),
        any::<i32>().prop_map(Value::Integer),
        any::<i64>().prop_filter("INTEGER", |value| i32::try_from(*value).is_err()).prop_map(Value::Bigint),
        any::<f64>().prop_filter("no literal", |value| value.is_finite()).prop_map(Value::Double),
        (any::<i64>(), 0_i64..30).prop_map(|(digits, scale)| Value::Decimal(BigDecimal::new(digits.into(), scale))),
        "[ -~\n]{0,8}".prop_map(Value::string),
        Just(Value::string("${A} $${A}")),
    ]
}

fn sql_type() -> impl Strategy<Value = SqlType> {
    let simple = [SqlType::Integer, SqlType::String, SqlType::Date, SqlType::Decimal { precision: 4, scale: 2 }];
    select(simple.to_vec()).prop_recursive(3, 8, 3, |inner| {
        prop_oneof![
            inner.clone().prop_map(SqlType::array),
            (inner.clone(), inner.clone()).prop_map(|(key, value)| SqlType::map(key, value)),
            btree_map(name(), inner, 0..3).prop_map(SqlType::structure),
        ]
    })
}

fn unit() -> impl Strategy<Value = Expression> {
    select(vec![TimeUnit::Milliseconds, TimeUnit::Days, TimeUnit::Years]).prop_map(Expression::Unit)
}

fn operator() -> impl Strategy<Value = Operator> {
    use Operator::*;
    let comparisons = [Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual, Distinct, NotDistinct];
    let others = [And, Or, Add, Subtract, Multiply, Divide, Modulo, Concatenate];
    select([comparisons, others].concat())
}

/// The alias of the first source of a query. Any other name before a period would be read as a column.
const ALIAS: &str = "EMIT";

fn expression() -> impl Strategy<Value = Expression> {
    expression_with(name())
}

fn query_expression() -> impl Strategy<Value = Expression> {
    expression_with(Just(ALIAS.to_owned()))
}

fn expression_with(qualifier: impl Strategy<Value = String> + 'static) -> impl Strategy<Value = Expression> {
    let leaf = prop_oneof![
        literal().prop_map(Expression::Literal),
        (option::of(qualifier), name()).prop_map(|(source, name)| Expression::Column { source, name }),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let boxed = inner.clone().prop_map(Box::new);
        let list = vec(inner.clone(), 1..3);
        let pairs = vec((inner.clone(), inner.clone()), 1..3);
        let lambda = (vec(name(), 1..3), boxed.clone());
        let lambda = lambda.prop_map(|(parameters, body)| Expression::Lambda { parameters, body });
        let arguments = (inner.clone(), vec(inner.clone(), 0..2), vec(lambda, 0..2));
        let arguments = arguments.prop_map(|(first, others, lambdas)| [vec![first], others, lambdas].concat());
        prop_oneof![
            (unit(), inner.clone()).prop_map(|(unit, value)| Expression::Call {
                name: "DATEADD".to_owned(),
                arguments: vec![unit, value]
            }),
            (boxed.clone(), name()).prop_map(|(base, field)| Expression::Field(base, field)),
            (boxed.clone(), boxed.clone()).prop_map(|(base, index)| Expression::Subscript(base, index)),
            boxed.clone().prop_map(Expression::Not),
            (any::<bool>(), boxed.clone()).prop_map(|(is_minus, value)| Expression::Sign { is_minus, value }),
            (operator(), boxed.clone(), boxed.clone()).prop_map(|(operator, left, right)| Expression::Binary {
                operator,
                left,
                right
            }),
            (boxed.clone(), boxed.clone(), boxed.clone()).prop_map(|(value, low, high)| Expression::Between {
                value,
                low,
                high
            }),
            (boxed.clone(), list.clone()).prop_map(|(value, list)| Expression::In { value, list }),
            (boxed.clone(), boxed.clone(), option::of(select(vec!['!', '\'', '$'])))
                .prop_map(|(value, pattern, escape)| Expression::Like { value, pattern, escape }),
            (boxed.clone(), any::<bool>()).prop_map(|(value, is_negated)| Expression::IsNull { value, is_negated }),
            (option::of(boxed.clone()), pairs.clone(), option::of(boxed.clone()))
                .prop_map(|(operand, branches, otherwise)| Expression::Case { operand, branches, otherwise }),
            (boxed.clone(), sql_type()).prop_map(|(value, sql_type)| Expression::Cast(value, sql_type)),
            (name(), arguments).prop_map(|(name, arguments)| Expression::Call { name, arguments }),
            name().prop_map(|name| Expression::Call { name, arguments: vec![Expression::Star] }),
            vec(inner.clone(), 0..3).prop_map(Expression::Array),
            pairs.prop_map(Expression::Map),
            vec((name(), inner), 0..3).prop_map(Expression::Struct),
        ]
    })
}

fn duration() -> impl Strategy<Value = Duration> {
    prop_oneof![any::<u32>().prop_map(|ms| Duration::from_millis(ms.into())), Just(Duration::from_secs(86_400))]
}

fn relation() -> impl Strategy<Value = Relation> {
    (source(), source()).prop_map(|(source, alias)| Relation { source, alias })
}

fn select_item() -> impl Strategy<Value = SelectItem> {
    prop_oneof![
        option::of(Just(ALIAS.to_owned())).prop_map(|source| SelectItem::All { source }),
        query_expression().prop_map(SelectItem::AllFields),
        (query_expression(), option::of(name()))
            .prop_map(|(expression, alias)| SelectItem::Single { expression, alias }),
    ]
}

fn join() -> impl Strategy<Value = Join> {
    let kind = select(vec![JoinKind::Inner, JoinKind::Left, JoinKind::Right, JoinKind::Outer]);
    let within = (duration(), duration(), option::of(duration()));
    let within = within.prop_map(|(before, after, grace)| Within { before, after, grace });
    (kind, relation(), option::of(within), query_expression()).prop_map(|(kind, relation, within, on)| Join {
        kind,
        relation,
        within,
        on,
    })
}

fn window() -> impl Strategy<Value = Window> {
    let kind = prop_oneof![
        duration().prop_map(|size| WindowKind::Tumbling { size }),
        (duration(), duration()).prop_map(|(size, advance)| WindowKind::Hopping { size, advance }),
        duration().prop_map(|gap| WindowKind::Session { gap }),
    ];
    (kind, option::of(duration()), option::of(duration())).prop_map(|(kind, retention, grace)| Window {
        kind,
        retention,
        grace,
    })
}

fn query() -> impl Strategy<Value = Query> {
    let from = source().prop_map(|source| Relation { source, alias: ALIAS.to_owned() });
    let sources = (vec(select_item(), 1..3), from, vec(join(), 0..2), option::of(window()));
    let keys = || vec(query_expression(), 0..3);
    let clauses = (option::of(query_expression()), keys(), keys(), option::of(query_expression()));
    let emit = select(vec![Some(Emit::Changes), Some(Emit::Final)]);
    (sources, clauses, emit, option::of(0_u64..1000)).prop_map(|(sources, clauses, emit, limit)| {
        let (select, from, joins, window) = sources;
        let (filter, group_by, partition_by, having) = clauses;
        Query { select, from, joins, window, filter, group_by, partition_by, having, emit, limit }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::with_cases(200) })]

    #[test]
    fn expressions_are_read_as_they_were_printed(expression in expression()) {
        let text = expression.to_string();
        prop_assert_eq!(parse_expression(&text, &Types::new()).map_err(|error| error.to_string()), Ok(expression), "{}", text);
    }

    #[test]
    fn queries_are_read_as_they_were_printed(query in query()) {
        let text = format!("{query};");
        let parsed = parse(&text, &Types::new(), &Variables::new()).map_err(|error| error.to_string());
        prop_assert_eq!(parsed.map(|mut parsed| parsed.remove(0).statement), Ok(Statement::Query(query)), "{}", text);
    }

    #[test]
    fn no_text_makes_the_parser_panic(text in "(?s)(SELECT |CREATE |FROM |a|1|'|`|\\(|\\)|<|>|-|\\$\\{|\\}|;|.){0,40}") {
        let _ = parse(&text, &Types::new(), &Variables::new());
    }
}

#[test]
fn statements_look_as_in_ksqldb() {
    for (text, expected) in [
        ("select * from orders emit changes;", "SELECT *\nFROM ORDERS ORDERS\nEMIT CHANGES"),
        (
            "CREATE STREAM big WITH (partitions=2, kafka_topic='big') AS SELECT id, o.total t FROM orders o \
             LEFT JOIN `users` u WITHIN (1 HOUR, 90 SECONDS) GRACE PERIOD 0 DAYS ON o.u = u.id WHERE total > 1.50;",
            "CREATE STREAM BIG WITH (KAFKA_TOPIC='big', PARTITIONS=2) AS SELECT\n  ID,\n  O.TOTAL T\nFROM ORDERS O\n\
             LEFT OUTER JOIN `users` U WITHIN (1 HOURS, 90 SECONDS) GRACE PERIOD 0 MILLISECONDS ON ((O.U = U.ID))\n\
             WHERE (TOTAL > 1.50)\nEMIT CHANGES",
        ),
        (
            "CREATE TABLE t AS SELECT k, COUNT(*) FROM s WINDOW TUMBLING (SIZE 10 SECONDS) GROUP BY (k, l) EMIT FINAL;",
            "CREATE TABLE T AS SELECT\n  K,\n  COUNT(*)\nFROM S S\nWINDOW TUMBLING ( SIZE 10 SECONDS )\nGROUP BY K, L\nEMIT FINAL",
        ),
    ] {
        assert_eq!(parse(text, &Types::new(), &Variables::new()).unwrap()[0].statement.to_string(), expected);
    }
}

/// One statement of each form, as it is printed.
#[test]
fn every_statement_is_read_as_it_was_printed() {
    for text in [
        "CREATE OR REPLACE SOURCE TABLE IF NOT EXISTS T (K INTEGER PRIMARY KEY, V MAP<STRING, DOUBLE>) WITH (A='x')",
        "CREATE STREAM S (K INTEGER KEY, H ARRAY<STRUCT<KEY STRING, VALUE BYTES>> HEADERS, I BYTES HEADER('i'))",
        "INSERT INTO S WITH (QUERY_ID='x') SELECT *\nFROM T T\nEMIT CHANGES",
        "INSERT INTO S (A, `b`) VALUES (1, ARRAY['x', null])",
        "INSERT INTO S VALUES (true, -1.5)",
        "DROP STREAM IF EXISTS S DELETE TOPIC",
        "ALTER TABLE T ADD COLUMN A INTEGER, ADD COLUMN COLUMN STRING",
        "CREATE TYPE IF NOT EXISTS P AS STRUCT<X INTEGER, `y` INTEGER>",
        "DROP TYPE P",
        "CREATE SINK CONNECTOR IF NOT EXISTS C WITH ('connector.class'='x', 'tasks.max'='1')",
        "DROP CONNECTOR IF EXISTS C",
        "SHOW ALL TOPICS EXTENDED",
        "SHOW SOURCE CONNECTORS",
        "SHOW CONNECTOR PLUGINS",
        "DESCRIBE S EXTENDED",
        "DESCRIBE `TABLES`",
        "DESCRIBE TABLES EXTENDED",
        "DESCRIBE FUNCTION CONCAT",
        "DESCRIBE CONNECTOR C",
        "EXPLAIN CSAS_S_1",
        "EXPLAIN SELECT *\nFROM S S",
        "PRINT 'my-topic' FROM BEGINNING INTERVAL 2 LIMIT 3",
        "TERMINATE CTAS_T_5",
        "PAUSE ALL",
        "RESUME ALL",
        "SET 'auto.offset.reset'='earliest'",
        "ALTER SYSTEM 'a'='b'",
        "UNSET 'a'",
        "DEFINE name='it''s'",
        "UNDEFINE name",
        "ASSERT NOT EXISTS TOPIC 't' WITH (PARTITIONS=1) TIMEOUT 10 SECONDS",
        "ASSERT SCHEMA SUBJECT 's' ID 3",
        "ASSERT VALUES S (A) VALUES (1)",
        "ASSERT NULL VALUES T (K) KEY (1)",
        "ASSERT STREAM S (A INTEGER) WITH (KAFKA_TOPIC='s')",
    ] {
        let parsed = parse(&format!("{text};"), &Types::new(), &Variables::new());
        assert_eq!(parsed.unwrap_or_else(|error| panic!("{text}: {error}"))[0].statement.to_string(), text);
    }
}
