"""Cancelling a scheduled message of which a copy is a dead letter."""
import pytest
from proton import symbol, timestamp

from lib.servicebus import Refused, create_queue, message
from lib.servicebus_operations import T0_MS, Management, longs, move_clock


def test_a_cancellation_discards_unroutable_copies_until_they_are_due(amqp, http, name):
    queues = create_queue(http, f"{name}-sessions", {"requires_session": True}, order="batch"), create_queue(http, f"{name}-plain")
    assert http.put(f"/topics/{name}", {"type": "fanout"}).status == 201
    for queue in queues:
        assert http.put(f"/topics/{name}/subscriptions/{queue.name}", {"rules": [{"name": "all"}]}).status == 201
    node = Management(amqp, name)
    scheduled = message(annotations={symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 30000)}).encode()
    first, second = node("schedule-message", messages=[{"message": scheduled}] * 2)["sequence-numbers"].elements
    assert queues[0].counts()["dead"] == 2
    node("cancel-scheduled-message", sequence_numbers=longs(first))
    move_clock(http, 30)
    with pytest.raises(Refused, match="message-not-found"):
        node("cancel-scheduled-message", sequence_numbers=longs(second))
    assert (queues[0].counts()["dead"], queues[1].counts()["pending"]) == (1, 1)
