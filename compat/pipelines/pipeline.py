"""Runs one history through a new node and worker, and collects the faults."""

import json
import re
import signal
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from launcher import wait_until

from .databases import ERRORS, PASSWORD, SOURCE, TARGET, USER, Database, is_duplicate
from .history import CAPTURE, REVISION, ROW_ID, Change, Control, History, Risk, Step
from .oracle import (
    Comparison,
    Fault,
    SourceTable,
    flat_events,
    implied_rows,
    judge_failure,
    judge_retention,
    unstable_keys,
)
from .ottla import Worker
from .polling import POLL, POLL_INTERVAL_MS, PolledTable
from .records import MIRROR, MIRROR_COPY, MIRRORED, Mirror, PreparedTable
from .servers import Servers
from .sinks import DELETED, OFFSET, ClickHouse, Iceberg, JdbcServer, JdbcSqlite, Sink
from .topics import Event, Topics
from .values import Row

# A second source connector, which takes a snapshot of the final state.
SNAPSHOT = "snapshot"
# A second JDBC source, which reads all rows without a restart.
FINAL_POLL = "final-poll"
# A source connector that writes rows instead of change events, with the converters of the embedded worker.
FLAT = "flat"
SENTINELS = "sentinels"
# For how many polling intervals a transaction stays open, unless the JDBC source reads past it.
LATE_POLLS = 20


@dataclass
class Outcome:
    faults: list[Fault] = field(default_factory=list)
    # The errors of the connectors that have failed, whether or not the history permits it.
    failures: dict[str, str] = field(default_factory=dict)
    events: int = 0


def topic_of(connector: str, table: str) -> str:
    return table if connector == CAPTURE else f"{connector}.{table}"


def appended_events(rows: list[Row], events: list[Event]) -> list[Event]:
    """The rows of an append-only target as events. The topic supplies the names of key columns."""
    by_offset = {event.offset: event for event in events}
    found = []
    for row in sorted(rows, key=lambda row: row[OFFSET]):
        event = by_offset[row[OFFSET]]
        operation = "d" if row[DELETED] in ("true", b"true") else "u"
        key = {name: row.get(name) for name in event.key}
        found.append(replace(event, operation=operation, key=key, row=row))
    return found


def written_events(rows: list[Row], events: list[Event]) -> list[Event]:
    """The rows of a target as the events that wrote them."""
    superseded = {(event.row.get(ROW_ID), event.row.get(REVISION)) for event in events if event.is_superseded}
    return [Event(0, "u", {}, b"", row, (row.get(ROW_ID), row.get(REVISION)) in superseded) for row in rows]


class Pipeline:
    def __init__(self, history: History, binary: Path, servers: Servers, directory: Path, cleanup: ExitStack) -> None:
        self.history, self.settings = history, history.settings
        self.servers, self.cleanup = servers, cleanup
        self.outcome = Outcome()
        self.risks: list[Risk] = []
        self.sentinel = 0
        self.tables = {name: SourceTable(name) for name in history.tables}
        self.source = cleanup.enter_context(closing(servers.connect(self.settings.source, SOURCE)))
        self.source.clear()
        self.source.prepare_source(self.settings)
        self.source.run(f"CREATE TABLE {SENTINELS} (id int PRIMARY KEY)")
        self.session = cleanup.enter_context(closing(servers.connect(self.settings.source, SOURCE)))
        if self.settings.source != "postgresql":
            self.session.run(f"USE {SOURCE}")
        self.worker = Worker(binary, directory, self.settings, cleanup)
        self.sinks = [self.sink(name) for name in self.settings.sinks]
        converters = self.worker.schema_converters()
        self.connectors = {CAPTURE: self.capture(CAPTURE)}
        self.connectors |= {sink.name: sink.properties() | converters for sink in self.sinks}
        if self.settings.has_flat_capture:
            self.connectors[FLAT] = self.capture(FLAT)
        polling = self.settings.polling
        self.polled = PolledTable(self.source, polling, self.settings) if polling else None
        if self.polled:
            self.connectors[POLL] = self.polled.properties(POLL) | converters
        self.mirror = Mirror() if self.settings.has_mirror else None
        if self.mirror:
            self.connectors[MIRROR] = self.mirror.properties(self.worker.address)
        self.prepared = [PreparedTable(each, self.settings.source) for each in self.settings.prepared]
        for table in self.prepared:
            self.source.run(table.definition())
            self.connectors[table.name] = table.properties(self.source)
            self.risks += table.risks()
        created = [*self.tables, SENTINELS, MIRRORED, *(table.name for table in self.prepared)]
        others = [topic_of(each, table) for each in (SNAPSHOT, FLAT) for table in (*self.tables, SENTINELS)]
        others += [MIRROR_COPY, *(self.polled.topic(each) for each in (POLL, FINAL_POLL) if self.polled)]
        self.topics = cleanup.enter_context(closing(Topics(self.worker.address, self.worker.registry, created, others)))

    def sink(self, name: str) -> Sink:
        if name == "iceberg":
            return Iceberg(self.history, self.worker.files)
        if name == "clickhouse":
            return ClickHouse(self.history, self.servers.ports[name])
        if self.settings.jdbc_target == "sqlite":
            return JdbcSqlite(self.history, self.worker.files)
        target = self.servers.connect(self.settings.jdbc_target, TARGET)
        return JdbcServer(self.history, self.cleanup.enter_context(closing(target)))

    def capture(self, connector: str) -> dict[str, str]:
        properties = self.source.capture_properties(connector, self.settings) | {
            "database.hostname": "127.0.0.1",
            "database.port": str(self.source.port),
            "database.user": USER,
            "database.password": PASSWORD,
            "topic.prefix": "server",
            "table.include.list": rf"(public|{SOURCE})\.(t\d+|{SENTINELS})",
            "retriable.restart.connector.wait.ms": "100",
            "transforms": "route",
            "transforms.route.type": "org.apache.kafka.connect.transforms.RegexRouter",
            "transforms.route.regex": r"server\.\w+\.(\w+)",
            "transforms.route.replacement": topic_of(connector, "$1"),
        }
        if self.settings.sets_representations:
            properties |= {
                "include.unknown.datatypes": "true",
                "time.precision.mode": self.settings.time_mode,
                "decimal.handling.mode": self.settings.decimal_mode,
                "binary.handling.mode": self.settings.binary_mode,
            }
        flat = {"transforms": "route,row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState"}
        return properties | (flat if connector == FLAT else self.worker.schema_converters())

    def report(self, faults: Iterable[Fault]) -> None:
        """Keeps each fault once, and omits those that only repeat a fault of the first source connectors."""
        for fault in faults:
            if all(
                replace(fault, connector=each) not in self.outcome.faults for each in (fault.connector, CAPTURE, POLL)
            ):
                self.outcome.faults.append(fault)

    def run(self) -> Outcome:
        try:
            for step in self.history.steps:
                self.step(step)
            self.step(Control.START)
            while any(table.count < len(table.texts) for table in self.prepared):
                self.produce()
            self.check()
            self.check_snapshot()
        except (TimeoutError, ChildProcessError) as error:
            self.report([Fault("worker", "stopped making progress", detail=str(error))])
        self.outcome.events = sum(len(self.topics.events(table)) for table in self.tables)
        return self.outcome

    def step(self, step: Step) -> None:
        if isinstance(step, Change):
            self.change(step)
            return
        if self.polled:
            self.polled.write(self.source)
        if step in (Control.STOP, Control.KILL):
            self.worker.end(signal.SIGTERM if step is Control.STOP else signal.SIGKILL)
        elif step in (Control.PAUSE, Control.BACKLOG):
            self.start({CAPTURE: self.connectors[CAPTURE]})
            if step is Control.BACKLOG:
                self.catch_up(CAPTURE)
        else:
            # Failed connectors start again too: a restart must not skip the change that failed them.
            self.start(self.connectors)
            if step is Control.FIRST_RECORD:
                if any(table.rows for table in self.tables.values()):
                    self.reaches(CAPTURE, lambda: any(self.topics.records[table] for table in self.tables))
                return
            self.produce()
            if step is Control.CHECK:
                self.check()

    def start(self, connectors: dict[str, dict[str, str]]) -> None:
        restarts_broker = self.settings.is_embedded and not self.worker.is_running
        self.worker.start(connectors)
        if restarts_broker:
            self.topics.reconnect()

    def produce(self) -> None:
        """Writes the next records to the topics that no database feeds, so that restarts fall between them."""
        for table in self.prepared:
            if record := table.next_record():
                self.topics.produce(table.name, record)
        if self.mirror:
            for _ in range(3):
                self.topics.produce(MIRRORED, self.mirror.next_record())

    def change(self, change: Change) -> None:
        self.risks += change.risks
        session = dict(change.session)
        encoding = session.pop("character_set_client", None)
        for name, value in session.items():
            self.source.run(f"SET {name} = {value}")
        if change.late:
            self.session.run("BEGIN")
            self.execute(self.session, change.late, None)
        for statement in change.statements:
            if not self.execute(self.source, statement, encoding):
                break
            self.observe(set(re.findall(r"\w+", statement)).intersection(change.tables))
        if change.late:
            # The stored offset passes the start of the open transaction. A new slot would wait for its end.
            if self.worker.is_running and self.sentinel:
                self.catch_up(CAPTURE)
            self.session.run("COMMIT")
        if len(change.statements) > 1 or change.late:
            self.observe(change.tables)
        for name in session:
            self.source.run(f"SET {name} = DEFAULT")

    def execute(self, session: Database, statement: str, encoding: str | None) -> bool:
        """Returns whether the source accepted a statement. Generated histories only ever violate unique keys."""
        try:
            if encoding:
                session.run(f"SET character_set_client = {encoding}")
            session.run(statement, encoding or "utf8")
        except ERRORS as error:
            if not is_duplicate(error):
                self.report([Fault("generator", "invalid statement", detail=f"{error}: {statement:.500}")])
            session.run("ROLLBACK")
            return False
        finally:
            if encoding:
                session.run("SET character_set_client = DEFAULT")
        return True

    def observe(self, names: Iterable[str]) -> None:
        """Reads source tables, and prepares the targets for altered columns before any row uses them."""
        for name in names:
            table, definition = self.tables[name], self.source.definition(name)
            old = {column.name: column for column in table.definition.columns}
            if changed := [column for column in definition.columns if old.get(column.name) != column]:
                for sink in self.sinks:
                    if not old:
                        sink.create(name, definition)
                    self.risks += [Risk(name, (column,), (sink.name,)) for column in sink.follow(name, old, changed)]
            if definition.columns:
                table.observe(definition, self.source.rows(name, definition.columns))

    def reaches(self, connector: str, condition: Callable[[], bool]) -> bool:
        """Waits until a condition holds or a connector fails. Returns whether the condition holds."""
        self.outcome.failures.pop(connector, None)

        def is_decided() -> bool:
            if error := self.worker.failure(connector):
                self.outcome.failures[connector] = error
                self.report(judge_failure(CAPTURE if connector in (SNAPSHOT, FLAT) else connector, error, self.risks))
            self.topics.poll()
            return bool(error) or condition()

        self.worker.process.wait_until(f"{connector} has caught up", is_decided)
        return connector not in self.outcome.failures

    def has_sentinel(self, connector: str) -> bool:
        topic = topic_of(connector, SENTINELS)
        if connector == FLAT:
            return any(json.loads(each.value or "") == {"id": self.sentinel} for each in self.topics.records[topic])
        return any(event.row["id"] == self.sentinel for event in self.topics.events(topic))

    def catch_up(self, connector: str) -> bool:
        """Reads all that a source connector emits for the history so far. Returns false if the connector fails."""
        # The first sentinel may be part of a snapshot. The second one is streamed, so its offset covers all records.
        for _ in range(2):
            position = self.source.position()
            self.sentinel += 1
            self.source.run(f"INSERT INTO {SENTINELS} VALUES ({self.sentinel})")
            self.reaches(connector, partial(self.has_sentinel, connector))
        is_running = self.reaches(connector, lambda: self.worker.stored_position(connector) >= position)
        wait_until("the topics are read", self.topics.is_read)
        return is_running

    def check_topics(self, connector: str) -> bool:
        is_running = self.catch_up(connector)
        for table in self.tables.values():
            topic = topic_of(connector, table.name)
            records = self.topics.records[topic]
            events = list(flat_events(table, records)) if connector == FLAT else self.topics.events(topic)
            comparison = Comparison(connector, table, self.settings)
            self.report(comparison.versions(events))
            if is_running:
                self.report(comparison.state(implied_rows(events)))
        return is_running

    def check_polled(self, connector: str) -> None:
        if not (polled := self.polled):
            return
        topic = polled.topic(connector)

        def has_caught_up() -> bool:
            self.topics.poll()
            return polled.has_last_position(self.topics.events(topic))

        if connector == POLL and polled.has_late_commits() and self.reaches(connector, has_caught_up):
            self.session.run("BEGIN")
            polled.write(self.session)
            polled.write(self.source)
            # A correct source reads nothing now, so no condition can end this wait.
            with suppress(TimeoutError):
                wait_until("the later rows are read", has_caught_up, LATE_POLLS * POLL_INTERVAL_MS / 1000)
            self.session.run("COMMIT")
        polled.write(self.source)
        if self.reaches(connector, has_caught_up):
            self.report(polled.faults(connector, self.topics.events(topic), may_repeat=connector == POLL))
        self.report(polled.wrong_values(connector, self.topics.events(topic)))

    def check_produced(self) -> None:
        for table in self.prepared:
            name = table.name
            is_running = self.reaches(name, partial(self.topics.is_committed, name, {name: table.count}))
            self.report(table.faults(self.source.rows(name, self.source.definition(name).columns), is_running))
        copies = self.topics.records[MIRROR_COPY]
        if self.mirror and self.reaches(MIRROR, partial(self.mirror.is_copied, copies)):
            self.report(self.mirror.faults(copies))

    def check(self) -> None:
        is_capturing = self.check_topics(CAPTURE)
        if FLAT in self.connectors:
            self.check_topics(FLAT)
        self.check_polled(POLL)
        self.check_produced()
        ends = {table: events[-1].offset + 1 for table in self.tables if (events := self.topics.events(table))}
        for sink in self.sinks:
            is_running = self.reaches(sink.name, partial(self.topics.is_committed, sink.name, ends))
            self.check_target(sink, is_complete=is_capturing and is_running)

    def check_target(self, sink: Sink, is_complete: bool) -> None:
        """The target of a stopped pipeline must have only rows that the source has had."""
        for table in self.tables.values():
            if not table.definition.columns:
                continue
            comparison, events = (
                Comparison(sink.name, table, self.settings, sink.excluded),
                self.topics.events(table.name),
            )
            try:
                rows = sink.rows(table.name, table.definition.columns)
            except Exception as error:  # Each library has its own errors for files that it cannot read.
                self.report([comparison.fault("unreadable target", repr(error))])
                continue
            if sink.appends:
                rows = implied_rows(appended_events(rows, events))
            self.report(comparison.state(rows) if is_complete else comparison.versions(written_events(rows, events)))

    def check_snapshot(self) -> None:
        polls = (
            {FINAL_POLL: self.polled.properties(FINAL_POLL) | self.worker.schema_converters()} if self.polled else {}
        )
        self.worker.start({SNAPSHOT: self.capture(SNAPSHOT), **polls})
        self.check_topics(SNAPSHOT)
        self.check_polled(FINAL_POLL)
        if self.polled and self.polled.polling.limit:
            self.risks.append(self.polled.write_limit(FINAL_POLL))
            self.check_polled(FINAL_POLL)
        retention_ms = int(self.topics.properties(SENTINELS)["retention.ms"])
        for table in self.tables.values():
            topic = topic_of(SNAPSHOT, table.name)
            self.report(
                unstable_keys(table, self.topics.events(table.name) + self.topics.events(topic), self.topics.describe)
            )
            if self.topics.records[topic]:
                self.report(judge_retention(topic, self.topics.properties(topic), retention_ms))
