#!/usr/bin/env python3
"""Checks that each relative link in Markdown files leads to a file, and to a heading of it. Prints each one that does not."""

import re
import subprocess
import sys
from collections import Counter
from functools import cache
from pathlib import Path


def prose(path: Path) -> str:
    """The text without blocks of code."""
    return re.sub(r"^ *```.*?^ *```", "", path.read_text(), flags=re.M | re.S)


@cache
def anchors(path: Path) -> set[str]:
    """As GitHub derives them: https://docs.github.com/en/get-started/writing-on-github, "Section links"."""
    headings = re.findall(r"^#+ (.*)$", re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", prose(path)), re.M)
    counts = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{name}-{number}" if number else name for name, count in counts.items() for number in range(count)}


def broken(page: Path) -> list[str]:
    problems = []
    for link in re.findall(r"\]\((?![a-z]+:)([^)]*)\)", prose(page)):
        name, _, anchor = link.partition("#")
        target = (page.parent / name if name else page).resolve()
        if not target.exists():
            problems.append(f"{page}: no such file: {link}")
        elif anchor and target.suffix == ".md" and anchor not in anchors(target):
            problems.append(f"{page}: no such heading: {link}")
    return problems


def main() -> int:
    pages = subprocess.check_output(["git", "ls-files", "*.md"], text=True).splitlines()
    problems = [problem for page in pages for problem in broken(Path(page))]
    for problem in problems:
        print(problem)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
