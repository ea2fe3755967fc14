"""Shortens a history while it still shows a fault."""

import time
from collections.abc import Callable
from dataclasses import replace

from .history import CAPTURE, SINKS, Change, Control, History, Step
from .oracle import Fault, mentions


def is_valid(steps: tuple[Step, ...], original: tuple[Step, ...]) -> bool:
    """Tables must be created before they are used, and not be altered during the initial snapshot."""
    changes = [step for step in steps if isinstance(step, Change)]
    creations = {table: step for step in reversed(original) if isinstance(step, Change) for table in step.tables}
    if not changes or any(creations[table] not in changes for change in changes for table in change.tables):
        return False
    end = steps.index(Control.CHECK) if Control.CHECK in steps else len(steps)
    start = next((at for at, step in enumerate(steps) if step in (Control.START, Control.FIRST_RECORD)), end)
    return all(step in original[: original.index(Control.CHECK)] for step in steps[start:end])


def shrink(history: History, fault: Fault, reproduces: Callable[[History], bool], seconds: float) -> History:
    """Removes other sinks, other tables, and then ever shorter runs of steps, until the time is up."""
    deadline, original = time.monotonic() + seconds, history.steps

    def accept(candidate: History) -> bool:
        nonlocal history
        is_worthwhile = time.monotonic() < deadline and candidate != history and is_valid(candidate.steps, original)
        if is_worthwhile and reproduces(candidate):
            history = candidate
        return history is candidate

    sinks = tuple(sink for sink in history.settings.sinks if sink == fault.connector)
    accept(replace(history, settings=replace(history.settings, sinks=sinks)))
    if fault.connector in (CAPTURE, *SINKS):
        accept(replace(history, settings=replace(history.settings, polling=None, prepared=(), has_mirror=False)))
    tables = {table for table in history.tables if mentions(fault.table or fault.detail, table)}
    own = tuple(step for step in history.steps if isinstance(step, Control) or tables.issuperset(step.tables))
    accept(replace(history, steps=own))
    length = len(history.steps)
    while length > 1 and time.monotonic() < deadline:
        length = (min(length, len(history.steps)) + 1) // 2
        for end in range(len(history.steps), 0, -length):
            accept(replace(history, steps=history.steps[: max(end - length, 0)] + history.steps[end:]))
    return history
