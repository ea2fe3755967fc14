#!/usr/bin/env python3
"""Measures pull queries over a topic of JSON records, and DuckDB over the same records in a JSON Lines file.

Needs Linux, the Python package duckdb, and about 300 bytes of disk per record. DuckDB infers the columns in every
query, while Ottla caches its sample. Both read from the page cache and may use all cores. Ottla's CPU time includes the
broker. Every answer is compared. Prints a Markdown table.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import duckdb

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
from launcher import cpu_seconds, peak_mib
from launcher.sql import SqlNode

QUERIES = {
    "filtered count": "SELECT COUNT(*) FROM {} WHERE quantity = 7 AND price > 500",
    "1,000 groups": "SELECT product, COUNT(*), SUM(quantity), SUM(price) FROM {} GROUP BY product",
    "top 10 of 100,000 groups": "SELECT customer, SUM(price) FROM {} GROUP BY customer ORDER BY 2 DESC, 1 LIMIT 10",
    "`LIKE` and median": "SELECT MEDIAN(quantity) FROM {} WHERE customer LIKE '%77%'",
    "distinct customers of 20 groups": "SELECT quantity, COUNT(DISTINCT customer) FROM {} GROUP BY quantity",
}
# Prices are multiples of 0.25, so DuckDB's sums of doubles equal Ottla's sums of decimals.
RECORDS = """
    SELECT i AS id, 'customer-' || hash(i || 'c') % 100000 AS customer, 'product-' || hash(i || 'p') % 1000 AS product,
        1 + hash(i || 'q') % 20 AS quantity, hash(i || 'e') % 4000 / 4 AS price, i % 3 > 0 AS paid,
        strftime(epoch_ms(1767225600000 + i * 1000), '%Y-%m-%dT%H:%M:%S') AS created
    FROM range({}) AS numbers(i)"""


def spread(seconds: list[float]) -> str:
    return f"{statistics.median(seconds):.2f} ({min(seconds):.2f} to {max(seconds):.2f})"


def measure(node: SqlNode, file: Path, query: str, records: int, rounds: int) -> str:
    """Alternates between the systems. The first round only warms the page cache."""
    # Resets the peak to the current resident size, which excludes the peak of loading the topic.
    Path(f"/proc/{node.pid}/clear_refs").write_text("5")
    samples = []
    for _ in range(rounds + 1):
        start, start_cpu = time.perf_counter(), cpu_seconds(node.pid)
        result = node.query(query.format("orders"))
        ours = (cpu_seconds(node.pid) - start_cpu, time.perf_counter() - start)
        with duckdb.connect() as database:
            database.execute("SET enable_progress_bar = false")
            start, start_cpu = time.perf_counter(), time.process_time()
            expected = database.execute(query.format("read_ndjson(?)"), [str(file)]).fetchall()
            theirs = (time.process_time() - start_cpu, time.perf_counter() - start)
        if sorted(map(tuple, result.rows)) != sorted(expected) or (result.read, result.skipped) != (records, 0):
            sys.exit(f"the answers differ ({result.read} records read, {result.skipped} skipped): {query}")
        samples.append((ours[0], theirs[0], ours[0] / theirs[0], ours[1], ours[1] / theirs[1]))
    medians = (f"{statistics.median(column):.2f}" for column in zip(*samples[1:], strict=True))
    return f"{' | '.join(medians)} | {peak_mib(node.pid) * 2**20 / 1e6:.0f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of ottla")
    parser.add_argument("--records", type=int, default=3_000_000)
    parser.add_argument("--partitions", type=int, default=4)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", help="parent of the temporary directory")
    parser.add_argument("--port", type=int, default=0, help="first of four ports; by default, any free ones")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.dir) as directory, ExitStack() as stack:
        file = Path(directory, "orders.jsonl")
        duckdb.execute("SET enable_progress_bar = false")
        duckdb.execute(f"COPY ({RECORDS.format(args.records)}) TO '{file}' (FORMAT json)")
        node = SqlNode(args.binary, Path(directory), stack, args.port)
        node.execute(f"ALTER SYSTEM 'ottla.sql.query.memory.max.bytes'='{512 << 20}';")
        node.create_topic("orders", args.partitions)
        with file.open("rb") as lines:
            subprocess.check_output(node.command("produce", "orders", "-X", "batch.size=262144"), stdin=lines)
        # Writeback would otherwise compete with the first rounds.
        os.sync()
        print(f"{args.records:,} records ({file.stat().st_size / 1e6:,.0f} MB) in {args.partitions} partitions.")
        print(f"DuckDB {duckdb.__version__}, {len(os.sched_getaffinity(0))} cores, median of {args.rounds} rounds.\n")
        print("| Query | Ottla, CPU s | DuckDB, CPU s | Ratio | Ottla, elapsed s | Ratio | Peak memory, MB |")
        print("|---|---|---|---|---|---|---|")
        for name, query in QUERIES.items():
            print(f"| {name} | {measure(node, file, query, args.records, args.rounds)} |", flush=True)


if __name__ == "__main__":
    main()
