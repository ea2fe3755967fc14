"""The JDBC source: on a table with columns of many types, or with a `query` in which many rows share a position."""

import random
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from .column_types import Type, Values, quoted, types_of
from .databases import ERRORS, Database
from .history import Polling, Risk, Settings
from .oracle import Fault
from .topics import Event
from .values import DAY, INFINITE_DAYS, INFINITIES, Column, Microseconds, of_source, of_target, parse_time

POLL = "poll"
TABLE = "polled"
ROWS_PER_WRITE, TYPES_PER_TABLE, POLL_INTERVAL_MS = 12, 16, 50
# The microseconds in one unit of Connect's and Debezium's logical types.
UNITS = {"Date": DAY, "Time": 1000, "Timestamp": 1000, "MicroTime": 1, "MicroTimestamp": 1}
TIMES, MICROSECONDS = re.compile(r"(time|timestamp|timestamptz|datetime)(\(\d\))?"), re.compile(r"\.\d{4}")
MODES = ("incrementing", "timestamp", "timestamp+incrementing")
# Each returns all rows, with the columns nr, id and ts.
QUERIES = (
    f"SELECT * FROM {TABLE};",
    f"SELECT * FROM {TABLE} -- it's everything",
    f"SELECT * FROM {TABLE} WHERE nr % 2 = 0 OR nr % 2 = 1",
    f"SELECT * FROM {TABLE} WHERE nr % 2 = 0 UNION ALL SELECT * FROM {TABLE} WHERE nr % 2 = 1",
    f"SELECT * FROM (SELECT * FROM {TABLE} WHERE nr >= 0) t",
    f"SELECT a.nr, a.id, a.ts FROM {TABLE} a JOIN {TABLE} b ON a.nr = b.nr",
    f"SELECT nr, 1000 * id AS id, ts FROM {TABLE}",
    f"SELECT nr, id, ts FROM {TABLE} GROUP BY nr, id, ts ORDER BY nr DESC",
)
SUFFIXES = ("", "LIMIT 1", "LIMIT 5;", "ORDER BY 1 DESC LIMIT 7 -- newest first", "LIMIT 5 FOR UPDATE")


def choose(rng: random.Random, source: str, has_query: bool, types: re.Pattern[str]) -> Polling:
    mode, query = rng.choice(MODES), rng.choice(QUERIES)
    # PostgreSQL cannot lock the rows of a union or a group.
    suffix = rng.choice(SUFFIXES[:-1] if "UNION" in query or "GROUP" in query else SUFFIXES)
    kinds = [kind for kind in types_of(source) if types.search(kind.name)]
    limits = [(kind.name, value) for kind in kinds for value in limits_of(kind)]
    if has_query or not limits:
        return Polling(mode, query, suffix) if has_query else Polling(mode)
    usable = [kind.name for kind in kinds if values_of(kind)]
    names = rng.sample(usable, min(len(usable), TYPES_PER_TABLE))
    precise = [limit for limit in limits if MICROSECONDS.search(limit[1]) and TIMES.fullmatch(limit[0])]
    name, limit = rng.choice(rng.choice((limits, precise or limits)))
    return Polling(mode, types=(*names, name), limit=limit)


def limits_of(kind: Type) -> Values:
    """The values that Connect's own type for a column may be unable to represent."""
    if TIMES.fullmatch(kind.name):
        beyond = re.compile(rf"{MICROSECONDS.pattern}|^'(-|24:|838:)")
        return (*kind.limits, *filter(beyond.search, kind.values))
    return kind.limits + {"year": ("0",), "bigint unsigned": kind.optional}.get(kind.name, ())


def values_of(kind: Type) -> Values:
    return tuple(value for value in kind.values + kind.optional if value not in limits_of(kind))


def with_unit(value: Any, logical_type: str) -> Any:
    unit = UNITS.get(logical_type.rpartition(".")[2])
    if not unit or not isinstance(value, int) or value in (INFINITE_DAYS if unit == DAY else INFINITIES):
        return value
    return Microseconds(value * unit)


class PolledTable:
    def __init__(self, source: Database, polling: Polling, settings: Settings) -> None:
        self.source, self.polling, self.count = source, polling, 0
        self.settings = replace(settings, binary_mode="bytes")
        kinds = {kind.name: kind for kind in types_of(source.kind)}
        self.values = [("NULL", *values_of(kinds[name])) for name in polling.types]
        is_postgresql = source.kind == "postgresql"
        if polling.query:
            columns = ["id int NOT NULL", f"ts {'timestamp' if is_postgresql else 'datetime'} NOT NULL"]
        elif is_postgresql:
            columns = ["id serial", "ts timestamptz(3) NOT NULL DEFAULT now()"]
        else:
            columns = ["id int AUTO_INCREMENT UNIQUE", "ts timestamp(3) NOT NULL DEFAULT now(3)"]
        columns += [f"p{at} {name} NULL" for at, name in enumerate(polling.types)]
        source.run(f"CREATE TABLE {TABLE} (nr int PRIMARY KEY, {', '.join(columns)})")

    def topic(self, connector: str) -> str:
        return connector if self.polling.query else connector + TABLE

    def properties(self, connector: str) -> dict[str, str]:
        query = {"query": self.polling.query, "query.suffix": self.polling.suffix, "batch.max.rows": "2"}
        return self.source.jdbc_properties() | {
            "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector",
            "topic.prefix": connector,
            "mode": self.polling.mode,
            "incrementing.column.name": "id",
            "timestamp.column.name": "ts",
            "poll.interval.ms": str(POLL_INTERVAL_MS),
            **(query if self.polling.query else {"table.include.list": rf".*\.{TABLE}"}),
        }

    def write(self, session: Database) -> None:
        """For a query, three rows share an ID, and six a timestamp."""
        numbers = range(self.count, self.count + ROWS_PER_WRITE)
        if self.polling.query:
            rows = [(nr, nr // 3, f"'2020-01-01 00:{nr // 360:02}:{nr // 6 % 60:02}'") for nr in numbers]
            texts = [", ".join(map(str, row)) for row in rows]
        else:
            values = ((f"{nr}, DEFAULT, DEFAULT", *(each[nr % len(each)] for each in self.values)) for nr in numbers)
            texts = [", ".join(row) for row in values]
        session.run(f"INSERT INTO {TABLE} VALUES ({'), ('.join(texts)})")
        self.count += ROWS_PER_WRITE

    def write_limit(self, connector: str) -> Risk:
        column = f"p{len(self.values) - 1}"
        self.source.run(f"INSERT INTO {TABLE} (nr, {column}) VALUES ({self.count}, {self.polling.limit})")
        self.count += 1
        return Risk(TABLE, (column,), (connector,))

    def has_late_commits(self) -> bool:
        """Only PostgreSQL shows a reader that an older transaction is open."""
        return self.source.kind == "postgresql" and not self.polling.query

    def has_last_position(self, events: list[Event]) -> bool:
        return any(event.row["nr"] >= self.count - 3 for event in events)

    def is_equal(self, column: Column, nr: int, source: object, found: object) -> bool:
        if column.family == "bits" and isinstance(found, bytes):
            return source == int.from_bytes(found)
        if column.declared.startswith("year") and isinstance(found, Microseconds):
            return found.count == parse_time(f"{source:04}-01-01")
        if of_source(column, source, self.settings) == of_target(column, found, self.settings):
            return True
        if not isinstance(found, str) or self.source.kind != "postgresql":
            return False
        # PostgreSQL reads the text of any type.
        try:
            condition = f"{column.name}::text = {quoted(found)[0]}::{column.declared}::text"
            return bool(self.source.run(f"SELECT 1 FROM {TABLE} WHERE nr = {nr} AND {condition}"))
        except ERRORS:
            return False

    def wrong_values(self, connector: str, events: list[Event]) -> Iterator[Fault]:
        columns = self.source.definition(TABLE).columns
        rows = {row["nr"]: row for row in self.source.rows(TABLE, columns)}
        # A query can compute its own ID.
        for event in () if self.polling.query else events:
            nr = event.row["nr"]
            for column in columns:
                source = rows[nr][column.name]
                found = with_unit(event.row.get(column.name), event.types.get(column.name, ""))
                if not self.is_equal(column, nr, source, found):
                    text = f"{found!r:.200}" if column.name in event.row else "no such column"
                    detail = f"{column.declared:.60} is {source!r:.200}, found {text}"
                    yield Fault(connector, "wrong value", TABLE, column.name, detail)

    def faults(self, connector: str, events: list[Event], may_repeat: bool) -> Iterator[Fault]:
        """The rows of the last write may still be on their way."""
        counts = Counter(event.row["nr"] for event in events)
        if lost := [nr for nr in range(self.count - ROWS_PER_WRITE) if not counts[nr]]:
            yield Fault(connector, "lost rows", TABLE, detail=f"{self.polling.mode}: {lost}")
        if not may_repeat and (repeated := [nr for nr, count in counts.items() if count > 1]):
            yield Fault(connector, "repeated rows", TABLE, detail=f"{self.polling.mode}: {repeated}")
