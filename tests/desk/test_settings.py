"""The dialogs that change a queue's settings, on a server from `nixie init`."""
import pytest

from desk.conftest import scenarios
from lib.client import Client
from lib.server import Server, run

MORE_DEFAULTS = """
default.lease_seconds = 90
default.backoff.base_seconds = 5
default.max_attempt_seconds = 10m
default.outage_seconds = 4h
"""


@pytest.fixture
def run_scenario(browser, tmp_path):
    def run_scenario(scenario, more_lines=""):
        folder = tmp_path / "nixie"
        run("init", folder).check_returncode()
        with open(folder / "nixie.conf", "a") as config:
            config.write(more_lines)
        with Server(folder / "data", "--config", folder / "nixie.conf", "--outbound", "off", test_clock=False) as server:
            browser.run(scenario, Client(server, token=(folder / "token").read_text().strip()))

    return run_scenario


@pytest.mark.parametrize("scenario", scenarios("settings", "numbers"))
def test_with_the_recommended_settings(run_scenario, scenario):
    run_scenario(scenario)


@pytest.mark.parametrize("scenario", scenarios("server_defaults"))
def test_with_more_defaults(run_scenario, scenario):
    run_scenario(scenario, MORE_DEFAULTS)
