"""Starts Ottla and PostgreSQL with the same tables."""

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
from launcher import free_port, postgresql, run
from launcher.sql import SqlNode

ITEM_COLUMNS = """id INT PRIMARY KEY, name TEXT, price DECIMAL(9, 2), stock BIGINT, weight DOUBLE PRECISION,
    active BOOLEAN, day DATE, opens TIME, made TIMESTAMP, tags TEXT[], raw BYTEA"""
# The same rows as JSON records, and as SQL.
ITEM_RECORDS = {
    "1": {
        **{"name": 'tea, "green"\tü\\', "price": 24.5, "stock": 2**40, "weight": 0.1, "active": True},
        **{"day": "2026-03-14", "opens": "09:26:53.589", "made": "2026-03-14T09:26:53.589793"},
        **{"tags": ["a b", None, ""], "raw": "AP8="},
    },
    "2": {"name": "", "price": -0.05, "stock": -1, "weight": 1e300, "active": False, "day": "1969-12-31", "tags": []},
    "3": {"name": None},
}
ITEM_ROWS = r"""
    (1, E'tea, "green"\tü\\', 24.5, 1099511627776, 0.1, true, '2026-03-14', '09:26:53.589',
        '2026-03-14 09:26:53.589793', ARRAY['a b', NULL, ''], '\x00ff'),
    (2, '', -0.05, -1, 1e300, false, '1969-12-31', NULL, NULL, '{}', NULL),
    (3, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"""
EVENTS = 3_000
VIEWS = [
    "CREATE VIEW cheap AS SELECT id, name FROM items WHERE price < 10",
    'CREATE MATERIALIZED VIEW totals AS SELECT item, COUNT(*) AS n FROM public."events" GROUP BY item',
    "CREATE INDEX ON totals (n, item)",
]


@dataclass(frozen=True)
class Servers:
    """The URLs of both servers."""

    node: SqlNode
    ottla: str
    postgresql: str


def load_ottla(node: SqlNode, url: str) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        topic = "KAFKA_TOPIC='items', FORMAT='JSON', PARTITIONS=2"
        connection.execute(f"CREATE TABLE items ({ITEM_COLUMNS}) WITH ({topic})")
        items = "".join(f"{key}|{json.dumps(value)}\n" for key, value in ITEM_RECORDS.items())
        run(*node.command("produce", "items", "-K", "|"), stdin=items)
        events = "".join(f'{{"seq":{n},"item":{n % 3 + 1},"at":"2026-01-01T00:00:00Z"}}\n' for n in range(EVENTS))
        run(*node.command("produce", "events"), stdin=events)
        for view in VIEWS:
            connection.execute(view)
        node.wait_until("the view is complete", lambda: node.query("SELECT SUM(n) FROM totals").rows == [[EVENTS]])


def load_postgresql(url: str) -> None:
    events = "n::BIGINT AS seq, (n % 3 + 1)::BIGINT AS item, TIMESTAMPTZ '2026-01-01Z' AS at"
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE items ({ITEM_COLUMNS}); INSERT INTO items VALUES {ITEM_ROWS}")
        connection.execute(f"CREATE TABLE events AS SELECT {events} FROM GENERATE_SERIES(0, {EVENTS - 1}) AS n")
        for view in VIEWS:
            connection.execute(view)


@contextmanager
def started(binary: str, directory: Path) -> Iterator[Servers]:
    with ExitStack() as cleanup:
        # PostgreSQL may run as another user.
        directory.chmod(0o755)
        port = free_port(cleanup)
        cleanup.enter_context(postgresql(directory / "postgresql", port, "ottla", {"fsync": "off", "timezone": "UTC"}))
        with psycopg.connect(f"postgresql://ottla@127.0.0.1:{port}/postgres", autocommit=True) as first:
            first.execute("CREATE DATABASE ottla TEMPLATE template0 LOCALE 'C'")
        node = SqlNode(binary, directory / "ottla", cleanup, extra={"ottla.sql.postgres.listener": "127.0.0.1:0"})
        own = node.urls["postgresql"].replace("//", "//ottla@")
        servers = Servers(node, f"{own}/ottla", f"postgresql://ottla@127.0.0.1:{port}/ottla")
        load_ottla(node, servers.ottla)
        load_postgresql(servers.postgresql)
        yield servers
