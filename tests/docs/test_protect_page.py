"""The page on `protect` says when a bad message in a quiet queue is reported as late."""
import pytest

from lib.on_call import HOUR
from lib.worked_examples import Traffic, prose

pytestmark = pytest.mark.heavy


@pytest.mark.parametrize(("outage_seconds", "is_late"), [(HOUR, True), (HOUR // 2, False)])
def test_a_lone_bad_message_is_late_before_it_dies_unless_its_wait_is_shorter(start, outage_seconds, is_late):
    traffic = Traffic(start, protect=True, max_retries=8, outage_seconds=outage_seconds, objectives={"finish_seconds": HOUR})
    traffic.send(payload="bad")
    kinds = set()
    while traffic.counts()["dead"] == 0:
        assert traffic.seconds < 2 * HOUR
        kinds |= {incident["kind"] for incident in traffic.queue.info()["health"].get("incidents", [])}
        traffic.step(["bad"])
        traffic.seconds += 9
    assert ("late" in kinds) == is_late
    assert "you are paged for a late message before there is a dead letter" in prose("guides/protect.md")
