"""A job's result on the page of its message."""
import pytest

from desk.conftest import scenarios
from lib.access import SERVER_TOKEN


@pytest.mark.parametrize("scenario", scenarios("results"))
def test_scenario(browser, serve, scenario):
    browser.run(scenario, serve(token=SERVER_TOKEN))
