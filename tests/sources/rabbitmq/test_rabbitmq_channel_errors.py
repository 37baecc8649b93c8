"""A message that closes the channel leaves the earlier ones unconfirmed, and the broker discards the later ones."""
import pytest

from lib import easynetq
from lib.collector import numbered


@pytest.mark.parametrize("position", [0, 5])
def test_a_job_warns_of_duplicates_only_before_the_refused_message(nixie, broker, position):
    """An error message of EasyNetQ supplies an expiration above the broker's maximum."""
    letters = [easynetq.error_message(broker.work, body) for body in numbered(6)]
    letters[position] = letters[position].replace("01:00:00", str(2 ** 62))
    broker.put(broker.dlq, letters)
    nixie.collect(6)
    job = nixie.redrive()
    assert "invalid expiration" in nixie.refused_letters()[0]["refusal"]
    nixie.wait(sent=5)
    depth = broker.depth(broker.work)
    if position == 0:
        assert (depth, nixie.reports_duplicates(job)) == (5, False)
    else:  # the broker may confirm the earlier ones in time
        assert depth == 5 or nixie.reports_duplicates(job)
