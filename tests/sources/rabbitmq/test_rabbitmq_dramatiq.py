"""A default redrive of real Dramatiq tasks, whose retries take longer than the source observes them."""
import pathlib
import subprocess

import pytest

from lib.observe import eventually
from lib.python_hooks import packages
from lib.scenario import Scenario
from lib.server import environment, run
from lib.storage import server_env

APP = pathlib.Path(__file__).resolve().parent / "apps/dramatiq_tasks.py"
COUNT, SAMPLE = 30, 10


@pytest.fixture
def rabbitmq(rabbitmq_with_statistics):
    return rabbitmq_with_statistics


def test_a_small_redrive_fails_before_the_fix_and_succeeds_after_it(nixie, broker, tmp_path):
    queue, scenario = broker.work + "-app", Scenario(nixie, tmp_path / "ledger")
    broker.queues += [queue, queue + ".DQ", queue + ".XQ"]

    def redrive():
        done = run("redrive", "orders", "--all", "--yes", env=server_env(nixie.server), timeout=180)
        scenario.job_id = nixie.call("GET", "/redrives")["redrives"][0]["id"]
        return done.returncode

    command = ["/usr/bin/python3", APP, str(broker.server.amqp_port), queue, str(COUNT)]
    with subprocess.Popen(command, cwd=tmp_path, env=environment({"PYTHONPATH": packages("libraries/python/tasks")})) as worker:
        try:
            eventually(lambda: scenario.entries("failed"), 120)
            nixie.collect(COUNT, dead=[queue + ".XQ"], observe_seconds=None)
            assert redrive() != 0
            scenario.wait("the sample is dead again", lambda: scenario.job()["died_again"] == SAMPLE)
            assert (scenario.job()["state"], len(scenario.letters())) == ("stopped", COUNT)
            assert len(scenario.entries("failed")) == 2 * COUNT + SAMPLE

            (tmp_path / "fixed").touch()
            assert redrive() == 0
            scenario.wait("every task is processed", lambda: sorted(scenario.entries("done")) == list(range(COUNT)))
            assert scenario.letters() == []
        finally:
            worker.kill()
