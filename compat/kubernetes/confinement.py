"""Keeps a kubelet, containerd, kube-proxy and the CNI plugins from changing the machine. It requires cgroups v1.

| What they write                                | What confines it                                              |
|------------------------------------------------|---------------------------------------------------------------|
| kubelet: the sysctls in KUBELET_SYSCTLS        | /proc/sys is read-only, and files cover these sysctls         |
| kube-proxy: the size of the conntrack table    | /sys is read-only, as is the sysctl in a network namespace    |
| interfaces, routes, packet filters, net.*      | a network namespace without a link to the machine's           |
| cgroups                                        | a cgroup namespace, whose cgroups are removed afterwards      |
| mounts, and files in /run, /var, /etc and /opt | a mount namespace with a read-only root, and tmpfs for state  |

A kernel with loadable modules can still load those for bridges, overlays and packet filters on their first use.
"""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import engine

CGROUPS = Path("/sys/fs/cgroup")
SYSCTLS = Path("/proc/sys")
# Set only in the namespaces.
CONFINED = "KUBELET_TEST_CONFINED"
# A kubelet sets these values. With protectKernelDefaults, it only requires them.
KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}
# Writable, but every new process changes it.
COUNTER = SYSCTLS / "kernel/ns_last_pid"


@contextlib.contextmanager
def private(suite: str) -> Iterator[None]:
    """Like `engine.private`, and also in new cgroups. The script fails if the machine's settings have changed."""
    if CONFINED not in os.environ:
        sys.exit(_supervise())
    with engine.private(suite):
        _mount_cgroups()
        yield


@contextlib.contextmanager
def read_only_machine(*writable: Path) -> Iterator[None]:
    assert engine.OUTER_NETWORK in os.environ, "the mounts must be private"
    engine.run("mount", "-t", "tmpfs", "tmpfs", "/var/log")
    for directory in [*writable, SYSCTLS, SYSCTLS / "net"]:
        engine.run("mount", "--bind", directory, directory)
    for name, value in KUBELET_SYSCTLS.items():
        cover = Path("/run", name.replace("/", "."))
        cover.write_text(f"{value}\n")
        engine.run("mount", "--bind", "-o", "ro", cover, SYSCTLS / name)
    for point in [SYSCTLS, Path("/sys"), Path("/")]:
        # With "bind", this changes only the mount in this namespace, and not the file system.
        engine.run("mount", "-o", "remount,bind,ro", point)
        assert os.statvfs(point).f_flag & os.ST_RDONLY, point
    try:
        yield
    finally:
        engine.run("mount", "-o", "remount,bind,rw", "/")


def _supervise() -> int:
    if (CGROUPS / "cgroup.controllers").exists():
        sys.exit("error: this suite requires cgroups v1")
    # SIGTERM must not skip the removal of the cgroups.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    before = _settings()
    with contextlib.ExitStack() as stack:
        cgroups = [stack.enter_context(_cgroup(parent)) for parent in _own_cgroups()]

        def join() -> None:
            for cgroup in cgroups:
                (cgroup / "cgroup.procs").write_text("0")

        command = ["unshare", "--cgroup", "--ipc", "--uts", sys.executable, *sys.orig_argv[1:]]
        status = subprocess.run(command, env=os.environ | {CONFINED: "1"}, preexec_fn=join, timeout=3600).returncode
    after = _settings()
    changed = [name for name in before | after if before.get(name) != after.get(name)]
    for name in changed:
        print(f"error: {name} has changed from {before.get(name)!r} to {after.get(name)!r}", file=sys.stderr)
    print(f"{len(changed)} of {len(before)} settings of the machine have changed")
    return status or bool(changed)


def _settings() -> dict[Path, str]:
    """The writable sysctls and module parameters, and the top-level cgroups of a kubelet and of containerd."""
    settings = {path: "exists" for name in ["kubepods", "k8s.io"] for path in CGROUPS.glob(f"*/{name}")}
    for path in [*SYSCTLS.rglob("*"), *Path("/sys/module").glob("*/parameters/*")]:
        # Some cannot be read.
        with contextlib.suppress(OSError):
            if path != COUNTER and path.is_file() and path.stat().st_mode & 0o600 == 0o600:
                settings[path] = path.read_text()
    return settings


def _hierarchies() -> dict[Path, str]:
    """The mount point of each cgroup hierarchy, and its controllers as /proc/self/cgroup names them."""
    names = [line.split(":")[1] for line in Path("/proc/self/cgroup").read_text().splitlines()]
    hierarchies = {}
    for line in Path("/proc/self/mounts").read_text().splitlines():
        _, point, kind, options, *_ = line.split()
        if kind in ("cgroup", "cgroup2") and Path(point).parent == CGROUPS:
            hierarchies[Path(point)] = next((name for name in names if name and f",{name}," in f",{options},"), "")
    return hierarchies


def _own_cgroups() -> list[Path]:
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    return [point / own[controllers].lstrip("/") for point, controllers in _hierarchies().items()]


@contextlib.contextmanager
def _cgroup(parent: Path) -> Iterator[Path]:
    """A new cgroup, to which the limits of its parent apply."""
    cgroup = parent / f"ottla-kubelet-{os.getpid()}"

    def remove() -> bool:
        # A cgroup is busy until the kernel has ended the processes of the PID namespace.
        for directory, _, _ in os.walk(cgroup, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        return not cgroup.exists()

    cgroup.mkdir()
    try:
        for name in ["cpuset.cpus", "cpuset.mems"]:
            if (cgroup / name).exists():
                (cgroup / name).write_text((parent / name).read_text())
        yield cgroup
    finally:
        engine.wait_for(f"the removal of {cgroup}", remove)


def _mount_cgroups() -> None:
    """Replaces /sys, so that it shows only the cgroups and the interfaces of the namespaces."""
    hierarchies = _hierarchies()
    engine.run("umount", "--lazy", "/sys")
    engine.run("mount", "-t", "sysfs", "sysfs", "/sys")
    engine.run("mount", "-t", "tmpfs", "tmpfs", CGROUPS)
    for point, controllers in hierarchies.items():
        point.mkdir()
        options = f"none,{controllers}" if controllers.startswith("name=") else controllers
        engine.run("mount", *(["-t", "cgroup", "-o", options] if controllers else ["-t", "cgroup2"]), "cgroup", point)
