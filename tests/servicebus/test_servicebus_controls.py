"""Service Bus features combined with an operator's controls: redrives, limits, parking and reported errors."""
import pytest
from proton import symbol, timestamp

from lib.jobs import Jobs
from lib.observe import eventually
from lib.servicebus import Refused, create_queue, message
from lib.servicebus_operations import T0_MS, Management, longs, move_clock, sequence


def dead_letter(amqp, queue, count=1, **fields):
    amqp.sender(queue.name).send(*[message(**fields) for _ in range(count)])
    received = amqp.receiver(queue.name).drain()
    for each in received:
        each.dead_letter("Bad", "bad")
    return [sequence(each) for each in received]


def defer(amqp, queue, count):
    amqp.sender(queue.name).send(*[message() for _ in range(count)])
    received = amqp.receiver(queue.name).drain()
    for each in received:
        each.defer()
    return [sequence(each) for each in received]


def test_a_replayed_letter_that_expires_is_kept(http, amqp, queue):
    letter, = dead_letter(amqp, queue, ttl=10)
    queue.act(letter, "replay")
    amqp.sender(queue.name).send(message(ttl=10))
    move_clock(http, 11)
    assert [(m["id"], m["reason"]) for m in queue.all()] == [(letter, "expired")]


def test_a_sample_that_expires_counts_as_dead_again(http, amqp, queue):
    dead_letter(amqp, queue, ttl=10)
    destination, jobs = create_queue(http, f"{queue.name}-new"), Jobs(http)
    job = jobs.read_sent(jobs.redrive(queue=queue.name, to=destination.name, all=True))
    move_clock(http, 11)
    assert (jobs.read(job)["died_again"], destination.counts()["dead"]) == (1, 1)


def test_an_open_breaker_holds_deferred_messages(http, amqp, name):
    queue, node = create_queue(http, name, breaker={"min_outcomes": 1, "open_seconds": 30}), Management(amqp, name)
    deferred, = defer(amqp, queue, 1)
    node.settle(*node.receive_deferred(deferred), "abandoned")
    with pytest.raises(Refused, match="entity-disabled"):
        node.receive_deferred(deferred)
    move_clock(http, 31)
    node.settle(*node.receive_deferred(deferred), "completed")
    assert queue.info()["breaker"]["state"] == "closed"


def test_deferred_messages_count_towards_the_rate(http, amqp, queue):
    *first, last = defer(amqp, queue, 5)
    assert http.patch(queue.path, {"max_rate": 1}).status == 200
    node = Management(amqp, queue.name)
    node.receive_deferred(*first)
    queue.enqueue()
    move_clock(http, 2)
    with pytest.raises(Refused, match="server-busy"):
        node.receive_deferred(last)
    assert queue.claim() is None
    move_clock(http, 4)
    assert queue.claim() is not None
    assert len(node.receive_deferred(last)) == 1


def test_only_one_fetch_can_exceed_max_processing(http, amqp, queue):
    first, second, third = defer(amqp, queue, 3)
    assert http.patch(queue.path, {"max_processing": 1}).status == 200
    node = Management(amqp, queue.name)
    held, = node.receive_deferred(first)
    node.receive_deferred(second)
    with pytest.raises(Refused, match="server-busy"):
        node.receive_deferred(third)
    node.settle(held, "completed")
    assert len(node.receive_deferred(third)) == 1


@pytest.mark.parametrize("order", ["none", "park", "batch"])
def test_a_scheduled_message_with_a_parked_key_can_be_cancelled(http, amqp, name, order):
    queue, node = create_queue(http, name, order=order), Management(amqp, name)
    scheduled = message(group_id="a", annotations={symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 30000)}).encode()
    number, = node("schedule-message", messages=[{"message": scheduled}])["sequence-numbers"].elements
    queue.park("a")
    assert [m.annotations["x-opt-message-state"] for m in node.peek()] == [2]
    node("cancel-scheduled-message", sequence_numbers=longs(number))
    queue.unpark("a")
    move_clock(http, 31)
    assert queue.claim() is None


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("description", ["no total", None])
def test_a_report_does_not_replace_the_reason_and_description(http, amqp, queue, is_late, description):
    amqp.sender(queue.name).send(message(id=queue.name))
    received = amqp.receiver(queue.name).receive()
    steps = [lambda: http.post(f"{queue.path}/errors", {"message_id": queue.name, "error_class": "KeyError", "error": "total"}),
             lambda: received.dead_letter("Invalid", description)]
    for step in reversed(steps) if is_late else steps:
        step()
    letter = amqp.receiver(f"{queue.name}/$DeadLetterQueue").receive().message.properties
    assert (letter["DeadLetterReason"], letter.get("DeadLetterErrorDescription")) == ("Invalid", description)


def test_a_report_can_name_its_queue_in_another_case(http, amqp, queue):
    amqp.sender(queue.name).send(message(id=queue.name))
    received = amqp.receiver(queue.name.upper()).receive()
    http.post(f"/queues/{queue.name.upper()}/errors", {"message_id": queue.name, "error_class": "KeyError", "error": "total"})
    received.dead_letter()
    eventually(lambda: queue.read(sequence(received)).get("error_class") == "KeyError")
