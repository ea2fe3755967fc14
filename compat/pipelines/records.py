"""Records that the test produces itself: for JDBC sinks whose tables already exist, and for a mirror."""

import json
import random
import re
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal

from .databases import Database
from .history import Prepared, Risk
from .oracle import Fault
from .ottla import JSON, STRING
from .topics import Record
from .values import Row, parse_time

MIRROR, MIRRORED, MIRROR_COPY = "mirror", "plain", "origin.plain"
KEY, VALUE = "code", "reading"


@dataclass(frozen=True)
class Case:
    """Strings for one column of a table."""

    column: str
    # The type of the column in PostgreSQL, and in MySQL and MariaDB.
    types: tuple[str, str]
    # The column can store these. The first precedes the others, and the second follows them.
    exact: tuple[str, str]
    # The column would change at least one of these, or store two of them as one key.
    others: tuple[str, ...]


CASES = {
    "numeric-keys": Case(KEY, ("numeric", "decimal(9,2)"), ("7.25", "8.75"), ("1.1", "1.10")),
    "padded-keys": Case(KEY, ("int", "int"), ("7", "8"), ("501", "00501")),
    "nanosecond-keys": Case(
        KEY,
        ("timestamptz", "datetime(6)"),
        ("2026-03-04 15:30:00.000001", "2026-03-05 15:30:00.000001"),
        ("2026-01-01 00:00:00.000000100", "2026-01-01 00:00:00.000000200"),
    ),
    "latin1-keys": Case(KEY, ("text", "varchar(20) COLLATE utf8mb4_bin"), ("Meier", "Schulz"), ("Müller", "Möller")),
    "offsets": Case(
        VALUE,
        ("timestamp", "datetime(6)"),
        ("2026-03-04 15:30:00", "2026-03-05 15:30:00"),
        ("2026-01-01T10:00:00+09:00", "2026-06-30T23:30:00.5-03:30", "2026-01-01T10:00:00Z"),
    ),
    "fractions": Case(
        VALUE,
        ("timestamp(0)", "datetime"),
        ("2026-03-04 15:30:00", "2026-03-05 15:30:00"),
        ("2026-12-31T23:59:59.6",),
    ),
    "padded-numbers": Case(VALUE, ("int", "int"), ("7", "8"), ("00501",)),
}


def choose(rng: random.Random) -> tuple[Prepared, ...]:
    return tuple(Prepared(name, rng.random() < 0.5) for name in rng.sample(list(CASES), 3))


def exact(text: str) -> object:
    """A time as nanoseconds in UTC. Any other string must keep its notation."""
    if not re.match(r"\d{4}-", text):
        return text
    fraction = re.search(r"\.\d+", text)
    return parse_time(re.sub(r"\.\d+", "", text)), Decimal(fraction[0] if fraction else 0)


class PreparedTable:
    """A topic, a JDBC sink and a table, all with the same name. Each record has its own key."""

    def __init__(self, prepared: Prepared, kind: str) -> None:
        self.name, self.case = prepared.case.replace("-", "_"), CASES[prepared.case]
        self.tolerates_errors, self.is_postgresql = prepared.tolerates_errors, kind == "postgresql"
        self.texts = (self.case.exact[0], *self.case.others, self.case.exact[1])
        # Converting a UTC offset is no loss, so the sink has no reason to reject one.
        self.required = self.texts if prepared.case == "offsets" else self.case.exact
        self.count = 0

    def definition(self) -> str:
        kinds = {KEY: "varchar(9)", VALUE: "varchar(9)", self.case.column: self.case.types[not self.is_postgresql]}
        return f"CREATE TABLE {self.name} ({KEY} {kinds[KEY]} PRIMARY KEY, {VALUE} {kinds[VALUE]}, nr int)"

    def risks(self) -> list[Risk]:
        if self.tolerates_errors or self.required == self.texts:
            return []
        # A converter rejects invalid text, and knows only the topic.
        return [Risk(self.name, () if self.name == "latin1_keys" else (self.case.column,), (self.name,))]

    def properties(self, database: Database) -> dict[str, str]:
        return database.jdbc_properties() | {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            "topics": self.name,
            "insert.mode": "upsert",
            "pk.mode": "record_key",
            "pk.fields": KEY,
            "key.converter": STRING,
            "value.converter": JSON,
            **({"errors.tolerance": "all"} if self.tolerates_errors else {}),
        }

    def next_record(self) -> Record | None:
        if self.count == len(self.texts):
            return None
        row = {KEY: f"k{self.count}", VALUE: "v", self.case.column: self.texts[self.count]}
        fields = [{"field": VALUE, "type": "string"}, {"field": "nr", "type": "int32"}]
        value = {"schema": {"type": "struct", "fields": fields}, "payload": {VALUE: row[VALUE], "nr": self.count}}
        self.count += 1
        return Record(row[KEY].encode("latin1"), json.dumps(value).encode())

    def faults(self, rows: list[Row], is_running: bool) -> Iterator[Fault]:
        found = {row["nr"]: str(row[self.case.column]) for row in rows}
        for nr, text in enumerate(self.texts[: self.count]):
            if nr in found and exact(found[nr]) != exact(text):
                yield Fault(self.name, "wrong value", self.name, self.case.column, f"{text!r}, found {found[nr]!r}")
            is_due = is_running or nr < max(found, default=0)
            if nr not in found and is_due and (text in self.required or not self.tolerates_errors):
                yield Fault(self.name, "missing row", self.name, detail=f"{text!r}, found {found}")


class Mirror:
    """A topic that a connector copies within the cluster."""

    CONTENTS = (b'{"a":1}', b"M\xfcller", b"", None, b"\0\0\0\0\1\xff", b"null", b'"1.10"')

    def __init__(self) -> None:
        self.records: list[Record] = []

    def properties(self, address: str) -> dict[str, str]:
        return {
            "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            "source.cluster.alias": MIRROR_COPY.partition(".")[0],
            "source.cluster.bootstrap.servers": address,
            "target.cluster.bootstrap.servers": address,
            "topics": MIRRORED,
            "replication.factor": "1",
            "offset-syncs.topic.replication.factor": "1",
        }

    def next_record(self) -> Record:
        """Records differ in their timestamps, which identify duplicates."""
        count = len(self.records)
        key, value, header = (self.CONTENTS[(count + shift) % len(self.CONTENTS)] for shift in (1, 0, 2))
        timestamp = self.records[-1].timestamp + 1 if self.records else Record.now()
        self.records.append(Record(key, value, (("h", header), ("h", b"1.10")), timestamp))
        return self.records[-1]

    def is_copied(self, copies: list[Record]) -> bool:
        return any(copy.timestamp == self.records[-1].timestamp for copy in copies)

    def faults(self, copies: list[Record]) -> Iterator[Fault]:
        distinct = list(dict.fromkeys(copies))
        if len(distinct) != len(self.records):
            yield Fault(MIRROR, "wrong records", MIRRORED, detail=f"{len(distinct)} instead of {len(self.records)}")
        for record, copy in zip(self.records, distinct, strict=False):
            if record != copy:
                yield Fault(MIRROR, "wrong bytes", MIRRORED, detail=f"{record}, found {copy}")
