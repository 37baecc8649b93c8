"""Deferred messages that the receiver of a session has fetched."""
import pytest
from proton import uint

from lib.servicebus import Refused, create_queue, message
from lib.servicebus_operations import SESSION_FILTER, T0_MS, Management, longs, move_clock, sequence


@pytest.fixture
def queue(http, amqp, name):
    queue = create_queue(http, name, {"requires_session": True}, order="batch")
    amqp.sender(name).send(message(group_id="a"))
    return queue


def accept(amqp, queue):
    return amqp.receiver(queue.name, filters={SESSION_FILTER: "a"})


def receive_deferred(amqp, queue, received):
    return Management(amqp, queue.name).receive_deferred(sequence(received), session_id="a")[0]


def test_a_deferred_message_is_locked_as_long_as_its_session(http, amqp, queue):
    first, node = accept(amqp, queue).receive(), Management(amqp, queue.name)
    first.defer()
    move_clock(http, 10)
    again = receive_deferred(amqp, queue, first)
    assert again.annotations["x-opt-locked-until"] == T0_MS + 60000
    for seconds in (50, 100):
        move_clock(http, seconds)
        node("renew-session-lock", session_id="a")
    node.settle(again, "completed")
    node("renew-session-lock", session_id="a")
    assert queue.counts()["succeeded"] == 1


def test_a_deferred_message_returns_when_its_session_ends(amqp, queue):
    receiver = accept(amqp, queue)
    first = receiver.receive()
    first.defer()
    for _ in range(3):
        assert receive_deferred(amqp, queue, first).message.delivery_count == 1
        receiver.close()
        receiver = accept(amqp, queue)
        assert receiver.drain() == []


def fetch_by_link(amqp, queue, received, link_name):
    """Returns the status of a request without a session id, as the SDK for Go sends it."""
    body = {"sequence-numbers": longs(sequence(received)), "receiver-settle-mode": uint(1)}
    reply = amqp.request(f"{queue.name}/$management", "com.microsoft:receive-by-sequence-number", body,
                         **{"associated-link-name": link_name})
    return reply.properties["statusCode"]


def test_only_the_holder_of_the_session_can_fetch_its_deferred_message(amqp, queue):
    receiver, other = accept(amqp, queue), amqp.receiver(queue.name, filters={SESSION_FILTER: "b"})
    first = receiver.receive()
    first.defer()
    with pytest.raises(Refused, match="session-lock-lost"):
        Management(amqp, queue.name).receive_deferred(sequence(first))
    assert fetch_by_link(amqp, queue, first, other.link.name) == 404
    assert fetch_by_link(amqp, queue, first, receiver.link.name) == 200
    assert queue.counts()["processing"] == 1
    receiver.close()
    assert queue.counts()["processing"] == 0
