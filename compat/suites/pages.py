"""The code blocks of the tutorials in docs/start and of the recipes in docs/use.

As a program, this module builds the first applications in a directory, which needs the network: it saves the files of
each language, and runs all commands except the last, which starts the application. It also downloads the
libraries of each recipe. `rust_builds.py` builds the application in Rust.
"""

import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]
# The directory of each application, and its heading.
LANGUAGES = {"java": "Java with Spring", "python": "Python", "go": "Go", "node": "Node.js", "rust": "Rust"}
RECIPES = {"logs": "use/application-logs.md", "flink": "use/flink.md"}
LIVE_VIEW = "start/postgresql-to-view.md"
BLOCK = re.compile(r"^(?:<!-- test file: (\S+) -->\n)?```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True)
class Block:
    file: str
    language: str
    text: str

    @property
    def is_download(self) -> bool:
        return self.language == "sh" and self.text.startswith(("mvn ", "python3 -m venv "))

    def save(self, directory: Path) -> None:
        path = directory / self.file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(self.text)


def sections(page: str) -> dict[str, list[Block]]:
    """The blocks under each heading. The introduction has an empty heading."""
    parts = ["", *re.split(r"^## (.*)$", (ROOT / "docs" / page).read_text(), flags=re.MULTILINE)]
    return {
        heading: [Block(*groups) for groups in BLOCK.findall(text)]
        for heading, text in zip(parts[::2], parts[1::2], strict=True)
    }


def blocks(page: str) -> list[Block]:
    return [block for section in sections(page).values() for block in section]


APPLICATION = sections("start/first-application.md")


def commands(language: str) -> list[str]:
    return APPLICATION[LANGUAGES[language]][-1].text.splitlines()


def build(language: str, directory: Path) -> None:
    for block in APPLICATION[LANGUAGES[language]][:-1]:
        block.save(directory)
    for command in commands(language)[:-1]:
        subprocess.run(command, shell=True, cwd=directory, check=True, timeout=900)


def download(page: str, directory: Path) -> None:
    for block in blocks(page):
        if block.file:
            block.save(directory)
        elif block.is_download:
            subprocess.run(["sh", "-ec", block.text], cwd=directory, check=True, timeout=900)


if __name__ == "__main__":
    for name in LANGUAGES:
        if name != "rust":
            build(name, Path(sys.argv[1]) / name)
    for name, page in (RECIPES | {"live-view": LIVE_VIEW}).items():
        download(page, Path(sys.argv[1]) / name)
