#!/usr/bin/env python3
"""Checks the content of a support bundle: report.py FILE <EXPECTED

Each line of EXPECTED is `NAME TEXT`: a file that matches the pattern NAME must contain TEXT. No file may contain a private key or the
credentials of the bucket.
"""

import fnmatch
import sys
import zipfile

SECRETS = ["PRIVATE KEY", "testtest"]

with zipfile.ZipFile(sys.argv[1]) as report:
    files = {name: report.read(name).decode() for name in report.namelist()}
bad = [f"{name} contains {secret!r}" for name, text in files.items() for secret in SECRETS if secret in text]
for line in sys.stdin:
    pattern, wanted = line.rstrip("\n").split(" ", 1)
    if not any(wanted in files[name] for name in fnmatch.filter(files, pattern)):
        bad.append(f"no file {pattern} contains {wanted!r}")
print(f"{len(files)} files, {sum(map(len, files.values()))} bytes")
print("\n".join(bad))
if bad:
    print("could-not-read.txt:", files.get("could-not-read.txt"), "files:", *sorted(files), sep="\n  ")
sys.exit(1 if bad else 0)
