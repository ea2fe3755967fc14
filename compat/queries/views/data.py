"""The sources that consecutive seeds share, and their records."""

import random
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from decimal import Decimal
from enum import Enum

from .model import Column, Role, Type

ROUNDS = 4
# 2024-01-01T00:00:00Z.
ORIGIN_MS = 1_704_067_200_000
ROUND_MS = 40_000
# Every view has a longer grace period. Only history and the source `delayed` have more disorder.
MAX_DISORDER_MS = 7000
STRINGS = ["a", "b", "ab", "", "B", "a b", "é", "zz"]

# Local times that New York or Berlin skips or repeats, and one before the epoch.
ODD_TIMES = ["2024-03-10 02:30:00", "2024-11-03 01:30:00", "2024-10-27 02:30:00", "1969-12-31 23:59:59.5"]
INT_LIMITS = [-(2**31), -1, 0, 2**31 - 2, 2**31 - 1]
EXTREMES: dict[str, Sequence[int | float | Decimal]] = {
    "INT": INT_LIMITS,
    "BIGINT": [*INT_LIMITS, -(2**63), 3_000_000_000, 2**53, 2**53 + 1, 2**63 - 2, 2**63 - 1],
    "DECIMAL(38, 10)": [Decimal(f"{n}e-10") for n in (1 - 10**38, -5, 0, 1, 15 * 10**9, 10**38 - 2, 10**38 - 1)],
    "DOUBLE": [-sys.float_info.max, -0.0, 0.0, 5e-324, 0.1, 2.0**53, 2.0**63, 1e154, sys.float_info.max],
}
COLUMN_TYPES = {
    **dict.fromkeys(["id", "k", "g", "v"], Type.INTEGER),
    **{"x": Type.DOUBLE, "w": Type.FRACTION, "d": Type.DECIMAL, "s": Type.STRING, "b": Type.BOOLEAN},
    **{"ei": Type.EXTREME_INTEGER, "ed": Type.EXTREME_DECIMAL, "ex": Type.EXTREME_DOUBLE},
    **{"ts": Type.TIMESTAMP, "ms": Type.MILLIS},
}

Value = int | float | Decimal | str | bool | datetime | None


def timestamp(time_ms: int, microseconds: int = 0) -> datetime:
    return datetime(1970, 1, 1) + timedelta(milliseconds=time_ms, microseconds=microseconds)


def milliseconds(time: Value) -> int:
    assert isinstance(time, int | datetime)
    return time if isinstance(time, int) else (time - timestamp(0)) // timedelta(milliseconds=1)


class Kind(Enum):
    STREAM = "STREAM"
    TABLE = "TABLE"
    TOPIC = "TOPIC"


@dataclass(frozen=True)
class Record:
    round: int
    # None is a tombstone.
    values: dict[str, Value] | None
    key: int | None = None
    # None selects the partition of the key.
    partition: int | None = None
    aborted: bool = False
    # The timestamp of a table's record, from any origin. No two are equal.
    time_ms: int | None = None
    # Whether a tombstone is written as the JSON value `null`.
    is_json_null: bool = False


@dataclass
class Source:
    name: str
    kind: Kind
    partitions: int
    # The SQL types of the columns. The first column of a table is its key.
    types: dict[str, str]
    event_time: str | None = None
    records: list[Record] = field(default_factory=list)
    # Whether its records can trail the event time by more than any grace period of a view.
    is_delayed: bool = False

    @property
    def weight(self) -> int:
        """How often queries read it. Only the rows of tables are retracted."""
        return 2 if self.name.startswith("rare") else 8 if self.kind == Kind.TABLE else 3

    def columns(self) -> tuple[Column, ...]:
        # The time of a delayed source is used for groups and partitions, which must not lose rows.
        roles = dict.fromkeys(["id", "k", "g", "s"], Role.KEY)
        roles[self.event_time or ""] = Role.KEY if self.is_delayed else Role.EVENT_TIME
        return tuple(Column(name, COLUMN_TYPES[name], roles.get(name, Role.NONE)) for name in self.types)

    def statement(self) -> str:
        if self.kind == Kind.TOPIC:
            return ""
        columns = ", ".join(f"{name} {sql}{' PRIMARY KEY' * (name == 'id')}" for name, sql in self.types.items())
        properties = f"KAFKA_TOPIC='{self.name}', KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON'"
        properties += f", TIMESTAMP='{self.event_time}'" if self.event_time else ""
        return f"CREATE {self.kind.value} {self.name} ({columns}) WITH ({properties});"

    def rows(self, last_round: int) -> list[dict[str, Value]]:
        records = [record for record in self.records if record.round <= last_round and not record.aborted]
        if self.kind == Kind.TABLE:
            last = {(record.key, record.partition): record for record in records}.values()
            records = list({it.key: it for it in sorted(last, key=lambda it: it.time_ms or 0)}.values())
        return [{"id": record.key, **record.values} for record in records if record.values is not None]


@dataclass(frozen=True)
class DataSet:
    sources: list[Source]
    transactional: bool
    # The rounds before this one are written before the views are created.
    first_live_round: int


class Filler:
    def __init__(self, rng: random.Random, number: int) -> None:
        self.rng, self.transactional = rng, number % 3 == 1
        # Some data sets lack each feature, so that a fault in one does not hide all others.
        self.has_microseconds, self.has_moving_keys = number % 4 != 0, number % 3 != 0
        self.has_json_nulls = number % 2 == 1
        self.null_rate, self.hot_rate = rng.choice([0.05, 0.1, 0.25]), rng.choice([0.1, 0.25, 0.4])

    def time(self, name: str, time_ms: int) -> Value:
        microseconds = self.rng.choice([0, 0, 0, 1, 100, 999]) * self.has_microseconds
        return timestamp(time_ms, microseconds) if name == "ts" else time_ms

    def value(self, source: Source, name: str, now_ms: int) -> Value:
        rng = self.rng
        if name == source.event_time:
            delays = [0, 0, rng.randrange(0, MAX_DISORDER_MS + 1, 500), rng.randrange(3)]
            return self.time(
                name, now_ms - (rng.randrange(0, 90_000, 10_000) if source.is_delayed else rng.choice(delays))
            )
        if rng.random() < self.null_rate:
            return None
        match name:
            case "ei" | "ed" | "ex":
                return rng.choice(EXTREMES[source.types[name]])
            case "w":
                return rng.randrange(-3000, 9000) / 1000
            case "ts" if rng.random() < 0.08:
                return datetime.fromisoformat(rng.choice(ODD_TIMES))
            case "k":
                return 3 if rng.random() < self.hot_rate else rng.randrange(-2, 22)
            case "g":
                return rng.choice([0, 0, 1, 1, 2, 3, 4])
            case "v":
                return rng.randrange(-10, 30)
            case "x":
                return rng.randrange(-12, 40) / 4
            case "d":
                scale = int(source.types[name][-2])
                unit = rng.choice([Decimal("0.5"), Decimal("0.5"), Decimal(1).scaleb(-scale)])
                return (rng.randrange(-6, 20) * unit).quantize(Decimal(1).scaleb(-scale))
            case "s":
                return rng.choice(STRINGS[: rng.choice([3, len(STRINGS)])])
            case "b":
                return rng.random() < 0.6
        return self.time(name, ORIGIN_MS + rng.randrange(0, ROUNDS * ROUND_MS, 1000))

    def fill(self, source: Source, per_round: int, keys: int = 0, first_round: int = 0) -> Source:
        rng, names = self.rng, [name for name in source.types if name != "id"]
        for number in range(first_round, ROUNDS):
            values: dict[str, Value] = {}
            for index in range(per_round):
                now_ms = ORIGIN_MS + number * ROUND_MS + index * ROUND_MS // per_round // 1000 * 1000
                fresh = {name: self.value(source, name, now_ms) for name in names}
                # A row is repeated, unless that would add to the disorder.
                event_time = values.get(source.event_time or "", now_ms)
                is_recent = now_ms - milliseconds(event_time) <= MAX_DISORDER_MS
                values = values if values and is_recent and rng.random() < 0.12 else fresh
                key, partition, is_deleted = None, None, False
                if source.kind == Kind.TABLE:
                    key, is_deleted = 3 if rng.random() < 0.08 else rng.randrange(keys), rng.random() < 0.2
                else:
                    # Time advances in every partition, although the first has most records.
                    partition = index % source.partitions if index % 10 < 5 else 0
                source.records.append(Record(number, None if is_deleted else values, key, partition))
                if self.transactional and rng.random() < 0.15:
                    # If a view saw this event time, all later records would be late.
                    aborted = {name: self.value(source, name, now_ms + 3_600_000) for name in names}
                    is_deleted = key is not None and rng.random() < 0.4
                    source.records.append(Record(number, None if is_deleted else aborted, key, partition, True))
        return source

    def place(self, table: Source) -> None:
        """Gives each record a timestamp, which is sometimes out of order, and may move its key to any partition."""
        rng, count = self.rng, len(table.records)
        for index, record in enumerate(table.records):
            time_ms = (index - (rng.randrange(count) if rng.random() < 0.15 else 0)) * count + index
            partition = (record.key or 0) if rng.random() < 0.6 else rng.randrange(table.partitions)
            table.records[index] = replace(
                record,
                partition=partition % table.partitions if self.has_moving_keys else None,
                time_ms=time_ms,
                is_json_null=record.values is None and self.has_json_nulls and rng.random() < 0.4,
            )


def data_set(number: int) -> DataSet:
    rng = random.Random(f"data set {number}")
    filler = Filler(rng, number)

    def source(name: str, kind: Kind, more: str, event_time: str | None = None) -> Source:
        types = {"id": rng.choice(["INT", "BIGINT"])} if kind == Kind.TABLE else {}
        types |= {column: rng.choice(["INT", "BIGINT"]) for column in "kgv"}
        types |= {"x": "DOUBLE", "d": f"DECIMAL(12, {rng.randint(1, 3)})", "s": "STRING", "b": "BOOLEAN"}
        optional = {"ts": "TIMESTAMP", "ms": "BIGINT", "w": "DOUBLE", "ex": "DOUBLE", "ed": "DECIMAL(38, 10)"}
        optional["ei"] = rng.choice(["INT", "BIGINT", "BIGINT"])
        types |= {column: optional[column] for column in more.split()}
        # The number allows one node to have several data sets.
        return Source(f"{name}{number}", kind, rng.randint(1, 4), types, event_time, is_delayed=name == "delayed")

    types = {"k": "BIGINT", "g": "BIGINT", "v": "BIGINT", "d": "DECIMAL(12, 2)", "s": "STRING", "b": "BOOLEAN"}
    topic = Source(f"logs{number}", Kind.TOPIC, rng.randint(1, 3), {**types, "ms": "BIGINT"})
    # The type of every column can be inferred from this record.
    first: dict[str, Value] = {"k": 1, "g": 1, "v": 1, "d": Decimal("1.25"), "s": "a", "b": True, "ms": ORIGIN_MS}
    topic.records.append(Record(0, first, partition=0))
    # This source is always empty, or is empty at first, or becomes empty.
    rare = source("rare", Kind.STREAM if number % 4 == 0 else Kind.TABLE, "ts")
    if number % 3:
        filler.fill(rare, 8, keys=8, first_round=2 if number % 3 == 1 else 0)
    if number % 3 == 2 and rare.kind == Kind.TABLE:
        rare.records += [Record(ROUNDS - 1, None, key) for key in range(8)]
    sources = [
        filler.fill(source("orders", Kind.STREAM, "ts", "ts"), 50),
        filler.fill(source("clicks", Kind.STREAM, "ts", "ts"), 30),
        filler.fill(source("ticks", Kind.STREAM, "ms", "ms"), 30),
        filler.fill(source("notes", Kind.STREAM, "ts ms ei ed ex"), 25),
        filler.fill(source("delayed", Kind.STREAM, "ts w", "ts"), 20),
        filler.fill(source("accounts", Kind.TABLE, "ts ms w"), 70, keys=90),
        filler.fill(source("products", Kind.TABLE, "ts ei ed ex"), 30, keys=20),
        filler.fill(topic, 25),
        rare,
    ]
    first_live_round = rng.choice([1, 1, 2])
    for each in sources:
        if each.kind == Kind.TABLE:
            filler.place(each)
        elif each.event_time and number % 2 == 1:
            # A row that exists when a view is created is never late, so the history may be in reverse order.
            count = sum(record.round < first_live_round for record in each.records)
            each.records[:count] = sorted(reversed(each.records[:count]), key=lambda record: record.round)
    return DataSet(sources, filler.transactional, first_live_round)
