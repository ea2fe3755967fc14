"""Checks the certificates of `ottla security` with other TLS libraries, through the rotations of the manual.

Environment: OTTLA_BIN and OTTLA_KAFKA_JARS (a directory with the Java client).
"""

import argparse
import base64
import contextlib
import http.client
import json
import os
import socket
import ssl
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from secured_cluster import (
    HERE,
    HOSTS,
    KAFKA,
    NODES,
    PORTS_PER_NODE,
    REGISTRY,
    REST,
    TIMEOUT_S,
    Cluster,
    login,
    ottla,
    read,
    run,
    set_property,
    write,
)

LOGIN = "listener.name.clients.scram-sha-512.sasl.jaas.config"
# The extensions of certificates that release 0.3.0 issued.
RELEASED_EXTENSIONS = """subjectAltName=IP:127.0.0.1,DNS:localhost
keyUsage=critical,digitalSignature
extendedKeyUsage=serverAuth,clientAuth
subjectKeyIdentifier=none
authorityKeyIdentifier=none
"""


def issue(authority: str, name: str) -> str:
    ottla(f"security issue {authority} {name} --replace {HOSTS if name == 'node' else ''}")
    return read(f"{authority}/{name}.pem")


def issue_as_released(name: str) -> str:
    write("extensions", RELEASED_EXTENSIONS)
    new_key = "-newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -keyout key"
    request = run(*f"openssl req -new {new_key} -subj /CN={name}".split())
    sign = "openssl x509 -req -sha384 -CA 1/ca.pem -CAkey 1/ca.key -extfile extensions"
    return read("key") + run(*sign.split(), stdin=request)


def produce_over_http(cluster: Cluster) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("ca.pem")
    connection = http.client.HTTPSConnection("127.0.0.1", cluster.port(1, REST), context=context, timeout=TIMEOUT_S)
    headers = {
        "Authorization": "Basic " + base64.b64encode(f"app:{cluster.password}".encode()).decode(),
        "Content-Type": "application/vnd.kafka.json.v2+json",
    }
    records = [{"value": 1, "partition": node - 1} for node in NODES]
    with contextlib.closing(connection):
        connection.request("POST", "/topics/http", json.dumps({"records": records}), headers)
        body = json.load(connection.getresponse())
    assert [offset["error"] for offset in body.get("offsets", [])] == [None] * len(NODES), body


def check(cluster: Cluster, step: str) -> None:
    """Certificates of release 0.3.0 are exempt from the strict checks."""
    strict = [node for node in NODES if read(f"{node}/node.pem") not in read("released.pem")]
    for path in ["client.pem", *(f"{node}/node.pem" for node in NODES)]:
        flags = [] if read(path) in read("released.pem") else ["-x509_strict"]
        for purpose in ("sslclient", "sslserver"):
            run("openssl", "verify", *flags, "-purpose", purpose, "-CAfile", "ca.pem", path)
    for command, nodes in [
        ([sys.executable, f"{HERE}/handshake.py"], strict),
        (["node", f"{HERE}/handshake.mjs"], list(NODES)),
        (["../handshake"], list(NODES)),
    ]:
        ports = [cluster.port(node, service) for node in nodes for service in (KAFKA, REGISTRY, REST)]
        run(*command, "ca.pem", "client.pem", *ports)
    produce_over_http(cluster)
    cluster.wait_for_traffic()
    print("ok:", step, flush=True)


def set_up(cluster: Cluster, is_released: bool) -> None:
    cluster.initialize()
    if is_released:
        for name in ("ca.key", "ca.pem"):
            write(f"1/{name}", read(f"{HERE}/authority-0.3.0/{name}"))
        write("1/node.pem", issue_as_released("node"))
    write("client.pem", issue_as_released("client") if is_released else issue("1", "client"))
    write("released.pem", read("1/node.pem") + read("client.pem") if is_released else "")
    write("ca.pem", read("1/ca.pem"))
    cluster.start(1)
    cluster.join()
    for node in NODES[1:]:
        cluster.start(node)
    cluster.wait("voters", lambda: cluster.admin("kafka-metadata-quorum describe --replication").count("Follower") == 2)
    cluster.admin("cluster replicate --execute")
    cluster.admin("user add app --mechanism SCRAM-SHA-512 --password-file -", "first")
    for topic in ("t", "http"):
        cluster.admin(f"topic create {topic} -p {len(NODES)}")
        cluster.admin(f"acl add app write {topic}")
    cluster.configure_clients("SCRAM-SHA-512", "first")
    cluster.start_traffic()
    check(cluster, "init, join, invite and issue")


def replace_files(cluster: Cluster, name: str, content: Callable[[], str], restarts: bool) -> None:
    def reloads(node: int) -> int:
        return (read(f"{node}.log") + read(f"{node}.out")).count("certificates_reloaded")

    def has_reloaded(node: int) -> bool:
        ports = [cluster.port(node, service) for service in (KAFKA, REGISTRY, REST)]
        served = [ssl.get_server_certificate(("127.0.0.1", port)) for port in ports]
        # Both Kafka listeners have a server and a client configuration.
        return reloads(node) >= before[node] + 4 and all(pem in read(f"{node}/node.pem") for pem in served)

    before = {node: reloads(node) for node in NODES}
    for node in NODES:
        write(f"{node}/{name}", content())
    if restarts:
        return cluster.restart()
    for node in NODES:
        cluster.wait(f"node {node} reloads {name}", partial(has_reloaded, node))


def rotate_authority(cluster: Cluster, restarts: bool) -> None:
    ottla("security init new --no-profile")
    write("ca.pem", read("ca.pem") + read("new/ca.pem"))
    replace_files(cluster, "ca.pem", partial(read, "ca.pem"), restarts)
    check(cluster, "both authorities are trusted")
    write("reversed.pem", read("new/ca.pem") + read("ca.pem"))
    run("openssl", "verify", "-CAfile", "reversed.pem", "1/node.pem")

    replace_files(cluster, "node.pem", partial(issue, "new", "node"), restarts)
    write("client.pem", issue("new", "client"))
    cluster.configure_clients("SCRAM-SHA-512", cluster.password)
    check(cluster, "certificates of the new authority")

    write("ca.pem", read("new/ca.pem"))
    write("1/ca.key", read("new/ca.key"))
    replace_files(cluster, "ca.pem", partial(read, "ca.pem"), restarts)
    if not restarts:
        # The REST proxy of node 1 must reconnect with clients that it created before the rotation.
        cluster.restart(NODES[1:])
    check(cluster, "only the new authority is trusted")
    issue("1", "later")
    run("openssl", "verify", "-x509_strict", "-CAfile", "ca.pem", "1/later.pem")


def rotate_node_password(cluster: Cluster, old: str, new: str, restarts: bool) -> None:
    cluster.admin(f"user add {new} --password-file -", "rotated")
    for node in NODES:
        set_property(f"{node}/server.properties", LOGIN, login(new, "rotated"))
    if restarts:
        cluster.restart()
    write("login.properties", f"{LOGIN}={login(new, 'rotated')}")
    change = f"--delete-config {LOGIN}" if restarts else "--add-config-file login.properties"
    for node in NODES:
        cluster.admin(f"kafka-configs --alter --entity-type brokers --entity-name {node} {change}")
    cluster.wait_for_traffic()
    cluster.admin(f"user remove {old}")
    cluster.restart(NODES[-1:])
    check(cluster, f"the nodes log in as {new}")


def rotate_user_password(cluster: Cluster) -> None:
    cluster.admin("user add app --mechanism SCRAM-SHA-256 --password-file -", "second")
    cluster.wait_for_traffic()
    cluster.configure_clients("SCRAM-SHA-256", "second")
    cluster.wait_for_traffic()
    cluster.admin("kafka-configs --alter --entity-type users --entity-name app --delete-config SCRAM-SHA-512")
    check(cluster, "a user's password")


def current(cluster: Cluster) -> None:
    set_up(cluster, is_released=False)
    rotate_authority(cluster, restarts=False)
    cluster.admin("user add admin --password-file -", "rotated")
    set_property("1/admin.properties", "sasl.jaas.config", login("admin", "rotated"))
    check(cluster, "the administrator's password")
    rotate_user_password(cluster)
    rotate_node_password(cluster, "ottla-node-a", "ottla-node-b", restarts=False)
    rotate_node_password(cluster, "ottla-node-b", "ottla-node-a", restarts=True)


def released(cluster: Cluster) -> None:
    set_up(cluster, is_released=True)
    rotate_authority(cluster, restarts=True)


def free_ports(start: int) -> int:
    """Returns the first of enough consecutive ports."""
    count = PORTS_PER_NODE * len(NODES)
    for first in range(start, start + 6 * count, count):
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
            return first
    raise OSError(f"no free ports from {start}")


def main() -> None:
    scenarios = {"current": current, "released": released}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="a new directory for data and logs")
    parser.add_argument("--only", choices=scenarios)
    parser.add_argument("--port", type=int, default=21200, help="the lowest port to use")
    args = parser.parse_args()
    os.environ["OTTLA_PROFILES_DIR"] = ""
    args.directory.mkdir(parents=True)
    run("go", "build", "-o", args.directory / "handshake", HERE / "handshake.go")
    for name in [args.only] if args.only else scenarios:
        print("scenario:", name, flush=True)
        (args.directory / name).mkdir()
        cluster = Cluster(free_ports(args.port))
        with contextlib.chdir(args.directory / name):
            try:
                scenarios[name](cluster)
                cluster.verify_traffic()
            finally:
                cluster.kill()


if __name__ == "__main__":
    main()
