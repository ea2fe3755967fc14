"""Random window functions whose results do not depend on the order of tied rows."""

from .expressions import Expressions, Scope
from .model import TIMES, Column, Type, clause, interval, of_type, window_bounds


class Over:
    """The window functions of one SELECT, whose result may use only the columns in `visible`.

    Functions that depend on the position of a row share one order, in which only equal rows tie.
    With different orders, their values could be paired in several ways among equal rows.
    """

    def __init__(self, expressions: Expressions, visible: Scope) -> None:
        self.make, self.rng, self.visible = expressions, expressions.rng, visible
        self.partition = self.partitioning()
        rest = [column for column in visible if column not in self.partition] or visible
        self.total = f"{self.partition_by(self.partition)} ORDER BY {expressions.total_ordering(rest)}".strip()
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
        window = self.total if name == "ROW_NUMBER" else self.with_ties(self.make.some(self.visible, 1, 2))
        return self.call(f"{name}()", window, Type.INTEGER)

    def neighbor(self) -> Column:
        value = self.make.scalar(self.visible, 0.1)
        arguments = [value.sql, str(self.rng.randint(1, 3)), self.make.literal(value.type)][: self.rng.randint(1, 3)]
        return self.call(f"{self.rng.choice(['LAG', 'LEAD'])}({', '.join(arguments)})", self.total, value.type)

    def frame(self) -> str:
        rng, kind = self.rng, self.rng.randrange(9)
        if kind == 0:
            return self.with_ties([])
        if kind == 1:
            return self.with_ties(self.make.some(self.visible, 1, 2))
        if kind == 2:
            return f"{self.total} ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING"
        if kind < 6:
            # A bound is the distance from the current row.
            start = rng.choice([None, -5, -3, -2, -1, 0])
            end = rng.choice([bound for bound in (-2, -1, 0, 0, 1, 2) if start is None or bound >= start])
            return f"{self.total} ROWS BETWEEN {row_bound(start)} AND {row_bound(end)}"
        candidates = of_type(self.visible, Type.INTEGER, *TIMES)
        if kind == 6 or not candidates:
            order, offset = self.make.some(self.visible, 1, 2), "UNBOUNDED"
        else:
            order, size = [rng.choice(of_type(candidates, *TIMES) or candidates)], rng.choice([0, 1, 2, 5, 5, 10])
            offset = {Type.TIMESTAMP: interval(size), Type.MILLIS: str(size * 1000)}.get(order[0].type, str(size))
        return f"{self.with_ties(order)} RANGE BETWEEN {offset} PRECEDING AND CURRENT ROW"

    def function(self, allows_average: bool) -> Column:
        kind = self.rng.random()
        if kind < 0.15:
            return self.rank()
        if kind < 0.4:
            return self.neighbor()
        aggregate = self.make.aggregate(self.visible, allows_average, modifiers=False)
        return self.call(aggregate.sql, self.frame(), aggregate.type)


def row_bound(distance: int | None) -> str:
    if distance is None:
        return "UNBOUNDED PRECEDING"
    return f"{abs(distance)} {'PRECEDING' if distance < 0 else 'FOLLOWING'}" if distance else "CURRENT ROW"
