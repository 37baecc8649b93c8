"""What releases 0.8 and 0.10 stored about a queue's health keeps its effect."""
import pytest

from lib.on_call import HOUR

from .special_data import review


def test_an_excess_lasts_until_its_letter_is_resolved(stored):
    client, answers = stored("excess_of_deaths")
    queue = client.queue("payments")
    assert review(queue, 120)["state"] == "failing"
    queue.discard(answers["earlier"])
    assert [incident["letters"] for incident in queue.info()["health"]["incidents"]] == [1]
    assert review(queue, 240)["state"] == "failing"
    queue.discard(answers["excess"])
    assert review(queue, 240)["state"] == "healthy"


@pytest.mark.parametrize("seconds, alerts", [(600, 1), (7200, 2)], ids=["continues", "returns"])
def test_an_error_that_the_release_has_reported_is_news_only_if_it_returns(stored, seconds, alerts):
    client, _ = stored("reported_error")
    queue = client.queue("payments")
    for time in 180, seconds:
        review(queue, time)
    queue.dead()
    for time in 60, 120:
        review(queue, seconds + time)
    assert len(client.queue("nixie.alerts").all()) == alerts


def test_an_acknowledgement_lasts_for_its_day(stored):
    client, _ = stored("acknowledgement")
    queue = client.queue("payments")
    for seconds, incidents in (HOUR, 1), (23 * HOUR, 1), (26 * HOUR, 2):
        review(queue, seconds - 2400)
        queue.enqueue()
        queue.succeed(queue.claim())
        review(queue, seconds)
        queue.dead()
        assert [incident["kind"] for incident in review(queue, seconds + 60)["incidents"]] == ["dying"] * incidents
