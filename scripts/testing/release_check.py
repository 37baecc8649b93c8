"""Runs the steps that have not passed on their current inputs, records their results, and prints the table of all steps."""
import argparse
import collections
import contextlib
import dataclasses
import datetime
import fcntl
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Sequence

from . import costs, layers, overlap
from .inputs import Project, file_versions
from .results import RESULTS, Record, Results
from .runner import SANITIZERS, Runner, file_name
from .steps import ALONE, BACKGROUND, CORES, ROOT, Step

EXIT_FAILED, EXIT_UNFINISHED = 1, 3
LOGS = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "nixie/release-check")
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


def in_order(steps: Sequence[Step], results: Results) -> list[Step]:
    """Failures come first. Then come the steps that mostly wait, so that the builds can use their idle time, and of those the longest."""
    def rank(step: Step) -> tuple[bool, float, int]:
        record = results.of(step.name)
        return record.result != "failed", step.load or CORES, -record.seconds

    return sorted(steps, key=rank)


def with_measured_load(step: Step, record: Record) -> Step:
    """A measurement can only raise the load, because a step on a busy machine gets less processor time than it could use."""
    if step.load in (BACKGROUND, ALONE):
        return step
    return dataclasses.replace(step, load=max(step.load, record.cpu_seconds / max(record.seconds, 1)))


class Check:
    def __init__(self, runner: Runner, seconds: float) -> None:
        self.runner = runner
        self.deadline = time.monotonic() + seconds
        self.project = Project(file_versions())
        self.names = {step.name for layer in layers.ALL for step in layers.steps_of(layer)}
        self.changed: set[str] = set()  # since the start, even if they were restored: a build may have read them
        self.mutex = threading.Lock()

    def note_changes(self) -> Project:
        """Returns the files of the start together with the new ones."""
        versions = file_versions()
        with self.mutex:
            self.changed.update(file for file, _ in versions.items() ^ self.project.versions.items())
        return self.project if versions.keys() <= self.project.versions.keys() else Project({**versions, **self.project.versions})

    def is_outdated(self, step: Step) -> bool:
        if changed := sorted(self.note_changes().inputs(step) & self.changed):
            print(f"{step.name:<35} stays pending, because {changed[0]} has changed", flush=True)
        return bool(changed)

    def has_time_for(self, step: Step) -> bool:
        """The duration of a failure is no estimate: the step may have hung."""
        record = Results.load().of(step.name)
        if is_late := time.monotonic() + (record.seconds if record.result == "passed" else 0) > self.deadline:
            print(f"{step.name:<35} needs more time than is left", flush=True)
        return not is_late

    def build(self, step: Step) -> bool:
        """Builds belong to a clone, so their results are not stored."""
        with tempfile.TemporaryDirectory(prefix="nixie-") as logs:
            result = self.runner.run(step, pathlib.Path(logs))
        self.note_changes()
        return not result.failed

    def attempt(self, step: Step) -> bool:
        if not self.has_time_for(step) or self.is_outdated(step):
            return False
        inputs, start = self.project.digest(step), time.monotonic()
        logs = LOGS / file_name(step.name) / inputs / datetime.datetime.now(datetime.UTC).strftime("%Y%m%dT%H%M%S.%f")
        print(f"{step.name:<35} started, with logs in {logs}", flush=True)
        result = self.runner.run(step, logs, self.project.undeclared(step))
        if self.is_outdated(step):
            return False
        if result.failed:
            (logs / "failed").touch()
        with self.mutex:
            results = Results.load()
            record = results.of(step.name).after_attempt(inputs, result, time.monotonic() - start)
            results.records = {name: old for name, old in results.records.items() if name in self.names} | {step.name: record}
            results.save()
        return not result.failed

    def run(self, steps: Sequence[Step]) -> None:
        results = Results.load()
        due = [with_measured_load(step, results.of(step.name)) for step in steps
               if results.of(step.name).state(self.project.digest(step)) in ("pending", "failed")]
        overlap.run(in_order(due, results), self.build, self.attempt)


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
    project, results = Project(file_versions()), Results.load()
    counts = collections.Counter(passed=0, flaky=0, failed=0, pending=0)
    for step in steps:
        record, inputs = results.of(step.name), project.digest(step)
        state = record.state(inputs)
        counts[state] += 1
        columns = [f"{step.name:<28} {state:<7}"]
        if state != "pending":
            columns.append(f"{record.seconds:5} s, CPU {record.cpu_seconds:4} s")
        if state in ("failed", "flaky"):
            columns.append(f"failures: {record.failures}")
            columns += sorted(str(marker.parent) for marker in (LOGS / file_name(step.name) / inputs).glob("*/failed"))[-1:]
        print("  ".join(columns).rstrip())
    print(f"{len(steps)} steps: " + ", ".join(f"{count} {state}" for state, count in counts.items()))
    return counts


def committed_head() -> str:
    if subprocess.check_output(["git", "status", "--porcelain", "--", ".", f":!{RESULTS}"], cwd=ROOT):
        sys.exit("the working tree differs from its commit; see git status")
    return subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()


def advance_analyzed_commit() -> int:
    lock_clone()
    commit = committed_head()
    if subprocess.run([ROOT / "scripts/lint", "--quick"], cwd=ROOT, check=False).returncode != 0 or committed_head() != commit:
        return EXIT_FAILED
    dataclasses.replace(Results.load(), analyzed_commit=commit).save()
    print(f"analyzed_commit is now {commit}; commit {RESULTS}")
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="The exit status is 1 after a failure, or else 3 if steps are pending.")
    parser.add_argument("--minutes", type=float, default=math.inf, help="stop after this time; unfinished steps stay pending")
    parser.add_argument("--status", action="store_true", help="only print the table")
    parser.add_argument("--inputs", action="store_true", help="only print each step's files")
    parser.add_argument("--cost", metavar="FILE", help="only print the steps that an edit of the file repeats, and their minutes")
    parser.add_argument("--analyze", action="store_true", help="only lint the files that differ from analyzed_commit, and advance it")
    parser.add_argument("layer", nargs="*", help="a layer, or the name of one step (default: all)")
    arguments = parser.parse_args()
    if arguments.analyze:
        return advance_analyzed_commit()
    fix_environment()
    by_layer = {layer.__name__: layers.steps_of(layer) for layer in layers.ALL}
    by_name = {step.name: [step] for steps in by_layer.values() for step in steps} | by_layer
    if unknown := set(arguments.layer) - set(by_name):
        parser.error(f"no such layer or step: {' '.join(sorted(unknown))}; the layers are: {' '.join(by_layer)}")
    steps = list({step.name: step for name in arguments.layer or by_layer for step in by_name[name]}.values())
    if arguments.inputs:
        project = Project(file_versions())
        print(*(f"{step.name}\t{file}" for step in steps for file in sorted(project.inputs(step))), sep="\n")
        return 0
    if arguments.cost:
        project = Project(file_versions())
        if arguments.cost not in project.versions:
            parser.error(f"no such file in the project: {arguments.cost}")
        print(costs.table([step for step in steps if arguments.cost in project.inputs(step)]))
        return 0
    if not arguments.status and os.geteuid() != 0:
        parser.error("the check needs root")
    has_failed = not arguments.status and run(steps, arguments.minutes)
    counts = print_table(steps)
    if has_failed or counts["failed"]:
        return EXIT_FAILED
    return EXIT_UNFINISHED if counts["pending"] else 0
