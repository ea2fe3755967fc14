"""The processes under test: one node, and standalone SQL servers."""

import re
import shutil
import signal
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from pipelines.ottla import Node, properties_file
from pipelines.processes import Port, Process, request

from .generate import Disruption, Setup
from .topics import Broker

NODE_PROPERTIES = {
    "auto.create.topics.enable": "false",
    "log.retention.check.interval.ms": 1000,
    "group.streams.initial.rebalance.delay.ms": 0,
    "group.streams.assignment.interval.ms": 0,
    "group.streams.heartbeat.interval.ms": 2000,
    "group.streams.min.heartbeat.interval.ms": 2000,
    "group.streams.session.timeout.ms": 8000,
    "group.streams.min.session.timeout.ms": 8000,
}


class RequestError(Exception):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class SqlServer:
    def __init__(self, binary: Path, path: Path, node: Node, state_on_disk: bool) -> None:
        self.binary, self.state, self.log = binary, path.with_suffix(".state"), path.with_suffix(".log")
        self.port = Port()
        self.url = f"http://127.0.0.1:{self.port.number}"
        properties = {
            "bootstrap.servers": node.address,
            "listeners": self.url,
            "ksql.advertised.listener": self.url,
            "ksql.streams.auto.offset.reset": "earliest",
            "ksql.streams.processing.guarantee": "exactly_once_v2",
            # Queries that wait for the other pipelines would otherwise take much of the CPU time.
            "ksql.streams.poll.ms": 500,
            "ksql.streams.consumer.fetch.max.wait.ms": 3000,
            **({"ksql.streams.state.dir": self.state} if state_on_disk else {}),
        }
        self.file = properties_file(path.with_suffix(".properties"), properties)
        self.launch()

    def launch(self) -> None:
        self.process = Process(self.log, self.binary, "sql-server", "--config", self.file)

    def wait_until_ready(self) -> None:
        def answers() -> bool:
            try:
                return bool(self.execute("SHOW TYPES;"))
            except (OSError, RequestError):
                return False

        self.process.wait_until("the SQL server answers", answers)

    def end(self, how: signal.Signals = signal.SIGKILL) -> None:
        self.process.end(how)

    def post(self, path: str, body: Mapping[str, object]) -> Any:
        try:
            return request("POST", self.url + path, body)
        except HTTPError as error:
            raise RequestError(error.code, f"{body['ksql']} failed: {error.read().decode()[:600]}") from None

    def execute(self, statements: str, properties: Mapping[str, object] | None = None, after: int = -1) -> Any:
        """Returns the last result. The server first applies the command with the sequence number `after`."""
        body = {"ksql": statements, "streamsProperties": properties or {}, "commandSequenceNumber": after}
        return self.post("/ksql", body)[-1]

    def query(self, query: str, properties: Mapping[str, object] | None = None) -> list[Any]:
        """Returns the objects of the response: the header, rows and warnings."""
        parts: list[Any] = self.post("/query?warnings=true", {"ksql": query, "streamsProperties": properties or {}})
        if errors := [part for part in parts if "errorMessage" in part]:
            raise RequestError(500, f"{query} failed: {errors[0]}")
        return parts

    def pull(self, query: str) -> list[list[Any]]:
        return [part["row"]["columns"] for part in self.query(query) if "row" in part]


class Cluster:
    def __init__(self, binary: Path, directory: Path, setup: Setup, cleanup: ExitStack) -> None:
        self.node = Node(binary, directory, cleanup, NODE_PROPERTIES)
        self.broker = Broker(self.node.address)
        self.binary, self.directory, self.setup, self.cleanup = binary, directory, setup, cleanup
        self.servers: list[SqlServer] = []
        # The servers that have left the cluster.
        self.former_servers: list[SqlServer] = []
        for _ in range(setup.servers):
            self.add_server()

    def add_server(self) -> None:
        path = self.directory / f"sql-{len(self.servers) + len(self.former_servers) + 1}"
        server = SqlServer(self.binary, path, self.node, self.setup.state_on_disk)
        self.cleanup.callback(server.end)
        server.wait_until_ready()
        self.servers.append(server)

    def remove_server(self, how: signal.Signals) -> None:
        self.require_running()
        self.former_servers.append(self.servers.pop())
        self.former_servers[-1].end(how)

    def processes(self) -> list[Process]:
        return [self.node.process, *(server.process for server in self.servers)]

    def require_no_panic(self) -> None:
        for process in self.processes() + [server.process for server in self.former_servers]:
            if panic := re.search(r"panicked.*\n.*", process.log.read_text(errors="replace")):
                raise ChildProcessError(f"{process.log.stem} {panic[0]}")

    def require_running(self) -> None:
        for process in self.processes():
            if process.child.poll() is not None:
                raise process.failure()

    def disrupt(self, disruption: Disruption, index: int = 0) -> None:
        if disruption == Disruption.NONE:
            return
        self.require_running()
        if disruption == Disruption.EXPIRE_AND_DELETE:
            self.broker.wait_for_retention_check()
        server = self.servers[index]
        server.end(signal.SIGKILL if disruption in (Disruption.KILL, Disruption.KILL_AND_DELETE) else signal.SIGTERM)
        if disruption in (Disruption.KILL_AND_DELETE, Disruption.EXPIRE_AND_DELETE) and server.state.exists():
            shutil.rmtree(server.state)
        server.launch()
        server.wait_until_ready()
