"""The differences and common values of a cause in Chromium."""
import pytest

from desk.conftest import scenarios


@pytest.mark.parametrize("scenario", scenarios("triggers"))
def test_scenario(browser, serve, scenario):
    browser.run(scenario, serve())
