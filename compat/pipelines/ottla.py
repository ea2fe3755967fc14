"""The node and the Connect worker under test: the worker is embedded in the node, or a distributed one beside it."""

import json
import signal
from collections.abc import Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from launcher import HttpError, Process, Server, free_port, request, without_properties

from .history import Settings

JSON, STRING = "org.apache.kafka.connect.json.JsonConverter", "org.apache.kafka.connect.storage.StringConverter"


class Worker:
    """Its properties only allow local files and shorten waits. Ending an embedded worker also ends the broker."""

    def __init__(self, binary: Path, directory: Path, settings: Settings, cleanup: ExitStack) -> None:
        self.directory, self.settings = directory, settings
        self.address, controller, registry, listener = (f"127.0.0.1:{free_port(cleanup)}" for _ in range(4))
        self.url, self.registry, self.files = f"http://{listener}", f"http://{registry}", directory / "files"
        self.files.mkdir()
        # Whether each connector that exists may run.
        self.connectors: dict[str, bool] = {}
        own = {
            "connector.allowed.paths": self.files,
            "offset.flush.interval.ms": settings.offset_flush_ms,
            # A static member replaces its killed predecessor without waiting for the session timeout.
            "consumer.group.instance.id": "worker",
        }
        node: dict[str, object] = {
            "listeners": f"PLAINTEXT://{self.address},CONTROLLER://{controller}",
            "advertised.listeners": f"PLAINTEXT://{self.address}",
            "controller.quorum.voters": f"1@{controller}",
            "offsets.topic.num.partitions": 1,
            "ottla.schema.registry.listener": registry,
            **{f"ottla.{service}.listener": "" for service in ("http", "rest", "sql", "connect")},
        }
        if settings.is_embedded:
            node |= {f"ottla.connect.{name}": value for name, value in (own | {"listener": listener}).items()}
        options: dict[str, Any] = {"cwd": directory, "env": without_properties()}
        flags = (f"--set={name}={value}" for name, value in node.items())
        self.process = cleanup.enter_context(Process(directory / "node.log", binary, "server", *flags, **options))
        self.process.wait_for_output("ready: ")
        if settings.converter == "avro":
            allow_all = partial(request, "PUT", f"{self.registry}/config", {"compatibility": "NONE"})
            self.process.wait_until("the registry accepts writes", allow_all, retry_on=(OSError,))
        if not settings.is_embedded:
            own |= {"bootstrap.servers": self.address, "listeners": self.url, "group.id": "workers"}
            own |= {f"{kind}.storage.topic": f"connect-{kind}" for kind in ("config", "offset", "status")}
            own |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 500}
            server = Server(directory / "worker", [binary, "connect", "distributed"], own, **options)
            self.process = cleanup.enter_context(server)
        self.is_running = True

    def schema_converters(self) -> dict[str, str]:
        """The properties of a connector whose records need schemas, which the embedded worker's converters omit."""
        converter = {"": JSON} if self.settings.is_embedded else {}
        if self.settings.converter == "avro":
            converter = {"": "io.confluent.connect.avro.AvroConverter", ".schema.registry.url": self.registry}
        return {f"{part}.converter{name}": value for part in ("key", "value") for name, value in converter.items()}

    def start(self, connectors: Mapping[str, dict[str, str]]) -> None:
        """Starts the worker if it is not running. Runs these connectors, and stops all others."""
        if not self.is_running:
            self.process.start()
            self.is_running = True
            self.send("GET", "/health")
            # Until a task has started again, its status is that of the previous process.
            for name in filter(self.connectors.get, connectors):
                if self.failure(name):
                    self.send("POST", f"/connectors/{name}/restart?includeTasks=true&onlyFailed=true")
        for name, may_run in self.connectors.items():
            if may_run != (name in connectors):
                self.send("PUT", f"/connectors/{name}/{'stop' if may_run else 'resume'}")
        for name, properties in connectors.items():
            if name not in self.connectors:
                (self.directory / f"{name}.json").write_text(json.dumps(properties, indent=2))
                self.send("PUT", f"/connectors/{name}/config", properties)
        self.connectors = {name: name in connectors for name in (*self.connectors, *connectors)}

    def end(self, how: signal.Signals) -> None:
        self.process.end(how)
        self.is_running = False

    def send(self, method: str, path: str, body: object = None) -> None:
        """Repeats a request while the worker starts or rebalances."""

        def is_accepted() -> bool:
            try:
                request(method, self.url + path, body)
            except HttpError as error:
                if error.status == 400:
                    raise ValueError(error) from None
                raise
            return True

        self.process.wait_until(f"the worker accepts {method} {path}", is_accepted, retry_on=(OSError,))

    def get(self, path: str) -> Any:
        try:
            return request("GET", self.url + path)
        except HttpError as error:
            if error.status in (404, 409, 503):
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
