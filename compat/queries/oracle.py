"""Computes expected results with DuckDB, and compares them with those of the persistent queries."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import duckdb

from .generate import Pipeline
from .inputs import REPLACE_STEP, delays
from .model import Aggregation, Query, WindowAggregation

# The values of Query.columns. The IDs of a window are a sorted tuple.
Row = tuple[Any, ...]
MAX_PRINTED_ROWS = 4
DATABASE = duckdb.connect(config={"threads": 1})


@dataclass(frozen=True)
class Expected:
    rows: list[Row]
    pull_rows: list[Row]
    late_records: range


def literal(value: object) -> str:
    return "NULL" if value is None else str(list(value) if isinstance(value, tuple) else value)


def new_filter_scope(query: Query, changed_keys: Iterable[int | None]) -> str:
    """A new filter applies to later records. The aggregate of a table is correct only if it applies to all rows."""
    if not query.reads_table:
        return f"step >= {REPLACE_STEP}"
    return "true" if isinstance(query, Aggregation) else f"a.k IN [{', '.join(map(literal, changed_keys))}]"


class Oracle:
    """The results for the input before a step."""

    def __init__(self, pipeline: Pipeline, step: int) -> None:
        self.connection = DATABASE.cursor()
        for source in pipeline.sources:
            delay = delays(source, pipeline.sources, pipeline.shape)
            rows = [
                (r.k, r.g, r.v, number, r.time, delay[number], r.step, int(r.tombstone))
                for number, r in enumerate(source.records, 1)
                if r.is_readable and r.step < step
            ]
            self.load("records", ("k", "g", "v", "id", "t", "delay", "step", "tombstone"), rows)
            select = "SELECT * EXCLUDE tombstone FROM records"
            if source.is_table:
                select = "SELECT k, g, v FROM (SELECT DISTINCT ON (k) * FROM records WHERE k NOTNULL ORDER BY id DESC)"
            self.connection.execute(f"CREATE TEMP TABLE {source.name} AS {select} WHERE tombstone = 0")

    def load(self, table: str, columns: Sequence[str], rows: Sequence[Row]) -> None:
        types = ", ".join(f"{column} BIGINT{'[]' * (column == 'ids')}" for column in columns)
        self.connection.execute(f"CREATE OR REPLACE TEMP TABLE {table} ({types})")
        if values := ", ".join(f"({', '.join(map(literal, row))})" for row in rows):
            self.connection.execute(f"INSERT INTO {table} VALUES {values}")

    def expect(self, query: Query, actual: Sequence[Row], changed_keys: Iterable[int | None] | None) -> Expected:
        """Call this for the queries in their order, because each one reads the expected rows of the previous one.

        `changed_keys` are the keys of the query's input since its filter was replaced, or None if it was not.
        """
        condition = query.where or "true"
        if changed_keys is not None:
            condition = f"if({new_filter_scope(query, changed_keys)}, {query.new_where}, {condition})"
        self.load("actual", query.columns, actual)
        self.connection.execute(f"CREATE OR REPLACE TEMP TABLE {query.name} AS {query.batch(condition)}")
        rows = self.connection.execute(f"SELECT {', '.join(query.columns)} FROM {query.name}").fetchall()
        [(fewest, most)] = self.connection.execute(query.late_records(condition)).fetchall()
        rows = [tuple(tuple(value) if isinstance(value, list) else value for value in row) for row in rows]
        pull_rows = rows
        if query.reads_table and query.new_where and changed_keys is not None:
            # A pull query applies the new filter to all rows, including those that have not changed in the topic.
            pull_rows = self.connection.execute(query.batch(query.new_where)).fetchall()
        return Expected(rows, pull_rows, range(fewest, most + 1))


def difference(query: Query, actual: Iterable[Row], expected: Iterable[Row]) -> str:
    """Describes the first rows that differ. The text is empty if there are none."""
    if isinstance(query, Aggregation) and query.reads_table and not query.having:
        # As in ksqlDB, a group whose rows have all been removed remains, with a count and a sum of 0.
        actual = [row for row in actual if row[1:] != (0, 0)]
    got, wanted, lines = Counter(actual), Counter(expected), []
    for title, rows in (("missing", wanted - got), ("unexpected", got - wanted)):
        for row in sorted(rows.elements(), key=str)[:MAX_PRINTED_ROWS]:
            lines.append(
                f"  {title}: " + " ".join(f"{c}={literal(v)}" for c, v in zip(query.columns, row, strict=True))
            )
    summary = f"{(wanted - got).total()} of {wanted.total()} rows are missing, and {(got - wanted).total()} unexpected"
    return "\n".join([summary, *lines]) if lines else ""


def pull_difference(query: Query, actual: list[Row], expected: list[Row], open_windows: bool) -> str:
    """A pull query may omit expired windows. With `open_windows`, it may add those that EMIT FINAL has not emitted."""
    if isinstance(query, WindowAggregation):
        start, end = query.columns.index("ws"), query.columns.index("we")
        if open_windows and query.final:
            actual = [row for row in actual if row[end] < query.closing_ms]
        expected = [row for row in expected if row[start] > query.retained_after_ms or row in actual]
    return difference(query, actual, expected)
