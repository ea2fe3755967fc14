"""Runs the tutorials and recipes as the pages show them, each against a new `ottla server` on its default ports.

The argument is the directory in which `pages.py` and `rust_builds.py` have built the applications.
"""

import json
import re
import shlex
import shutil
import signal
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, chdir, contextmanager
from functools import partial
from pathlib import Path

from launcher import Process, wait_until

from .nodes import ENVIRONMENT, LOGS, OTTLA, require_isolation, run
from .pages import APPLICATION, LANGUAGES, LIVE_VIEW, RECIPES, ROOT, blocks, commands

# The only command of these pages that runs until it is stopped.
FLINK_JOB = "Job.java totals.sql"


def shell(script: str) -> str:
    return run("bash", "-eo", "pipefail", "-c", script)


@contextmanager
def running(name: str, directory: Path, *command: str) -> Iterator[Process]:
    """Runs a program, and stops it as Ctrl-C does. Java then exits with status 130."""
    directory.mkdir(exist_ok=True)
    (log := LOGS / f"{name}.log").unlink(missing_ok=True)
    variables = [f"{variable}={ENVIRONMENT[variable]}" for variable in ("HOME", "PATH")]
    process = Process(log, "env", "-i", "--default-signal=INT", "-C", directory.absolute(), *variables, *command)
    process.start()
    try:
        yield process
    finally:
        process.end(signal.SIGINT)
    if process.child.returncode not in (0, 130):
        raise process.failure()


def first_application(language: str, directory: Path) -> None:
    (setup,) = APPLICATION[""]
    second_terminal, first_output, second_output = APPLICATION["Try it"]
    shell(setup.text)
    for number, (script, output) in enumerate([(second_terminal.text, first_output), ("", second_output)], 1):
        expected = output.text.splitlines()
        with running(f"{language}-{number}", directory, *shlex.split(commands(language)[-1])) as application:
            application.wait_for_output(" ordered ")
            shell(script)
            application.wait_for_output(expected[-1].partition(" (")[0])
            application.wait_until("the group has committed its offsets", has_no_lag)
        printed = [line for line in application.log.read_text().splitlines() if " ordered " in line]
        assert printed == expected, printed


def has_no_lag() -> bool:
    output = shell("ottla kafka-consumer-groups --bootstrap-server localhost:9092 --describe --group billing")
    rows = [line.split() for line in output.splitlines() if line.startswith("billing")]
    return bool(rows) and all(end in ("0", committed) for _, _, _, committed, end, *_ in rows)


def prints(script: str, expected: str) -> bool:
    """Compares without spaces, which depend on the width of a table."""
    try:
        output = shell(script)
    except ChildProcessError as error:
        output = str(error)
    (LOGS / "last-output.log").write_text(output)
    return "\n" + expected.replace(" ", "") in "\n" + output.replace(" ", "")


def follow(page: str) -> None:
    """Runs the blocks of a page in order. A command that is followed by output is repeated until it prints that."""
    steps = [block for block in blocks(page) if not block.is_download]
    wait: Callable[[str, Callable[[], bool]], object] = wait_until
    with ExitStack() as jobs:
        for block, following in zip(steps, [*steps[1:], None], strict=True):
            script = f"ottla sql -e {shlex.quote(block.text)}" if block.language == "sql" else block.text
            if block.file:
                block.save(Path())
            elif FLINK_JOB in script:
                wait = jobs.enter_context(running("flink-job", Path(), *shlex.split(script))).wait_until
            elif following and following.language == "text":
                wait(f"{script} prints {following.text}", partial(prints, script, following.text))
            elif block.language != "text":
                shell(script)


def with_postgresql(name: str, test: Callable[[], None]) -> None:
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: float(path.parent.name))
    # PostgreSQL refuses to run as root, which is the only user of the suite's namespace.
    user = ["unshare", "--map-user=65534", "--map-group=65534"]
    data = Path(f"{name}-postgresql").absolute()
    run(*user, f"{programs}/initdb", "-N", "-U", "postgres", "--auth-host=scram-sha-256", str(data))
    ENVIRONMENT.update(PGHOST="@tutorial", PGUSER="postgres")
    flags = ["-D", ".", "-k", "@tutorial", "--wal_level=logical"]
    with running(data.name, data, *user, f"{programs}/postgres", *flags) as server:
        server.wait_for_output("ready to accept connections")
        test()


def recipe(page: str, downloads: Path) -> None:
    with chdir(shutil.copytree(downloads, f"{downloads.name}-recipe")):
        follow(page)


def client_versions() -> None:
    """The page must recommend the versions that the other compatibility tests use."""
    python = commands("python")[1].partition("==")[2]
    go = commands("go")[1].partition("@")[2]
    package, _, node = commands("node")[1].split()[-1].rpartition("@")
    assert f"protobuf]=={python}\n" in (ROOT / "compat/python/requirements.txt").read_text()
    assert f"franz-go {go}\n" in (ROOT / "compat/go/franz/go.mod").read_text()
    assert json.loads((ROOT / "compat/node/platformatic/package.json").read_text())["dependencies"][package] == node


def check_psql(page: str) -> None:
    """Runs the psql command in the text of a page, which returns three rows."""
    (command,) = re.findall(r"`(psql .*?)`", (ROOT / page).read_text())
    wait_until(f"{command} prints its rows", partial(prints, command, "(3 rows)"))


def quick_start() -> None:
    run(str(ROOT / ".ci/quick-start"))
    check_psql("README.md")


def passes(name: str, test: Callable[[], object], command: str = "server") -> bool:
    try:
        with running(f"{name}-server", Path(name), "ottla", command) as server:
            server.wait_for_output("ready: ")
            test()
    except Exception:
        print(f"    FAILED {name}; the logs are in {LOGS}\n{traceback.format_exc()}", flush=True)
        return False
    print(f"    ok     {name}", flush=True)
    return True


def main(applications: Path) -> int:
    require_isolation()
    client_versions()
    Path("bin").mkdir()
    Path("bin/ottla").symlink_to(OTTLA)
    # The user's connection profiles and PostgreSQL settings must not apply.
    path = f"{Path.cwd()}/bin:{ENVIRONMENT['PATH']}"
    ENVIRONMENT.clear()
    ENVIRONMENT.update(HOME=str(Path.cwd()), PATH=path)
    results = [passes("quick-start", quick_start), passes("tour", partial(check_psql, "docs/start/tour.md"), "demo")]
    pipelines = {
        "csv": partial(follow, "start/csv-to-postgresql.md"),
        "live-view": partial(recipe, LIVE_VIEW, applications / "live-view"),
    }
    results += [passes(name, partial(with_postgresql, name, test)) for name, test in pipelines.items()]
    results += [passes(name, partial(first_application, name, applications / name)) for name in LANGUAGES]
    results += [passes(name, partial(recipe, page, applications / name)) for name, page in RECIPES.items()]
    print(f"test result: {'ok' if all(results) else 'FAILED'}. {sum(results)} passed; {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
