"""The results of the checks on one server, and their comparison with Apache Kafka's."""

import json
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from pathlib import Path

# Part of the cache key. Increase it when a change to the actions, properties or checks can change Kafka's outcome.
VERSION = 1


class Check(StrEnum):
    STAY_UP = "stay up"
    SHUT_DOWN = "shut down"
    ADMINISTER = "administer"
    READ = "read"
    READ_WITHOUT_ERROR = "read without an error"
    SEEK = "seek by offset and timestamp"
    PRODUCE = "produce"
    TRANSACT = "run transactions"
    REPLICATE = "have all replicas in sync"
    ELECT = "elect the preferred leader"
    READ_AGAIN = "read after writing"
    COMPACT = "compact"
    JOIN = "consume in a group"
    FETCH_OFFSETS = "fetch offsets"
    COMMIT = "commit offsets"
    CORRECT_RECORDS = "return only correct records"
    REPORT_LOSS = "report lost records"


# Ottla must pass these whatever Kafka does.
UNCONDITIONAL = (Check.CORRECT_RECORDS, Check.REPORT_LOSS)


@dataclass
class Result:
    step: int
    # A partition or a node.
    subject: str
    check: str
    error: str = ""
    # The entry of `exceptions.py` that allows the error.
    exception: str = ""
    # The IDs of the records that an incomplete read has returned and omitted.
    returned: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)


class Outcome:
    def __init__(self) -> None:
        self.results: dict[tuple[int, str, str], Result] = {}

    def add(self, result: Result) -> None:
        self.results[result.step, result.subject, result.check] = result

    def counterpart(self, result: Result) -> Result | None:
        return self.results.get((result.step, result.subject, result.check))

    def is_better_than(self, result: Result) -> bool:
        """Whether Ottla's result is a difference, given that this is Kafka's outcome."""
        if not result.error:
            return False
        if result.check in UNCONDITIONAL:
            return True
        own = self.counterpart(result)
        return own is not None and (not own.error or not set(own.returned).isdisjoint(result.missing))

    def save(self, file: Path) -> None:
        file.write_text("".join(json.dumps(asdict(result)) + "\n" for result in self.results.values()))

    @staticmethod
    def load(file: Path) -> Outcome:
        outcome = Outcome()
        for line in file.read_text().splitlines():
            outcome.add(Result(**json.loads(line)))
        return outcome
