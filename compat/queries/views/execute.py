"""Runs the views and ad hoc queries of one data set on a cluster, and checks their results."""

import json
import random
import re
import signal
import subprocess
import time
import traceback
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from http.client import HTTPException

import psycopg
from launcher import TIMEOUT_S

from ..cluster import Cluster, RequestError, SqlServer
from ..execute import POLL_INTERVAL_S, Mismatch, Pending
from ..generate import Disruption
from .compare import difference, is_same_error, parsed
from .data import ROUNDS, DataSet
from .generate import Case, Event, translation
from .model import Relation
from .oracle import Oracle, Result
from .writer import PARTS, Writer

# The codes of the warnings that a result may be outdated. No other warning excuses a difference.
OUTDATED = re.compile(r"^upstream_|^server_|^leader_|lag")
CONCURRENT_REQUESTS = 6
Outcome = Result | psycopg.DataError


@dataclass(frozen=True)
class Options:
    timeout_s: float
    views: bool
    ad_hoc: bool
    # The rounds after which results are compared.
    rounds: range = range(1, ROUNDS)


class Run:
    """The execution of one seed."""

    def __init__(self, case: Case, oracle: Oracle, options: Options) -> None:
        self.case, self.oracle, self.options = case, oracle, options
        self.expected = {
            (view.name, number): oracle.outcome(view.query.sql, number)
            for view in (case.views if options.views else case.views[-1:])
            for number in options.rounds
        }
        # The IDs of the queries, by the names of the views that exist.
        self.ids: dict[str, str] = {}
        # The first line names the kind of failure.
        self.failure: str | None = None
        # The statements that show the failure.
        self.statements = str(case)

    def create(self, server: SqlServer) -> int:
        """Returns the sequence number of the last command."""
        for view in self.case.views:
            try:
                result = server.execute(view.statement(), self.case.properties)
            except RequestError as error:
                raise Mismatch(f"view {view.name} is refused: {error.reason}") from None
            self.ids[view.name] = result["commandStatus"]["queryId"]
        return int(result["commandSequenceNumber"])

    def drop(self, server: SqlServer) -> None:
        for name in reversed(list(self.ids)):
            server.execute(f"DROP MATERIALIZED VIEW {name};")
            del self.ids[name]

    def compare(self, server: SqlServer, sql: str, query: Relation, expected: Outcome, wait_s: float) -> None:
        try:
            parts = server.query(sql, {"ottla.sql.query.lag.wait.ms": int(min(wait_s, TIMEOUT_S / 2) * 1000)})
        except RequestError as error:
            if isinstance(expected, psycopg.DataError) and is_same_error(error.reason, expected):
                return
            raise
        # A warning is an object of its own, or a part of the header.
        objects = [*parts, *(part["header"] for part in parts if "header" in part)]
        codes = [diagnostic["code"] for part in objects for diagnostic in part.get("diagnostics", [])]
        warnings = "".join(f"\nwarning: {text}" for part in objects for text in part.get("warnings", []))
        if isinstance(expected, psycopg.DataError):
            text = f"succeeds, but PostgreSQL fails: {expected}"
        else:
            # A view has no order.
            text = difference(query.columns, parsed(parts), expected, query.is_ordered and " LIMIT " in sql)
        if any(OUTDATED.search(code) for code in codes):
            raise Pending(f"has not caught up: {text or 'the rows agree'}{warnings}")
        if text:
            raise Mismatch(text + warnings)

    def verify_smallest(self, server: SqlServer) -> None:
        """Runs the ad hoc query once. If it fails, reports its shortest part that also does."""

        def fails(query: Relation, expected: Outcome) -> bool:
            sql = self.case.ad_hoc(query, inline_views=True)
            try:
                self.compare(server, sql, query, expected, self.options.timeout_s)
            except (Mismatch, RequestError, OSError, HTTPException) as error:
                self.failure = f"the ad hoc query {problem(error)}"
                self.statements = "\n".join([sql, *translation(query)])
                return True
            return False

        view = self.case.views[-1]
        if fails(view.query, self.expected[view.name, ROUNDS - 1]) and server.is_running():
            any(fails(part, self.oracle.result(part.sql)) for part in self.case.parts)

    def verify(self, cluster: Cluster, number: int, deadline: float, is_disrupted: bool) -> None:
        views, server = self.case.views, cluster.servers[(self.case.seed + number) % len(cluster.servers)]
        # The last view comes first, so that it must wait for those that it reads.
        checks = [(f"view {view.name}", f"SELECT * FROM {view.name};", view) for view in reversed(views)]
        # In a view, an expression that fails is null, for which PostgreSQL has no result.
        checks = [it for it in checks if self.options.views and isinstance(self.expected[it[2].name, number], Result)]
        if self.options.ad_hoc:
            sql = self.case.ad_hoc(views[-1].query, inline_views=not self.options.views)
            checks.append(("the ad hoc query", sql, views[-1]))
        for label, sql, view in checks:
            while True:
                cluster.require_running()
                try:
                    wait_s = max(deadline - time.monotonic(), 1)
                    self.compare(server, sql, view.query, self.expected[view.name, number], wait_s)
                    break
                except (Mismatch, RequestError, OSError, HTTPException) as error:
                    is_final = isinstance(error, Mismatch) or getattr(error, "status", None) == 400
                    may_pass = isinstance(error, Pending) or (is_disrupted and not is_final)
                    if not may_pass or time.monotonic() > deadline:
                        raise Mismatch(f"after round {number}, {label} {problem(error)}") from None
                time.sleep(POLL_INTERVAL_S)

    def attempt(self, action: Callable[[Run], object], server: SqlServer) -> None:
        """Records the first failure instead of raising it, so that the other seeds continue."""
        try:
            action(self)
        except Exception as error:
            if self.failure is None:
                self.failure = str(error) if isinstance(error, Mismatch | RequestError) else traceback.format_exc(-3)
                self.failure += "".join(f"\n{query}: {status(server, query)}" for query in self.ids.values())


def problem(error: Exception) -> str:
    if isinstance(error, RequestError):
        return f"{'is refused' if error.status == 400 else 'fails'}: {error.reason}"
    return str(error) if isinstance(error, Mismatch) else f"has no response: {error!r}"


def status(server: SqlServer, query_id: str) -> str:
    try:
        description = server.execute(f"EXPLAIN {query_id};")["queryDescription"]
    except (OSError, RequestError, KeyError) as error:
        return str(error)
    return json.dumps({name: description.get(name) for name in ("state", "eventTime", "queryErrors")})


def disrupt(cluster: Cluster, event: Event) -> None:
    match event:
        case Event.KILL:
            cluster.disrupt(Disruption.KILL)
        case Event.KILL_AND_DELETE:
            cluster.disrupt(Disruption.KILL_AND_DELETE, index=1)
        case Event.JOIN:
            cluster.add_server()
        case Event.KILL_FOREVER | Event.LEAVE:
            cluster.remove_server(signal.SIGTERM if event == Event.LEAVE else signal.SIGKILL)


def resources(cluster: Cluster) -> set[str]:
    """The topics and groups. librdkafka does not list streams groups."""
    command = [str(cluster.binary), "group", "list", "--bootstrap-server", cluster.node.address, "-o", "json"]
    output = subprocess.run(command, capture_output=True, check=True, timeout=TIMEOUT_S).stdout
    groups = {f"group {group['group']}" for group in json.loads(output)}
    return groups | {f"topic {name}" for name in cluster.broker.admin.list_topics(timeout=TIMEOUT_S).topics}


def check_leftovers(runs: Sequence[Run], cluster: Cluster, before: set[str], deadline: float) -> None:
    """Blames the seed whose view is in the name of a topic or group, or all seeds if there is none."""

    def leftovers(run: Run, names: set[str]) -> list[str]:
        owners = {name: re.search(r"view(\d+)", name, re.IGNORECASE) for name in names}
        return sorted(name for name, owner in owners.items() if not owner or int(owner[1]) == run.case.seed)

    passed = [run for run in runs if not run.failure]
    while True:
        # The node's own topics and the group of the servers are created on demand.
        names = {name for name in resources(cluster) - before if not re.search(r"^topic __|^group .*servers$", name)}
        failed = [run for run in passed if leftovers(run, names)]
        if not failed or time.monotonic() > deadline:
            break
        time.sleep(POLL_INTERVAL_S)
    for run in failed:
        run.failure = f"left after DROP: {', '.join(leftovers(run, names))}"


def declare(cluster: Cluster, data: DataSet) -> int:
    """Returns the sequence number of the last command."""
    result = cluster.servers[0].execute(" ".join(source.statement() for source in data.sources))
    return int(result["commandSequenceNumber"])


def execute_ad_hoc(runs: Sequence[Run], cluster: Cluster, data: DataSet) -> None:
    """Writes all input, and then runs each query once."""
    writer = Writer(cluster.broker, data)
    for number in range(ROUNDS):
        writer.write(number)
    writer.wait_until_visible()
    declare(cluster, data)
    for run in runs:
        server = cluster.servers[0]
        run.verify_smallest(server)
        if not server.is_running():
            run.failure = f"the ad hoc query ends the server\n{server.failure()}"
            server.start()


def execute(runs: Sequence[Run], cluster: Cluster, data: DataSet, events: Sequence[Event], options: Options) -> None:
    rng, writer = random.Random(runs[0].case.seed), Writer(cluster.broker, data)
    for number in range(data.first_live_round):
        writer.write(number)
    writer.wait_until_visible()
    commands, before = [declare(cluster, data)], resources(cluster)

    def each(action: Callable[[Run], object], threads: int) -> None:
        pool = ThreadPoolExecutor(threads)
        try:
            list(pool.map(lambda run: run.failure or run.attempt(action, cluster.servers[0]), runs))
        finally:
            # After an interrupt, the threads end when the servers are stopped.
            pool.shutdown(wait=False, cancel_futures=True)

    def verify(number: int, is_disrupted: bool) -> None:
        writer.wait_until_visible()
        deadline = time.monotonic() + options.timeout_s
        each(lambda run: run.verify(cluster, number, deadline, is_disrupted), CONCURRENT_REQUESTS)

    if options.views:
        each(lambda run: commands.append(run.create(cluster.servers[0])), 1)
    for server in cluster.servers:
        server.execute("SHOW TYPES;", after=max(commands))
    for number in range(data.first_live_round, 2):
        writer.write(number)
    # Tasks may still be moving to the second server.
    verify(1, bool(events))
    for number in range(2, ROUNDS):
        writer.write(number, range(PARTS - 1))
        if events:
            # The views have committed a part of this input, and are processing the rest.
            time.sleep(rng.uniform(0, 0.6))
            disrupt(cluster, events[number - 2])
        writer.write(number, range(PARTS - 1, PARTS))
        verify(number, bool(events))
    if options.views:
        for run in runs:
            run.attempt(lambda run: run.drop(cluster.servers[0]), cluster.servers[0])
        check_leftovers(runs, cluster, before, time.monotonic() + options.timeout_s)
    cluster.require_running()
    cluster.require_no_panic()
