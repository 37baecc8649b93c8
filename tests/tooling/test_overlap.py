"""Which steps of the release check run side by side."""
import os
import threading

import pytest
from testing import layers, overlap, release_check
from testing.results import Record, Results
from testing.steps import ALONE, BACKGROUND, ONE_PROCESS, PARALLEL, WAITING, Step, build_command


@pytest.fixture(autouse=True)
def two_cores(monkeypatch):
    monkeypatch.setattr(overlap, "CORES", 2)


def step(name, load, *builds):
    return Step(name, {}, [build_command(build) for build in builds], load=load)


@pytest.mark.parametrize(("load", "running", "fits"), [
    (WAITING, [WAITING, WAITING, BACKGROUND], True), (WAITING, [WAITING] * 3, False),
    (WAITING, [PARALLEL], True), (ONE_PROCESS, [PARALLEL], False), (3, [BACKGROUND], True),
    (BACKGROUND, [PARALLEL, WAITING], True), (BACKGROUND, [BACKGROUND], False),
    (ALONE, [], True), (ALONE, [BACKGROUND], False), (BACKGROUND, [ALONE], False), (WAITING, [ALONE], False),
])
def test_the_load_is_capped(load, running, fits):
    assert overlap.fits(load, running) == fits


def test_waiting_steps_overlap_with_each_other_and_with_a_build():
    together, niceness = threading.Barrier(4, timeout=60), {}

    def work(step):
        niceness[step.name] = os.nice(0)
        if step.name not in ("plain", "alone"):
            together.wait()
        return True

    overlap.run([*(step(name, WAITING, "plain") for name in "abc"), step("alone", ALONE, "plain", "asan")], work, work)
    assert list(niceness)[0] == "plain" and list(niceness)[-1] == "alone" and len(niceness) == 6
    assert niceness["a"] == os.nice(0) and niceness["asan"] == min(19, os.nice(0) + overlap.BACKGROUND_NICENESS)


def test_a_failed_build_cancels_only_the_work_that_needs_it():
    ran = []

    def work(step):
        ran.append(step.name)
        return step.name != "broken"

    overlap.run([step("a", WAITING, "plain", "broken", "unused"), step("b", WAITING, "plain"), step("c", WAITING, "plain")], work, work)
    assert sorted(ran) == ["b", "broken", "c", "plain"]


def test_failures_come_first_and_then_the_longest_waits():
    steps = [step("alone", ALONE), step("busy", PARALLEL), step("short", WAITING), step("long", WAITING), step("failed", PARALLEL)]
    results = Results("", {"failed": Record(result="failed"), "long": Record(seconds=500), "short": Record(seconds=5)})
    assert [step.name for step in release_check.in_order(steps, results)] == ["failed", "long", "short", "busy", "alone"]


@pytest.mark.parametrize(("load", "cpu_seconds", "expected"), [(WAITING, 150, 1.5), (WAITING, 1, WAITING), (BACKGROUND, 150, BACKGROUND)])
def test_a_measurement_only_raises_the_load(load, cpu_seconds, expected):
    assert release_check.with_measured_load(step("", load), Record(seconds=100, cpu_seconds=cpu_seconds)).load == expected


def test_elections_and_outages_run_alone():
    alone = [step.name for layer in layers.ALL for step in layers.steps_of(layer) if step.load == ALONE]
    assert alone == ["release upgrade", "sources outages", "cluster 1/3", "cluster 2/3", "cluster 3/3", "cluster all libraries"]
