"""A client of `ottla dev --json`."""

import json
import os
import subprocess
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

CLOSE_TIMEOUT_SECONDS = 30


class OttlaError(RuntimeError):
    """The cluster failed to start, or a command failed."""


@dataclass(frozen=True)
class Node:
    """A snapshot of a node. `id` is its broker ID, and `urls` has its HTTP services by name."""

    id: int
    state: Literal["running", "paused", "stopped"]
    address: str
    controller_address: str | None
    pid: int | None
    log: Path
    urls: Mapping[str, str] = field(default_factory=dict, hash=False)


class Cluster:
    """A running cluster. Use it as a context manager, or call `close`. Commands are thread-safe."""

    # Further flags of `ottla dev`, for a subclass in Ottla's own tests.
    _options: Sequence[str] = ()

    def __init__(
        self,
        nodes: int = 3,
        properties: Mapping[str, str | int | float | bool] | None = None,
        binary: str | os.PathLike[str] | None = None,
        schema_registry: bool = False,
    ) -> None:
        """Starts the nodes and waits until they are ready. `binary` defaults to $OTTLA_BIN, then `ottla` on PATH."""
        binary = binary or os.environ.get("OTTLA_BIN") or "ottla"
        command = [binary, "dev", "--json", f"--nodes={nodes}", *self._options]
        if schema_registry:
            command.append("--set=ottla.schema.registry.listener=127.0.0.1:0")
        for name, value in (properties or {}).items():
            command.append(f"--set={name}={str(value).lower() if isinstance(value, bool) else value}")
        self._lock = threading.Lock()
        self._closed = False
        # The number of unread responses, starting with `ready`. An interrupted call leaves its response unread.
        self._pending = 1
        try:
            # In its own session, the cluster survives Ctrl-C in a debugger. It exits when its input is closed.
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True
            )
        except OSError as error:
            raise OttlaError(f"cannot run {binary}: {error.strerror}; add ottla to PATH or set OTTLA_BIN") from None
        try:
            ready = self._response()
        except BaseException:
            with suppress(OttlaError):
                self.close()
            raise
        self.bootstrap_servers: str = ready["bootstrap_servers"]
        self.cluster_id: str = ready["cluster_id"]
        self.directory = Path(ready["directory"])
        self._urls: list[dict[str, str]] = [node.get("urls", {}) for node in ready["nodes"]]

    @property
    def schema_registry_url(self) -> str:
        """The value for `schema.registry.url`: the comma-separated URLs of all nodes."""
        if "schema_registry" not in self._urls[0]:
            raise OttlaError("the cluster reports no schema registry: start it with schema_registry=True")
        return ",".join(urls["schema_registry"] for urls in self._urls)

    def nodes(self) -> list[Node]:
        """Returns the current state of the nodes, ordered by ID."""
        return [
            Node(
                node["id"],
                node["state"],
                node["address"],
                node["controller_address"],
                node["pid"],
                Path(node["log"]),
                node.get("urls", {}),
            )
            for node in self._request("status")["nodes"]
        ]

    def kill(self, node: int) -> None:
        """Crashes a node with SIGKILL."""
        self._request("kill", node=node)

    def stop(self, node: int) -> None:
        """Shuts a node down gracefully."""
        self._request("stop", node=node)

    def start(self, node: int) -> None:
        """Restarts a stopped node with its address and data. Waits until it is ready if the cluster has a quorum."""
        self._request("start", node=node)

    def pause(self, node: int) -> None:
        """Makes a node hang with SIGSTOP. Its connections stay open."""
        self._request("pause", node=node)

    def resume(self, node: int) -> None:
        """Resumes a paused node."""
        self._request("resume", node=node)

    def close(self) -> None:
        """Kills the nodes and removes their data. Further calls do nothing."""
        if self._closed:
            return
        self._closed = True
        # Closing the input is not enough if a forked child of this process has inherited the pipe.
        self._process.terminate()
        try:
            output, _ = self._process.communicate(timeout=CLOSE_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            output, _ = self._process.communicate()
        if self._process.returncode != 0:
            raise self._exit_error(output)

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _request(self, command: str, **fields: int) -> dict[str, Any]:
        assert self._process.stdin
        with self._lock:
            if self._closed:
                raise OttlaError("the cluster is closed")
            self._pending += 1
            # If the process has exited, reading the response reports why.
            with suppress(BrokenPipeError):
                self._process.stdin.write(json.dumps({"command": command, **fields}).encode() + b"\n")
                self._process.stdin.flush()
            return self._response()

    def _response(self) -> dict[str, Any]:
        assert self._process.stdout
        diagnostics = b""
        for line in self._process.stdout:
            event: dict[str, Any] = json.loads(line) if line.startswith(b"{") else {}
            if event.get("event") not in ("ready", "ok", "error"):
                diagnostics += line
                continue
            self._pending -= 1
            if self._pending > 0:
                continue
            if event["event"] == "error":
                raise OttlaError(event["message"])
            return event
        raise self._exit_error(diagnostics)

    def _exit_error(self, output: bytes) -> OttlaError:
        return OttlaError(f"ottla dev exited with status {self._process.wait()}\n{output.decode(errors='replace')}")
