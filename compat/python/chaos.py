"""Clients on librdkafka for `cargo xtask chaos --into FILE`, while nodes fail.

    producer ──┬──> numbers ──> copier, in transactions ──> copies
    idempotent ┘       ├──────> members of a group, which commit offsets
    transactions, some aborted ──> mixed        watcher of high watermarks

A line of standard input is a verb, as of ../java/exchange/Exchange.java. What the clients see is written to the history
file, one event a line; ../../crates/testkit/src/clients/operations.rs describes and checks it.
"""
import os
import random
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from verbs import PATIENCE_S, elect_preferred, serve, until

PARTITIONS = 6
# Records a second of the producer with the client's defaults, and of the idempotent one.
RATE, IDEMPOTENT_RATE = 120, 60
# The copier replaces a producer whose call takes longer than this, and than any fault, as a supervisor would.
STANDS_STILL_S = 25
# librdkafka doubles its pause before a connection up to 10 s, and forgets that after 10 s without one. Faults come
# sooner here. With the default, clients would pause during most of them.
QUICK = {"reconnect.backoff.max.ms": 400}
# The default of broker.heartbeat.interval.ms.
HEARTBEAT_INTERVAL_US = 2_000_000


def now_us():
    return time.monotonic_ns() // 1000


def tls():
    """The properties of a client with a certificate, if the cluster requires one."""
    secrets = os.environ.get("OTTLA_SECRETS")
    if not secrets:
        return {}
    return {"security.protocol": "SSL", "ssl.ca.location": f"{secrets}/ca.pem",
            "ssl.certificate.location": f"{secrets}/alice.crt", "ssl.key.location": f"{secrets}/alice.key"}


class History:
    """The file of events. All threads write to it."""

    def __init__(self, path):
        self.file, self.lock = open(path, "a", buffering=1 << 16), threading.Lock()

    def add(self, *fields):
        line = " ".join(map(str, fields)) + "\n"
        with self.lock:
            self.file.write(line)

    def close(self):
        with self.lock:
            self.file.close()


class Run:
    """All clients of one run."""

    def __init__(self, bootstrap, path):
        self.defaults = {"bootstrap.servers": bootstrap, "log_level": 0, **tls()}
        self.client = {**self.defaults, **QUICK}
        self.history, self.errors = History(path), []
        # The producers stop first, then everything else.
        self.written, self.stopped = False, False
        self.acks, self.copied, self.fault = [], 0, time.monotonic()
        # Set while the producer that measures outages is replaced by a new one.
        self.renews = False
        self.stood_still = 0
        self.admin = AdminClient(self.client)

    def begin(self):
        for topic in ("numbers", "copies", "mixed"):
            self.admin.create_topics([NewTopic(topic, PARTITIONS, 3)])[topic].result(PATIENCE_S)
        until("all replicas are in sync", self.in_sync)
        self.history.add("copy", "numbers", "copies")
        works = [self.produce, self.produce_idempotently, self.transact, self.copy, self.watch, self.member, self.member]
        self.producers = 3
        self.threads = [threading.Thread(target=self.guarded, args=(n, work)) for n, work in enumerate(works)]
        [thread.start() for thread in self.threads]

    def guarded(self, n, work):
        try:
            work(n)
        except Exception as error:
            self.errors.append(f"{work.__name__}: {error!r}")

    def consumer(self, **own):
        return Consumer({**self.client, "enable.auto.commit": False, "auto.offset.reset": "earliest", **own})

    def in_sync(self):
        topics = self.admin.list_topics(timeout=10).topics.values()
        partitions = [p for topic in topics for p in topic.partitions.values()]
        return len(partitions) > 2 * PARTITIONS and all(len(p.isrs) == len(p.replicas) for p in partitions)

    def send(self, producer, number, sequence, topic, partition, transaction="-", acked=None):
        value = f"{number}#{sequence}"
        self.history.add("sent", now_us(), value, topic, partition, transaction)

        def done(error, message):
            if error is None:
                # librdkafka knows no offset of a batch that the acknowledgement of a later one has proven written.
                self.history.add("acked", now_us(), value, -1 if message.offset() is None else message.offset())
                if acked:
                    acked(partition)

        while True:
            try:
                return producer.produce(topic, value, partition=partition, on_delivery=done)
            except BufferError:
                producer.poll(0.05)

    def produce_until(self, ends, number, rate, first=0, acked=None, **own):
        """Sends records with a new producer, and returns the sequence number of the next one."""
        producer = Producer({**self.defaults, "acks": "all", **own})
        began, sequence = time.monotonic(), first
        while not ends():
            left = began + (sequence - first) / rate - time.monotonic()
            if left > 0:
                producer.poll(max(left, 0.003))
                continue
            self.send(producer, number, sequence, "numbers", sequence % PARTITIONS, acked=acked)
            sequence += 1
            if sequence == PARTITIONS:
                # Apache Kafka loses the first batch of a partition if the second one overtakes it (KAFKA-15591).
                producer.flush(PATIENCE_S)
        assert producer.flush(PATIENCE_S) == 0, "records without a result"
        return sequence

    def produce(self, number):
        """Measures outages with the client's defaults. Each gets a new producer, which remembers no earlier one."""
        def acked(partition):
            self.acks.append((time.monotonic(), partition))

        self.history.add("producer", number, "plain")
        # The log says what the producer waits for in an outage.
        sequence, own = 0, {"client.id": "measuring", "debug": "broker,metadata,topic", "log_level": 7}
        while not self.written:
            sequence = self.produce_until(lambda: self.written or self.renews, number, RATE, sequence, acked, **own)
            self.renews = False

    def renew(self):
        """Does what minutes without a fault would do: preferred replicas lead again, and the producer forgets."""
        until("preferred replicas lead", lambda: elect_preferred(self.admin, ["numbers"]))
        self.renews = True
        until("the producer has ended", lambda: self.errors or not self.renews)
        self.until_all_partitions_acknowledge()

    def until_all_partitions_acknowledge(self):
        before = len(self.acks)
        partitions = lambda: {partition for _, partition in self.acks[before:]}
        until("all partitions acknowledge", lambda: self.errors or len(partitions()) == PARTITIONS)

    def produce_idempotently(self, number):
        self.history.add("producer", number, "idempotent")
        # The log says why the producer bumps its epoch. It then sends unacknowledged records again, as new ones.
        own = {**QUICK, "enable.idempotence": True, "debug": "eos", "log_level": 7}
        self.produce_until(lambda: self.written, number, IDEMPOTENT_RATE, **own)

    def transactional(self, name):
        producer = Producer({**self.client, "transactional.id": name, "transaction.timeout.ms": 30000})
        producer.init_transactions(PATIENCE_S)
        return producer

    def end(self, producer, commits):
        """Ends a transaction. Returns how, and whether the producer can go on."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            try:
                producer.commit_transaction(20) if commits else producer.abort_transaction(20)
                return ("committed" if commits else "aborted"), True
            except KafkaException as error:
                cause = error.args[0]
                if cause.txn_requires_abort():
                    commits = False
                elif not cause.retriable():
                    break
        return "unknown", False

    def transact(self, number):
        self.history.add("producer", number, "idempotent")
        producer, sequence, chance = None, 0, random.Random(number)
        for n in range(1 << 30):
            if self.written:
                return
            producer = producer or self.transactional("mixed")
            name, commits = f"mixed-{n}", chance.random() < 0.7
            try:
                producer.begin_transaction()
                for _ in range(chance.randint(1, 5)):
                    self.send(producer, number, sequence, "mixed", chance.randrange(PARTITIONS), name)
                    sequence += 1
                producer.flush(20)
            except KafkaException as error:
                commits = False
                print(f"{name}: {error}", file=sys.stderr)
            outcome, goes_on = self.end(producer, commits)
            self.history.add("ended", now_us(), name, outcome)
            producer = producer if goes_on else None
            time.sleep(0.05)

    def copy(self, _):
        consumer = self.consumer(**{"group.id": "copier", "isolation.level": "read_committed"})
        consumer.subscribe(["numbers"])
        producer = self.transactional("copier")
        while not self.stopped or self.copied < self.total("numbers"):
            messages = [m for m in consumer.consume(200, 0.2) if not m.error()]
            if not messages:
                continue
            commits = True
            try:
                producer.begin_transaction()
                for m in messages:
                    producer.produce("copies", m.value(), partition=m.partition())
                offsets = {m.partition(): m.offset() + 1 for m in messages}
                offsets = [TopicPartition("numbers", partition, offset) for partition, offset in offsets.items()]
                group = consumer.consumer_group_metadata()
                supervised(producer.send_offsets_to_transaction, offsets, group, 20)
            except StandsStill:
                self.stood_still += 1
                producer = self.transactional("copier")
                self.rewind(consumer)
                continue
            except KafkaException as error:
                commits = False
                print(f"copier: {error}", file=sys.stderr)
            outcome, goes_on = self.end(producer, commits)
            if outcome == "committed":
                self.copied += len(messages)
                continue
            # The next producer ends a transaction whose outcome is unknown.
            producer = producer if goes_on else self.transactional("copier")
            self.rewind(consumer)
        consumer.close()

    def rewind(self, consumer):
        """Reads from the committed offsets again. They also tell how much is copied after an unknown outcome."""
        def committed():
            return consumer.committed([TopicPartition("numbers", p) for p in range(PARTITIONS)], timeout=10)

        offsets = until("committed offsets", committed)
        self.copied = sum(max(0, at.offset) for at in offsets)
        mine = {at.partition for at in consumer.assignment()}
        for at in offsets:
            if at.partition in mine:
                consumer.seek(TopicPartition("numbers", at.partition, at.offset if at.offset >= 0 else OFFSET_BEGINNING))

    def member(self, number):
        """A member of a group, which commits what it has read and asks for it."""
        assigned = [0]

        def on_assign(_, partitions):
            assigned[0] += 1

        # The log says why a member resets or validates its position.
        logged = {"client.id": f"member-{number}", "debug": "topic,consumer", "log_level": 7}
        consumer = self.consumer(**{"group.id": "members", **logged})
        consumer.subscribe(["numbers"], on_assign=on_assign)
        while not self.stopped:
            for m in consumer.consume(500, 0.2):
                if not m.error():
                    name = f"member-{number}/{assigned[0]}"
                    self.history.add("read", now_us(), name, m.topic(), m.partition(), m.offset(), m.value().decode())
            try:
                for at in consumer.commit(asynchronous=False) or []:
                    if not at.error:
                        self.history.add("committed", now_us(), "members", at.topic, at.partition, at.offset)
                asked = now_us()
                for at in consumer.committed(consumer.assignment(), timeout=5):
                    offset = max(at.offset, -1)
                    self.history.add("found", asked, now_us(), "members", at.topic, at.partition, offset)
            except KafkaException:
                pass
        consumer.close()

    def watch(self, _):
        consumer = self.consumer(**{"group.id": "watcher"})
        while not self.stopped:
            for partition in range(PARTITIONS):
                asked = now_us()
                try:
                    high = consumer.get_watermark_offsets(TopicPartition("numbers", partition), timeout=5)[1]
                    self.history.add("latest", asked, now_us(), "numbers", partition, high)
                except KafkaException:
                    pass
            time.sleep(0.1)
        consumer.close()

    def total(self, topic):
        consumer = self.consumer(**{"group.id": "total"})
        try:
            places = [TopicPartition(topic, partition) for partition in range(PARTITIONS)]
            return sum(until("end offsets", lambda: consumer.get_watermark_offsets(at, timeout=10))[1] for at in places)
        finally:
            consumer.close()

    def note_fault(self):
        self.fault, self.acks = time.monotonic(), []

    def note_isolation(self) -> None:
        """Records that the fault that has just ended isolated a broker from its followers."""
        self.history.add("isolated", round(self.fault * 1e6), now_us())

    def note_lost_heartbeats(self) -> None:
        """Records that the fault that has just ended blocked the heartbeats of a broker, but not its followers.

        They stop fetching when the broker is fenced, and its session began with the last heartbeat before the fault.
        """
        fault_us = round(self.fault * 1e6)
        self.history.add("isolated", fault_us, now_us(), fault_us - HEARTBEAT_INTERVAL_US)

    def gaps_ms(self):
        """Longest time without any acknowledgement since the fault, and without one of some partition."""
        now, acks = time.monotonic(), [ack for ack in self.acks if ack[0] >= self.fault]

        def longest(times):
            return round(1000 * max(b - a for a, b in zip([self.fault, *times], [*times, now])))

        stood_still, self.stood_still = self.stood_still, 0
        each = [longest([at for at, of in acks if of == partition]) for partition in range(PARTITIONS)]
        return f"gap_ms={longest([at for at, _ in acks])} partition_gap_ms={max(each)} stood_still={stood_still}"

    def goes_on(self):
        acked, copied = len(self.acks) + RATE // 2, self.copied + RATE // 2
        until("the clients go on", lambda: self.errors or len(self.acks) >= acked and self.copied >= copied)
        until("all replicas are in sync", lambda: self.errors or self.in_sync())
        self.until_all_partitions_acknowledge()
        assert not self.errors, self.errors

    def finish(self):
        self.written = True
        [thread.join(2 * PATIENCE_S) for thread in self.threads[: self.producers]]
        self.stopped = True
        [thread.join(2 * PATIENCE_S) for thread in self.threads]
        assert not any(thread.is_alive() for thread in self.threads), "a client hangs"
        for topic in sys.argv[3:] + ["numbers", "copies", "mixed"]:
            self.read_log(topic)
        self.history.close()
        assert not self.errors, self.errors

    def read_log(self, topic):
        consumer = self.consumer(**{"group.id": "log", "isolation.level": "read_committed", "enable.partition.eof": True})
        partitions = self.admin.list_topics(topic, timeout=30).topics[topic].partitions
        highs = {p: until("ends", lambda: consumer.get_watermark_offsets(TopicPartition(topic, p), timeout=10))[1]
                 for p in partitions}
        consumer.assign([TopicPartition(topic, p, 0) for p in partitions])
        ends, deadline = {}, time.monotonic() + PATIENCE_S
        while len(ends) < len(partitions) and time.monotonic() < deadline:
            for m in consumer.consume(10000, 1):
                if m.error() is None:
                    self.history.add("log", topic, m.partition(), m.offset(), m.value().decode())
                elif m.error().code() == KafkaError._PARTITION_EOF and m.offset() >= highs[m.partition()]:
                    ends[m.partition()] = m.offset()
        consumer.close()
        for partition, high in highs.items():
            self.history.add("log-end", topic, partition, ends.get(partition, -1), high)


class StandsStill(Exception):
    """A call of librdkafka has ignored its timeout."""


def supervised(call, *args):
    """Calls a function in a thread that is left behind if it stands still."""
    errors = []

    def guarded():
        try:
            call(*args)
        except KafkaException as error:
            errors.append(error)

    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    thread.join(STANDS_STILL_S)
    if thread.is_alive():
        raise StandsStill()
    if errors:
        raise errors[0]


if __name__ == "__main__":
    run = Run(sys.argv[1], sys.argv[2])
    serve({"begin": run.begin, "fault": run.note_fault, "gaps": run.gaps_ms, "goes-on": run.goes_on, "renew": run.renew,
           "isolated": run.note_isolation, "lost-heartbeats": run.note_lost_heartbeats, "end": run.finish})
