"""An installation of the chart, its credentials, and a librdkafka workload."""

import base64
import contextlib
import itertools
import json
import ssl
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaError, Message, Producer
from confluent_kafka.admin import AdminClient

import engine
from control_plane import CHART, STATE, Json, api, helm, kubectl

BASE_VALUES = f"--set=image.repository={engine.IMAGE},image.tag=latest"
CA = STATE / "ca.crt"
# Characters that are special in a shell, a properties file or a JAAS configuration.
PASSWORD = "p a$s\"w'o,r=d;:#"
TIMEOUT_SECONDS = 300
# Key, partition and offset.
Record = tuple[bytes | None, int | None, int | None]
# The properties of a client of a secured release.
SECURED_CLIENT = {
    "security.protocol": "SASL_SSL",
    "ssl.ca.location": str(CA),
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": "admin",
    "sasl.password": PASSWORD,
    "log_level": 0,
}


def certificate(name: str, *hosts: str) -> dict[str, str]:
    """Returns the content of a TLS Secret. The first certificate must be "ca"."""
    key, crt = STATE / f"{name}.key", STATE / f"{name}.crt"
    command = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout {key} -out {crt}"
    if hosts:
        command += f" -CA {CA} -CAkey {STATE}/ca.key -addext basicConstraints=CA:FALSE"
        command += f" -addext subjectAltName=DNS:{',DNS:'.join(hosts)}"
    else:
        command += " -addext keyUsage=keyCertSign"
    engine.run(*command.split())
    return {"tls.key": key.read_text(), "tls.crt": crt.read_text(), "ca.crt": CA.read_text()}


def request(url: str, body: Json = None, login: str | None = f"admin:{PASSWORD}") -> tuple[int, str]:
    headers = {"Content-Type": "application/json"}
    context = ssl.create_default_context(cafile=CA) if url.startswith("https") else None
    if login and context:
        headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
    sent = urllib.request.Request(url, body and json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(sent, context=context, timeout=90) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


class Release:
    """The release "ottla" in a new namespace that enforces the restricted Pod Security Standard."""

    def __init__(self, namespace: str) -> None:
        self.namespace = namespace
        self.domain = f"{namespace}.svc.cluster.local"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        api("/api/v1/namespaces", "POST", {"metadata": {"name": namespace, "labels": labels}})

    def helm(self, verb: str, *flags: str) -> str:
        if verb == "template":
            flags = ("--set=networkPolicy.clients=any", *flags)
        return helm(verb, "ottla", CHART, "--namespace", self.namespace, BASE_VALUES, *flags)

    def upgrade(self, values: str) -> None:
        self.helm("upgrade", "--reuse-values", "--set", values)

    def kubectl(self, command: str, stdin: str = "") -> str:
        return kubectl("--namespace", self.namespace, *command.split(), stdin=stdin)

    def secret(self, name: str, data: dict[str, str]) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}
        self.kubectl("apply -f -", json.dumps(secret))

    def execute(self, pod: str, *command: str) -> str:
        return kubectl("--namespace", self.namespace, "exec", pod, "--", *command)

    def issue_node_certificate(self) -> str:
        hosts = [f"{name}.{self.domain}" for name in ["ottla", "*.ottla-nodes", "*.ottla-controller"]]
        secret = certificate("ottla-node", *hosts, "*.example.test")
        self.secret("node-tls", secret)
        return secret["tls.crt"]

    def ottla(self, command: str) -> str:
        flags = ["--command-config", "/tmp/admin.properties"]
        if command.startswith("kafka-"):
            flags += ["--bootstrap-server", f"ottla-0.ottla-nodes.{self.domain}:9091"]
        return self.execute("ottla-0", "ottla", *command.split(), *flags)

    def describe(self) -> Json:
        return json.loads(self.ottla("cluster describe -o json"))

    def drain(self, broker: int) -> None:
        self.ottla(f"cluster drain {broker} --execute")

    def wait_for_balancing(self, client: Json, topic: str, broker: int) -> None:
        """Waits until automatic balancing has moved replicas of the topic to a new broker."""
        admin = AdminClient(client)

        def has_replicas() -> bool:
            return any(broker in each.isrs for each in admin.list_topics(topic, 60).topics[topic].partitions.values())

        engine.wait_for("replicas on the new broker", has_replicas, TIMEOUT_SECONDS)
        engine.wait_for("the moves", lambda: "No partition" in self.ottla("kafka-reassign-partitions --list"))

    def replicas_by_directory(self, topic: str) -> dict[tuple[int, str], int]:
        """Counts the replicas of the topic for each broker and log directory."""
        described = json.loads(self.ottla(f"kafka-log-dirs --describe --topic-list {topic}").splitlines()[-1])
        return {
            (broker["broker"], directory["logDir"]): len(directory["partitions"])
            for broker in described["brokers"]
            for directory in broker["logDirs"]
        }

    def wait_for_rollout(self) -> None:
        for workload in self.kubectl("get statefulsets,deployments -o name").split():
            self.kubectl(f"rollout status {workload}")
        self.kubectl(
            f"wait job -l app.kubernetes.io/component=setup --for condition=Complete --timeout {TIMEOUT_SECONDS}s"
        )


def produce(client: Json, topic: str, values: list[bytes]) -> None:
    errors: list[KafkaError | None] = []
    producer = Producer(client)
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_SECONDS)
    assert errors == [None] * len(values), errors[:3]


@contextlib.contextmanager
def load(client: Json, topic: str) -> Iterator[None]:
    """Produces with acks=all during the block. Each record must then be at its acknowledged offset, and only there."""
    acknowledged: list[Record] = []
    stopped = threading.Event()

    def delivered(error: KafkaError | None, message: Message) -> None:
        assert error is None, error
        acknowledged.append((message.key(), message.partition(), message.offset()))

    def write() -> None:
        producer = Producer(client | {"enable.idempotence": True, "linger.ms": 100})
        for number in itertools.takewhile(lambda _: not stopped.wait(0.005), range(1_000_000)):
            producer.produce(topic, bytes(200), str(number), on_delivery=delivered)
            producer.poll(0)
        assert producer.flush(TIMEOUT_SECONDS) == 0

    with ThreadPoolExecutor() as executor:
        writer = executor.submit(write)
        try:
            engine.wait_for("the first acknowledgment", lambda: bool(acknowledged))
            yield
        finally:
            stopped.set()
        writer.result()
    stored = _read(client, topic)
    # librdkafka reports no offset for a batch that only the success of the next batch acknowledges.
    offsets = {key: offset for key, _, offset in stored}
    acknowledged = [(key, partition, offsets.get(key) if at is None else at) for key, partition, at in acknowledged]
    missing, unexpected = (sorted(set(a) - set(b)) for a, b in [(acknowledged, stored), (stored, acknowledged)])
    assert not missing and not unexpected, f"missing: {missing[:30]}, unexpected: {unexpected[:30]}"
    print(f"{len(acknowledged)} records verified", end=" ", flush=True)


def _read(client: Json, topic: str) -> list[Record]:
    config = client | {"group.id": topic, "auto.offset.reset": "earliest", "enable.partition.eof": True}
    records: list[Record] = []
    with contextlib.closing(Consumer(config)) as consumer:
        unfinished: set[int | None] = set(consumer.list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions)
        consumer.subscribe([topic])
        while unfinished:
            message = consumer.poll(TIMEOUT_SECONDS)
            assert message is not None, f"partitions {unfinished} are unreadable"
            if (error := message.error()) is not None:
                assert error.code() == KafkaError._PARTITION_EOF, error
                unfinished.discard(message.partition())
            else:
                records.append((message.key(), message.partition(), message.offset()))
    return records
