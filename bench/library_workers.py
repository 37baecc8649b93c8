"""Empty jobs per second: the Go and Java workers beside the Python one."""
import functools
import statistics
from typing import Any

from harness import Nixie, Table, count, pairs, spread
from python_worker import NIXIE, ROOT, measure, measure_command

# The concurrency, the kind of Python handler that is faster at it, and the number of jobs.
ROWS = [(8, "function", 50000), (100, "coroutine", 100000)]


def point_libraries(settings: Any, table: Table) -> None:
    from lib import libraries  # needs pytest, unlike the other points

    commands = {"Go": libraries.go(ROOT / "bench/workers/go"), "Java": libraries.java(ROOT / "bench/workers/java/Jobs.java", ["java"])}
    for language, command in commands.items():
        for concurrency, handler, jobs in ROWS:
            with Nixie(settings) as nixie:
                load = nixie.address, concurrency, settings.scaled(jobs)
                ours, python = pairs(settings, functools.partial(measure_command, settings, command, {}, *load),
                                     functools.partial(measure, settings, NIXIE.replace("HANDLER", handler), ROOT / "clients/python", *load))
            for field, unit in ("rate", "jobs/s"), ("cpu_us", "µs of CPU per job"):
                new, old = ([getattr(result, field) for result in results] for results in (ours, python))
                ratios = [a / b for a, b in zip(new, old, strict=True)]
                target = (">= Python", statistics.median(ratios) >= 1) if field == "rate" else ("", None)
                table.add("libraries", f"{language}, concurrency {concurrency}, {unit}", count(statistics.median(new)),
                          count(statistics.median(old)), spread(ratios), *target)
