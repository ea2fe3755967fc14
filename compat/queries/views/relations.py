"""Builds a random query from the inside out. DuckDB measures each part, so that it has a useful size."""

import itertools
import random
from collections.abc import Callable
from dataclasses import replace
from enum import Enum, auto

from .data import ROUNDS, DataSet, Kind, Source
from .expressions import COMPARISONS, INEQUALITIES, Expressions, Scope
from .model import (
    TIMES,
    Column,
    From,
    Relation,
    Role,
    Type,
    alternatives,
    clause,
    interval,
    listed,
    of_role,
    of_type,
    window_bounds,
)
from .oracle import Oracle
from .over import Over
from .time_windows import TimeWindow

MAX_ROWS = 1200
# One change can affect all rows of a window function, or all rows that have a subquery.
MAX_DEPENDENT_ROWS = 400
# The product of the input sizes of a join with an equality, and of one without.
MAX_PAIRS, MAX_COMPARED_PAIRS = 60_000, 5000
ATTEMPTS = 5


class Rejected(Exception):
    """No attempt gave a part of a suitable size."""


class Theme(Enum):
    GENERAL = auto()
    # The sources are the same time windows over streams with an event time.
    WINDOWS = auto()
    # The sources are streams with an event time, and joins have a time condition.
    INTERVALS = auto()


class Builder(Expressions):
    def __init__(self, rng: random.Random, data: DataSet, oracle: Oracle, name: str, theme: Theme) -> None:
        super().__init__(rng)
        self.data, self.oracle, self.name, self.theme = data, oracle, name, theme
        self.numbers = itertools.count(1)
        # The views that the query may read, in the order of their creation.
        self.views: dict[str, Relation] = {}
        self.event_time = rng.choice(["ts", "ts", "ts", "ms"])
        self.shared_window = self.time_window(allows_session=True)

    def fresh(self, prefix: str) -> str:
        return f"{prefix}{next(self.numbers)}"

    def measured(self, attempt: Callable[[], tuple[str, Scope]]) -> Relation:
        """Repeats the attempt while its result is too large or, usually, while it is empty."""
        empty = None
        for _ in range(ATTEMPTS):
            sql, columns = attempt()
            rows = self.oracle.size(sql, columns)
            if rows == 0:
                empty = Relation(sql, tuple(columns), 0)
                if self.chance(0.05):
                    break
            elif rows is not None and rows <= MAX_ROWS:
                return Relation(sql, tuple(columns), rows)
        if empty is None:
            raise Rejected
        return empty

    # Sources

    def time_window(self, allows_session: bool) -> TimeWindow:
        rng, function = self.rng, self.rng.choice(["TUMBLE", "TUMBLE", "HOP", *["SESSION"] * allows_session])
        if function == "SESSION":
            key = rng.choice([None, "g", "k", "s"])
            gap = rng.choice([3, 5] if key else [1, 2])
            return TimeWindow(function, gap, gap, key=key)
        slide = rng.choice([5, 7, 10, 20])
        return TimeWindow(function, slide * (rng.randint(2, 3) if function == "HOP" else 1), slide, self.chance(0.3))

    def windowed(self, source: Source, time: Column, window: TimeWindow) -> Relation:
        sql = window.over(source.name, time)
        bounds = Column("window_start", time.type, Role.WINDOW_START), Column("window_end", time.type, Role.WINDOW_END)
        rows = self.oracle.size(f"SELECT * FROM {sql}") or 0
        return Relation(sql, (*source.columns(), *bounds), rows, False, source.kind != Kind.TOPIC)

    def source(self) -> Relation:
        sources = self.data.sources
        is_themed = self.theme != Theme.GENERAL and self.chance(0.92)
        if is_themed:
            source = self.rng.choice([source for source in sources if source.event_time == self.event_time])
        else:
            source = self.rng.choices(sources, [source.weight for source in sources])[0]
        columns = source.columns()
        if is_themed and self.theme == Theme.WINDOWS:
            return self.windowed(source, of_role(columns, Role.EVENT_TIME)[0], self.shared_window)
        if not is_themed and self.chance(0.1):
            window = self.time_window(allows_session=source.kind == Kind.STREAM)
            return self.windowed(source, self.rng.choice(of_type(columns, *TIMES)), window)
        return Relation(source.name, columns, len(source.rows(ROUNDS - 1)), False, source.kind != Kind.TOPIC)

    def input(self, depth: int) -> Relation:
        if depth <= 0:
            return self.source()
        query = self.query(depth - 1)
        if not self.chance(0.12):
            return query
        name = f"{self.name}_{len(self.views) + 1}"
        self.views[name] = query
        return replace(query, sql=alternatives(name, f"({query.sql})"), is_query=False)

    def shrunk(self, relation: Relation) -> Relation:
        source = relation.aliased(self.fresh("t"))
        return self.measured(lambda: self.select(source, self.rng.choice(["group", "limit"]), subqueries=False))

    # Joins

    def time_conditions(self, left: Scope, right: Scope) -> list[str]:
        """The conditions of a window join or an interval join, if the columns allow one."""
        roles = self.rng.choice([[Role.WINDOW_START], [Role.WINDOW_END], [Role.WINDOW_START, Role.WINDOW_END]])
        pairs = [self.pair(of_role(left, role), of_role(right, role)) for role in roles]
        if any(pairs):
            return [f"{pair[0].sql} = {pair[1].sql}" for pair in pairs if pair]
        pair = self.pair(of_role(left, Role.EVENT_TIME), of_role(right, Role.EVENT_TIME))
        if not pair or (self.theme == Theme.GENERAL and self.chance(0.5)):
            return []
        first, second = pair if self.chance(0.7) else pair[::-1]

        def shifted(seconds: int) -> str:
            amount = interval(abs(seconds)) if first.type == Type.TIMESTAMP else abs(seconds) * 1000
            return f"{first.sql} {'-' if seconds < 0 else '+'} {amount}" if seconds else first.sql

        low, high = map(shifted, self.rng.choice([(-5, 10), (-2, 2), (0, 5), (-15, 0), (1, 4), (-20, -12)]))
        if self.chance(0.7):
            return [f"{second.sql} BETWEEN {low} AND {high}"]
        return [f"{second.sql} > {low}", f"{second.sql} <= {high}"]

    def conditions(self, left: From, right: From) -> list[str]:
        """Relates two inputs. Only small ones may lack an equality."""
        times = self.time_conditions(left.scope, right.scope) if self.chance(0.9) else []
        is_small = left.rows * right.rows <= MAX_COMPARED_PAIRS
        count = self.rng.choice([0, 1, 1] if times else [0, 1, 1, 2] if is_small else [1, 1, 2])
        parts = [self.comparison(left.scope, right.scope, ["="]) for _ in range(count)]
        if not (times or count) or self.chance(0.25):
            parts.append(self.comparison(left.scope, right.scope, INEQUALITIES))
        if self.chance(0.2):
            parts.append(self.condition(self.rng.choice([left.scope, right.scope, left.scope + right.scope])))
        return times + [part for part in dict.fromkeys(parts) if part] or [self.condition(left.scope + right.scope)]

    def using(self, left: From, right: From, kind: str) -> From | None:
        names = [{column.sql.partition(".")[2]: column for column in side.scope} for side in (left, right)]
        if not (common := [replace(column, sql=name) for name, column in names[0].items() if name in names[1]]):
            return None
        columns = list(
            dict.fromkeys([*window_bounds(common), *(self.key(common) for _ in range(self.rng.randint(1, 2)))])
        )
        if any(names[1][column.sql].type != column.type for column in columns):
            return None
        # The qualified columns remain visible, and differ from the merged ones in an outer join.
        return From(f"{left.sql} {kind} {right.sql} USING ({listed(columns)})", columns + left.scope + right.scope, 0)

    def join(self, left: From, relation: Relation, is_last: bool, is_first: bool) -> From:
        kinds = ["JOIN", "INNER JOIN", "LEFT JOIN", "LEFT OUTER JOIN", "RIGHT JOIN", "FULL JOIN", "FULL OUTER JOIN"]
        kind = self.rng.choice(kinds + ["CROSS JOIN"] + [","] * is_last)
        for attempt in range(ATTEMPTS):
            if left.rows * relation.rows > (MAX_ROWS if kind == "CROSS JOIN" else MAX_PAIRS):
                relation = self.shrunk(relation)
                continue
            right = relation.aliased(self.fresh("t"))
            joined = From(f"{left.sql} {kind} {right.sql}", left.scope + right.scope, 0)
            if kind == ",":
                joined = replace(joined, sql=f"{left.sql}, {right.sql}", where=tuple(self.conditions(left, right)))
            elif kind != "CROSS JOIN":
                using = self.using(left, right, kind) if is_first and is_last and self.chance(0.25) else None
                joined = using or replace(joined, sql=f"{joined.sql} ON {' AND '.join(self.conditions(left, right))}")
            rows = self.oracle.size(f"SELECT 1 FROM {joined.sql}{clause('WHERE', joined.where, ' AND ')}")
            if rows is not None and rows <= MAX_ROWS and (rows or attempt > 2):
                return replace(joined, rows=rows)
        raise Rejected

    def joins(self, first: Relation, others: list[Relation]) -> From:
        joined = first.aliased(self.fresh("t"))
        for number, relation in enumerate(others, 1):
            joined = self.join(joined, relation, is_last=number == len(others), is_first=number == 1)
        return joined

    # Subqueries in expressions

    def subquery_input(self) -> From:
        relation = self.input(int(self.chance(0.2)))
        return (relation if relation.rows <= MAX_DEPENDENT_ROWS else self.shrunk(relation)).aliased(self.fresh("t"))

    def membership(self, outer: From) -> str:
        """IN or EXISTS."""
        inner, negation = self.subquery_input(), self.rng.choice(["", "NOT "])
        pair = self.pair(outer.scope, inner.scope) if self.chance(0.55) else None
        where = self.conditions(outer, inner) if self.chance(0.4 if pair else 0.9) else []
        where += [self.condition(inner.scope)] * self.chance(0.5)
        if pair and negation and self.chance(0.5):
            where.append(f"{pair[1].sql} IS NOT NULL")
        rest = f"FROM {inner.sql}{clause('WHERE', where, ' AND ')}"
        if pair:
            return f"({pair[0].sql} {negation}IN (SELECT {pair[1].sql} {rest}))"
        return f"({negation}EXISTS (SELECT {self.rng.choice(['1', '*'])} {rest}))"

    def scalar_subquery(self, outer: From) -> Column:
        inner = self.subquery_input()
        where, value, limit = [self.condition(inner.scope)] * self.chance(0.4), self.aggregate(inner.scope), ""
        if self.chance(0.55):
            pairs = [self.pair(inner.scope, outer.scope) for _ in range(self.rng.choice([1, 1, 2]))]
            where += [f"{pair[0].sql} = {pair[1].sql}" for pair in dict.fromkeys(pairs) if pair]
        elif self.chance(0.25):
            value = self.rng.choice(inner.scope)
            limit = f" ORDER BY {self.ordering([value])} LIMIT 1"
        return Column(f"(SELECT {value.sql} FROM {inner.sql}{clause('WHERE', where, ' AND ')}{limit})", value.type)

    def subquery_condition(self, outer: From) -> str:
        if self.chance(0.7):
            sql = self.membership(outer)
        else:
            value = self.scalar_subquery(outer)
            left = self.rng.choice(
                [column.sql for column in of_type(outer.scope, value.type)] or [self.literal(value.type)]
            )
            sql = f"{left} {'=' if value.type == Type.BOOLEAN else self.rng.choice(COMPARISONS)} {value.sql}"
        return f"({sql} OR {self.condition(outer.scope, 0)})" if self.chance(0.25) else sql

    # SELECT

    def grouping(self, scope: Scope) -> list[Column]:
        bounds = window_bounds(scope) if self.chance(0.9) else []
        keys = [self.key(scope) for _ in range(self.rng.choice([0, 1] if bounds else [0, 1, 1, 1, 2]))]
        return list(dict.fromkeys(bounds + [self.derived(key, scope) if self.chance(0.2) else key for key in keys]))

    def kept(self, scope: Scope, least: int, most: int) -> list[Column]:
        """Includes the columns that an enclosing query needs for a window or an interval."""
        times = of_role(scope, Role.EVENT_TIME)[:1] if self.theme == Theme.INTERVALS else window_bounds(scope)[:2]
        return list(dict.fromkeys([*times, self.key(scope), *self.some(scope, least, most)]))

    def top_rows(self, rank: str) -> str:
        return f"{rank} {self.rng.choice(['= 1', '= 1', '<= 1', '<= 2', '<= 3', '<= 5', '< 3', '< 4'])}"

    def select(self, source: From, form: str, subqueries: bool = True, is_top: bool = False) -> tuple[str, Scope]:
        """Only the outermost query has averages, so that nothing depends on their last digits."""
        scope, is_small = source.scope, source.rows <= MAX_DEPENDENT_ROWS
        subqueries = subqueries and is_small
        has_limit = form == "limit" or self.chance(0.06)
        is_distinct = form == "distinct" or self.chance(0.04)
        is_ranked = form == "rank" or (form == "group" and self.chance(0.12))
        has_over = form == "over" or is_ranked or (form == "group" and self.chance(0.08))
        averages = is_top and not has_limit and not is_distinct
        where = [*source.where, *[self.condition(scope)] * self.chance(0.6 if form == "plain" else 0.25)]
        in_list = form == "subquery" and self.chance(0.35)
        if subqueries and (self.chance(0.04) or (form == "subquery" and not in_list)):
            where.append(self.subquery_condition(source))
        tail = clause("WHERE", where, " AND ")

        if form == "group":
            keys = self.grouping(scope)
            aggregates = [self.aggregate(scope, averages and not has_over) for _ in range(self.rng.randint(1, 3))]
            is_by_position = not has_over and self.chance(0.25)
            items = list(dict.fromkeys(keys[int(not is_by_position and self.chance(0.08)) :] + aggregates))
            tail += clause("GROUP BY", (str(n) if is_by_position else key.sql for n, key in enumerate(keys, 1)))
            if self.chance(0.25):
                tail += f" HAVING {self.condition([self.aggregate(scope), *self.some(keys, 0, 1)])}"
        else:
            items = self.kept(scope, 0, 1) if is_distinct else self.kept(scope, 1, 3)
            if not has_over:
                items += [self.scalar(scope, 1) for _ in range(self.rng.choice([0, 0, 1, 2]))]
                items += [Column(self.condition(scope), Type.BOOLEAN)] * self.chance(0.1)
            if subqueries and in_list:
                is_scalar = self.chance(0.5)
                items.append(
                    self.scalar_subquery(source) if is_scalar else Column(self.membership(source), Type.BOOLEAN)
                )

        outer_filter = None
        if has_over and (is_small or is_ranked):
            over = Over(self, list(items))
            if not is_ranked or (is_small and self.chance(0.12)):
                items += [over.function(averages) for _ in range(self.rng.randint(1, 3))]
            rank = over.rank() if is_ranked else None
            tail += over.window_clause()
            if rank and self.chance(0.4):
                tail += f" QUALIFY {self.top_rows(rank.sql)}"
                items += [rank] * self.chance(0.5)
            elif rank:
                outer_filter = len(items)
                items.append(rank)

        columns = [replace(item, sql=self.fresh("c")) for item in items]
        head = ", ".join(f"{item.sql} AS {column.sql}" for item, column in zip(items, columns, strict=True))
        if form == "plain" and source.star and not has_limit and self.chance(0.2):
            head, columns = "*", list(source.star)
        sql = f"SELECT {'DISTINCT ' * is_distinct}{head} FROM {source.sql}{tail}"
        if outer_filter is not None:
            condition, head = self.top_rows(columns[outer_filter].sql), "*"
            if self.chance(0.5):
                del columns[outer_filter]
                head = listed(columns)
            sql = f"SELECT {head} FROM ({sql}) AS {self.fresh('t')} WHERE {condition}"
        return sql + (self.limit(columns) if has_limit else ""), columns

    def limit(self, columns: Scope) -> str:
        offset = f" OFFSET {self.rng.choice([1, 2, 5])}" if self.chance(0.3) else ""
        return f" ORDER BY {self.total_ordering(columns)} LIMIT {self.rng.choice([1, 3, 5, 10, 20])}{offset}"

    def union(self, relations: list[Relation]) -> tuple[str, Scope]:
        sources = [relation.aliased(self.fresh("t")) for relation in relations]
        first = self.kept(sources[0].scope, 0, 2)
        columns, sql = [replace(item, sql=self.fresh("c")) for item in first], ""
        for source in sources:
            items = []
            for item, column in zip(first, columns, strict=True):
                same_type = of_type(source.scope, item.type)
                choices = [other.sql for other in of_role(same_type, item.role) or same_type] or [
                    self.literal(item.type)
                ]
                items.append(self.rng.choice(choices) if sql else f"{item.sql} AS {column.sql}")
            sql += self.rng.choice([" UNION ALL ", " UNION ALL ", " UNION "]) if sql else ""
            where = clause("WHERE", [self.condition(source.scope)] * self.chance(0.4))
            sql += f"SELECT {', '.join(items)} FROM {source.sql}{where}"
        return sql + (self.limit(columns) if self.chance(0.12) else ""), columns

    def query(self, depth: int, is_top: bool = False) -> Relation:
        """`depth` is the number of queries that are nested in FROM."""
        rng, first, prefix = self.rng, self.input(depth), ""
        join_weight = {Theme.GENERAL: 3, Theme.WINDOWS: 3, Theme.INTERVALS: 12}[self.theme]
        shape = rng.choices(["single", "join", "union"], [6, join_weight, 1])[0]
        is_named = first.is_query and self.chance(0.3)
        if is_named:
            name = self.fresh("q")
            prefix, first = f"WITH {name} AS ({first.sql}) ", replace(first, sql=name, is_query=False)
        others = []
        if shape != "single":
            is_repeated = not first.is_query and self.chance(0.6 if is_named else 0.15)
            others.append(first if is_repeated else self.input(min(depth, rng.randrange(2))))
            others += [self.source()] if self.chance(0.15) else []

        with self.oracle.assuming(prefix):
            if shape == "union":
                relation = self.measured(lambda: self.union([first, *others]))
            else:
                source = self.joins(first, others)
                weights = {"plain": 8 if others else 1, "group": 5, "distinct": 1, "rank": 3, "over": 4, "limit": 1}
                weights |= {"subquery": 4}
                if self.theme == Theme.WINDOWS:
                    weights |= {"group": 20} if depth == 0 else {"rank": 10}
                form = rng.choices(list(weights), list(weights.values()))[0]
                relation = self.measured(lambda: self.select(source, form, is_top=is_top))
        return replace(relation, sql=prefix + relation.sql)
