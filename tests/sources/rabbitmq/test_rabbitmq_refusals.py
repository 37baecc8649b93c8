"""Letters that would be altered or lost by a redrive stay dead."""
import datetime

import pytest

from lib import easynetq
from lib.observe import eventually


def refusal(nixie, **members):
    path = f"/redrives/{nixie.redrive(**members)['id']}"
    eventually(lambda: nixie.call("GET", path)["skipped_by"] == {"refused": 1})
    assert len(nixie.letters()) == 1
    return nixie.call("GET", path)["refusal"]


def test_only_restorable_letters_are_sent(nixie, broker):
    broker.put(broker.dlq, [easynetq.error_message(broker.work, "\ufffd"), easynetq.error_message(broker.work)])
    nixie.collect(2)
    assert "not UTF-8" in refusal(nixie)
    (_, properties, body), = broker.receive(broker.work, 1)
    easynetq.check_restored(properties, body)


@pytest.mark.parametrize("evidence, exchange", [("x-death", "events"), ("x-death", ""), ("management", "events")])
def test_a_wait_queue_as_the_topic_gets_no_letter_with_a_changed_key(nixie, broker, evidence, exchange):
    wait = broker.declare(broker.work + "-wait", message_ttl=100, dead_letter_exchange="")
    deaths = [{"queue": broker.work, "reason": "rejected", "count": 1, "exchange": exchange, "routing-keys": [broker.work],
               "time": datetime.datetime.now(datetime.UTC)}]
    if evidence == "x-death":
        del broker.options["management-url"]
        deaths.append({**deaths[0], "queue": wait, "reason": "expired", "exchange": "retries"})
    broker.put(broker.dlq, ["a"], headers={"x-death": deaths})
    nixie.collect(1)
    assert "could be lost" in refusal(nixie, topic=wait)
