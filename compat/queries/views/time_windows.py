"""TUMBLE, HOP and SESSION, and their equivalents in PostgreSQL."""

from dataclasses import dataclass

from .data import Source
from .model import Column, Type, alternatives, duration, interval


@dataclass(frozen=True)
class TimeWindow:
    function: str
    # The size of a window, or the gap between sessions.
    size_s: int
    # Equal to the size, except for HOP.
    slide_s: int
    is_short: bool = False
    # The PARTITION BY of SESSION.
    key: str | None = None

    def over(self, source: Source, time: Column) -> str:
        return alternatives(self.ottla(source.name, time), self.postgresql(source, time))

    def ottla(self, source: str, time: Column) -> str:
        sizes = f"{interval(self.slide_s)}, " * (self.function == "HOP") + interval(self.size_s)
        if self.is_short:
            return f"{self.function}({source}, {time.sql}, {sizes})"
        partition = f" PARTITION BY {self.key}" if self.key else ""
        return f"TABLE({self.function}(TABLE {source}{partition}, DESCRIPTOR({time.sql}), {sizes}))"

    def postgresql(self, source: Source, time: Column) -> str:
        t, size, slide = time.sql, duration(self.size_s, time.type), duration(self.slide_s, time.type)
        rows = f"(SELECT * FROM {source.name} WHERE {t} IS NOT NULL) AS timed"
        if self.function == "SESSION":
            key = self.key or "TRUE IS TRUE"
            ordered, session = f"OVER (PARTITION BY {key} ORDER BY {t})", f"OVER (PARTITION BY {key}, number)"
            rows = f"(SELECT *, COALESCE({t} - LAG({t}) {ordered} > {size}, TRUE) AS is_first FROM {rows}) AS marked"
            rows = f"(SELECT *, SUM(is_first::INT) {ordered} AS number FROM {rows}) AS numbered"
            start, end = f"MIN({t}) {session}", f"MAX({t}) {session} + {size}"
        else:
            rows += f", generate_series(0, {self.size_s // self.slide_s - 1}) AS step"
            latest = f"date_bin({slide}, {t}, 'epoch')" if time.type == Type.TIMESTAMP else f"{t} - {t} % {slide}"
            start = f"{latest} - step * {slide}"
            end = f"{start} + {size}"
        return f"(SELECT {', '.join(source.types)}, {start} AS window_start, {end} AS window_end FROM {rows})"
