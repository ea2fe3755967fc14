"""Runs the benchmark in a virtual environment, which it creates if necessary."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ENVIRONMENT = ROOT / "target/compat/python-views"
CONSTRAINTS = ROOT / "compat/python/constraints/requirements.txt"
PACKAGES = ["confluent-kafka", "duckdb"]
IMPORT_PATH = [ROOT / "bench", ROOT / "compat"]


def interpreter() -> Path:
    python, stamp = ENVIRONMENT / "bin/python", ENVIRONMENT / ".prepared"
    versions = " ".join([sys.version, *PACKAGES]) + CONSTRAINTS.read_text()
    if not stamp.exists() or stamp.read_text() != versions:
        subprocess.run([sys.executable, "-m", "venv", "--clear", ENVIRONMENT], check=True)
        install = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-c", str(CONSTRAINTS)]
        subprocess.run([python, *install, *PACKAGES], check=True)
        stamp.write_text(versions)
    return python


if __name__ == "__main__":
    program = interpreter()
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, IMPORT_PATH))}
    os.execve(program, [str(program), "-B", "-u", "-P", "-m", "views.cli", *sys.argv[1:]], variables)
