#!/usr/bin/env python3
"""Fails if the top modules of a crate use each other in a cycle. Tests do not count."""

import re
import subprocess
import sys
from collections import defaultdict
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

# In the protocol, commands contain changes of access, and those on behalf of a caller contain commands. The benchmarks are tests.
NOT_CHECKED = {"registry/protocol", "tests/bench"}
# The beginning of a path in the same crate, and what follows: a name, or a list in braces.
PATH = re.compile(r"\b(crate|super(?:::super)*)::(\w+|\{[^;]*\})")
NESTED_LIST = re.compile(r"::\{[^{}]*\}")
TEST_MODULE = re.compile(r"^#\[cfg\(test\)\]\n(?:#\[.*\n)*(?:pub\S* )?mod \w+ \{", re.MULTILINE)


def top_modules_used(module: list[str], source: str) -> set[str]:
    code = re.sub(r"//.*", "", TEST_MODULE.split(source)[0])
    used: set[str] = set()
    for start, rest in PATH.findall(code):
        if start == "crate" or start.count("super") == len(module):
            used.update(re.findall(r"(?:^|[{,])\s*(\w+)", NESTED_LIST.sub("", rest)))
    return used - {module[0]}


def check_examples() -> None:
    assert top_modules_used(["a", "b"], "use super::c; use super::super::d::{e, f}; // crate::g") == {"d"}
    assert top_modules_used(["a"], "use crate::{b::{c, d}, e};\n#[cfg(test)]\nmod tests { use crate::f; }") == {"b", "e"}


def main() -> int:
    check_examples()
    root = Path(__file__).resolve().parents[2]
    files = subprocess.check_output(["git", "ls-files", "*/src/*.rs"], cwd=root, text=True).splitlines()
    crates: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    for file in files:
        crate, _, path = file.removesuffix(".rs").removesuffix("/mod").partition("/src/")
        module = path.split("/")
        if not any(part.endswith(("test", "tests")) for part in module):
            crates[crate][module[0]] |= top_modules_used(module, (root / file).read_text())
    status = 0
    for crate, graph in crates.items():
        if crate in NOT_CHECKED:
            continue
        try:
            TopologicalSorter(graph).prepare()
        except CycleError as error:
            print(f"{crate}: these modules use each other in a cycle: {' > '.join(reversed(error.args[1]))}")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
