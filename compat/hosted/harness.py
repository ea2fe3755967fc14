"""Runs Ottla's programs and the mocks in private namespaces, where the services' host names are loopback addresses."""

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1]))
from launcher import Process, node_properties, wait_until, write_properties

import mocks

Properties = dict[str, str]
HERE = Path(__file__).resolve().parent
OTTLA = os.environ["OTTLA_BIN"]
MSK_HOST = "b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com"
HOSTS = [
    "localhost",
    MSK_HOST,
    "sts.eu-west-1.amazonaws.com",
    "pkc-12345.eu-west-1.aws.confluent.cloud",
    "id.example.com",
    "demo.servicebus.windows.net",
    "login.microsoftonline.com",
]
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"
TIMEOUT_SECONDS = 90
HTTP_PORT = 8083
# Child processes inherit none of the user's credentials.
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "AWS_ACCESS_KEY_ID": "ENVIRONMENT",
    "AWS_SECRET_ACCESS_KEY": mocks.SECRET,
    "AWS_REGION": "eu-west-1",
    "AWS_CONFIG_FILE": "aws-config",
    "AWS_SHARED_CREDENTIALS_FILE": "aws-credentials",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1",
}


def manual() -> list[Properties]:
    page = (HERE / "../../docs/use/hosted-services.md").read_text().replace("\\\n", "")
    return [
        dict(line.split("=", 1) for line in block.splitlines())
        for block in re.findall(r"```properties\n(.*?)```", page, re.S)
    ]


def prefixed(prefix: str, properties: Properties) -> Properties:
    return {prefix + name: value for name, value in properties.items()}


def write(name: str, properties: Mapping[str, object]) -> str:
    return str(write_properties(Path(f"{name}.properties"), properties))


def run(command: str) -> None:
    subprocess.run(command.split(), check=True, capture_output=True)


def ottla(command: str, client: Properties, *, succeeds: bool = True, env: Properties = ENVIRONMENT) -> str:
    arguments = [OTTLA, *command.split(), "--command-config", write("client", client)]
    ran = subprocess.run(arguments, env=env, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    output = ran.stdout + ran.stderr
    assert (ran.returncode == 0) == succeeds and mocks.SECRET not in output, f"{command}: {output}"
    return output


def http(path: str, body: Properties | None = None) -> tuple[int, Any]:
    data, method = (json.dumps(body).encode(), "PUT") if body else (None, "GET")
    request = urllib.request.Request(
        f"http://127.0.0.1:{HTTP_PORT}{path}", data, {"Content-Type": "application/json"}, method=method
    )
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_SECONDS)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, json.load(response)


def eventually(expected: str, read: Callable[..., object], *arguments: object) -> None:
    def holds() -> bool:
        assert expected in (found := str(read(*arguments))), found
        return True

    wait_until(f"expected {expected}", holds, TIMEOUT_SECONDS, 0.1, (AssertionError, OSError))


@contextlib.contextmanager
def running(command: str, port: int = HTTP_PORT) -> Iterator[Path]:
    """Starts a server, and yields its log."""
    (log := Path(f"{port}.log")).unlink(missing_ok=True)
    with Process(log, OTTLA, *command.split(), env=ENVIRONMENT).serving(port):
        yield log
        assert mocks.SECRET not in log.read_text()


def broker(port: int, protocol: str, properties: Properties) -> contextlib.AbstractContextManager[Path]:
    listeners = f"CLIENT://127.0.0.1:{port},INTERNAL://127.0.0.1:{port + 2}"
    node = node_properties(f"data-{port}", listeners, {1: f"127.0.0.1:{port + 1}"}) | {
        "inter.broker.listener.name": "INTERNAL",
        "listener.security.protocol.map": f"CLIENT:{protocol},CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT",
        "auto.create.topics.enable": "false",
        "group.initial.rebalance.delay.ms": "0",
        "offsets.topic.replication.factor": "1",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.min.isr": "1",
    }
    automatic = "--set ottla.auto.format.enable=true"
    return running(f"server --config {write(f'node-{port}', node | properties)} {automatic}", port)


@contextlib.contextmanager
def worker(properties: Properties, mode: str = "standalone") -> Iterator[Path]:
    converter = "org.apache.kafka.connect.converters.ByteArrayConverter"
    own = {"listeners": f"http://127.0.0.1:{HTTP_PORT}", "key.converter": converter, "value.converter": converter}
    if mode == "standalone":
        own["offset.storage.file.filename"] = "offsets"
    with running(f"connect {mode} {write('worker', own | properties)}") as log:
        eventually("(200,", http, "/connectors")
        yield log


def start_mocks() -> contextlib.AbstractContextManager[Path]:
    """Starts the mocks, and returns the broker behind them. The certificate `public` replaces the system's."""
    assert not subprocess.check_output(["ip", "link", "show", "up"]), "needs a new network namespace"
    run("ip link set lo up")
    names = ",".join(f"DNS:{host}" for host in HOSTS)
    for name in ["public", "private"]:
        run(
            f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name}.pem "
            f"-subj /CN={name} -addext subjectAltName={names} -addext basicConstraints=CA:FALSE"
        )
    Path("hosts").write_text("".join(f"127.0.0.1 {host}\n" for host in [*HOSTS, socket.gethostname()]))
    run("mount --bind hosts /etc/hosts")
    run("mount --bind public.pem /etc/ssl/certs/ca-certificates.crt")
    for port in [9092, 9093, 9098]:
        mocks.serve(port, mocks.Proxy, "public")
    for port, certificate in [(80, None), (443, "public"), (8443, "private")]:
        mocks.serve(port, mocks.Provider, certificate)
    advertised = f"CLIENT://{MSK_HOST}:9098,INTERNAL://127.0.0.1:{mocks.BROKER_PORT + 2}"
    return broker(mocks.BROKER_PORT, "PLAINTEXT", {"advertised.listeners": advertised})
