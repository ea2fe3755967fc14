"""Random scalar expressions, conditions and aggregates.

Whether an expression in a condition or a subquery fails would depend on the plan, so only `risky` makes any that can.
"""

import random
from collections.abc import Sequence

from .data import EXTREMES, ORIGIN_MS, ROUND_MS, ROUNDS, STRINGS, timestamp
from .model import NUMBERS, Column, Role, Type, interval, of_role, of_type

COMPARISONS = ["=", "<>", "<", "<=", ">", ">="]
INEQUALITIES = COMPARISONS[1:]
ZONES = ["UTC", "America/New_York", "Asia/Kolkata", "Europe/Berlin"]
EXACT = (Type.INTEGER, Type.DECIMAL, Type.EXTREME_INTEGER, Type.EXTREME_DECIMAL)
ORDERED = tuple(of for of in Type if of != Type.BOOLEAN)
Scope = Sequence[Column]

# Expressions that cannot fail, with the types of their results, by the type of their operand.
CONVERSIONS = {
    Type.INTEGER: {
        "({} / 3)": Type.INTEGER,
        "CAST({} AS BIGINT)": Type.INTEGER,
        "({} * 0.5)": Type.DECIMAL,
        "({} / 7.0)": Type.QUOTIENT,
        "CAST({} AS DOUBLE PRECISION)": Type.DOUBLE,
        "CAST({} AS TEXT)": Type.STRING,
        "({} + 3000000000)": Type.EXTREME_INTEGER,
    },
    Type.DOUBLE: {
        "ROUND({})": Type.DOUBLE,
        "FLOOR({})": Type.DOUBLE,
        "(ROUND({} * 10) / 10)": Type.FRACTION,
        "({} / 3)": Type.FRACTION,
        "CAST({} AS INT)": Type.INTEGER,
    },
    Type.FRACTION: {
        "(ROUND({} * 100) / 100)": Type.FRACTION,
        "(TRUNC({} * 10) / 10)": Type.FRACTION,
        "CEIL({})": Type.DOUBLE,
    },
    Type.DECIMAL: {
        "ROUND({}, 1)": Type.DECIMAL,
        "ROUND({}, -1)": Type.DECIMAL,
        "ROUND({} * 1.0)": Type.DECIMAL,
        "TRUNC({}, 1)": Type.DECIMAL,
        "CAST({} AS NUMERIC(18, 1))": Type.DECIMAL,
        "({} / 3)": Type.QUOTIENT,
        "(100 / NULLIF({}, 0))": Type.QUOTIENT,
        "CAST({} AS INT)": Type.INTEGER,
    },
    Type.QUOTIENT: {"ROUND({}, 2)": Type.QUOTIENT, "({} * 1.5)": Type.QUOTIENT},
    Type.EXTREME_INTEGER: {
        "({} % 7)": Type.INTEGER,
        "({} / 2)": Type.EXTREME_INTEGER,
        "({} + 1.0)": Type.QUOTIENT,
        "CAST({} AS DOUBLE PRECISION)": Type.EXTREME_DOUBLE,
        "CAST({} AS TEXT)": Type.STRING,
    },
    Type.EXTREME_DECIMAL: {"({} * 3)": Type.EXTREME_DECIMAL, "({} / 7)": Type.QUOTIENT, "ROUND({}, 9)": Type.QUOTIENT},
    Type.STRING: {"CAST(LENGTH({}) AS BIGINT)": Type.INTEGER, "LENGTH({})": Type.INTEGER},
    Type.TIMESTAMP: {
        "({} + INTERVAL '0.000001 seconds')": Type.TIMESTAMP,
        "DATE_TRUNC('second', {})": Type.TIMESTAMP,
        "EXTRACT(SECOND FROM {})": Type.DECIMAL,
        "CAST({} AS TEXT)": Type.STRING,
        **{f"({{}} AT TIME ZONE '{zone}')": Type.INSTANT for zone in ZONES},
    },
    Type.INSTANT: {f"({{}} AT TIME ZONE '{zone}')": Type.TIMESTAMP for zone in ZONES},
}

# Expressions that overflow or divide by zero for some values.
RISKS = {
    Type.INTEGER: ["{0} * 1000000000", "100 / {0}", "7 % {0}"],
    Type.DOUBLE: ["1 / {0}"],
    Type.DECIMAL: ["1 / {0}", "CAST({0} AS NUMERIC(2, 1))"],
    Type.EXTREME_INTEGER: ["{0} + 1", "{0} - 1", "-{0}", "ABS({0})", "{0} / -1", "{0} % -1", "CAST({0} AS INT)"],
    Type.EXTREME_DECIMAL: ["{0} * {0}", "CAST({0} AS BIGINT)"],
    Type.EXTREME_DOUBLE: ["{0} * {0}", "{0} + {0}", "CAST({0} AS BIGINT)"],
}


class Expressions:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        # Such a query has only the most common aggregates, so that a fault in another one hides fewer faults.
        self.is_basic = self.chance(0.3)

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
        return first, self.key(
            of_type(right, *(NUMBERS if first.type in NUMBERS and self.chance(0.1) else [first.type]))
        )

    def comparison(self, left: Scope, right: Scope, operators: Sequence[str]) -> str | None:
        if "<" in operators:
            left = of_type(left, *ORDERED)
        if not (pair := self.pair(left, right)):
            return None
        sides = [self.derived(pair[0], left, 0).sql if self.chance(0.12) else pair[0].sql, pair[1].sql]
        self.rng.shuffle(sides)
        return f" {self.rng.choice(operators)} ".join(sides)

    def literal(self, of: Type) -> str:
        rng = self.rng
        time_ms = ORIGIN_MS + rng.randrange(0, ROUNDS * ROUND_MS, 10_000)
        time = timestamp(time_ms, rng.choice([0, 0, 1]))
        return {
            Type.INTEGER: str(rng.choice([-1, 0, 1, 1, 2, 2, 3, 3, 5, 10])),
            Type.DOUBLE: f"CAST({rng.randrange(-2, 20) / 4} AS DOUBLE PRECISION)",
            Type.FRACTION: f"CAST({rng.randrange(-2, 50) / 10} AS DOUBLE PRECISION)",
            Type.DECIMAL: str(rng.randrange(-1, 10) / 2),
            Type.QUOTIENT: rng.choice(["0.333", "1.5", "25e-1"]),
            Type.EXTREME_INTEGER: str(rng.choice(EXTREMES["BIGINT"])),
            Type.EXTREME_DECIMAL: f"{rng.choice(EXTREMES['DECIMAL(38, 10)']):f}",
            Type.EXTREME_DOUBLE: f"CAST('{rng.choice(EXTREMES['DOUBLE'])}' AS DOUBLE PRECISION)",
            Type.STRING: f"'{rng.choice(STRINGS)}'",
            Type.BOOLEAN: rng.choice(["TRUE", "FALSE"]),
            Type.TIMESTAMP: f"TIMESTAMP '{time}'",
            Type.INSTANT: f"TIMESTAMPTZ '{time}{rng.choice(['+00', '-05', '+05:30'])}'",
            Type.MILLIS: str(time_ms),
        }[of]

    def derived(self, column: Column, scope: Scope, depth: int = 1) -> Column:
        """An expression that contains the column, and has its type."""
        rng, own, literal = self.rng, column.sql, self.literal(column.type)
        others = [other.sql for other in of_type(scope, column.type) if other != column]
        other = rng.choice(others) if others and self.chance(0.6) else literal
        forms = [f"COALESCE({own}, {other})", f"{rng.choice(['NULLIF', 'GREATEST', 'LEAST'])}({own}, {other})"]
        if depth:
            otherwise = f" ELSE {other}" if self.chance(0.7) else ""
            forms += [f"CASE WHEN {self.condition(scope, 0)} THEN {own}{otherwise} END"]
        if column.type in NUMBERS:
            forms += [f"({own} + {other})", f"({other} - {own})", f"({own} * {rng.randint(2, 3)})", f"ABS({own})"]
        if column.type == Type.INTEGER:
            forms += [f"({own} % {rng.randint(2, 5)})"] * 2
        if column.type == Type.STRING:
            forms += [f"({own} || {other})"]
        if column.type == Type.BOOLEAN:
            forms += [f"(NOT {own})"]
        if column.type == Type.TIMESTAMP:
            forms += [f"({own} + {interval(rng.choice([1, 5]))})"]
        return Column(rng.choice(forms), column.type)

    def converted(self, column: Column) -> Column:
        """An expression of the column, whose type may differ."""
        form, of = self.rng.choice(list(CONVERSIONS.get(column.type, {"{}": column.type}).items()))
        return Column(form.format(column.sql), of)

    def risky(self, scope: Scope) -> Column | None:
        """Prefers a column with extreme values."""
        extreme = of_type(scope, Type.EXTREME_INTEGER, Type.EXTREME_DECIMAL, Type.EXTREME_DOUBLE)
        if not (candidates := extreme or of_type(scope, *RISKS)):
            return None
        column = self.rng.choice(candidates)
        return Column(self.rng.choice(RISKS[column.type]).format(column.sql), Type.OPAQUE)

    def scalar(self, scope: Scope, derive: float = 0.3, convert: float = 0) -> Column:
        """With `convert`, the result may have a type that no column in the scope has."""
        column = self.rng.choice(scope)
        while self.chance(derive):
            column = self.converted(column) if self.chance(convert) else self.derived(column, scope)
            derive /= 3
        return column

    def condition(self, scope: Scope, depth: int = 1) -> str:
        rng, column = self.rng, self.rng.choice(scope)
        if depth and self.chance(0.3):
            both = f"({self.condition(scope, depth - 1)} {rng.choice(['AND', 'OR', 'OR'])} {self.condition(scope, 0)})"
            return f"(NOT {both})" if self.chance(0.2) else both
        if self.chance(0.15):
            return f"({column.sql} IS {rng.choice(['', 'NOT ', 'NOT '])}NULL)"
        if column.type == Type.BOOLEAN:
            return rng.choice([column.sql, column.sql, f"(NOT {column.sql})", f"({column.sql} IS NOT TRUE)"])
        others = [other.sql for other in of_type(scope, column.type) if other != column]
        right = rng.choice(others) if others and self.chance(0.3) else self.literal(column.type)
        left = self.derived(column, scope, 0) if depth and self.chance(0.2) else column
        if self.chance(0.08):
            values = f"{right}, {self.literal(column.type)}{', NULL' * self.chance(0.3)}"
            form = rng.choice(["IN ({})", "NOT IN ({})", "= ANY (ARRAY[{}])", "> ALL (ARRAY[{}])"])
            return f"({left.sql} {form.format(values)})"
        return f"({left.sql} {'IS DISTINCT FROM' if self.chance(0.05) else rng.choice(COMPARISONS)} {right})"

    def aggregate(self, scope: Scope, is_final: bool = False, in_window: bool = False) -> Column:
        """Only a final result, on which nothing else depends, may be approximate or an array."""
        rng, doubles = self.rng, [Type.DOUBLE, Type.FRACTION] * is_final
        # The weights of the aggregates, and the types of their arguments.
        kinds: dict[str, tuple[float, Sequence[Type]]] = {
            "COUNT": (4, list(Type)),
            "MIN MAX": (4, ORDERED),
            "SUM": (4, [*EXACT, Type.DOUBLE, Type.QUOTIENT, *doubles]),
            "AVG": (2, [*EXACT, *doubles]),
            "VAR_SAMP VAR_POP STDDEV_SAMP STDDEV_POP": (1.5, [*EXACT, *doubles]),
            "BOOL_OR BOOL_AND": (1.5, [Type.BOOLEAN]),
            "BIT_AND BIT_OR": (1, [Type.INTEGER, Type.EXTREME_INTEGER]),
        }
        if not in_window:
            kinds |= {
                "STRING_AGG": (1.5, [Type.STRING]),
                "ARRAY_AGG": (3, list(Type) * is_final),
                "PERCENTILE_CONT": (1, [Type.INTEGER, Type.DOUBLE, *[Type.DECIMAL, Type.FRACTION] * is_final]),
                "PERCENTILE_DISC MODE": (1.5, ORDERED),
            }
        kinds = {names: kinds[names] for names in ("COUNT", "MIN MAX", "SUM")} if self.is_basic else kinds
        weights = [weight * bool(of_type(scope, *types)) for weight, types in kinds.values()]
        names = rng.choices(list(kinds), weights)[0]
        name, argument = rng.choice(names.split()), self.scalar(of_type(scope, *kinds[names][1]), 0.2)
        sql = self.aggregate_call(name, argument, scope, is_distinct=not in_window and self.chance(0.2))
        # The scope of a window function may have aggregates, which FILTER must not contain.
        if self.chance(0.15) and (plain := [column for column in scope if "(" not in column.sql]):
            sql += f" FILTER (WHERE {self.condition(plain)})"
        elif name == "SUM" and not in_window and argument.type in EXACT and self.chance(0.15):
            return Column(f"({sql} / COUNT(*))", Type.QUOTIENT)
        return Column(sql, aggregate_type(name, argument.type, is_final))

    def aggregate_call(self, name: str, argument: Column, scope: Scope, is_distinct: bool) -> str:
        if name in ("PERCENTILE_CONT", "PERCENTILE_DISC", "MODE"):
            fraction = "" if name == "MODE" else self.rng.choice(["0", "0.25", "0.5", "0.5", "0.75", "1"])
            return f"{name}({fraction}) WITHIN GROUP (ORDER BY {self.ordering([argument])})"
        if name == "COUNT" and not is_distinct and self.chance(0.6):
            return "COUNT(*)"
        rest = f", '{self.rng.choice([',', '', '; '])}'" if name == "STRING_AGG" else ""
        if name in ("STRING_AGG", "ARRAY_AGG"):
            rest += f" ORDER BY {self.ordering([*self.some(scope, 0, 0 if is_distinct else 1), argument])}"
        return f"{name}({'DISTINCT ' * is_distinct}{argument.sql}{rest})"

    def ordering(self, columns: Scope) -> str:
        directions, nulls = ["", "", " ASC", " DESC", " DESC"], ["", "", "", " NULLS FIRST", " NULLS LAST"]
        return ", ".join(column.sql + self.rng.choice(directions) + self.rng.choice(nulls) for column in columns)

    def total_ordering(self, columns: Scope) -> str:
        """Only equal rows tie."""
        return self.ordering(self.rng.sample(columns, len(columns)))


def aggregate_type(name: str, argument: Type, is_final: bool) -> Type:
    match name:
        case "COUNT":
            return Type.INTEGER
        case "ARRAY_AGG":
            return Type.OPAQUE
        case "PERCENTILE_CONT":
            return Type.APPROXIMATE if is_final else Type.FRACTION
        case "SUM":
            sums = {Type.INTEGER: Type.DECIMAL, Type.EXTREME_INTEGER: Type.QUOTIENT, Type.FRACTION: Type.APPROXIMATE}
            return sums.get(argument, argument)
        case _ if name.startswith(("AVG", "VAR_", "STDDEV_")):
            return Type.QUOTIENT if argument in EXACT else Type.APPROXIMATE
    return argument
