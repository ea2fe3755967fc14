"""Writes a data set to its topics."""

import json
import time
from datetime import datetime
from decimal import Decimal

from confluent_kafka import IsolationLevel, KafkaError, Producer
from launcher import TIMEOUT_S, wait_until

from ..topics import LATEST, Broker
from .data import DataSet, Record, Source, Value, milliseconds

# Each round is written in this many parts, so that a disruption can occur between them.
PARTS = 3


def json_of(value: Value) -> str:
    if isinstance(value, datetime):
        return f'"{value.isoformat()}"' if value.microsecond % 1000 else str(milliseconds(value))
    return f"{value:f}" if isinstance(value, Decimal) else json.dumps(value)


def encoded(record: Record, omit_nulls: bool) -> bytes | None:
    if record.values is None:
        return b"null" if record.is_json_null else None
    fields = (f'"{name}": {json_of(it)}' for name, it in record.values.items() if it is not None or not omit_nulls)
    return f"{{{', '.join(fields)}}}".encode()


class Writer:
    def __init__(self, broker: Broker, data: DataSet) -> None:
        self.broker, self.data = broker, data
        # The timestamps of tables are within a few minutes of this one, and must not be in the future.
        self.origin_ms = int(time.time() * 1000) - 600_000
        broker.create({source.name: source.partitions for source in data.sources})
        mode = {"transactional.id": "writer"} if data.transactional else {"enable.idempotence": True}
        self.producer = Producer({**broker.config, **mode, "retry.backoff.ms": 20, "partitioner": "murmur2"})
        for source in data.sources:
            self.producer.list_topics(source.name, TIMEOUT_S)
        if data.transactional:
            self.producer.init_transactions(TIMEOUT_S)

    def write(self, number: int, parts: range = range(PARTS)) -> None:
        for part in parts:
            batch: list[tuple[Source, Record]] = []
            for source in self.data.sources:
                records = [(source, record) for record in source.records if record.round == number]
                batch += records[len(records) * part // PARTS : len(records) * (part + 1) // PARTS]
            if not self.data.transactional:
                self.send(batch)
                continue
            for aborted in (False, True):
                self.producer.begin_transaction()
                self.send([(source, record) for source, record in batch if record.aborted == aborted])
                (self.producer.abort_transaction if aborted else self.producer.commit_transaction)(TIMEOUT_S)

    def wait_until_visible(self) -> None:
        """A commit returns before its markers are written."""
        partitions = [(source.name, number) for source in self.data.sources for number in range(source.partitions)]

        def is_stable() -> bool:
            stable = self.broker.offsets(partitions, LATEST, isolation_level=IsolationLevel.READ_COMMITTED)
            return stable == self.broker.offsets(partitions, LATEST, isolation_level=IsolationLevel.READ_UNCOMMITTED)

        wait_until("the transactions of the input have ended", is_stable)

    def send(self, batch: list[tuple[Source, Record]]) -> None:
        results: list[KafkaError | None] = []
        for index, (source, record) in enumerate(batch):
            width = 4 if source.types.get("id") == "INT" else 8
            self.producer.produce(
                source.name,
                key=None if record.key is None else record.key.to_bytes(width),
                value=encoded(record, omit_nulls=index % 2 == 0),
                timestamp=0 if record.time_ms is None else self.origin_ms + record.time_ms,
                partition=-1 if record.partition is None else record.partition,
                on_delivery=lambda error, _: results.append(error),
            )
        self.producer.flush(TIMEOUT_S)
        if results != [None] * len(batch):
            raise OSError(f"the input was not acknowledged: {[error for error in results if error][:1]}")
