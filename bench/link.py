#!/usr/bin/env python3
"""Measures a cluster link beside MirrorMaker 2: both copy the same topics from Apache Kafka into Ottla.

    cargo build --release -p ottla-server --bin ottla
    bench/link.py [--megabytes 1500] [--rounds 3] [--dir DIR] [--port 17300]

Requires Java 25 and Maven, which fetches Apache Kafka. All servers run on 127.0.0.1, on PORT and the six ports after
it. The results are written to bench/link.md.
"""

import argparse
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "compat"))
import launcher
from launcher import ROOT, Node, Program, Server, cpu_seconds, fetch, peak_mib, run, single_node

# The last release whose tools are on Maven Central.
KAFKA = "4.3.1"
JARS = ROOT / "target/kafka/mirror-maker"
PARTITIONS = 8
CPUS = os.cpu_count() or 1
TIMEOUT_S = 180
# MirrorMaker's defaults are 16 KiB batches and small socket buffers.
TUNING = {
    "tasks.max": str(min(CPUS, PARTITIONS)),
    "producer.override.batch.size": "524288",
    "producer.override.linger.ms": "50",
    "producer.override.buffer.memory": "134217728",
    "producer.override.max.request.size": "8388608",
    "producer.override.send.buffer.bytes": "-1",
    "source.consumer.receive.buffer.bytes": "-1",
    "source.consumer.max.poll.records": "5000",
    "offset.lag.max": "10000",
}


@dataclass(frozen=True)
class Topic:
    name: str
    records: int
    record_bytes: int
    compression: str


@dataclass(frozen=True)
class Copy:
    """The interval from the first to the last write in the target."""

    seconds: float
    cpu_seconds: float


@dataclass(frozen=True)
class LinkRun:
    copy: Copy
    promote_seconds: float
    peak_mib: float


def java(*arguments: object) -> list[object]:
    return ["java", "-Xms2G", "-Xmx2G", "-XX:+UseParallelGC", "-cp", f"{JARS}/*", *arguments]


def fetch_kafka() -> None:
    if (JARS / f"connect-mirror-{KAFKA}.jar").exists():
        return
    dependencies = "".join(
        f"<dependency><groupId>org.apache.kafka</groupId><artifactId>{name}</artifactId>"
        f"<version>{KAFKA}</version></dependency>"
        for name in ["kafka_2.13", "kafka-tools", "connect-mirror"]
    )
    pom = JARS.with_suffix(".pom.xml")
    pom.parent.mkdir(parents=True, exist_ok=True)
    pom.write_text(
        "<project><modelVersion>4.0.0</modelVersion><groupId>bench</groupId><artifactId>link</artifactId>"
        f"<version>1</version><dependencies>{dependencies}</dependencies></project>"
    )
    run("mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={JARS}")


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    """Polls often, because measurements depend on the interval."""
    launcher.wait_until(what, condition, TIMEOUT_S, 0.02)


def address(port: int) -> str:
    return f"127.0.0.1:{port}"


def event(rng: random.Random, size: int) -> str:
    """Text like a JSON event, with repeated field names and random values."""
    items = [
        {"sku": rng.randrange(10**6), "state": rng.choice(["new", "paid", "shipped"]), "cents": rng.randrange(10**4)}
        for _ in range(size // 40)
    ]
    return json.dumps({"id": rng.randbytes(16).hex(), "items": items})[:size]


class Bench:
    def __init__(self, ottla: str, directory: Path, port: int) -> None:
        self.ottla, self.directory = ottla, directory
        self.source, self.link_target, self.connect_target, self.connect = range(port, port + 8, 2)

    @contextmanager
    def server(self, port: int, server: Server) -> Iterator[int]:
        with server.serving(port):
            yield server.pid
        shutil.rmtree(self.directory / str(port), ignore_errors=True)

    def node(self, port: int, program: Program) -> Node:
        properties = single_node(self.directory / str(port), port) | {
            "offsets.topic.replication.factor": 1,
            "log.segment.delete.delay.ms": 0,
            "socket.send.buffer.bytes": -1,
            "socket.receive.buffer.bytes": -1,
        }
        return Node(self.directory / str(port), program, properties)

    def kafka(self) -> AbstractContextManager[int]:
        return self.server(self.source, self.node(self.source, Program.kafka(java())).format())

    def target(self, port: int) -> AbstractContextManager[int]:
        # Unlike Node.format, the node chooses a cluster ID other than that of the source.
        program = Program.ottla(self.ottla, "--set", "ottla.auto.format.enable=true")
        return self.server(port, self.node(port, program))

    def worker(self) -> AbstractContextManager[int]:
        converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
        properties = {
            "bootstrap.servers": address(self.connect_target),
            "listeners": f"http://{address(self.connect)}",
            "offset.storage.file.filename": self.directory / "offsets",
            "plugin.discovery": "service_load",
            **{f"{part}.converter": converter for part in ["key", "value", "header"]},
        }
        command = java("org.apache.kafka.connect.cli.ConnectStandalone")
        return self.server(self.connect, Server(self.directory / "worker", command, properties))

    def rest(self, method: str, path: str, body: object = None) -> bool:
        try:
            fetch(method, f"http://{address(self.connect)}/connectors{path}", body, seconds=TIMEOUT_S)
        except OSError:
            return False
        return True

    def fill(self, topic: Topic) -> None:
        rng, payloads = random.Random(1), self.directory / "payloads"
        payloads.write_text("\n".join(event(rng, topic.record_bytes) for _ in range(10_000)))
        run(self.ottla, "topic", "create", topic.name, "-p", PARTITIONS, "-b", address(self.source))
        run(
            *java("org.apache.kafka.tools.ProducerPerformance", "--topic", topic.name, "--throughput", -1),
            *["--num-records", topic.records, "--payload-file", payloads, "--producer-props", "batch.size=65536"],
            *["linger.ms=20", f"compression.type={topic.compression}", f"bootstrap.servers={address(self.source)}"],
        )

    def watch(self, port: int, name: str, records: int, pids: list[int]) -> Copy:
        """Samples the size of a topic's files until the topic has all records."""
        samples = [(0, time.monotonic(), sum(map(cpu_seconds, pids)))]

        def is_complete() -> bool:
            size = sum(path.stat().st_size for path in (self.directory / str(port)).glob(f"{name}-?/*.log"))
            samples.append((size, time.monotonic(), sum(map(cpu_seconds, pids))))
            if size == 0 or len(samples) % 20 or samples[-20][0] != size:
                return False
            ends = run(self.ottla, "kafka-get-offsets", "--bootstrap-server", address(port), "--topic", name)
            return sum(int(line.rsplit(":", 1)[1]) for line in ends.splitlines()) == records

        wait_until(f"the copy of {name}", is_complete)
        first = [sample for sample in samples if sample[0] == 0][-1]
        last = next(sample for sample in samples if sample[0] == samples[-1][0])
        return Copy(last[1] - first[1], last[2] - first[2])

    def link(self, topic: Topic) -> LinkRun:
        target = ["-b", address(self.link_target)]
        with self.target(self.link_target) as pid:
            run(self.ottla, "topic", "list", *target)
            create = [self.ottla, "link", "create", "bench", "--source", address(self.source), "--topics", topic.name]
            with subprocess.Popen([*create, *target], stdout=subprocess.DEVNULL):
                copy = self.watch(self.link_target, topic.name, topic.records, [pid])
            started = time.monotonic()
            run(self.ottla, "link", "promote", "bench", "-y", *target)
            run(self.ottla, "produce", topic.name, *target, stdin="first\n")
            return LinkRun(copy, time.monotonic() - started, peak_mib(pid))

    def mirror_maker(self, topic: Topic, alias: str, pids: list[int]) -> Copy:
        config = {
            "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            "source.cluster.alias": alias,
            "source.cluster.bootstrap.servers": address(self.source),
            "target.cluster.bootstrap.servers": address(self.connect_target),
            "topics": topic.name,
            "replication.factor": "1",
            "offset-syncs.topic.replication.factor": "1",
            "sync.topic.acls.enabled": "false",
            "producer.override.compression.type": topic.compression,
            **TUNING,
        }
        name = f"{alias}.{topic.name}"
        connector = {"name": name, "config": config}
        # The response can come after the first records.
        with ThreadPoolExecutor(1) as pool:
            pool.submit(wait_until, "the connector", lambda: self.rest("POST", "", connector))
            copy = self.watch(self.connect_target, name, topic.records, pids)
        wait_until("the connector's deletion", lambda: self.rest("DELETE", f"/{name}"))
        run(self.ottla, "topic", "delete", name, "--yes", "-b", address(self.connect_target))
        return copy


def plain_write(directory: Path, megabytes: int) -> Copy:
    """Writes a file into the page cache, which every copy has to do."""
    block = bytes(10**6)
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        started, cpu = time.monotonic(), time.process_time()
        for _ in range(megabytes):
            file.write(block)
        return Copy(time.monotonic() - started, time.process_time() - cpu)


def row(topic: Topic, link: list[Copy], mirror_maker: list[Copy]) -> str:
    megabytes = topic.records * topic.record_bytes / 1e6
    rates = [sorted(megabytes / copy.seconds for copy in copies) for copies in (link, mirror_maker)]
    cpu = [statistics.median(copy.cpu_seconds for copy in copies) * 1e3 / megabytes for copies in (link, mirror_maker)]
    cells = [
        f"{topic.record_bytes:,} bytes, compression `{topic.compression}`",
        *(f"{statistics.median(rate):,.0f} ({rate[0]:,.0f} to {rate[-1]:,.0f})" for rate in rates),
        f"**{statistics.median(rates[0]) / statistics.median(rates[1]):.1f}**",
        *(f"{seconds:.2f}" for seconds in cpu),
        f"**{cpu[0] / cpu[1]:.2f}**",
    ]
    return f"| {' | '.join(cells)} |"


def measure(bench: Bench, megabytes: int, rounds: int) -> str:
    large, compressed = Topic("large", megabytes * 1000, 1000, "none"), Topic("lz4", megabytes * 2000, 250, "lz4")
    small = Topic("small", large.records // 5, 1000, "none")
    links: dict[Topic, list[LinkRun]] = {large: [], compressed: []}
    rows = []
    with bench.kafka(), bench.target(bench.connect_target) as broker, bench.worker() as worker:
        for topic in (large, compressed, small):
            bench.fill(topic)
        os.sync()
        floor = plain_write(bench.directory, megabytes)
        for topic, runs in links.items():
            copies = [bench.mirror_maker(topic, "warmup", [broker, worker])]
            for number in range(rounds):
                os.sync()
                runs.append(bench.link(topic))
                os.sync()
                copies.append(bench.mirror_maker(topic, f"round{number}", [broker, worker]))
                print(topic.name, runs[-1], "MirrorMaker:", copies[-1], flush=True)
            rows.append(row(topic, [link.copy for link in runs], copies[1:]))
        links[small] = [bench.link(small) for _ in range(rounds)]
    promotions = [link.promote_seconds for runs in links.values() for link in runs]
    memory = [statistics.median(link.peak_mib for link in links[topic]) for topic in (small, large)]
    tuning = ", ".join(f"`{name}={value}`" for name, value in TUNING.items())
    return f"""# Cluster link and MirrorMaker 2

`cargo xtask bench link --megabytes {megabytes} --rounds {rounds}` on {CPUS} CPUs, which all processes share.

| Records | Link, MB/s | MirrorMaker 2, MB/s | Ratio | Link, CPU s/GB | MirrorMaker 2, CPU s/GB | Ratio |
|---|---|---|---|---|---|---|
{rows[0]}
{rows[1]}

Only writing {megabytes:,} MB into the page cache, from one thread, runs at {megabytes / floor.seconds:,.0f} MB/s and \
takes {floor.cpu_seconds * 1e3 / megabytes:.2f} CPU s/GB on this machine; both copies include that cost.
The [notes](NOTES.md#cluster-link) contain the profile.

From the start of `ottla link promote` to the first acknowledged record took {statistics.median(promotions):.2f} s \
(at most {max(promotions):.2f} s in {len(promotions)} runs), with one broker and no consumer groups.
The target broker's peak resident memory was {memory[0]:.0f} MiB for a copy of {megabytes // 5:,} MB, \
and {memory[1]:.0f} MiB for {megabytes:,} MB.

## Method

Both copy an existing topic with {PARTITIONS} partitions from one Apache Kafka {KAFKA} broker into one Ottla broker, \
over loopback and without TLS.
Sizes are those of the uncompressed values, and the data fits into the page cache.
Figures are medians of {rounds} alternating rounds, from the first to the last write in the target.

CPU time includes the target broker on both sides, and excludes the source broker.
For the link, it is the time of the target broker, in which the link runs.
For MirrorMaker 2, it is the time of the Connect worker plus that of the target broker.

MirrorMaker 2 {KAFKA} runs only its source connector, with a 2 GiB heap, the parallel collector and the source's codec.
Its JVM copies each topic once before the measurement.
Its settings are {tuning}.
The link has default settings, and a newly started broker in each round.
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1500)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir")
    parser.add_argument("--port", type=int, default=17300)
    parser.add_argument("--ottla", default=str(ROOT / "target/release/ottla"))
    parser.add_argument("--output", type=Path, default=ROOT / "bench/link.md")
    arguments = parser.parse_args()
    fetch_kafka()
    with tempfile.TemporaryDirectory(dir=arguments.dir) as directory:
        text = measure(Bench(arguments.ottla, Path(directory), arguments.port), arguments.megabytes, arguments.rounds)
    arguments.output.write_text(text)
    print(text)


if __name__ == "__main__":
    main()
