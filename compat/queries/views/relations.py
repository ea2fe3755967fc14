"""Builds a random query from the inside out. PostgreSQL measures each part, so that it has a useful size."""

import itertools
import random
import re
from collections.abc import Callable
from dataclasses import replace
from enum import Enum, auto

from .data import ROUNDS, DataSet, Kind, Source
from .expressions import COMPARISONS, INEQUALITIES, Expressions, Scope
from .model import (
    NUMBERS,
    TIMES,
    Column,
    From,
    Relation,
    Role,
    Type,
    alternatives,
    clause,
    duration,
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


def named(items: Scope, columns: Scope) -> str:
    return ", ".join(f"{item.sql} AS {column.sql}" for item, column in zip(items, columns, strict=True))


def sort_keys(items: Scope) -> list[Column]:
    """In ORDER BY, a bare name means an output column, but a name within one of these means an input column."""
    return [item for item in items if "(" in item.sql and "SELECT" not in item.sql]


class Builder(Expressions):
    def __init__(self, rng: random.Random, data: DataSet, oracle: Oracle, name: str, theme: Theme) -> None:
        super().__init__(rng)
        self.data, self.oracle, self.name, self.theme = data, oracle, name, theme
        self.numbers = itertools.count(1)
        # The views that the query may read, in the order of their creation.
        self.views: dict[str, Relation] = {}
        # The queries that can run by themselves, from the inside out.
        self.parts: list[Relation] = []
        # Whether there may be a time window, or a condition that relates the times of two inputs.
        self.may_bound_time = False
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
        sql, self.may_bound_time = window.over(source, time), True
        bounds = Column("window_start", time.type, Role.WINDOW_START), Column("window_end", time.type, Role.WINDOW_END)
        rows = self.oracle.size(f"SELECT * FROM {sql} AS t") or 0
        return Relation(sql, (*source.columns(), *bounds), rows, False, source.kind != Kind.TOPIC)

    def values(self) -> Relation:
        types = [Type.INTEGER, *self.rng.choices([*NUMBERS, Type.STRING, Type.BOOLEAN, Type.TIMESTAMP], k=2)]
        columns = tuple(Column(self.fresh("c"), of, Role.KEY) for of in types)
        # The first row determines the types.
        rows = [
            ", ".join("NULL" if number and self.chance(0.15) else self.literal(of) for of in types)
            for number in range(self.rng.randint(1, 6))
        ]
        sql = f"SELECT * FROM (VALUES ({'), ('.join(rows)})) AS {self.fresh('t')} ({listed(columns)})"
        return Relation(sql, columns, len(rows))

    def source(self) -> Relation:
        if self.chance(0.04):
            return self.values()
        sources = self.data.sources
        is_themed = self.theme != Theme.GENERAL and self.chance(0.92)
        if is_themed:
            source = self.rng.choice([it for it in sources if it.event_time == self.event_time and not it.is_delayed])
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
            amount = duration(abs(seconds), first.type)
            return f"{first.sql} {'-' if seconds < 0 else '+'} {amount}" if seconds else first.sql

        low, high = map(shifted, self.rng.choice([(-5, 10), (-2, 2), (0, 5), (-15, 0), (1, 4), (-20, -12)]))
        if self.chance(0.7):
            return [f"{second.sql} BETWEEN {low} AND {high}"]
        return [f"{second.sql} > {low}", f"{second.sql} <= {high}"]

    def equality(self, left: From, right: From) -> str | None:
        sql = self.comparison(left.scope, right.scope, ["IS NOT DISTINCT FROM" if self.chance(0.15) else "="])
        if not sql or self.chance(0.85):
            return sql
        if left.rows * right.rows <= MAX_COMPARED_PAIRS and self.chance(0.4):
            return f"({sql} OR {self.comparison(left.scope, right.scope, ['='])})"
        # The key is repeated in each branch.
        return f"(({sql} AND {self.condition(left.scope)}) OR ({self.condition(right.scope)} AND {sql}))"

    def conditions(self, left: From, right: From) -> list[str]:
        """Relates two inputs. Only small ones may lack an equality."""
        times = self.time_conditions(left.scope, right.scope) if self.chance(0.9) else []
        is_small = left.rows * right.rows <= MAX_COMPARED_PAIRS
        count = self.rng.choice([0, 1, 1] if times else [0, 1, 1, 2] if is_small else [1, 1, 2])
        parts = [self.equality(left, right) for _ in range(count)]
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

    def on(self, left: From, right: From, kind: str) -> str:
        sql = " AND ".join(self.conditions(left, right))
        # PostgreSQL's FULL JOIN requires an equality. This one is always true.
        key = f" AND num_nulls({left.scope[0].sql}) * 0 = num_nulls({right.scope[0].sql}) * 0"
        return sql + alternatives("", key) * kind.startswith("FULL")

    def lateral(self, left: From, relation: Relation) -> From:
        inner = relation.aliased(self.fresh("t"))
        where, is_aggregate = " AND ".join(self.conditions(left, inner)), self.chance(0.35)
        items = [self.aggregate(inner.scope)] if is_aggregate else self.kept(inner.scope, 0, 2)
        items += [self.scalar(left.scope)] * self.chance(0.25)
        columns = [Column(self.fresh("c"), item.type) for item in items]
        limit = self.limit(columns) if not is_aggregate and self.chance(0.7) else ""
        sql = f"SELECT {named(items, columns)} FROM {inner.sql} WHERE {where}{limit}"
        return self.beside(left, "LATERAL {}", Relation(sql, tuple(columns), 0).aliased(self.fresh("t")))

    def beside(self, left: From, form: str, right: From) -> From:
        """Joins an input that depends on the left one."""
        join = self.rng.choice([" CROSS JOIN {}", " LEFT JOIN {} ON TRUE"]).format(form.format(right.sql))
        return From(left.sql + join, left.scope + right.scope, 0)

    def unnested(self, source: From) -> From:
        """Joins the elements of an array, which is either a list of expressions or an aggregate."""
        element = self.rng.choice(source.scope)
        array = f"ARRAY[{element.sql}, {self.derived(element, source.scope).sql}{', NULL' * self.chance(0.2)}]"
        if self.chance(0.4):
            key, alias = self.key(source.scope), self.fresh("t")
            call = f"ARRAY_AGG({element.sql} ORDER BY {self.ordering([element])})"
            call += f" FILTER (WHERE {self.condition(source.scope)})" * self.chance(0.5)
            sql = f"(SELECT {key.sql} AS k, {call} AS elements FROM {source.sql} GROUP BY 1) AS {alias}"
            source, array = From(sql, [Column(f"{alias}.k", key.type, Role.KEY)], 0), f"{alias}.elements"
        alias, is_numbered = self.fresh("t"), self.chance(0.3)
        columns = [Column(self.fresh("c"), of) for of in [element.type, *[Type.INTEGER] * is_numbered]]
        sql = f"UNNEST({array}){' WITH ORDINALITY' * is_numbered} AS {alias} ({listed(columns)})"
        joined = self.beside(source, "{}", From(sql, [Column(f"{alias}.{it.sql}", it.type) for it in columns], 0))
        return replace(joined, rows=self.oracle.size(f"SELECT 1 FROM {joined.sql}") or 0)

    def join(self, left: From, relation: Relation, is_last: bool, is_first: bool) -> From:
        kinds = ["JOIN", "INNER JOIN", "LEFT JOIN", "LEFT OUTER JOIN", "RIGHT JOIN", "FULL JOIN", "FULL OUTER JOIN"]
        kinds += ["CROSS JOIN"] + [","] * is_last + ["LATERAL"] * 2 * (left.rows <= MAX_DEPENDENT_ROWS)
        kind, self.may_bound_time = self.rng.choice(kinds), True
        for attempt in range(ATTEMPTS):
            if left.rows * relation.rows > (MAX_ROWS if kind == "CROSS JOIN" else MAX_PAIRS):
                relation = self.shrunk(relation)
                continue
            right = relation.aliased(self.fresh("t"))
            joined = From(f"{left.sql} {kind} {right.sql}", left.scope + right.scope, 0)
            if kind == ",":
                joined = replace(joined, sql=f"{left.sql}, {right.sql}", where=tuple(self.conditions(left, right)))
            elif kind == "LATERAL":
                joined = self.lateral(left, relation)
            elif kind != "CROSS JOIN":
                using = self.using(left, right, kind) if is_first and is_last and self.chance(0.25) else None
                joined = using or replace(joined, sql=f"{joined.sql} ON {self.on(left, right, kind)}")
            rows = self.oracle.size(f"SELECT 1 FROM {joined.sql}{clause('WHERE', joined.where, ' AND ')}")
            if rows is not None and rows <= MAX_ROWS and (rows or attempt > 2):
                return replace(joined, rows=rows)
        raise Rejected

    def joins(self, first: Relation, others: list[Relation]) -> From:
        joined = first.aliased(self.fresh("t"))
        for number, relation in enumerate(others, 1):
            joined = self.join(joined, relation, is_last=number == len(others), is_first=number == 1)
        if not joined.where and joined.rows <= MAX_DEPENDENT_ROWS and self.chance(0.07):
            return self.unnested(joined)
        return joined

    # Subqueries in expressions

    def subquery_input(self) -> From:
        relation, self.may_bound_time = self.input(int(self.chance(0.2))), True
        return (relation if relation.rows <= MAX_DEPENDENT_ROWS else self.shrunk(relation)).aliased(self.fresh("t"))

    def membership(self, outer: From) -> str:
        """IN, ANY, ALL or EXISTS."""
        inner, negation = self.subquery_input(), self.rng.choice(["", "NOT "])
        pair = self.pair(outer.scope, inner.scope) if self.chance(0.55) else None
        where = self.conditions(outer, inner) if self.chance(0.4 if pair else 0.9) else []
        where += [self.condition(inner.scope)] * self.chance(0.5)
        if pair and negation and self.chance(0.5):
            where.append(f"{pair[1].sql} IS NOT NULL")
        rest = f"FROM {inner.sql}{clause('WHERE', where, ' AND ')}"
        if pair and self.chance(0.4):
            operator = f"{self.rng.choice(COMPARISONS)} {self.rng.choice(['ANY', 'ALL'])}"
            return f"({pair[0].sql} {operator} (SELECT {pair[1].sql} {rest}))"
        if pair:
            return f"({pair[0].sql} {negation}IN (SELECT {pair[1].sql} {rest}))"
        return f"({negation}EXISTS (SELECT {self.rng.choice(['1', '*'])} {rest}))"

    def scalar_subquery(self, outer: From) -> Column:
        inner = self.subquery_input()
        where, value, limit = [self.condition(inner.scope)] * self.chance(0.4), self.aggregate(inner.scope), ""
        if self.chance(0.7):
            where += self.conditions(outer, inner)
        if self.chance(0.25):
            value = self.rng.choice(inner.scope)
            limit = f" ORDER BY {self.ordering([value])} LIMIT 1"
        if (others := of_type(outer.scope, value.type)) and self.chance(0.25):
            form = "({} + {})" if value.type in NUMBERS else "COALESCE({}, {})"
            value = Column(form.format(value.sql, self.rng.choice(others).sql), value.type)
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

    def grouping(self, scope: Scope, shadows: bool) -> list[Column]:
        bounds = window_bounds(scope) if self.chance(0.9) else []
        keys = [self.key(scope) for _ in range(self.rng.choice([0, 1] if bounds else [0, 1, 1, 1, 2]))]
        keys = [self.scalar([key], 0.7 if shadows else 0.2, convert=0.3) for key in keys]
        if shadows and (numbers := of_type(scope, *NUMBERS)) and self.chance(0.5):
            # If a name in this key meant the alias, the value would change.
            number = self.key(numbers)
            keys[:1] = [Column(self.rng.choice(["(5 - {})", "({} * 3)"]).format(number.sql), number.type)]
        return list(dict.fromkeys(bounds + keys))

    def grouping_sets(self, keys: Scope) -> str:
        subsets = [keys, *(self.some(keys, 0, 2) for _ in range(self.rng.randint(1, 3)))]
        sets = f"GROUPING SETS ({', '.join(f'({listed(subset)})' for subset in subsets)})"
        forms = [f"ROLLUP ({listed(keys)})", f"CUBE ({listed(keys)})", sets]
        return self.rng.choice(forms + [f"{keys[0].sql}, ROLLUP ({listed(keys[1:])})"] * (len(keys) > 1))

    def grouped(self, scope: Scope, is_final: bool, shadows: bool) -> tuple[list[Column], str]:
        """The select list, and the clauses GROUP BY and HAVING."""
        aggregates = [self.aggregate(scope, is_final) for _ in range(self.rng.randint(1, 3))]
        if not self.is_basic and self.chance(0.25):
            # PostgreSQL 15 simplifies some expressions before it replaces them with nulls, so the keys are columns.
            keys = shown = list(dict.fromkeys(self.key(scope) for _ in range(self.rng.randint(1, 3))))
            aggregates += [Column(f"GROUPING({listed(self.some(keys, 1, 3))})", Type.INTEGER)] * self.chance(0.6)
            sql = f" GROUP BY {self.grouping_sets(keys)}"
        else:
            keys, is_by_position = self.grouping(scope, shadows), self.chance(0.2)
            shown = keys[int(not is_by_position and self.chance(0.08)) :]
            sql = clause("GROUP BY", (str(n) if is_by_position else key.sql for n, key in enumerate(keys, 1)))
        if shadows and keys and self.chance(0.5):
            sql += f" HAVING {self.condition(keys)}"
        elif self.chance(0.25):
            sql += f" HAVING {self.condition([self.aggregate(scope), *self.some(keys, 0, 1)])}"
        return list(dict.fromkeys(shown + aggregates)), sql

    def aliases(self, items: Scope, shadowed: Scope) -> list[Column]:
        """An item prefers the name of a shadowed column that it contains."""
        free, columns = [column.sql for column in shadowed if not column.sql.startswith("window_")], []
        for item in items:
            choices = [name for name in free if re.search(rf"\b{name}\b", item.sql) and self.chance(0.85)] or free
            name = self.rng.choice(choices) if choices else self.fresh("c")
            free = [other for other in free if other != name]
            columns.append(replace(item, sql=name))
        return columns

    def kept(self, scope: Scope, least: int, most: int) -> list[Column]:
        """Includes the columns that an enclosing query needs for a window or an interval."""
        times = of_role(scope, Role.EVENT_TIME)[:1] if self.theme == Theme.INTERVALS else window_bounds(scope)[:2]
        return list(dict.fromkeys([*times, self.key(scope), *self.some(scope, least, most)]))

    def select(self, source: From, form: str, subqueries: bool = True, is_top: bool = False) -> tuple[str, Scope]:
        """Only the outermost query has approximate values, so that nothing depends on their last digits."""
        # The aliases of such a query are also the names of its input columns, which it does not qualify.
        shadows = bool(source.star) and form != "subquery" and self.chance(0.4 if form == "group" else 0.2)
        scope, is_small = source.star if shadows else source.scope, source.rows <= MAX_DEPENDENT_ROWS
        subqueries = subqueries and is_small and not shadows
        has_limit = form == "limit" or self.chance(0.25 if shadows else 0.06)
        is_distinct = form == "distinct" or (form != "distinct on" and self.chance(0.04))
        is_ranked = form == "rank" or (form == "group" and self.chance(0.12))
        has_over = form == "over" or is_ranked or (form == "group" and self.chance(0.08))
        is_final = is_top and not has_limit and not is_distinct
        where = [*source.where, *[self.condition(scope)] * self.chance(0.6 if form == "plain" else 0.25)]
        in_list = form == "subquery" and self.chance(0.4)
        if subqueries and (self.chance(0.04) or (form == "subquery" and not in_list)):
            where.append(self.subquery_condition(source.qualified()))
        tail = f" FROM {source.sql}{clause('WHERE', where, ' AND ')}"

        if form == "group":
            items, clauses = self.grouped(scope, is_final and not has_over, shadows)
            tail += clauses
        else:
            items = self.kept(scope, 0, 1) if is_distinct else self.kept(scope, 1 + has_over, 3)
            if not has_over:
                items += [self.scalar(scope, 1, convert=0.6) for _ in range(self.rng.choice([0, 1, 2, 3]))]
                items += [Column(self.condition(scope), Type.BOOLEAN)] * self.chance(0.1)
            if subqueries and in_list:
                outer, is_scalar = source.qualified(), self.chance(0.6)
                items.append(self.scalar_subquery(outer) if is_scalar else Column(self.membership(outer), Type.BOOLEAN))
        expressions = sort_keys(items)
        if form == "plain" and self.chance(0.08):
            element = self.rng.choice(scope)
            items.append(Column(f"UNNEST(ARRAY[{element.sql}, {self.literal(element.type)}])", element.type))

        rank = None
        if has_over and (is_small or is_ranked):
            over = Over(self, list(items))
            if not is_ranked or (is_small and self.chance(0.12)):
                items += [over.function(is_final) for _ in range(self.rng.randint(1, 3))]
            rank = over.rank() if is_ranked else None
            tail += over.window_clause()

        columns = self.aliases(items, scope if shadows else [])
        head, distinct = named(items, columns), "DISTINCT " * is_distinct
        if rank:
            sql, columns = self.ranked(rank, distinct, head, tail, columns, may_qualify=not shadows)
            return sql + (self.limit(columns) if has_limit else ""), columns
        if form == "distinct on":
            keys = list(dict.fromkeys(self.key(columns) for _ in range(self.rng.choice([1, 1, 2]))))
            rest = clause(",", [self.total_ordering([column for column in columns if column not in keys])]).lstrip()
            return f"SELECT DISTINCT ON ({listed(keys)}) {head}{tail} ORDER BY {self.ordering(keys)}{rest}", columns
        if form == "plain" and source.star and not has_limit and self.chance(0.2):
            head, columns = "*", list(source.star)
        limit = self.limit(columns, self.some(expressions, int(shadows), 1)) if has_limit else ""
        return f"SELECT {distinct}{head}{tail}{limit}", columns

    def ranked(
        self, rank: Column, distinct: str, head: str, tail: str, columns: list[Column], may_qualify: bool
    ) -> tuple[str, list[Column]]:
        """Keeps the first rows by a rank, either with an enclosing query or with QUALIFY, which PostgreSQL lacks."""
        place, is_shown = replace(rank, sql=self.fresh("c")), self.chance(0.5)
        limit = self.rng.choice(["= 1", "= 1", "<= 1", "<= 2", "<= 3", "<= 5", "< 3", "< 4"])
        columns, with_rank = columns + [place] * is_shown, f"{head}, {rank.sql} AS {place.sql}"
        inner = f"(SELECT {with_rank}{tail}) AS {self.fresh('t')}"
        sql = f"SELECT {distinct}{'*' if is_shown else listed(columns)} FROM {inner} WHERE {place.sql} {limit}"
        if may_qualify and self.chance(0.4):
            qualified = f"SELECT {distinct}{with_rank if is_shown else head}{tail} QUALIFY {rank.sql} {limit}"
            sql = alternatives(qualified, sql)
        return sql, columns

    def limit(self, columns: Scope, first: Scope = ()) -> str:
        order = f"{self.ordering(first)}, " * bool(first) + self.total_ordering(columns)
        offset = f" OFFSET {self.rng.choice([1, 2, 5])}" if self.chance(0.3) else ""
        return f" ORDER BY {order} LIMIT {self.rng.choice([1, 3, 5, 10, 20])}{offset}"

    def set_operation(self, relations: list[Relation]) -> tuple[str, Scope]:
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
            operator = self.rng.choice(["UNION", "UNION", "EXCEPT", "INTERSECT"]) + " ALL" * self.chance(0.55)
            sql += f" {operator} " if sql else ""
            where = clause("WHERE", [self.condition(source.scope)] * self.chance(0.4))
            sql += f"SELECT {', '.join(items)} FROM {source.sql}{where}"
        return sql + (self.limit(columns) if self.chance(0.12) else ""), columns

    def query(self, depth: int, is_top: bool = False) -> Relation:
        """`depth` is the number of queries that are nested in FROM."""
        rng, first, prefix = self.rng, self.input(depth), ""
        join_weight = {Theme.GENERAL: 3, Theme.WINDOWS: 3, Theme.INTERVALS: 12}[self.theme]
        shape = rng.choices(["single", "join", "sets"], [6, join_weight, 1.3])[0]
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
            if shape == "sets":
                relation = self.measured(lambda: self.set_operation([first, *others]))
            else:
                source = self.joins(first, others)
                weights = {"plain": 8 if others else 2, "group": 7, "distinct": 1, "rank": 3, "over": 5, "limit": 1}
                weights |= {"subquery": 4, "distinct on": 1}
                if self.theme == Theme.WINDOWS:
                    weights |= {"group": 25} if depth == 0 else {"rank": 20}
                form = rng.choices(list(weights), list(weights.values()))[0]
                relation = self.measured(lambda: self.select(source, form, is_top=is_top))
        self.parts.append(replace(relation, sql=prefix + relation.sql))
        return self.parts[-1]

    def flat_query(self) -> Relation:
        """One SELECT of one source, in which no later operator can hide a wrong expression or name."""
        source = self.source().aliased(self.fresh("t"))

        def attempt() -> tuple[str, Scope]:
            shadows = bool(source.star) and self.chance(0.7)
            scope, clauses = source.star if shadows else source.scope, ""
            if self.chance(0.55):
                items, clauses = self.grouped(scope, is_final=False, shadows=shadows)
            else:
                items = [self.converted(self.scalar(scope, 0.2)) for _ in range(self.rng.randint(3, 6))]
            columns = self.aliases(items, scope if shadows else [])
            limit = self.limit(columns, self.some(sort_keys(items), 1, 1)) if self.chance(0.4) else ""
            return f"SELECT {named(items, columns)} FROM {source.sql}{clauses}{limit}", columns

        self.parts.append(self.measured(attempt))
        return self.parts[-1]

    def with_risk(self, query: Relation) -> Relation:
        """Adds a column that may fail. The outermost select list is evaluated for the same rows in any plan."""
        source = query.aliased(self.fresh("t"))
        if not (risk := self.risky(source.scope)):
            return query
        column = replace(risk, sql=self.fresh("c"))
        sql = f"SELECT *, {risk.sql} AS {column.sql} FROM {source.sql}"
        return Relation(sql, (*query.columns, column), query.rows)
