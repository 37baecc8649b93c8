"""Retrying messages and the order by harm in Chromium."""
import pytest

from desk.conftest import scenarios
from lib.server import WITHOUT_OBJECTIVES


@pytest.mark.parametrize("scenario", scenarios("retrying"))
def test_scenario(browser, serve, scenario):
    flags = WITHOUT_OBJECTIVES if scenario == "retrying.harmComesFirst" else ()  # an incident would precede the other problems
    client = serve(*flags, test_clock=True)
    browser.run(scenario, client, setClock=lambda time: client.get("/queues", now=time).status,
                isDiagnosisStored=(client.server.data / "diagnoses").exists)
