"""Readers of Apache Iceberg's tables: PyIceberg and DuckDB. A Connect worker of Ottla writes them. The steps are in ../README.md.

OTTLA is the binary. OTTLA_ICEBERG is the directory of jars with Iceberg's own REST catalog, OTTLA_ICEBERG_CONNECT that with its sink connector.
"""

import base64
import json
import os
import signal
import site
import tempfile
import threading
import time
from datetime import date, datetime, timezone
from datetime import time as time_of_day
from decimal import Decimal
from importlib.metadata import version
from pathlib import Path

import duckdb
import pyarrow
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from pyiceberg.catalog import load_catalog
from pyiceberg.exceptions import NoSuchTableError
from pyiceberg.table import StaticTable

import scenario
from launcher import Process, Server
from scenario import BOOTSTRAP, PREFIX, step, wait_until

OTTLA, JARS, CONNECT = os.environ["OTTLA"], os.environ["OTTLA_ICEBERG"], os.environ["OTTLA_ICEBERG_CONNECT"]
CATALOG = Path(__file__).parent.parent / "java/iceberg/Catalog.java"
ROOT = Path(tempfile.mkdtemp(prefix="ottla-iceberg-"))
ROUNDS, ROUND = 8, 500

producer = Producer({"bootstrap.servers": BOOTSTRAP})
admin = AdminClient({"bootstrap.servers": BOOTSTRAP})


class Worker(Server):
    """A standalone worker with one sink: Ottla's, or with `command` another one."""

    started = 0

    def __init__(self, name, command=(OTTLA, "connect", "standalone"), **properties):
        Worker.started += 1
        self.connector = {
            "name": f"{PREFIX}-{name}",
            "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false",
            "iceberg.tables.auto-create-enabled": "true",
            "iceberg.tables.evolve-schema-enabled": "true",
            "iceberg.control.commit.interval-ms": "300",
        } | {key.replace("_", "."): value for key, value in properties.items()}
        sink = ROOT / f"{name}.json"
        offsets = ROOT / f"offsets-{Worker.started}"
        lines = {
            "bootstrap.servers": BOOTSTRAP,
            "listeners": "http://127.0.0.1:0",
            "offset.storage.file.filename": offsets,
            "offset.flush.interval.ms": "700",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
            "consumer.auto.offset.reset": "earliest",
            # A killed member leaves its partitions soon.
            "consumer.session.timeout.ms": "6000",
        }
        sink.write_text(json.dumps(self.connector))
        super().__init__(ROOT / f"worker-{Worker.started}", command, lines, sink)
        self.start()


def rest_catalog():
    process = Process(ROOT / "catalog.log", "java", "-cp", f"{JARS}/*", CATALOG, ROOT).start()
    port = lambda: next((line.split()[1] for line in process.log.read_text().splitlines() if line.startswith("PORT ")), None)
    return process, f"http://127.0.0.1:{wait_until('the catalog listens', port)}"


server, uri = rest_catalog()
catalog = load_catalog("lake", type="rest", uri=uri)
REST = {"iceberg.catalog.type": "rest", "iceberg.catalog.uri": uri}


def create(topic, partitions):
    wait = admin.create_topics([NewTopic(topic, partitions, 1)])
    wait[topic].result(40)


def produce(topic, values, partitions=4, pause=0):
    for place, value in enumerate(values):
        producer.produce(topic, json.dumps(value).encode(), partition=place % partitions)
        if pause:
            producer.flush(40)
            time.sleep(pause)
    assert producer.flush(40) == 0


def table(name):
    try:
        return catalog.load_table(name)
    except NoSuchTableError:
        return None


def rows(name):
    found = table(name)
    return found.scan().to_arrow().to_pylist() if found else []


def has(name, count, seconds=scenario.DEADLINE_S):
    """All rows, once there are so many. A moment later there are not more."""
    wait_until(f"{name} has {count} rows", lambda: len(rows(name)) >= count, seconds)
    time.sleep(1.5)
    found = rows(name)
    assert len(found) == count, f"{len(found)} rows, not {count}"
    return found


def duck(location, query):
    """Asks DuckDB, whose extensions come from packages and not from its site."""
    with duckdb.connect(config={"autoinstall_known_extensions": "false"}) as connection:
        for name in ("avro", "iceberg"):
            package = Path(site.getsitepackages()[0]) / f"duckdb_extension_{name}"
            connection.load_extension(str(package / f"extensions/v{duckdb.__version__}/{name}.duckdb_extension"))
        return connection.execute(query.replace("TABLE", f"iceberg_scan('{location}')")).fetchall()


def created():
    """A new table has the columns and the partitions of the connector's properties."""
    topic, name = f"{PREFIX}-orders", "shop.orders"
    create(topic, 4)
    produce(topic, ({"id": i, "city": f"city-{i % 3}", "tags": ["a", None]} for i in range(100)))
    worker = Worker("orders", topics=topic, tasks_max="2", **REST, **{
        "iceberg.tables": name,
        f"iceberg.table.{name}.partition-by": "city, bucket(id, 4)",
    })
    try:
        found = has(name, 100)
        assert sorted(row["id"] for row in found) == list(range(100)) and found[0]["tags"] == ["a", None], found[0]
        spec = table(name).spec()
        assert [str(field.transform) for field in spec.fields] == ["identity", "bucket[4]"], spec
        part = table(name).scan(row_filter="city == 'city-1'")
        assert {row["city"] for row in part.to_arrow().to_pylist()} == {"city-1"}
        files = [task.file.file_path for task in part.plan_files()]
        assert files and all("city=city-1" in path for path in files), files
        produce(topic, ({"id": i, "city": "city-9", "price": 0.5, "at": {"lat": i}} for i in range(100, 150)))
        found = has(name, 150)
        assert sum(row["price"] or 0 for row in found) == 25 and {row["at"]["lat"] for row in found if row["at"]} == set(range(100, 150))
        assert duck(table(name).metadata_location, "SELECT count(*), sum(id), count(price), max(city) FROM TABLE") == [(150, 11175, 50, "city-9")]
        return f"{len(table(name).snapshots())} snapshots"
    finally:
        worker.end(signal.SIGTERM, 40)


def types():
    """Each type of Connect arrives as that of Iceberg."""
    topic, name = f"{PREFIX}-types", "shop.types"
    create(topic, 1)
    connect = "org.apache.kafka.connect.data"
    at = datetime(2026, 12, 22, 10, 11, 12, 345000, timezone.utc)
    fields = [
        ({"field": "id", "type": "int32"}, 7, 7),
        ({"field": "big", "type": "int64"}, -(1 << 40), -(1 << 40)),
        ({"field": "ratio", "type": "float"}, 0.5, 0.5),
        ({"field": "flag", "type": "boolean"}, True, True),
        ({"field": "price", "type": "bytes", "name": f"{connect}.Decimal", "parameters": {"scale": "2"}}, base64.b64encode((-1250).to_bytes(2, "big", signed=True)).decode(), Decimal("-12.50")),
        ({"field": "day", "type": "int32", "name": f"{connect}.Date"}, 20809, date(2026, 12, 22)),
        ({"field": "noon", "type": "int32", "name": f"{connect}.Time"}, 43200000, time_of_day(12)),
        ({"field": "at", "type": "int64", "name": f"{connect}.Timestamp"}, int(at.timestamp() * 1000), at),
        ({"field": "raw", "type": "bytes"}, "AQI=", b"\1\2"),
        ({"field": "counts", "type": "map", "keys": {"type": "string"}, "values": {"type": "int64"}}, {"a": 1}, [("a", 1)]),
        ({"field": "items", "type": "array", "items": {"type": "struct", "fields": [{"field": "sku", "type": "string"}]}}, [{"sku": "x"}], [{"sku": "x"}]),
        ({"field": "none", "type": "string", "optional": True}, None, None),
    ]
    schema = {"type": "struct", "fields": [field for field, _, _ in fields]}
    produce(topic, [{"schema": schema, "payload": {field["field"]: given for field, given, _ in fields}}], partitions=1)
    worker = Worker("types", topics=topic, **REST, **{
        "value.converter.schemas.enable": "true",
        "iceberg.tables": name,
        # Not by price: DuckDB 1.4 misses negative decimals in partitions, also in tables that PyIceberg wrote.
        f"iceberg.table.{name}.partition-by": "days(at), truncate(big, 10)",
        f"iceberg.table.{name}.id-columns": "id",
    })
    try:
        [row] = has(name, 1)
        expected = {field["field"]: value for field, _, value in fields}
        assert row == expected, f"{row} is not {expected}"
        assert table(name).schema().identifier_field_names() == {"id"}
        assert len(table(name).scan(row_filter="price == -12.50 and at >= '2026-12-22T00:00:00+00:00'").to_arrow()) == 1
        query = """SELECT id, price, day, counts['a'], "at" = TIMESTAMPTZ '2026-12-22 10:11:12.345+00' FROM TABLE WHERE price < 0"""
        found = duck(table(name).metadata_location, query)
        assert found == [(7, Decimal("-12.50"), date(2026, 12, 22), 1, True)], found
        return f"{len(fields)} types"
    finally:
        worker.end(signal.SIGTERM, 40)


def killed():
    """Workers are killed while they write and commit, and another writer commits meanwhile. No record is lost, none is there twice."""
    topic, name = f"{PREFIX}-killed", "shop.killed"
    create(topic, 4)
    properties = {"topics": topic, "tasks_max": "2"} | REST | {"iceberg.tables": name, "iceberg.control.commit.interval-ms": "100"}
    kills = 0
    for batch in range(ROUNDS):
        worker = Worker("killed", **properties)
        more = ({"id": i} for i in range(batch * ROUND, (batch + 1) * ROUND))
        writer = threading.Thread(target=produce, args=(topic, more), kwargs={"pause": 0.004})
        before = len(rows(name))
        writer.start()
        wait_until("the worker commits", lambda: len(rows(name)) > before)
        # In each round the worker has come a little further. Records still arrive.
        time.sleep(0.07 * batch)
        kills += worker.end() != 0
        writer.join()
        table(name).append(pyarrow.table({"id": pyarrow.array([-batch - 1], pyarrow.int64())}))
    worker = Worker("killed", **properties)
    try:
        found = sorted(row["id"] for row in has(name, ROUNDS * ROUND + ROUNDS))
        assert found == list(range(-ROUNDS, ROUNDS * ROUND)), "a record is lost or there twice"
        assert duck(table(name).metadata_location, "SELECT count(DISTINCT id), count(*) FROM TABLE") == [(len(found), len(found))]
    finally:
        worker.end(signal.SIGTERM, 40)
    return f"{len(found)} rows after {kills} kills in {len(table(name).snapshots())} snapshots"


def taken_over():
    """The Java connector and Ottla's take turns at one table."""
    topic, control, name = f"{PREFIX}-turns", f"{PREFIX}-control", "shop.turns"
    create(topic, 2)
    create(control, 1)
    java = ("java", "-cp", f"{CONNECT}/*", "org.apache.kafka.connect.cli.ConnectStandalone")
    properties = {"topics": topic} | REST | {
        "iceberg.tables": name,
        "iceberg.control.topic": control,
        "iceberg.control.commit.interval-ms": "1000",
    }
    of_java = {
        "iceberg.kafka.bootstrap.servers": BOOTSTRAP,
        # Its tasks would miss the first event of the control topic, which the coordinator writes meanwhile.
        "iceberg.kafka.auto.offset.reset": "earliest",
        # A stopped coordinator often stays in its group until then.
        "iceberg.kafka.session.timeout.ms": "6000",
        "iceberg.catalog.io-impl": "org.apache.iceberg.hadoop.HadoopFileIO",
    }
    for turn in range(4):
        produce(topic, ({"id": i} for i in range(turn * 100, turn * 100 + 100)), partitions=2)
        worker = Worker("turns", **properties) if turn % 2 else Worker("turns", java, **properties, **of_java)
        try:
            # A Java worker starts slowly, and its first commit waits for commit.timeout-ms.
            found = has(name, turn * 100 + 100, 120)
            # The Java connector ends its commit a moment after the table has it.
            time.sleep(2)
        finally:
            worker.end(signal.SIGTERM, 40)
        assert sorted(row["id"] for row in found) == list(range(turn * 100 + 100)), f"turn {turn}"
    return f"{len(found)} rows in 4 turns"


def directory():
    """A catalog that is a directory."""
    topic, warehouse = f"{PREFIX}-directory", ROOT / "directory"
    create(topic, 2)
    produce(topic, ({"id": i, "kind": "A" if i % 2 else "b"} for i in range(10)), partitions=2)
    worker = Worker("directory", topics=topic, tasks_max="2", **{
        "iceberg.catalog.type": "hadoop",
        "iceberg.catalog.warehouse": f"file:{warehouse}",
        "iceberg.tables.dynamic-enabled": "true",
        "iceberg.tables.route-field": "kind",
        "iceberg.tables.auto-create-props.format-version": "1",
    })

    def read(name):
        hint = warehouse / name / "metadata/version-hint.text"
        if not hint.exists():
            return []
        metadata = StaticTable.from_metadata(str(hint.parent / f"v{hint.read_text()}.metadata.json"))
        return sorted(row["id"] for row in metadata.scan().to_arrow().to_pylist())

    try:
        wait_until("both tables have their rows", lambda: (read("a"), read("b")) == ([1, 3, 5, 7, 9], [0, 2, 4, 6, 8]))
        assert duck(f"file:{warehouse}/a", "SELECT sum(id) FROM TABLE") == [(25,)]
    finally:
        worker.end(signal.SIGTERM, 40)


def main():
    scenario.client("Iceberg (PyIceberg, DuckDB)", f"{version('pyiceberg')} and {version('duckdb')}")
    step("created-evolved", created)
    step("types", types)
    step("killed", killed)
    step("taken-over", taken_over)
    step("directory", directory)
    server.end(signal.SIGTERM, 40)
    scenario.finish()


main()
