"""Builds Rust programs as a user does: outside the repository, with Git dependencies on its current commit.

Usage: python3 -m suites.rust_builds applications|tutorial DIRECTORY TARGET_DIRECTORY

`applications` puts the programs of examples/applications in the directory. `tutorial` puts the first application where
its page runs it. Cargo's target directory is kept between runs.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from .pages import APPLICATION, LANGUAGES, ROOT, commands

APPLICATIONS = ROOT / "examples/applications"
# The built-in connectors, and their database drivers.
OMITTED = {"ottla-connectors", "mongodb", "mysql_async", "postgres-protocol", "redis", "rusqlite", "tokio-postgres"}


def use_repository(package: Path) -> None:
    manifest = package / "Cargo.toml"
    source = f'git = "{ROOT.resolve().as_uri()}"'
    manifest.write_text(re.sub(r'path = "\.\./\.\./crates/[\w-]+"|git = "URL"', source, manifest.read_text()))
    # Cargo keeps the versions in this file, so that a release of a dependency cannot change the result.
    shutil.copy(ROOT / "Cargo.lock", package)


def run(command: str, package: Path, target: Path) -> str:
    environment = os.environ | {"CARGO_TARGET_DIR": str(target), "CARGO_PROFILE_DEV_DEBUG": "false"}
    environment["CARGO_INCREMENTAL"] = "0"
    return subprocess.check_output(command, shell=True, cwd=package, env=environment, text=True)


def applications(package: Path, directory: Path, target: Path) -> None:
    shutil.copy(APPLICATIONS / "Cargo.toml", package)
    shutil.copytree(APPLICATIONS / "src", package / "src")
    use_repository(package)
    tree = run("cargo tree --prefix none", package, target)
    if unwanted := OMITTED & {line.partition(" ")[0] for line in tree.splitlines()}:
        sys.exit(f"without the built-in connectors, the applications still depend on {', '.join(sorted(unwanted))}")
    run("cargo build", package, target)
    directory.mkdir(parents=True, exist_ok=True)
    for source in (package / "src/bin").glob("*.rs"):
        shutil.copy(target / "debug" / source.stem, directory)


def tutorial(package: Path, directory: Path, target: Path) -> None:
    for block in APPLICATION[LANGUAGES["rust"]][:-1]:
        block.save(package)
    use_repository(package)
    *build, program = commands("rust")
    for command in build:
        run(command, package, target)
    (directory / program).parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(target / Path(program).relative_to("target"), directory / program)


if __name__ == "__main__":
    what, output, cache = sys.argv[1:]
    with TemporaryDirectory() as scratch:
        builder = {"applications": applications, "tutorial": tutorial}[what]
        builder(Path(scratch), Path(output).absolute(), Path(cache).absolute())
