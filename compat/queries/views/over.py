"""Random window functions whose results do not depend on the order of tied rows."""

from collections.abc import Callable

from .expressions import Expressions, Scope
from .model import TIMES, Column, Type, clause, duration, of_type, window_bounds


class Over:
    """The window functions of one SELECT, whose result may use only the columns in `visible`.

    Functions that depend on the position of a row share one order, in which only equal rows tie.
    With different orders, their values could be paired in several ways among equal rows.
    """

    def __init__(self, expressions: Expressions, visible: Scope) -> None:
        self.make, self.rng, self.visible = expressions, expressions.rng, visible
        self.partition = self.partitioning()
        self.rest = [column for column in visible if column not in self.partition] or visible
        self.total = f"{self.partition_by(self.partition)} ORDER BY {expressions.total_ordering(self.rest)}".strip()
        self.names: dict[str, str] | None = {} if expressions.chance(0.2) else None

    def partitioning(self) -> list[Column]:
        bounds = window_bounds(self.visible) if self.make.chance(0.85) else []
        count = self.rng.choice([0, 0, 1] if bounds else [0, 1, 1, 1, 2])
        return list(dict.fromkeys([*bounds, *(self.make.key(self.visible) for _ in range(count))]))

    @staticmethod
    def partition_by(columns: Scope) -> str:
        return clause("PARTITION BY", (column.sql for column in columns))

    def with_ties(self, order: Scope) -> str:
        partition = self.partition if self.make.chance(0.7) else self.partitioning()
        return (self.partition_by(partition) + (f" ORDER BY {self.make.ordering(order)}" if order else "")).strip()

    def call(self, function: str, window: str, of: Type) -> Column:
        if self.names is None:
            return Column(f"{function} OVER ({window.strip()})", of)
        return Column(f"{function} OVER {self.names.setdefault(window.strip(), f'w{len(self.names) + 1}')}", of)

    def window_clause(self) -> str:
        return clause("WINDOW", (f"{name} AS ({window})" for window, name in (self.names or {}).items()))

    def rank(self) -> Column:
        name = self.rng.choice(["ROW_NUMBER", "ROW_NUMBER", "RANK", "DENSE_RANK"])
        window = self.total if name == "ROW_NUMBER" else self.with_ties(self.make.some(self.rest, 1, 2))
        return self.call(f"{name}()", window, Type.INTEGER)

    def neighbor(self) -> Column:
        value = self.make.scalar(self.visible, 0.1)
        arguments = [value.sql, str(self.rng.randint(1, 3)), self.make.literal(value.type)][: self.rng.randint(1, 3)]
        return self.call(f"{self.rng.choice(['LAG', 'LEAD'])}({', '.join(arguments)})", self.total, value.type)

    def distribution(self) -> Column:
        if self.make.chance(0.4):
            return self.call(f"NTILE({self.rng.choice([1, 2, 3, 7])})", self.total, Type.INTEGER)
        window = self.with_ties(self.make.some(self.rest, 1, 2))
        return self.call(self.rng.choice(["PERCENT_RANK()", "CUME_DIST()"]), window, Type.FRACTION)

    def framed_value(self) -> Column:
        rng, value = self.rng, self.make.scalar(self.visible, 0.1)
        calls = [
            f"FIRST_VALUE({value.sql})",
            f"LAST_VALUE({value.sql})",
            f"NTH_VALUE({value.sql}, {rng.randint(1, 3)})",
        ]
        calls += [f"STRING_AGG({value.sql}, ',')"] * (value.type == Type.STRING)
        frame = rng.choice(["", self.extent("ROWS"), self.extent("ROWS"), self.extent("GROUPS")])
        return self.call(rng.choice(calls), f"{self.total} {frame}", value.type)

    def extent(self, unit: str, offset: Callable[[int], str] | None = str) -> str:
        """A frame clause. Without `offset`, each bound is unbounded or the current row."""
        # A bound is the distance from the current row.
        starts, ends = (
            ([None, -5, -3, -2, -1, 0, 1], [-2, -1, 0, 0, 1, 2, 5, None]) if offset else ([None, 0], [0, None])
        )
        start = self.rng.choice(starts)
        end = self.rng.choice([bound for bound in ends if start is None or bound is None or bound >= start])

        def bound(distance: int | None, unbounded: str) -> str:
            if distance is None:
                return f"UNBOUNDED {unbounded}"
            direction = "PRECEDING" if distance < 0 else "FOLLOWING"
            return f"{offset(abs(distance))} {direction}" if distance and offset else "CURRENT ROW"

        first, last = bound(start, "PRECEDING"), bound(end, "FOLLOWING")
        sql = f"{unit} {first}" if end == 0 and self.make.chance(0.3) else f"{unit} BETWEEN {first} AND {last}"
        return sql + f" EXCLUDE {self.rng.choice(['CURRENT ROW', 'GROUP', 'TIES'])}" * self.make.chance(0.1)

    def frame(self) -> str:
        rng, kind = self.rng, self.rng.randrange(10)
        if kind == 0:
            return self.with_ties([])
        if kind < 5:
            return f"{self.total} {self.extent('ROWS')}"
        candidates = of_type(self.visible, Type.INTEGER, *TIMES, Type.EXTREME_INTEGER)
        if kind < 8 or not candidates:
            frame = ["", self.extent("RANGE", None), self.extent("GROUPS")][kind % 3]
            return f"{self.with_ties(self.make.some(self.rest, 1, 2))} {frame}"
        order = rng.choice(of_type(candidates, *TIMES) or candidates)

        def offset(size: int) -> str:
            return duration(size, order.type) if order.type in TIMES else str(size)

        return f"{self.with_ties([order])} {self.extent('RANGE', offset)}"

    def function(self, is_final: bool) -> Column:
        if self.make.chance(0.55):
            return self.rng.choices([self.rank, self.neighbor, self.distribution, self.framed_value], [2, 3, 2, 4])[0]()
        aggregate = self.make.aggregate(self.visible, is_final, in_window=True)
        return self.call(aggregate.sql, self.frame(), aggregate.type)
