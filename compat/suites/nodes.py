"""Nodes of Ottla, or of Apache Kafka if OTTLA_KAFKA_SERVER names the directory of its jars.

As a program, this module implements the three `docker compose` commands with which sarama's tests control brokers.
"""

import os
import signal
import sys
from collections.abc import Mapping
from pathlib import Path

import launcher
from launcher import Process, Program, node_properties, wait_until, without_properties

OTTLA = os.environ["OTTLA_BIN"]
LOGS = Path(os.environ["SUITE_LOGS"])
KAFKA_JARS = os.environ.get("OTTLA_KAFKA_SERVER")
ENVIRONMENT = without_properties()


def require_isolation() -> None:
    if len(Path("/proc/net/route").read_text().splitlines()) > 1 or os.getppid() > 1:
        sys.exit("this suite must run in the namespaces that `cargo xtask compat` creates")


def run(*command: object, stdin: str = "", cwd: Path | None = None) -> str:
    return launcher.run(*command, stdin=stdin, env=ENVIRONMENT, cwd=cwd, timeout=300)


def program(binary: str) -> Program:
    options = ["-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dlog4j2.level=INFO"]
    return Program.kafka(["java", *options, "-cp", f"{KAFKA_JARS}/*"]) if KAFKA_JARS else Program.ottla(binary)


class Node:
    """A directory with `s.properties`. All state is in files, so that any process can stop and start the node."""

    def __init__(self, name: str, binary: str = OTTLA) -> None:
        self.directory, self.log, self.binary = Path(name), LOGS / f"{name}.log", binary

    def configure(self, properties: Mapping[str, object]) -> None:
        self.directory.mkdir(exist_ok=True)
        with (self.directory / "s.properties").open("a") as file:
            file.writelines(f"\n{name}={value}" for name, value in properties.items())

    def launch(self) -> None:
        command = [*program(self.binary).server, "s.properties"]
        self.process = Process(self.log, *command, cwd=self.directory, env=ENVIRONMENT).start()
        (self.directory / "pid").write_text(str(self.process.pid))

    def wait_until_ready(self) -> None:
        self.process.wait_for_output(program(self.binary).ready)

    def pid(self) -> int:
        return int((self.directory / "pid").read_text())

    def is_running(self) -> bool:
        try:
            return "(zombie)" not in Path(f"/proc/{self.pid()}/status").read_text()
        except FileNotFoundError, ProcessLookupError:
            return False

    def start(self) -> None:
        if not self.is_running():
            self.launch()
            self.wait_until_ready()

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.is_running():
            os.kill(self.pid(), how)
        wait_until(f"{self.directory} exits", lambda: not self.is_running())


def start_cluster(size: int, properties: Mapping[str, object], first_id: int = 1, binary: str = OTTLA) -> list[Node]:
    """Starts nodes with both roles. `{id}` in a value is the node ID, and the controller listener is added."""
    ids = range(first_id, first_id + size)
    settings = {
        "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,"
        "SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
        "group.initial.rebalance.delay.ms": 0,
        "offsets.topic.replication.factor": min(size, 3),
        "transaction.state.log.replication.factor": min(size, 3),
        "transaction.state.log.min.isr": 1,
        "share.coordinator.state.topic.replication.factor": min(size, 3),
        "share.coordinator.state.topic.min.isr": 1,
        **properties,
    }
    nodes = [Node(f"kafka-{n}", binary) for n in ids]
    for n, node in zip(ids, nodes, strict=True):
        own = {name: str(value).format(id=n) for name, value in settings.items()}
        node.configure(own | node_properties("data", own["listeners"], {v: f"127.0.0.1:2590{v}" for v in ids}, n))
        run(
            *program(binary).storage, "format", "-t", "b3R0bGEtdGVzdC1zdWl0ZQ", "-c", "s.properties", cwd=node.directory
        )
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_ready()
    return nodes


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["compose", "start", service]:
            Node(service).start()
        case ["compose", "stop", service]:
            Node(service).stop()
        case ["compose", "logs", "--since", _, service]:
            print(Node(service).log.read_text())
        case unknown:
            sys.exit(f"unsupported command: docker {' '.join(unknown)}")
