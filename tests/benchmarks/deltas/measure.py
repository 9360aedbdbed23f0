#!/usr/bin/env python3
"""Measures what deltas save between two sites, and writes benchmarks-of-deltas.md with its plot and its results.

  tests/benchmarks/deltas/measure.py target/release/roadstead CORPUS [--modes bytes,slow] [--histories node-small,go-large]

bytes   the bytes on the link for each build, with `deltas: always`, beside `skopeo sync`
slow    the time of one update at 10 Mbit/s, with the default and with `deltas: never`
fast    the same on a link without a limit, in alternating pairs
sites   the CPU time of the source for one site and for 100
large   the memory for a layer of 10 GB, and what is sent again after a kill of each side; needs no corpus, but 45 GB in TMPDIR
page    measures nothing, and writes the page again

A mode replaces its own stored results, and keeps those of the others. CORPUS is a directory of corpus.py. You can add other histories to
it: OCI layouts of single images whose tags are 1, 2 and so on. It needs Linux, skopeo, and about 2 GB in TMPDIR, which must be on a disk.
"""

import argparse
import http.client
import json
import os
import re
import socket
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import large
import page
from builders import CommandError, run
from figures import (
    SITES,
    SITES_AT_ONCE,
    SLOW_MEGABITS,
    Load,
    Loads,
    Results,
    Series,
    Times,
    cpu_ratio,
    median_saving,
    megabytes,
    number,
    saving,
    speedup,
)
from link import LOOPBACK, Link, link_to
from oci_layout import Layout

from registry import PATIENCE_SECONDS, MeasurementError, Registry, repository, serve

MODES = ["bytes", "slow", "fast", "sites", "large"]
# The histories of the modes that measure a single update.
ONE_DEPENDENCY = ["python-small", "node-small", "java-small"]
# A site waits at this path for the next change, so a replay of it would not end.
CHANGES_PATH = b"/api/v1/inventory/changes"


@dataclass
class Sites:
    source: Registry
    link: Link
    site: Registry

    def update(self, history: Layout, build: int) -> float:
        """Pushes a build to the source, and returns the seconds until the site has it."""
        start = self.source.push(history, build)
        seconds = self.site.wait_for(history, build) - start
        self.site.verify(history, build)
        return seconds


@contextmanager
def scratch() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="roadstead-deltas-") as directory:
        yield Path(directory)


@contextmanager
def two_sites(program: Path, work: Path, megabits: float | None = None) -> Iterator[Sites]:
    with serve(program, work / "source") as source, link_to(source.port, megabits) as link, serve(program, work / "site") as site:
        yield Sites(source, link, site)


@dataclass
class Benchmark:
    program: Path
    # The build whose arrival the modes of a single update measure.
    build: int
    pairs: int
    # Whether the build before it crosses the link too, from which a site can learn the link's speed.
    is_warm: bool

    def prepare(self, sites: Sites, history: Layout, deltas: str | None) -> None:
        """Gives both sides the previous build, and lets the site follow."""
        sites.source.push(history, self.build - 1)
        if not self.is_warm:
            sites.site.push(history, self.build - 1)
        sites.site.follow(sites.link, deltas)
        sites.site.wait_for(history, self.build - 1)

    def series(self, history: Layout) -> Series:
        series = Series(builder=history.builder(), whole=[], deltas=[])
        with scratch() as work, two_sites(self.program, work) as sites, serve(self.program, work / "baseline") as baseline:
            sites.site.follow(sites.link, "always")
            # The first build pays for the start of the replication.
            for build in history.digests():
                sites.update(history, build)
                series["deltas"].append(sites.link.sent - sum(series["deltas"]))
                series["whole"].append(sync_with_skopeo(sites.source, baseline, history, build))

        builds = zip(series["deltas"][1:], series["whole"][1:], strict=True)
        sizes = ", ".join(f"{megabytes(deltas)} of {megabytes(whole)}" for deltas, whole in builds)
        print(f"{history.name}: {number(saving(series))} times fewer bytes; MB: {sizes}", flush=True)
        return series

    def bytes_of(self, histories: list[Layout]) -> dict[str, Series]:
        measured = {history.name: self.series(history) for history in histories}
        series = list(measured.values())
        print(f"without first builds: median {number(median_saving(series))}, total {number(saving(*series))} times fewer bytes")
        return measured

    def update_seconds(self, history: Layout, deltas: str | None, megabits: float | None) -> float:
        """Starts new registries, so that the source has no delta in its cache."""
        with scratch() as work, two_sites(self.program, work, megabits) as sites:
            self.prepare(sites, history, deltas)
            return sites.update(history, self.build)

    def slow(self, histories: list[Layout]) -> dict[str, Times]:
        # Whole layers take a minute and hardly any CPU time, so they cross their links at the same time.
        with ThreadPoolExecutor(len(histories)) as pool:
            whole = list(pool.map(lambda history: self.update_seconds(history, "never", SLOW_MEGABITS), histories))

        measured = {}
        for history, never in zip(histories, whole, strict=True):
            measured[history.name] = Times(never=[never], default=[self.update_seconds(history, None, SLOW_MEGABITS)])
            print_times(f"{history.name} at {SLOW_MEGABITS} Mbit/s", measured[history.name])
        return measured

    def fast(self, history: Layout) -> Times:
        times = Times(never=[], default=[])
        for pair in range(self.pairs):
            for deltas in ("never", None) if pair % 2 == 0 else (None, "never"):
                (times["never"] if deltas else times["default"]).append(self.update_seconds(history, deltas, None))
        print_times(f"{history.name} without a limit", times)
        return times

    def loads(self, history: Layout) -> Loads:
        with scratch() as work:
            with two_sites(self.program, work) as sites:
                self.prepare(sites, history, "always")
                for recording in sites.link.requests:
                    recording.clear()
                sites.update(history, self.build)
                recorded = [request for recording in sites.link.requests for request in split_requests(bytes(recording))]

            requests = [request for request in recorded if not request.split()[1].startswith(CHANGES_PATH)]
            loads = Loads(one=self.replay(work / "source", requests, 1), many=self.replay(work / "source", requests, SITES))

        one, many = (f"{load['cpu_seconds']:.2f} s and {megabytes(load['sent'])} MB" for load in (loads["one"], loads["many"]))
        print(f"{history.name}: {SITES} sites cost {number(cpu_ratio(loads))} times the CPU of one; {many}, against {one}", flush=True)
        return loads

    def replay(self, data: Path, requests: list[bytes], sites: int) -> Load:
        """Starts the source again, which empties its cache of deltas, and sends it the requests once for each site."""
        with serve(self.program, data) as source, ThreadPoolExecutor(SITES_AT_ONCE) as pool:
            # The work of the start is not counted.
            time.sleep(0.5)
            before = source.cpu_seconds()
            sent = sum(pool.map(lambda _: send_requests(source, requests), range(sites)))
            return Load(cpu_seconds=round(source.cpu_seconds() - before, 2), sent=sent)


def sync_with_skopeo(source: Registry, target: Registry, history: Layout, build: int) -> int:
    """Returns the bytes between skopeo and the source."""
    options = ["--preserve-digests", "--src-tls-verify=false", "--dest-tls-verify=false", "--src-no-creds", "--dest-no-creds"]
    namespace = repository(history).split("/")[0]
    with link_to(source.port) as link:
        ends = [f"{link.address}/{repository(history)}:{build}", f"{target.address}/{namespace}"]
        run("skopeo", "--insecure-policy", "sync", "--src", "docker", "--dest", "docker", *options, *ends)

    if target.digest_at(f"/v2/{repository(history)}/manifests/{build}") != history.digests()[build]:
        raise MeasurementError(f"skopeo has not copied {history.name}:{build} with its digest")
    return link.sent


def split_requests(recording: bytes) -> Iterator[bytes]:
    """The complete requests of one connection of HTTP/1.1."""
    while b"\r\n\r\n" in recording:
        head = recording[: recording.index(b"\r\n\r\n") + 4]
        if re.search(rb"(?i)\ntransfer-encoding:", head):
            raise MeasurementError(f"could not replay a request with a chunked body: {head!r}")

        body_length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
        end = len(head) + (int(body_length[1]) if body_length else 0)
        yield recording[:end]
        recording = recording[end:]


def send_requests(source: Registry, requests: list[bytes]) -> int:
    """Sends the requests of one site on one connection, and returns the bytes in the bodies of the answers."""
    received = 0
    with socket.create_connection((LOOPBACK, source.port), timeout=PATIENCE_SECONDS) as connection:
        for request in requests:
            connection.sendall(request)
            with http.client.HTTPResponse(connection, method=request.split()[0].decode()) as response:
                response.begin()
                # A refusal is cheap, so it would flatter the figure. A site also gets 404 when it looks for signatures.
                if response.status >= 400 and response.status != 404:
                    raise MeasurementError(f"the source has refused {request.splitlines()[0]!r}: {response.status} {response.read()!r}")
                while chunk := response.read(1 << 20):
                    received += len(chunk)
    return received


def print_times(title: str, times: Times) -> None:
    default, never = (" ".join(map(number, seconds)) for seconds in (times["default"], times["never"]))
    print(f"{title}: {number(speedup(times))} times the speed of whole layers; seconds: {default}, against {never}", flush=True)


def describe_run(program: Path) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    machine = f"{os.cpu_count()} \N{MULTIPLICATION SIGN} {model[1] if model else os.uname().machine}"
    version = run(program, "--version").strip()
    return f"Machine: {machine}. Version: {version}. Measured {time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())}."


def measure(benchmark: Benchmark, mode: str, histories: list[Layout], results: Results) -> None:
    start = time.monotonic()
    match mode:
        case "bytes":
            results["bytes"] = benchmark.bytes_of(histories)
        case "slow":
            results["slow"] = benchmark.slow(histories)
        case "fast":
            results["fast"] = {history.name: benchmark.fast(history) for history in histories}
        case "sites":
            results["sites"] = {history.name: benchmark.loads(history) for history in histories}
        case "large":
            with scratch() as work:
                results["large"] = large.measure(benchmark.program, work)
    results["runs"][mode] = describe_run(benchmark.program)
    print(f"{mode}: {time.monotonic() - start:.0f} s\n", flush=True)


def select_histories(corpus: Path, mode: str, names: list[str] | None, build: int) -> list[Layout]:
    if mode == "large":
        return []

    everything = sorted(index.parent.name for index in corpus.glob("*/index.json"))
    histories = [Layout(corpus / name) for name in names or (everything if mode == "bytes" else ONE_DEPENDENCY)]
    if not histories:
        raise MeasurementError(f"could not find a history in {corpus}; build them with corpus.py")

    for history in histories:
        if history.name not in everything or not {build - 1, build} <= history.digests().keys():
            raise MeasurementError(f"could not find the builds {build - 1} and {build} of {history.path}; build them with corpus.py")
    return histories


def main() -> None:
    def names(text: str) -> list[str]:
        return text.split(",")

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path, help="a release build of roadstead")
    parser.add_argument("corpus", type=Path)
    parser.add_argument("--modes", type=names, default=MODES, help=f"default: {','.join(MODES)}")
    parser.add_argument("--histories", type=names, help=f"default: all for the bytes, and otherwise {','.join(ONE_DEPENDENCY)}")
    parser.add_argument("--build", type=int, default=2, help="the update that slow, fast and sites measure; default: 2")
    parser.add_argument("--pairs", type=int, default=7, help="the number of pairs of the mode fast; default: 7")
    parser.add_argument("--warm", action="store_true", help="copy the build before that update over the link, instead of pushing it")
    parser.add_argument("--output", type=Path, default=Path("target/bench/deltas"), help="default: target/bench/deltas")
    arguments = parser.parse_args()
    modes = [mode for mode in arguments.modes if mode != "page"]
    if unknown := set(modes) - set(MODES):
        parser.error(f"unknown mode {unknown.pop()}; choose from {', '.join(MODES)} and page")
    if arguments.pairs < 1:
        parser.error("--pairs takes a number above 0")
    if modes and not os.access(arguments.program, os.X_OK):
        parser.error(f"could not run {arguments.program}; build it with `cargo build --release`")

    stored = arguments.output / "benchmarks/deltas.json"
    results = Results(runs={}, bytes={}, slow={}, fast={}, sites={}, large=None)
    if stored.exists():
        results.update(json.loads(stored.read_text()))
    benchmark = Benchmark(arguments.program.resolve(), arguments.build, arguments.pairs, arguments.warm)
    stored.parent.mkdir(parents=True, exist_ok=True)
    try:
        selected = {mode: select_histories(arguments.corpus, mode, arguments.histories, arguments.build) for mode in modes}
        for mode, histories in selected.items():
            measure(benchmark, mode, histories, results)
            stored.write_text(json.dumps(results, indent=1) + "\n")
    except (CommandError, MeasurementError) as error:
        sys.exit(str(error))
    finally:
        page.write(arguments.output, results)
    print(f"the page is {arguments.output / page.NAME}")


if __name__ == "__main__":
    main()
