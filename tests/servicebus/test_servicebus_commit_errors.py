"""A failed commit names its cause, because JMS shows no other error."""
import pytest

from lib.servicebus import Refused, create_queue, message
from lib.servicebus_operations import Coordinator


def test_a_commit_names_the_first_refused_operation(amqp, http, name):
    create_queue(http, name, {"requires_session": True}, order="batch")
    sender, transaction = amqp.sender(name), Coordinator(amqp).declare()
    for refused in message(), message(group_id="k" * 256):
        with pytest.raises(Refused):
            transaction.send(sender, refused)
    with pytest.raises(Refused, match="rolled back. The SessionId was not set"):
        transaction.commit()


def test_a_commit_names_a_full_queue(amqp, http, name):
    create_queue(http, name, max_messages=1).enqueue()
    transaction = Coordinator(amqp).declare()
    transaction.send(amqp.sender(name), message())
    with pytest.raises(Refused, match="rolled back: the queue is full"):
        transaction.commit()


def test_a_commit_names_a_deleted_queue(amqp, http, name):
    create_queue(http, name)
    transaction = Coordinator(amqp).declare()
    transaction.send(amqp.sender(name), message())
    http.delete(f"/{name}?api-version=2021-05")
    with pytest.raises(Refused, match="one of its queues or topics was deleted"):
        transaction.commit()
