#!/usr/bin/env python3
"""Load for a registry during a test: clients push, log what was acknowledged, and later check all of it.

  traffic.py push  --proxy PORT --host HOST --ca FILE --log FILE [--writers 4] [--readers 0] [--name REPOSITORY]
  traffic.py check --proxy PORT --host HOST --ca FILE --log FILE

`push` runs until SIGTERM. It writes a line of JSON for each acknowledged tag, and a last line with statistics: `longest` and `longest_pull`
are the longest times in seconds without a successful push and pull. `longest_ended` is the time in UTC to look for in the logs of the Pods.

`check` reads everything back, by tag and by digest, and fails if something is missing or different. Each tag has one writer, which pushes
it repeatedly, so `check` also detects a tag that was rolled back.
"""

import argparse
import hashlib
import http.client
import json
import os
import random
import signal
import ssl
import sys
import threading
import time

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
# The mean pause of a writer between two pushes, in seconds. Without one, the traffic takes all the processor time of a small machine.
PAUSE = 0 if os.environ.get("TORTURE") == "1" else 0.4


def sha256(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


class Client:
    def __init__(self, options):
        self.options = options
        self.context = ssl.create_default_context(cafile=options.ca)
        self.connection = None

    def ask(self, method, path, body=None, kind="application/octet-stream"):
        """Returns the status, headers and body of the response. The status is None if there was no response."""
        headers = {"Content-Type": kind, "Accept": MANIFEST}
        try:
            if self.connection is None:
                self.connection = http.client.HTTPSConnection("127.0.0.1", self.options.proxy, context=self.context, timeout=10)
                self.connection.set_tunnel(self.options.host, 443)
            self.connection.request(method, path, body=body, headers=headers)
            answer = self.connection.getresponse()
            return answer.status, answer.headers, answer.read()
        except (OSError, http.client.HTTPException) as error:
            if self.connection is not None:
                self.connection.close()
            self.connection = None
            return None, {}, str(error).encode()


def push_one(client, repository, tag, content):
    """Returns the new digest of the tag and None if every step was acknowledged, otherwise None and the error."""
    blob = content.encode()
    status, _, body = client.ask("POST", f"/v2/{repository}/blobs/uploads/?digest={sha256(blob)}", blob)
    if status != 201:
        return None, f"blob: {status} {body[:200]!r}"
    descriptor = {"digest": sha256(blob), "size": len(blob)}
    manifest = json.dumps(
        {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": {"mediaType": "application/vnd.example.config", **descriptor},
            "layers": [{"mediaType": "application/vnd.example.layer", **descriptor}],
        }
    ).encode()
    status, _, body = client.ask("PUT", f"/v2/{repository}/manifests/{tag}", manifest, MANIFEST)
    if status != 201:
        return None, f"manifest: {status} {body[:200]!r}"
    return sha256(manifest), None


def push(options):
    lock, stop = threading.Lock(), threading.Event()
    figures = {"acknowledged": 0, "failed": 0, "longest": 0.0, "last_failure": None}
    began = last = time.monotonic()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    log = open(options.log, "w", buffering=1)  # noqa: SIM115 (open until the process ends)

    def end_gap(now: float) -> None:
        nonlocal last
        if now - last > figures["longest"]:
            figures.update(longest=round(now - last, 2), longest_ended=time.strftime("%H:%M:%S", time.gmtime()))
        last = now

    def write(writer):
        client, step = Client(options), 0
        while not stop.is_set():
            step += 1
            tag = f"w{writer}-{step % 20}"
            digest, failure = push_one(client, options.name, tag, f"{os.getpid()} {writer} {step}")
            now = time.monotonic()
            with lock:
                if digest:
                    end_gap(now)
                    figures["acknowledged"] += 1
                    log.write(json.dumps({"tag": tag, "digest": digest, "step": step, "at": round(now - began, 3)}) + "\n")
                else:
                    figures["failed"] += 1
                    figures["last_failure"] = failure
                    # A push without an acknowledgment may still have succeeded.
                    log.write(json.dumps({"tag": tag, "maybe": step}) + "\n")
            # With jitter, so that the writers do not synchronize.
            stop.wait(random.uniform(0, 2 * PAUSE) if digest else 0.1)

    def read():
        nonlocal last_pull
        client = Client(options)
        while not stop.is_set():
            status, _, body = client.ask("GET", f"/v2/{options.name}/manifests/w0-1")
            if status == 200:
                status, _, body = client.ask("GET", f"/v2/{options.name}/blobs/{json.loads(body)['layers'][0]['digest']}")
            now = time.monotonic()
            with lock:
                if status == 200:
                    # Time counts only after the first successful pull.
                    figures["longest_pull"] = max(figures["longest_pull"], now - last_pull) if figures["pulled"] else 0.0
                    last_pull = now
                    figures["pulled"] += 1
                elif figures["pulled"]:
                    figures["failed_pulls"] += 1
                    figures["last_failure"] = f"pull: {status} {body[:200]!r}"
            stop.wait(0.05 if status == 200 else 0.1)

    last_pull = began
    if options.readers:
        figures.update({"pulled": 0, "failed_pulls": 0, "longest_pull": 0.0})
    writers = [threading.Thread(target=write, args=(writer,)) for writer in range(options.writers)]
    writers += [threading.Thread(target=read) for _ in range(options.readers)]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    end_gap(time.monotonic())
    if options.readers:
        figures["longest_pull"] = round(max(figures["longest_pull"], time.monotonic() - last_pull), 2)
    figures["seconds"] = round(time.monotonic() - began, 1)
    log.write(json.dumps({"figures": figures}) + "\n")
    print(json.dumps(figures))


def check(options):
    client = Client(options)
    newest, doubtful, digests, figures = {}, {}, set(), None
    with open(options.log) as log:
        for line in map(json.loads, log):
            if "digest" in line:
                newest[line["tag"]] = line["digest"]
                doubtful.pop(line["tag"], None)
                digests.add(line["digest"])
            elif "maybe" in line:
                doubtful[line["tag"]] = line["maybe"]
            else:
                figures = line["figures"]
    bad = []
    for tag, digest in sorted(newest.items()):
        status, headers, body = client.ask("GET", f"/v2/{options.name}/manifests/{tag}")
        if status != 200 or sha256(body) != headers.get("Docker-Content-Digest"):
            bad.append(f"{tag}: {status}")
        elif sha256(body) != digest and tag not in doubtful:
            bad.append(f"{tag} is {sha256(body)}, expected {digest}")
    for digest in sorted(digests):
        status, _, body = client.ask("GET", f"/v2/{options.name}/manifests/{digest}")
        if status != 200 or sha256(body) != digest:
            bad.append(f"{digest}: {status}")
            continue
        layer = json.loads(body)["layers"][0]["digest"]
        status, _, body = client.ask("GET", f"/v2/{options.name}/blobs/{layer}")
        if status != 200 or sha256(body) != layer:
            bad.append(f"{layer} of {digest}: {status} {body[:200]!r}")
    print(f"checked {len(newest)} tags and {len(digests)} digests: {len(bad)} bad; {json.dumps(figures)}")
    for one in bad[:20]:
        print("  ", one)
    sys.exit(1 if bad or not digests else 0)


options = argparse.ArgumentParser()
options.add_argument("verb", choices=["push", "check"])
options.add_argument("--proxy", type=int, required=True)
options.add_argument("--host", required=True)
options.add_argument("--ca", required=True)
options.add_argument("--log", required=True)
options.add_argument("--writers", type=int, default=4)
options.add_argument("--readers", type=int, default=0)
options.add_argument("--name", default="team/traffic")
options = options.parse_args()
{"push": push, "check": check}[options.verb](options)
