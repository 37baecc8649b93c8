"""JMS goes on receiving in a transaction that has exceeded a limit, because only the commit reports that."""
import pytest
from proton import Message

from lib.servicebus import Refused, create_queue, described, message
from lib.servicebus_operations import DECLARE, Coordinator, move_clock


@pytest.fixture(params=["operations", "time"])
def transaction(request, amqp, http, name):
    create_queue(http, f"{name}-target")
    transaction, sender = Coordinator(amqp).declare(), amqp.sender(f"{name}-target")
    for _ in range(1000 if request.param == "operations" else 1):
        transaction.send(sender, message())
    move_clock(http, 120 if request.param == "time" else 0)
    return transaction


@pytest.mark.parametrize("end", ["commit", "timeout"])
def test_a_refused_settlement_keeps_its_message_until_the_transaction_ends(amqp, http, name, transaction, end):
    queue = create_queue(http, name)
    queue.enqueue()
    receiver = amqp.receiver(f"/queues/{name}")
    with pytest.raises(Refused):
        transaction.settle(receiver.receive())
    assert receiver.drain() == []
    if end == "commit":
        with pytest.raises(Refused, match="rolled back"):
            transaction.commit()
    else:
        move_clock(http, 240)
    assert receiver.receive().message.delivery_count == 1


def test_expired_transactions_do_not_count_as_open(amqp, http, queue):
    coordinator, sender = Coordinator(amqp), amqp.sender(queue.name)
    coordinator.declare().send(sender, message())
    for _ in range(999):
        coordinator.declare()
    move_clock(http, 120)
    coordinator.declare()
    with pytest.raises(Refused, match="1000 open transactions"):
        coordinator.send(Message(body=described(DECLARE, [None])))
