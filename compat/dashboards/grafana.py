"""The queries that Grafana sends when it opens a dashboard."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from .prometheus import Prometheus

VARIABLE = re.compile(r"\$(\w+)|\$\{(\w+)(?::\w+)?\}|\[\[(\w+)\]\]")
BUILT_IN = {"__rate_interval": "1m", "__interval": "1m", "__range": "5m"}
# Queries of the JVM, of processes and of Kubernetes are not Kafka's.
KAFKA_METRIC = re.compile(r"(?<![\w$])(?<!\$\{)kafka_\w+\b(?!\s*[=!])")


@dataclass(frozen=True)
class Query:
    panel: str
    text: str


def queries(container: Mapping[str, Any]) -> Iterator[Query]:
    """The visible queries of Kafka's metrics in a dashboard or a row, without their variables replaced."""
    for panel in container.get("panels", []):
        yield from queries(panel)
        for target in panel.get("targets", []):
            if not target.get("hide") and KAFKA_METRIC.search(target.get("expr", "")):
                yield Query(panel.get("title", ""), target["expr"])


def interpolate(text: str, variables: Mapping[str, str]) -> str:
    return VARIABLE.sub(lambda match: variables.get(match[match.lastindex or 0], match[0]), text)


def options(query: str, regex: str, prometheus: Prometheus) -> list[str]:
    if call := re.fullmatch(r"label_values\((?:(.+),)?\s*(\w+)\s*\)", query.strip()):
        values = prometheus.label_values(call[2], call[1])
    elif call := re.fullmatch(r"query_result\((.+)\)", query.strip()):
        values = [
            labels.pop("__name__", "")
            + "{"
            + ", ".join(f'{name}="{it}"' for name, it in labels.items())
            + f"}} {value}"
            for labels, value in prometheus.instant(call[1], "steady")
        ]
    else:
        raise ValueError(f"unsupported query of a variable: {query}")
    if regex:
        matches = filter(None, (re.search(regex.strip("/"), value) for value in values))
        values = [match[1] if match.groups() else match.string for match in matches]
    return sorted(set(values))


def selection(variable: Mapping[str, Any], values: list[str]) -> str:
    """Grafana selects "All" if the variable offers it, and otherwise the first value."""
    if not variable.get("includeAll"):
        return values[0] if values else ""
    escaped = [re.sub(r"[$^*{}\[\]'+?.()|\\]", r"\\\\\g<0>", value) for value in values]
    return str(variable.get("allValue") or f"({'|'.join(escaped)})")


def variables(dashboard: Mapping[str, Any], prometheus: Prometheus) -> dict[str, str]:
    chosen = dict(BUILT_IN)
    for variable in dashboard.get("templating", {}).get("list", []):
        if variable["type"] == "query":
            query = variable["query"] if isinstance(variable["query"], str) else variable["query"]["query"]
            values = options(interpolate(query, chosen), interpolate(variable.get("regex") or "", chosen), prometheus)
            chosen[variable["name"]] = selection(variable, values)
    return chosen
