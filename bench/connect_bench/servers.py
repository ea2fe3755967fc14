"""The processes of a run: a broker, PostgreSQL and the workers."""

import os
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import launcher
from launcher import Failure, HttpError, Node, Program, Server, peak_mib, postgresql, request, single_node

KAFKA, OTTLA = "kafka", "ottla"
TIMEOUT_S = 180
# The defaults of Kafka's connect-standalone.sh and kafka-run-class.sh.
JVM_FLAGS = [
    *["-Xms256M", "-Xmx2G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"],
    *["-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15"],
    "-Djava.awt.headless=true",
]
# Both workers get these, because their defaults differ.
SETTINGS = {
    "offset.flush.interval.ms": "1000",
    "producer.acks": "all",
    "producer.enable.idempotence": "true",
    "producer.max.in.flight.requests.per.connection": "5",
    "producer.batch.size": "262144",
    "producer.linger.ms": "5",
    "producer.buffer.memory": "8388608",
    "consumer.max.poll.records": "500",
}
JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter"


def run(*command: object, stdin: bytes = b"") -> bytes:
    words = [str(word) for word in command]
    done = subprocess.run(words, input=stdin, capture_output=True, check=False)
    if done.returncode != 0:
        raise Failure(
            f"{' '.join(words)[:300]} failed:\n{(done.stdout + done.stderr)[-3000:].decode(errors='replace')}"
        )
    return done.stdout


def wait_until(what: str, condition: Callable[[], bool], pause_s: float = 0.1) -> None:
    launcher.wait_until(what, condition, TIMEOUT_S, pause_s)


@dataclass(frozen=True)
class Site:
    """The binary, the directory and the first of the four ports of a row."""

    ottla: Path
    directory: Path
    port: int

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"


class Broker:
    def __init__(self, site: Site, connection: socket.socket) -> None:
        self.site, self.connection = site, connection

    def command(self, *words: object) -> list[str]:
        return [str(word) for word in (self.site.ottla, *words, "-b", self.site.bootstrap)]

    def create(self, *topics: str, partitions: int = 1) -> None:
        run(*self.command("topic", "create", *topics, "-p", partitions))

    def produce(self, topic: str, lines: bytes, *options: str) -> None:
        run(*self.command("produce", topic, *options), stdin=lines)

    def read(self, topic: str, partition: int, start: int, layout: str) -> bytes:
        """The records from an offset to the end, a line each."""
        return run(*self.command("consume", topic, "-p", partition, "--offset", start, "-e", "-f", f"{layout}\\n"))

    def ends(self, topic: str, partitions: int = 1) -> list[int]:
        """The end offsets, by ListOffsets version 1. Starting a tool for each poll would disturb the measurement."""
        request = struct.pack(">hhihiih", 2, 1, 0, -1, -1, 1, len(topic)) + topic.encode()
        request += struct.pack(">i", partitions) + b"".join(struct.pack(">iq", n, -1) for n in range(partitions))
        self.connection.sendall(struct.pack(">i", len(request)) + request)
        response = self.connection.recv(int.from_bytes(self.connection.recv(4, socket.MSG_WAITALL)), socket.MSG_WAITALL)
        entries = sorted(struct.iter_unpack(">ihqq", response[14 + len(topic) :]))
        if len(entries) != partitions or any(error for _, error, _, _ in entries):
            raise Failure(f"the end offsets of {topic} are not available: {entries}")
        return [offset for *_, offset in entries]


@contextmanager
def broker(site: Site) -> Iterator[Broker]:
    properties = single_node(site.directory / "broker", site.port) | {
        "offsets.topic.replication.factor": 1,
        "group.initial.rebalance.delay.ms": 0,
        "connections.max.idle.ms": 3_600_000,
    }
    program = Program.ottla(site.ottla, "--set", "ottla.auto.format.enable=true")
    node = Node(site.directory / "broker", program, properties, cwd=site.directory)
    with node.serving(site.port):
        run(site.ottla, "topic", "list", "-b", site.bootstrap)
        with socket.create_connection(("127.0.0.1", site.port)) as connection:
            yield Broker(site, connection)


class Postgres:
    def __init__(self, programs: Path, port: int) -> None:
        self.port = port
        self.client = [
            str(programs / "psql"),
            *f"-h 127.0.0.1 -p {port} -U shop -XqAt -v ON_ERROR_STOP=1 postgres".split(),
        ]

    def run(self, sql: str) -> str:
        return run(*self.client, stdin=f"SET statement_timeout = '{TIMEOUT_S}s';\n{sql}".encode()).decode()


@contextmanager
def postgres(site: Site) -> Iterator[Postgres]:
    # The server may run as another user.
    site.directory.chmod(0o755)
    settings = {
        "max_wal_size": "8GB",
        "shared_buffers": "256MB",
        "max_locks_per_transaction": 256,
        "autovacuum": "off",
        "timezone": "UTC",
    }
    with postgresql(site.directory / "postgres", site.port + 2, "shop", settings) as programs:
        yield Postgres(programs, site.port + 2)


class Worker:
    def __init__(self, system: str, pid: int, port: int) -> None:
        self.system, self.pid, self.port = system, pid, port

    def rest(self, method: str, path: str, body: object = None) -> Any:
        """The response, or None if it is empty or has status 404."""
        try:
            return request(method, f"http://127.0.0.1:{self.port}/connectors{path}", body, seconds=TIMEOUT_S)
        except HttpError as error:
            if error.status == 404:
                return None
            raise

    def start(self, name: str, config: Mapping[str, object]) -> None:
        self.rest("PUT", f"/{name}/config", {"tasks.max": "1", **{key: str(it) for key, it in config.items()}})

    def is_running(self, name: str) -> bool:
        status = self.rest("GET", f"/{name}/status")
        for part in [status["connector"], *status["tasks"]] if status else []:
            if part["state"] == "FAILED":
                raise Failure(f"connector {name} failed: {part.get('trace', '')[:3000]}")
        return bool(status) and [task["state"] for task in status["tasks"]] == ["RUNNING"]

    @contextmanager
    def suspended(self) -> Iterator[None]:
        os.kill(self.pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.pid, signal.SIGCONT)

    def cpu_seconds(self) -> float:
        """User and system time of all threads, from the clock that clock_getcpuclockid(3) returns on Linux."""
        return time.clock_gettime(~self.pid << 3 | 2)

    def compiler_seconds(self) -> float:
        """The CPU time of a JVM's compiler threads."""
        ticks = 0
        for path in Path(f"/proc/{self.pid}/task").glob("*/stat"):
            try:
                name, fields = path.read_text().rsplit(")", 1)
            except OSError:
                continue
            if "CompilerThre" in name:
                ticks += sum(map(int, fields.split()[11:13]))
        return ticks / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> float:
        return peak_mib(self.pid)


@contextmanager
def worker(site: Site, jars: Path | None) -> Iterator[Worker]:
    """Kafka Connect with these jars, or else Ottla's worker."""
    system = KAFKA if jars else OTTLA
    port, files = site.port + 3, site.directory / "files"
    files.mkdir(exist_ok=True)
    properties = {
        "bootstrap.servers": site.bootstrap,
        "listeners": f"http://127.0.0.1:{port}",
        "offset.storage.file.filename": site.directory / f"{system}.offsets",
        "key.converter": JSON_CONVERTER,
        "value.converter": JSON_CONVERTER,
        **SETTINGS,
        **({"plugin.discovery": "service_load"} if system == KAFKA else {"connector.allowed.paths": files}),
    }
    java = ["java", *JVM_FLAGS, "-cp", f"{jars}/*:{jars}/classes", "org.apache.kafka.connect.cli.ConnectStandalone"]
    command = java if system == KAFKA else [str(site.ottla), "connect", "standalone"]
    with Server(site.directory / system, command, properties, cwd=site.directory).serving(port) as server:
        started = Worker(system, server.pid, port)
        wait_until("the worker's REST API", lambda: started.rest("GET", "") is not None)
        yield started
