"""BuildKit and podman. Each turns a context with a Dockerfile into an image of an OCI layout, with its default compression."""

import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

# Takes a context and a layout, and writes the image into that layout with the tag `built`.
Build = Callable[[Path, Path], None]
DAEMON_START_SECONDS = 120


class CommandError(Exception):
    """A program has failed. The text has the end of its output."""


def run(*command: str | Path, directory: Path | None = None, environment: Mapping[str, str] | None = None) -> str:
    """Runs a program, and returns its standard output."""
    try:
        result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    except FileNotFoundError as error:
        raise CommandError(f"could not find {command[0]}; install it and run this again") from error

    if result.returncode != 0:
        raise CommandError(f"could not run {' '.join(map(str, command))}:\n{(result.stdout + result.stderr)[-3000:]}")
    return result.stdout


@contextmanager
def buildkit(state: Path) -> Iterator[Build]:
    with tempfile.TemporaryDirectory() as sockets, (state / "buildkitd.log").open("w") as log:
        address = f"unix://{sockets}/buildkit.sock"
        buildctl = ["buildctl", "--addr", address]
        options = ["--addr", address, "--otel-socket-path", f"{sockets}/otel.sock", "--oci-worker-net=host", "--containerd-worker=false"]

        def build(context: Path, layout: Path) -> None:
            sources = ["--frontend", "dockerfile.v0", "--local", f"context={context}", "--local", f"dockerfile={context}"]
            run(*buildctl, "build", "--no-cache", *sources, "--output", f"type=oci,tar=false,dest={layout},name=corpus:built")
            run(*buildctl, "prune", "--all")

        with subprocess.Popen(["buildkitd", "--root", state / "buildkit", *options], stdout=log, stderr=log) as daemon:
            try:
                deadline = time.monotonic() + DAEMON_START_SECONDS
                while subprocess.run([*buildctl, "debug", "workers"], capture_output=True, check=False).returncode != 0:
                    if daemon.poll() is not None or time.monotonic() > deadline:
                        raise CommandError(f"could not start buildkitd:\n{Path(log.name).read_text()[-3000:]}")
                    time.sleep(0.2)
                yield build
            finally:
                daemon.terminate()


@contextmanager
def podman(state: Path) -> Iterator[Build]:
    with tempfile.TemporaryDirectory() as runtime:
        directories = ["--root", f"{state}/podman", "--runroot", f"{runtime}/run", "--tmpdir", f"{runtime}/tmp"]
        command = ["podman", *directories, "--events-backend", "none"]

        def build(context: Path, layout: Path) -> None:
            run(*command, "build", "--no-cache", "--layers", "--network", "none", "--tag", "localhost/corpus", context)
            run(*command, "push", "localhost/corpus", f"oci:{layout}:built")
            run(*command, "rmi", "--all", "--force")

        yield build


BUILDERS: dict[str, Callable[[Path], AbstractContextManager[Build]]] = {"BuildKit": buildkit, "podman": podman}


def version(builder: str) -> str:
    """The version of a builder, and that of the Go which compiled it, since that decides the bytes of BuildKit's gzip."""
    program = "buildkitd" if builder == "BuildKit" else "podman"
    path = shutil.which(program)
    if path is None:
        raise CommandError(f"could not find {program}; run `tests/tools builders`, and add its directory `engines` to PATH")

    lines = [line.split() for line in run("go", "version", "-m", path).splitlines()]
    if builder == "podman":
        return f"{run(program, '--version').split()[-1]}, {lines[0][-1]}"
    return f"{next(words[2] for words in lines if words[0] == 'mod')}, {lines[0][-1]}"
