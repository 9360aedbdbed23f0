#!/usr/bin/env python3
"""Builds the corpus for the benchmark of deltas: twelve histories of seven builds, each an OCI layout with the tags 1 to 7.

  tests/benchmarks/deltas/corpus.py DIRECTORY [HISTORY…]

pip, npm, Maven, dpkg, Go and cargo run on the host. BuildKit or podman then copies the result into an image `FROM scratch`, and so makes
and compresses its layers: one for the dependencies and one for the application, or a single one for a jar or a program. No image has a
base image, which would not change and so costs a site nothing.

It needs root on Debian, these package managers, and `tests/tools builders uv distro`. If you run it again, it continues after the last
complete build. Beside each layout's index, `history.json` lists the packages of each build. The builders work in TMPDIR.
"""

import argparse
import json
import os
import resource
import shutil
import sys
import tempfile
import time
from pathlib import Path

import builders
from builders import BUILDERS, Build, CommandError, run
from histories import BUILDS, HISTORIES, History, Job, Packages
from oci_layout import Layout

TOOLS = Path(__file__).resolve().parents[2] / "tools"
CHANGES_SHOWN = 4


def describe_changes(before: Packages, after: Packages) -> str:
    changed = [f"{name} {version}" for name, version in after.items() if before.get(name) != version]
    return ", ".join(changed) or "no package" if len(changed) <= CHANGES_SHOWN else f"{len(changed)} of {len(after)} packages"


def make_image(history: History, number: int, project: Path, work: Path, build: Build) -> tuple[Path, Packages]:
    """Returns a layout with only this build, and its packages."""
    job = Job(number, project=project, context=work / "context")
    built = work / "built"
    for directory in (job.context, built):
        shutil.rmtree(directory, ignore_errors=True)
    job.context.mkdir()

    packages = history.recipe(job)
    copies = "".join(f"COPY {layer.name}/ /\n" for layer in sorted(job.context.iterdir()))
    (job.context / "Dockerfile").write_text(f"FROM scratch\n{copies}")
    build(job.context, built)
    return built, packages


def make_history(history: History, corpus: Path) -> None:
    layout = Layout(corpus / history.name)
    builds = layout.packages()
    if len(builds) == BUILDS:
        return

    project = corpus / ".projects" / history.name
    project.mkdir(parents=True, exist_ok=True)
    builder = f"{history.builder} {builders.version(history.builder)}"
    with tempfile.TemporaryDirectory(prefix="corpus-") as work, BUILDERS[history.builder](Path(work)) as build:
        for number in range(len(builds) + 1, BUILDS + 1):
            start = time.monotonic()
            built, packages = make_image(history, number, project, Path(work), build)
            run("skopeo", "--insecure-policy", "copy", "--preserve-digests", f"oci:{built}", f"oci:{layout.path}:{number}")

            changes = describe_changes(builds[-1] if builds else {}, packages)
            builds.append(packages)
            partial = layout.record.with_suffix(".partial")
            partial.write_text(json.dumps({"builder": builder, "packages": builds}, indent=1))
            partial.replace(layout.record)
            print(f"{history.name}:{number}  {layout.size(number) / 1e6:.1f} MB  {time.monotonic() - start:.0f} s  {changes}", flush=True)
    shutil.rmtree(project)


def main() -> None:
    known = {history.name: history for history in HISTORIES}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path, help="where the layouts are written")
    parser.add_argument("histories", nargs="*", help=f"default: {' '.join(known)}")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.histories if name not in known]:
        parser.error(f"unknown history {unknown[0]}; choose from {', '.join(known)}")

    try:
        tools = Path(run(TOOLS, "uv").splitlines()[-1])
        # The virtual environment of uv also has a pip.
        os.environ["PATH"] = os.pathsep.join([f"{tools}/engines", f"{tools.parent}/uv/bin", os.environ["PATH"]])
        for name in arguments.histories or known:
            make_history(known[name], arguments.directory.resolve())
    except CommandError as error:
        sys.exit(str(error))

    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"the corpus is in {arguments.directory}, after {usage.ru_utime + usage.ru_stime:.0f} CPU seconds")


if __name__ == "__main__":
    main()
