"""Reads a history of the corpus: an OCI layout whose tags are the numbers of its builds."""

import json
from dataclasses import dataclass
from pathlib import Path

TAG_ANNOTATION = "org.opencontainers.image.ref.name"


@dataclass(frozen=True)
class Layout:
    path: Path

    @property
    def name(self) -> str:
        return self.path.name

    @property
    def record(self) -> Path:
        """The file with the builder and the packages. A layout that corpus.py has not made lacks it."""
        return self.path / "history.json"

    def packages(self) -> list[dict[str, str]]:
        """The versions of the packages in each complete build."""
        return list(json.loads(self.record.read_text())["packages"]) if self.record.exists() else []

    def builder(self) -> str:
        return str(json.loads(self.record.read_text())["builder"]) if self.record.exists() else "unknown"

    def digests(self) -> dict[int, str]:
        """The digest of the manifest of each build, in the order of the builds."""
        manifests = json.loads((self.path / "index.json").read_text())["manifests"]
        return dict(sorted((int(manifest["annotations"][TAG_ANNOTATION]), manifest["digest"]) for manifest in manifests))

    def blob(self, digest: str) -> Path:
        return self.path / "blobs" / digest.replace(":", "/")

    def blobs(self, build: int) -> list[str]:
        """The digests of the config and the layers of a build."""
        manifest = json.loads(self.blob(self.digests()[build]).read_text())
        return [blob["digest"] for blob in [manifest["config"], *manifest["layers"]]]

    def size(self, build: int) -> int:
        return sum(self.blob(digest).stat().st_size for digest in self.blobs(build))
