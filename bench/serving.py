#!/usr/bin/env python3
"""Measures how a materialized view serves PostgreSQL's clients, beside a PostgreSQL table with the same rows.

Needs Linux, Debian's PostgreSQL, and about 700 bytes of disk per row. Both servers have their default memory settings.
Ottla's CPU time includes the broker. Every answer is compared. Prints a Markdown table.
"""

import argparse
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import psycopg

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
from launcher import Failure, cpu_seconds, free_port, peak_mib, postgresql, request
from launcher.sql import SqlNode

COLUMNS = "id BIGINT PRIMARY KEY, customer TEXT, quantity INT, price DECIMAL(9, 2)"
ROWS = """SELECT n::BIGINT AS id, 'customer-' || HASHINT4(n) % 100000 AS customer, 1 + n % 20 AS quantity,
    (n % 4000 / 4.0)::DECIMAL(9, 2) AS price FROM GENERATE_SERIES(1, {}) AS n"""
LOOKUP = "SELECT * FROM served WHERE id = %s"
LOAD_TIMEOUT_S = 3_600
CAPTURED = """
    CREATE TABLE customers AS SELECT n AS id, 'customer-' || n AS name FROM GENERATE_SERIES(0, 9999) AS n;
    CREATE TABLE sales AS SELECT n AS id, n % 10000 AS customer, 0::NUMERIC(9, 2) AS amount
        FROM GENERATE_SERIES(0, 99999) AS n;
    ALTER TABLE customers ADD PRIMARY KEY (id); ALTER TABLE sales ADD PRIMARY KEY (id);
    CREATE PUBLICATION dbz_publication FOR TABLE customers, sales"""
SPEND = """CREATE MATERIALIZED VIEW spend AS SELECT c.id, c.name, SUM(s.amount) AS total
    FROM "shop.public.sales" s JOIN "shop.public.customers" c ON c.id = s.customer GROUP BY c.id, c.name"""
# Each transaction also changes the sale 0, so the total of its customer counts the transactions.
TRANSACTIONS_PER_S, CHANGES_PER_TRANSACTION, LATENCY_S = 50, 100, 30

type Connection = psycopg.Connection[Any]


def load(node: SqlNode, ours: Connection, theirs: Connection, rows: int) -> None:
    theirs.execute(f"CREATE TABLE served ({COLUMNS}); INSERT INTO served {ROWS.format(rows)}", prepare=False)
    theirs.execute("VACUUM ANALYZE served")
    ours.execute(f"CREATE TABLE orders ({COLUMNS}) WITH (KAFKA_TOPIC='orders', FORMAT='JSON', PARTITIONS=2)")
    records = "COPY (SELECT id || '|' || (TO_JSONB(served) - 'id')::TEXT FROM served) TO STDOUT"
    with tempfile.TemporaryFile() as file, theirs.cursor().copy(records) as copy:
        file.writelines(copy)
        file.seek(0)
        subprocess.check_output(node.command("produce", "orders", "-K", "|", "-X", "batch.size=262144"), stdin=file)
    ours.execute("CREATE MATERIALIZED VIEW served AS SELECT * FROM orders")
    began, began_cpu = time.monotonic(), cpu_seconds(node.pid)
    # Without scans, a lookup waits for the index.
    without_scans = {"ksql.query.pull.table.scan.enabled": "false"}
    steps: dict[str, Callable[[], object]] = {
        "view": lambda: "historyPercent" not in node.execute("SHOW QUERIES;")["queries"][0],
        "index": lambda: node.query(LOOKUP % rows, without_scans).rows,
    }
    for what, is_built in steps.items():
        node.wait_until(f"the {what} is built", is_built, seconds=LOAD_TIMEOUT_S, pause=1, retry_on=(Failure, OSError))
        cpu = cpu_seconds(node.pid) - began_cpu
        print(f"The {what} is built after {time.monotonic() - began:.0f} s and {cpu:.0f} s of CPU time.", flush=True)


def compare(servers: list[tuple[Connection, int]], work: Callable[[Connection], object], rounds: int) -> list[float]:
    """The median CPU seconds of each server, and of their ratio. The first round only warms the caches."""
    samples = []
    for _ in range(rounds + 1):
        seconds, answers = [], []
        for connection, pid in servers:
            start = cpu_seconds(pid)
            answers.append(work(connection))
            seconds.append(cpu_seconds(pid) - start)
        if answers[0] != answers[1]:
            sys.exit("the answers differ")
        samples.append((*seconds, seconds[0] / seconds[1]))
    return [statistics.median(column) for column in zip(*samples[1:], strict=True)]


def latencies(node: SqlNode, ours: Connection, theirs: Connection) -> list[float]:
    """The seconds from each commit in PostgreSQL until a lookup in a view of its tables shows it."""
    theirs.execute(CAPTURED, prepare=False)
    database = {"hostname": "127.0.0.1", "port": theirs.info.port, "user": "ottla", "dbname": "postgres"}
    properties = {f"database.{name}": str(value) for name, value in database.items()}
    properties |= {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "shop"}
    url = f"{node.urls['connect']}/connectors/shop/config"
    node.retry("the connector exists", lambda: request("PUT", url, properties))
    for query, rows in [('SELECT 1 FROM "shop.public.sales"', 100_000), (SPEND, -1), ("SELECT 1 FROM spend", 10_000)]:
        node.wait_until(query, partial(has_rows, ours, query, rows), retry_on=(psycopg.Error,))
    others = [key for key in range(100_000) if key % 10_000]

    def write() -> list[float]:
        began, commits = time.monotonic(), []
        for number in range(TRANSACTIONS_PER_S * LATENCY_S):
            time.sleep(max(0, began + number / TRANSACTIONS_PER_S - time.monotonic()))
            keys = [0, *random.sample(others, CHANGES_PER_TRANSACTION - 1)]
            theirs.execute("UPDATE sales SET amount = amount + 1 WHERE id = ANY(%s)", [keys])
            commits.append(time.monotonic())
        print(f"{len(commits) * CHANGES_PER_TRANSACTION / (commits[-1] - began):,.0f} changes per second.")
        return commits

    seen: list[float] = []

    def has_seen_all() -> bool:
        for (total,) in ours.execute("SELECT total FROM spend WHERE id = %s", [0]):
            seen.extend([time.monotonic()] * (int(total) - len(seen)))
        return len(seen) == TRANSACTIONS_PER_S * LATENCY_S

    has_seen_all()
    with ThreadPoolExecutor() as pool:
        written = pool.submit(write)
        node.wait_until("the view has all commits", has_seen_all, pause=0.005)
        return [shown - committed for shown, committed in zip(seen, written.result(), strict=True)]


def has_rows(connection: Connection, query: str, rows: int) -> bool:
    return connection.execute(query).rowcount == rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of ottla")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--lookups", type=int, default=30_000, help="in each round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--latency", action="store_true", help="measure a view of captured tables instead")
    parser.add_argument("--dir", help="parent of the temporary directory")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.dir) as name, ExitStack() as stack:
        directory, port = Path(name), free_port()
        directory.chmod(0o755)
        stack.enter_context(postgresql(directory / "postgresql", port, "ottla", {"fsync": "off"}))
        listeners = {"ottla.sql.postgres.listener": "127.0.0.1:0", "ottla.connect.listener": "127.0.0.1:0"}
        node = SqlNode(args.binary, directory / "ottla", stack, extra=listeners)
        urls = [node.urls["postgresql"], f"postgresql://ottla@127.0.0.1:{port}/postgres"]
        ours, theirs = (stack.enter_context(psycopg.connect(url, autocommit=True, prepare_threshold=0)) for url in urls)
        if args.latency:
            percentiles = statistics.quantiles(latencies(node, ours, theirs), n=100)
            print(f"From a commit to the view: median {percentiles[49]:.2f} s, p99 {percentiles[98]:.2f} s.")
            return
        load(node, ours, theirs, args.rows)
        servers = [(ours, node.pid), (theirs, theirs.info.backend_pid)]
        choices = {connection: random.Random(1) for connection in (ours, theirs)}

        def look_up(connection: Connection) -> object:
            keys = (choices[connection].randint(1, args.rows) for _ in range(args.lookups))
            return [connection.execute(LOOKUP, [key]).fetchall() for key in keys]

        def read_all(connection: Connection) -> object:
            return sorted(connection.execute("SELECT * FROM served").fetchall())

        print(f"{args.rows:,} rows, PostgreSQL {theirs.info.server_version // 10_000}, median of {args.rounds} rounds.")
        print("\n| Server CPU time | Ottla | PostgreSQL | Ratio |\n|---|---|---|---|")
        *seconds, ratio = compare(servers, look_up, args.rounds)
        each = " | ".join(f"{1e6 * own / args.lookups:.0f} µs" for own in seconds)
        print(f"| prepared lookup by key | {each} | {ratio:.2f} |", flush=True)
        # The client keeps both results in memory.
        if args.rows <= 2_000_000:
            *seconds, ratio = compare(servers, read_all, args.rounds)
            print(f"| all rows | {seconds[0]:.2f} s | {seconds[1]:.2f} s | {ratio:.2f} |")
        print(f"\nOttla's peak memory is {peak_mib(node.pid):.0f} MiB.")


if __name__ == "__main__":
    main()
