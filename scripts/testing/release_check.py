"""Runs the steps that have not passed on the current inputs, one at a time, and prints the table of all steps."""
import argparse
import collections
import contextlib
import fcntl
import math
import os
import pathlib
import tempfile
import threading
import time
from collections.abc import Sequence

from . import layers, store
from .inputs import Inputs, watching
from .runner import SANITIZERS, Runner
from .steps import ROOT, Command, Step

EXIT_FAILED, EXIT_UNFINISHED = 1, 3
# The beginnings of the variables that select other tests, seeds, peers or limits.
OVERRIDES = ("PEER", "SANITIZE", "SEED", "SHRINK", "CRASH_", "CLUSTER_", "FLEET_", "TEST_KAFKA", "NIXIE", "PYTEST_", "PYTHONOPTIMIZE",
             *SANITIZERS)


def fix_environment() -> None:
    for name in [name for name in os.environ if name.startswith(OVERRIDES)]:
        del os.environ[name]
    os.environ.update(CI="1", PYTHONHASHSEED="0", PYTHONUNBUFFERED="1")


def lock_clone() -> int:
    descriptor = os.open(ROOT, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        print("waiting for the processes of another release check in this clone", flush=True)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
    return descriptor


class Check:
    def __init__(self, runner: Runner, seconds: float) -> None:
        self.runner = runner
        self.deadline = time.monotonic() + seconds
        self.code = Inputs.read().code
        self.built: dict[Command, bool] = {}

    def inputs(self) -> Inputs:
        """Ends the run after a change outside the manual, which may have outdated the builds and the steps."""
        inputs = Inputs.read()
        if inputs.code != self.code:
            print("stopped, because files outside the manual have changed; see git status")
            raise InterruptedError
        return inputs

    def build(self, command: Command) -> bool:
        """Builds belong to a clone, so their results are not stored."""
        if command not in self.built:
            with tempfile.TemporaryDirectory(prefix="nixie-") as logs:
                self.built[command] = not self.runner.build(command, pathlib.Path(logs)).failed
        return self.built[command]

    def has_time_for(self, step: Step) -> bool:
        """The duration of a failure is no estimate: the step may have hung."""
        latest = store.latest(step)
        return time.monotonic() + (latest.seconds if latest and not latest.result.failed else 0) < self.deadline

    def attempt(self, step: Step) -> None:
        inputs, start = self.inputs(), time.monotonic()
        folder = store.new_folder(step, inputs)
        print(f"{step.name:<35} started, with logs in {folder}", flush=True)
        with watching(inputs.manual) as opened:
            result = self.runner.run(step, folder)
        manual = inputs.narrowed_to(opened)
        if self.inputs().has_manual(manual):
            store.Attempt(folder, result, time.monotonic() - start, manual).save()

    def run(self, steps: Sequence[Step]) -> None:
        failed = [step for step in steps if (latest := store.latest(step)) and latest.result.failed]
        for step in sorted(steps, key=lambda step: step not in failed):
            if store.state(step, self.inputs()) in ("passed", "flaky"):
                continue
            if not self.has_time_for(step):
                print(f"{step.name:<35} needs more time than is left", flush=True)
            elif all(map(self.build, step.builds)):
                self.attempt(step)


def run(steps: Sequence[Step], minutes: float) -> bool:
    """Returns whether a build or a step has failed."""
    runner = Runner(lock_clone())
    runner.stop_on_signals()
    timer = threading.Timer(min(minutes * 60, threading.TIMEOUT_MAX / 2), runner.stop)
    timer.daemon = True
    timer.start()
    with contextlib.suppress(InterruptedError):
        Check(runner, minutes * 60).run(steps)
    print(*runner.failures, "", sep="\n")
    return bool(runner.failures)


def print_table(steps: Sequence[Step]) -> collections.Counter[str]:
    inputs, counts = Inputs.read(), collections.Counter(passed=0, flaky=0, failed=0, pending=0)
    for step in steps:
        state, attempts = store.state(step, inputs), store.attempts(step, inputs)
        counts[state] += 1
        columns = [f"{step.name:<26} {state:<7}", *(f"{last.seconds:5.0f} s  {last.result}" for last in attempts[-1:])]
        failure_logs = [str(attempt.folder) for attempt in attempts if attempt.result.failed]
        print("  ".join(columns + failure_logs[-1:]).rstrip())
    print(f"{len(steps)} steps: " + ", ".join(f"{count} {state}" for state, count in counts.items()))
    return counts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="The exit status is 1 after a failure, or else 3 if steps are pending.")
    parser.add_argument("--minutes", type=float, default=math.inf, help="stop after this time; an unfinished step stays pending")
    parser.add_argument("--status", action="store_true", help="only print the table")
    parser.add_argument("layer", nargs="*", help="default: all")
    arguments = parser.parse_args()
    by_name = {layer.__name__: layer for layer in layers.ALL}
    if unknown := set(arguments.layer) - set(by_name):
        parser.error(f"no such layer: {' '.join(sorted(unknown))}; there are: {' '.join(by_name)}")
    fix_environment()
    steps = [step for name in arguments.layer or by_name for step in layers.steps_of(by_name[name])]
    has_failed = not arguments.status and run(steps, arguments.minutes)
    counts = print_table(steps)
    if has_failed or counts["failed"]:
        return EXIT_FAILED
    return EXIT_UNFINISHED if counts["pending"] else 0
