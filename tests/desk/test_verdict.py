"""The verdict on a queue's health in Chromium."""
import pytest

from desk.conftest import scenarios


@pytest.mark.parametrize("scenario", scenarios("health", "objectives", "incidents", "schedules", "ambiguous"))
def test_scenario(browser, serve, scenario):
    client = serve("--alerts-private", "--outbound", "off", test_clock=True)
    browser.run(scenario, client, setClock=lambda time: client.get("/queues", now=time).status)
