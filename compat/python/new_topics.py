"""An idempotent producer of librdkafka writes to topics as soon as they are created, for `cargo xtask compat new-topics`.

Its first batches reach some leaders before the topics do. Each acknowledged record must be there all the same.
A line of standard input is a number of seconds; the answer is a step, as of ../java/exchange/Exchange.java.
"""
import itertools
import os
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS, BATCHES, PATIENCE_S = 60, 8, 60
# Each record is a batch, and several are in flight.
PRODUCER = {"enable.idempotence": True, "linger.ms": 0, "batch.num.messages": 1, "retry.backoff.ms": 20,
            "topic.metadata.refresh.fast.interval.ms": 2}


def fill(producer, topic):
    """Writes to each partition, and returns the errors of the delivery reports."""
    reports = []
    for _ in range(BATCHES):
        for partition in range(PARTITIONS):
            producer.produce(topic, b"x", partition=partition, on_delivery=lambda error, _: reports.append(error))
        producer.poll(0.003)
    assert producer.flush(PATIENCE_S) == 0, "records without a result"
    return [error for error in reports if error]


def run(bootstrap, seconds):
    client = {"bootstrap.servers": bootstrap, "log_level": 0}
    admin, producer = AdminClient(client), Producer({**client, **PRODUCER})
    consumer, end = Consumer({**client, "group.id": "ends"}), time.monotonic() + seconds
    while len(admin.list_topics(timeout=PATIENCE_S).brokers) < 3:
        assert time.monotonic() < end, "the cluster has no three brokers"
        time.sleep(0.1)
    for number in itertools.count(1):
        topic = f"new-{number}"
        admin.create_topics([NewTopic(topic, PARTITIONS, 3)])[topic].result(PATIENCE_S)
        errors = fill(producer, topic)
        assert not errors, f"{topic}: {errors[0]}"
        for partition in range(PARTITIONS):
            _, high = consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=PATIENCE_S)
            assert high == BATCHES, f"{topic}-{partition} has {high} of {BATCHES} acknowledged records"
        admin.delete_topics([topic])[topic].result(PATIENCE_S)
        if time.monotonic() > end:
            return f"{number * PARTITIONS * BATCHES} records in {number} topics"


if __name__ == "__main__":
    for line in sys.stdin:
        try:
            print(f"STEP new-topics ok {run(sys.argv[1], float(line))}")
        except Exception as error:
            print(f"STEP new-topics fail {error!r}")
        print("DONE", flush=True)
    os._exit(0)
