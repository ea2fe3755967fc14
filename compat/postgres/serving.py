"""Lookups and replacements of materialized views, on standalone servers that are killed meanwhile."""

import json
import random
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import datetime
from decimal import Decimal
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any

import psycopg
from launcher import Failure, free_port, run
from launcher.sql import SqlServer

from .ottla_only import expect
from .servers import Servers

COLUMNS = "id INT PRIMARY KEY, shop TEXT, item BIGINT, price DECIMAL(9, 2), sold TIMESTAMP"
SHOPS = ["a", "ab", "", 'a","b', "long" * 100, "long" * 100 + "er", None]
TIMES = [datetime.fromisoformat(f"2026-01-01T00:00:00.00000{n}") for n in range(3)]
PRICES = [Decimal(text) for text in ["1.00", "1.50", "-2.25"]]
VIEW = "SELECT shop, item, SUM(price) AS total, MAX(sold) AS last, COUNT(*) AS n FROM sales GROUP BY shop, item"
# Each condition with the values of its parameters.
LOOKUPS: list[tuple[str, list[list[Any]]]] = [
    ("shop = %s AND item = %s", [SHOPS, [0, 1, 2, 2**40, Decimal("1.5"), None]]),
    ("%s = shop", [SHOPS]),
    ("shop = 'a' AND item = %s", [[0, 1, 7]]),
    ("shop IN (%s, %s) AND n > 1", [SHOPS, SHOPS]),
    ("shop = %s AND shop = %s", [SHOPS[:2], SHOPS[:2]]),
    ("last = %s", [TIMES]),
    ("last = %s AND total = %s AND shop <> 'ab'", [TIMES, [Decimal("1.5"), Decimal("1.504"), Decimal("1.000"), 1]]),
]
SHAPES = [
    "SELECT * FROM by_item WHERE {} ORDER BY shop, item",
    "SELECT COUNT(*), SUM(total) FROM by_item v WHERE {}",
    "SELECT item, (SELECT MAX(n) FROM by_item) FROM by_item WHERE {} ORDER BY 1 DESC LIMIT 2",
]


class Service:
    """Two SQL servers, and a table that PostgreSQL has too."""

    def __init__(self, servers: Servers, directory: Path, name: str, cleanup: ExitStack) -> None:
        self.node, self.topic, self.random = servers.node, name, random.Random(1)
        self.judge = cleanup.enter_context(psycopg.connect(servers.postgresql, autocommit=True))
        self.judge.execute(f"CREATE SCHEMA {name}; SET search_path = {name}; CREATE TABLE sales ({COLUMNS})")
        cleanup.callback(self.judge.execute, f"DROP SCHEMA {name} CASCADE")
        self.ports, self.servers = [free_port(), free_port()], []
        for port in self.ports:
            properties = {
                "ottla.sql.postgres.listener": f"127.0.0.1:{port}",
                "ksql.service.id": name,
                "ksql.output.topic.name.prefix": f"_{name}_",
                "ksql.streams.state.dir": directory / f"state-{port}",
            }
            server = SqlServer(directory / f"{name}-{port}", self.node.binary, self.node, properties).start()
            cleanup.callback(server.end)
            self.servers.append(server)
        self.execute(f"CREATE TABLE sales ({COLUMNS}) WITH (KAFKA_TOPIC='_{name}', FORMAT='JSON', PARTITIONS=2)")

    def connect(self, server: int) -> psycopg.Connection[Any]:
        address = f"host=127.0.0.1 port={self.ports[server]} user=ottla"
        return psycopg.connect(address, autocommit=True, prepare_threshold=0)

    def execute(self, statement: str, server: int = 0) -> list[Any]:
        with self.connect(server) as connection:
            cursor = connection.execute(statement, prepare=False)
            return cursor.fetchall() if cursor.description else []

    def change(self, count: int) -> None:
        """Inserts, updates and deletes rows in both systems."""
        choose, lines = self.random.choice, []
        for key in (self.random.randrange(60) for _ in range(count)):
            choices: dict[str, list[Any]] = {"shop": SHOPS, "item": [0, 1, 2, None], "price": PRICES, "sold": TIMES}
            row = {column: choose(values) for column, values in choices.items()}
            self.judge.execute("DELETE FROM sales WHERE id = %s", [key])
            if is_kept := self.random.random() < 0.8:
                self.judge.execute("INSERT INTO sales VALUES (%s, %s, %s, %s, %s)", [key, *row.values()])
            lines.append(f"{key}|{json.dumps(row if is_kept else None, default=str)}\n")
        run(*self.node.command("produce", f"_{self.topic}", "-K", "|"), stdin="".join(lines))

    def await_rows(self, query: str, expected: str, server: int) -> None:
        rows = self.judge.execute(expected).fetchall()
        self.node.wait_until(query, lambda: self.execute(query, server) == rows, retry_on=(psycopg.Error,))


@contextmanager
def service(servers: Servers, directory: Path, name: str) -> Iterator[Service]:
    with ExitStack() as cleanup:
        yield Service(servers, directory, name, cleanup)


def compare_lookups(own: Service, server: int) -> None:
    own.await_rows("SELECT * FROM by_item ORDER BY 1, 2", "SELECT * FROM by_item ORDER BY 1, 2", server)
    with own.connect(server) as connection:
        # With this property, a lookup waits for its index.
        connection.execute("SET ottla.sql.query.lag.wait.ms = 30000")
        for condition in ["shop = 'a'", "last = '2026-01-01'"]:
            connection.execute(f"SELECT * FROM by_item WHERE {condition}")
        connection.execute("RESET ALL")
        for condition, values in LOOKUPS:
            for query in (shape.format(condition) for shape in SHAPES):
                for _ in range(2 if "MAX(n)" in query else 12):
                    parameters = [own.random.choice(some) for some in values]
                    ours, theirs = (one.execute(query, parameters).fetchall() for one in (connection, own.judge))
                    expect((query, parameters, ours), (query, parameters, theirs))


def lookups(servers: Servers, directory: Path) -> None:
    """Both servers return PostgreSQL's rows, and one continues when the other is killed."""
    with service(servers, directory, "lookups") as own:
        own.judge.execute(f"CREATE VIEW by_item AS {VIEW}")
        own.change(100)
        own.execute(f"CREATE MATERIALIZED VIEW by_item AS {VIEW}; CREATE INDEX ON by_item (last, total)")
        for condition, index in [("shop = 'a'", "unique columns"), ("last = '2026-01-01'", "BY_ITEM_LAST_TOTAL_IDX")]:
            expect(index in str(own.execute(f"EXPLAIN SELECT * FROM by_item WHERE {condition}", 1)), True)
        for server in [0, 1]:
            compare_lookups(own, server)
            own.change(60)
        own.servers[0].end()
        compare_lookups(own, 1)


def transactions(servers: Servers, directory: Path) -> None:
    """A lookup never sees a part of a transaction, although each one changes more rows than one fetch returns."""
    rows, ranked = 6_000, "SELECT shop, id, ROW_NUMBER() OVER (PARTITION BY shop ORDER BY id) AS place FROM sales"
    with service(servers, directory, "transactions") as own, own.connect(0) as connection:

        def insert(keys: range) -> None:
            lines = "".join(f'{key}|{{"shop":"a"}}\n' for key in keys)
            run(*own.node.command("produce", "_transactions", "-K", "|"), stdin=lines)

        def has_rows(count: int) -> bool:
            query = "SELECT COUNT(*), COUNT(DISTINCT id) FROM ranked WHERE shop = 'a'"
            [(found, distinct)] = connection.execute(query).fetchall()
            expect(distinct, found)
            return bool(found == count)

        insert(range(rows))
        connection.execute(f"CREATE MATERIALIZED VIEW ranked WITH (PARTITIONS=1) AS {ranked}")
        own.node.wait_until("the view is complete", lambda: own.execute("SELECT COUNT(*) FROM ranked") == [(rows,)])
        for added in range(1, 4):
            insert(range(-added, 1 - added))
            own.node.wait_until("the row is added", partial(has_rows, rows + added), pause=0)


def version(number: int) -> str:
    """Each version has other rows and other unique columns than the one before it."""
    groups = "shop, item" if number % 2 else "shop, sold"
    return f"SELECT shop, COUNT(*) AS n, {number} AS version FROM sales WHERE id % 5 <> {number} GROUP BY {groups}"


def read_until(own: Service, is_done: Event, results: dict[str, list[Any]], server: int) -> int:
    """Each result must be that of one version. Returns the number of results."""
    count = 0
    while not is_done.is_set():
        try:
            with own.connect(server) as connection:
                for query, allowed in list(results.items()) * 5:
                    if (rows := connection.execute(query).fetchall()) not in allowed:
                        raise Failure(f"{query} has returned {rows}")
                    count += 1
        except psycopg.OperationalError as error:
            # The server was killed. Errors of a running server have a code.
            if error.sqlstate:
                raise
            is_done.wait(0.1)
    return count


def replacements(servers: Servers, directory: Path) -> None:
    """Readers get the old or the new result, wherever a server is killed, and a dependent view follows."""
    queries = ["SELECT * FROM {} ORDER BY 1, 2", "SELECT * FROM {} WHERE shop = 'a' ORDER BY 2"]
    summary = "SELECT version, SUM(n) AS n FROM {} GROUP BY version"
    with service(servers, directory, "replacements") as own, ThreadPoolExecutor() as pool:
        own.change(200)
        versions = [f"({version(number)}) AS v" for number in range(5)]
        results = {
            query.format("v"): [own.judge.execute(query.format(one)).fetchall() for one in versions]
            for query in queries
        }
        own.execute(f"CREATE MATERIALIZED VIEW v AS {version(0)}; CREATE MATERIALIZED VIEW d AS {summary.format('v')}")
        for server in [0, 1]:
            own.await_rows("SELECT * FROM d", summary.format(versions[0]), server)
        is_done = Event()
        readers = [pool.submit(read_until, own, is_done, results, server) for server in [0, 1]]
        try:
            for number, state in enumerate([None, "RUNNING", "WAITING", "WAITING"], 1):
                statement = pool.submit(own.execute, f"CREATE OR REPLACE MATERIALIZED VIEW v AS {version(number)}")
                if state:
                    await_state(own.servers[1], f"{number} AS version", state, statement.done)
                    own.servers[number % 2].end()
                    # Otherwise the protection against crash loops stops its queries.
                    next((directory / f"state-{own.ports[number % 2]}").glob("*starts")).unlink()
                    own.servers[number % 2].start()
                statement.exception() if state else statement.result()
                own.await_rows("SELECT * FROM d", summary.format(versions[number]), 1)
                await_state(own.servers[1], f"{number} AS version", "RUNNING", lambda: False)
        finally:
            is_done.set()
        expect(all(reader.result() > 0 for reader in readers), True)
        own.change(50)
        own.await_rows("SELECT * FROM d", summary.format(versions[4]), 0)


def await_state(server: SqlServer, text: str, state: str, has_passed: Callable[[], bool]) -> None:
    def has_state() -> bool:
        queries = server.statement("SHOW QUERIES")["queries"]
        return any(text in query["queryString"] and query["state"] == f"{state}:1" for query in queries)

    server.wait_until(f"the replacement is {state}", lambda: has_state() or has_passed())
