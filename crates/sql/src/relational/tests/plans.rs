//! Refusals, limits, `EXPLAIN`, and the stored form of plans.

use super::histories::round;
use super::simulation::{Event, Random, Simulation, pull};
use super::{PULL, Planned};
use crate::relational::{Definition, Purpose, explain};

fn refusal(query: &str) -> String {
    Planned::new(query, Purpose::View).err().unwrap_or_else(|| panic!("accepted: {query:.300}"))
}

#[test]
fn unsupported_forms_are_refused_with_an_alternative() {
    for (query, expected) in [
        ("SELECT * FROM s MATCH_RECOGNIZE (PATTERN (a))", "LAG and LEAD"),
        ("SELECT * FROM s JOIN t FOR SYSTEM_TIME AS OF s.ts ON s.k = t.id", "Temporal joins"),
        ("WITH RECURSIVE c AS (SELECT k FROM s) SELECT * FROM c", "Recursive queries"),
        ("SELECT * FROM s JOIN r WITHIN 1 HOUR ON s.k = r.k", "BETWEEN"),
        ("SELECT k, COUNT(*) FROM s WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY k", "FROM TUMBLE("),
        ("SELECT COUNT(*) FROM s GROUP BY TUMBLE(ts, INTERVAL '1' HOUR)", "Write FROM TUMBLE("),
        ("SELECT k FROM s WHERE (k, v) IN (SELECT k, v FROM t)", "Row values"),
        ("SELECT k FROM s WHERE ts > UNIX_TIMESTAMP()", "UNIX_TIMESTAMP"),
        ("SELECT NOW() FROM s", "NOW"),
        ("SELECT k::VARCHAR(1) FROM s", "Use LEFT"),
        ("SELECT * FROM (SELECT MIN(k) FROM s) a NATURAL JOIN (SELECT MAX(k) FROM s) b", "needs a name"),
        ("SELECT RANDOM() FROM s", "RANDOM"),
        ("SELECT k, v FROM s GROUP BY k", "must appear in GROUP BY"),
        ("SELECT k FROM s, r", "ambiguous"),
        ("SELECT *", "does not match any column"),
        ("SELECT * FROM SESSION((SELECT k, MAX(ts) ts FROM s GROUP BY k), ts, INTERVAL '1' SECOND)", "never updated"),
        ("SELECT LAG(v, 1001) OVER (ORDER BY v) FROM s", "from -1000 to 1000"),
        ("SELECT * FROM HOP(s, ts, INTERVAL '1' SECOND, INTERVAL '1001' SECOND)", "more than 1000 windows"),
    ] {
        assert!(refusal(query).contains(expected), "{query}: {}", refusal(query));
    }
    assert!(Planned::new("SELECT NOW() FROM s", PULL).is_ok());
}

/// A query with a number of levels.
fn nested(levels: usize, wrap: impl Fn(usize, String) -> String) -> String {
    (0..levels).fold("SELECT k, v FROM s".to_owned(), |inner, level| wrap(level, inner))
}

#[test]
fn queries_of_any_size_are_run_or_refused_within_the_stack() {
    let chained = |levels: usize, body: &str| {
        let all = (0..levels).map(|level| format!(", c{} AS ({})", level + 1, body.replace('#', &format!("c{level}"))));
        format!("WITH c0 AS (SELECT k, v FROM s){} SELECT * FROM c{levels}", String::from_iter(all))
    };
    let shapes: [&dyn Fn(usize) -> String; 13] = [
        &|size| nested(size, |level, inner| format!("SELECT k, SUM(v) v FROM ({inner}) q{level} GROUP BY k")),
        &|size| nested(size, |_, inner| format!("SELECT k, v FROM s WHERE EXISTS ({inner})")),
        &|size| nested(size, |_, inner| inner + " UNION SELECT k, v FROM t"),
        &|size| nested(size, |level, inner| inner + &format!(" JOIN t t{level} USING (k, v)")),
        &|size| nested(size, |level, inner| inner + if level == 0 { " WHERE v > 0" } else { " AND v > 0" }),
        &|size| {
            nested(size, |level, inner| {
                inner + if level == 0 { " WHERE v > 0" } else { " AND v < (SELECT MAX(v) FROM t WHERE k < s.k)" }
            })
        },
        &|size| {
            let conditions = String::from_iter((0..size).map(|number| format!(" AND v + {number} < s.v")));
            format!("SELECT (SELECT COUNT(*) FROM t WHERE id > 0{conditions}) FROM s")
        },
        &|size| format!("SELECT {}(SELECT k > 0 FROM t){} FROM s", "TRUE = ANY(ARRAY[".repeat(size), "])".repeat(size)),
        &|size| {
            nested(size.div_ceil(4), |_, inner| format!("SELECT 1 FROM t GROUP BY CUBE(k, v, id), EXISTS ({inner})"))
        },
        &|size| chained(size, "SELECT k, v + v AS v FROM #"),
        &|size| chained(size, "SELECT k, v FROM # UNION ALL SELECT k, v FROM #"),
        &|size| {
            let fields = Vec::from_iter((0..size).map(|number| format!("f{number} := k"))).join(", ");
            format!("SELECT STRUCT({fields})->* FROM s")
        },
        &|size| {
            let equalities = String::from_iter((0..size).map(|number| format!(" AND v + {number} = s.v")));
            format!("SELECT (SELECT COUNT(*) FROM t WHERE id > 0{equalities}) FROM s")
        },
    ];
    for (index, shape) in shapes.iter().enumerate() {
        let mut accepted = 0;
        for size in [1, 4, 8, 12, 16, 24, 31, 60, 120, 240, 490, 5_000] {
            let Ok(planned) = Planned::new(&shape(size), Purpose::View) else { continue };
            explain(&planned.plan.describe(&planned.inputs, true), true);
            planned.program();
            accepted = size;
        }
        assert!((1..5_000).contains(&accepted), "shape {index} is accepted up to {accepted}");
    }
}

#[test]
fn large_types_are_refused() {
    let fields = Vec::from_iter((0..10).map(|number| format!("f{number} := v"))).join(", ");
    let inner = nested(4, |level, inner| format!("SELECT STRUCT({fields}) v FROM ({inner}) q{level}"));
    let copies = Vec::from_iter((0..40).map(|number| format!("v c{number}"))).join(", ");
    assert!(refusal(&format!("SELECT {copies} FROM ({inner}) q")).contains("column types is too large"));
}

#[test]
fn explain_shows_how_each_state_grows() {
    let text = |query: &str, releases_state| {
        let planned = Planned::view(query);
        let all = explain(&planned.plan.describe(&planned.inputs, releases_state), true);
        Vec::from_iter(all.lines().filter_map(|line| Some(line.split_once("| state: ")?.1.to_owned())))
    };
    let join = "SELECT s.v FROM s JOIN r ON s.k = r.k AND r.ts >= s.ts";
    let bounded = format!("{join} AND r.ts < s.ts + 10");
    assert_eq!(text(join, true), ["the rows of both inputs (grows without bound)"]);
    assert_eq!(text(&bounded, true), ["the rows of both inputs (released by the watermark)"]);
    assert_eq!(text(&bounded, false), ["the rows of both inputs (grows without bound)"]);
    assert_eq!(text("SELECT SUM(v) FROM s", true), ["one row (bounded)"]);
    assert_eq!(
        text("SELECT k, COUNT(*) FROM s GROUP BY k ORDER BY 2 LIMIT 3", true)[0],
        "the rows of the result (bounded)"
    );
    assert_eq!(
        text("SELECT id FROM t", true),
        ["the latest row or tombstone of each key (grows with the keys of the source tables)"]
    );
}

#[test]
fn a_window_stays_the_key_after_a_conversion() {
    for (selected, by) in
        [("FROM_UNIXTIME(window_start)", "window_start"), ("window_end + 1", "window_start, window_end")]
    {
        let query = format!("SELECT {selected} h, COUNT(*) n FROM TUMBLE(s, ts, INTERVAL '1' HOUR) GROUP BY {by}");
        let planned = Planned::view(&query);
        let text = explain(&planned.plan.describe(&planned.inputs, true), true);
        assert!(text.starts_with("RESULT H, N; the key is [H]\n"), "{text}");
    }
}

/// The expected rows are those of PostgreSQL.
#[test]
fn subqueries_and_literals_keep_their_meaning() {
    let row = |(id, (k, v))| Event { source: "T", id, k: Some(k), v: Some(v), ..Event::default() };
    let events = Vec::from_iter((1..).zip([(1, 5), (9, 1), (9, 2), (4, 2), (6, 2)]).map(row));
    let shared = "WITH f AS (SELECT * FROM t QUALIFY ROW_NUMBER() OVER (PARTITION BY v ORDER BY v) = 1)
        SELECT COUNT(*) FROM f p JOIN f q USING (v) JOIN t ON t.id = p.id AND t.k = q.k";
    for (query, expected) in [
        (shared, "[Bigint(3)]"),
        ("SELECT id FROM t ORDER BY (k, v) DESC LIMIT 1", "[Integer(3)]"),
        ("SELECT k::TEXT FROM (SELECT k + 1 k FROM t) u ORDER BY k LIMIT 1", r#"[String("10")]"#),
        ("SELECT COUNT(*) FROM t WHERE k IN (SELECT k FROM (SELECT k::BIGINT FROM t WHERE id = 1) u)", "[Bigint(1)]"),
        (
            "SELECT (SELECT COUNT(*) FROM (SELECT 9 id) a, (SELECT 1) b JOIN (SELECT 1 n) c ON n = id) FROM t WHERE id = 1",
            "[Bigint(1)]",
        ),
        ("SELECT (SELECT b.v FROM t b WHERE b.k = a.id) FROM t a WHERE id = 1", "[Integer(5)]"),
        ("SELECT (SELECT DISTINCT b.v FROM t b WHERE b.k % 2 = a.id - 1) FROM t a WHERE id = 1", "[Integer(2)]"),
        ("SELECT COUNT(*) FROM t WHERE id IN ((SELECT k FROM t))", "[Bigint(2)]"),
        ("SELECT COUNT(*) FROM t WHERE id IN ((SELECT k FROM t) UNION (SELECT v FROM t))", "[Bigint(4)]"),
        ("SELECT MIN(v * 1.0)::STRING, MIN(v * 1.00)::STRING FROM t", r#"[String("1.0"), String("1.00")]"#),
    ] {
        assert_eq!(pull(query, &events), [expected], "{query}");
    }
    let several = pull("SELECT (SELECT b.v FROM t b WHERE b.k = a.k) FROM t a WHERE id = 2", &events);
    assert!(several[0].contains("more than one row"), "{several:?}");
}

/// Has every kind of operator.
const STORED_QUERY: &str = "
    WITH sessions AS (SELECT k, window_end, COUNT(DISTINCT v) n, AVG(v) mean
                      FROM SESSION(s PARTITION BY k, ts, INTERVAL '3' MILLISECOND) GROUP BY k, window_end),
         pairs AS (SELECT a.k, MAX(a.v) n FROM HOP(s, ts, INTERVAL '2' MILLISECOND, INTERVAL '4' MILLISECOND) a
                   LEFT JOIN r ON a.k = r.k AND r.ts BETWEEN a.ts AND a.ts + 5 GROUP BY a.k),
         latest AS (SELECT k, v FROM r QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC, v) = 1)
    SELECT k, n, RANK() OVER w place, SUM(n) OVER w total
    FROM (SELECT k, n FROM sessions WHERE mean > 1.5 UNION ALL SELECT * FROM pairs UNION ALL SELECT * FROM latest) u
    WHERE k IN (SELECT k FROM t) AND n <> COALESCE((SELECT v FROM t WHERE id = k), 0) WINDOW w AS (ORDER BY n)";

/// The files have the plan of [`STORED_QUERY`], and its topics in the middle of the second round. Never update them.
#[test]
fn a_view_of_version_1_continues_with_its_stored_data() {
    let definition = Definition::parse(include_str!("plan_v1.json")).unwrap();
    let inputs = definition.inputs.into_iter().map(|input| input.name).collect();
    let (mut view, mut random) = (Simulation::new(Planned { plan: definition.plan, inputs }, 1), Random(2));
    let rounds = [0, 12, 24].map(|start_ms| round(&mut random, start_ms));
    view.load(include_str!("topics_v1.txt"));
    view.write(&rounds[2]);
    view.catch_up(0);
    // The sum of a plan of version 1 is a BIGINT.
    let query = STORED_QUERY.replace("SUM(n) OVER w", "(SUM(n) OVER w)::BIGINT");
    assert_eq!(view.rows(), pull(&query, &rounds.concat()));
    assert!(view.rows().len() > 5);
}

#[test]
fn a_plan_of_a_later_version_is_refused() {
    let error = Definition::parse(r#"{"version": 4000, "plan": "other"}"#).unwrap_err();
    assert!(error.0.contains("requires a later release"), "{error}");
}
