#!/usr/bin/env python3
"""Measures each command and HTTP endpoint that moves records, beside kcat or DuckDB doing the same work.

Needs Linux, kcat and the Python package duckdb. A figure is the CPU time of the client and the node together, without
this script's own. DuckDB has one thread, and runs in this process, so its figure excludes its start. Every result is
checked by its number of records. Prints a Markdown table.
"""

import argparse
import http.client
import json
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from itertools import batched, chain, count
from pathlib import Path

import duckdb

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
from launcher import cpu_seconds
from launcher.sql import SqlNode

PARTITIONS = 4
RECORDS_PER_REQUEST = 500
WHOLE_TOPIC = ("--from-beginning", "--exit")
CONDITION = "quantity = 7"
NARROW = """i AS id, 'customer-' || hash(i, seed, 'c') % 100000 AS customer,
    'product-' || hash(i, seed, 'p') % 1000 AS product,
    (1 + hash(i, seed, 'q') % 20)::BIGINT AS quantity, hash(i, seed, 'e') % 4000 / 4 AS price, i % 3 > 0 AS paid,
    strftime(epoch_ms(1767225600000 + i * 1000), '%Y-%m-%dT%H:%M:%S') AS created"""
WIDE = ", ".join(
    f"(hash(i, seed, {n}) % 100000)::BIGINT AS n{n}, 'text ' || hash(seed, i, {n}) % 999 AS t{n}" for n in range(20)
)
NESTED = """{'city': 'city-' || hash(i, seed) % 500, 'street': 'Königstraße "' || i % 97 || '"'} AS address,
    [{'sku': 'sku-' || hash(i, seed, n) % 9999, 'units': n} FOR n IN range(1 + i % 4)] AS items"""
# The columns of each shape, and how many narrow records have the size of one of its records.
SHAPES = {"narrow": (NARROW, 1), "wide": (f"{NARROW}, {WIDE}", 6), "nested": (f"{NARROW}, {NESTED}", 2)}
FIELDS = {"id": "long", "customer": "string", "product": "string", "quantity": "long", "price": "double"}
FIELDS |= {"paid": "boolean", "created": "string"}
PROTOBUF_TYPES = {"long": "int64", "boolean": "bool"}
SCHEMAS = {
    "AVRO": json.dumps(
        {"type": "record", "name": "Order", "fields": [{"name": n, "type": t} for n, t in FIELDS.items()]}
    ),
    "PROTOBUF": 'syntax = "proto3"; message Order {'
    + "".join(f"{PROTOBUF_TYPES.get(kind, kind)} {name} = {at};" for at, (name, kind) in enumerate(FIELDS.items(), 1))
    + "}",
}

# A step does its work, and returns the number of records that it wrote or printed.
type Step = Callable[[], int]


@dataclass
class Peer:
    name: str
    step: Step


@dataclass
class Case:
    name: str
    ours: Step
    peer: Peer
    # The highest acceptable ratio for large inputs of narrow records.
    target: float | None = None


class Bench:
    """The files and topics of one shape and size."""

    topic_numbers = count()

    def __init__(self, node: SqlNode, directory: Path, shape: str, records: int, seed: int) -> None:
        self.node, self.directory, self.shape, self.records = node, directory, shape, records
        self.database = duckdb.connect(config={"threads": 1})
        self.database.execute("SET enable_progress_bar = false")
        rows = f"SELECT {SHAPES[shape][0]} FROM (SELECT i, {seed} AS seed FROM range({records}) AS numbers(i))"
        self.files = {kind: directory / f"input.{kind}" for kind in ("json", "csv", "parquet")}
        for kind, file in self.files.items():
            self.database.execute(f"COPY ({rows}) TO '{file}' (FORMAT {kind})")
        self.output = directory / "output"
        self.written: list[str] = []
        self.source = self.new_topic()
        self.ottla("produce", self.source, stdin=self.files["json"])
        self.own_seconds = 0.0

    def new_topic(self) -> str:
        self.written.append(name := f"topic{next(self.topic_numbers)}")
        self.node.create_topic(name, PARTITIONS)
        return name

    def execute(self, command: list[str], stdin: Path | None = None) -> int:
        """Returns the number of lines that the command has printed."""
        with (stdin or Path(os.devnull)).open("rb") as given, self.output.open("w+b") as printed:
            ran = subprocess.run(command, stdin=given, stdout=printed, stderr=subprocess.PIPE, check=False)
            if ran.returncode:
                sys.exit(f"{' '.join(command)}: {ran.stderr.decode()}")
            printed.seek(0)
            return sum(1 for _ in printed)

    def ottla(self, *arguments: str, stdin: Path | None = None) -> int:
        return self.execute(self.node.command(*arguments), stdin)

    def request(
        self, connection: http.client.HTTPConnection, method: str, path: str, media: str, body: bytes = b""
    ) -> bytes:
        connection.request(method, path, body, {"Content-Type" if body else "Accept": media})
        response = connection.getresponse()
        answer = response.read()
        if response.status >= 300:
            sys.exit(f"{method} {path}: {answer.decode()}")
        return answer

    def connect(self, server: str) -> closing[http.client.HTTPConnection]:
        return closing(http.client.HTTPConnection(urllib.parse.urlsplit(self.node.urls[server]).netloc))

    def writing(self, write: Callable[[str], object]) -> Step:
        """A step that writes to the topic that `measure` has created for it."""

        def step() -> int:
            write(self.written[-1])
            return -1

        return step

    def duck(self, source: str, target: str, condition: str = "true") -> Peer:
        """Converts the input file of one format to another."""
        statement = f"COPY (FROM '{self.files[source]}' WHERE {condition}) TO '{self.output}' (FORMAT {target})"

        def step() -> int:
            before = time.process_time()
            [(rows,)] = self.database.execute(statement).fetchall()
            self.own_seconds += time.process_time() - before
            return int(rows)

        return Peer("DuckDB", step)

    def rest_produce(self, topic: str) -> None:
        with self.connect("rest_proxy") as proxy, self.files["json"].open("rb") as lines:
            for some in batched(lines, RECORDS_PER_REQUEST, strict=False):
                body = b'{"records":[' + b",".join(b'{"value":' + line + b"}" for line in some) + b"]}"
                self.request(proxy, "POST", f"/topics/{topic}", "application/vnd.kafka.json.v2+json", body)

    def rest_consume(self) -> int:
        media, base, read = "application/vnd.kafka.v2+json", f"/consumers/{self.written[-1]}", 0
        with self.connect("rest_proxy") as proxy:
            self.request(proxy, "POST", base, media, b'{"name":"a","format":"json","auto.offset.reset":"earliest"}')
            partitions = [{"topic": self.source, "partition": partition} for partition in range(PARTITIONS)]
            self.request(
                proxy, "POST", f"{base}/instances/a/assignments", media, json.dumps({"partitions": partitions}).encode()
            )
            while read < self.records:
                records = self.request(
                    proxy, "GET", f"{base}/instances/a/records", "application/vnd.kafka.json.v2+json"
                )
                read += records.count(b'"offset":')
            self.request(proxy, "DELETE", f"{base}/instances/a", media)
        return read

    def console_export(self, **parameters: str) -> int:
        query = urllib.parse.urlencode({"from": "earliest", **parameters})
        with self.connect("console") as console:
            return self.request(console, "GET", f"/api/topics/{self.source}/records/file?{query}", "*/*").count(b"\n")

    def to_parquet(self, topic: str) -> int:
        file = self.directory / "output.parquet"
        self.ottla("consume", topic, *WHOLE_TOPIC, "-o", "parquet", "--output-file", str(file))
        return int(self.database.execute(f"SELECT COUNT(*) FROM '{file}'").fetchall()[0][0])

    def kcat(self, *arguments: str, stdin: Path | None = None) -> int:
        return self.execute(["kcat", "-q", "-b", self.node.address, *arguments], stdin)

    def import_file(self, kind: str, topic: str) -> None:
        self.ottla("import", str(self.files[kind]), "-t", topic)

    def restore(self, backup: str, topic: str) -> None:
        self.ottla("topic", "delete", topic, "--yes")
        self.ottla("restore", backup, "--topic", f"{self.source}={topic}")

    def beside_kcat(self) -> Iterator[Case]:
        lines, source, backup = self.files["json"], self.source, str(self.directory / self.source)
        writes = Peer("kcat", self.writing(lambda topic: self.kcat("-P", "-t", topic, stdin=lines)))
        reads = Peer("kcat", partial(self.kcat, "-C", "-e", "-t", source))
        yield Case("`produce`", self.writing(partial(self.ottla, "produce", stdin=lines)), writes, 1)
        console_producer = partial(self.ottla, "kafka-console-producer", "--topic", stdin=lines)
        yield Case("`kafka-console-producer`", self.writing(console_producer), writes, 1)
        yield Case("REST proxy, produce", self.writing(self.rest_produce), writes, 3)
        yield Case("`consume`", partial(self.ottla, "consume", source, *WHOLE_TOPIC), reads)
        yield Case("REST proxy, consume", self.rest_consume, reads)
        self.ottla("backup", "run", backup, "--topics", source)
        yield Case("`restore`", self.writing(partial(self.restore, backup)), writes)
        letters = self.new_topic()
        self.ottla("produce", letters, "-H", f"__dlq.errors.topic={source}", stdin=lines)
        redrive = partial(self.ottla, "redrive", letters, "--from-beginning", "--execute", "--yes", "--to")
        yield Case("`redrive`", self.writing(redrive), writes)

    def beside_duckdb(self) -> Iterator[Case]:
        for kind in self.files:
            imports = self.writing(partial(self.import_file, kind))
            yield Case(f"`import` of {kind}", imports, self.duck(kind, "json"), 2)
        yield Case("export to Parquet", partial(self.to_parquet, self.source), self.duck("json", "parquet"), 2)
        sql = [self.node.binary, "sql", self.node.sql, "-o", "csv", "-e", f"SELECT * FROM {self.source};"]
        yield Case("`sql -o csv`", lambda: self.execute(sql) - 1, self.duck("json", "csv"), 2)
        matching = self.duck("json", "json", CONDITION)
        consume = partial(self.ottla, "consume", self.source, *WHOLE_TOPIC, "--where", CONDITION)
        yield Case("`consume --where`", consume, matching, 1.5)
        yield Case("console, export", self.console_export, self.duck("json", "json"))
        yield Case("console, search", partial(self.console_export, where=CONDITION), matching)
        keyed = self.new_topic()
        self.ottla("import", str(self.files["json"]), "-t", keyed, "--key-column", "id")
        yield Case("`get`", partial(self.ottla, "get", keyed, "7"), self.duck("json", "json", "id = 7"))

    def with_schemas(self) -> Iterator[Case]:
        registry = f"--schema-registry={self.node.urls['schema_registry']}"
        for kind, schema in SCHEMAS.items() if self.shape == "narrow" else ():
            self.ottla("schema", "register", kind, "--schema", schema, "--type", kind, registry)
            write = partial(self.ottla, "produce", f"--schema={kind}", registry, stdin=self.files["json"])
            write(encoded := self.new_topic())
            read = partial(self.ottla, "consume", encoded, registry, *WHOLE_TOPIC)
            yield Case(f"`produce` of {kind.title()}", self.writing(write), self.duck("json", "parquet"))
            yield Case(f"`consume` of {kind.title()}", read, self.duck("parquet", "json"))

    def measure(self, step: Step) -> tuple[float, int]:
        """Returns the CPU time of a step, and its number of records."""

        def used() -> float:
            children = resource.getrusage(resource.RUSAGE_CHILDREN)
            return children.ru_utime + children.ru_stime + cpu_seconds(self.node.pid) + self.own_seconds

        topic, before = self.new_topic(), used()
        records = step()
        seconds = used() - before
        if records < 0:
            records = self.kcat("-C", "-e", "-t", topic, "-f", "\n")
        self.ottla("topic", "delete", self.written.pop(), "--yes")
        return seconds, records

    def row(self, case: Case, rounds: int, has_target: bool) -> str:
        samples = []
        for _ in range(rounds):
            (ours, records), (theirs, expected) = self.measure(case.ours), self.measure(case.peer.step)
            if records != expected:
                sys.exit(f"{case.name}: {records} records, but {case.peer.name} has {expected}")
            samples.append((ours, theirs, ours / theirs))
        ours, theirs, ratio = (statistics.median(column) for column in zip(*samples, strict=True))
        target = f"{case.target}{', missed' if ratio > case.target else ''}" if case.target and has_target else ""
        figures = f"{ours:.2f} | {case.peer.name} | {theirs:.2f} | {ratio:.2f}"
        return f"| {case.name} | {self.shape} | {self.records:,} | {figures} | {target} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of ottla")
    parser.add_argument("--records", type=int, nargs="+", default=[10_000, 1_000_000], help="of the narrow shape")
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=list(SHAPES))
    parser.add_argument("--only", nargs="+", default=[""], metavar="TEXT", help="the cases whose names contain a text")
    parser.add_argument("--seed", type=int, default=1, help="of the data; report with another one than you tuned with")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", help="parent of the temporary directory")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=args.dir) as directory, ExitStack() as stack:
        servers = {
            "ottla.rest.listener": "127.0.0.1:0",
            "ottla.http.listener": "127.0.0.1:0",
            "log.segment.delete.delay.ms": 0,
        }
        node = SqlNode(args.binary, Path(directory), stack, extra=servers)
        version = subprocess.check_output([args.binary, "--version"], text=True).strip()
        machine = f"DuckDB {duckdb.__version__}, {len(os.sched_getaffinity(0))} cores"
        print(f"{version}, {machine}, seed {args.seed}, median of {args.rounds} rounds.\n")
        print("| Command | Shape | Records | Ottla, CPU s | Peer | Peer, CPU s | Ratio | Target |")
        print("|---|---|---|---|---|---|---|---|")
        for records in args.records:
            for shape in args.shapes:
                bench = Bench(node, Path(directory), shape, records // SHAPES[shape][1], args.seed)
                for case in chain(bench.beside_kcat(), bench.beside_duckdb(), bench.with_schemas()):
                    if any(text in case.name for text in args.only):
                        print(bench.row(case, args.rounds, shape == "narrow" and records >= 1_000_000), flush=True)
                bench.ottla("topic", "delete", *bench.written, "--yes")


if __name__ == "__main__":
    main()
