"""The page of a cause in Chromium."""
import pytest

from desk.conftest import scenarios


@pytest.mark.parametrize("scenario", scenarios("cause_page"))
def test_scenario(browser, serve, scenario):
    browser.run(scenario, serve(amqp="127.0.0.1:0"))
