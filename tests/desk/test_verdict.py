"""The verdict on a queue's health in Chromium."""
import pytest

from desk.conftest import scenarios
from lib.server import WITHOUT_OBJECTIVES

# These show a queue that lacks an objective.
NO_DEFAULT_OBJECTIVES = {
    "health.theWorstQueueComesFirst", "health.theReasonIsAtTheTop", "objectives.figuresAreBesideTheObjectives",
    "objectives.theAlertsDialogEditsThem", "incidents.aVerdictWithoutACauseJoinsItsIncident", "incidents.theFormProposesObjectiveForAPager",
    "incidents.anErrorQueueShowsCounts"}


@pytest.mark.parametrize("scenario", scenarios("health", "objectives", "incidents", "schedules", "ambiguous"))
def test_scenario(browser, serve, scenario):
    flags = WITHOUT_OBJECTIVES if scenario in NO_DEFAULT_OBJECTIVES else ()
    client = serve("--alerts-private", "--outbound", "off", *flags, test_clock=True)
    browser.run(scenario, client, setClock=lambda time: client.get("/queues", now=time).status)


@pytest.mark.parametrize("scenario", scenarios("problems"))
def test_with_server_defaults(scenario, browser, serve):
    defaults = {"protect": "true", "max_retries": "8", "objectives.finish_seconds": "1h", "objectives.dead_share": "5%",
                "objectives.triage_seconds": "1d"}
    client = serve("--outbound", "off", *(f"--default.{name}={value}" for name, value in defaults.items()), test_clock=True)
    browser.run(scenario, client, setClock=lambda now: client.get("/queues", now=now).status)
