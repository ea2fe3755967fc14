"""The seeds and the working directory of a generated test run."""

import os
import shutil
import tempfile

SHARED_MEMORY, MIN_SHARED_MEMORY_BYTES = "/dev/shm", 4 << 30


def seed_range(text: str) -> range:
    first, _, last = text.partition("-")
    if not (seeds := range(int(first), int(last or first) + 1)):
        raise ValueError(text)
    return seeds


def scratch_directory() -> tempfile.TemporaryDirectory[str]:
    """Prefers memory to a disk, because the servers call fsync often."""
    fits = os.access(SHARED_MEMORY, os.W_OK) and shutil.disk_usage(SHARED_MEMORY).free >= MIN_SHARED_MEMORY_BYTES
    parent = SHARED_MEMORY if fits and "TMPDIR" not in os.environ else None
    return tempfile.TemporaryDirectory(prefix="ottla-pipelines-", dir=parent)
