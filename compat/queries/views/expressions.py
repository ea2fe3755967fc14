"""Random scalar expressions, conditions and aggregates that have the same value in Ottla and DuckDB."""

import random
from collections.abc import Sequence
from datetime import UTC, datetime

from .data import ORIGIN_MS, ROUND_MS, ROUNDS, STRINGS
from .model import NUMBERS, TIMES, Column, Role, Type, interval, of_role, of_type

COMPARISONS = ["=", "<>", "<", "<=", ">", ">="]
INEQUALITIES = COMPARISONS[1:]
Scope = Sequence[Column]


class Expressions:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def some(self, scope: Scope, least: int, most: int) -> list[Column]:
        return self.rng.sample(scope, min(len(scope), self.rng.randint(least, most)))

    def key(self, scope: Scope) -> Column:
        """Prefers a column with few values."""
        keys = of_role(scope, Role.KEY)
        return self.rng.choice(keys if keys and self.chance(0.7) else scope)

    def pair(self, left: Scope, right: Scope) -> tuple[Column, Column] | None:
        """Two columns that can be compared."""
        if not (candidates := of_type(left, *(column.type for column in right))):
            return None
        first = self.key(candidates)
        return first, self.key(of_type(right, first.type))

    def comparison(self, left: Scope, right: Scope, operators: Sequence[str]) -> str | None:
        if list(operators) != ["="]:
            left = [column for column in left if column.type != Type.BOOLEAN]
        if not (pair := self.pair(left, right)):
            return None
        sides = [self.derived(pair[0], left, 0).sql if self.chance(0.12) else pair[0].sql, pair[1].sql]
        self.rng.shuffle(sides)
        return f" {self.rng.choice(operators)} ".join(sides)

    def literal(self, of: Type) -> str:
        rng = self.rng
        time_ms = ORIGIN_MS + rng.randrange(0, ROUNDS * ROUND_MS, 10_000)
        return {
            Type.INTEGER: str(rng.choice([-1, 0, 1, 1, 2, 2, 3, 3, 5, 10])),
            Type.DOUBLE: f"{rng.randrange(-2, 20) / 4}e0",
            Type.DECIMAL: str(rng.randrange(-1, 10) / 2),
            Type.STRING: f"'{rng.choice(STRINGS)}'",
            Type.BOOLEAN: rng.choice(["TRUE", "FALSE"]),
            Type.TIMESTAMP: f"TIMESTAMP '{datetime.fromtimestamp(time_ms / 1000, UTC):%Y-%m-%d %H:%M:%S}'",
            Type.MILLIS: str(time_ms),
        }[of]

    def derived(self, column: Column, scope: Scope, depth: int = 1) -> Column:
        """An expression that contains the column, and has its type."""
        rng, own, literal = self.rng, column.sql, self.literal(column.type)
        others = [other.sql for other in of_type(scope, column.type) if other != column]
        other = rng.choice(others) if others and self.chance(0.6) else literal
        forms = [f"COALESCE({own}, {other})"]
        if depth:
            otherwise = f" ELSE {other}" if self.chance(0.7) else ""
            forms += [f"CASE WHEN {self.condition(scope, 0)} THEN {own}{otherwise} END"]
        if column.type in NUMBERS:
            forms += [f"({own} + {other})", f"({own} - {other})", f"({own} * {rng.randint(2, 3)})", f"ABS({own})"]
        if column.type == Type.INTEGER:
            forms += [f"({own} % {rng.randint(2, 5)})"] * 2
        if column.type == Type.STRING:
            forms += [f"({own} || {other})"]
        if column.type == Type.BOOLEAN:
            forms += [f"(NOT {own})"]
        if column.type == Type.TIMESTAMP:
            forms += [f"({own} + {interval(rng.choice([1, 5]))})"]
        return Column(rng.choice(forms), column.type)

    def scalar(self, scope: Scope, derive: float = 0.3) -> Column:
        column = self.rng.choice(scope)
        while self.chance(derive):
            column, derive = self.derived(column, scope), derive / 2
        return column

    def condition(self, scope: Scope, depth: int = 1) -> str:
        rng, column = self.rng, self.rng.choice(scope)
        if depth and self.chance(0.3):
            both = f"({self.condition(scope, depth - 1)} {rng.choice(['AND', 'OR', 'OR'])} {self.condition(scope, 0)})"
            return f"(NOT {both})" if self.chance(0.2) else both
        if self.chance(0.15):
            return f"({column.sql} IS {rng.choice(['', 'NOT ', 'NOT '])}NULL)"
        if column.type == Type.BOOLEAN:
            return column.sql if self.chance(0.6) else f"(NOT {column.sql})"
        others = [other.sql for other in of_type(scope, column.type) if other != column]
        right = rng.choice(others) if others and self.chance(0.3) else self.literal(column.type)
        left = self.derived(column, scope, 0) if depth and self.chance(0.2) else column
        return f"({left.sql} {rng.choice(COMPARISONS)} {right})"

    def aggregate(self, scope: Scope, allows_average: bool = False, modifiers: bool = True) -> Column:
        numbers, ordered = of_type(scope, *NUMBERS), of_type(scope, *NUMBERS, *TIMES, Type.STRING)
        names = (
            ["COUNT"] * 2 + ["MIN", "MAX"] * bool(ordered) + ["SUM", "SUM", *["AVG"] * allows_average] * bool(numbers)
        )
        name = self.rng.choice(names)
        argument = self.scalar({"COUNT": scope, "MIN": ordered, "MAX": ordered}.get(name, numbers), 0.2)
        if modifiers and self.chance(0.25):
            sql = f"{name}(DISTINCT {argument.sql})"
        else:
            sql = "COUNT(*)" if name == "COUNT" and self.chance(0.6) else f"{name}({argument.sql})"
        if modifiers and self.chance(0.2):
            sql += f" FILTER (WHERE {self.condition(scope)})"
        return Column(sql, {"COUNT": Type.INTEGER, "AVG": Type.AVERAGE}.get(name, argument.type))

    def ordering(self, columns: Scope) -> str:
        directions, nulls = ["", "", " ASC", " DESC", " DESC"], ["", "", "", " NULLS FIRST", " NULLS LAST"]
        return ", ".join(column.sql + self.rng.choice(directions) + self.rng.choice(nulls) for column in columns)

    def total_ordering(self, columns: Scope) -> str:
        """Only equal rows tie."""
        return self.ordering(self.rng.sample(columns, len(columns)))
