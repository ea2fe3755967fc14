"""The values and alerts that must equal Apache Kafka's in each phase."""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass

from .prometheus import Prometheus
from .published import Stack
from .scenario import PHASES

# Confluent's Prometheus scrapes a combined node in two jobs.
ONCE = 'job!="kafka-controller"'


@dataclass(frozen=True)
class Value:
    query: str
    # Relative to the larger value.
    tolerance: float = 0
    phases: tuple[str, ...] = PHASES


def each(query: str, names: str) -> list[Value]:
    return [Value(query.replace("NAME", name)) for name in names.split()]


COMMON = [
    *each(
        f"sum(kafka_server_replicamanager_NAME{{{ONCE}}})",
        "leadercount partitioncount underreplicatedpartitions reassigningpartitions underminisrpartitioncount "
        "atminisrpartitioncount offlinereplicacount",
    ),
    *each(
        f'sum(kafka_cluster_partition_NAME{{{ONCE},topic="moved"}})',
        "replicascount insyncreplicascount underreplicated underminisr atminisr",
    ),
    *each(
        "max(kafka_controller_kafkacontroller_NAME)",
        "activebrokercount fencedbrokercount globaltopiccount globalpartitioncount offlinepartitionscount "
        "preferredreplicaimbalancecount",
    ),
    Value(f"sum(kafka_controller_kafkacontroller_activecontrollercount{{{ONCE}}})"),
    Value(f"sum(kafka_server_kafkaserver_brokerstate{{{ONCE}}})"),
    Value(f'max(kafka_log_log_size{{{ONCE},topic="moved"}})', 0.01),
]
RECORDS = f'kafka_server_brokertopicmetrics_NAME{{{ONCE},topic="orders"}}'
# Without the last rate of a node that has failed.
RECORD_RATE = f"sum(irate({RECORDS}[1m]) and {RECORDS})"
IDLE = "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total"
OF_STACKS = {
    "strimzi": [Value(RECORD_RATE.replace("NAME", "messagesin_total"), 0.2)],
    "strimzi-reporter": [
        Value(RECORD_RATE.replace("NAME", "messagesinpersec_total"), 0.2),
        Value(f"avg(irate({IDLE}[1m])) / 1e9", 0.6),
    ],
    "confluent": [
        Value(RECORD_RATE.replace("NAME", "messagesinpersec"), 0.2),
        Value(f'sum(kafka_server_produce_byte_rate{{{ONCE},client_id="greedy"}})', 0.3, ("quota", "move")),
        Value(f'count(kafka_server_produce_throttle_time{{{ONCE},client_id="greedy"}} > 0)', 0, ("quota", "move")),
        Value(f'count(kafka_server_produce_throttle_time{{{ONCE},client_id!="greedy"}} > 0)'),
    ],
}


def alerts(stack: Stack) -> list[Value]:
    """Whether each alert that reads Kafka's metrics fires."""
    texts = (path.read_text() for path in stack.alerts)
    conditions = (match for text in texts for match in re.findall(r"expr: (.*\bkafka_(?:server|c|log).*)", text))
    return [Value(f"count({condition}) > bool 0") for condition in conditions]


def compare(stack: Stack, kafka: Prometheus, ottla: Prometheus) -> Iterator[tuple[bool, str]]:
    """Whether each value is equal, with a line that shows it."""
    for value in COMMON + OF_STACKS[stack.names] + alerts(stack):
        for phase in value.phases:
            expected, actual = ([number for _, number in it.instant(value.query, phase)] for it in (kafka, ottla))
            is_equal = len(expected) == len(actual) and all(
                math.isclose(a, b, rel_tol=value.tolerance) for a, b in zip(expected, actual, strict=True)
            )
            yield is_equal, f"{phase}: {value.query} is {actual} in Ottla, and {expected} in Kafka"
