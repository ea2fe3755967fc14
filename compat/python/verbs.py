"""Common code of the programs that `cargo xtask chaos` controls through their standard input."""

import faulthandler
import os
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import NoReturn

sys.path.append(str(Path(__file__).resolve().parents[1]))
from confluent_kafka import ElectionType, KafkaException
from confluent_kafka.admin import AdminClient
from launcher import wait_until

PATIENCE_S = 120


def serve(verbs: Mapping[str, Callable[[], str | None]]) -> NoReturn:
    """Runs the verb on each input line, and answers with a STEP line and DONE. Exits at the end of the input."""
    for verb in map(str.strip, sys.stdin):
        try:
            print(f"STEP {verb} ok {verbs[verb]() or ''}")
        except Exception as error:
            # The log shows where each thread waits.
            faulthandler.dump_traceback()
            print(f"STEP {verb} fail {error!r}".replace("\n", " "))
        print("DONE", flush=True)
    # A client that waits for a broker would block a normal exit.
    os._exit(0)


def until[T](what: str, attempt: Callable[[], T]) -> T:
    """Repeats an attempt until it returns a true value without a client error."""
    return wait_until(what, attempt, PATIENCE_S, 0.03, (KafkaException,))


def elect_preferred(admin: AdminClient, topics: Iterable[str]) -> bool:
    """Returns whether the preferred replicas lead all partitions of the topics. If not, requests an election."""
    known = admin.list_topics(timeout=10).topics
    if all(t in known and all(p.leader == p.replicas[0] for p in known[t].partitions.values()) for t in topics):
        return True
    admin.elect_leaders(ElectionType.PREFERRED).result()
    return False
