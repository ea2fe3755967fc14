"""Three nodes of Apache Kafka or Ottla, with the ports of their metrics."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from launcher import ROOT, Node, Program, node_properties, run

from .published import Stack

NODES = (1, 2, 3)
# Ports of one cluster.
PORTS = 20
PROPERTIES = {
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "min.insync.replicas": 2,
    "group.initial.rebalance.delay.ms": 0,
    # A throttled follower receives one response in each quota window, whatever its size.
    "replica.fetch.max.bytes": 100_000,
    "auto.leader.rebalance.enable": "false",
}
REPORTER = "io.strimzi.kafka.metrics.prometheus"
JMX_REPORTER = "org.apache.kafka.common.metrics.JmxReporter"


@dataclass(frozen=True)
class Cluster:
    nodes: dict[int, Node]
    bootstrap: str
    # By the value of `ottla.metrics.names`, and by node.
    metrics_ports: dict[str, dict[int, int]]


def properties(home: Path, first_port: int, node: int) -> dict[str, object]:
    voters = {voter: f"127.0.0.1:{first_port + 3 + voter}" for voter in NODES}
    listener = f"PLAINTEXT://127.0.0.1:{first_port + node}"
    return node_properties(home / f"data-{node}", listener, voters, node) | PROPERTIES


def ottla(binary: Path, first_port: int, stack: Stack, home: Path) -> Cluster:
    ports = {node: first_port + 6 + node for node in NODES}
    nodes = {}
    for node in NODES:
        metrics = {"ottla.http.listener": f"127.0.0.1:{ports[node]}", "ottla.metrics.names": stack.names}
        nodes[node] = Node(home / f"node-{node}", Program.ottla(binary), properties(home, first_port, node) | metrics)
    return Cluster(nodes, f"127.0.0.1:{first_port + 1}", {stack.names: ports})


def kafka(jars: Path, first_port: int, stacks: Sequence[Stack], home: Path) -> Cluster:
    """Copies the libraries into `jars`, unless they are there. Each node has the exporters of all stacks."""
    for part in ("server", "metrics"):
        if not (jars / part).exists():
            pom = ROOT / f"compat/kafka-peer/{part}.xml"
            run("mvn", "-qB", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={jars / part}")
    class_path = f"{jars}/server/*:{jars}/metrics/*:{home}"
    run("javac", "-proc:none", "-cp", class_path, "-d", home, Path(__file__).with_name("Exporters.java"))
    java: list[object] = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", class_path]
    java.append(f"-Dlog4j2.configurationFile={ROOT}/compat/kafka-peer/log4j2.xml")
    ports = {it.names: {node: first_port + 6 + 3 * at + node for node in NODES} for at, it in enumerate(stacks)}
    nodes = {}
    for node in NODES:
        exporters: list[object] = []
        own = properties(home, first_port, node) | {"log.cleaner.dedupe.buffer.size": 8 << 20}
        for stack in stacks:
            port = ports[stack.names][node]
            if stack.rules:
                (home / f"{stack.names}.yml").write_text(stack.rules)
                exporters += [port, home / f"{stack.names}.yml"]
            else:
                own["metric.reporters"] = f"{REPORTER}.ServerKafkaMetricsReporter,{JMX_REPORTER}"
                own["kafka.metrics.reporters"] = f"{REPORTER}.ServerYammerMetricsReporter"
                own["prometheus.metrics.reporter.listener"] = f"http://127.0.0.1:{port}"
        plain = Program.kafka(java)
        program = Program(plain.storage, [*java, "Exporters", *exporters], plain.ready)
        nodes[node] = Node(home / f"node-{node}", program, own)
    return Cluster(nodes, f"127.0.0.1:{first_port + 1}", ports)
