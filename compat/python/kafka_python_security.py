"""kafka-python with TLS and SASL: the steps of ../README.md for secured listeners."""

import os
import re

import kafka
from kafka import KafkaConsumer, KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider

import scenario
from scenario import DEADLINE_S, step, wait_until

SECRETS = os.environ["OTTLA_SECRETS"]


def file(name):
    return os.path.join(SECRETS, name)


class Token(AbstractTokenProvider):
    """A token of a file."""

    def __init__(self, name):
        self.name = name

    def token(self):
        with open(file(self.name)) as token:
            return token.read()


def password(mechanism, user, secret):
    return {"sasl_mechanism": mechanism, "sasl_plain_username": user, "sasl_plain_password": secret}


def bearer(token):
    return {"sasl_mechanism": "OAUTHBEARER", "sasl_oauth_token_provider": Token(token)}


def certificate(name):
    return {"ssl_certfile": file(name), "ssl_keyfile": file(name)} if name else {}


def use(login, group):
    """Writes a record, and reads the topic in a group until it comes."""
    sasl = "sasl_mechanism" in login
    common = {
        "bootstrap_servers": os.environ["OTTLA_SASL" if sasl else "OTTLA_MUTUAL"],
        "security_protocol": "SASL_SSL" if sasl else "SSL",
        "ssl_cafile": file("ca.pem"),
        # After a refused login it tries again until then, half a minute by default.
        "bootstrap_timeout_ms": 5000,
        **login,
    }
    producer = KafkaProducer(**common, retries=1, max_block_ms=8000, request_timeout_ms=5000, delivery_timeout_ms=6000)
    try:
        producer.send("orders", group.encode()).get(DEADLINE_S)
    finally:
        producer.close(1)
    consumer = KafkaConsumer("orders", **common, group_id=group, auto_offset_reset="earliest")
    try:
        # Without metadata before its first join, kafka-python joins again, and can miss that assignment.
        consumer.partitions_for_topic("orders")
        wait_until("the record arrives", lambda: any(
            record.value == group.encode() for batch in consumer.poll(200).values() for record in batch))
    finally:
        consumer.close()


def accepted(name, login):
    step(name, lambda: use(login, f"orders-{name}"))


def refused(name, login):
    """Wants an error, and prints it: it must be the same with Apache Kafka."""

    def attempt():
        try:
            use(login, f"orders-{name}")
        except Exception as e:
            while e.__cause__:
                e = e.__cause__
            if "alert" in str(e).lower():
                return "TLS alert"  # which one is up to the TLS library
            # Ports and times differ.
            return re.sub(r"\d+(\.\d+)?", "N", f"{type(e).__name__}: {e}".replace("\n", " "))
        raise AssertionError("accepted")

    step(name, attempt)


scenario.client("kafka-python", kafka.__version__)
for name, mechanism in (("plain", "PLAIN"), ("scram-256", "SCRAM-SHA-256"), ("scram-512", "SCRAM-SHA-512")):
    accepted(name, password(mechanism, "alice", "alice-secret"))
    refused(f"{name}-wrong-password", password(mechanism, "alice", "wrong"))
    refused(f"{name}-unknown-user", password(mechanism, "nobody", "wrong"))
accepted("oauthbearer", bearer("token"))
refused("oauthbearer-expired", bearer("expired-token"))
accepted("certificate", certificate("alice.pem"))
refused("certificate-expired", certificate("expired.pem"))
refused("certificate-missing", certificate(None))
refused("no-permission", password("PLAIN", "bob", "bob-secret"))
scenario.finish()
