"""Three brokers in three zones with TLS, SCRAM and ACLs, under a fixed load."""

import signal
import statistics
import time
from contextlib import closing, suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
)
from launcher import cpu_seconds, run

from hardware import production_load as load
from hardware.clients import Settings, fill
from hardware.disk import VOLUME, Disk, evict
from hardware.lab import Lab, check, require
from hardware.network import Host, Network
from hardware.node import CONTROLLER_PORT, PORT, SHIPPED_JVM, Node, System
from hardware.results import Figure, Outcome
from link import TIMEOUT_S, wait_until

ROUND_TRIP_MS = 2
ROUNDS = 3
ROUND_SECONDS = 12
WARM_UP_SECONDS = 180
# The first part of a JVM's warm-up sends four times as many requests, so that its compiler starts sooner.
WARM_UP_RECORDS_PER_BATCH = load.RECORDS_PER_BATCH // 4
SUSTAINED = 0.98
# The largest share of a warm JVM's CPU time that goes to its compilers. They also delay requests on a small machine.
MOST_COMPILING = 0.1
MECHANISM = "SCRAM-SHA-512"
PASSWORD = "only-for-this-benchmark"


@dataclass(frozen=True)
class Round:
    # Without the JVM's compiler threads.
    cpu_us_per_record: float
    compiler_cores: float
    broker_cores: float
    p50_ms: float
    p99_ms: float
    is_sustained: bool
    read_megabytes: float
    idle_percent: float
    steal_percent: float


def production(lab: Lab) -> Outcome:
    require("openssl", *(["perf"] if lab.profile else []))
    seconds = lab.scaled(ROUND_SECONDS, minimum=3)
    (ottla, _), (kafka, is_warm) = (measure(lab, system, seconds) for system in System)
    notes = {System.OTTLA: notes_on(ottla, True), System.KAFKA: notes_on(kafka, is_warm)}

    def figure(name: str, unit: str, field: str, limit: float | None = None) -> Figure:
        value, reference = (statistics.median(getattr(one, field) for one in rounds) for rounds in (ottla, kafka))
        return Figure(name, unit, value, reference, rule="max ratio" if limit else None, limit=limit or 0)

    rate = load.BATCHES_PER_SECOND * load.RECORDS_PER_BATCH
    return Outcome(
        [
            f"Three brokers have TLS, SCRAM and ACLs, a slow volume each, and {ROUND_TRIP_MS} ms between their zones.",
            f"A producer writes {rate:,} records of 1 KB per second with lz4, to {load.PARTITIONS} partitions with "
            "three replicas.",
            f"Three consumer groups read them, and another consumer replays {load.REPLAYED_PER_SECOND:,} older "
            "records per second from the volumes.",
            f"Figures are medians of {ROUNDS} rounds of {seconds} seconds.",
            *(f"{system} was {note}." for system, note in notes.items() if note),
        ],
        [
            figure("broker CPU", "µs/record", "cpu_us_per_record", 0.4),
            figure("p99 latency", "ms", "p99_ms", 1),
            figure("median latency", "ms", "p50_ms"),
        ],
        {
            "notes": notes,
            "rounds": [{"Ottla": asdict(a), "Kafka": asdict(b)} for a, b in zip(ottla, kafka, strict=True)],
        },
    )


def notes_on(rounds: list[Round], is_warm: bool) -> str:
    is_sustained = 2 * sum(one.is_sustained for one in rounds) > len(rounds)
    return " and ".join([*([] if is_sustained else ["overloaded"]), *([] if is_warm else ["still warming up"])])


def measure(outer: Lab, system: System, seconds: int) -> tuple[list[Round], bool]:
    """Returns the rounds, and whether the warm-up was complete."""
    with outer.part(system) as lab:
        cluster = Cluster(lab, system)
        # Enough for all rounds of Ottla, which does not verify a record again that it has just verified.
        history = load.REPLAYED_PER_SECOND * (ROUNDS + 2) * seconds
        cluster.create_topic(load.HISTORY, len(cluster.nodes), 1)
        client = {**cluster.client("application"), "compression.type": "lz4"}
        fill(client, load.HISTORY, len(cluster.nodes), history, load.events(), per_batch=100)
        if system is System.OTTLA:
            # Ottla verifies old records when it serves them. After a restart, all records count as old.
            for node in cluster.nodes:
                node.stop()
                node.start()
                cluster.wait_for_brokers()
        cluster.create_topic(load.LIVE, load.PARTITIONS, 3)
        cluster.emulate()

        with closing(load.Load(cluster.client("application"), len(cluster.nodes), history)) as clients:
            if system is System.KAFKA:
                is_warm = warm_up(cluster, clients, seconds, lab.scaled(WARM_UP_SECONDS))
            else:
                is_warm = True
                cluster.round(clients, seconds, "warm-up")
            profiler = None
            if lab.profile and system is System.OTTLA:
                pids = ",".join(str(node.pid) for node in cluster.nodes)
                profiler = lab.spawn("perf", ["perf", "record", "-g", "-F", 999, "-o", lab.profile, "-p", pids])
            rounds = [cluster.round(clients, seconds, "round") for _ in range(ROUNDS)]
            if profiler:
                check(profiler.is_running(), "perf has failed")
                profiler.end(signal.SIGINT, TIMEOUT_S)
        check(all(one.read_megabytes > 0 for one in rounds), "the replay did not read from the volumes")
        return rounds, is_warm


def warm_up(cluster: Cluster, clients: load.Load, seconds: int, limit: int) -> bool:
    """Runs rounds until two in a row lower the CPU time by at most 5 % and the compilers rest, or until the limit."""
    started, costs = time.monotonic(), list[float]()
    while time.monotonic() < started + limit / 2:
        cluster.round(clients, 3, "warm-up", WARM_UP_RECORDS_PER_BATCH)
    while time.monotonic() < started + limit:
        last = cluster.round(clients, seconds, "warm-up")
        costs.append(last.cpu_us_per_record)
        is_compiled = last.compiler_cores <= MOST_COMPILING * last.broker_cores
        if is_compiled and len(costs) >= 4 and min(costs[-2:]) >= 0.95 * min(costs[:-2]):
            return True
    return False


class Cluster:
    def __init__(self, lab: Lab, system: System) -> None:
        self.system, self.network = system, Network(lab, 3)
        hosts = self.network.hosts
        self.certificate, key_store = certificate(lab.directory, hosts)
        self.disks = [Disk(lab, f"disk{number}") for number in range(len(hosts))]
        voters = ",".join(f"{number}@{host.address}:{CONTROLLER_PORT}" for number, host in enumerate(hosts))
        login = (
            f'org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="{PASSWORD}";'
        )
        common = {
            "controller.quorum.voters": voters,
            "listener.security.protocol.map": "BROKER:SASL_SSL,CONTROLLER:SSL",
            "inter.broker.listener.name": "BROKER",
            "sasl.enabled.mechanisms": MECHANISM,
            "sasl.mechanism.inter.broker.protocol": MECHANISM,
            f"listener.name.broker.{MECHANISM.lower()}.sasl.jaas.config": login,
            "listener.name.controller.ssl.client.auth": "required",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": key_store,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.certificate,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin;User:CN=broker",
            "min.insync.replicas": 2,
            "offsets.topic.replication.factor": 3,
        }
        users = [f"--add-scram={MECHANISM}=[name={name},password={PASSWORD}]" for name in ("admin", "application")]
        self.nodes = []
        for number, (host, disk) in enumerate(zip(hosts, self.disks, strict=True)):
            own = {
                "node.id": number,
                "broker.rack": f"zone{number}",
                "listeners": f"BROKER://{host.address}:{PORT},CONTROLLER://{host.address}:{CONTROLLER_PORT}",
                "log.dirs": disk.path / "data",
            }
            self.nodes.append(Node(lab, system, {**common, **own}, host, users, SHIPPED_JVM))
        for node in self.nodes:
            node.launch()
        self.wait_for_brokers()
        self.grant_access()

    def client(self, user: str) -> Settings:
        return {
            "bootstrap.servers": ",".join(node.address for node in self.nodes),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.certificate),
            "sasl.mechanism": MECHANISM,
            "sasl.username": user,
            "sasl.password": PASSWORD,
            "socket.nagle.disable": True,
            "log_level": 0,
        }

    def wait_for_brokers(self) -> None:
        for node in self.nodes:
            wait_until(node.name, node.is_listening)
        admin = AdminClient(dict(self.client("admin")))
        wait_until("all brokers", lambda: len(admin.list_topics(timeout=TIMEOUT_S).brokers) == len(self.nodes))

    def grant_access(self) -> None:
        """Lets the application write and read, and checks that it may do no more."""
        grants = [
            (ResourceType.TOPIC, load.LIVE, AclOperation.WRITE),
            (ResourceType.TOPIC, load.LIVE, AclOperation.READ),
            (ResourceType.TOPIC, load.HISTORY, AclOperation.WRITE),
            (ResourceType.TOPIC, load.HISTORY, AclOperation.READ),
            *((ResourceType.GROUP, group, AclOperation.READ) for group in (*load.GROUPS, load.HISTORY)),
        ]
        literal, allow = ResourcePatternType.LITERAL, AclPermissionType.ALLOW
        acls = [
            AclBinding(kind, name, literal, "User:application", "*", action, allow) for kind, name, action in grants
        ]
        admin, application = (AdminClient(dict(self.client(user))) for user in ("admin", "application"))
        for future in admin.create_acls(acls, request_timeout=TIMEOUT_S).values():
            future.result()
        failure = application.create_topics([NewTopic("forbidden", 1)])["forbidden"].exception()
        code = failure.args[0].code() if isinstance(failure, KafkaException) else None
        check(code == KafkaError.TOPIC_AUTHORIZATION_FAILED, f"the ACLs are not enforced: {failure}")

    def create_topic(self, topic: str, partitions: int, replicas: int) -> None:
        admin = AdminClient(dict(self.client("admin")))
        admin.create_topics([NewTopic(topic, partitions, replicas)], request_timeout=TIMEOUT_S)[topic].result()

    def emulate(self) -> None:
        for disk in self.disks:
            disk.sync()
            disk.emulate(VOLUME)
        self.network.set_round_trip(ROUND_TRIP_MS)

    def usage(self) -> list[float]:
        """CPU time of the brokers and their compilers, bytes read, and the total, idle and steal time."""
        pids = [node.pid for node in self.nodes]
        ticks = [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]
        read = sum(disk.counters().read_bytes for disk in self.disks)
        return [
            sum(map(cpu_seconds, pids)),
            sum(map(compiler_seconds, pids)),
            read,
            sum(ticks),
            sum(ticks[3:5]),
            ticks[7],
        ]

    def round(self, clients: load.Load, seconds: int, label: str, per_batch: int = load.RECORDS_PER_BATCH) -> Round:
        evict(path for disk in self.disks for path in disk.path.glob(f"data/{load.HISTORY}-*/*.log"))
        before, started = self.usage(), time.monotonic()
        records, latencies = clients.run(seconds, per_batch)
        elapsed = time.monotonic() - started
        cpu, compiler, read, total, idle, steal = (now - then for now, then in zip(self.usage(), before, strict=True))
        percentiles = statistics.quantiles(latencies, n=100)
        result = Round(
            cpu_us_per_record=(cpu - max(compiler, 0)) / records * 1e6,
            compiler_cores=compiler / elapsed,
            broker_cores=cpu / elapsed,
            p50_ms=percentiles[49] * 1000,
            p99_ms=percentiles[98] * 1000,
            is_sustained=seconds / elapsed >= SUSTAINED,
            read_megabytes=read / 1e6,
            idle_percent=100 * idle / total,
            steal_percent=100 * steal / total,
        )
        print(self.system, label, *(f"{name}={value:.4g}" for name, value in asdict(result).items()), flush=True)
        return result


def compiler_seconds(pid: int) -> float:
    """The CPU time of a JVM's compiler threads."""
    seconds = 0.0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            if "CompilerThre" in (thread / "comm").read_text():
                seconds += int((thread / "schedstat").read_text().split()[0]) / 1e9
    return seconds


def certificate(directory: Path, hosts: list[Host]) -> tuple[Path, Path]:
    """A self-signed certificate for all hosts, and a key store with it."""
    key, public, store = (directory / f"{name}.pem" for name in ("key", "certificate", "store"))
    names = ",".join(f"IP:{host.address}" for host in hosts)
    run(
        *["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"],
        *["-subj", "/CN=broker", "-addext", f"subjectAltName={names}", "-keyout", key, "-out", public],
        *["-addext", "basicConstraints=critical,CA:FALSE"],
    )
    store.write_text(key.read_text() + public.read_text())
    return public, store
