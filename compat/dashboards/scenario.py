"""Takes a cluster through the same situations, and saves its scrapes.

A recording is a directory with the files `NAMES/PHASE/MILLISECONDS-NODE.txt`.
"""

import json
import threading
import time
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path

from confluent_kafka import Consumer, Producer
from launcher import fetch, run

from .clusters import NODES, Cluster

# Each phase adds to the one before it: a client exceeds its quota, two partitions move slowly, and node 2 is killed.
PHASES = ("steady", "quota", "move", "failure")
TOPICS = {"orders": "1:2:3,2:3:1,3:1:2", "payments": "1:2:3", "bulk": "1:2:3", "moved": "1:2,1:2", "single": "2"}
MOVES = {0: [1, 3], 1: [3, 1]}
RECORDS_PER_SECOND = 20
QUOTA_BYTES = 20_000
# Longer than a broker's session, and than a measurement of the lag.
SETTLE_S = 15
SCRAPE_INTERVAL_S = 10


class Load:
    """A producer, a transactional producer and a consumer group, each with its own thread."""

    def __init__(self, bootstrap: str) -> None:
        self.config = {"bootstrap.servers": bootstrap, "log_level": 0}
        self.ended, self.greedy = threading.Event(), threading.Event()
        self.threads = [threading.Thread(target=work) for work in (self.produce, self.transact, self.consume)]

    def produce(self) -> None:
        steady = Producer(self.config | {"client.id": "steady", "linger.ms": 0})
        bulk = Producer(self.config | {"client.id": "greedy", "batch.size": 20_000})
        start, sent = time.monotonic(), 0
        while not self.ended.wait(max(0, start + sent / RECORDS_PER_SECOND - time.monotonic())):
            steady.produce("orders", b"o" * 100, partition=sent % 3)
            if self.greedy.is_set():
                bulk.produce("bulk", b"b" * (3 * QUOTA_BYTES // RECORDS_PER_SECOND))
            steady.poll(0)
            bulk.poll(0)
            sent += 1
        steady.purge()
        bulk.purge()

    def transact(self) -> None:
        producer = Producer(self.config | {"client.id": "payer", "transactional.id": "payer"})
        producer.init_transactions(120)
        while not self.ended.wait(1):
            producer.begin_transaction()
            producer.produce("payments", b"p" * 100)
            producer.commit_transaction(120)

    def consume(self) -> None:
        consumer = Consumer(self.config | {"client.id": "reader", "group.id": "readers"})
        consumer.subscribe(["orders"])
        while not self.ended.is_set():
            consumer.poll(0.5)
        consumer.close()

    def __enter__(self) -> Load:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        for thread in self.threads:
            thread.join()


def observe(cluster: Cluster, recording: Path, phase: str, nodes: Iterable[int] = NODES) -> None:
    """Scrapes twice, so that rates have values."""
    for pause in (SETTLE_S, SCRAPE_INTERVAL_S):
        time.sleep(pause)
        for names, ports in cluster.metrics_ports.items():
            (directory := recording / names / phase).mkdir(parents=True, exist_ok=True)
            for node in nodes:
                now_ms = time.time_ns() // 1_000_000
                scrape = fetch("GET", f"http://127.0.0.1:{ports[node]}/metrics")
                (directory / f"{now_ms}-{node}.txt").write_bytes(scrape)


def record(cluster: Cluster, binary: Path, home: Path, recording: Path) -> None:
    def tool(name: str, *arguments: object) -> None:
        run(binary, f"kafka-{name}", "--bootstrap-server", cluster.bootstrap, *arguments)

    with ExitStack() as cleanup:
        for node in cluster.nodes.values():
            cleanup.enter_context(node.format())
        for node in cluster.nodes.values():
            node.wait_for_output(node.program.ready)
        for topic, assignment in TOPICS.items():
            tool("topics", "--create", "--topic", topic, "--replica-assignment", assignment)
        # More than a throttled follower receives in its first fetches.
        filler = Producer({"bootstrap.servers": cluster.bootstrap, "client.id": "filler", "batch.size": 100_000})
        for count in range(160):
            filler.produce("moved", b"m" * 100_000, partition=count % 2)
        filler.flush()
        del filler
        load = cleanup.enter_context(Load(cluster.bootstrap))
        observe(cluster, recording, "steady")

        generous = "producer_byte_rate=10000000,consumer_byte_rate=10000000,request_percentage=1000"
        quota = ("configs", "--alter", "--entity-type", "clients")
        tool(*quota, "--entity-default", "--add-config", generous)
        tool(*quota, "--entity-name", "greedy", "--add-config", f"producer_byte_rate={QUOTA_BYTES}")
        load.greedy.set()
        observe(cluster, recording, "quota")

        moves = [{"topic": "moved", "partition": index, "replicas": replicas} for index, replicas in MOVES.items()]
        (plan := home / "plan.json").write_text(json.dumps({"version": 1, "partitions": moves}))
        tool("reassign-partitions", "--execute", "--reassignment-json-file", plan, "--throttle", 1000)
        observe(cluster, recording, "move")

        cluster.nodes[2].end()
        time.sleep(SETTLE_S)
        observe(cluster, recording, "failure", (1, 3))
