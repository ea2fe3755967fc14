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

from launcher import TIMEOUT_S

from ..cluster import Cluster, RequestError, SqlServer
from ..execute import POLL_INTERVAL_S, Mismatch, Pending
from ..generate import Disruption
from .data import ROUNDS, DataSet
from .generate import Case, Event, View
from .oracle import Oracle, Row, difference
from .writer import PARTS, Writer

# The codes of the warnings that a result may be outdated. No other warning excuses a difference.
OUTDATED = re.compile(r"^upstream_|^server_|^leader_|lag")
CONCURRENT_REQUESTS = 6


@dataclass(frozen=True)
class Options:
    timeout_s: float
    views: bool
    ad_hoc: bool


class Run:
    """The execution of one seed."""

    def __init__(self, case: Case, oracle: Oracle, options: Options) -> None:
        self.case, self.options = case, options
        self.expected = {
            (view.name, number): oracle.rows(view.query.sql, number)
            for view in case.views
            for number in range(1, ROUNDS)
        }
        # The IDs of the queries, by the names of the views that exist.
        self.ids: dict[str, str] = {}
        self.failure: str | None = None

    def create(self, server: SqlServer) -> int:
        """Returns the sequence number of the last command."""
        for view in self.case.views:
            result = server.execute(view.statement(), self.case.properties)
            self.ids[view.name] = result["commandStatus"]["queryId"]
        return int(result["commandSequenceNumber"])

    def drop(self, server: SqlServer) -> None:
        for name in reversed(list(self.ids)):
            server.execute(f"DROP MATERIALIZED VIEW {name};")
            del self.ids[name]

    def compare(self, server: SqlServer, sql: str, view: View, expected: list[Row], wait_s: float) -> None:
        parts = server.query(sql, {"ottla.sql.query.lag.wait.ms": int(min(wait_s, TIMEOUT_S / 2) * 1000)})
        # A warning is an object of its own, or a part of the header.
        objects = [*parts, *(part["header"] for part in parts if "header" in part)]
        codes = [diagnostic["code"] for part in objects for diagnostic in part.get("diagnostics", [])]
        warnings = "".join(f"\nwarning: {text}" for part in objects for text in part.get("warnings", []))
        text = difference(view.query.columns, [part["row"]["columns"] for part in parts if "row" in part], expected)
        if any(OUTDATED.search(code) for code in codes):
            raise Pending(f"has not caught up: {text or 'the rows agree'}{warnings}")
        if text:
            raise Mismatch(f"differs from DuckDB: {text}{warnings}")
        schema = next(part["header"]["schema"] for part in parts if "header" in part)
        if re.findall("`(.*?)`", schema.lower()) != [column.sql for column in view.query.columns]:
            raise Mismatch(f"has the wrong column names: {schema}")

    def verify(self, cluster: Cluster, number: int, deadline: float, is_disrupted: bool) -> None:
        views, server = self.case.views, cluster.servers[(self.case.seed + number) % len(cluster.servers)]
        # The last view comes first, so that it must wait for those that it reads.
        checks = [(f"view {view.name}", f"SELECT * FROM {view.name};", view) for view in reversed(views)]
        checks = checks if self.options.views else []
        if self.options.ad_hoc:
            checks.append(("the ad hoc query", self.case.ad_hoc(inline_views=not self.options.views), views[-1]))
        for label, sql, view in checks:
            while True:
                cluster.require_running()
                try:
                    wait_s = max(deadline - time.monotonic(), 1)
                    self.compare(server, sql, view, self.expected[view.name, number], wait_s)
                    break
                except (Mismatch, RequestError, OSError, HTTPException) as error:
                    is_final = isinstance(error, Mismatch) or getattr(error, "status", None) == 400
                    may_pass = isinstance(error, Pending) or (is_disrupted and not is_final)
                    if not may_pass or time.monotonic() > deadline:
                        text = str(error).removeprefix(f"{sql} ")
                        raise Mismatch(f"after round {number}, {label} {text}") from None
                time.sleep(POLL_INTERVAL_S)

    def attempt(self, action: Callable[[Run], object], server: SqlServer) -> None:
        """Records the first failure instead of raising it, so that the other seeds continue."""
        try:
            action(self)
        except Exception as error:
            if self.failure is None:
                self.failure = str(error) if isinstance(error, Mismatch | RequestError) else traceback.format_exc(-3)
                self.failure += "".join(f"\n{query}: {status(server, query)}" for query in self.ids.values())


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


def execute(runs: Sequence[Run], cluster: Cluster, data: DataSet, events: Sequence[Event], options: Options) -> None:
    rng, writer = random.Random(runs[0].case.seed), Writer(cluster.broker, data)
    for number in range(data.first_live_round):
        writer.write(number)
    writer.wait_until_visible()
    declared = cluster.servers[0].execute(" ".join(source.statement() for source in data.sources))
    commands, before = [declared["commandSequenceNumber"]], resources(cluster)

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
