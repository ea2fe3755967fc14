"""Child processes, loopback ports, HTTP requests and bounded waits."""

import json
import os
import signal
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Self
from urllib.error import HTTPError

ROOT = Path(__file__).resolve().parents[2]
# Only a failing test waits this long.
TIMEOUT_S = float(os.environ.get("OTTLA_PIPELINE_TIMEOUT", "300"))
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
UNTIL_EXIT = ExitStack()


class Failure(Exception):
    """A wrong result or an error response."""


class HttpError(Failure, OSError):
    def __init__(self, request: str, status: int, body: str) -> None:
        super().__init__(f"{request}: status {status}: {body[:3000]}")
        self.status, self.body = status, body


def wait_until[T](
    what: str,
    condition: Callable[[], T | None],
    seconds: float = TIMEOUT_S,
    pause: float | None = None,
    retry_on: tuple[type[Exception], ...] = (),
    check: Callable[[], object] = lambda: None,
) -> T:
    """Returns the first true value of `condition`, or raises TimeoutError.

    Without a `pause`, the interval grows with the time waited. An exception in `retry_on` counts as a false value.
    `check` runs before each attempt, and any exception from it ends the wait.
    """
    start, cause = time.monotonic(), ""
    while True:
        check()
        try:
            if value := condition():
                return value
        except retry_on as error:
            cause = f"; last error: {error}"
        waited = time.monotonic() - start
        if waited > seconds:
            raise TimeoutError(f"timed out after {seconds:.0f} s: {what}{cause}")
        time.sleep(min(0.02 + waited / 10, 3) if pause is None else pause)


def run(*command: object, stdin: str = "", **options: Any) -> str:
    """Returns the standard output of a command that must succeed. `options` are those of `subprocess.run`."""
    words = [str(word) for word in command]
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, **options)
    if done.returncode != 0:
        raise ChildProcessError(f"{' '.join(words)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return str(done.stdout)


def fetch(
    method: str, url: str, body: object = None, headers: Mapping[str, str] = {}, seconds: float = TIMEOUT_S
) -> bytes:
    """Sends `body` as JSON, without a proxy."""
    data = None if body is None else json.dumps(body).encode()
    prepared = urllib.request.Request(url, data, {"Content-Type": "application/json", **headers}, method=method)
    try:
        with HTTP.open(prepared, timeout=seconds) as response:
            return bytes(response.read())
    except HTTPError as error:
        raise HttpError(f"{method} {url}", error.code, error.read().decode(errors="replace")) from None


def request(method: str, url: str, body: object = None, **options: Any) -> Any:
    """Like `fetch`, and parses the response. An empty one is None."""
    return json.loads(fetch(method, url, body, **options) or "null")


def free_port(cleanup: ExitStack = UNTIL_EXIT) -> int:
    """A port that stays bound without listening, so that the kernel does not assign it to another test."""
    reserved = cleanup.enter_context(socket.socket())
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    return int(reserved.getsockname()[1])


def is_listening(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as client:
        return client.connect_ex((host, port)) == 0


def write_properties(path: Path, properties: Mapping[str, object]) -> Path:
    path.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
    return path


def without_properties() -> dict[str, str]:
    """The environment without the variables that a node would read as properties."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("OTTLA_", "KAFKA_"))}


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_mib(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


class Process:
    """A restartable program whose output is appended to a file. `options` are those of `subprocess.Popen`.

    As a context manager, it starts the program and kills it afterward.
    """

    def __init__(self, log: Path, *command: object, **options: Any) -> None:
        self.log, self.command, self.options = log, command, options

    def start(self) -> Self:
        with self.log.open("a") as log:
            self.log_start = log.tell()
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **self.options}
            self.child: subprocess.Popen[bytes] = subprocess.Popen([str(word) for word in self.command], **options)
        self.pid = self.child.pid
        return self

    def is_running(self) -> bool:
        return self.child.poll() is None

    def output(self) -> str:
        """The log since the latest start."""
        with self.log.open("rb") as log:
            log.seek(self.log_start)
            return log.read().decode(errors="replace")

    def failure(self) -> ChildProcessError:
        return ChildProcessError(f"{self.log.stem} exited with status {self.child.returncode}: {self.output()[-2000:]}")

    def require_running(self) -> None:
        if not self.is_running():
            raise self.failure()

    def wait_until[T](self, what: str, condition: Callable[[], T | None], **options: Any) -> T:
        """Fails immediately if the program exits."""
        return wait_until(what, condition, check=self.require_running, **options)

    def wait_for_output(self, text: str) -> None:
        self.wait_until(f"{self.log} contains {text!r}", lambda: text in self.output())

    def send(self, how: signal.Signals) -> None:
        """Sends a signal, such as SIGSTOP. With `process_group=0`, the program's children receive it too."""
        if self.is_running():
            (os.killpg if self.options.get("process_group") == 0 else os.kill)(self.pid, how)

    def end(self, how: signal.Signals = signal.SIGKILL, seconds: float = TIMEOUT_S) -> int:
        """Returns the exit status. If the program does not exit in time, kills it and raises TimeoutError."""
        self.send(how)
        try:
            return self.child.wait(seconds)
        except subprocess.TimeoutExpired:
            raise TimeoutError(f"{self.log.stem} did not exit within {seconds:.0f} s") from None
        finally:
            self.send(signal.SIGKILL)
            self.child.wait()

    def finish(self) -> None:
        """Waits for a successful exit."""
        if self.child.wait(TIMEOUT_S) != 0:
            raise self.failure()

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.end()

    @contextmanager
    def serving(self, port: int, end: signal.Signals = signal.SIGKILL) -> Iterator[Self]:
        """Runs the program during the block, which begins when it listens. An exception gets the end of the log."""
        if is_listening(port):
            raise OSError(f"port {port} is in use")
        self.start()
        try:
            self.wait_until(f"port {port} is open", lambda: is_listening(port), pause=0.02)
            yield self
        except Exception as error:
            lines = [line[:300] for line in self.output().splitlines() if not line.startswith("\t")]
            error.add_note("\n".join([f"The end of {self.log.name}:", *lines[-12:]]))
            raise
        finally:
            self.end(end)


class Server(Process):
    """A program that takes a properties file after `command`. Each start writes `properties` to that file.

    Its files are `path` with the suffixes `.properties` and `.log`.
    """

    def __init__(
        self, path: Path, command: Sequence[object], properties: Mapping[str, object], *more: object, **options: Any
    ) -> None:
        self.file, self.properties = Path(f"{path}.properties"), dict(properties)
        super().__init__(Path(f"{path}.log"), *command, self.file, *more, **options)

    def start(self) -> Self:
        write_properties(self.file, self.properties)
        return super().start()
