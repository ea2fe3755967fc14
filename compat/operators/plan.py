"""A plan: the cluster, its partitions, and the steps that run on both servers."""

from dataclasses import dataclass, replace
from enum import StrEnum

OFFSETS_TOPIC, OFFSETS_PARTITIONS = "__consumer_offsets", 4
TRANSACTIONS_TOPIC, TRANSACTIONS_PARTITIONS = "__transaction_state", 2
# Each record is one batch, so that both servers roll their segments at the same offsets.
RECORD_BYTES, SEGMENT_RECORDS, SEGMENT_BYTES = 1000, 4, 4700
CLOSED_SEGMENTS = ("oldest", "two-oldest", "middle", "all-but-newest")


class Kind(StrEnum):
    PLAIN = "plain"
    COMPACTED = "compacted"
    # Compacted, but only after a step has lowered `min.compaction.lag.ms`.
    DELAYED = "delayed"
    TRANSACTIONAL = "transactional"
    OFFSETS = "offsets"
    TRANSACTION_STATE = "transaction-state"


@dataclass(frozen=True)
class Partition:
    topic: str
    index: int
    kind: Kind
    replicas: tuple[int, ...]

    @property
    def name(self) -> str:
        return f"{self.topic}-{self.index}"

    @property
    def is_internal(self) -> bool:
        return self.kind in (Kind.OFFSETS, Kind.TRANSACTION_STATE)


@dataclass(frozen=True)
class Step:
    action: str
    argument: str = ""
    nodes: tuple[int, ...] = ()
    # Empty if the step concerns all partitions.
    partition: str = ""

    def __str__(self) -> str:
        nodes = f"on node {','.join(map(str, self.nodes))}" if self.nodes else ""
        return " ".join(filter(None, [self.action, self.argument, self.partition and f"in {self.partition}", nodes]))


@dataclass(frozen=True)
class Plan:
    brokers: tuple[int, ...]
    log_dirs: int
    partitions: tuple[Partition, ...]
    steps: tuple[Step, ...]

    def only(self, names: list[str]) -> Plan:
        """Omits the histories of all other partitions."""
        partitions = tuple(p for p in self.partitions if p.name in names or p.is_internal)
        return replace(self, partitions=partitions, steps=tuple(s for s in self.steps if s.partition in ("", *names)))

    def affecting(self, name: str) -> list[str]:
        """The partitions on which the clients of this one depend."""
        if any(p.name == name and p.kind == Kind.TRANSACTIONAL for p in self.partitions):
            return [name, f"{TRANSACTIONS_TOPIC}-{coordinator_partition(name, TRANSACTIONS_PARTITIONS)}"]
        return [name]

    def history(self, name: str, last: int) -> list[tuple[int, Step]]:
        names = ("", *self.affecting(name))
        return [(number, step) for number, step in enumerate(self.steps[: last + 1]) if step.partition in names]


def coordinator_partition(key: str, partitions: int) -> int:
    """The partition of a group or transactional ID, which depends on Java's hash code of the string."""
    code = 0
    for character in key:
        code = (31 * code + ord(character)) % 2**32
    return min(code, 2**32 - code) % partitions
