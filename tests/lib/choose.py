#!/usr/bin/env python3
"""Chooses the slow suites for a change, and prints a line `SUITE MINUTES REASON` for each, the most urgent first.

    tests/lib/choose.py [BASE]

The change is everything since the commit BASE. The reason is `required`, `changed` or `rotation`.
"""

import subprocess
import sys
from dataclasses import dataclass

# A tag must never be lost, torn or stale, and these crates decide that. So their suites have no time limit.
GUARANTEES = ("registry/index/", "registry/protocol/", "registry/state/", "registry/store/")
# These can change what any suite tests: the dependencies, and the scripts that run the suites.
EVERYTHING = ("Cargo.", "rust-toolchain.toml", ".cargo/", "tests/run", "tests/tools", "tests/lib/", "tests/local-cluster")
SERVER = "registry/server/src/"
CORE = ("registry/core/", "registry/fair/", "registry/memory_cache/", "registry/types/", SERVER + "http/", SERVER + "process/")
API = ("registry/api/", SERVER + "api/", SERVER + "features/")
COMMANDS = ("registry/client/", "registry/upstream/", "registry/delta/", SERVER + "commands.rs", SERVER + "main.rs")
# Without a base, the change is the commits of these hours before the newest.
RECENT_HOURS = 6


@dataclass(frozen=True)
class Suite:
    name: str
    # With its builds and tools and SHORT=1, on two slow cores.
    minutes: int
    # The beginnings of the paths that the suite tests.
    paths: tuple[str, ...]
    checks_guarantees: bool = False


PAGES_OF_CLIENTS = ("docs/how-to/change-the-storage.md", "docs/tutorial/quick-start.md")

SUITES = (
    Suite("faults", 10, (*CORE, "registry/server/tests/it/"), checks_guarantees=True),
    Suite("crashes", 4, ("registry/testdata/",), checks_guarantees=True),
    Suite("simulation", 7, (*CORE, SERVER + "features/", "registry/server/tests/simulation/", "tests/simulation/"), checks_guarantees=True),
    Suite("linearizability", 4, (*CORE, "tests/linearizability/"), checks_guarantees=True),
    Suite("conformance", 2, (*CORE, "tests/conformance/")),
    Suite("clouds", 2, ("registry/store/", "registry/config/", "registry/server/tests/it/storage/", "registry/server/tests/it/support/")),
    Suite("chart", 3, ("charts/", "crds/", "tests/chart/")),
    Suite("browser", 10, (*API, SERVER + "web/", "tests/browser/")),
    Suite("clients", 9, (*CORE, *API, *COMMANDS, "registry/signatures/", "tests/clients/", *PAGES_OF_CLIENTS)),
    Suite("scanning", 2, ("registry/scanner/", "tests/scanning/")),
    Suite("proxies", 1, ("docs/how-to/behind-a-proxy.md", "tests/proxies/")),
    Suite("package", 4, ("packaging/", "tests/package/", "tests/dist/")),
    Suite("mutants", 6, ("tests/linearizability/", "tests/mutants/")),
    Suite("fuzz", 1, ("registry/fuzz/", "registry/types/", "tests/fuzz/")),
    Suite("benchmarks", 3, ("registry/server/benches/", "tests/benchmarks/")),
    Suite("site", 3, ("docs/", "tests/site/", "tests/browser/browser.mjs", "tests/browser/runner.mjs")),
    Suite("shared", 4, (*CORE, "registry/store/", "tests/conformance/", "tests/shared/")),
    Suite("trust", 2, ("operator/src/registry/certificates/", "tests/trust/")),
    Suite("upgrades", 12, (*GUARANTEES, "registry/config/", "registry/server/tests/it/cluster/previous_release.rs")),
    Suite("laptops", 15, (*COMMANDS, "tests/laptops/", "tests/clients/windows")),
    Suite("kind", 25, ("charts/", "crds/", "image/", "operator/", "tests/kind/")),
)


def choose(changed: list[str], turn: int) -> list[tuple[Suite, str]]:
    """Each `turn` begins with another suite, so that a time limit does not always leave out the same ones."""

    def reason(suite: Suite) -> str:
        if suite.checks_guarantees and any(path.startswith(GUARANTEES) for path in changed):
            return "required"
        return "changed" if any(path.startswith(suite.paths + EVERYTHING) for path in changed) else "rotation"

    first = turn % len(SUITES)
    rotated = [(suite, reason(suite)) for suite in SUITES[first:] + SUITES[:first]]
    return sorted(rotated, key=lambda choice: ["required", "changed", "rotation"].index(choice[1]))


def check_examples() -> None:
    def names(changed: list[str], wanted: str) -> set[str]:
        return {suite.name for suite, reason in choose(changed, 0) if reason == wanted}

    for crate in GUARANTEES:
        assert names([f"{crate}src/lib.rs"], "required") == {"crashes", "faults", "simulation", "linearizability"}
    assert names(["README.md"], "rotation") == {suite.name for suite in SUITES}
    assert not names(["Cargo.lock"], "rotation")
    assert names(["tests/browser/run"], "changed") == {"browser"}
    assert {choose([], turn)[0][0] for turn in range(len(SUITES))} == set(SUITES)


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], capture_output=True, text=True, check=False).stdout.strip()


def changed_paths(base: str) -> list[str]:
    if not base:
        before = int(git("log", "-1", "--format=%ct")) - RECENT_HOURS * 3600
        base = git("rev-list", "-1", "--first-parent", f"--before={before}", "HEAD")
    fork = git("merge-base", base, "HEAD") if base else ""
    # A shallow clone or an unknown base can hide any change.
    return (git("diff", "--name-only", "--no-renames", fork) if fork else git("ls-files", ":/")).splitlines()


def main() -> None:
    check_examples()
    base = sys.argv[1] if len(sys.argv) > 1 else ""
    for suite, reason in choose(changed_paths(base), turn=int(git("rev-parse", "HEAD"), 16)):
        print(suite.name, suite.minutes, reason)


if __name__ == "__main__":
    main()
