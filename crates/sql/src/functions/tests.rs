//! Functions in expressions, with the results that ksqlDB has for them. The columns are those of the tests of
//! expressions.

use crate::expression::tests::{check, evaluate};

#[test]
fn strings() {
    check(&[
        ("CHR(33590)", "STRING 茶"),
        ("CHR('\\ud83c\\udf75')", "STRING \u{1f375}"),
        ("CHR('66')", "STRING null"),
        ("CHR(-1)", "STRING null"),
        ("CONCAT('a', NULL, S)", "STRING atext"),
        ("CONCAT(TO_BYTES('a', 'utf8'), TO_BYTES('b', 'utf8')) = TO_BYTES('ab', 'utf8')", "BOOLEAN true"),
        ("CONCAT_WS('--', 'tea', CAST(NULL AS STRING), 'pot')", "STRING tea--pot"),
        ("CONCAT_WS(CAST(NULL AS STRING), 'tea', 'pot')", "STRING null"),
        ("ELT(2, 'a', 'b')", "STRING b"),
        ("ELT(3, 'a', 'b')", "STRING null"),
        ("FIELD('b', 'a', NULL, 'b')", "INTEGER 3"),
        ("FIELD(CAST(NULL AS STRING), NULL)", "INTEGER 0"),
        ("INITCAP('two   Green t3a cUps')", "STRING Two   Green T3a Cups"),
        ("LCASE('MiXeD') + UCASE('MiXeD')", "STRING mixedMIXED"),
        ("LEN('größe')", "INTEGER 5"),
        ("LPAD('tea', 7, '<=>') || RPAD('tea', 7, '<=>')", "STRING <=><teatea<=><"),
        ("LPAD('tea', 2, '<=>')", "STRING te"),
        ("LPAD('tea', -1, '<=>')", "STRING null"),
        ("LPAD('tea', 7, '')", "STRING null"),
        ("LPAD('tea', 2147483647, 'x')", "error: The result has more than 67108864 bytes"),
        ("FROM_BYTES(RPAD(TO_BYTES('cup', 'ascii'), 5, TO_BYTES('ax', 'ascii')), 'ascii')", "STRING cupax"),
        ("REPLACE('assam chai', 'a', 'o')", "STRING ossom choi"),
        ("REPLACE(S, NULL, 'o')", "STRING null"),
        ("SPLIT('..a..', '.')", "ARRAY<STRING> [, , a, , ]"),
        ("SPLIT('abc', '')", "ARRAY<STRING> [a, b, c]"),
        ("SPLIT(TO_BYTES('x$$y.z', 'utf8'), TO_BYTES('$$', 'utf8'))", "ARRAY<BYTES> [eA==, eS56]"),
        ("SPLIT_TO_MAP('a:full//c:empty/x', '/', ':')", "MAP<STRING, STRING> {a=full, c=empty}"),
        ("SUBSTRING('iron_kettle', 6)", "STRING kettle"),
        ("SUBSTRING('iron_kettle', 6, 3)", "STRING ket"),
        ("SUBSTRING('iron_kettle', 0, 2)", "STRING ir"),
        ("SUBSTRING('größe', -3, 2)", "STRING öß"),
        ("SUBSTRING('short', 6)", "STRING "),
        ("SUBSTRING(TO_BYTES('steamer', 'ascii'), 6) = TO_BYTES('er', 'ascii')", "BOOLEAN true"),
        ("TRIM(' \t loose leaf tea \t')", "STRING loose leaf tea"),
    ]);
}

#[test]
fn positions_of_substrings() {
    check(&[
        ("INSTR('tintin and kaolin', 'in')", "INTEGER 2"),
        ("INSTR('tintin and kaolin', 'in', 4)", "INTEGER 5"),
        ("INSTR('tintin and kaolin', 'in', 4, 2)", "INTEGER 16"),
        ("INSTR('tintin and kaolin', 'in', -4)", "INTEGER 5"),
        ("INSTR('tintin and kaolin', 'in', -4, 2)", "INTEGER 2"),
        ("INSTR('aaaa', 'aa', 1, 3)", "INTEGER 3"),
        ("INSTR('aaaa', 'aa', -1, 3)", "INTEGER 1"),
        ("INSTR('größer', 'er')", "INTEGER 5"),
        ("INSTR('short', 'or', 9)", "INTEGER 0"),
        ("INSTR(CAST(NULL AS STRING), 'or')", "INTEGER 0"),
    ]);
}

#[test]
fn masks() {
    check(&[
        ("MASK('Dr Lind #507')", "STRING Xx-Xxxx--nnn"),
        ("MASK('Dr Lind #507', '*', NULL, '1', NULL)", "STRING *r *ind #111"),
        ("MASK_KEEP_LEFT('Dr Lind #507', 4)", "STRING Dr Lxxx--nnn"),
        ("MASK_KEEP_RIGHT('Dr Lind #507', 4)", "STRING Xx-Xxxx-#507"),
        ("MASK_LEFT('Dr Lind #507', 4)", "STRING Xx-Xind #507"),
        ("MASK_RIGHT('Dr Lind #507', 4)", "STRING Dr Lind -nnn"),
        ("MASK_RIGHT('ab', 9)", "STRING xx"),
        ("MASK_LEFT('ab', -1)", "error: A mask function requires a character count of 0 or more"),
        ("MASK('ab', '**', 'x', 'n', '-')", "error: A mask must be a single character, not '**'"),
    ]);
}

#[test]
fn regular_expressions() {
    check(&[
        ("REGEXP_EXTRACT('tea.', 'green tea, hot')", "STRING tea,"),
        ("REGEXP_EXTRACT('(.*) (.*)', 'earl grey', 2)", "STRING grey"),
        ("REGEXP_EXTRACT('(.*) (.*)', 'earl grey', 3)", "STRING null"),
        ("REGEXP_EXTRACT('nothing', S)", "STRING null"),
        ("REGEXP_EXTRACT('(?<=t)e(?=x)', S)", "STRING e"),
        ("REGEXP_EXTRACT_ALL('(\\w+) (\\w*)', 'black tea milk ', 2)", "ARRAY<STRING> [tea, ]"),
        ("REGEXP_REPLACE('banana nap', '(na)+', '_')", "STRING ba_ _p"),
        ("REGEXP_REPLACE('ada byron', '(\\w+) (\\w+)', '$2, $1 \\$')", "STRING byron, ada $"),
        ("REGEXP_REPLACE('a', 'a', '$1')", "error: Unknown group or incomplete escape in \"$1\""),
        ("REGEXP_SPLIT_TO_ARRAY('1--::2', '(--|::)')", "ARRAY<STRING> [1, , 2]"),
        ("REGEXP_SPLIT_TO_ARRAY('pot', '(--|::)')", "ARRAY<STRING> [pot]"),
        ("REGEXP_SPLIT_TO_ARRAY('abc', '')", "ARRAY<STRING> [a, b, c]"),
        ("REGEXP_SPLIT_TO_ARRAY('axxb', 'x*')", "ARRAY<STRING> [a, b]"),
    ]);
}

#[test]
fn numbers() {
    check(&[
        ("ABS(-I)", "INTEGER 7"),
        ("ABS(-M)", "DECIMAL(4, 2) 10.10"),
        ("CEIL(-1.5)", "DECIMAL(2, 1) -1.0"),
        ("FLOOR(-D)", "DOUBLE -3.0"),
        ("ROUND(D)", "BIGINT 3"),
        ("ROUND(-D)", "BIGINT -2"),
        ("ROUND(-1.7)", "DECIMAL(1, 0) -2"),
        ("ROUND(1.25e0, 1)", "DOUBLE 1.3"),
        ("ROUND(-1.25e0, 1)", "DOUBLE -1.2"),
        ("ROUND(40817.265, -2)", "DECIMAL(8, 3) 40800.000"),
        ("ROUND(40817.265, -2147483648)", "DECIMAL(8, 3) 0.000"),
        ("ROUND(51.0e0, -2)", "DOUBLE 100.0"),
        ("TRUNC(-1.7e0)", "BIGINT -1"),
        ("TRUNC(111e0, -1)", "DOUBLE 110.0"),
        ("TRUNC(1.27, 1)", "DECIMAL(3, 2) 1.20"),
        ("SIGN(-D)", "INTEGER -1"),
        ("SQRT(-1)", "DOUBLE NaN"),
        ("LN(0)", "DOUBLE -Infinity"),
        ("LOG(1, 6)", "DOUBLE NaN"),
        ("POWER(7, -1)", "DOUBLE 0.14285714285714285"),
        ("ROUND(ATAN2(I, I), 10)", "DOUBLE 0.7853981634"),
        ("COT(0)", "DOUBLE Infinity"),
        ("PI()", "DOUBLE 3.141592653589793"),
    ]);
}

#[test]
fn choices() {
    check(&[
        ("COALESCE(N, NULL, I, 1)", "INTEGER 7"),
        ("IFNULL(N + 1, 1)", "INTEGER 1"),
        ("IFNULL(NR->X, 1)", "INTEGER 1"),
        ("NULLIF(I, 7)", "INTEGER null"),
        ("NULLIF(I, N)", "INTEGER 7"),
        ("GREATEST(I, N, 5)", "INTEGER 7"),
        ("GREATEST(8100250.75, 0.000625)", "DECIMAL(13, 6) 8100250.750000"),
        ("GREATEST(DAY, '2026-01-09')", "DATE 2026-01-09"),
        ("LEAST(I, L, D)", "DOUBLE 2.5"),
        ("LEAST(S, NULL, 'apple')", "STRING apple"),
    ]);
    for (expression, arguments) in [("GREATEST(I, L)", "INTEGER, BIGINT"), ("LEAST(NULL, NULL)", "null, null")] {
        let error = crate::expression::tests::evaluate(expression);
        assert!(error.contains(&format!("match ({arguments}).\nCAST the arguments")), "{error}");
    }
}

#[test]
fn arrays() {
    check(&[
        ("ARRAY_CONCAT(A, CAST(NULL AS ARRAY<INT>))", "ARRAY<INTEGER> [1, 2, 3]"),
        ("ARRAY_CONTAINS(A, 3)", "BOOLEAN true"),
        ("ARRAY_CONTAINS(CAST(NULL AS ARRAY<INT>), 3)", "BOOLEAN false"),
        ("ARRAY_DISTINCT(ARRAY['b', 'b', NULL, 'a', NULL])", "ARRAY<STRING> [b, null, a]"),
        ("ARRAY_EXCEPT(ARRAY[1, 2, 3, 1, 2], ARRAY[2, 3])", "ARRAY<INTEGER> [1]"),
        ("ARRAY_INTERSECT(ARRAY[1, 2, 3, 1, 2], ARRAY[2, 1])", "ARRAY<INTEGER> [1, 2]"),
        ("ARRAY_UNION(ARRAY[3, 3, NULL], ARRAY[2, 3])", "ARRAY<INTEGER> [3, null, 2]"),
        ("ARRAY_JOIN(ARRAY[1.5e0, NULL])", "STRING 1.5,null"),
        ("ARRAY_JOIN(A, CAST(NULL AS STRING))", "STRING 123"),
        ("ARRAY_JOIN(ARRAY[A])", "error: ARRAY_JOIN does not support elements of type ARRAY<INTEGER>"),
        ("ARRAY_LENGTH(A)", "INTEGER 3"),
        ("ARRAY_MAX(ARRAY['Tea', 'Cup', NULL, 'pot'])", "STRING pot"),
        ("ARRAY_MIN(ARRAY[NULL, 2, -1])", "INTEGER -1"),
        ("ARRAY_MIN(ARRAY[N])", "INTEGER null"),
        ("ARRAY_REMOVE(ARRAY[1, NULL, 2], CAST(NULL AS INT))", "ARRAY<INTEGER> [1, 2]"),
        ("ARRAY_SORT(ARRAY[2, NULL, 1])", "ARRAY<INTEGER> [1, 2, null]"),
        ("ARRAY_SORT(ARRAY[2, NULL, 3], 'desc')", "ARRAY<INTEGER> [3, 2, null]"),
        ("ARRAY_SORT(A, 'up')", "ARRAY<INTEGER> null"),
        ("GENERATE_SERIES(4, 0)", "ARRAY<INTEGER> [4, 3, 2, 1, 0]"),
        ("GENERATE_SERIES(-2, L - L, 2)", "ARRAY<BIGINT> [-2, 0]"),
        ("GENERATE_SERIES(1, -2, -2)", "ARRAY<INTEGER> [1, -1]"),
        ("GENERATE_SERIES(0, 2147483647)", "error: The result has more than 1000000 elements"),
        ("GENERATE_SERIES(0, 1, -5)", "error: The GENERATE_SERIES step has the wrong sign for the range"),
        ("SLICE(ARRAY['a', 'b', 'c', 'd'], 2, 3)", "ARRAY<STRING> [b, c]"),
        ("SLICE(A, NULL, 2)", "ARRAY<INTEGER> [1, 2]"),
        ("SLICE(A, 2, 4)", "ARRAY<INTEGER> null"),
    ]);
}

#[test]
fn maps() {
    check(&[
        ("AS_MAP(ARRAY['a', 'b'], ARRAY[1])", "MAP<STRING, INTEGER> {a=1, b=null}"),
        ("ENTRIES(P, true)", "ARRAY<STRUCT<`K` STRING, `V` INTEGER>> [Struct{K=a,V=1}]"),
        ("MAP_KEYS(MAP('b' := 1, 'a' := 2))", "ARRAY<STRING> [a, b]"),
        ("MAP_VALUES(MAP('b' := 1, 'a' := 2))", "ARRAY<INTEGER> [2, 1]"),
        ("MAP_UNION(P, MAP('a' := 5, 'b' := 6))", "MAP<STRING, INTEGER> {a=5, b=6}"),
        ("MAP_UNION(P, CAST(NULL AS MAP<STRING, INT>))", "MAP<STRING, INTEGER> {a=1}"),
    ]);
}

#[test]
fn lambdas_see_the_row() {
    check(&[
        ("TRANSFORM(A, X => X + I)", "ARRAY<INTEGER> [8, 9, 10]"),
        ("TRANSFORM(A, I => I + L)", "ARRAY<BIGINT> [5000000001, 5000000002, 5000000003]"),
        ("TRANSFORM(ARRAY[1, NULL], X => X + 5)", "error: An operand of an arithmetic expression is null"),
        ("TRANSFORM(ARRAY['a', NULL], X => UCASE(X))", "ARRAY<STRING> [A, null]"),
        ("TRANSFORM(P, (K, V) => K + '_new', (K, V) => V * 2)", "MAP<STRING, INTEGER> {a_new=2}"),
        (
            "TRANSFORM(MAP('a' := 1, 'b' := 2), (K, V) => 'c', (K, V) => V)",
            "error: The TRANSFORM lambda produced a duplicate key",
        ),
        ("FILTER(ARRAY[3, 6, NULL, 10], X => X > 5)", "ARRAY<INTEGER> [6, 10]"),
        ("FILTER(P, (K, V) => V = 2)", "MAP<STRING, INTEGER> {}"),
        ("REDUCE(A, 2, (S, X) => S + X)", "INTEGER 8"),
        ("REDUCE(CAST(NULL AS ARRAY<INT>), 2, (S, X) => S + X)", "INTEGER 2"),
        ("REDUCE(P, '', (S, K, V) => CONCAT(S, K))", "STRING a"),
        ("TRANSFORM(A, X => REDUCE(A, X, (S, Y) => S + X * Y))", "ARRAY<INTEGER> [7, 14, 21]"),
        (
            "FILTER(A, X => X)",
            "type error: The lambda (X) => X of function 'FILTER' has type INTEGER, but BOOLEAN is expected.",
        ),
    ]);
}

/// One such row ended a broker: each value was below its limit, and all of them together were not.
#[test]
fn a_row_has_one_budget_for_all_its_values_and_calls() {
    check(&[
        (
            "TRANSFORM(GENERATE_SERIES(1, 100), X => GENERATE_SERIES(1, 900000))",
            "error: The values of the row take more than 67108864 bytes",
        ),
        (
            "REDUCE(GENERATE_SERIES(1, 900000), 0, (S, X) => LEN('a') + LEN('b') + LEN('c'))",
            "error: The expressions of the row call functions more than 3000000 times",
        ),
        ("LEN(RPAD('x', 100000, 'x'))", "INTEGER 100000"),
    ]);
}

/// Each of these ended a broker: the function made its whole result before the budget saw it.
#[test]
fn a_function_ends_when_its_result_exceeds_the_budget() {
    let row = "error: The values of the row take more than 67108864 bytes";
    // The condition takes most of the budget, so that the functions end soon.
    let late = |call: &str| {
        format!("CASE WHEN LEN(REPLACE(RPAD('x', 1000, 'x'), 'x', RPAD('y', 65900, 'y'))) > 0 THEN {call} END")
    };
    for call in [
        "SPLIT(RPAD('x', 100000, 'x'), '')",
        "SPLIT(RPAD('x', 100000, 'x'), 'x')",
        "SPLIT(TO_BYTES(RPAD('x', 100000, 'x'), 'utf8'), TO_BYTES('x', 'utf8'))",
        "REGEXP_EXTRACT_ALL('(?=(.*))', RPAD('x', 2000, 'x'), 1)",
        "TRANSFORM(ARRAY[RPAD('x', 100000, 'x')], T => TRANSFORM(GENERATE_SERIES(1, 20), X => SPLIT(T, ',')))",
        "TRANSFORM(ARRAY[RPAD('k:', 100000, 'x')], T => TRANSFORM(GENERATE_SERIES(1, 20), X => SPLIT_TO_MAP(T, ',', ':')))",
        "TRANSFORM(ARRAY[RPAD('[\"', 100000, 'x') + '\"]'], T => TRANSFORM(GENERATE_SERIES(1, 20), X => JSON_ITEMS(T)))",
        "TRANSFORM(ARRAY[CAST(1 AS DECIMAL(1000, 999))], N => TRANSFORM(GENERATE_SERIES(1, 5000), X => N))",
        "EXTRACTJSONFIELD('{}', RPAD('$', 100001, '.a'))",
        "S LIKE RPAD('%', 100000, '_')",
    ] {
        let outcome = evaluate(&late(call));
        assert!(outcome == row || outcome.ends_with("[null]"), "{call}: {:.200}", outcome);
    }
    check(&[("REGEXP_REPLACE(RPAD('x', 100000, 'x'), 'x+', RPAD('$0', 20000, '$0'))", row)]);
}

/// An array holds one value many times in little memory. Its text, its conversion and its record do not.
#[test]
fn a_value_counts_as_often_as_it_occurs() {
    let row = "error: The values of the row take more than 67108864 bytes";
    let texts = "TRANSFORM(ARRAY[RPAD('x', 100000, 'x')], T => TRANSFORM(GENERATE_SERIES(1, 100000), X => T))";
    let numbers = "TRANSFORM(ARRAY[GENERATE_SERIES(1, 100000)], N => TRANSFORM(GENERATE_SERIES(1, 100000), X => N))";
    let names = format!("TRANSFORM(GENERATE_SERIES(1, 10000), X => STRUCT({} := X))", "N".repeat(10_000));
    check(&[
        (texts, row),
        (numbers, row),
        (&names, row),
        (&format!("TO_JSON_STRING({texts})"), row),
        (&format!("CAST({texts} AS STRING)"), "STRING null"),
        (&format!("CAST({numbers} AS ARRAY<ARRAY<ARRAY<BIGINT>>>)"), "ARRAY<ARRAY<ARRAY<BIGINT>>> null"),
        (&format!("ARRAY_LENGTH({texts}[1])"), "INTEGER 100000"),
    ]);
}

#[test]
fn a_costly_regular_expression_is_refused() {
    let address = r"\b(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3}):(\d+)\b";
    let groups = format!("(?:(a){}(?=a))*b", "()".repeat(200));
    for (pattern, text, cause) in [
        (format!("(?i){}", r"[\s\S]".repeat(1_600)), "S", "exceeds size limit"),
        (r"(?=\w{150}a|b)".repeat(300), "S", "exceeds size limit"),
        (format!("{}a{{9000}}", "(a?)".repeat(2_400)), "S", "exceeds size limit"),
        (r"(a\g<1>?\g<1>?\g<1>?)".to_owned(), "S", "Java does not support subroutine calls"),
        (groups.clone(), "RPAD('a', 900000, 'a')", "too many groups for a string of 900000 bytes"),
    ] {
        let outcome = evaluate(&format!("REGEXP_EXTRACT('{pattern}', {text})"));
        assert!(outcome.starts_with("error") && outcome.contains(cause), "{pattern:.40}: {outcome:.80}");
    }
    check(&[
        (&format!("REGEXP_EXTRACT('{groups}', 'ab')"), "STRING b"),
        (&format!("REGEXP_EXTRACT('{address}', RPAD('at 10.0.0.1:80', 1000000, ' '), 5)"), "STRING 80"),
        (&format!("REGEXP_EXTRACT('(?<=at ){address}', RPAD('at 10.0.0.1:80', 500000, ' '), 5)"), "STRING 80"),
        (
            "TRANSFORM(GENERATE_SERIES(1, 1000000), X => LEN(REGEXP_EXTRACT('\\p{None}{1000}', S)))",
            "error: The expressions of the row call functions more than 3000000 times",
        ),
        (r"REGEXP_EXTRACT('\b(\w{1,64})@(\w+)\.(\w+)\b', RPAD('ann@example.org', 100000, ' '), 2)", "STRING example"),
    ]);
}

#[test]
fn bytes() {
    check(&[
        ("INT_FROM_BYTES(TO_BYTES('AAAjhA==', 'base64'))", "INTEGER 9092"),
        ("BIGINT_FROM_BYTES('APIFKgEAAAA=', 'LITTLE_ENDIAN')", "BIGINT 5000000000"),
        ("DOUBLE_FROM_BYTES(TO_BYTES('QFhUABEyV2s=', 'base64'), 'big_endian')", "DOUBLE 97.3125041"),
        ("INT_FROM_BYTES(TO_BYTES('21', 'hex'))", "error: The conversion requires exactly 4 bytes, not 1"),
        ("FROM_BYTES(TO_BYTES('1aB2', 'hex'), 'hex')", "STRING 1AB2"),
        ("ENCODE('X''4f6f6C6f6e673f21''', 'hex', 'ascii')", "STRING Oolong?!"),
        ("ENCODE('0x4f6f6C6f6e673f21', 'hex', 'base64')", "STRING T29sb25nPyE="),
        ("ENCODE('чайник', 'ascii', 'hex')", "STRING 3f3f3f3f3f3f"),
        ("ENCODE('c39c', 'HEX', 'ascii')", "STRING \u{fffd}\u{fffd}"),
        ("ENCODE('x', 'hex', 'utf8')", "error: The string is not hexadecimal"),
        ("ENCODE('x', 'utf9', 'utf8')", "error: 'utf9' is not an encoding. Write 'ascii', 'base64', 'hex' or 'utf8'."),
    ]);
}
