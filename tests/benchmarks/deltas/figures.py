"""The results of the benchmark, as they are stored in deltas.json."""

import statistics
from typing import TypedDict


class Series(TypedDict):
    """The bytes on the link for each build of a history, with the first."""

    builder: str
    whole: list[int]
    deltas: list[int]


class Times(TypedDict):
    """The seconds of one update, in each round."""

    never: list[float]
    default: list[float]


class Load(TypedDict):
    """What the source spends on one update."""

    cpu_seconds: float
    sent: int


class Loads(TypedDict):
    one: Load
    many: Load


class LargeLayer(TypedDict):
    """All in bytes. The memory is the peak of the resident set."""

    source_memory: int
    site_memory: int
    new: int
    sent: int


class Results(TypedDict):
    """Each mode has its figures by history."""

    # The machine, the version and the time of each mode.
    runs: dict[str, str]
    bytes: dict[str, Series]
    slow: dict[str, Times]
    fast: dict[str, Times]
    sites: dict[str, Loads]
    large: LargeLayer | None


SLOW_MEGABITS = 10
SITES = 100
SITES_AT_ONCE = 20
LARGE_BYTES = 10**10
NEW_ONE_IN = 32


def later_bytes(series: list[Series]) -> tuple[int, int]:
    """The bytes with whole layers and with deltas, without first builds."""
    return sum(sum(one["whole"][1:]) for one in series), sum(sum(one["deltas"][1:]) for one in series)


def saving(*series: Series) -> float:
    """How many times fewer bytes the deltas take."""
    whole, deltas = later_bytes(list(series))
    return whole / deltas


def median_saving(series: list[Series]) -> float:
    return statistics.median(map(saving, series))


def speedup(times: Times) -> float:
    """The speed of the default over that of whole layers, as the median of the pairs."""
    return statistics.median(never / default for never, default in zip(times["never"], times["default"], strict=True))


def cpu_ratio(loads: Loads) -> float:
    # The kernel counts in hundredths of a second.
    return loads["many"]["cpu_seconds"] / max(loads["one"]["cpu_seconds"], 0.01)


def number(value: float) -> str:
    """Three significant digits, as on the other page of benchmarks."""
    decimals = sum(value < limit for limit in (100, 10, 1))
    return f"{value:.{decimals}f}"


def megabytes(size: float) -> str:
    return number(size / 1e6)
