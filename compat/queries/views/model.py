"""Typed columns and relations, and SQL text that may differ between Ottla and PostgreSQL."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import Enum, auto

ALTERNATIVES = re.compile("\x01([^\x01-\x03]*)\x02([^\x01-\x03]*)\x03")


class Type(Enum):
    """Values of one type can be compared and combined, whatever their width or scale."""

    INTEGER = auto()
    # A multiple of 0.25, so that sums are exact in any order.
    DOUBLE = auto()
    # Any other small double.
    FRACTION = auto()
    # A small numeric, or the sum of integers.
    DECIMAL = auto()
    # A numeric of any scale. It is not divided, because equal values could have quotients of different lengths.
    QUOTIENT = auto()
    # Values up to the limits of their SQL types.
    EXTREME_INTEGER = auto()
    EXTREME_DECIMAL = auto()
    EXTREME_DOUBLE = auto()
    STRING = auto()
    BOOLEAN = auto()
    TIMESTAMP = auto()
    # A TIMESTAMPTZ.
    INSTANT = auto()
    # A BIGINT that holds milliseconds since the epoch.
    MILLIS = auto()
    # A double that depends on the order of a sum, and is compared with a tolerance.
    APPROXIMATE = auto()
    # A result that no expression uses, such as an array.
    OPAQUE = auto()


NUMBERS = (Type.INTEGER, Type.DOUBLE, Type.DECIMAL)
TIMES = (Type.TIMESTAMP, Type.MILLIS)


class Role(Enum):
    NONE = auto()
    # A column of a source that has few values, so that it is suitable for joins and groups.
    KEY = auto()
    EVENT_TIME = auto()
    WINDOW_START = auto()
    WINDOW_END = auto()


@dataclass(frozen=True)
class Column:
    """A name in a relation, or an expression in a SELECT."""

    sql: str
    type: Type
    role: Role = Role.NONE


@dataclass(frozen=True)
class Relation:
    sql: str
    columns: tuple[Column, ...]
    # The number of rows after all input.
    rows: int
    is_query: bool = True
    # False for an undeclared topic, whose * also has columns for the record.
    allows_star: bool = True

    @property
    def is_ordered(self) -> bool:
        """Whether a query ends with a total order."""
        return bool(re.search(r" LIMIT \d+( OFFSET \d+)?$", self.sql))

    def aliased(self, alias: str) -> From:
        scope = [Column(f"{alias}.{column.sql}", column.type, column.role) for column in self.columns]
        sql = f"({self.sql}) AS {alias}" if self.is_query else f"{self.sql} {alias}"
        return From(sql, scope, self.rows, star=self.columns if self.allows_star else ())


@dataclass(frozen=True)
class From:
    sql: str
    scope: list[Column]
    rows: int
    # The conditions of a comma join.
    where: tuple[str, ...] = ()
    # The columns of SELECT *, if it may be used.
    star: tuple[Column, ...] = ()

    def qualified(self) -> From:
        """Omits the columns of USING, whose names could mean something else in a subquery."""
        return replace(self, scope=[column for column in self.scope if "." in column.sql])


def of_type(scope: Iterable[Column], *types: Type) -> list[Column]:
    return [column for column in scope if column.type in types]


def of_role(scope: Iterable[Column], *roles: Role) -> list[Column]:
    return [column for column in scope if column.role in roles]


def window_bounds(scope: Iterable[Column]) -> list[Column]:
    return of_role(scope, Role.WINDOW_START, Role.WINDOW_END)


def listed(columns: Iterable[Column]) -> str:
    return ", ".join(column.sql for column in columns)


def clause(keyword: str, parts: Iterable[str], separator: str = ", ") -> str:
    """Empty if there are no parts, and otherwise starts with a space."""
    text = separator.join(parts)
    return f" {keyword} {text}" if text else ""


def interval(seconds: int) -> str:
    return f"INTERVAL '{seconds}' SECOND"


def duration(seconds: int, of: Type) -> str:
    """An amount that can be added to a time of this type."""
    return interval(seconds) if of == Type.TIMESTAMP else str(seconds * 1000)


def alternatives(ottla: str, postgresql: str) -> str:
    """Text for which `for_ottla` and `for_postgresql` each select their own part."""
    return f"\x01{for_ottla(ottla)}\x02{for_postgresql(postgresql)}\x03"


def for_ottla(sql: str) -> str:
    return ALTERNATIVES.sub(r"\1", sql)


def for_postgresql(sql: str) -> str:
    return ALTERNATIVES.sub(r"\2", sql)
