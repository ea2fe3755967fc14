"""Generates SELECT statements from the syntax that Ottla and DuckDB share."""

import re
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from random import Random
from typing import Any

from query_data import COLUMNS, FIRST_TIMESTAMP_MS, METADATA, Source, iso, quoted
from query_spellings import as_regexp_matches, of_text, of_time, regex_match

OPERATORS = ["=", "<>", "<", "<=", ">", ">="]
# Aggregates whose results are compared with a tolerance.
INEXACT = ("AVG", "MEDIAN", "PERCENTILE_CONT", "STDDEV", "VAR")
NUMBERS = ["id", "qty", "big", "price", "total", "ratio"]
# Expressions by the column that they need. None of them overflows or divides by zero.
NUMERIC_EXPRESSIONS = {
    "qty": ["qty % 3", "qty / 2", "-qty", "ABS(qty)", "COALESCE(qty, 0)", "id + qty", "CAST(qty AS DOUBLE)"],
    "price": ["price * qty", "price + total", "price - 0.005", "price * 1.19", "ABS(price)", "price::INT"],
    "ratio": ["ratio * qty", "ratio + 1", "(ratio::DOUBLE * 512)::BIGINT"],
    "paid": ["CASE WHEN paid THEN 1 ELSE 0 END", "CASE WHEN qty > 2 THEN qty END"],
    "address": ["address->zip"],
}
OTHER_EXPRESSIONS = {
    "item": ["COALESCE(item, region)", "CONCAT(region, '/', item)", "NULLIF(item, 'tea')", "(item IS NULL)"],
    "qty": ["(qty > 2)", "(qty NOT IN (1, 2))", "(region || item)"],
    "region": ["UCASE(region)", "SUBSTRING(region, 2, 2)", "LEN(region)", "CAST(big AS VARCHAR)"],
    "seen": ["CAST(seen AS DATE)"],
}


@dataclass
class Query:
    source: Source
    # Without LIMIT. MS('…') marks an ISO time that is compared with ROWTIME.
    text: str
    is_ordered: bool = False
    limit: int | None = None
    # The positions of the columns with an inexact aggregate.
    averages: list[int] = field(default_factory=list)
    # Without FROM, only subqueries read the source, and the summary does not count their records.
    has_from: bool = True

    def for_ottla(self) -> str:
        text = re.sub(r"MS\((.*?)\)", r"\1", self.text)
        return text + ("" if self.limit is None else f" LIMIT {self.limit}")

    def for_duckdb(self) -> str:
        text = as_regexp_matches(self.text).replace("MS(", "epoch_ms(TIMESTAMP ").replace("address->", "address.")
        text = text.replace("SELECT * ", f"SELECT * EXCLUDE ({', '.join(METADATA)}) ")
        return text + (f" LIMIT {self.limit}" if self.is_ordered and self.limit is not None else "")


class Generator:
    def __init__(self, source: Source, r: Random, pull_only: bool = True) -> None:
        """Without `pull_only`, expressions and conditions are valid in every kind of query."""
        self.source, self.r, self.pull_only = source, r, pull_only
        self.columns = [name for name in source.columns if name != "address"]
        # As in ksqlDB, a table's state has no partitions or offsets.
        self.metadata = METADATA[:1] if source.is_table else METADATA

    def chance(self, probability: float) -> bool:
        return self.r.random() < probability

    def scalar_subquery(self, column: str) -> str:
        """Has the type of the column. It can be null, and can contain another subquery."""
        r, name = self.r, self.source.name
        where = f" WHERE {self.condition(0)}" if self.chance(0.5) else ""
        return r.choice(
            [
                f"(SELECT {r.choice(['MIN', 'MAX'])}({column}) FROM {name}{where})",
                f"(SELECT {column} FROM {name}{where} ORDER BY id DESC LIMIT 1 OFFSET {r.choice([0, 3, 999])})",
                f"(SELECT {column} FROM {name} WHERE id = {r.randrange(150)})",
                f"(WITH w AS (SELECT {column} FROM {name}{where}) SELECT MAX({column}) FROM w)",
                f"(SELECT (SELECT MIN({column}) FROM {name}))",
            ]
        )

    def expression(self, is_numeric: bool = False) -> str:
        if not is_numeric and self.chance(0.3):
            return of_time(self.r) if "seen" in self.columns and self.chance(0.6) else of_text(self.r)
        if self.chance(0.7):
            return self.r.choice([name for name in self.columns + self.metadata if not is_numeric or name in NUMBERS])
        choices = NUMERIC_EXPRESSIONS if is_numeric else NUMERIC_EXPRESSIONS | OTHER_EXPRESSIONS
        return self.r.choice([text for name in self.source.columns for text in choices.get(name, [])])

    def expressions(self, most: int) -> list[str]:
        return list(dict.fromkeys(self.expression() for _ in range(self.r.randint(1, most))))

    def literal(self, column: str) -> str:
        """Usually a value that occurs, so that it matters whether a bound is inclusive."""
        value: Any = self.r.choice(self.source.rows)[column] if self.source.rows else None
        if column in METADATA:
            value = (FIRST_TIMESTAMP_MS if value is None else value) + self.r.choice([0, 0, 0, 0, 1, -1, 10**6])
            if column == "rowtime" and self.chance(0.4):
                return f"MS('{iso(datetime.fromtimestamp(value / 1000, UTC).replace(tzinfo=None))}')"
        elif value is None:
            value = COLUMNS[column].generate(self.r)
        if isinstance(value, date):
            return f"{self.r.choice(['', COLUMNS[column].sql + ' '])}'{iso(value)}'"
        if isinstance(value, str):
            return quoted(value)
        return f"{value:f}" if isinstance(value, Decimal) else str(value)

    def predicate(self) -> str:
        r = self.r
        column = r.choice(self.metadata if self.chance(0.35) else self.columns)
        negation, operator = "NOT " if self.chance(0.3) else "", r.choice(OPERATORS)
        a, b, c = (self.literal(column) for _ in range(3))
        if self.chance(0.1):
            return f"{column} IS {r.choice(['', 'NOT '])}NULL"
        if column == "paid":
            return r.choice([f"{negation}paid", f"(paid = {a})", f"(paid <> {a})"])
        if self.pull_only and self.chance(0.1):
            return f"({column} {operator} {self.scalar_subquery(column)})"
        if column in ("item", "region") and self.chance(0.3):
            return regex_match(r, column)
        if column == "item" and self.chance(0.5):
            like = r.choice(["LIKE", "ILIKE"])
            return f"item {negation}{like} '{r.choice(['tea%', '%a%', '_ea', '%', '%ü%', '東_', 'a_b'])}'"
        comparison = r.choice(
            [
                f"{column} {operator} {a}",
                f"{column} {operator} {b}",
                f"{a} {operator} {column}",
                f"{column} {negation}BETWEEN {min(a, b)} AND {max(a, b)}",
                f"{column} {negation}IN ({a}, {b}, {c})",
                f"{column} {negation}IN ({a}, NULL)",
                f"id {negation}IN (qty, {r.randrange(150)})",
                f"id {negation}BETWEEN qty AND {r.randrange(150)}",
                f"{self.expression(is_numeric=True)} {operator} qty",
            ]
        )
        if self.chance(0.1):
            return f"(({comparison}) IS {r.choice(['NULL', 'FALSE', 'NOT TRUE', 'NOT FALSE'])})"
        return f"{'NOT ' * self.chance(0.15)}({comparison})"

    def condition(self, depth: int = 2) -> str:
        if depth == 0 or self.chance(0.5):
            return self.predicate()
        text = f"({self.condition(depth - 1)} {self.r.choice(['AND', 'OR'])} {self.condition(depth - 1)})"
        return f"NOT {text}" if self.chance(0.2) else text

    def aggregate(self) -> str:
        call = self.statistic() if self.chance(0.25) else self.basic_aggregate()
        if self.chance(0.2):
            return f"{call} FILTER (WHERE {self.condition(1)})"
        return call

    def statistic(self) -> str:
        r = self.r
        value, fraction = r.choice(["qty", "ratio", "id"]), r.choice([0.07, 0.25, 0.5, 0.9, 1.0])
        function = r.choice(["MEDIAN", "STDDEV", "STDDEV_SAMP", "STDDEV_POP", "VARIANCE", "VAR_POP"])
        order = f"WITHIN GROUP (ORDER BY {value}{r.choice(['', ' DESC'])})"
        return r.choice([f"{function}({value})", f"PERCENTILE_{r.choice(['CONT', 'DISC'])}({fraction}) {order}"])

    def basic_aggregate(self) -> str:
        function = self.r.choice(["*", "COUNT", "SUM", "SUM", "AVG", "MIN", "MAX"])
        if function == "*":
            return "COUNT(*)"
        return f"{function}({'DISTINCT ' * self.chance(0.2)}{self.expression(function in ('SUM', 'AVG'))})"

    def reference(self, items: list[str], index: int) -> str:
        return self.r.choice([items[index], f"c{index}", str(index + 1)])

    def having(self, items: list[str]) -> str:
        aliases = [f"c{index}" for index, item in enumerate(items) if item.startswith(("COUNT", "SUM"))]
        subject = self.r.choice(["COUNT(*)", "SUM(qty)", "MAX(qty) - MIN(qty)", *aliases])
        return f" HAVING {subject} {self.r.choice(OPERATORS)} {self.r.randrange(12)}"

    def order(self, keys: list[str]) -> str:
        directions, nulls = ["", " ASC", " DESC", " DESC"], ["", "", " NULLS FIRST", " NULLS LAST"]
        return " ORDER BY " + ", ".join(key + self.r.choice(directions) + self.r.choice(nulls) for key in keys)

    def subquery(self) -> str:
        """Has the columns of the source, and some of its rows."""
        clauses = self.r.choice(["", f" WHERE {self.condition(1)}", " ORDER BY id DESC LIMIT 90 OFFSET 7"])
        return f"(SELECT {', '.join(self.source.columns + METADATA)} FROM {self.source.name}{clauses})"

    def query(self) -> Query:
        r = self.r
        if self.chance(0.04):
            values = [self.scalar_subquery(column) for column in r.sample(self.columns + self.metadata, 2)]
            text = f"SELECT {values[0]} AS c0, {values[1]} AS c1, {r.randint(-9, 9)} / 2 AS c2"
            return Query(self.source, text, has_from=False)
        shape = r.choices(["star", "rows", "distinct", "total", "groups"], [1, 4, 2, 4, 8])[0]
        is_ordered, is_plain = shape != "total" and self.chance(0.6), shape in ("star", "rows")
        items = [] if shape in ("star", "total") else self.expressions(5 if is_plain else 3)
        clauses = f" WHERE {self.condition()}" if self.chance(0.75) else ""
        if shape == "groups":
            clauses += " GROUP BY " + ", ".join(self.reference(items, index) for index in range(len(items)))
        if shape in ("total", "groups"):
            items += [self.aggregate() for _ in range(r.randint(0 if items else 1, 4))]
            clauses += self.having(items) if self.chance(0.25) else ""
        averages = [index for index, item in enumerate(items) if item.startswith(INEXACT)]
        if is_ordered:
            # The keys identify a row, so only one order is correct. Some keys are not in the select list.
            keys = [self.reference(items, index) for index in range(len(items)) if index not in averages]
            keys += [self.expression(), "id"] if is_plain else ["COUNT(qty)"] if shape == "groups" else []
            clauses += self.order(r.sample(keys, len(keys)))
            clauses += f" OFFSET {r.choice([0, 1, 5, 500])}" if self.chance(0.2) else ""
        if items and self.chance(0.1):
            items.append(self.scalar_subquery(r.choice(self.columns)))
        selected = ", ".join(f"{item} AS c{index}" for index, item in enumerate(items)) or "*"
        prefix, source = "", self.source.name
        if shape != "star" and self.chance(0.2):
            prefix, source = r.choice([("", self.subquery()), (f"WITH part AS {self.subquery()} ", "part")])
        text = f"{prefix}SELECT {'DISTINCT ' * (shape == 'distinct')}{selected} FROM {source}{clauses}"
        limit = r.choice([0, 1, 1, 3, 3, 10, 10, 50, 1000]) if self.chance(0.35) else None
        return Query(self.source, text, is_ordered, limit, averages)
