"""Measures the CPU time of the same number of changes to a table, with small groups and with ten times larger ones."""

import heapq
import random
from collections.abc import Iterator

from .oracle import Oracle
from .ottla import FAULTS, SqlServer, View, describe_fault
from .usage import Usage

GROUPS = 10
SMALL_GROUP_ROWS = 5_000
# The view catches up after each batch, so that it cannot merge all changes of a row.
BATCHES, BATCH_CHANGES = 4, 20_000
# All queries depend on the lowest scores.
QUERIES = {
    "top": """SELECT * FROM (
        SELECT team, id, score, ROW_NUMBER() OVER (PARTITION BY team ORDER BY score, id) AS place FROM {}) AS ranked
        WHERE place <= 10""",
    "min": "SELECT team, MIN(score) AS lowest FROM {} GROUP BY team",
    "distinct": "SELECT team, COUNT(DISTINCT score) AS scores FROM {} GROUP BY team",
}
# A key, and its new value or None.
Change = tuple[str, str | None]


class Group:
    """The current rows of one group. A deleted row is replaced at once, so their number is constant."""

    def __init__(self, team: int, size: int, generator: random.Random) -> None:
        self.team, self.size, self.random = team, size, generator
        self.ids = list(range(team * 10**9, team * 10**9 + size))
        self.next_id = self.ids[-1] + 1
        self.scores = [0] * size
        # Scores and positions, including outdated ones.
        self.heap: list[tuple[int, int]] = []

    def value(self, position: int) -> str:
        return f'{{"id":{self.ids[position]},"team":{self.team},"score":{self.scores[position]}}}'

    def update(self, position: int) -> Change:
        # About a fifth of the rows share their score with another.
        self.scores[position] = self.random.randrange(4 * self.size)
        heapq.heappush(self.heap, (self.scores[position], position))
        return str(self.ids[position]), self.value(position)

    def replace(self, position: int) -> list[Change]:
        deleted, self.ids[position] = self.ids[position], self.next_id
        self.next_id += 1
        return [(str(deleted), None), self.update(position)]

    def lowest(self) -> int:
        while self.scores[self.heap[0][1]] != self.heap[0][0]:
            heapq.heappop(self.heap)
        return self.heap[0][1]

    def ten_changes(self) -> Iterator[Change]:
        """Deletes the lowest row and another one, inserts two, and updates six."""
        yield from self.replace(self.lowest())
        yield from self.replace(self.random.randrange(self.size))
        for _ in range(6):
            yield self.update(self.random.randrange(self.size))


def measure(server: SqlServer, name: str, size: int, rounds: int, seed: int) -> Usage:
    broker, table, generator = server.broker, f"scores_{name}_{size}", random.Random(seed)
    groups = [Group(team, size, generator) for team in range(GROUPS)]
    broker.create(table, compact=True)
    for position in range(size):
        for group in groups:
            broker.send(table, *group.update(position))
    broker.flush()
    server.declare("TABLE", table, "id BIGINT PRIMARY KEY, team INT, score BIGINT", table, ", KEY_FORMAT='JSON'")
    query = QUERIES[name].format(table)
    view = View(server, f"{name}_{size}", query, [table])
    view.catch_up()
    with server.metered(f"{name}-{size}") as meter:
        for _ in range(BATCHES):
            for change in [change for _ in range(rounds) for group in groups for change in group.ten_changes()]:
                broker.send(table, *change)
            broker.flush()
            view.catch_up()
        usage = meter.read()
    oracle = Oracle(broker.directory)
    rows = (group.value(position).encode() for group in groups for position in range(size))
    oracle.load_rows(table, {"id": "BIGINT", "team": "INT", "score": "BIGINT"}, rows)
    oracle.check(query, broker.rows(view.topic))
    view.drop()
    return usage


def run(server: SqlServer, names: list[str], scale: float, seed: int) -> bool:
    """Returns whether all results are correct."""
    size, rounds = round(SMALL_GROUP_ROWS * scale), round(BATCH_CHANGES * scale / GROUPS / 10)
    changes = BATCHES * rounds * GROUPS * 10
    print(f"CPU time per change, for {changes:,} changes in {GROUPS} groups. A tenth delete the lowest row.\n")
    print(f"| Query | SQL server, µs, {size:,} rows | {10 * size:,} rows | Ratio | Ratio with the broker | Result |")
    print("|---|---|---|---|---|---|")
    correct = True
    for name in names:
        try:
            small, large = (measure(server, name, rows, rounds, seed) for rows in (size, 10 * size))
        except FAULTS as error:
            print(f"| {name} | | | | | {describe_fault(error)} |")
            server.stop()
            correct = False
            continue
        costs = " | ".join(f"{usage.engine_s / changes * 1e6:.1f}" for usage in (small, large))
        # CPU time has a resolution of 0.01 seconds.
        ratios = f"{large.engine_s / max(small.engine_s, 0.01):.2f} | {large.cpu_s / max(small.cpu_s, 0.01):.2f}"
        print(f"| {name} | {costs} | {ratios} | equal |")
    print()
    return correct
