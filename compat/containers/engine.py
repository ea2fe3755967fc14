"""A private Podman for tests. It needs root, pulls nothing, and cannot see a container engine of the host.

    with engine.private("suite"):
        engine.build_image()
        engine.podman("run", "--detach", "--publish", "9092:9092", engine.IMAGE)

OTTLA_BIN is the binary under test. OTTLA_BASE_TAR is the root file system of the base image, which xtask creates.
"""

import contextlib
import os
import resource
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from launcher import wait_until

ROOT = Path(__file__).resolve().parents[2]
BASE_TAR = Path(os.environ.get("OTTLA_BASE_TAR", ROOT / "target/image/debian/debian.tar"))
BASE = "localhost/ottla-base"
IMAGE = "localhost/ottla"
SOCKET = Path("/run/podman.sock")
TIMEOUT_SECONDS = 300
# Set only in the namespaces: the file descriptor of the network namespace in which the suite was started.
OUTER_NETWORK = "CONTAINER_TEST_OUTER_NETWORK"

# crun does not support hybrid cgroups, and Podman's default file limit can exceed the hard limit of the host.
CONTAINERS_CONF = """
[containers]
cgroups = "no-conmon"
default_ulimits = ["nofile={files}:{files}", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
pull_policy = "never"
"""
STORAGE_CONF = """
[storage]
driver = "overlay"
graphroot = "{store}"
runroot = "/run/containers/storage"
"""


def run(*command: str | Path, stdin: str = "", check: bool = True, timeout: float = TIMEOUT_SECONDS) -> str:
    """Returns standard output. Without `check`, ignores the exit status and appends standard error."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout)
    if check and result.returncode != 0:
        raise RuntimeError(f"{command} exited with status {result.returncode}:\n{result.stdout}{result.stderr}")
    return (result.stdout if check else result.stdout + result.stderr).strip()


def podman(*arguments: str | Path, stdin: str = "", check: bool = True) -> str:
    assert OUTER_NETWORK in os.environ, "Podman must run inside `private`"
    return run("podman", *arguments, stdin=stdin, check=check)


def logs(container: str) -> str:
    return podman("logs", container, check=False)


def inspect(name: str, field: str) -> str:
    return podman("inspect", "--format", "{{" + field + "}}", name)


def wait_for[T](what: str, condition: Callable[[], T | None], timeout: float = 90) -> T:
    return wait_until(what, condition, timeout, 0.1)


@contextlib.contextmanager
def private(suite: str) -> Iterator[None]:
    """Restarts this script in new network, mount and PID namespaces. Only the images of a suite outlive its run."""
    if OUTER_NETWORK not in os.environ:
        outer = os.open("/proc/self/ns/net", os.O_RDONLY)
        os.set_inheritable(outer, True)
        engines = ("DOCKER_", "CONTAINER_", "COMPOSE_", "TESTCONTAINERS_")
        environment = {name: value for name, value in os.environ.items() if not name.startswith(engines)}
        unshare = ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "catatonit", "--"]
        script = [sys.executable, *sys.orig_argv[1:]]
        os.execvpe("unshare", unshare + script, environment | {OUTER_NETWORK: str(outer)})
    _configure(BASE_TAR.parent.parent / f"podman-{suite}")
    remove_containers()
    if not podman("images", "--quiet", BASE):
        podman("import", "--change", "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", BASE_TAR, BASE)
    try:
        yield
    finally:
        remove_containers()
        podman("image", "prune", "--force")


def _configure(store: Path) -> None:
    run("ip", "link", "set", "lo", "up")
    # /etc/resolv.conf can be a link into /run.
    resolver = Path("/etc/resolv.conf").resolve()
    name_servers = resolver.read_text()
    for directory in ["/run", "/dev/shm", "/var/lib"]:
        run("mount", "-t", "tmpfs", "tmpfs", directory)
    if not resolver.exists():
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.write_text(name_servers)
    files = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 65536)
    Path("/run/containers.conf").write_text(CONTAINERS_CONF.format(files=files))
    Path("/run/storage.conf").write_text(STORAGE_CONF.format(store=store))
    Path("/run/config.json").write_text("{}")
    os.environ.update(
        CONTAINERS_CONF="/run/containers.conf",
        CONTAINERS_STORAGE_CONF="/run/storage.conf",
        DISABLE_HC_SYSTEMD="true",
        PODMAN_IGNORE_CGROUPSV1_WARNING="true",
        DOCKER_HOST=f"unix://{SOCKET}",
        DOCKER_CONFIG="/run",
    )


def remove_containers() -> None:
    """Removes all pods, containers and volumes."""
    podman("pod", "rm", "--all", "--force", "--time", "0")
    podman("rm", "--all", "--force", "--time", "0")
    podman("volume", "rm", "--all", "--force")


def build(*arguments: str | Path, online: bool = False) -> None:
    """Runs `podman build`. An `online` build can install Debian packages."""
    outer = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{os.environ[OUTER_NETWORK]}"]
    run(*(outer if online else []), "podman", "build", "--pull-never", "--network", "host", *arguments)


@contextlib.contextmanager
def binary_directory() -> Iterator[Path]:
    """A directory that contains only OTTLA_BIN, without symbols."""
    with tempfile.TemporaryDirectory() as directory:
        run("strip", "-o", Path(directory, "ottla"), os.environ["OTTLA_BIN"])
        yield Path(directory)


def build_image(tag: str = IMAGE) -> None:
    """Builds the last stage of Dockerfile, with OTTLA_BIN instead of the result of the first stage."""
    with binary_directory() as context:
        shutil.copytree(ROOT / "packaging", context / "packaging")
        stages = ["--build-context", f"build={context}", "--build-arg", f"BASE={BASE}"]
        build(*stages, "--file", ROOT / "Dockerfile", "--tag", tag, context)


def create_network(name: str, *options: str) -> None:
    """Creates a network in which container names resolve."""
    podman("network", "create", *options, name)
    # A bridge takes the lowest MAC address of its ports, so containers lose DNS for a while when another one joins.
    # An idle container keeps the bridge and its fixed address in place.
    podman("run", "--detach", "--network", name, BASE, "sleep", "infinity")
    bridge = podman("network", "inspect", "--format", "{{.NetworkInterface}}", name)
    run("ip", "link", "set", bridge, "address", "02:00:00:00:00:01")


@contextlib.contextmanager
def docker_api() -> Iterator[None]:
    """Serves the Docker API at DOCKER_HOST."""
    command = ["podman", "system", "service", "--time", "0", f"unix://{SOCKET}"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as service:
        try:
            wait_for("the socket of Podman", SOCKET.exists)
            yield
        finally:
            service.kill()
            SOCKET.unlink(missing_ok=True)
