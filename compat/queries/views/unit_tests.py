"""Tests of the generator and the oracle that need no server."""

import re
import unittest
from datetime import datetime
from decimal import Decimal

from .data import MAX_DISORDER_MS, ROUNDS, DataSet, Kind, Record, Source, data_set
from .generate import SEEDS_PER_CLUSTER, Case, Event, cluster_of, events_of, generate
from .model import Column, Type, for_ottla
from .oracle import Oracle, difference
from .time_windows import TimeWindow

DEEP_CLUSTERS = range(cluster_of(1000) + 1)
# Generating all deep seeds would take too long, so the first of them must have every construct.
SAMPLED_CLUSTERS = DEEP_CLUSTERS[:12]

CONSTRUCTS = [
    *(rf"\b{name} t\d" for name in ("orders", "ticks", "accounts", "logs", "rare", r"view\d+_\d")),
    *(r"FROM \(SELECT", r"SELECT \* FROM \w+ t", r"WITH (q\d+) AS .* \1 t.* \1 t", r"\(WITH q"),
    *("UNION ALL", "UNION SELECT", "SELECT DISTINCT", r"GROUP BY \d", r"GROUP BY \(", "HAVING", "QUALIFY"),
    *(f"{kind} JOIN" for kind in ("INNER", "LEFT", "RIGHT", "FULL", "OUTER", "CROSS")),
    *(r"FROM \w+ t\d+, ", r"FROM (\w+) t\d+[A-Z ]* JOIN \1 ", r"FULL[A-Z ]* JOIN \w+ t\d+ USING"),
    *(r"ON \S+ [<>]=? \S+( WHERE|\)|;)", r"ON \S+ = \S+ AND \S+ [<>]"),
    *(r"\d\.\w+ IN \(SELECT", r"NOT IN \(SELECT", r"\(EXISTS", "NOT EXISTS", r"\(\(.*EXISTS .*\)\) OR "),
    *(r", \((NOT )?EXISTS", r", \(\S+ (NOT )?IN \(SELECT", r", \(SELECT (COUNT|SUM|MIN|MAX)", r"[<=>] \(SELECT"),
    *(rf"{name}\(DISTINCT" for name in ("COUNT", "SUM", "AVG", "MIN", "MAX")),
    *(rf"{name}\([^()]*\) FILTER" for name in ("COUNT", "SUM", "AVG", "MIN", "MAX")),
    *(rf"\b{name}\([^()]*\) OVER" for name in ("COUNT", "SUM", "AVG", "MIN", "MAX", "ROW_NUMBER", "RANK")),
    *(r"DENSE_RANK\(", r"LAG\([\w.]+\)", r"LEAD\([\w.]+, \d\)", r"(LAG|LEAD)\([\w.]+, \d, ", "WINDOW w1 AS"),
    *(r"WHERE c\d+ = 1", r"WHERE c\d+ <= \d", r"WHERE c\d+ < \d", r"OVER \(\)", r"BY (SUM|COUNT)\("),
    *("ROWS BETWEEN UNBOUNDED", r"ROWS BETWEEN \d", "ROWS BETWEEN CURRENT", r"AND \d PRECEDING", r"\d FOLLOWING"),
    *("UNBOUNDED FOLLOWING", "RANGE BETWEEN UNBOUNDED", r"RANGE BETWEEN \d", "RANGE BETWEEN INTERVAL"),
    *("DESC", "NULLS FIRST", "NULLS LAST", r"LIMIT \d+\)", r"LIMIT \d+;", "OFFSET"),
    *(r"TABLE\(TUMBLE", r"TABLE\(HOP", r"SESSION\(TABLE \w+,", r"SESSION\(TABLE \w+ PARTITION", r" TUMBLE\("),
    *(r"DESCRIPTOR\(ms\)", r"TUMBLE\(TABLE (accounts|products)"),
    r"GRACE_PERIOD.*GROUP BY t\d+.window_start",
    r"GRACE_PERIOD.*PARTITION BY t\d+.window_start",
    r"GRACE_PERIOD.*window_end = t\d+.window_end",
    r"GRACE_PERIOD.*(RANK|ROW_NUMBER).*FROM \(SELECT.*GROUP BY t\d+.window_start",
    r"GRACE_PERIOD.*ts BETWEEN t\d+.ts - INTERVAL",
    *("CASE WHEN", "COALESCE", "IS NULL", r"\|\|", "ABS", " % "),
]


class Generator(unittest.TestCase):
    cases: list[tuple[Case, DataSet, Oracle]]

    @classmethod
    def setUpClass(cls) -> None:
        cls.cases = []
        for number in SAMPLED_CLUSTERS:
            data, first = data_set(number), number * SEEDS_PER_CLUSTER + 1
            oracle = Oracle(data)
            cls.cases += [
                (generate(seed, data, oracle), data, oracle) for seed in range(first, first + SEEDS_PER_CLUSTER)
            ]

    def test_every_construct_occurs(self) -> None:
        statements = "\n".join(view.statement() for case, _, _ in self.cases for view in case.views)
        self.assertEqual([pattern for pattern in CONSTRUCTS if not re.search(pattern, statements)], [])

    def test_most_results_have_rows_and_change(self) -> None:
        results = [[oracle.rows(case.views[-1].query.sql, n) for n in (1, 3)] for case, _, oracle in self.cases[:100]]
        self.assertGreater(sum(bool(last) for _, last in results), 90)
        self.assertGreater(sum(len(last) > 5 for _, last in results), 50)
        self.assertGreater(sum(bool(set(first) - set(last)) for first, last in results), 50)

    def test_results_do_not_depend_on_the_order_of_rows(self) -> None:
        reversed_oracles = {number: Oracle(data_set(number), reverse=True) for number in SAMPLED_CLUSTERS[:4]}
        for case, _, oracle in self.cases[: len(reversed_oracles) * SEEDS_PER_CLUSTER]:
            query, other = case.views[-1].query, reversed_oracles[cluster_of(case.seed)]
            self.assertEqual(difference(query.columns, other.rows(query.sql), oracle.rows(query.sql)), "", str(case))

    def test_a_seed_does_not_depend_on_the_others(self) -> None:
        data = data_set(0)
        self.assertEqual(generate(9, data, Oracle(data)), self.cases[8][0])

    def test_views_are_created_before_their_readers(self) -> None:
        for case, _, _ in self.cases:
            for index, view in enumerate(case.views):
                earlier = {other.name for other in case.views[:index]}
                self.assertLessEqual(set(re.findall(r"view\w+", for_ottla(view.query.sql))), earlier)

    def test_a_tenth_of_the_deep_seeds_are_killed(self) -> None:
        disrupted = [events for events in map(events_of, DEEP_CLUSTERS) if events]
        self.assertEqual(len(disrupted) * 10, len(DEEP_CLUSTERS))
        self.assertEqual({event for events in disrupted for event in events}, set(Event))
        self.assertFalse([events for events in disrupted if set(events) <= {Event.JOIN, Event.LEAVE}])


class Data(unittest.TestCase):
    def test_no_record_is_late_and_all_partitions_advance(self) -> None:
        for source in (source for number in DEEP_CLUSTERS for source in data_set(number).sources if source.event_time):
            records, highest = [record for record in source.records if not record.aborted], 0
            self.assertEqual(len({(record.round, record.partition) for record in records}), ROUNDS * source.partitions)
            for record in records:
                time_ms = (record.values or {})[source.event_time or ""]
                assert isinstance(time_ms, int)
                highest = max(highest, time_ms)
                self.assertLessEqual(highest - time_ms, MAX_DISORDER_MS)

    def test_a_table_has_the_last_committed_value_of_each_key(self) -> None:
        records = [Record(0, {"v": 1}, 1), Record(0, {"v": 2}, 2), Record(1, {"v": 3}, 1), Record(1, None, 2)]
        table = Source("t", Kind.TABLE, 1, {}, records=[*records, Record(1, None, 1, aborted=True)])
        self.assertEqual(table.rows(0), [{"id": 1, "v": 1}, {"id": 2, "v": 2}])
        self.assertEqual(table.rows(1), [{"id": 1, "v": 3}])


class Expectations(unittest.TestCase):
    def windows(self, window: TimeWindow, *times: int | None) -> list[tuple[int, ...]]:
        source = Source("s", Kind.STREAM, 1, {"ms": "BIGINT"}, records=[Record(0, {"ms": time}) for time in times])
        oracle = Oracle(DataSet([source], False, 1))
        return oracle.rows(f"SELECT * FROM {window.over('s', Column('ms', Type.MILLIS))} ORDER BY ALL")

    def test_hopping_windows_exclude_their_end(self) -> None:
        rows = self.windows(TimeWindow("HOP", 10, 5), 10_000, None)
        self.assertEqual(rows, [(10_000, 5000, 15_000), (10_000, 10_000, 20_000)])

    def test_rows_that_are_one_gap_apart_share_a_session(self) -> None:
        rows = self.windows(TimeWindow("SESSION", 1, 1), 0, 1000, 2001, 2001, None)
        self.assertEqual(rows, [(0, 0, 2000), (1000, 0, 2000), (2001, 2001, 3001), (2001, 2001, 3001)])

    def test_results_are_multisets(self) -> None:
        text = difference([Column("a", Type.INTEGER)], [[1], [1], [None]], [(1,), (None,), (None,)])
        self.assertEqual(text.splitlines()[1:], ["missing: 1 x (None,)", "extra: 1 x (1,)"])

    def test_values_are_compared_by_their_type(self) -> None:
        for of, actual, expected, agree in [
            (Type.AVERAGE, 0.333333333333, 1 / 3, True),
            (Type.AVERAGE, 0.3333, 1 / 3, False),
            (Type.DOUBLE, 0.333333333333, 1 / 3, False),
            (Type.DECIMAL, 0.1, Decimal("0.10"), True),
            (Type.BOOLEAN, 1, True, False),
            (Type.TIMESTAMP, "2024-01-01T00:00:00.000", datetime(2024, 1, 1), True),
        ]:
            self.assertEqual(not difference([Column("a", of)], [[actual]], [(expected,)]), agree, (of, actual))
