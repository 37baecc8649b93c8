"""The scheduling and the measurements of scripts/test."""
import runpy
import subprocess
import sys
import threading
import time

import pytest

from lib.server import ROOT


@pytest.fixture
def runner():
    """The script's global names."""
    return runpy.run_path(str(ROOT / "scripts/test"))["main"].__globals__


def events_of(runner, monkeypatch, *arguments, failing=None):
    """Runs the script with empty layers. Returns each layer's name at its start and at its end."""
    events = []

    def run_layer(layer):
        events.append(layer.__name__)
        time.sleep(0.01)  # lets another layer start, if the script allows that
        events.append(layer.__name__)
        return runner["Result"](passed=1, failed=int(layer.__name__ == failing))

    runner["run_layer"] = run_layer
    monkeypatch.setattr(sys, "argv", ["test", *arguments])
    assert runner["main"]() == (failing is not None)
    return events


def layer_steps(runner, layer):
    """Lists a layer's steps without running them."""
    runner["at_once"] = dict.items
    return list(runner[layer]())


def test_the_gate_builds_before_any_test(runner, monkeypatch):
    events = events_of(runner, monkeypatch, "gate")
    assert events[:6:2] == events[1:6:2] == ["build", "build_asan_quick", "build_quick_drills"]
    assert set(events[6:]) == {layer.__name__ for layer in runner["GATE"]}


def test_a_full_run_has_every_layer_of_the_gate(runner, monkeypatch):
    full = set(events_of(runner, monkeypatch))
    supersets = {"stored_data": ["release"], "build_quick_drills": ["drills"], "quick_protocols": ["amqp", "sqs", "pubsub", "servicebus"]}
    gate = {layer for name in events_of(runner, monkeypatch, "gate") for layer in supersets.get(name, [name.removeprefix("quick_")])}
    assert gate < full


def test_the_old_releases_run_only_on_request(runner, monkeypatch):
    assert not {"build_old_releases", "old_releases"} & set(events_of(runner, monkeypatch))
    assert events_of(runner, monkeypatch, "old_releases")[::2] == ["build_old_releases", "old_releases"]


def test_each_unit_suite_is_in_one_layer(runner):
    suites = [name for layer in ("unit", "slow_unit") for name, _ in layer_steps(runner, layer)]
    assert sorted(f"test_{name}.c" for name in suites) == sorted(path.name for path in ROOT.glob("tests/unit/test_*.c"))


def test_the_parts_of_a_suite_have_each_test_once(runner):
    def collect(*arguments):
        done = subprocess.run([sys.executable, "-m", "pytest", "-q", "--collect-only", *arguments], capture_output=True, text=True,
                              check=True)
        return [line for line in done.stdout.splitlines() if "::" in line]

    runner["pytest"] = collect
    parts = [tests for _, tests in runner["in_parts"](3, __file__)]
    assert all(parts) and sorted(test for tests in parts for test in tests) == sorted(collect(__file__))


def test_broker_layers_run_one_after_another(runner, monkeypatch):
    events = events_of(runner, monkeypatch, "cluster", "drills", "sources")
    assert events[::2] == events[1::2] == ["build_drills", "cluster", "drills", "sources"]


def test_another_layer_runs_beside_a_broker_layer(runner):
    both_started = threading.Barrier(2, timeout=20)

    def run_layer(layer):
        both_started.wait()
        return runner["Result"](passed=1)

    runner["run_layer"] = run_layer
    assert sum(total.passed for total in runner["run_layers"]([runner["cluster"], runner["api"]])) == 2


def test_a_failed_build_ends_the_run(runner, monkeypatch):
    assert set(events_of(runner, monkeypatch, "gate", failing="build_asan_quick")) == {"build", "build_asan_quick"}


def test_a_failed_linter_does_not_hide_the_tests(runner, monkeypatch):
    assert "quick_api" in events_of(runner, monkeypatch, "gate", failing="quick_lint")


def test_processor_time_includes_descendants(runner):
    work = "import time\nwhile time.process_time() < 0.2: pass"
    result, _ = runner["totals"]("/bin/sh", "-c", f"{sys.executable} -c '{work}'; echo 1 passed, 0 failed")()
    assert result.passed == 1 and result.cpu_seconds >= 0.2


def test_a_step_that_hangs_fails(runner):
    runner["STEP_SECONDS_MAX"] = 0.1
    result, output = runner["totals"]("/bin/sh", "-c", "echo 1 passed, 0 failed; sleep 60")()
    assert result.failed == 1 and "killed after" in output
