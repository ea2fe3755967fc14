//! A view equals its pull query after any history of changes, commits and restarts.

use super::Planned;
use super::simulation::{Event, Random, Simulation, pull};

/// The event time that each round of a history covers, which is also how far its records are out of order.
const ROUND_MS: i64 = 12;

pub(super) const QUERIES: &[&str] = &[
    "SELECT k, v FROM s WHERE v > 1",
    "SELECT k, v FROM t",
    "SELECT k, v FROM s UNION ALL SELECT k, v FROM t",
    "SELECT k FROM s UNION SELECT v FROM t",
    "SELECT k FROM s EXCEPT ALL SELECT v FROM t INTERSECT SELECT k FROM t",
    "SELECT k, v, COUNT(*) n, GROUPING(k, v) g FROM t GROUP BY ROLLUP (k, v)",
    "SELECT DISTINCT ON (k) k, id FROM t ORDER BY k, v DESC, id",
    "SELECT k, STRING_AGG(v::TEXT, ',' ORDER BY id) a, BOOL_OR(v > 2) b, MEDIAN(v) c, VAR_SAMP(v) d FROM t GROUP BY k",
    "SELECT k, e FROM (SELECT k, ARRAY_AGG(v ORDER BY id) a FROM t GROUP BY k) g, UNNEST(a) e",
    "SELECT a.id, l.v FROM t a, LATERAL (SELECT v FROM t b WHERE b.k > a.k ORDER BY v, id LIMIT 2) l",
    "SELECT id, (SELECT b.v FROM t b WHERE b.k <= a.k ORDER BY b.id DESC LIMIT 1) w FROM t a",
    "SELECT id, x FROM t JOIN (VALUES (1, 'a'), (2, 'b')) c (k, x) ON t.k IS NOT DISTINCT FROM c.k",
    "SELECT id, NTILE(3) OVER w a, LAST_VALUE(v) OVER (w ROWS 2 PRECEDING) b FROM t WINDOW w AS (ORDER BY id)",
    "SELECT id, MIN(v) OVER (ORDER BY k RANGE BETWEEN 1 PRECEDING AND 1 FOLLOWING) low FROM t",
    "SELECT COUNT(*) n, SUM(v) total, MIN(v) low, MAX(v) high, COUNT(DISTINCT k) kinds FROM t",
    "SELECT k, AVG(v) mean, MAX(v) high, SUM(DISTINCT v) total, COUNT(*) FILTER (WHERE v > 2) n FROM t GROUP BY k",
    "SELECT n, COUNT(*) m FROM (SELECT k, COUNT(DISTINCT v) n FROM s GROUP BY k HAVING COUNT(*) > 1) g GROUP BY n",
    "SELECT s.v, r.v w FROM s JOIN r ON s.k = r.k AND s.v < r.v",
    "SELECT s.k, t.id, t.v FROM s LEFT JOIN t ON s.v = t.id",
    "SELECT a.id, b.id other FROM t a FULL JOIN t b ON a.k = b.v AND a.id <> b.id",
    "SELECT a.id, b.id other, b.v FROM t a RIGHT JOIN t b ON a.k = b.id",
    "SELECT a.id, COUNT(b.id) n FROM t a LEFT JOIN t b ON a.v < b.v GROUP BY a.id",
    "SELECT id FROM t WHERE k NOT IN (SELECT v FROM t WHERE id < 4)",
    "SELECT k, v FROM s WHERE EXISTS (SELECT 1 FROM t WHERE t.k = s.k AND t.v > s.v)",
    "SELECT id, (SELECT COUNT(*) FROM s WHERE s.k = t.k) n FROM t WHERE v >= (SELECT AVG(v) FROM t)",
    "SELECT id, (SELECT b.v FROM t b WHERE b.id = a.k) w FROM t a",
    "SELECT p.e::STRING e, b.v FROM (SELECT id, (v - 2) * -1e0 e FROM t) p JOIN t b ON p.id = b.k",
    "SELECT id, v FROM t ORDER BY v DESC, id LIMIT 3 OFFSET 1",
    "SELECT k, v FROM s QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC, v) = 1",
    "SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) n FROM s QUALIFY n <= 4",
    "SELECT k, v, RANK() OVER (PARTITION BY k ORDER BY v DESC) n FROM t QUALIFY n <= 2",
    "SELECT v, DENSE_RANK() OVER (ORDER BY v) n FROM t QUALIFY n <= 1",
    "SELECT id, LAG(v, 2) OVER w a, LEAD(v, 1, 0) OVER w b FROM t WINDOW w AS (PARTITION BY k ORDER BY v, id)",
    "SELECT id, SUM(v) OVER (ORDER BY k) a, MAX(v) OVER (PARTITION BY k) b FROM t",
    "SELECT id, MIN(v) OVER (ORDER BY k, id ROWS BETWEEN 2 PRECEDING AND 1 FOLLOWING) a FROM t",
    "SELECT ts, MAX(v) OVER (PARTITION BY k ORDER BY ts RANGE BETWEEN 5 PRECEDING AND CURRENT ROW) a FROM s",
    "SELECT * FROM (SELECT t.k, t.id, SUM(s.v) total, ROW_NUMBER() OVER (PARTITION BY t.k ORDER BY SUM(s.v) DESC, t.id) n
     FROM s JOIN t ON s.k = t.id GROUP BY t.k, t.id) ranked WHERE n <= 2",
];

/// These have no state once the clock has passed all their records.
const WITH_TIME: &[&str] = &[
    "SELECT window_start, k, COUNT(DISTINCT v) n FROM TUMBLE(s, ts, INTERVAL '5' MILLISECOND) GROUP BY window_start, k",
    "SELECT window_end, MAX(v) n FROM HOP(s, ts, INTERVAL '2' MILLISECOND, INTERVAL '6' MILLISECOND) GROUP BY window_end",
    "SELECT k, window_end, COUNT(*) n FROM SESSION(s PARTITION BY k, ts, INTERVAL '3' MILLISECOND) GROUP BY k, window_end",
    "SELECT s.ts, r.ts later FROM s JOIN r ON s.k = r.k AND r.ts BETWEEN s.ts AND s.ts + 7",
    "SELECT window_end, COUNT(v) n FROM TUMBLE((SELECT s.ts, r.v FROM s LEFT JOIN r
     ON s.k = r.k AND r.ts BETWEEN s.ts - 2 AND s.ts + 9), ts, INTERVAL '1' MILLISECOND) GROUP BY window_end",
    "SELECT window_start, k, v FROM TUMBLE(s, ts, INTERVAL '5' MILLISECOND)
     QUALIFY ROW_NUMBER() OVER (PARTITION BY window_start, k ORDER BY v) = 1",
    "SELECT window_start, COUNT(*) n FROM (SELECT window_start, RANK() OVER (PARTITION BY window_start ORDER BY v) place
     FROM TUMBLE(s, ts, INTERVAL '7' MILLISECOND)) ranked WHERE place <= 2 GROUP BY window_start",
];

pub(super) fn round(random: &mut Random, start_ms: i64) -> Vec<Event> {
    let event = |_| {
        let source = ["S", "S", "R", "T", "T"][random.below(5)];
        let [k, v] = [4, 6].map(|bound| i32::try_from(random.below(bound)).ok().filter(|number| *number > 0));
        let (id, ts) = (random.below(10) as i32, start_ms + random.below(ROUND_MS as usize) as i64);
        Event { source, id, k, v, ts, is_deleted: source == "T" && random.below(4) == 0 }
    };
    (0..25).map(event).collect()
}

fn run(query: &str, seed: u64) -> Simulation {
    let (mut view, mut events) = (Simulation::new(Planned::view(query), seed), Vec::new());
    for start_ms in (0..4).map(|number| number * ROUND_MS) {
        view.catch_up(start_ms - ROUND_MS);
        assert_eq!(view.rows(), pull(query, &events), "seed {seed}, before {start_ms} ms: {query}");
        let new = round(&mut view.random, start_ms);
        view.write(&new);
        events.extend(new);
        view.catch_up(start_ms);
    }
    assert_eq!((view.rows(), view.late()), (pull(query, &events), 0), "seed {seed}: {query}");
    view
}

#[test]
fn a_view_equals_its_pull_query() {
    for query in QUERIES {
        let rows: usize = (0..8).map(|seed| run(query, seed).rows().len()).sum();
        assert!(rows > 0, "{query}");
    }
}

#[test]
fn the_clock_releases_all_state_without_changing_the_result() {
    for (query, seed) in WITH_TIME.iter().flat_map(|query| (0..8).map(move |seed| (query, seed))) {
        let mut view = run(query, seed);
        let rows = view.rows();
        assert!(view.entries() > 0 && !rows.is_empty(), "seed {seed}: {query}");
        view.expire(1_000);
        assert_eq!((view.entries(), view.rows()), (0, rows.clone()), "seed {seed}: {query}");

        view.write(&[Event { source: "S", k: Some(1), v: Some(1), ts: 20, ..Event::default() }]);
        view.catch_up(1_000);
        assert_eq!((view.entries(), view.rows()), (0, rows), "seed {seed}: {query}");
        assert!(view.late() > 0, "seed {seed}: {query}");
    }
}

#[test]
fn deleting_all_rows_of_the_table_leaves_only_their_tombstones() {
    let has_only_the_table = |query: &&&str| Planned::view(query).inputs == ["T"];
    for query in QUERIES.iter().filter(has_only_the_table) {
        let (mut view, mut empty) = (run(query, 1), Simulation::new(Planned::view(query), 1));
        let tombstones =
            Vec::from_iter((0..10).map(|id| Event { source: "T", id, is_deleted: true, ..Event::default() }));
        [&mut view, &mut empty].into_iter().for_each(|one| one.write(&tombstones));
        [&mut view, &mut empty].into_iter().for_each(|one| one.catch_up(0));
        assert_eq!((view.rows(), view.entries()), (empty.rows(), empty.entries()), "{query}");
    }
}

#[test]
fn a_change_that_affects_every_row_is_processed_in_batches() {
    for query in [
        "SELECT s.v, t.v w FROM s JOIN t ON s.k = t.k",
        "SELECT s.v FROM s WHERE k IN (SELECT k FROM t)",
        "SELECT s.v, MAX(t.v) w FROM s JOIN t ON s.k = t.k GROUP BY s.v",
        "SELECT window_start, COUNT(*) n FROM HOP((SELECT v::BIGINT ts FROM t), ts, INTERVAL '1' SECOND, INTERVAL '1000' SECOND)
         GROUP BY window_start",
        "SELECT v, SUM(v) OVER (ORDER BY v) total FROM (SELECT v FROM s UNION ALL SELECT v FROM t) u",
    ] {
        let mut view = Simulation::new(Planned::view(query), 1);
        let mut events =
            Vec::from_iter((1..=1_000).map(|v| Event { source: "S", k: Some(1), v: Some(v), ..Event::default() }));
        view.write(&events);
        view.catch_up(0);
        events.push(Event { source: "T", k: Some(1), v: Some(-1), ..Event::default() });
        view.write(&events[1_000..]);
        view.catch_up(0);
        assert_eq!(view.rows(), pull(query, &events), "{query}");
        assert!(view.rows().len() >= 1_000 && view.most_effects() < 100, "{} effects: {query}", view.most_effects());
    }
}

#[test]
fn top_rows_of_a_stream_need_no_other_state() {
    let mut view = Simulation::new(Planned::view("SELECT v FROM s ORDER BY v DESC LIMIT 3"), 1);
    view.write(&Vec::from_iter((1..=500).map(|v| Event { source: "S", v: Some(v), ..Event::default() })));
    view.catch_up(0);
    assert_eq!(view.rows(), ["[Integer(498)]", "[Integer(499)]", "[Integer(500)]"]);
    assert!(view.entries() <= 7, "{} entries", view.entries());
}
