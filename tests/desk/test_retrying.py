"""Retrying messages and the order by harm in Chromium."""
import pytest

from desk.conftest import scenarios


@pytest.mark.parametrize("scenario", scenarios("retrying"))
def test_scenario(browser, serve, scenario):
    client = serve(test_clock=True)
    browser.run(scenario, client, setClock=lambda time: client.get("/queues", now=time).status,
                isDiagnosisStored=(client.server.data / "diagnoses").exists)
