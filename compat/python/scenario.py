"""What every Python driver shares: the records, the comparison and the STEP lines.

The lines that the runner reads (see ../README.md) are printed here and nowhere else.
The clients of requirements-old.txt run on Python 3.11, so this module and their two drivers must run on it too, and
cannot import `launcher`.
"""

import os
import sys
import time
import traceback
from dataclasses import dataclass
from pathlib import Path

# For the drivers that import `launcher`.
sys.path.append(str(Path(__file__).resolve().parents[1]))

BOOTSTRAP = os.environ["OTTLA_BOOTSTRAP"]
PREFIX = os.environ["OTTLA_PREFIX"]
PARTITIONS = 4
RECORDS = 200
DEADLINE_S = 40.0


@dataclass(frozen=True)
class Record:
    """One record as it is compared: `value` is None for a tombstone."""

    partition: int
    key: bytes
    value: bytes | None
    headers: tuple


def records(tag, count=RECORDS, partitions=PARTITIONS):
    """Deterministic records: every tenth is a tombstone, every seventh is long enough to be worth compressing."""
    made = []
    for i in range(count):
        value = None if i % 10 == 9 else (f"{tag}-{i} ".encode() * (60 if i % 7 == 0 else 1))
        headers = (("tag", tag.encode()), ("tag", b"twice")) if i % 3 == 0 else ()
        made.append(Record(i % partitions, f"key-{i}".encode(), value, headers))
    return made


def compare(sent, got):
    """Every record once, in the order of its partition; raises with the first difference."""
    for partition in sorted({r.partition for r in sent} | {r.partition for r in got}):
        want = [r for r in sent if r.partition == partition]
        have = [r for r in got if r.partition == partition]
        for i, (a, b) in enumerate(zip(want, have)):
            if a != b:
                raise AssertionError(f"partition {partition}, record {i}: sent {a}, got {b}")
        if len(want) != len(have):
            raise AssertionError(f"partition {partition}: sent {len(want)} records, got {len(have)}")
    return f"{len(sent)} records"


def wait_until(what, condition, seconds=DEADLINE_S, pause=0.05):
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {seconds:.0f} s: {what}")
        time.sleep(pause)
    return value


def rebalance(name, create, produce, join_first, join_second):
    """Two members share the partitions of a topic; then one leaves and the other takes over."""
    topic, group = f"{PREFIX}-{name}", f"{PREFIX}-{name}-group"
    create(topic)
    everything = set(range(PARTITIONS))
    a = join_first(topic, group)
    wait_until("the first member has every partition", lambda: a.assigned == everything)
    b = join_second(topic, group)
    wait_until("two members share the partitions",
               lambda: len(a.assigned) == 2 and len(b.assigned) == 2 and a.assigned | b.assigned == everything)
    sent = records(name)
    produce(topic, sent)
    wait_until("every record arrives", lambda: len(a.got) + len(b.got) >= len(sent))
    compare(sent, a.got + b.got)
    a.leave()
    wait_until("the remaining member takes over", lambda: b.assigned == everything)
    b.leave()
    return f"{PARTITIONS} partitions, 2 members"


_failed = False


def client(name, version):
    print(f"CLIENT {name} {version}", flush=True)


def step(name, action):
    """Runs one step and prints its line; a failure does not stop the steps after it. Returns whether it succeeded."""
    global _failed
    try:
        detail = action()
        print(f"STEP {name} ok {detail or ''}".rstrip(), flush=True)
        return True
    except Exception as e:  # the line is the report; the trace helps who looks closer
        _failed = True
        traceback.print_exc()
        print(f"STEP {name} fail {type(e).__name__}: {e}".replace("\n", " "), flush=True)
        return False


def finish():
    sys.stdout.flush()
    sys.stderr.flush()
    # Leaves without waiting for client threads: some clients hang in their destructors once a step has failed.
    os._exit(1 if _failed else 0)
