"""The directory and the processes of a row, and what must be installed for it."""

import mmap
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from launcher import ROOT, Process, run

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).absolute()
BUILT = TARGET / "bench-hardware"
KAFKA_JARS = Path(os.environ.get("OTTLA_KAFKA_SERVER", TARGET / "kafka/server"))
# The Debian package of each program that a row can need.
PACKAGES = {
    "apt-get": "apt",
    "cc": "gcc",
    "ip": "iproute2",
    "java": "default-jre-headless",
    "losetup": "mount",
    "mkfs.xfs": "xfsprogs",
    "mvn": "maven",
    "openssl": "openssl",
    "perf": "linux-perf",
    "pkg-config": "pkgconf",
    "unshare": "util-linux",
}


def check(condition: object, failure: str) -> None:
    if not condition:
        sys.exit(failure)


def require(*programs: str) -> None:
    missing = [f"{name} (Debian package {PACKAGES[name]})" for name in programs if not shutil.which(name)]
    check(not missing, f"not installed: {', '.join(missing)}")


def emulator(name: str, library: str | None = None) -> Path:
    """Compiles a C program of this package, unless it is up to date."""
    source, program = Path(__file__).with_name(f"{name}.c"), BUILT / name
    if not program.exists() or program.stat().st_mtime < source.stat().st_mtime:
        require("cc")
        flags = []
        if library:
            require("pkg-config")
            is_installed = subprocess.run(["pkg-config", "--exists", library], check=False).returncode == 0
            check(is_installed, f"not installed: the headers of {library} (Debian package lib{library}-dev)")
            flags = run("pkg-config", "--cflags", "--libs", library).split()
        BUILT.mkdir(parents=True, exist_ok=True)
        run("cc", "-std=gnu23", "-O2", "-Wall", "-Werror", source, "-o", program, *flags)
    return program


@dataclass(frozen=True)
class Lab:
    ottla: Path
    directory: Path
    scale: float
    profile: Path | None
    cleanup: ExitStack = field(default_factory=ExitStack)

    def scaled(self, amount: int, minimum: int = 1) -> int:
        return max(minimum, round(amount * self.scale))

    @contextmanager
    def part(self, name: str) -> Iterator[Lab]:
        """A subdirectory, whose processes and devices end with the block. After a failure, prints their logs."""
        directory = self.directory / name
        directory.mkdir()
        with ExitStack() as cleanup:
            try:
                yield replace(self, directory=directory, cleanup=cleanup)
            except Exception, SystemExit:
                for log in sorted(directory.glob("*.log")):
                    lines = log.read_text(errors="replace").splitlines()[-12:]
                    print(*(f"{log.name}: {line[:300]}\n" for line in lines), sep="", end="", file=sys.stderr)
                raise
        shutil.rmtree(directory)

    def spawn(self, name: str, command: Sequence[object], descriptors: Sequence[int] = ()) -> Process:
        """Starts a process in its own group, so that Ctrl-C does not end a disk before its file system."""
        process = Process(self.directory / f"{name}.log", *command, pass_fds=descriptors, process_group=0)
        return self.cleanup.enter_context(process)

    def shared_memory(self, name: str, size: int) -> tuple[Path, mmap.mmap]:
        """A mapped file of zeros, which controls an emulator."""
        path = self.directory / name
        path.write_bytes(bytes(size))
        with path.open("r+b") as file:
            return path, mmap.mmap(file.fileno(), size)
