"""The header `nixie-uid` of each protocol addresses its message, wherever that dies."""
import pytest

from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Cell
from matrix.places import PLACES

PROTOCOLS = [Http, Amqp, Sqs, PubSub, ServiceBus]
CELLS = [(protocol, place) for protocol in PROTOCOLS for place in PLACES if place.only_for in (None, protocol)]


def outcome(cell, uid):
    return cell.node.call("GET", f"/queues/{cell.queue}/uids/{uid}")["outcome"]


@pytest.mark.parametrize("protocol, place", CELLS)
def test_a_message_dies_and_succeeds_after_a_redrive(node, protocol, place):
    cell = Cell(node, None, protocol, protocol, place)
    cell.send("report", headers={"nixie-uid": "a"})
    assert outcome(cell, "a") is None
    assert cell.exhaust().headers["nixie-uid"] == "a"
    assert outcome(cell, "a") == "dead"
    cell.run_job("/redrives")
    assert outcome(cell, "a") is None
    cell.consume()
    assert outcome(cell, "a") == "succeeded"


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_cancelled_message_is_not_delivered(node, protocol):
    cell = Cell(node, None, protocol, protocol, PLACES[0])
    for uid in "ab":
        cell.send(uid, headers={"nixie-uid": uid})
    node.call("DELETE", f"/queues/{cell.queue}/uids/a")
    assert cell.drain() == ["b"] and outcome(cell, "a") == "discarded"
