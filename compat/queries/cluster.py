"""The processes under test: one node, and standalone SQL servers."""

import json
import re
import shutil
import signal
from collections.abc import Mapping
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from typing import Any

from launcher import DevNode, HttpError, fetch, sql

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
    def __init__(self, statement: object, status: int, reason: str) -> None:
        super().__init__(f"{statement} failed: {reason}")
        self.status, self.reason = status, reason


def message_of(body: str) -> str:
    try:
        return str(json.loads(body)["message"])[:600]
    except ValueError, KeyError, TypeError:
        return body[:600]


class SqlServer(sql.SqlServer):
    def __init__(self, binary: Path, path: Path, node: DevNode, state_on_disk: bool) -> None:
        self.state = path.with_suffix(".state")
        properties = {
            "ksql.streams.auto.offset.reset": "earliest",
            "ksql.streams.processing.guarantee": "exactly_once_v2",
            # Queries that wait for the other pipelines would otherwise take much of the CPU time.
            "ksql.streams.poll.ms": 500,
            "ksql.streams.consumer.fetch.max.wait.ms": 3000,
            **({"ksql.streams.state.dir": self.state} if state_on_disk else {}),
        }
        super().__init__(path, binary, node, properties)
        self.properties["ksql.advertised.listener"] = self.url

    def post(self, path: str, body: Mapping[str, object]) -> bytes:
        try:
            return fetch("POST", self.url + path, body)
        except HttpError as error:
            raise RequestError(body["ksql"], error.status, message_of(error.body)) from None

    def execute(self, statements: str, properties: Mapping[str, object] | None = None, after: int = -1) -> Any:
        """Returns the last result. The server first applies the command with the sequence number `after`."""
        body = {"ksql": statements, "streamsProperties": properties or {}, "commandSequenceNumber": after}
        return json.loads(self.post("/ksql", body))[-1]

    def query(self, query: str, properties: Mapping[str, object] | None = None) -> list[Any]:
        """Returns the objects of the response: the header, rows and warnings."""
        response = self.post("/query?warnings=true", {"ksql": query, "streamsProperties": properties or {}})
        parts: list[Any] = json.loads(response, parse_float=Decimal)
        if errors := [part for part in parts if "errorMessage" in part]:
            raise RequestError(query, 500, message_of(json.dumps(errors[0]["errorMessage"])))
        return parts

    def pull(self, query: str, properties: Mapping[str, object] | None = None) -> list[list[Any]]:
        return [part["row"]["columns"] for part in self.query(query, properties) if "row" in part]


class Cluster:
    def __init__(self, binary: Path, directory: Path, setup: Setup, cleanup: ExitStack) -> None:
        self.node = cleanup.enter_context(DevNode(binary, directory, NODE_PROPERTIES))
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
        self.servers.append(self.cleanup.enter_context(server))

    def remove_server(self, how: signal.Signals) -> None:
        self.require_running()
        self.former_servers.append(self.servers.pop())
        self.former_servers[-1].end(how)

    def require_no_panic(self) -> None:
        for log in [self.node.log, *(server.log for server in self.servers + self.former_servers)]:
            if panic := re.search(r"panicked.*\n.*", log.read_text(errors="replace")):
                raise ChildProcessError(f"{log.relative_to(self.directory)} {panic[0]}")

    def require_running(self) -> None:
        self.node.require_running()
        for server in self.servers:
            server.require_running()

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
        server.start()
