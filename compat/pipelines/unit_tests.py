"""Tests of the oracle, the generator and the shrinker, so that a passing seed is meaningful."""

import unittest
from dataclasses import replace
from decimal import Decimal

from . import records, time_keys
from .databases import Definition
from .generate import Options, generate
from .history import SOURCES, Change, Prepared, Risk
from .oracle import (
    Comparison,
    Fault,
    SourceTable,
    flat_events,
    implied_rows,
    judge_failure,
    judge_retention,
    unstable_keys,
)
from .pipeline import appended_events
from .shrink import shrink
from .topics import Event, Record
from .values import DAY, Column, Microseconds, Row

SETTINGS = replace(generate(3, Options()).settings, time_mode="adaptive", binary_mode="hex")
DEEP = [generate(seed, Options()) for seed in range(1, 201) if seed % 50]
ROW = {"uid": 1, "rev": 2, "id": 3}
EVENT = Event(0, "c", {"id": 3}, b"3", ROW)


def comparison() -> Comparison:
    table = SourceTable("t1")
    table.observe(Definition(tuple(Column(name, "int", "integer", 0) for name in ROW), frozenset({"id"})), [ROW])
    return Comparison("jdbc", table, SETTINGS)


class OracleTest(unittest.TestCase):
    def test_only_equal_values_are_equal(self) -> None:
        for family, source, equal, different in (
            ("decimal", Decimal("9" * 38), "9" * 38, "9" * 37 + "8"),
            ("integer", None, None, 0),
            ("double", 1234567.89, 1234567.89, 1234567.875),
            ("text", "00501", b"00501", 501),
            ("bytes", b"a\0", "6100", "61"),
            ("json", "null", " null", None),
            ("time", "-00:00:01.5", -1500, 1500),
            ("date", "0001-01-01 BC", -719528, -719162),
            ("interval", "PT1H", 3_600_000_000, "P1MT1H"),
            ("datetime", "1970-01-02 00:00:00.001", Microseconds(DAY + 1000), Microseconds(DAY)),
            ("instant", "2026-03-04 15:30:00+09", "2026-03-04T06:30:00.000Z", "2026-03-04T15:30:00Z"),
        ):
            with self.subTest(family):
                column = Column("c", family, family, 3)
                self.assertTrue(comparison().is_equal(column, source, equal))
                self.assertFalse(comparison().is_equal(column, source, different))

    def test_every_difference_of_rows_is_a_fault(self) -> None:
        cases: list[tuple[list[Row], list[str]]] = [
            ([ROW], []),
            ([], ["missing row"]),
            ([ROW, ROW], ["extra row"]),
            ([ROW | {"rev": 1}], ["wrong revision"]),
            ([ROW | {"id": 4}], ["wrong value"]),
        ]
        for rows, kinds in cases:
            self.assertEqual([fault.kind for fault in comparison().state(rows)], kinds)

    def test_a_zero_date_and_a_null_array_have_no_substitute(self) -> None:
        for found in (None, 0):
            self.assertFalse(comparison().is_equal(Column("c", "date", "date", 0), "0000-00-00", found))
        self.assertFalse(comparison().is_equal(Column("c", "int[]", "integer", 0, is_array=True), None, []))

    def test_only_an_event_may_have_a_later_toasted_value_or_a_declared_placeholder(self) -> None:
        compared = replace(comparison(), connector="capture", table=SourceTable("t1"))
        definition = comparison().table.definition
        definition = replace(definition, columns=(*definition.columns, Column("c", "text", "text", 0)))
        rows = [ROW | {"rev": revision, "c": letter * 3000} for revision, letter in enumerate("abc")]
        for row in rows:
            compared.table.observe(definition, [row])
        placeholder = "__debezium_unavailable_value"
        for value, is_superseded, faults in (
            ("c" * 3000, False, 0),
            ("a" * 3000, False, 1),
            (placeholder, True, 0),
            (placeholder, False, 1),
            (None, True, 1),
        ):
            event = replace(EVENT, row=rows[1] | {"c": value}, is_superseded=is_superseded)
            self.assertEqual(len(list(compared.versions([event]))), faults)
        self.assertTrue(list(compared.state([rows[2] | {"c": placeholder}])))

    def test_only_a_tombstone_deletes_a_flat_row(self) -> None:
        for value, count in ((None, 0), (b"null", 1)):
            written = [Record(b"k", b'{"uid": 1, "rev": 2, "id": 3}'), Record(b"k", value)]
            self.assertEqual(len(implied_rows(flat_events(comparison().table, written))), count)

    def test_a_topic_must_be_compacted_no_sooner_than_the_retention(self) -> None:
        for policy, lag, faults in (("compact", 7, 0), ("compact", 6, 1), ("delete", 7, 1), ("compact,delete", 7, 1)):
            properties = {"cleanup.policy": policy, "min.compaction.lag.ms": str(lag)}
            self.assertEqual(len(list(judge_retention("t1", properties, 7))), faults)

    def test_a_prepared_table_may_lack_only_rejected_records(self) -> None:
        for stored, tolerates_errors, is_running, kinds in (
            ({0: "7.25", 1: "1.1", 2: "1.10", 3: "8.75"}, False, True, []),
            ({0: "7.25", 1: "1.1"}, False, False, []),
            ({0: "7.25", 2: "1.10"}, False, False, ["missing row"]),
            ({0: "7.25", 3: "8.75"}, True, True, []),
            ({0: "7.25"}, True, True, ["missing row"]),
            ({0: "7.25", 2: "1.1", 3: "8.75"}, True, True, ["wrong value"]),
        ):
            table = records.PreparedTable(Prepared("numeric-keys", tolerates_errors), "postgresql")
            while table.next_record():
                pass
            rows = [{"nr": nr, records.KEY: Decimal(key)} for nr, key in stored.items()]
            self.assertEqual([fault.kind for fault in table.faults(rows, is_running)], kinds)

    def test_a_mirror_may_repeat_records_but_not_change_them(self) -> None:
        mirror = records.Mirror()
        first, second = mirror.next_record(), mirror.next_record()
        self.assertFalse(list(mirror.faults([first, first, second])))
        for copies in ([first], [second, first], [first, replace(second, headers=())]):
            self.assertTrue(list(mirror.faults(copies)))

    def test_a_failure_requires_a_risk_and_a_complete_message(self) -> None:
        risks, error = [Risk("t1", ("c2",), ("jdbc",))], "table t1, column c2: too long; widen the column"
        self.assertFalse(list(judge_failure("jdbc", error, risks)))
        self.assertTrue(list(judge_failure("iceberg", error, risks)))
        for part in ("c2", "widen"):
            self.assertTrue(list(judge_failure("jdbc", error.replace(part, "x"), risks)))
        for table, faults in (("t1", 0), ("t11", 1)):
            self.assertEqual(len(list(judge_failure("jdbc", error, [Risk(table)]))), faults)

    def test_appended_rows_apply_by_key_in_offset_order(self) -> None:
        events = [EVENT, replace(EVENT, offset=1)]
        insert, delete = ROW | {"__offset": 0, "__deleted": "false"}, {"id": 3, "__offset": 1, "__deleted": "true"}
        self.assertEqual(implied_rows(appended_events([insert, delete, insert], events)), [])
        self.assertEqual(implied_rows(appended_events([insert, delete | {"id": 4}], events)), [insert])

    def test_key_bytes_must_not_change(self) -> None:
        for key, faults in ((b"3", 0), (b"3 ", 1)):
            events = [EVENT, replace(EVENT, key_bytes=key)]
            self.assertEqual(len(list(unstable_keys(comparison().table, events, bytes.decode))), faults)


class GeneratorTest(unittest.TestCase):
    def test_a_seed_determines_its_history(self) -> None:
        self.assertEqual(generate(7, Options()), generate(7, Options()))
        self.assertNotEqual(generate(7, Options()), generate(13, Options()))

    def test_each_source_has_a_seed_with_300_tables(self) -> None:
        histories = [generate(seed, Options()) for seed in (50, 100, 150)]
        found = {history.settings.source: len(history.tables) for history in histories}
        self.assertEqual(found, dict.fromkeys(SOURCES, 300))

    def test_the_deep_seeds_have_every_worker_time_key_and_prepared_table(self) -> None:
        settings = [history.settings for history in DEEP]
        self.assertEqual(len({(each.source, each.worker, each.converter) for each in settings}), 12)
        self.assertEqual({each.time_keys for each in settings}, {"", *time_keys.KINDS})
        self.assertEqual(len({case for each in settings for case in each.prepared}), 2 * len(records.CASES))

    def test_most_seeds_use_the_defaults_and_cannot_stop_change_capture(self) -> None:
        stoppable = [
            any(
                "capture" in risk.connectors
                for step in history.steps
                if isinstance(step, Change)
                for risk in step.risks
            )
            for history in DEEP
        ]
        self.assertLess(sum(stoppable), len(DEEP) / 3)
        self.assertLess(sum(history.settings.sets_representations for history in DEEP), len(DEEP) / 3)

    def test_shrinking_keeps_only_the_cause_and_its_table(self) -> None:
        history = generate(7, Options())
        create, *_, cause = (step for step in history.steps if isinstance(step, Change) and step.tables == ("t1",))
        short = shrink(history, Fault("jdbc", "missing row", "t1"), lambda each: cause in each.steps, 600)
        self.assertEqual((short.steps, short.settings.sinks), ((create, cause), ("jdbc",)))
