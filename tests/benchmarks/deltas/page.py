"""Writes the page of the benchmark of deltas, and its plot. A mode without results has only its method."""

import statistics
from collections.abc import Callable
from html import escape
from pathlib import Path

from figures import (
    LARGE_BYTES,
    NEW_ONE_IN,
    SITES,
    SITES_AT_ONCE,
    SLOW_MEGABITS,
    LargeLayer,
    Loads,
    Results,
    Series,
    Times,
    cpu_ratio,
    later_bytes,
    median_saving,
    megabytes,
    number,
    saving,
    speedup,
)
from histories import HISTORIES

NAME = "benchmarks-of-deltas.md"
PLOT = "benchmarks/deltas.svg"

HEAD = """# Benchmarks of deltas

This page shows what a new build costs a [second site](replication.md#second-sites), with deltas and with whole layers. \
`make bench ONLY=deltas` writes it.

The source and the site are single processes on directories, without TLS, on one machine. A TCP proxy between them counts the bytes of \
both directions, and can limit their rate. It adds no latency. Each build is pulled from the site afterwards, and its digests are compared.
"""

CORPUS = """Each history has seven builds from real packages, and each build installs them afresh. BuildKit or podman makes the layers, \
with its default gzip. The images have no base image. Python and Node have a layer of dependencies and one with the application; the \
others have one layer. Debian's packages are unpacked without their scripts."""

BYTES = """Each build is pushed with a new tag. The site follows with `deltas: always`. Beside it, `skopeo sync` copies that tag into a \
registry that has the earlier builds. The figures leave out the first build, which both copy whole."""

SLOW = """Both sides have a history's first build, and nothing has crossed the link. The time runs from the push of the second build's \
manifest until the site serves its tag."""

FAST = """The same update runs in pairs of alternating order, each time with new processes. A time is the median, with the minimum and \
the maximum in parentheses. The ratio is the median of the pairs."""

MANY_SITES = f"""The requests of one site for that update are recorded, except its wait for changes. They are replayed against the source \
once, and then {SITES} times, {SITES_AT_ONCE} at a time. The source is restarted before each of the two, so it has no delta in its cache."""

LARGE = f"""An uncompressed layer of random bytes, in which one megabyte of each {NEW_ONE_IN} is new. The source is killed after a third \
of the update, and the site after two thirds. The memory is the peak of the resident set of each process."""

TAIL = """## Repeat it

`make bench ONLY=deltas` first builds the corpus in `target/bench/corpus`, or in the directory `CORPUS`. That needs root on Debian, \
with Python, npm, Maven, Go and cargo. Debian keeps no old packages, so its two histories differ from one month to the next. \
The large layer needs 45 GB of disk.

`tests/benchmarks/deltas/measure.py --help` says how to run one measurement, and how to add your own images.
"""

COLUMN_WIDTH = 360
LABEL_WIDTH = 50
BAR_WIDTH = 200
ROW_HEIGHT = 16
OUR_COLOR = "#0b7285"
OTHER_COLOR = "#adb5bd"


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in [head, *rows]]
    return "\n".join([lines[0], "|" + "---|" * len(head), *lines[1:]])


def in_order(series: dict[str, Series]) -> list[tuple[str, Series]]:
    """Each language with its small steps, and then its large ones."""
    return sorted(series.items(), key=lambda item: item[0].replace("-small", "-1").replace("-large", "-2"))


def bytes_figures(measured: dict[str, Series]) -> list[str]:
    rows = []
    for name, series in in_order(measured):
        savings = [whole / deltas for whole, deltas in zip(series["whole"][1:], series["deltas"][1:], strict=True)]
        ratio = f"**{number(saving(series))}** ({number(min(savings))}\N{EN DASH}{number(max(savings))})"
        rows.append([name, series["builder"], *map(megabytes, later_bytes([series])), ratio])

    everything = list(measured.values())
    rows.append(["all", "", *map(megabytes, later_bytes(everything)), f"**{number(saving(*everything))}**"])
    return [
        f"The median history takes **{number(median_saving(everything))} times fewer bytes**. Parentheses hold the worst and best build.",
        f"![Bytes on the link for each build]({PLOT})",
        table(["history", "builder", "skopeo, MB", "roadstead, MB", "times fewer"], rows),
    ]


def spread(values: list[float]) -> str:
    median = number(statistics.median(values))
    return median if len(values) == 1 else f"{median} ({number(min(values))}\N{EN DASH}{number(max(values))})"


def time_figures(measured: dict[str, Times]) -> list[str]:
    rows = [[name, spread(times["never"]), spread(times["default"]), f"**{number(speedup(times))}**"] for name, times in measured.items()]
    return [table(["history", "`deltas: never`, s", "default, s", "times as fast"], rows)]


def load_figures(measured: dict[str, Loads]) -> list[str]:
    rows = [
        [name, f"{loads['one']['cpu_seconds']:.2f}", f"{loads['many']['cpu_seconds']:.2f}", f"**{number(cpu_ratio(loads))}**"]
        for name, loads in measured.items()
    ]
    return [table(["history", "one site, CPU s", f"{SITES} sites, CPU s", "ratio"], rows)]


def large_figures(measured: LargeLayer | None) -> list[str]:
    assert measured is not None
    memory = [f"**{number(peak / (1 << 20))}**" for peak in (measured["source_memory"], measured["site_memory"])]
    beyond = f"**{number(100 * (measured['sent'] / measured['new'] - 1))}**"
    row = [*memory, megabytes(measured["new"]), megabytes(measured["sent"]), beyond]
    return [table(["source, MiB", "site, MiB", "new, MB", "on the link, MB", "beyond the new bytes, %"], [row])]


def plot_series(name: str, series: Series) -> list[str]:
    """A title, and a bar for each later build with the deltas in front of the whole layers. Each history has its own scale."""
    longest = max(series["whole"][1:] + series["deltas"][1:])
    shapes = [f'<text y="12" class="figure">{escape(name)}: {number(saving(series))} times fewer bytes</text>']
    for row, (whole, deltas) in enumerate(zip(series["whole"][1:], series["deltas"][1:], strict=True), 1):
        y = row * ROW_HEIGHT + 2
        bars = "".join(
            f'<rect x="{LABEL_WIDTH}" y="{y}" width="{max(BAR_WIDTH * size / longest, 1):.1f}" height="{ROW_HEIGHT - 2}" fill="{color}"/>'
            for size, color in ((whole, OTHER_COLOR), (deltas, OUR_COLOR))
        )
        value = f'<text x="{LABEL_WIDTH + BAR_WIDTH + 6}" y="{y + 11}">{megabytes(deltas)} of {megabytes(whole)}</text>'
        shapes.append(f'<text y="{y + 11}">build {row + 1}</text>{bars}{value}')
    return shapes


def plot(measured: dict[str, Series]) -> str:
    legend = [(0, OUR_COLOR, "roadstead, MB"), (130, OTHER_COLOR, "skopeo, MB")]
    lines = [
        f'<rect x="{x}" y="4" width="14" height="14" fill="{color}"/><text x="{x + 20}" y="15">{text}</text>' for x, color, text in legend
    ]

    height = 2 * ROW_HEIGHT
    ordered = in_order(measured)
    for first in range(0, len(ordered), 2):
        groups = [plot_series(name, series) for name, series in ordered[first : first + 2]]
        for column, shapes in enumerate(groups):
            lines += [f'<g transform="translate({column * COLUMN_WIDTH} {height})">', *shapes, "</g>"]
        height += (max(map(len, groups)) + 1) * ROW_HEIGHT

    width = 2 * COLUMN_WIDTH
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}">'
    style = "<style>text { font: 12px sans-serif; fill: #495057 } .figure { font-weight: bold }</style>"
    return "\n".join([head, style, *lines, "</svg>\n"])


def write(directory: Path, results: Results) -> None:
    histories = table(["history", "content; change in each build"], [[history.name, history.description] for history in HISTORIES])
    paragraphs = [HEAD.strip(), "## The corpus", CORPUS, histories]
    sections: list[tuple[str, str, str, Callable[[], list[str]]]] = [
        ("bytes", "Bytes on the link", BYTES, lambda: bytes_figures(results["bytes"])),
        ("slow", f"One update at {SLOW_MEGABITS} Mbit/s", SLOW, lambda: time_figures(results["slow"])),
        ("fast", "A link without a limit", FAST, lambda: time_figures(results["fast"])),
        ("sites", f"{SITES} sites", MANY_SITES, lambda: load_figures(results["sites"])),
        ("large", f"A layer of {LARGE_BYTES // 10**9} GB", LARGE, lambda: large_figures(results["large"])),
    ]
    for mode, title, method, figures in sections:
        paragraphs += [f"## {title}", method]
        paragraphs += [results["runs"][mode], *figures()] if mode in results["runs"] else ["This is not measured yet."]

    (directory / NAME).write_text("\n\n".join([*paragraphs, TAIL]))
    if results["bytes"]:
        (directory / PLOT).write_text(plot(results["bytes"]))
