"""TUMBLE, HOP and SESSION, and their equivalents in DuckDB."""

from dataclasses import dataclass

from .model import Column, Type, alternatives, interval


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

    def over(self, source: str, time: Column) -> str:
        return alternatives(self.ottla(source, time), self.duckdb(source, time))

    def ottla(self, source: str, time: Column) -> str:
        sizes = f"{interval(self.slide_s)}, " * (self.function == "HOP") + interval(self.size_s)
        if self.is_short:
            return f"{self.function}({source}, {time.sql}, {sizes})"
        partition = f" PARTITION BY {self.key}" if self.key else ""
        return f"TABLE({self.function}(TABLE {source}{partition}, DESCRIPTOR({time.sql}), {sizes}))"

    def duckdb(self, source: str, time: Column) -> str:
        # epoch_ms converts in both directions.
        convert = "epoch_ms" if time.type == Type.TIMESTAMP else ""
        size, slide = self.size_s * 1000, self.slide_s * 1000
        rows = f"(SELECT *, {convert}({time.sql}) AS t FROM {source} WHERE {time.sql} IS NOT NULL)"
        if self.function == "SESSION":
            key = self.key or "NULL"
            ordered, session = f"OVER (PARTITION BY {key} ORDER BY t)", f"OVER (PARTITION BY {key}, n)"
            rows = f"(SELECT *, COALESCE(t - LAG(t) {ordered} > {size}, TRUE) AS is_first FROM {rows})"
            rows = f"(SELECT * EXCLUDE (is_first), SUM(is_first::INT) {ordered} AS n FROM {rows})"
            start, end = f"MIN(t) {session}", f"MAX(t) {session} + {size}"
        else:
            rows += f", range({size // slide}) AS steps(n)"
            start = f"t - t % {slide} - n * {slide}"
            end = f"{start} + {size}"
        bounds = f"{convert}({start}) AS window_start, {convert}({end}) AS window_end"
        return f"(SELECT * EXCLUDE (t, n), {bounds} FROM {rows})"
