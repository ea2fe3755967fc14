"""Nodes of Ottla and Apache Kafka, and PostgreSQL."""

import os
import shutil
import signal
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from .processes import ROOT, Process, Server, run, wait_until, write_properties

sys.path.insert(0, str(ROOT / "packaging/pytest/src"))
from pytest_ottla import Cluster, OttlaError

CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"


class DevNode(Cluster):
    """A running node of the pytest fixture, with its data in `directory`/node-1/data. `close` kills it.

    It has the schema registry, and each other service whose listener is in `properties`. With a `port`, that and the
    next one are its Kafka and controller ports.
    """

    def __init__(
        self, binary: str | Path, directory: Path, properties: Mapping[str, object] = {}, port: int = 0
    ) -> None:
        self.binary, self._options = str(binary), [f"--data={directory}", f"--port={port}"]
        small = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
        super().__init__(1, small | {name: str(it) for name, it in properties.items()}, binary, schema_registry=True)
        (node,) = self.nodes()
        self.address, self.pid, self.log, self.urls = node.address, node.pid or 0, node.log, node.urls

    def command(self, *arguments: str) -> list[str]:
        return [self.binary, *arguments, "--bootstrap-server", self.address]

    def require_running(self) -> None:
        if self.nodes()[0].state == "stopped":
            raise ChildProcessError(f"the node exited: {self.log.read_text(errors='replace')[-2000:]}")

    def wait_until[T](self, what: str, condition: Callable[[], T | None], **options: Any) -> T:
        """Fails immediately if the node exits."""
        return wait_until(what, condition, check=self.require_running, **options)

    def __enter__(self) -> Self:
        return self

    def close(self) -> None:
        # With `--data`, `ottla dev` would wait for a graceful shutdown.
        with suppress(OttlaError):
            self.kill(1)
        super().close()


@dataclass(frozen=True)
class Program:
    """The commands of Ottla or Apache Kafka, and the text that a node logs when it has started."""

    storage: Sequence[object]
    server: Sequence[object]
    ready: str

    @classmethod
    def ottla(cls, binary: str | Path, *flags: str) -> Self:
        return cls([binary, "kafka-storage"], [binary, "server", *flags, "--config"], "ready: ")

    @classmethod
    def kafka(cls, java: Sequence[object]) -> Self:
        """`java` is the command up to the main class."""
        return cls([*java, "kafka.tools.StorageTool"], [*java, "kafka.Kafka"], "Kafka Server started")


def node_properties(data: object, listeners: str, voters: Mapping[int, str], node_id: int = 1) -> dict[str, object]:
    """The node is a broker if it has `listeners`, and a controller if `voters` has an address for its ID."""
    roles = {"broker": listeners} if listeners else {}
    roles |= {"controller": f"CONTROLLER://{voters[node_id]}"} if node_id in voters else {}
    return {
        "process.roles": ",".join(roles),
        "node.id": node_id,
        "listeners": ",".join(roles.values()),
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": ",".join(f"{voter}@{address}" for voter, address in voters.items()),
        "log.dirs": data,
    }


def single_node(data: object, port: int) -> dict[str, object]:
    """The properties of a cluster of one node, which listens on a loopback port and the next one."""
    return node_properties(data, f"PLAINTEXT://127.0.0.1:{port}", {1: f"127.0.0.1:{port + 1}"})


class Node(Server):
    """A node with exactly these properties. `prefix` precedes its commands, for example to enter a namespace."""

    def __init__(
        self, path: Path, program: Program, properties: Mapping[str, object], prefix: Sequence[object] = (), **more: Any
    ) -> None:
        self.program, self.prefix = program, prefix
        super().__init__(path, [*prefix, *program.server], properties, **more)

    def format(self, cluster_id: str = CLUSTER_ID, *flags: str) -> Self:
        arguments = ["format", "-t", cluster_id, "-c", write_properties(self.file, self.properties), *flags]
        Process(self.log, *self.prefix, *self.program.storage, *arguments, **self.options).start().finish()
        return self


def postgresql_programs() -> Path | None:
    """The directory with the programs of the newest version that Debian has installed."""
    servers = Path("/usr/lib/postgresql").glob("*/bin/postgres")
    return max((server.parent for server in servers), key=lambda path: float(path.parent.name), default=None)


@contextmanager
def postgresql(home: Path, port: int, superuser: str, settings: Mapping[str, object]) -> Iterator[Path]:
    """Runs a server with logical decoding and without passwords in a new directory. Yields its programs' directory."""
    if not (programs := postgresql_programs()):
        raise FileNotFoundError("Debian's package postgresql is not installed")
    home.mkdir()
    # PostgreSQL refuses to run as root.
    if user := "postgres" if os.getuid() == 0 else None:
        shutil.chown(home, user)
    run(
        programs / "initdb",
        *f"-D data -U {superuser} -A trust -N -E UTF8 --locale=C.UTF-8".split(),
        cwd=home,
        user=user,
    )
    common = {"port": port, "listen_addresses": "127.0.0.1", "unix_socket_directories": "", "wal_level": "logical"}
    flags = [f"--{name}={value}" for name, value in {**common, **settings}.items()]
    server = Process(home / "postgresql.log", programs / "postgres", "-D", "data", *flags, cwd=home, user=user)
    with server.serving(port, signal.SIGQUIT):
        server.wait_for_output("ready to accept connections")
        yield programs
