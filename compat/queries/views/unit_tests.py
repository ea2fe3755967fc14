"""Tests of the generator and the oracle that need PostgreSQL, but not Ottla."""

import re
import unittest
from datetime import UTC, datetime
from decimal import Decimal

from launcher import postgresql_programs

from .compare import ERROR_PATTERNS, difference, parsed
from .data import MAX_DISORDER_MS, ROUNDS, DataSet, Kind, Record, Source, Value, data_set, milliseconds, timestamp
from .generate import SEEDS_PER_CLUSTER, Case, Event, cluster_of, events_of, generate
from .model import Column, Type, for_ottla
from .oracle import Connection, Oracle, Result, Row, connected
from .time_windows import TimeWindow

DEEP_CLUSTERS = range(cluster_of(1000) + 1)
# Generating all deep seeds would take too long, so the first of them must have every construct.
SAMPLED_CLUSTERS = DEEP_CLUSTERS[:12]

CONSTRUCTS = [
    *(rf"\b{name}\d+ t\d" for name in ("orders", "ticks", "accounts", "logs", "rare", "delayed", r"view\d+_")),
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
    r"GRACE_PERIOD.*(RANK|ROW_NUMBER).*FROM \(SELECT.*GROUP BY (t\d+.)?window_start",
    r"GRACE_PERIOD.*ts BETWEEN t\d+.ts - INTERVAL",
    *("CASE WHEN", "COALESCE", "IS NULL", r"\|\|", "ABS", " % ", r"ROUND\(", " / ", "AT TIME ZONE", "TIMESTAMPTZ"),
    *(r"STRING_AGG\([^()]* ORDER BY", r"ARRAY_AGG\([^()]* ORDER BY", "BOOL_OR", "BOOL_AND", "BIT_AND", "BIT_OR"),
    *("PERCENTILE_CONT", "PERCENTILE_DISC", r"MODE\(", "VAR_SAMP", "VAR_POP", "STDDEV_SAMP", "STDDEV_POP"),
    *("FIRST_VALUE", "LAST_VALUE", "NTH_VALUE", "NTILE", "PERCENT_RANK", "CUME_DIST", "GROUPS BETWEEN", "EXCLUDE"),
    *("VALUES", "EXCEPT SELECT", "EXCEPT ALL", "INTERSECT SELECT", "INTERSECT ALL", "JOIN UNNEST", "ORDINALITY"),
    *("ROLLUP", "CUBE", "GROUPING SETS", r"GROUPING\(", "DISTINCT ON", "CROSS JOIN LATERAL", "LEFT JOIN LATERAL"),
    *(r"ANY \(SELECT", r"ALL \(SELECT", r"ON \S+ IS NOT DISTINCT FROM", r"\(\((\S+ = \S+) AND .* AND \1\)\)"),
    # An alias that shadows a column.
    *(r"\b(\w+)\b[^,]*\) AS \1\b.* HAVING .*\b\1\b", r"\b(\w+)\b[^,]*\) AS \1\b.* ORDER BY [A-Z]*\(.*\b\1\b"),
]
connection: Connection


def setUpModule() -> None:
    global connection
    if not postgresql_programs():
        raise unittest.SkipTest("PostgreSQL is not installed")
    connection = unittest.enterModuleContext(connected())


class Generator(unittest.TestCase):
    cases: list[tuple[Case, DataSet, Oracle]]

    @classmethod
    def setUpClass(cls) -> None:
        cls.cases = []
        for number in SAMPLED_CLUSTERS:
            data, first = data_set(number), number * SEEDS_PER_CLUSTER + 1
            oracle = Oracle(connection, data)
            cls.cases += [
                (generate(seed, data, oracle), data, oracle) for seed in range(first, first + SEEDS_PER_CLUSTER)
            ]

    def test_every_construct_occurs(self) -> None:
        statements = "\n".join(view.statement() for case, _, _ in self.cases for view in case.views)
        self.assertEqual([pattern for pattern in CONSTRUCTS if not re.search(pattern, statements)], [])

    def test_most_results_have_rows_and_change(self) -> None:
        outcomes = [
            [oracle.outcome(case.views[-1].query.sql, n) for n in (1, 3)] for case, _, oracle in self.cases[:100]
        ]
        results = [[[*map(str, it.rows)] if isinstance(it, Result) else [] for it in pair] for pair in outcomes]
        self.assertGreater(sum(bool(last) for _, last in results), 85)
        self.assertGreater(sum(len(last) > 5 for _, last in results), 50)
        self.assertGreater(sum(bool(set(first) - set(last)) for first, last in results), 50)

    def test_only_a_risky_column_fails(self) -> None:
        states = set()
        for case, _, oracle in self.cases:
            if not isinstance(outcome := oracle.outcome(case.views[-1].query.sql), Result):
                states.add(outcome.sqlstate)
                oracle.result(case.parts[-1].sql)
        self.assertEqual(states, set(ERROR_PATTERNS))

    def test_results_do_not_depend_on_the_order_of_rows(self) -> None:
        reversed_oracles = {
            number: Oracle(connection, data_set(number), reverse=True) for number in SAMPLED_CLUSTERS[:4]
        }
        for case, _, oracle in self.cases[: len(reversed_oracles) * SEEDS_PER_CLUSTER]:
            query, other = case.views[-1].query, reversed_oracles[cluster_of(case.seed)]
            if isinstance(result := oracle.outcome(query.sql), Result):
                text = difference(query.columns, other.result(query.sql), result, query.is_ordered)
                self.assertEqual(text, "", str(case))

    def test_a_seed_does_not_depend_on_the_others(self) -> None:
        data = data_set(0)
        self.assertEqual(generate(9, data, Oracle(connection, data)), self.cases[8][0])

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
        for data in map(data_set, DEEP_CLUSTERS):
            for source in (source for source in data.sources if source.event_time and not source.is_delayed):
                records, highest = [record for record in source.records if not record.aborted], 0
                self.assertEqual(len({(it.round, it.partition) for it in records}), ROUNDS * source.partitions)
                for record in records:
                    time_ms = milliseconds((record.values or {})[source.event_time or ""])
                    highest = max(highest, time_ms)
                    if record.round >= data.first_live_round:
                        self.assertLessEqual(highest - time_ms, MAX_DISORDER_MS)

    def test_the_latest_of_the_last_records_of_the_partitions_is_the_row(self) -> None:
        places: list[tuple[dict[str, Value] | None, int, int]]
        places = [({"v": 1}, 1, 20), (None, 0, 30), ({"v": 2}, 0, 10), ({"v": 3}, 0, 40)]
        records = [Record(n, values, 1, partition, time_ms=time) for n, (values, partition, time) in enumerate(places)]
        table = Source("t", Kind.TABLE, 2, {}, records=records)
        self.assertEqual([[row["v"] for row in table.rows(n)] for n in range(4)], [[1], [], [1], [3]])

    def test_a_table_has_the_last_committed_value_of_each_key(self) -> None:
        records = [Record(0, {"v": 1}, 1), Record(0, {"v": 2}, 2), Record(1, {"v": 3}, 1), Record(1, None, 2)]
        table = Source("t", Kind.TABLE, 1, {}, records=[*records, Record(1, None, 1, aborted=True)])
        self.assertEqual(table.rows(0), [{"id": 1, "v": 1}, {"id": 2, "v": 2}])
        self.assertEqual(table.rows(1), [{"id": 1, "v": 3}])


class Expectations(unittest.TestCase):
    def windows(self, window: TimeWindow, *times: int | datetime | None) -> list[Row]:
        is_millis = isinstance(times[0], int)
        column = Column("ms", Type.MILLIS) if is_millis else Column("ts", Type.TIMESTAMP)
        records = [Record(0, {column.sql: time}) for time in times]
        source = Source("s", Kind.STREAM, 1, {column.sql: "BIGINT" if is_millis else "TIMESTAMP"}, records=records)
        oracle = Oracle(connection, DataSet([source], False, 1))
        return oracle.result(f"SELECT * FROM {window.over(source, column)} AS t ORDER BY 1, 2").rows

    def test_a_window_before_the_epoch_contains_its_row(self) -> None:
        rows = self.windows(TimeWindow("TUMBLE", 5, 5), timestamp(0, -1))
        self.assertEqual(rows, [(timestamp(0, -1), timestamp(-5000), timestamp(0))])

    def test_hopping_windows_exclude_their_end(self) -> None:
        rows = self.windows(TimeWindow("HOP", 10, 5), 10_000, None)
        self.assertEqual(rows, [(10_000, 5000, 15_000), (10_000, 10_000, 20_000)])

    def test_rows_that_are_one_gap_apart_share_a_session(self) -> None:
        rows = self.windows(TimeWindow("SESSION", 1, 1), 0, 1000, 2001, 2001, None)
        self.assertEqual(rows, [(0, 0, 2000), (1000, 0, 2000), (2001, 2001, 3001), (2001, 2001, 3001)])

    def test_results_are_multisets(self) -> None:
        actual, expected = (Result(["a"], ["INTEGER"], [(1,), (second,), (None,)]) for second in (1, None))
        text = difference([Column("a", Type.INTEGER)], actual, expected)
        self.assertEqual(text.splitlines()[2:], ["missing: 1 x (NULL)", "extra: 1 x (1)"])

    def test_types_and_order_are_compared(self) -> None:
        actual, expected = Result(["a"], ["BIGINT"], [(1,), (2,)]), Result(["a"], ["DECIMAL"], [(2,), (1,)])
        lines = difference([Column("a", Type.DECIMAL)], actual, expected, is_ordered=True).splitlines()
        self.assertEqual(lines[::2], ["has the wrong order", "has the type BIGINT instead of DECIMAL in a"])

    def test_types_have_the_same_names_in_both_systems(self) -> None:
        schema = "`A` INTEGER KEY, `B` DECIMAL(38, 12), `C` ARRAY<DECIMAL(3, 1)>"
        oracle = Oracle(connection, DataSet([], False, 1))
        expected = oracle.result("SELECT 1 AS a, 1.5 AS b, ARRAY[1.5] AS c WHERE FALSE")
        self.assertEqual(parsed([{"header": {"schema": schema}}]), expected)

    def test_values_are_compared_by_their_type(self) -> None:
        for of, name, actual, expected, agree in [
            (Type.APPROXIMATE, "DOUBLE", Decimal("0.333333333333"), 1 / 3, True),
            (Type.APPROXIMATE, "DOUBLE", Decimal("0.3333"), 1 / 3, False),
            (Type.FRACTION, "DOUBLE", Decimal("0.333333333333"), 1 / 3, False),
            (Type.DECIMAL, "DECIMAL", Decimal("0.1"), Decimal("0.10"), True),
            (Type.QUOTIENT, "DECIMAL", Decimal("0.33333333333333333333"), Decimal("0.3333333333333333333"), False),
            (Type.BOOLEAN, "BOOLEAN", 1, True, False),
            (Type.TIMESTAMP, "TIMESTAMP", "1970-01-01T00:00:00.000", timestamp(0), True),
            (Type.TIMESTAMP, "TIMESTAMP", "1970-01-01T00:00:00.000", timestamp(0, 1), False),
            (Type.INSTANT, "TIMESTAMP", "1970-01-01T00:00:00.000", timestamp(0).replace(tzinfo=UTC), True),
            (Type.OPAQUE, "ARRAY<DOUBLE>", [Decimal("0.1"), None], [0.1, None], True),
        ]:
            results = Result(["a"], [name], [(actual,)]), Result(["a"], [name], [(expected,)])
            self.assertEqual(not difference([Column("a", of)], *results), agree, (of, actual))
