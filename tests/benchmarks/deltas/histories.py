"""The applications of the corpus, and what changes in each of their builds.

A recipe installs one build on the host, as a CI job would: into an empty directory, so that files get new times. It writes a directory
for each layer into `Job.context`, and returns the versions of the packages.

Python and Node are pinned by the day as of which their packages are resolved, Java and the released programs by versions. The services in
Go and Rust pin their direct dependencies. Debian keeps no old versions, so those two histories change when Debian publishes an update.
"""

import json
import os
import re
import shutil
import zipfile
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import applications
from builders import CommandError, run

BUILDS = 7
# A build each month.
DAYS = [f"2025-{month:02}-01" for month in range(3, 3 + BUILDS)]

Packages = dict[str, str]


@dataclass(frozen=True)
class Job:
    # From 1 to BUILDS.
    number: int
    # Stays between the builds of a history, like a checkout with its lock files and the cache of a compiler.
    project: Path
    context: Path

    @property
    def day(self) -> str:
        return DAYS[self.number - 1]

    def so_far(self, steps: list[str]) -> list[str]:
        """The steps up to this build. The first build has none."""
        return steps[: self.number - 1]

    def layer(self, name: str) -> Path:
        """The root directory of a layer. Layers are ordered by name."""
        directory = self.context / name
        directory.mkdir(exist_ok=True)
        return directory


@dataclass(frozen=True)
class History:
    name: str
    builder: str
    description: str
    recipe: Callable[[Job], Packages]


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


FASTAPI = "alembic boto3 cryptography fastapi httpx numpy psycopg2-binary redis sentry-sdk sqlalchemy uvicorn"
FLASK = "cryptography flask gunicorn lxml pillow psycopg2-binary pydantic redis requests sentry-sdk sqlalchemy"
# Each of these is updated, or added if the application lacks it.
PYTHON_STEPS = ["fastapi", "sqlalchemy", "boto3", "structlog", "cryptography", "sentry-sdk"]


def python(job: Job, packages: str, steps: list[str] | None = None) -> Packages:
    """Without steps, each build updates all packages."""
    changed = job.so_far(steps or [])
    write(job.project / "requirements.in", "\n".join(sorted({*packages.split(), *changed})))
    upgrade = ["--upgrade-package", changed[-1]] if changed else ["--upgrade"]
    lock = ["--no-annotate", "--no-header", "--output-file", "requirements.txt"]
    pins = run("uv", "pip", "compile", "--exclude-newer", job.day, *upgrade, *lock, "requirements.in", directory=job.project)

    root = job.layer("1-dependencies")
    options = ["--no-deps", "--only-binary=:all:", "--no-compile", "--ignore-installed", "--prefix", "/usr/local"]
    run("python3", "-m", "pip", "install", *options, "--root", root, "--requirement", job.project / "requirements.txt")
    # pip would write the path on the host into each .pyc file, and not that in the container.
    run("python3", "-m", "compileall", "-q", "-s", root, "-p", "/", root)

    write(job.layer("2-application") / "app/main.py", applications.python(job.number, is_flask=packages == FLASK))
    return dict(re.findall(r"^(\S+)==(\S+)", pins, re.MULTILINE))


NESTJS = "@nestjs/common @nestjs/core @nestjs/platform-express axios ioredis pg pino reflect-metadata rxjs typeorm typescript"
EXPRESS = "axios express helmet ioredis jsonwebtoken mongodb pg pino typescript"
NODE_STEPS = ["axios", "typeorm", "@nestjs/core", "zod", "pg", "typescript"]


def node(job: Job, packages: str, steps: list[str] | None = None) -> Packages:
    """Without steps, each build updates all packages."""
    changed = job.so_far(steps or [])
    manifest = {"name": "shop", "private": True, "dependencies": dict.fromkeys(sorted({*packages.split(), *changed}), "*")}
    write(job.project / "package.json", json.dumps(manifest, indent=2))
    options = ["--ignore-scripts", "--no-audit", "--no-fund", "--legacy-peer-deps", "--prefer-offline"]
    run("npm", "update", *changed[-1:], "--package-lock-only", f"--before={job.day}", *options, directory=job.project)

    installed = job.layer("1-dependencies") / "app"
    installed.mkdir()
    for name in ("package.json", "package-lock.json"):
        shutil.copy(job.project / name, installed)
    run("npm", "ci", *options, directory=installed)
    write(job.layer("2-application") / "app/main.js", applications.node(job.number, is_express=packages == EXPRESS))

    locked = json.loads((job.project / "package-lock.json").read_text())["packages"]
    return {path.replace("node_modules/", ""): package["version"] for path, package in locked.items() if path}


SPRING_BOOT_RELEASES = ["3.4.3", "3.4.4", "3.4.5", "3.5.0", "3.5.3", "3.5.4", "3.5.5"]
# Properties of the POM. All but that of Guava override a version that Spring Boot manages.
JAVA_STEPS = ["postgresql=42.7.7", "guava=33.4.8-jre", "tomcat=10.1.42", "jackson-bom=2.18.4", "hibernate=6.6.18.Final", "kafka=3.9.1"]


def java(job: Job, steps: list[str] | None = None) -> Packages:
    """Without steps, each build takes the next release of Spring Boot."""
    spring_boot = SPRING_BOOT_RELEASES[0 if steps else job.number - 1]
    versions = dict(step.split("=") for step in ["guava=33.4.0-jre", *job.so_far(steps or [])])
    write(job.project / "pom.xml", applications.pom(spring_boot, versions))
    write(job.project / "src/main/java/shop/Shop.java", applications.java(job.number))

    shutil.rmtree(job.project / "target", ignore_errors=True)
    short_lived = os.environ | {"MAVEN_OPTS": f"{os.environ.get('MAVEN_OPTS', '')} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}
    goals = ["compiler:compile", "jar:jar", "spring-boot:repackage"]
    run("mvn", "--batch-mode", "--quiet", *goals, directory=job.project, environment=short_lived)
    jar = shutil.copy(job.project / "target/shop.jar", job.layer("1-application"))

    with zipfile.ZipFile(jar) as archive:
        return dict(re.findall(r"^BOOT-INF/lib/(.+?)-(\d[^/\n]*)\.jar$", "\n".join(archive.namelist()), re.MULTILINE))


DEBIAN_PACKAGES = ["ca-certificates", "curl", "libpq5", "openssh-client", "python3", "tzdata"]
# `+` adds packages, `src:` takes the security updates of a source package, `*` takes all, and `=` moves to another release without them.
DEBIAN_SMALL_STEPS = ["+jq", "src:openssl", "src:postgresql-15", "+rsync", "src:python3.11", "src:glibc"]
DEBIAN_LARGE_STEPS = ["+jq rsync wget zstd", "*", "+less make procps vim-tiny", "=trixie", "*", "+nginx redis-tools sqlite3"]


def debian(job: Job, steps: list[str]) -> Packages:
    """Unpacks the packages with their dependencies, without running their scripts."""
    release = "bookworm"
    wanted = list(DEBIAN_PACKAGES)
    updated: list[str] = []
    for step in job.so_far(steps):
        if step.startswith("+"):
            wanted += step[1:].split()
        elif step.startswith("="):
            release = step[1:]
            updated = []
        else:
            updated.append(step)

    root = job.layer("1-packages")
    packages = {}
    status = []
    for archive in download_debian_packages(job.project / release, release, wanted, updated):
        run("dpkg-deb", "--extract", archive, root)
        name, version, _ = archive.name.split("_")
        packages[name] = version.replace("%3a", ":")
        status.append(run("dpkg-deb", "--field", archive) + "Status: install ok unpacked\n")
    write(root / "var/lib/dpkg/status", "\n".join(status))
    return packages


def download_debian_packages(state: Path, release: str, wanted: list[str], updated: list[str]) -> list[Path]:
    """Runs apt with a state of its own, in which nothing is installed, and with the mirrors of the host."""

    def mirror(label: str) -> str:
        found = run("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Label: {label}").split()
        if not found:
            raise CommandError(f"could not find a source of apt with the label {label}; on Debian, run `apt-get update`")
        return found[0]

    keyring = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]"
    sources = {release: mirror("Debian"), f"{release}-security": mirror("Debian-Security")}
    write(state / "sources.list", "".join(f"deb {keyring} {url} {suite} main\n" for suite, url in sources.items()))
    priorities = [*((name, 500) for name in updated), ("*", 1)]
    pins = [f"Package: {name}\nPin: release l=Debian-Security\nPin-Priority: {priority}\n" for name, priority in priorities]
    write(state / "preferences", "\n".join(pins[: 1 if "*" in updated else None]))
    write(state / "status", "")
    for name in ("lists/partial", "archives/partial", "empty/partial"):
        (state / name).mkdir(parents=True, exist_ok=True)

    paths = {"State": "", "State::status": "status", "Cache": "", "Etc::sourcelist": "sources.list", "Etc::sourceparts": "empty"}
    paths |= {"Etc::preferences": "preferences", "Etc::preferencesparts": "empty"}
    apt = ["apt-get", "-qq", *(f"-oDir::{name}={state / path}" for name, path in paths.items())]
    if not any((state / "lists").glob("*Packages*")):
        run(*apt, "update", "--error-on=any", "-oAcquire::Languages=none")

    install = [*apt, "install", "--no-install-recommends", *wanted]
    run(*install, "--download-only")
    # It lists only what is not in its cache.
    listed = run(*install, "--print-uris", f"-oDir::Cache::archives={state}/empty")
    return sorted(state / "archives" / line.split()[1] for line in listed.splitlines())


GO_MODULES = ["github.com/go-chi/chi/v5@v5.2.3", "github.com/jackc/pgx/v5@v5.8.0", "github.com/prometheus/client_golang@v1.23.2"]
# Each build has a new handler, and two also update a module.
GO_STEPS = ["", "github.com/go-chi/chi/v5@v5.2.5", "", "", "github.com/jackc/pgx/v5@v5.9.2", ""]
CRANE_RELEASES = ["v0.21.5", "v0.21.6", "v0.21.7", "v0.21.8", "v0.21.9", "v0.22.0", "v0.22.1"]


def go_service(job: Job) -> Packages:
    modules = dict(module.split("@") for module in [*GO_MODULES, *job.so_far(GO_STEPS)] if module)
    required = "".join(f"require {module} {version}\n" for module, version in modules.items())
    write(job.project / "go.mod", f"module shop\ngo 1.25.0\n{required}")
    write(job.project / "main.go", applications.go(job.number))

    program = job.layer("1-application") / "shop"
    options = ["-mod=mod", "-trimpath", "-buildvcs=false", "-ldflags=-s -w"]
    run("go", "build", *options, "-o", program, directory=job.project, environment=os.environ | {"CGO_ENABLED": "0"})
    return go_modules(program)


def crane(job: Job) -> Packages:
    layer = job.layer("1-application")
    package = f"github.com/google/go-containerregistry/cmd/crane@{CRANE_RELEASES[job.number - 1]}"
    run("go", "install", "-trimpath", package, directory=job.project, environment=os.environ | {"CGO_ENABLED": "0", "GOBIN": str(layer)})
    return go_modules(layer / "crane")


def go_modules(program: Path) -> Packages:
    return dict(re.findall(r"^\t(?:mod|dep)\t(\S+)\t(v\S+)", run("go", "version", "-m", program), re.MULTILINE))


RUST_CRATES = ["axum=0.8.4", "serde_json=1.0.140", "tokio=1.47.1"]
# Each build has a new handler, and one also updates a crate.
RUST_STEPS = ["", "", "axum=0.8.6", "", "", ""]
PULLDOWN_CMARK_RELEASES = ["0.9.6", "0.10.0", "0.10.3", "0.11.0", "0.12.0", "0.12.2", "0.13.0"]


def rust_service(job: Job) -> Packages:
    versions = dict(crate.split("=") for crate in [*RUST_CRATES, *job.so_far(RUST_STEPS)] if crate)
    write(job.project / "Cargo.toml", applications.cargo_manifest(versions))
    write(job.project / "src/main.rs", applications.rust(job.number))

    run("cargo", "build", "--release", "--target-dir", job.project / "target", directory=job.project)
    shutil.copy(job.project / "target/release/shop", job.layer("1-application"))
    return dict(re.findall(r'^name = "(.+)"\nversion = "(.+)"', (job.project / "Cargo.lock").read_text(), re.MULTILINE))


def pulldown_cmark(job: Job) -> Packages:
    version = PULLDOWN_CMARK_RELEASES[job.number - 1]
    directories = ["--root", str(job.layer("1-application")), "--target-dir", str(job.project / "target")]
    run("cargo", "install", "--locked", "--no-track", *directories, f"pulldown-cmark@{version}", directory=job.project)
    return {"pulldown-cmark": version}


HISTORIES = [
    History(
        "python-small",
        "BuildKit",
        "FastAPI, SQLAlchemy, boto3 and numpy; one dependency",
        partial(python, packages=FASTAPI, steps=PYTHON_STEPS),
    ),
    History("node-small", "BuildKit", "NestJS, TypeORM and TypeScript; one dependency", partial(node, packages=NESTJS, steps=NODE_STEPS)),
    History("java-small", "podman", "Spring Boot, Hibernate and Kafka in one jar; one dependency", partial(java, steps=JAVA_STEPS)),
    History("system-small", "podman", "Debian with curl and Python; one update or new package", partial(debian, steps=DEBIAN_SMALL_STEPS)),
    History("go-small", "BuildKit", "a stripped service with chi and pgx; a new handler, twice also a dependency", go_service),
    History("rust-small", "podman", "a service with axum; a new handler, once also a dependency", rust_service),
    History("python-large", "podman", "Flask, SQLAlchemy, Pillow and lxml; all updates of a month", partial(python, packages=FLASK)),
    History("node-large", "podman", "Express, MongoDB and TypeScript; all updates of a month", partial(node, packages=EXPRESS)),
    History("java-large", "BuildKit", "as java-small; releases of Spring Boot from 3.4.3 to 3.5.5", java),
    History("system-large", "BuildKit", "as system-small; several packages, once a new release", partial(debian, steps=DEBIAN_LARGE_STEPS)),
    History("go-large", "podman", "releases of crane from 0.21.5 to 0.22.1, with debug data", crane),
    History("rust-large", "BuildKit", "releases of pulldown-cmark from 0.9.6 to 0.13.0", pulldown_cmark),
]
