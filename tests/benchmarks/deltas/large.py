"""Measures the memory that a very large layer takes, and what crosses the link twice if a side is killed."""

import hashlib
import json
import random
from contextlib import ExitStack
from pathlib import Path

from figures import LARGE_BYTES, NEW_ONE_IN, LargeLayer
from link import Link, link_to
from oci_layout import TAG_ANNOTATION, Layout

from registry import MANIFEST_TYPE, Registry, serve

BLOCK_BYTES = 1_000_000
BLOCKS = LARGE_BYTES // BLOCK_BYTES
NEW_BLOCKS = range(0, BLOCKS, NEW_ONE_IN)


def store(history: Layout, file: Path, media_type: str) -> dict[str, object]:
    """Moves a file into the layout, and returns its descriptor."""
    with file.open("rb") as content:
        digest = f"sha256:{hashlib.file_digest(content, 'sha256').hexdigest()}"
    stored = file.rename(history.blob(digest))
    return {"mediaType": media_type, "digest": digest, "size": stored.stat().st_size}


def store_json(history: Layout, value: object, media_type: str) -> dict[str, object]:
    file = history.path / "partial"
    file.write_text(json.dumps(value))
    return store(history, file, media_type)


def make_build(history: Layout, build: int, layer: Path, blocks: range) -> Path:
    """Overwrites blocks of a layer with random bytes, and makes that the only build of the layout. Returns the new path of the layer."""
    with layer.open("r+b") as file:
        for block in blocks:
            file.seek(block * BLOCK_BYTES)
            file.write(random.Random(f"{build} {block}").randbytes(BLOCK_BYTES))

    stored = store(history, layer, "application/vnd.oci.image.layer.v1.tar")
    config = store_json(history, {"architecture": "amd64", "os": "linux"}, "application/vnd.oci.image.config.v1+json")
    manifest = store_json(history, {"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": [stored]}, MANIFEST_TYPE)
    (history.path / "index.json").write_text(json.dumps({"manifests": [manifest | {"annotations": {TAG_ANNOTATION: str(build)}}]}))
    return history.blob(str(stored["digest"]))


def prepare(program: Path, work: Path) -> Layout:
    """Gives both sides the first build, and the source the second."""
    history = Layout(work / "large")
    (history.path / "blobs/sha256").mkdir(parents=True)
    layer = history.path / "layer"
    layer.touch()

    with serve(program, work / "source") as source, serve(program, work / "site") as site:
        layer = make_build(history, 1, layer, range(BLOCKS))
        source.push(history, 1)
        site.push(history, 1)
        layer = make_build(history, 2, layer, NEW_BLOCKS)
        source.push(history, 2)
    layer.unlink()
    return history


def wait_for_bytes(site: Registry, link: Link, count: int) -> None:
    site.wait_until(f"get {count} bytes", lambda: link.sent >= count)


def measure(program: Path, work: Path) -> LargeLayer:
    """Kills the source after a third of the new bytes, and the site after two thirds."""
    history = prepare(program, work)
    new = len(NEW_BLOCKS) * BLOCK_BYTES

    with ExitStack() as sources, ExitStack() as sites:
        source = sources.enter_context(serve(program, work / "source"))
        site = sites.enter_context(serve(program, work / "site"))
        with link_to(source.port) as link:
            site.start_replication(link, "always")
            wait_for_bytes(site, link, new // 3)
            source_peak = source.peak_memory()
            sources.close()
            source = sources.enter_context(serve(program, work / "source"))
            link.source_port = source.port

            wait_for_bytes(site, link, 2 * new // 3)
            site_peak = site.peak_memory()
            sites.close()
            site = sites.enter_context(serve(program, work / "site"))

            site.wait_for(history, 2)
            measured = LargeLayer(
                source_memory=max(source_peak, source.peak_memory()),
                site_memory=max(site_peak, site.peak_memory()),
                new=new,
                sent=link.sent,
            )
        site.verify(history, 2)
    return measured
