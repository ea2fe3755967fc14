"""The sources that consecutive seeds share, and their records."""

import random
from dataclasses import dataclass, field
from decimal import Decimal
from enum import Enum

from .model import Column, Role, Type

ROUNDS = 4
# 2024-01-01T00:00:00Z.
ORIGIN_MS = 1_704_067_200_000
ROUND_MS = 40_000
# No record is late, because every view has a longer grace period.
MAX_DISORDER_MS = 7000
STRINGS = ["a", "b", "ab", "", "B", "a b", "é", "zz"]

Value = int | float | Decimal | str | bool | None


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
    # A record with a key is partitioned by it.
    partition: int | None = None
    aborted: bool = False


@dataclass
class Source:
    name: str
    kind: Kind
    partitions: int
    # The SQL types of the columns. The first column of a table is its key.
    types: dict[str, str]
    event_time: str | None = None
    records: list[Record] = field(default_factory=list)

    @property
    def weight(self) -> int:
        """How often queries read it. Only the rows of tables are retracted."""
        return 2 if self.name == "rare" else 8 if self.kind == Kind.TABLE else 3

    def columns(self) -> tuple[Column, ...]:
        types = {"k": Type.INTEGER, "g": Type.INTEGER, "id": Type.INTEGER, "v": Type.INTEGER, "x": Type.DOUBLE}
        types |= {"d": Type.DECIMAL, "s": Type.STRING, "b": Type.BOOLEAN, "ts": Type.TIMESTAMP, "ms": Type.MILLIS}
        roles = dict.fromkeys(["id", "k", "g", "s"], Role.KEY) | {self.event_time or "": Role.EVENT_TIME}
        return tuple(Column(name, types[name], roles.get(name, Role.NONE)) for name in self.types)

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
            records = list({record.key: record for record in records}.values())
        return [{"id": record.key, **record.values} for record in records if record.values is not None]


@dataclass(frozen=True)
class DataSet:
    sources: list[Source]
    transactional: bool
    # The rounds before this one are written before the views are created.
    first_live_round: int


class Filler:
    def __init__(self, rng: random.Random, transactional: bool) -> None:
        self.rng, self.transactional = rng, transactional
        self.null_rate, self.hot_rate = rng.choice([0.05, 0.1, 0.25]), rng.choice([0.1, 0.25, 0.4])

    def value(self, source: Source, name: str, now_ms: int) -> Value:
        rng = self.rng
        if name == source.event_time:
            return now_ms - rng.choice([0, 0, rng.randrange(0, MAX_DISORDER_MS + 1, 500), rng.randrange(3)])
        if rng.random() < self.null_rate:
            return None
        match name:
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
        return ORIGIN_MS + rng.randrange(0, ROUNDS * ROUND_MS, 1000)

    def fill(self, source: Source, per_round: int, keys: int = 0, first_round: int = 0) -> Source:
        rng, names = self.rng, [name for name in source.types if name != "id"]
        for number in range(first_round, ROUNDS):
            values: dict[str, Value] = {}
            for index in range(per_round):
                now_ms = ORIGIN_MS + number * ROUND_MS + index * ROUND_MS // per_round // 1000 * 1000
                fresh = {name: self.value(source, name, now_ms) for name in names}
                # A row is repeated, unless that would add to the disorder.
                event_time = values.get(source.event_time or "", now_ms)
                is_recent = isinstance(event_time, int) and now_ms - event_time <= MAX_DISORDER_MS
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


def data_set(number: int) -> DataSet:
    rng = random.Random(f"data set {number}")
    filler = Filler(rng, transactional=number % 3 == 1)

    def source(name: str, kind: Kind, times: str, event_time: str | None = None) -> Source:
        types = {"id": rng.choice(["INT", "BIGINT"])} if kind == Kind.TABLE else {}
        types |= {column: rng.choice(["INT", "BIGINT"]) for column in "kgv"}
        types |= {"x": "DOUBLE", "d": f"DECIMAL(12, {rng.randint(1, 3)})", "s": "STRING", "b": "BOOLEAN"}
        types |= {column: {"ts": "TIMESTAMP", "ms": "BIGINT"}[column] for column in times.split()}
        return Source(name, kind, rng.randint(1, 4), types, event_time)

    types = {"k": "BIGINT", "g": "BIGINT", "v": "BIGINT", "d": "DECIMAL(12, 2)", "s": "STRING", "b": "BOOLEAN"}
    topic = Source("logs", Kind.TOPIC, rng.randint(1, 3), {**types, "ms": "BIGINT"})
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
        filler.fill(source("notes", Kind.STREAM, "ts ms"), 25),
        filler.fill(source("accounts", Kind.TABLE, "ts ms"), 70, keys=90),
        filler.fill(source("products", Kind.TABLE, "ts"), 30, keys=20),
        filler.fill(topic, 25),
        rare,
    ]
    return DataSet(sources, filler.transactional, rng.choice([1, 1, 2]))
