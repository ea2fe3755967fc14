"""Computes the expected results in DuckDB, and compares results as multisets."""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime
from decimal import Decimal
from typing import Any

import duckdb

from .data import ROUNDS, DataSet, Value
from .model import NUMBERS, Column, Type, for_duckdb, of_type

Row = tuple[Any, ...]
# Expressions over such numbers cannot overflow an INT.
MAX_NUMBER = 1_000_000
SHOWN_ROWS = 8


def constant(value: Value, sql_type: str) -> str:
    if value is None:
        return "NULL"
    return f"epoch_ms({value})" if sql_type == "TIMESTAMP" else f"'{value}'"


class Oracle:
    """Has a schema for the contents of the sources after each round."""

    def __init__(self, data: DataSet, reverse: bool = False) -> None:
        self.database = duckdb.connect(config={"threads": 1})
        self.with_clauses: list[str] = []
        for number in range(1, ROUNDS):
            self.database.execute(f"CREATE SCHEMA round{number}; USE round{number}")
            for source in data.sources:
                types = source.types.items()
                self.database.execute(f"CREATE TABLE {source.name} ({', '.join(' '.join(pair) for pair in types)})")
                rows = [", ".join(constant(row[name], sql) for name, sql in types) for row in source.rows(number)]
                if rows:
                    values = "), (".join(reversed(rows) if reverse else rows)
                    self.database.execute(f"INSERT INTO {source.name} VALUES ({values})")

    def rows(self, sql: str, after_round: int = ROUNDS - 1) -> list[Row]:
        return self.database.execute(f"USE round{after_round}; {for_duckdb(sql)}").fetchall()

    @contextmanager
    def assuming(self, with_clause: str) -> Iterator[None]:
        """Lets `size` measure queries that use the names of a WITH clause."""
        self.with_clauses.append(with_clause)
        try:
            yield
        finally:
            self.with_clauses.pop()

    def size(self, sql: str, columns: Iterable[Column] = ()) -> int | None:
        """The final number of rows, or None if the numbers are too large or DuckDB cannot run the query."""
        largest = "".join(f", MAX(ABS({column.sql}))" for column in of_type(columns, *NUMBERS))
        for with_clause in reversed(self.with_clauses):
            sql = f"{with_clause}SELECT * FROM ({sql})" if with_clause else sql
        try:
            count, *numbers = self.rows(f"SELECT COUNT(*){largest} FROM ({sql})")[0]
        except duckdb.OutOfRangeException, duckdb.NotImplementedException:
            return None
        return None if any(number and number > MAX_NUMBER for number in numbers) else int(count)


def normalized(value: Any, of: Type) -> Any:
    """Gives a value from DuckDB the same form as one from JSON. A value of the wrong type equals no right one."""
    if isinstance(value, bool) != (of == Type.BOOLEAN) and value is not None:
        return f"{value!r} of the wrong type"
    if isinstance(value, str) and of == Type.TIMESTAMP:
        with suppress(ValueError):
            value = datetime.fromisoformat(value)
    if isinstance(value, datetime):
        return value.isoformat(timespec="milliseconds")
    return float(value) if isinstance(value, Decimal) else value


def is_close(left: Any, right: Any) -> bool:
    if isinstance(left, int | float) and isinstance(right, int | float):
        return math.isclose(left, right, rel_tol=1e-9, abs_tol=1e-9)
    return bool(left == right)


def difference(columns: Sequence[Column], actual: Sequence[Sequence[Any]], expected: Sequence[Row]) -> str:
    """Empty if the rows agree."""
    types = [column.type for column in columns]
    if wrong := [row for row in actual if len(row) != len(types)]:
        return f"expected {len(types)} columns, but got {wrong[0]}"

    def exact_part(row: Row) -> Row:
        return tuple(value for value, of in zip(row, types, strict=True) if of != Type.AVERAGE)

    got, wanted = (
        Counter(tuple(map(normalized, row, types, strict=True)) for row in rows) for rows in (actual, expected)
    )
    missing, extra = wanted - got, got - wanted
    candidates = defaultdict(list)
    for row in missing:
        candidates[exact_part(row)].append(row)
    for row in extra:
        for other in candidates[exact_part(row)]:
            if all(map(is_close, row, other, strict=True)):
                matched = min(extra[row], missing[other])
                extra[row] -= matched
                missing[other] -= matched
    if not missing.total() and not extra.total():
        return ""
    lines = [f"{len(actual)} rows instead of {len(expected)}; columns: {', '.join(column.sql for column in columns)}"]
    for label, rows in (("missing", +missing), ("extra", +extra)):
        lines += [f"{label}: {rows[row]} x {row}" for row in sorted(rows, key=repr)[:SHOWN_ROWS]]
        lines += [f"{label}: {len(rows) - SHOWN_ROWS} more distinct rows"] * (len(rows) > SHOWN_ROWS)
    return "\n".join(lines)
