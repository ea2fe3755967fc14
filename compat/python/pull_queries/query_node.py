"""A node with a schema registry and a SQL server on loopback, and a client for pull queries."""

import json
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any

DEADLINE_S = 120
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Failure(Exception):
    """An error response, a wrong answer or a timeout."""


@dataclass
class Result:
    names: list[str]
    types: list[str]
    rows: list[list[Any]]
    read: int
    skipped: int


def post(url: str, body: Any) -> bytes:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    try:
        with OPENER.open(request, timeout=DEADLINE_S) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        raise Failure(error.read().decode()[:400]) from None


class Node:
    """Uses four ports from `port` on, or any free ones for 0. Stops when `stack` is closed."""

    def __init__(
        self, binary: str, directory: Path, stack: ExitStack, port: int = 0, extra: dict[str, object] | None = None
    ) -> None:
        self.binary, self.log = binary, directory / "server.log"
        addresses = []
        for index in range(4):
            # The socket stays bound, so that the kernel does not assign its port to a client.
            reserved = stack.enter_context(socket.socket())
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", port and port + index))
            addresses.append(f"127.0.0.1:{reserved.getsockname()[1]}")
        self.bootstrap, controller, registry, sql = addresses
        self.registry, self.sql = f"http://{registry}", f"http://{sql}"
        properties = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "listeners": f"PLAINTEXT://{self.bootstrap},CONTROLLER://{controller}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"1@{controller}",
            "log.dirs": directory / "data",
            "log.retention.ms": -1,
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 1,
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "ottla.schema.registry.listener": registry,
            "ottla.sql.listener": sql,
            **(extra or {}),
        }
        file = directory / "server.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
        with self.log.open("w") as out:
            self.process = subprocess.Popen([binary, "server", file], stdout=out, stderr=out)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        self.retry(lambda: self.execute("SHOW STREAMS;"))

    def retry(self, attempt: Callable[[], object]) -> None:
        deadline = time.monotonic() + DEADLINE_S
        while self.process.poll() is None:
            try:
                attempt()
                return
            except (OSError, Failure):
                if time.monotonic() > deadline:
                    raise
            time.sleep(0.2)
        raise Failure(f"the node exited: {self.log.read_text()[-2000:]}")

    def command(self, *arguments: str) -> list[str]:
        return [self.binary, *arguments, "--bootstrap-server", self.bootstrap]

    def create_topic(self, name: str, partitions: int) -> None:
        subprocess.check_output(self.command("topic", "create", name, "--partitions", str(partitions)))

    def execute(self, statement: str) -> Any:
        return json.loads(post(f"{self.sql}/ksql", {"ksql": statement}))[0]

    def query(self, statement: str, properties: dict[str, Any] | None = None) -> Result:
        """Fails unless the server reports a complete result."""
        request = {"sql": f"{statement};", "properties": properties or {}}
        body = post(f"{self.sql}/query-stream?warnings=true&progress=true", request)
        items = [json.loads(line, parse_float=Decimal) for line in body.splitlines() if line]
        others = {name: value for item in items if isinstance(item, dict) for name, value in item.items()}
        if "message" in others or not isinstance(others.get("summary"), dict):
            raise Failure(others.get("message", "the result has no summary"))
        rows = [item for item in items if isinstance(item, list)]
        read, skipped = others["summary"]["recordsRead"], others["summary"]["recordsSkipped"]
        return Result(others["columnNames"], others["columnTypes"], rows, read, skipped)
