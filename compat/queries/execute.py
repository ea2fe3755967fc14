"""Runs pipelines on a cluster, and checks their results."""

import json
import re
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from http.client import IncompleteRead
from typing import Any

from .cluster import Cluster, RequestError
from .generate import IDLE_PROPERTY, Disruption, Pipeline, Setup
from .inputs import CLOSING_STEP, CLOSING_TIME, INVALID_VALUE, REPLACE_STEP, RESUME_STEP
from .model import Query, WindowAggregation
from .oracle import Expected, Oracle, Row, difference, pull_difference
from .topics import Reader, Writer, key_of

POLL_INTERVAL_S = 0.5
OPEN_WINDOWS = "ottla.sql.query.open.windows.enabled"
# Every window size and advance divides this number of time units.
ALIGNMENT = 60


class Mismatch(Exception):
    """A query differs from its expected result."""


class Pending(Mismatch):
    """A difference that can disappear without more input."""


@dataclass
class RunningQuery:
    query: Query
    id: str
    group: str
    # The source and repartition topics.
    inputs: list[str]
    # The number of records in the source when the filter was replaced.
    replaced_at: int | None = None
    late_records: int = 0


class Run:
    """The execution of one pipeline."""

    def __init__(self, pipeline: Pipeline, cluster: Cluster, timeout_s: float, cleanup: ExitStack) -> None:
        self.pipeline, self.cluster, self.timeout_s, self.cleanup = pipeline, cluster, timeout_s, cleanup
        self.server = cluster.servers[pipeline.seed % len(cluster.servers)]
        start_ms = int(time.time() * 1000) - pipeline.age_ms - CLOSING_TIME * pipeline.shape.unit_ms
        start_ms -= max(abs(source.shift_ms) for source in pipeline.sources)
        self.origin_ms = start_ms - start_ms % (ALIGNMENT * pipeline.shape.unit_ms)
        self.queries: list[RunningQuery] = []
        # The expected results, by the number of records that had been read when they were computed.
        self.cache: dict[int, list[Expected]] = {}
        self.next_step = 0
        self.failure: str | None = None

    def start(self) -> None:
        broker, sources, shape = self.cluster.broker, self.pipeline.sources, self.pipeline.shape
        broker.create({topic: source.partitions for source in sources for topic in source.topics})
        # The server would create output topics that expire historical windows before they are compared.
        broker.create({query.name: shape.partitions for query in self.pipeline.queries})
        self.writer = Writer(broker, sources, self.origin_ms, shape.transactional)
        self.write_before(shape.first_live_step)
        self.server.execute(" ".join(source.statement() for source in sources))
        self.copies = [self.create(query) for query in self.pipeline.copies]
        self.queries = [self.create(query) for query in self.pipeline.queries]
        self.reader = Reader(broker, (topic for q in self.copies + self.queries for topic in (*q.inputs, q.query.name)))
        self.cleanup.callback(self.reader.consumer.close)

    def create(self, query: Query, replace: bool = False) -> RunningQuery:
        result = self.server.execute(query.statement(replace), self.pipeline.properties)
        query_id = result["commandStatus"]["queryId"]
        for server in self.cluster.servers if replace else [self.server]:
            described = server.execute(f"EXPLAIN {query_id};", after=result["commandSequenceNumber"])
        group, topology = (described["queryDescription"][name] for name in ("consumerGroupId", "topology"))
        topics = ", ".join(re.findall(r"\(topics: \[(.*)]\)", topology)).split(", ")
        inputs = [topic if topic.startswith(f"P{self.pipeline.seed}_") else f"{group}-{topic}" for topic in topics]
        return RunningQuery(
            query, query_id, group, inputs, len(self.reader.messages[query.source]) if replace else None
        )

    def describe(self, running: RunningQuery) -> Any:
        return self.server.execute(f"EXPLAIN {running.id};")["queryDescription"]

    def write_before(self, step: int) -> None:
        while self.next_step < step:
            self.writer.write(self.next_step)
            self.next_step += 1

    def replace_filters(self) -> None:
        self.cache.clear()
        for index, running in enumerate(self.queries):
            if running.query.new_where:
                try:
                    self.queries[index] = self.create(running.query, replace=True)
                except RequestError as error:
                    if not (running.query.may_refuse_filter and error.status == 400 and "cannot reuse" in str(error)):
                        raise

    def verify(self, pull: bool = False) -> None:
        """Waits until the queries have caught up, and compares their results."""
        start = time.monotonic()
        while True:
            self.cluster.require_running()
            waited = time.monotonic() - start
            try:
                return self.check_results(pull)
            except Pending as pending:
                if waited > self.timeout_s:
                    raise Mismatch(f"after {waited:.0f} s, {pending}") from None
            time.sleep(POLL_INTERVAL_S + waited / 10)

    def check_offsets(self) -> None:
        """The offsets are fetched first, so the reader then finds all records that their transactions have written."""
        self.reader.poll()
        if self.reader.unassigned:
            raise Pending(f"topics do not exist: {sorted(self.reader.unassigned)}")
        committed = {running.id: self.cluster.broker.committed(running.group) for running in self.copies + self.queries}
        for read in (self.reader.poll, self.reader.read_to_end):
            read()
            for running in self.copies + self.queries:
                for partition, offset in self.reader.last_records.items():
                    if partition[0] in running.inputs and committed[running.id].get(partition, 0) <= offset:
                        raise Pending(f"{running.id} has not committed offset {offset} of {partition}")

    def row(self, query: Query, values: Mapping[str, Any]) -> Row:
        times = {name: values[name] - self.origin_ms for name in ("t", "ws", "we") if name in values}
        converted = {**values, **times, "ids": tuple(sorted(values.get("ids", [])))}
        return tuple(converted[column] for column in query.columns)

    def output(self, query: Query) -> list[Row]:
        messages = self.reader.messages[query.name]
        # EMIT FINAL must emit each window once, so its records are compared like those of a stream.
        if query.is_table and not query.waits_for_watermark:
            messages = list({(message.partition(), message.key()): message for message in messages}.values())
        rows = []
        for message in messages:
            if message.value() is not None:
                values = json.loads(message.value().lower())
                rows.append(self.row(query, {**values, "k": key_of(message), "t": message.timestamp()[1]}))
        return rows

    def changed_keys(self, running: RunningQuery) -> set[int | None] | None:
        if running.replaced_at is None:
            return None
        messages = self.reader.messages[running.query.source][running.replaced_at :]
        return {key_of(message) for message in messages if message.value() != INVALID_VALUE}

    def expected(self) -> list[Expected]:
        version = sum(map(len, self.reader.messages.values()))
        if version not in self.cache:
            oracle = Oracle(self.pipeline, self.next_step)
            self.cache = {
                version: [oracle.expect(q.query, self.output(q.query), self.changed_keys(q)) for q in self.queries]
            }
        return self.cache[version]

    def check_results(self, pull: bool) -> None:
        self.check_offsets()
        for running, expected in zip(self.queries, self.expected(), strict=True):
            query, actual = running.query, self.output(running.query)
            if query.waits_for_watermark and self.next_step <= CLOSING_STEP:
                return
            if text := difference(query, actual, expected.rows):
                may_follow = query.waits_for_watermark and set(actual) < set(expected.rows)
                raise (Pending if may_follow else Mismatch)(f"topic {query.name}: {text}")
            if IDLE_PROPERTY in self.pipeline.properties:
                self.check_late_records(running, expected.late_records)
            if pull and query.is_table:
                self.check_pull_query(query, expected.pull_rows, open_windows=True)
                if isinstance(query, WindowAggregation) and query.final:
                    self.check_pull_query(query, expected.pull_rows, open_windows=False)

    def check_late_records(self, running: RunningQuery, expected: range) -> None:
        late_records = (self.describe(running).get("eventTime") or {}).get("lateRecords", 0)
        if late_records is None:
            raise Pending(f"{running.id} has not read its committed offsets yet")
        running.late_records = late_records
        if running.late_records not in expected:
            count = f"{expected[0]} to {expected[-1]}" if len(expected) > 1 else expected[0]
            kind = Pending if running.late_records < expected[0] else Mismatch
            raise kind(f"{running.id} reports {running.late_records} late records, but its result implies {count}")

    def check_pull_query(self, query: Query, expected: list[Row], open_windows: bool) -> None:
        properties = {} if open_windows else {OPEN_WINDOWS: "false"}
        try:
            rows = self.server.pull(f"SELECT {', '.join(query.columns)} FROM {query.name};", properties)
        except (RequestError, IncompleteRead) as error:
            if f"may not set {OPEN_WINDOWS}" in str(error):
                return  # Releases before 0.5 lack the property.
            # A pull query may fail while tasks move, but may not return a wrong result.
            raise Pending(str(error)) from None
        actual = [self.row(query, dict(zip(query.columns, row, strict=True))) for row in rows]
        if text := pull_difference(query, actual, expected, open_windows):
            raise Mismatch(f"pull query on {query.name}: {text}")

    def attempt(self, action: Callable[[Run], None]) -> None:
        """Records a failure instead of raising it, so that the other pipelines continue."""
        try:
            if self.failure is None:
                action(self)
        except Exception as error:
            self.failure = str(error) if isinstance(error, Mismatch | RequestError) else traceback.format_exc(-3)
            self.failure += "".join(f"\n{running.id}: {self.status(running)}" for running in self.queries)

    def status(self, running: RunningQuery) -> str:
        try:
            description = self.describe(running)
        except (OSError, RequestError) as error:
            return str(error)
        return json.dumps({name: description.get(name) for name in ("state", "eventTime", "queryErrors")})


def execute(runs: Sequence[Run], cluster: Cluster, setup: Setup) -> None:
    """The pipelines run concurrently, and wait for each other at the disruptions."""

    def begin(run: Run) -> None:
        run.start()
        run.write_before(RESUME_STEP - 2)
        run.verify()

    def resume(run: Run) -> None:
        run.write_before(REPLACE_STEP)
        run.verify()
        run.replace_filters()
        run.write_before(CLOSING_STEP - 1)

    def finish(run: Run) -> None:
        run.write_before(CLOSING_STEP + 1)
        run.verify()

    with ThreadPoolExecutor(len(runs)) as pool:

        def each(action: Callable[[Run], None]) -> None:
            try:
                list(pool.map(lambda run: run.attempt(action), runs))
            except KeyboardInterrupt:
                # The pool waits for its threads before the servers are stopped.
                for run in runs:
                    run.timeout_s = 0
                raise

        def disrupt(disruption: Disruption, next_step: int) -> None:
            # The queries are still processing this input when the server stops, unless it must expire first.
            each(lambda run: run.write_before(next_step))
            if disruption == Disruption.EXPIRE_AND_DELETE:
                each(Run.verify)
            cluster.disrupt(disruption)

        each(begin)
        disrupt(setup.disruptions[0], RESUME_STEP)
        each(resume)
        disrupt(setup.disruptions[1], CLOSING_STEP)
        each(finish)
        # The second comparison finds rows and counts that were repeated after the first.
        each(lambda run: run.verify(pull=True))
    cluster.require_no_panic()
