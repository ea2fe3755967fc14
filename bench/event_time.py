#!/usr/bin/env python3
"""Measures the CPU time of windowed SQL queries: live beside a baseline binary, and over growing history.

Needs Linux and kcat. Prints Markdown tables. The figures are those of the SQL server's process, without the broker.
"""

import argparse
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
from launcher import Failure, cpu_seconds, peak_mib, wait_until
from launcher.sql import SqlNode, SqlServer

PARTITIONS = 4
GRACE = "GRACE PERIOD 10 MINUTES"
COUNT = "TABLE {sink} AS SELECT g, COUNT(*) AS n FROM s WINDOW {window} GROUP BY g"
QUERIES = {
    "hourly count": COUNT.replace("{window}", f"TUMBLING (SIZE 1 HOUR, {GRACE})"),
    "final sessions": COUNT.replace("{window}", f"SESSION (5 MINUTES, {GRACE})") + " EMIT FINAL",
    "left join": f"STREAM {{sink}} AS SELECT s.g, r.ts AS n FROM s LEFT JOIN r WITHIN 1 SECOND {GRACE} ON s.g = r.g",
}


class Server(SqlServer):
    """A SQL server with its own service, and one query."""

    def __init__(self, binary: str, node: SqlNode, name: str, query: str, state_mib: int, stack: ExitStack) -> None:
        properties = {
            "ksql.service.id": name,
            "ksql.streams.state.dir": node.directory / name,
            "ksql.streams.auto.offset.reset": "earliest",
            "ottla.sql.state.memory.max.bytes": state_mib << 20,
        }
        super().__init__(node.directory / name, binary, node, properties)
        stack.enter_context(self)
        for topic in "sr":
            options = f"KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON', TIMESTAMP='ts'"
            self.statement(f"CREATE STREAM {topic} (g INT, ts BIGINT) WITH ({options})")
        self.query = self.statement("CREATE " + query.format(sink=name))["commandStatus"]["queryId"]
        self.idle_seconds = cpu_seconds(self.pid)

    def cpu_seconds(self) -> float:
        return cpu_seconds(self.pid) - self.idle_seconds

    def await_watermark(self, time_ms: int) -> None:
        def has_caught_up() -> bool:
            status = self.statement(f"EXPLAIN {self.query}")["queryDescription"]
            if status["state"] != "RUNNING" or status["eventTime"]["lateRecords"]:
                raise Failure(f"{status['queryErrors']}, {status['eventTime']}")
            return (status["eventTime"]["watermark"] or 0) >= time_ms

        wait_until("the query catches up", has_caught_up, 2_000, 2)


def start_node(binary: str, stack: ExitStack) -> SqlNode:
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    node = SqlNode(binary, directory, stack, extra={"group.streams.initial.rebalance.delay.ms": 0})
    for topic in "sr":
        node.create_topic(topic, PARTITIONS)
    return node


def produce(node: SqlNode, times_ms: range) -> None:
    """Writes a record for each time to `s`, and for every ninth one to `r`."""
    for topic, times in [("s", times_ms), ("r", times_ms[::9])]:
        lines = "".join(f'{ts}|{{"g":{ts % 997},"ts":{ts}}}\n' for ts in times)
        subprocess.run(["kcat", "-P", "-K|", "-b", node.address, "-t", topic], input=lines, text=True, check=True)


def history(binary: str, records: int, state_mib: int) -> None:
    print("| query | records | CPU s | peak MiB |\n|---|---|---|---|")
    for name, query in QUERIES.items():
        for count in [records // 10, records]:
            with ExitStack() as stack:
                node, times_ms = start_node(binary, stack), range(0, count * 30_000, 30_000)
                produce(node, times_ms)
                server = Server(binary, node, "history", query, state_mib, stack)
                server.await_watermark(times_ms[-500])
                print(f"| {name} | {count:,} | {server.cpu_seconds():.1f} | {peak_mib(server.pid):.0f} |", flush=True)


def live(binary: str, baseline: str, rate: int, seconds: int, state_mib: int) -> None:
    """Both servers read the same topics at the same time. The rate must be one that they keep up with."""
    print("| query | CPU s of the baseline | CPU s | ratio |\n|---|---|---|---|")
    for name, query in QUERIES.items():
        with ExitStack() as stack:
            node = start_node(binary, stack)
            binaries = {"baseline": baseline, "current": binary}
            servers = [Server(path, node, role, query, state_mib, stack) for role, path in binaries.items()]
            for second in range(seconds):
                produce(node, range(second * rate * 50, (second + 1) * rate * 50, 50))
                time.sleep(1)
            servers[1].await_watermark((seconds * rate - 500) * 50)
            before, after = (server.cpu_seconds() for server in servers)
            print(f"| {name} | {before:.1f} | {after:.1f} | {after / before:.2f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--baseline", help="measure live input beside this binary, instead of history")
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--state-mib", type=int, default=64, help="ottla.sql.state.memory.max.bytes, in MiB")
    options = parser.parse_args()
    if options.baseline:
        live(options.binary, options.baseline, options.records // 30, 30, options.state_mib)
    else:
        history(options.binary, options.records, options.state_mib)


if __name__ == "__main__":
    main()
