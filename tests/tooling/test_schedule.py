"""The scheduling and the measurements of scripts/test."""
import sys
import threading
import time

import pytest
from testing import layers, runner, schedule
from testing.steps import Result, count_pytest, totals


def events_of(*arguments, failing=None, work=lambda: time.sleep(0.002)):
    """Returns each step's name at its start and at its end. `work` lets another step start, if the schedule allows that."""
    events = []

    class Recorder(runner.Runner):
        def run(self, step, logs):
            events.append(step.name)
            work()
            events.append(step.name)
            return Result(passed=1, failed=int(step.name == failing))

    assert schedule.run_layers(Recorder(), schedule.select(arguments), None).failed == (failing is not None)
    return events


def names_of(selected):
    return [step.name for layer in selected for step in layers.steps_of(layer)]


def test_the_gate_builds_before_any_test():
    events = events_of("gate")
    assert events[:6:2] == events[1:6:2] == ["make all", "make asan-quick", "tests/incidents/run --prepare --quick"]
    assert sorted(events[6:]) == sorted(2 * names_of(layers.GATE))


def test_a_full_run_has_each_step_of_the_release_check_once():
    events = events_of()
    assert {events.count(name) for name in names_of(layers.ALL)} == {2}


def test_a_full_run_has_every_layer_of_the_gate():
    supersets = {"stored_data": ["release"], "quick_protocols": ["amqp", "sqs", "pubsub", "servicebus"]}
    gate = {layer for name in schedule.select(["gate"]) for layer in supersets.get(name, [name.removeprefix("quick_")])}
    assert gate < set(schedule.select([]))


def test_the_schedule_names_existing_layers():
    assert {*schedule.COMPILING, *schedule.BROKERS, *schedule.BACKGROUND, *schedule.FIRST} <= set(layers.BY_NAME)


def test_broker_layers_run_one_after_another():
    events = events_of("cluster", "release", "drills", "sources")[4:]  # after two builds
    assert events[::2] == events[1::2] == names_of([layers.cluster, layers.release, layers.drills, layers.sources])


def test_another_layer_runs_beside_a_broker_layer(monkeypatch):
    monkeypatch.setitem(layers.BY_NAME, "cluster", layers.contract)  # one step
    assert set(events_of("cluster", "docs", work=threading.Barrier(2, timeout=20).wait)[:2]) == {"contract", "docs"}


def test_a_failed_build_ends_the_run():
    assert set(events_of("gate", failing="make asan-quick")) == {"make all", "make asan-quick"}


def test_a_failed_linter_does_not_hide_the_tests():
    assert "quick_api" in events_of("gate", failing="quick_lint")


def test_processor_time_includes_descendants(tmp_path):
    work = "import time\nwhile time.process_time() < 0.2: pass"
    command = totals("sh", "-c", f"{sys.executable} -c '{work}'; echo 1 passed, 0 failed")
    result, seconds = runner.Runner().execute(command, tmp_path / "log")
    assert result.passed == 1 and seconds >= 0.2


def test_a_command_that_hangs_fails(tmp_path, monkeypatch):
    monkeypatch.setattr(runner, "COMMAND_SECONDS_MAX", 0.1)
    result, _ = runner.Runner().execute(totals("sh", "-c", "echo 1 passed, 0 failed; sleep 60"), tmp_path / "log")
    assert result.failed == 1 and "killed after" in result.note


def test_a_missing_program_fails(tmp_path):
    assert runner.Runner().run_command("missing", totals("build/missing"), tmp_path).failed == 1


@pytest.mark.parametrize(("line", "failed"), [("SKIPPED [2] a.py:1: no IPv6 loopback here", 0), ("SKIPPED [2] a.py: no Kafka", 2), ("", 2)])
def test_only_listed_skips_pass(monkeypatch, line, failed):
    monkeypatch.setenv("CI", "1")
    result = count_pytest(0, f"{line}\n1 passed, 2 skipped in 0.1s")
    assert (result.passed, result.failed, result.skipped) == (1, failed, 2 - failed)
