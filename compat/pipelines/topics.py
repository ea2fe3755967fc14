"""Reads and writes topics with librdkafka, and decodes records without any of Ottla's code."""

import base64
import io
import json
import logging
import time
from dataclasses import dataclass, field
from typing import Any

import fastavro
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, OffsetSpec
from launcher import TIMEOUT_S, request, wait_until

from .values import Row, unscaled

DECIMAL = "org.apache.kafka.connect.data.Decimal"
SUPERSEDED_HEADER = "__ottla.superseded"
LOGGER = logging.getLogger("librdkafka")
LOGGER.addHandler(logging.NullHandler())

# Dates and times stay integers, because Python's types cannot represent the extreme values.
fastavro.read.LOGICAL_READERS.clear()
fastavro.read.LOGICAL_READERS["bytes-decimal"] = lambda data, schema, _: unscaled(data, (schema or {}).get("scale", 0))
fastavro.read.LOGICAL_READERS[f"bytes-{DECIMAL}"] = fastavro.read.LOGICAL_READERS["bytes-decimal"]


@dataclass(frozen=True)
class Record:
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    timestamp: int = 0

    @staticmethod
    def now() -> int:
        return time.time_ns() // 10**6

    @property
    def is_superseded(self) -> bool:
        return any(name == SUPERSEDED_HEADER for name, _ in self.headers)


@dataclass(frozen=True)
class Event:
    offset: int
    # Debezium's operation: r, c, u, d or t.
    operation: str
    key: Row
    key_bytes: bytes
    row: Row
    # Whether the source has declared that a later event deletes or replaces the row.
    is_superseded: bool = False
    # The names of the logical types of the fields, in a record without an envelope.
    types: dict[str, str] = field(default_factory=dict)


def with_connect_decimal(schema: dict[str, Any]) -> dict[str, Any]:
    """Avro's decimal type has no negative scales, so only Connect's annotations describe those."""
    if schema.get("connect.name") == DECIMAL and "logicalType" not in schema:
        return schema | {"logicalType": DECIMAL, "scale": int(schema["connect.parameters"]["scale"])}
    return schema


def from_json(schema: dict[str, Any], value: Any) -> Any:
    if value is None:
        return None
    match schema["type"]:
        case "struct":
            return {field["field"]: from_json(field, value[field["field"]]) for field in schema["fields"]}
        case "array":
            return [from_json(schema["items"], element) for element in value]
        case "bytes" if schema.get("name") == DECIMAL:
            return unscaled(base64.b64decode(value), int(schema["parameters"]["scale"]))
        case "bytes":
            return base64.b64decode(value)
        case _:
            return value


class Topics:
    """Topics with one partition each, so that the events of a table have a total order."""

    def __init__(self, address: str, registry: str, created: list[str], others: list[str]) -> None:
        """Creates the topics that connectors read. The worker creates the others."""
        self.registry = registry
        self.schemas: dict[int, str] = {}
        self.parsed: dict[str, Any] = {}
        self.records: dict[str, list[Record]] = {name: [] for name in (*created, *others)}
        self.decoded: dict[str, list[Event]] = {name: [] for name in self.records}
        self.decoded_ends = dict.fromkeys(self.records, 0)
        self.assigned: set[str] = set()
        common: dict[str, Any] = {"bootstrap.servers": address, "logger": LOGGER, "reconnect.backoff.max.ms": 200}
        self.common, self.admin = common, AdminClient(common)
        wait_until("the broker is registered", lambda: self.admin.list_topics(timeout=TIMEOUT_S).brokers)
        for future in self.admin.create_topics([NewTopic(name, 1, 1) for name in created]).values():
            future.result()
        self.producer = Producer(common | {"enable.idempotence": True})
        own = {"group.id": "test", "enable.auto.commit": False, "auto.offset.reset": "error", "fetch.wait.max.ms": 50}
        self.consumer = Consumer(common | own)
        wait_until("the topics have leaders", lambda: self.is_read() and self.assigned.issuperset(created))

    def close(self) -> None:
        self.consumer.close()

    def reconnect(self) -> None:
        """After a restart of the broker, an existing admin client's next request for a group's offsets times out."""
        self.admin = AdminClient(self.common)

    def produce(self, topic: str, record: Record) -> None:
        count = len(self.records[topic])
        results: list[object] = []
        self.producer.produce(
            topic,
            record.value,
            record.key,
            headers=[*record.headers],
            timestamp=record.timestamp,
            on_delivery=lambda error, message: results.append(error or message.offset()),
        )
        self.producer.flush(TIMEOUT_S)
        assert results == [count], f"{topic}: the producer reports {results} instead of offset {count}"

        def has_arrived() -> bool:
            self.poll()
            return len(self.records[topic]) > count

        wait_until(f"{topic} has the record", has_arrived)

    def properties(self, topic: str) -> dict[str, str]:
        [future] = self.admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, topic)]).values()
        return {name: entry.value for name, entry in future.result().items()}

    def decode(self, data: bytes | None) -> Any:
        if not data:
            return None
        if data[0] != 0:
            document = json.loads(data)
            return from_json(document["schema"], document["payload"])
        if (text := self.schema_text(data)) not in self.parsed:
            self.parsed[text] = fastavro.parse_schema(json.loads(text, object_hook=with_connect_decimal))
        return fastavro.schemaless_reader(io.BytesIO(data[5:]), self.parsed[text])

    def schema_text(self, data: bytes) -> str:
        if (number := int.from_bytes(data[1:5])) not in self.schemas:
            url = f"{self.registry}/schemas/ids/{number}"
            self.schemas[number] = wait_until(url, lambda: request("GET", url)["schema"], retry_on=(OSError,))
        return self.schemas[number]

    def logical_types(self, data: bytes) -> dict[str, str]:
        if data[0] != 0:
            return {each["field"]: each.get("name", "") for each in json.loads(data)["schema"]["fields"]}
        return {
            each["name"]: branch.get("connect.name", "")
            for each in json.loads(self.schema_text(data))["fields"]
            for branch in (each["type"] if isinstance(each["type"], list) else [each["type"]])
            if isinstance(branch, dict)
        }

    def describe(self, key: bytes) -> str:
        return f"{self.schema_text(key)} {self.decode(key)} {key.hex()}" if key[:1] == b"\0" else key.decode()

    def poll(self) -> None:
        if len(self.assigned) < len(self.records):
            existing = self.admin.list_topics(timeout=TIMEOUT_S).topics
            if new := self.records.keys() & existing.keys() - self.assigned:
                self.consumer.incremental_assign([TopicPartition(name, 0, 0) for name in new])
                self.assigned |= new
        for message in self.consumer.consume(10_000, 0):
            error = message.error()
            assert not error or error.code() != KafkaError._AUTO_OFFSET_RESET, f"{message.topic()}: {error}"
            if not error and (topic := message.topic()):
                assert message.offset() == len(self.records[topic]), f"{topic} has a gap before {message.offset()}"
                headers: Any = message.headers() or ()
                self.records[topic].append(
                    Record(message.key(), message.value(), tuple(headers), message.timestamp()[1])
                )

    def events(self, topic: str) -> list[Event]:
        """The records that have a value and a schema."""
        for offset in range(self.decoded_ends[topic], len(self.records[topic])):
            record = self.records[topic][offset]
            if record.value and (value := self.decode(record.value)):
                key = record.key or b""
                # The JDBC source writes a row without an envelope.
                types = {} if "op" in value else self.logical_types(record.value)
                operation, row = (value["op"], value["after"] or {}) if "op" in value else ("r", value)
                event = Event(offset, operation, self.decode(key) or {}, key, row, record.is_superseded, types)
                self.decoded[topic].append(event)
        self.decoded_ends[topic] = len(self.records[topic])
        return self.decoded[topic]

    def is_read(self) -> bool:
        self.poll()
        latest = OffsetSpec.latest()  # type: ignore[no-untyped-call]
        try:
            ends = self.admin.list_offsets({TopicPartition(name, 0): latest for name in self.assigned})
            return all(end.result().offset == len(self.records[each.topic]) for each, end in ends.items())
        except KafkaException, ValueError:
            return False

    def is_committed(self, connector: str, ends: dict[str, int]) -> bool:
        """Whether a sink has committed these offsets."""
        group = f"connect-{connector}"
        try:
            found = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result()
        except KafkaException:
            return False
        committed = {partition.topic: partition.offset for partition in found.topic_partitions}
        return all(committed.get(topic, 0) >= end for topic, end in ends.items())
