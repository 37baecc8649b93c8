"""A JMS listener accepts a message in a transaction before it processes the message, so a crash leaves that transaction open."""
import pytest

from lib.observe import eventually
from lib.servicebus import Connection, create_queue
from lib.servicebus_operations import Coordinator


def accept_all(worker, queue):
    """Returns the number of messages that are now in open transactions."""
    coordinator, messages = Coordinator(worker), worker.receiver(f"/queues/{queue.name}").drain()
    for received in messages:
        coordinator.declare().settle(received)
    return len(messages)


@pytest.mark.parametrize("limit", ["max_deliveries", "max_retries"])
def test_the_last_attempt_after_a_crash_is_isolated(broker, http, name, limit):
    queue = create_queue(http, name, **{limit: 2})
    queue.batch([{"payload": "x"}] * 3)
    for expected in (3, 1):
        with Connection(broker) as worker:
            assert accept_all(worker, queue) == expected
        eventually(lambda: queue.counts()["processing"] == 0)
    [cause] = queue.groups()
    assert cause["count"] == 1 and cause["title"].startswith("connection_lost: the worker died")


def test_an_orderly_close_is_a_rollback(broker, http, name):
    queue = create_queue(http, name, max_deliveries=1)
    queue.enqueue()
    with Connection(broker) as worker:
        accept_all(worker, queue)
        worker.close()
    eventually(queue.groups)
    assert queue.groups()[0]["title"] == "the transaction was rolled back"
