"""Debezium's connectors and Ottla's read the same databases, and their records are compared. The steps are in ../README.md.

OTTLA is the binary. OTTLA_DEBEZIUM is the directory of jars with Debezium and a worker of Apache Kafka. OTTLA_MYSQL is the server of MySQL.
OTTLA_DATABASES names the databases, if not all. The statements are in ../debezium/, the list of differences is in docs/use/connectors/.
"""

import json
import os
import re
import shutil
import signal
import tempfile
from copy import deepcopy
from functools import reduce
from itertools import product
from operator import getitem
from pathlib import Path

import debezium_records as records
import scenario
from debezium_servers import CLEANUP, installed
from launcher import HttpError, Server, free_port, request
from scenario import BOOTSTRAP, PREFIX, step, wait_until

OTTLA, JARS = os.environ["OTTLA"], os.environ["OTTLA_DEBEZIUM"]
SCRIPTS = Path(__file__).parent.parent / "debezium"
LIST = Path(__file__).parent.parent.parent / "docs/use/connectors/debezium-differences.md"
ROOT = Path(os.environ.get("OTTLA_STATE") or tempfile.mkdtemp(prefix="ottla-debezium-"))
# PostgreSQL runs as another user.
ROOT.chmod(0o755)
# Each database has two connectors: one with the defaults, and one with other forms of values.
SUFFIXES = ("", "_forms")
# Debezium's defaults. Ottla accepts their losses only if a connector names them.
LOSSES = {"skipped.operations": "t", "event.converting.failure.handling.mode": "warn", "include.unknown.datatypes": "false"}
# A Java worker starts slowly on busy cores.
PATIENCE_S = 600

JAVA = ("java", "-Xmx512m", "-Dorg.slf4j.simpleLogger.log.org.apache.kafka=warn", "-cp", f"{JARS}/*", "org.apache.kafka.connect.cli.ConnectDistributed")
NATIVE = (OTTLA, "connect", "distributed")
# The program of each worker in each of its lives. The connectors of the last one are taken over, and go back.
LANES = {"debezium": (JAVA, JAVA, JAVA), "ottla": (NATIVE, NATIVE, NATIVE), "turns": (JAVA, NATIVE, JAVA)}


class Worker:
    """A worker of Connect with a connector for each database. Its topics stay after its end."""

    def __init__(self, lane):
        self.lane, self.lives, self.process = lane, 0, None
        # It begins the names of all topics.
        self.name = f"{PREFIX}-{lane}"

    def start(self):
        self.url = f"http://127.0.0.1:{free_port()}"
        lines = {
            "bootstrap.servers": BOOTSTRAP,
            "listeners": self.url,
            "group.id": f"{self.name}-workers",
            "offset.flush.interval.ms": "1000",
            # The default of Java workers.
            "value.converter.replace.null.with.default": "true",
            "scheduled.rebalance.max.delay.ms": "0",
            # A Java worker ends if it does not find the broker in this time, in which it loads its plugins, too.
            "default.api.timeout.ms": str(PATIENCE_S * 1000),
            "offset.storage.partitions": "1",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        }
        for kind in ("config", "offset", "status"):
            lines |= {f"{kind}.storage.topic": f"{self.name}-{kind}", f"{kind}.storage.replication.factor": "1"}
        self.lives += 1
        command = LANES[self.lane][self.lives - 1]
        self.process = CLEANUP.enter_context(Server(ROOT / f"{self.lane}-{self.lives}", command, lines))

    def request(self, path, body=None):
        """The response of the worker, or None while it returns errors."""
        try:
            return request("GET" if body is None else "PUT", self.url + path, body, seconds=90)
        except HttpError as error:
            # A database on busy cores may not answer the login in time.
            assert error.status in (404, 409, 500, 503) or "no response within" in error.body, f"{self.lane}: {error}"
        except OSError:
            self.process.require_running()

    def create(self, database, suffix, forms):
        name = database.name + suffix
        own = database.properties(self.lane + suffix, f"{self.name}-history-{name}")
        config = own | LOSSES | database.losses | forms | {
            "name": name,
            "tasks.max": "1",
            "topic.prefix": name,
            "snapshot.altered.tables": "false",
            "schema.name.adjustment.mode": "avro" if forms else "none",
            "provide.transaction.metadata": "false" if forms else "true",
            "schema.history.internal.kafka.bootstrap.servers": BOOTSTRAP,
            "topic.creation.default.partitions": "1",
            "topic.creation.default.replication.factor": "1",
            # Each worker has topics of its own, and records are the same.
            "transforms": "lane",
            "transforms.lane.type": "org.apache.kafka.connect.transforms.RegexRouter",
            "transforms.lane.regex": "(.*)",
            "transforms.lane.replacement": f"{self.name}.$1",
        }
        if "schema.history.internal.kafka.topic" not in own:
            del config["schema.history.internal.kafka.bootstrap.servers"]
        wait_until(f"{self.lane} has a connector {name}", lambda: self.request(f"/connectors/{name}/config", config), PATIENCE_S)

    def check(self, name):
        """Fails if the connector has failed."""
        status = self.request(f"/connectors/{name}/status") or {"tasks": []}
        for task in status["tasks"]:
            assert task["state"] != "FAILED", f"{self.lane} {name}: {task['trace'][:1500]}"


workers = [Worker(lane) for lane in LANES]
kinds, lacking = installed()
wanted = os.environ.get("OTTLA_DATABASES", "").split()
databases = []
marks = 0


def statements(database, stage):
    """The parts of a stage. All connectors catch up between them."""
    text = "".join((SCRIPTS / file).read_text() for file in database.files)
    stages = re.split(r"^-- stage: (.*)\n", text, flags=re.M)
    own = "".join(body for name, body in zip(stages[1::2], stages[2::2]) if name == stage)
    return re.split(r"^-- wait\n", own, flags=re.M)


def mark(chosen):
    """Waits until all connectors have the changes until now."""
    global marks
    marks += 1
    for database in chosen:
        database.execute(f"INSERT INTO marks VALUES ({marks});")
    caught_up(chosen)


def caught_up(chosen):
    for database in chosen:
        schema = "public" if database.name == "postgres" else "shop"
        for worker, suffix in product(workers, SUFFIXES):
            def has_mark(name=database.name + suffix):
                worker.check(name)
                return records.count(BOOTSTRAP, f"{worker.name}.{name}.{schema}.marks") >= marks
            wait_until(f"{worker.lane} has caught up with {database.name}{suffix}", has_mark, PATIENCE_S, 0.3)


def play(stage):
    """Runs a stage while the connectors run."""
    parts = {database: statements(database, stage) for database in databases}
    for turn in range(max(map(len, parts.values()))):
        chosen = [database for database in databases if len(parts[database]) > turn]
        for database in chosen:
            database.execute(parts[database][turn])
        mark(databases)


def restart(stage):
    """Runs a stage while all workers are stopped."""
    global marks
    for worker in workers:
        worker.process.end(signal.SIGTERM, 90)
    marks += 1
    for database in databases:
        database.execute("".join(statements(database, stage)) + f"INSERT INTO marks VALUES ({marks});")
    for worker in workers:
        worker.start()
    caught_up(databases)


def begin():
    global marks
    marks = 1
    for worker in workers:
        worker.start()
    for kind in kinds:
        if not wanted or kind.name in wanted:
            databases.append(kind(ROOT))
            databases[-1].execute("".join(statements(databases[-1], "before")) + "CREATE TABLE marks (id INT PRIMARY KEY); INSERT INTO marks VALUES (1);")
    for worker, database in product(workers, databases):
        for suffix, forms in zip(SUFFIXES, ({}, database.forms)):
            worker.create(database, suffix, forms)
    caught_up(databases)
    return ", ".join(database.name for database in databases)


def topics(lane, database):
    """The records of a worker from a database, by their topics."""
    found = {}
    for suffix in SUFFIXES:
        found |= records.read(BOOTSTRAP, f"{PREFIX}-{lane}", database.name + suffix)
    return {topic: [records.plain(record) for record in of] for topic, of in found.items()}


def compare(database):
    """Fails if Ottla's and Debezium's records have other differences than the list."""
    debezium, ottla = topics("debezium", database), topics("ottla", database)
    found = set()
    for topic in sorted({*debezium, *ottla}):
        # The same difference in both connectors is one.
        found |= records.differences(topic.replace(SUFFIXES[1], ""), debezium.get(topic, []), ottla.get(topic, []))
    known = records.listed(LIST.read_text() if LIST.exists() else "", database.title)
    order = lambda difference: difference.place
    for difference in sorted(found - known, key=order):
        print(f"NEW {database.name} {records.row(difference)}")
    for difference in sorted(known - found, key=order):
        print(f"GONE {database.name} {records.row(difference)}")
    total = sum(map(len, debezium.values()))
    assert found == known, f"{len(found - known)} differences are not in the list, and {len(known - found)} of the list no longer occur"
    return f"{total} records, {len(known)} known differences"


def is_later_commit(path, wanted, found):
    """Whether a `sequence` has a position between the last commit and its own. Ottla stores one as the last commit if
    PostgreSQL has logged something else since, so that the slot can advance."""
    if records.place(path) != "source.sequence" or not (wanted and found):
        return False
    (commit, lsn), (stored, its_lsn) = json.loads(wanted), json.loads(found)
    return lsn == its_lsn and None not in (commit, stored) and int(commit) < int(stored) <= int(lsn)


def with_commit_of(other, record):
    """A copy of a record that has the `sequence` of the other one in place of a later commit."""
    changed = deepcopy(record)
    for path, wanted, found in records.walk(other, record):
        if is_later_commit(path, wanted, found):
            reduce(getitem, path[:-1], changed)[path[-1]] = wanted
    return changed


def compare_turns(database):
    """The connector that moved between Java and Ottla wrote each record once, as one of the other connectors did."""
    lanes = [topics(lane, database) for lane in LANES]
    total = 0
    for topic in sorted({topic for lane in lanes for topic in lane}):
        debezium, ottla, turns = (lane.get(topic, []) for lane in lanes)
        # Records that Ottla's connector does not write are in the list. Here it depends on whose turn it was.
        lacking = {records.name(record) for record in debezium} - {records.name(record) for record in ottla}
        debezium, turns = ([record for record in of if records.name(record) not in lacking] for of in (debezium, turns))
        wanted, found = (records.names(topic, of) for of in (debezium, turns))
        assert found == wanted, f"{topic}: {records.first_difference(wanted, found)}"
        for place, record in enumerate(turns if len(turns) == len(debezium) else []):
            others = [of[place] for of in (debezium, ottla) if place < len(of)]
            if not any(with_commit_of(other, record) == other for other in others):
                differing = [f"{records.place(path)}: {records.shown(one)}, {records.shown(its)}" for path, one, its in records.walk(debezium[place], record)]
                raise AssertionError(f"{topic}, record {place}: {'; '.join(differing[:3])}")
        total += len(turns)
    return f"{total} records"


def script():
    play("running")
    restart("stopped")
    play("again")
    restart("stopped again")
    play("back")
    for worker in workers:
        worker.process.end(signal.SIGTERM, 90)
    return f"{marks} marks"


def main():
    scenario.client("Debezium", re.search(r"connector-postgres-([\d.]+)", " ".join(os.listdir(JARS)))[1].strip("."))
    for advice in lacking:
        print(f"LACKING {advice}")
    print(f"everything lies in {ROOT}", flush=True)
    succeeds = step("snapshot", begin) and step("changes", script)
    for database in databases if succeeds else ():
        succeeds &= step(database.name, lambda: compare(database))
        succeeds &= step(f"{database.name}-turns", lambda: compare_turns(database))
    CLEANUP.close()
    if succeeds:
        shutil.rmtree(ROOT)
    scenario.finish()


main()
