"""A retry delay queue whose ForwardDeadLetteredMessagesTo is a work queue without an attached receiver."""
from lib.servicebus import create_queue, message
from lib.servicebus_operations import move_clock


def test_a_delayed_retry_is_active_until_its_own_failure(http, amqp, name):
    work = create_queue(http, name, max_deliveries=1)
    wait = create_queue(http, f"{name}-wait", {"dead_letter_expired": True}, dead_target={"queue": name})
    amqp.sender(name).send(message(b"first"))
    receiver = amqp.receiver(name)
    receiver.receive().complete()
    receiver.close()
    amqp.sender(wait.name).send(message(b"retry", ttl=10))
    move_clock(http, 11)
    assert (work.letters(), wait.letters(), work.counts()["pending"]) == ([], [], 1)
    amqp.receiver(name).receive().abandon()
    assert amqp.receiver(f"{name}/$DeadLetterQueue").receive().properties["DeadLetterReason"] == "MaxDeliveryCountExceeded"
