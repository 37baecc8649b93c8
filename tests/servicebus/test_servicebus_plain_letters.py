"""Plain receivers, such as those of JMS, and dead letters."""
import pytest

from lib.servicebus import Refused, create_queue, message
from lib.servicebus_operations import T0_MS, move_clock


def plain_receiver(amqp, path, **options):
    return amqp.receiver(f"/queues/{path}", **options)


@pytest.fixture
def letters(amqp, queue):
    """The address of one dead letter."""
    queue.enqueue()
    amqp.receiver(queue.name).receive().dead_letter("Invalid")
    return f"{queue.name}/$DeadLetterQueue"


@pytest.mark.parametrize("has_target", [False, True])
def test_a_dead_letter_has_no_expiry_on_which_the_client_would_drop_it(amqp, http, name, has_target):
    target = create_queue(http, f"{name}-dead")
    create_queue(http, name, **({"dead_target": {"queue": target.name}} if has_target else {}))
    letters = target.name if has_target else f"{name}/$DeadLetterQueue"
    expiry = T0_MS / 1000 + 5
    amqp.sender(name).send(message(ttl=5, expiry_time=expiry))
    received = plain_receiver(amqp, name).receive()
    assert (received.message.ttl, received.message.expiry_time) == (5, expiry)
    received.dead_letter("Invalid")
    move_clock(http, 10)
    receiver = plain_receiver(amqp, letters)
    letter = receiver.receive().message
    assert (letter.ttl, letter.expiry_time) == (0, 0)
    receiver.close()
    assert plain_receiver(amqp, letters, browse=True).receive().message.expiry_time == expiry
    assert amqp.receiver(letters).receive().message.expiry_time == expiry


def test_a_message_returns_from_a_delay_queue_without_its_expiry(amqp, http, queue):
    delay = http.queue(f"{queue.name}-delay")
    delay.put(protocols={"amqp": {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.name}}})
    amqp.sender(delay.name).send(message(ttl=5, expiry_time=T0_MS / 1000 + 5))
    move_clock(http, 10)
    returned = plain_receiver(amqp, queue.name).receive().message
    assert (returned.ttl, returned.expiry_time) == (0, 0)


def test_a_forwarded_letter_reaches_a_service_bus_client_without_its_expiry(amqp, http, queue):
    wait = http.queue(f"{queue.name}-wait")
    wait.put(dead_target={"queue": queue.name})
    amqp.sender(wait.name).send(message(ttl=5, expiry_time=T0_MS / 1000 + 5))
    move_clock(http, 10)
    forwarded = amqp.receiver(queue.name).receive().message
    assert (forwarded.ttl, forwarded.expiry_time) == (0, 0)


def test_an_expiry_time_without_a_ttl_is_passed_on(amqp, queue):
    amqp.sender(queue.name).send(message(expiry_time=5))
    assert plain_receiver(amqp, queue.name).receive().message.expiry_time == 5


def test_a_dead_letter_is_held_beyond_the_lock_duration(amqp, http, queue, letters):
    received = plain_receiver(amqp, letters).receive()
    move_clock(http, 120)
    assert amqp.receiver(letters).drain() == []
    received.complete()
    assert queue.counts()["succeeded"] == 1


def test_a_dead_letter_returns_after_the_acknowledgement_timeout(amqp, http, letters):
    receiver = plain_receiver(amqp, letters)
    receiver.receive()
    move_clock(http, 1810)
    assert receiver.wait_for_detach() == "amqp:link:detach-forced"
    assert amqp.receiver(letters).receive().properties["DeadLetterReason"] == "Invalid"


def test_a_dead_letter_that_is_rejected_again_returns_after_the_lock_duration(amqp, http, letters):
    receiver = plain_receiver(amqp, letters)
    with pytest.raises(Refused, match="not-allowed"):
        receiver.receive().dead_letter()
    assert receiver.drain() == []
    move_clock(http, 61)
    assert len(receiver.drain()) == 1


def test_an_undeliverable_message_says_why_it_is_dead(amqp, queue):
    queue.enqueue()
    plain_receiver(amqp, queue.name).receive().defer()
    assert "undeliverable" in queue.letters()[0]["last_error"]
