"""The redrive scenario with Google's SDK for Python. The broker is another Nixie, and a mock reports when its backlog is empty."""
import pathlib
import subprocess

import pytest

from lib import sdk
from lib.pubsub_broker import ATTEMPTS, PubSubProxy
from lib.scenario import run_scenario
from lib.server import ROOT

pytestmark = pytest.mark.heavy

APPLICATION = pathlib.Path(__file__).resolve().with_name("application.py")


def test_the_scenario_with_the_python_sdk(nixie, broker, tmp_path):
    command = sdk.python(ROOT / "tests/pubsub/clients/python", program=APPLICATION)
    ledger, fixed = tmp_path / "ledger", tmp_path / "fixed"
    variables = {"PUBSUB_EMULATOR_HOST": f"127.0.0.1:{broker.server.port}"}

    def produce(count):
        subprocess.run([*command, "publish", broker.path(f"topics/{broker.work}"), str(count)], check=True, timeout=180,
                       env={**variables, "HOME": tmp_path})

    def fix():
        fixed.touch()
        nixie.add(observe_seconds=1)

    subscriber = [*command, "subscribe", broker.path(f"subscriptions/{broker.work}"), ledger, fixed]
    with PubSubProxy(broker.server.port) as monitoring, sdk.running(subscriber, tmp_path, variables):
        # A point that shows a backlog would stop the job, because Nixie reads the next one only after the short observation period.
        monitoring.hooks["timeSeries"] = lambda name, _: (200, {}) if broker.depth(name) else broker.oldest_age(name, 0)
        broker.options["monitoring-endpoint"] = monitoring.url
        nixie.add()
        letters = run_scenario(nixie, produce, fix, ledger)
    assert {(m["source"]["topic"], m["source"]["consumer"], m["source"]["attempts"], m["headers"]["city"]) for m in letters} == {
        (broker.work, broker.work, ATTEMPTS, "Zürich")}
