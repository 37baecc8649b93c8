"""Transactions. tests/unit/test_settlement_model.c checks that they survive a power loss whole or not at all."""
import pytest
from proton import Delivery, symbol

from lib.servicebus import Connection, Refused, Sender, create_queue, message
from lib.servicebus_operations import SESSION_FILTER, Coordinator, Management, Transaction, longs, move_clock


@pytest.fixture
def target(http, name):
    return create_queue(http, name + "-out", max_messages=2)


@pytest.fixture
def received(amqp, queue):
    amqp.sender(queue.name).send(message())
    return amqp.receiver(queue.name).receive()


@pytest.fixture
def transaction(amqp):
    return Coordinator(amqp).declare()


def progress(queue, target):
    return queue.counts()["processing"], queue.counts()["succeeded"], target.counts()["pending"]


def test_a_commit_settles_and_sends(amqp, queue, target, received, transaction):
    transaction.settle(received)
    transaction.send(amqp.sender(target.name), message(b"result"))
    assert progress(queue, target) == (1, 0, 0)
    transaction.commit()
    assert progress(queue, target) == (0, 1, 1)
    assert amqp.receiver(target.name).receive().body == b"result"
    with pytest.raises(Refused, match="unknown-id"):
        transaction.commit()


def test_after_a_rollback_the_message_stays_locked(amqp, queue, target, received, transaction):
    transaction.settle(received)
    transaction.send(amqp.sender(target.name), message())
    transaction.roll_back()
    assert progress(queue, target) == (1, 0, 0)
    Management(amqp, queue.name).settle(received, "completed")


def test_an_abandon_keeps_its_properties_until_the_commit(amqp, queue, received, transaction):
    transaction.settle(received, Delivery.MODIFIED, True, False, {symbol("step"): "two"})
    amqp.sender(queue.name).send(message(properties={"another": "message"}))
    transaction.commit()
    assert amqp.receiver(queue.name).receive().properties == {"step": "two"}


@pytest.mark.parametrize("sends, seconds, condition", [(3, 0, "resource-limit-exceeded"), (1, 60, "message-lock-lost"), (1, 120, "unknown-id")])
def test_a_failed_commit_changes_nothing(amqp, http, queue, target, received, transaction, sends, seconds, condition):
    sender = amqp.sender(target.name)
    for _ in range(sends):
        transaction.send(sender, message())
    transaction.settle(received)
    move_clock(http, seconds)
    with pytest.raises(Refused, match=condition):
        transaction.commit()
    assert progress(queue, target)[1:] == (0, 0)


def test_a_failed_operation_fails_the_commit(amqp, target, transaction):
    sender = amqp.sender(target.name)
    transaction.send(sender, message())
    target.put(protocols={"servicebus": {"max_message_kib": 1}})
    with pytest.raises(Refused, match="message-size-exceeded"):
        transaction.send(sender, message(bytes(2000)))
    with pytest.raises(Refused, match="rolled back"):
        transaction.commit()
    assert target.counts()["pending"] == 0


def test_it_belongs_to_its_connection_and_coordinator(amqp, broker, target, transaction):
    with Connection(broker) as other, pytest.raises(Refused, match="unknown-id"):
        Transaction(Coordinator(other), transaction.id).commit()
    transaction.send(amqp.sender(target.name), message())
    transaction.coordinator.close()
    with pytest.raises(Refused, match="unknown-id"):
        Transaction(Coordinator(amqp), transaction.id).commit()


def test_management_operations_take_part(amqp, http, name, transaction):
    queue = create_queue(http, name, {"requires_session": True}, order="batch")
    amqp.sender(name).send(message(group_id="a"))
    received, node = amqp.receiver(name, filters={SESSION_FILTER: "a"}).receive(), Management(amqp, name)
    assert node("get-session-state", session_id="a") == {"session-state": None}
    node("set-session-state", transaction, session_id="a", session_state=b"done")
    node.settle(received, "completed", transaction=transaction)
    with pytest.raises(Refused, match="not-allowed"):
        node("cancel-scheduled-message", transaction, sequence_numbers=longs(1))
    assert (node("get-session-state", session_id="a")["session-state"], queue.counts()["succeeded"]) == (None, 0)
    transaction.commit()
    assert (node("get-session-state", session_id="a")["session-state"], queue.counts()["succeeded"]) == (b"done", 1)


def test_send_via(amqp, queue, target):
    sender = Sender.__new__(Sender)
    sender.connection, sender.link = amqp, amqp.session.sender("via")
    sender.link.target.address = queue.name
    sender.link.properties = {symbol("com.microsoft:transfer-destination-address"): target.name}
    amqp.attach(sender.link)
    sender.send(message())
    assert (queue.counts()["pending"], target.counts()["pending"]) == (0, 1)


def test_the_time_limit_starts_at_the_first_operation(amqp, http, target, transaction):
    move_clock(http, 1000)
    transaction.send(amqp.sender(target.name), message())
    move_clock(http, 1119)
    transaction.commit()
    assert target.counts()["pending"] == 1
