"""The JDBC source with a `query` and a `query.suffix`, on a table in which many rows share a position."""

import random
from collections import Counter
from collections.abc import Iterator

from .databases import PASSWORD, USER, Database
from .history import Polling
from .oracle import Fault
from .topics import Event

POLL = "poll"
TABLE = "polled"
ROWS_PER_WRITE = 12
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


def choose(rng: random.Random) -> Polling:
    query = rng.choice(QUERIES)
    # PostgreSQL cannot lock the rows of a union or a group.
    suffixes = SUFFIXES[:-1] if "UNION" in query or "GROUP" in query else SUFFIXES
    return Polling(rng.choice(MODES), query, rng.choice(suffixes))


class PolledTable:
    def __init__(self, source: Database, polling: Polling) -> None:
        self.source, self.polling, self.count = source, polling, 0
        kind = "timestamp" if source.kind == "postgresql" else "datetime"
        source.run(f"CREATE TABLE {TABLE} (nr int PRIMARY KEY, id int NOT NULL, ts {kind} NOT NULL)")

    def properties(self, topic: str) -> dict[str, str]:
        return {
            "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector",
            "connection.url": f"jdbc:{self.source.kind}://127.0.0.1:{self.source.port}/{self.source.name}",
            "connection.user": USER,
            "connection.password": PASSWORD,
            "topic.prefix": topic,
            "mode": self.polling.mode,
            "query": self.polling.query,
            "query.suffix": self.polling.suffix,
            "incrementing.column.name": "id",
            "timestamp.column.name": "ts",
            "poll.interval.ms": "20",
            "batch.max.rows": "2",
        }

    def write(self) -> None:
        """Three rows share an ID, and six a timestamp."""
        numbers = range(self.count, self.count + ROWS_PER_WRITE)
        rows = (f"({nr}, {nr // 3}, '2020-01-01 00:{nr // 360:02}:{nr // 6 % 60:02}')" for nr in numbers)
        self.source.run(f"INSERT INTO {TABLE} VALUES {', '.join(rows)}")
        self.count += ROWS_PER_WRITE

    def has_last_position(self, events: list[Event]) -> bool:
        return any(event.row["nr"] >= self.count - 3 for event in events)

    def faults(self, connector: str, events: list[Event], may_repeat: bool) -> Iterator[Fault]:
        """The rows of the last write may still be on their way."""
        counts = Counter(event.row["nr"] for event in events)
        if lost := [nr for nr in range(self.count - ROWS_PER_WRITE) if not counts[nr]]:
            yield Fault(connector, "lost rows", TABLE, detail=f"{self.polling}: {lost}")
        if not may_repeat and (repeated := [nr for nr, count in counts.items() if count > 1]):
            yield Fault(connector, "repeated rows", TABLE, detail=f"{self.polling}: {repeated}")
