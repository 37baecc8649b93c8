"""Runs layers side by side, for scripts/test.

Compilers and analyzers make tests miss their deadlines, so the builds and the layers that compile come first, one at a time. The other
tests often wait for their servers, so two layers run at once. Layers without deadlines use the remaining idle time.
"""
import concurrent.futures
import os
import pathlib
import resource
import sys
import tempfile
import time
from collections.abc import Sequence

from . import layers
from .runner import Runner
from .steps import Result

COMPILING = "lint fuzz conformance libraries clients demo package dist other_systems".split()
BROKERS = "cluster release drills sources new_seeds".split()  # these start several brokers each, so they share one slot
LINTERS = ["quick_lint"]  # they install packages under a lock that tests also need, so they must not starve
COMPUTING = "seeds quick_seeds simulation slow_unit corpora quick_corpora".split()
BACKGROUND = LINTERS + COMPUTING
# The longest layers, and those that mostly wait, would leave a core idle at the end.
FIRST = "asan fleet api quick_api quick_protocols crash quick_crash quick_drills desk cli quick_cli quick".split()
LAYERS_AT_ONCE = 2
LINTERS_NICENESS, COMPUTING_NICENESS = 5, 15


def run_layers(runner: Runner, names: Sequence[str], logs: pathlib.Path) -> Result:
    def among(group: Sequence[str]) -> list[str]:
        return [name for name in dict.fromkeys(group) if name in names]

    def run(*names: str) -> Result:
        return sum((runner.run(step, logs) for name in names for step in layers.steps_of(layers.BY_NAME[name])), Result())

    for command in dict.fromkeys(command for name in among(["build", *names]) for command in layers.builds_of(layers.BY_NAME[name])):
        if (result := runner.build(command, logs)).failed:
            return result
    total = run(*among(COMPILING))
    # A thread's priority passes to the threads and processes that it starts.
    with (concurrent.futures.ThreadPoolExecutor(LAYERS_AT_ONCE) as tests,
          concurrent.futures.ThreadPoolExecutor(1, initializer=os.nice, initargs=(LINTERS_NICENESS,)) as linters,
          concurrent.futures.ThreadPoolExecutor(1, initializer=os.nice, initargs=(COMPUTING_NICENESS,)) as computing):
        futures = [tests.submit(run, *among(BROKERS))]
        futures += [tests.submit(run, name) for name in among([*FIRST, *names]) if name not in COMPILING + BROKERS + BACKGROUND]
        futures += [linters.submit(run, *among(LINTERS)), computing.submit(run, *among(COMPUTING))]
    return sum((future.result() for future in futures), total)


def select(arguments: Sequence[str]) -> list[str]:
    groups = {name: [layer] for name, layer in layers.BY_NAME.items()} | {"gate": layers.GATE}
    if unknown := [name for name in arguments if name not in groups]:
        sys.exit(f"no such layer: {' '.join(unknown)}; there are: {' '.join(groups)}")
    return [layer.__name__ for layer in [layer for name in arguments for layer in groups[name]] or layers.ALL]


def main() -> int:
    start, runner = time.monotonic(), Runner()
    runner.stop_on_signals()
    with tempfile.TemporaryDirectory(prefix="nixie-") as logs:
        total = run_layers(runner, select(sys.argv[1:]), pathlib.Path(logs))
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    times = f"all, in {time.monotonic() - start:.0f} s, with {used.ru_utime + used.ru_stime:.0f} s of processor time"
    print(*runner.failures, times, total, sep="\n")
    return int(total.failed > 0 or total.passed == 0)
