"""`protect` retries a failure, but not a request for a dead letter."""
import pytest
from proton import Delivery

from lib.servicebus import create_queue
from lib.servicebus_operations import Coordinator, Management


def dead_letter(amqp, name):
    amqp.receiver(name).receive().dead_letter("Invalid")


def dead_letter_by_token(amqp, name):
    Management(amqp, name).settle(amqp.receiver(name).receive(), "suspended", deadletter_reason="Invalid")


def dead_letter_in_transaction(amqp, name):
    transaction = Coordinator(amqp).declare()
    transaction.settle(amqp.receiver(name).receive(), Delivery.REJECTED)
    transaction.commit()


def undeliverable_here(amqp, name):
    amqp.receiver(f"/queues/{name}").receive().defer()


def plain_rejected(amqp, name):
    amqp.receiver(f"/queues/{name}").receive().settle(Delivery.REJECTED)


@pytest.mark.parametrize("is_explicit", [False, True])
@pytest.mark.parametrize("settle", [dead_letter, dead_letter_by_token, dead_letter_in_transaction, undeliverable_here, plain_rejected])
def test_only_retry_rejected_retries_a_dead_letter_call(amqp, http, name, settle, is_explicit):
    queue = create_queue(http, name, protect=True, **({"retry_rejected": True} if is_explicit else {}))
    queue.enqueue()
    settle(amqp, name)
    assert [message["status"] for message in queue.all()] == ["pending" if is_explicit else "dead"]
