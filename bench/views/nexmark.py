"""Runs the Nexmark queries in both engines on the same topics, and prints their tables."""

import json
import re
import statistics
import sys
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from . import events
from .broker import PARTITIONS, Broker
from .dialects import for_duckdb, for_ottla
from .flink import Flink
from .oracle import Oracle
from .ottla import FAULTS, SqlServer, View, describe_fault
from .queries import QUERIES
from .usage import Usage

EVENTS = 600_000
# Flink first runs each query on this share of the events, in other topics.
WARM_UP_SHARE = 0.1
SOURCE_TOPICS = {**{topic: topic for topic in events.COLUMNS}, "arrivals": "bids"}


@dataclass
class Run:
    usage: Usage = field(default_factory=Usage)
    rows: int = 0
    fault: str = ""


Runs = dict[str, Run]


def declare_sources(server: SqlServer) -> None:
    for topic in ("persons", "auctions", "bids"):
        server.declare("STREAM", topic, events.COLUMNS[topic], topic, ", TIMESTAMP='ts'")
    server.declare("STREAM", "arrivals", "bidder BIGINT", "bids")
    server.declare("TABLE", "labels", "id BIGINT PRIMARY KEY, label STRING", "labels", ", KEY_FORMAT='JSON'")


class Nexmark:
    def __init__(self, broker: Broker, count: int, seed: int) -> None:
        self.broker, self.count, self.seed = broker, count, seed
        self.oracle = Oracle(broker.directory)
        for topic, lines in self.produce("", count).items():
            self.oracle.load_rows(topic, events.columns(topic), map(str.encode, lines))
        arrival = f"ts + INTERVAL {events.ARRIVAL_DELAY_MS} MILLISECOND"
        self.oracle.database.execute(f"CREATE VIEW arrivals AS SELECT bidder, {arrival} AS rowtime FROM bids")
        print(f"Nexmark: {count:,} events with seed {seed}, in topics of {PARTITIONS} partitions.\n")

    def produce(self, prefix: str, count: int) -> dict[str, list[str]]:
        """Events have no key, and alternate between the partitions."""
        written: dict[str, list[str]] = {topic: [] for topic in events.COLUMNS}
        for topic in written:
            self.broker.create(prefix + topic)
        for topic, row in events.Generator(self.seed).events(count):
            value, partition = events.encode(row), len(written[topic]) % PARTITIONS
            written[topic].append(value)
            if topic == "labels":
                self.broker.send(prefix + topic, str(row["id"]), value, timestamp=events.MIDNIGHT_MS - count)
            else:
                self.broker.send(prefix + topic, None, value, partition, row["ts"] + events.ARRIVAL_DELAY_MS)
        self.broker.flush()
        return written

    def check(self, name: str, run: Run, topic: str, compact: bool) -> None:
        rows = self.broker.rows(topic, compact)
        run.rows = len(rows)
        self.oracle.check(for_duckdb(QUERIES[name].sql), rows)

    def run_flink(self, names: list[str], file: Path | None) -> Runs:
        runs = {name: Run() for name in names if QUERIES[name].in_flink}
        self.produce("warm-", round(self.count * WARM_UP_SHARE))
        with ExitStack() as stack:
            flink = Flink(self.broker, stack)
            print(f"Flink's settings: `{json.dumps(flink.settings)}`\n")
            # The shared code for reading and writing gets the whole input as well.
            for name, prefix in [("q0", ""), *((name, "warm-") for name in runs)]:
                # The measured run reports a failure.
                with suppress(*FAULTS):
                    flink.run(QUERIES[name], prefix, f"{prefix}trial-{name}")
                self.broker.delete(f"{prefix}trial-{name}")
            print("| Query | Rows | Flink, CPU s | Broker, CPU s | JIT compiler, CPU s | Peak, MiB | Result |")
            print("|---|---|---|---|---|---|---|")
            for name, run in runs.items():
                topic = f"flink-{name}"
                try:
                    run.usage = flink.run(QUERIES[name], "", topic)
                    self.check(name, run, topic, compact=bool(QUERIES[name].key))
                except FAULTS as error:
                    run.fault = describe_fault(error)
                self.broker.delete(topic)
                used = run.usage
                figures = f"{used.engine_s:.2f} | {used.broker_s:.2f} | {used.compiler_s:.2f} | {used.peak_mib:.0f}"
                print(f"| {name} | {run.rows:,} | {figures} | {run.fault or 'equal'} |")
        print()
        if file:
            saved = {"events": self.count, "seed": self.seed, "settings": flink.settings}
            file.write_text(json.dumps({**saved, "runs": {name: asdict(runs[name]) for name in runs}}, indent=1) + "\n")
        return runs

    def run_view(self, server: SqlServer, name: str) -> Run:
        run, sql = Run(), for_ottla(QUERIES[name].sql)
        topics = [topic for source, topic in SOURCE_TOPICS.items() if re.search(rf"\b{source}\b", sql)]
        try:
            declare_sources(server)
            with server.metered(name) as meter:
                view = View(server, name, sql, topics)
                view.catch_up()
                run.usage = meter.read()
            self.check(name, run, view.topic, compact=True)
            view.drop()
        except FAULTS as error:
            run.fault = describe_fault(error)
            server.stop()
        return run

    def run_views(self, server: SqlServer, names: list[str]) -> Runs:
        print("| Query | Rows | SQL server, CPU s | Broker, CPU s | Peak, MiB | Result | Difference from Nexmark |")
        print("|---|---|---|---|---|---|---|")
        runs = {}
        for name in names:
            query, run = QUERIES[name], self.run_view(server, name)
            runs[name] = run
            figures = f"{run.usage.engine_s:.2f} | {run.usage.broker_s:.2f} | {run.usage.peak_mib:.0f}"
            print(f"| {name}, {query.title} | {run.rows:,} | {figures} | {run.fault or 'equal'} | {query.note} |")
        correct = [name for name in names if not runs[name].fault]
        nearest = [name for name in correct if not QUERIES[name].complete]
        print(f"\nOne statement and correct: {len(correct) - len(nearest)} of {len(names)}.")
        print(f"Correct only in their nearest form, and not counted: {', '.join(nearest) or 'none'}.\n")
        return runs


def load_flink(file: Path, count: int, seed: int) -> Runs:
    saved = json.loads(file.read_text())
    if (saved["events"], saved["seed"]) != (count, seed):
        sys.exit(f"{file} is for {saved['events']:,} events with seed {saved['seed']}; use the same --scale and --seed")
    return {name: Run(Usage(**run["usage"]), run["rows"], run["fault"]) for name, run in saved["runs"].items()}


def print_ratios(views: Runs, flink: Runs) -> None:
    """Compares the queries that are correct in both engines."""
    pairs = {
        name: (run.usage, flink[name].usage)
        for name, run in views.items()
        if name in flink and not run.fault and not flink[name].fault
    }
    if not pairs:
        print("No query is correct in both engines.\n")
        return
    print("| Query | Ottla and broker, CPU s | Flink and broker, CPU s | Ratio | Ottla, MiB | Flink, MiB |")
    print("|---|---|---|---|---|---|")
    for name, (ours, theirs) in pairs.items():
        cpu = f"{ours.cpu_s:.2f} | {theirs.cpu_s:.2f} | {ours.cpu_s / theirs.cpu_s:.2f}"
        print(f"| {name} | {cpu} | {ours.peak_mib:.0f} | {theirs.peak_mib:.0f} |")
    mean = statistics.geometric_mean(ours.cpu_s / theirs.cpu_s for ours, theirs in pairs.values())
    our_peak, their_peak = (max(pair[side].peak_mib for pair in pairs.values()) for side in (0, 1))
    print(f"\nCPU time beside Flink's without its JIT compiler, geometric mean of {len(pairs)} queries: {mean:.2f}.")
    print(f"Peak memory beside Flink's: {our_peak / their_peak:.2f} ({our_peak:.0f} and {their_peak:.0f} MiB).")
    print(f"Not compared: {', '.join(name for name in views if name not in pairs) or 'none'}.\n")
