"""What a seed selects: its views, its data set and the disruptions of its cluster."""

import random
import re
from dataclasses import dataclass
from enum import Enum

from ..generate import IDLE_PROPERTY
from .data import DataSet
from .model import Relation, for_ottla, for_postgresql
from .oracle import Oracle
from .relations import Builder, Rejected, Theme

# Consecutive seeds share a cluster and a data set.
SEEDS_PER_CLUSTER = 25
MAX_SELECTS = 10


class Event(Enum):
    KILL = "kill and restart a server"
    KILL_AND_DELETE = "kill a server and delete its state"
    KILL_FOREVER = "kill a server that does not return"
    JOIN = "add a server"
    LEAVE = "stop a server"


# The events of the last two rounds. A second kill of the same server would trigger the crash loop protection.
DISRUPTIONS = [
    (Event.KILL, Event.JOIN),
    (Event.KILL_AND_DELETE, Event.LEAVE),
    (Event.JOIN, Event.KILL_FOREVER),
    (Event.KILL, Event.KILL_AND_DELETE),
]


@dataclass(frozen=True)
class View:
    name: str
    query: Relation
    options: tuple[str, ...]

    def statement(self) -> str:
        options = f" WITH ({', '.join(self.options)})" if self.options else ""
        return f"CREATE MATERIALIZED VIEW {self.name}{options} AS {for_ottla(self.query.sql)};"


@dataclass(frozen=True)
class Case:
    seed: int
    properties: dict[str, object]
    # The last view reads the others.
    views: list[View]
    # The queries within the last view that can run by themselves, from the shortest.
    parts: list[Relation]

    def ad_hoc(self, query: Relation, inline_views: bool) -> str:
        sql = for_ottla(query.sql)
        for view in reversed(self.views[:-1] if inline_views else []):
            sql = re.sub(rf"\b{view.name}\b", f"({for_ottla(view.query.sql)})", sql)
        return f"{sql};"

    def __str__(self) -> str:
        lines = [" ".join(f"SET '{name}'='{value}';" for name, value in self.properties.items())]
        lines += [view.statement() for view in self.views]
        lines += translation(self.views[-1].query)
        return "\n".join(lines)


def translation(query: Relation) -> list[str]:
    """A comment with the query for PostgreSQL, if that differs."""
    sql = for_postgresql(query.sql)
    return [f"-- in PostgreSQL: {sql};"] * (sql != for_ottla(query.sql))


def cluster_of(seed: int) -> int:
    return (seed - 1) // SEEDS_PER_CLUSTER


def events_of(cluster: int) -> tuple[Event, ...]:
    """Every tenth cluster is disrupted."""
    return DISRUPTIONS[cluster // 10 % len(DISRUPTIONS)] if cluster % 10 == 1 else ()


def generate(seed: int, data: DataSet, oracle: Oracle) -> Case:
    rng, name = random.Random(f"view {seed}"), f"view{seed}"
    theme = rng.choices(list(Theme), [75, 17, 8])[0]
    depth, may_be_empty = rng.choice([0, 0, 1, 1, 1, 2, 2, 3]), rng.random() < 0.2
    is_flat = theme == Theme.GENERAL and rng.random() < 0.25
    is_risky = rng.random() < (0.25 if is_flat else 0.1)
    while True:
        builder = Builder(rng, data, oracle, name, theme)
        try:
            query = builder.flat_query() if is_flat else builder.query(depth, is_top=True)
        except Rejected:
            continue
        query = builder.with_risk(query) if is_risky else query
        # Some views belong to attempts that were discarded.
        queries = {name: query}
        for other, relation in reversed(builder.views.items()):
            if any(re.search(rf"\b{other}\b", for_ottla(reader.sql)) for reader in queries.values()):
                queries[other] = relation
        selects = sum(for_ottla(relation.sql).count("SELECT") for relation in queries.values())
        # A materialized view requires a source.
        names = "|".join([source.name for source in data.sources] + list(queries))
        has_source = all(re.search(rf"\b({names})\b", for_ottla(relation.sql)) for relation in queries.values())
        if has_source and selects <= MAX_SELECTS and (query.rows or may_be_empty):
            break

    # Such a view has the default grace period, which exceeds all delays. In any other, no row can be late.
    sql = for_postgresql(query.sql)
    may_be_late = builder.may_bound_time and any(source.is_delayed and source.name in sql for source in data.sources)
    grace_chance = 0 if may_be_late else 0.6 if theme == Theme.GENERAL else 0.95

    def options() -> tuple[str, ...]:
        chances = {
            f"PARTITIONS={rng.randint(1, 3)}": 0.6,
            "VALUE_FORMAT='JSON'": 0.2,
            f"GRACE_PERIOD='{rng.choice([8, 10])} SECONDS'": grace_chance,
        }
        return tuple(option for option, chance in chances.items() if rng.random() < chance)

    properties: dict[str, object] = {IDLE_PROPERTY: 3_600_000, "commit.interval.ms": rng.choice([100, 200, 500])}
    views = [View(name, relation, options()) for name, relation in reversed(queries.items())]

    def is_used(part: Relation) -> bool:
        names = re.findall(r"view\w+", for_ottla(part.sql))
        return part != query and for_postgresql(part.sql) in sql and all(name in queries for name in names)

    parts = sorted(filter(is_used, builder.parts), key=lambda part: len(for_postgresql(part.sql)))
    return Case(seed, properties, views, parts)
