#!/usr/bin/env python3
"""Compares the OpenAPI document and every `--help` with their snapshots in this directory, so that no change of them goes unnoticed.

tests/interfaces/snapshots.py DIRECTORY-OF-THE-BINARIES [--write]
"""

import difflib
import json
import re
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path


def helps(binary: Path, command: list[str]) -> Iterator[str]:
    """The help of a command and of all its subcommands. The environment is empty, since a help shows the values of variables."""
    text = subprocess.check_output([binary, *command, "--help"], env={}, text=True)
    yield f"$ {' '.join([binary.name, *command])} --help\n" + re.sub(r" +$", "", text, flags=re.M)
    listed = re.findall(r"^(?:C|\w+ c)ommands:\n((?: .*\n)+)", text, re.M)
    for name in re.findall(r"^  (\S+)", "".join(listed), re.M):
        if name != "help":
            yield from helps(binary, [*command, name])


def openapi(binary: Path) -> str:
    with tempfile.TemporaryDirectory() as data:
        serve = [str(binary), "serve", "--data", data, "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]
        with subprocess.Popen(serve, env={"ROADSTEAD_LOG_FILTER": "error"}, stdout=subprocess.PIPE, text=True) as server:
            try:
                assert server.stdout
                url = server.stdout.readline().split()[-1]
                without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                document = json.load(without_proxy.open(f"{url}/api/v1/openapi.json", timeout=60))
            finally:
                server.kill()
    del document["info"]["version"]
    return json.dumps(document, indent=1, sort_keys=True, ensure_ascii=False) + "\n"


def main() -> int:
    binaries, is_outdated = Path(sys.argv[1]).resolve(), False
    current = {f"{name}.txt": "\n".join(helps(binaries / name, [])) for name in ["roadstead", "roadstead-operator"]}
    current["openapi.json"] = openapi(binaries / "roadstead")
    for name, text in current.items():
        path = Path(__file__).parent / name
        if "--write" in sys.argv:
            path.write_text(text)
        elif path.read_text() != text:
            is_outdated = True
            sys.stdout.writelines(difflib.unified_diff(path.read_text().splitlines(True), text.splitlines(True), name, "now"))
    if is_outdated:
        print("an interface has changed; if released programs keep working with it, run make generate")
    return int(is_outdated)


if __name__ == "__main__":
    sys.exit(main())
