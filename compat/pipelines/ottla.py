"""The processes under test: a node with a schema registry, and a standalone Connect worker."""

import json
import signal
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from .history import Settings
from .processes import Port, Process, request


def properties_file(path: Path, properties: Mapping[str, object]) -> Path:
    path.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
    return path


class Node:
    def __init__(
        self, binary: Path, directory: Path, cleanup: ExitStack, more: Mapping[str, object] | None = None
    ) -> None:
        self.ports = [Port() for _ in range(3)]
        self.address, controller, registry = (f"127.0.0.1:{port.number}" for port in self.ports)
        self.registry = f"http://{registry}"
        properties = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{controller}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": f"1@{controller}",
            "log.dirs": directory / "node",
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 1,
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "group.initial.rebalance.delay.ms": 0,
            "ottla.schema.registry.listener": registry,
            **(more or {}),
        }
        file, log = properties_file(directory / "node.properties", properties), directory / "node.log"
        Process(log, binary, "storage", "format", "--config", file, "--cluster-id", "cGlwZWxpbmUtdGVzdHMtMQ").finish()
        self.process = Process(log, binary, "server", "--config", file)
        cleanup.callback(self.process.end)
        self.process.wait_until("the node listens", lambda: all(port.is_open() for port in self.ports))

    def allow_all_schema_changes(self) -> None:
        def is_accepted() -> bool:
            try:
                return bool(request("PUT", f"{self.registry}/config", {"compatibility": "NONE"}))
            except HTTPError:
                return False

        self.process.wait_until("the registry accepts writes", is_accepted)


class Worker:
    def __init__(self, binary: Path, directory: Path, node: Node, settings: Settings) -> None:
        self.binary, self.directory, self.log = binary, directory, directory / "worker.log"
        self.port = Port()
        self.url = f"http://127.0.0.1:{self.port.number}"
        self.process: Process | None = None
        converter = {"": "org.apache.kafka.connect.json.JsonConverter", ".replace.null.with.default": "false"}
        if settings.converter == "avro":
            node.allow_all_schema_changes()
            converter = {
                "": "io.confluent.connect.avro.AvroConverter",
                ".schema.registry.url": node.registry,
                ".ignore.default.for.nullables": "true",
            }
        properties = {
            "bootstrap.servers": node.address,
            "listeners": self.url,
            "offset.storage.file.filename": directory / "offsets",
            "offset.flush.interval.ms": settings.offset_flush_ms,
            # A static member replaces its killed predecessor without waiting for the session timeout.
            "consumer.group.instance.id": "worker",
            **{f"{part}.converter{name}": value for part in ("key", "value") for name, value in converter.items()},
        }
        self.file = properties_file(directory / "worker.properties", properties)

    def start(self, connectors: Mapping[str, dict[str, str]]) -> None:
        if self.process:
            return
        files = {name: self.directory / f"{name}.json" for name in connectors}
        for name, file in files.items():
            file.write_text(json.dumps({"name": name, "config": connectors[name]}, indent=2))
        self.process = Process(self.log, self.binary, "connect", "standalone", self.file, *files.values())
        self.process.wait_until("the worker listens", self.port.is_open)
        self.process.wait_until("the connectors exist", lambda: set(connectors) <= set(self.get("/connectors")))

    def end(self, how: signal.Signals = signal.SIGKILL) -> None:
        if self.process:
            self.process.end(how)
            self.process = None

    def get(self, path: str) -> Any:
        try:
            return request("GET", self.url + path)
        except HTTPError as error:
            if error.code in (404, 503):
                return {}
            raise

    def failure(self, connector: str) -> str | None:
        """The error of a connector or its task, if one of them has failed."""
        status = self.get(f"/connectors/{connector}/status")
        parts = [status["connector"], *status["tasks"]] if status else []
        return next((part["trace"] for part in parts if part["state"] == "FAILED"), None)

    def stored_position(self, connector: str) -> tuple[str, int]:
        """The log position up to which the broker has acknowledged all records of a source connector."""
        for entry in self.get(f"/connectors/{connector}/offsets").get("offsets", []):
            offset = entry["offset"]
            if not offset.get("snapshot"):
                return offset.get("file", ""), offset.get("pos", offset.get("lsn", 0))
        return "", 0

    def warnings(self) -> list[str]:
        return [line for line in self.log.read_text(errors="replace").splitlines() if "WARN" in line]
