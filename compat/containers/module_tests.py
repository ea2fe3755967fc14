"""The unmodified Testcontainers modules for Kafka start the image; a client produces, and reads in a group."""

import os
import unittest

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient
from testcontainers.community.kafka import KafkaContainer

import engine
from engine import ROOT
from image_tests import READY_LINE, print_times, seconds_until

IMAGE = "ottla:latest"
# The Python and Node.js modules read the tag as a version of Confluent Platform.
ZOOKEEPER_IMAGE = "ottla:0.2.0"
KRAFT_IMAGE = "ottla:8.0.0"
STORES = ROOT / "crates/security/tests/data"


def node(*arguments: str) -> str:
    return engine.run("node", ROOT / "compat/node/testcontainers/round_trip.js", *arguments)


class Modules(unittest.TestCase):
    def setUp(self) -> None:
        engine.podman("tag", engine.IMAGE, ZOOKEEPER_IMAGE, KRAFT_IMAGE)
        self.addCleanup(engine.remove_containers)

    def assert_round_trip(self, servers: str) -> None:
        producer = Producer({"bootstrap.servers": servers})
        producer.produce("greetings", b"hello")
        self.assertEqual(producer.flush(60), 0)
        with Consumer({"bootstrap.servers": servers, "group.id": "readers", "auto.offset.reset": "earliest"}) as reader:
            reader.subscribe(["greetings"])
            self.assertEqual([record.value() for record in reader.consume(1, 60)], [b"hello"])

    def test_python_in_zookeeper_mode(self) -> None:
        with KafkaContainer(IMAGE) as kafka:
            self.assert_round_trip(kafka.get_bootstrap_server())

    def test_python_in_kraft_mode(self) -> None:
        with KafkaContainer(KRAFT_IMAGE).with_kraft() as kafka:
            self.assert_round_trip(kafka.get_bootstrap_server())

    def test_python_startup_time(self) -> None:
        seconds = []
        for _ in range(10):
            with KafkaContainer(IMAGE) as kafka:
                metadata = AdminClient({"bootstrap.servers": kafka.get_bootstrap_server()}).list_topics(timeout=60)
                self.assertEqual(list(metadata.brokers), [1])
                seconds.append(seconds_until(kafka.get_wrapped_container().id, READY_LINE))
        print_times(seconds)

    def test_java(self) -> None:
        options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home=/run"]
        output = engine.run("java", *options, ROOT / "compat/java/testcontainers/RoundTrip.java", IMAGE)
        self.assertEqual(output.split(), ["apache", "confluent", "deprecated"])

    def test_go(self) -> None:
        self.assertEqual(engine.run(os.environ["OTTLA_GO_ROUND_TRIP"], IMAGE), "hello")

    def test_node_in_zookeeper_mode(self) -> None:
        self.assertEqual(node(ZOOKEEPER_IMAGE), "hello")

    def test_node_in_kraft_mode(self) -> None:
        self.assertEqual(node(KRAFT_IMAGE), "hello")

    def test_node_with_tls_and_scram(self) -> None:
        self.assertEqual(node(KRAFT_IMAGE, f"{STORES}/keytool.p12", f"{STORES}/ca.pem"), "hello")
