"""A process of `roadstead serve` on loopback, and the requests that the benchmark sends to it."""

import hashlib
import http.client
import json
import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from builders import run
from link import LOOPBACK, Link
from oci_layout import Layout

MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json"
PATIENCE_SECONDS = 600
REPLICATION = "source"


class MeasurementError(Exception):
    """A registry has failed, or has given a wrong answer."""


def repository(history: Layout) -> str:
    return f"corpus/{history.name}"


@dataclass
class Registry:
    program: Path
    data: Path
    pid: int
    port: int

    @property
    def address(self) -> str:
        return f"{LOOPBACK}:{self.port}"

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def peak_memory(self) -> int:
        return int(Path(f"/proc/{self.pid}/status").read_text().split("VmHWM:")[1].split()[0]) << 10

    @contextmanager
    def request(
        self, method: str, path: str, body: BinaryIO | None = None, content_type: str = "application/octet-stream"
    ) -> Iterator[http.client.HTTPResponse]:
        """Sends a request on a new connection. Only a HEAD may answer 404."""
        headers = {"accept": MANIFEST_TYPE}
        if body is not None:
            headers |= {"content-type": content_type, "content-length": str(os.fstat(body.fileno()).st_size)}

        with closing(http.client.HTTPConnection(self.address, timeout=PATIENCE_SECONDS, blocksize=1 << 20)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            if response.status >= 300 and (method, response.status) != ("HEAD", 404):
                raise MeasurementError(f"{method} {path} has failed with status {response.status}: {response.read()!r}")
            yield response

    def digest_at(self, path: str) -> str | None:
        with self.request("HEAD", path) as response:
            return response.getheader("docker-content-digest") if response.status == 200 else None

    def push(self, history: Layout, build: int) -> float:
        """Pushes a build as it is. Returns the moment before its manifest was sent, from which a site can copy it."""
        prefix = f"/v2/{repository(history)}"
        for digest in history.blobs(build):
            if self.digest_at(f"{prefix}/blobs/{digest}") is None:
                with history.blob(digest).open("rb") as blob, self.request("POST", f"{prefix}/blobs/uploads/?digest={digest}", blob):
                    pass

        with history.blob(history.digests()[build]).open("rb") as manifest:
            start = time.monotonic()
            with self.request("PUT", f"{prefix}/manifests/{build}", manifest, MANIFEST_TYPE):
                return start

    def wait_for(self, history: Layout, build: int) -> float:
        """Returns the moment at which the tag was first seen."""
        path = f"/v2/{repository(history)}/manifests/{build}"
        self.wait_until(f"get {history.name}:{build}", lambda: self.digest_at(path) is not None)
        return time.monotonic()

    def verify(self, history: Layout, build: int) -> None:
        """Pulls a build, and compares the digests of its bytes with those of the corpus."""
        expected = {f"manifests/{build}": history.digests()[build]} | {f"blobs/{digest}": digest for digest in history.blobs(build)}
        for path, digest in expected.items():
            hasher = hashlib.sha256()
            with self.request("GET", f"/v2/{repository(history)}/{path}") as response:
                while chunk := response.read(1 << 20):
                    hasher.update(chunk)
            if f"sha256:{hasher.hexdigest()}" != digest:
                raise MeasurementError(f"{path} of {history.name} has arrived with other bytes")

    def start_replication(self, link: Link, deltas: str | None) -> None:
        """Makes this registry a second site of the source behind the link. Without `deltas`, that field has its default."""
        definition = {"from": {"url": f"http://{link.address}"}, "deletions": "follow"} | ({"deltas": deltas} if deltas else {})
        file = self.data.with_suffix(".json")
        file.write_text(json.dumps(definition))
        self.administer("replication", "apply", REPLICATION, file)

    def follow(self, link: Link, deltas: str | None) -> None:
        self.start_replication(link, deltas)
        self.wait_until("follow its source", lambda: "Following" in self.administer("replication", "list"))

    def administer(self, *arguments: str | Path) -> str:
        return run(self.program, *arguments, "--data", self.data)

    def wait_until(self, goal: str, is_reached: Callable[[], bool]) -> None:
        start = time.monotonic()
        while not is_reached():
            waited = time.monotonic() - start
            if waited > PATIENCE_SECONDS:
                raise MeasurementError(f"the site did not {goal} in time:\n{self.administer('replication', 'list')}")
            # Each look takes CPU time from the registries, so they become rarer. The error stays at about 1 %.
            time.sleep(max(0.004, waited / 100))


@contextmanager
def serve(program: Path, data: Path) -> Iterator[Registry]:
    command = [str(program), "serve", "--data", str(data), "--listen", f"{LOOPBACK}:0", "--admin-listen", f"{LOOPBACK}:0"]
    for setting in ("log.filter=warn,openraft=off", "access.anonymous=delete", f"mirrors.private={LOOPBACK}"):
        command += ["--set", setting]

    # Warnings go to the terminal, since they tell why a delta was not used.
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            port = re.search(rf"{re.escape(LOOPBACK)}:(\d+)", server.stdout.readline())
            if port is None:
                raise MeasurementError(f"could not start {program}")
            yield Registry(program, data, server.pid, int(port[1]))
        finally:
            # A graceful stop would wait for the long poll of a site. All that was acknowledged is on disk.
            server.kill()
