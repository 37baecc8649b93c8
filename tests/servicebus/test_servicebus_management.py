"""The operations of $management on messages."""
import uuid

import pytest
from proton import symbol, timestamp

from lib.access import SERVER_TOKEN
from lib.client import T0, Client
from lib.server import Server, run
from lib.servicebus import Connection, Refused, create_queue, message, sas
from lib.servicebus_operations import T0_MS, Management, longs, move_clock, sequence, uuids

ACTIVE, DEFERRED, SCHEDULED = range(3)


@pytest.fixture
def node(amqp, queue):
    return Management(amqp, queue.name.upper())


def schedule(node, seconds, *bodies):
    due = {symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 1000 * seconds)}
    reply = node("schedule-message", messages=[{"message": message(body, annotations=due).encode()} for body in bodies])
    return list(reply["sequence-numbers"].elements)


def test_renew_lock(amqp, http, queue, node):
    amqp.sender(queue.name).send(message())
    receiver = amqp.receiver(queue.name)
    received = receiver.receive()
    move_clock(http, 50)
    assert list(node("renew-lock", lock_tokens=uuids(received.lock_token))["expirations"].elements) == [T0_MS + 110000]
    move_clock(http, 100)
    assert receiver.drain() == []
    move_clock(http, 110)
    with pytest.raises(Refused, match="message-lock-lost"):
        node("renew-lock", lock_tokens=uuids(received.lock_token))


def test_peek_shows_every_unfinished_message_and_changes_none(amqp, queue, node):
    amqp.sender(queue.name).send(*[message(body) for body in (b"done", b"dead", b"deferred", b"locked", b"ready")])
    done, dead, deferred, _ = amqp.receiver(queue.name).drain(4)
    done.complete(), dead.dead_letter("Bad"), deferred.defer()
    schedule(node, 30, b"scheduled")
    before = queue.counts()
    page = node.peek()
    assert [(r.body, r.annotations["x-opt-message-state"]) for r in page] == [
        (b"deferred", DEFERRED), (b"locked", ACTIVE), (b"ready", ACTIVE), (b"scheduled", SCHEDULED)]
    assert [r.body for r in node.peek(sequence(page[1]), 2)] == [b"locked", b"ready"]
    assert (node.peek(sequence(page[-1]) + 1), node.status) == ([], 204)
    letter, = Management(amqp, f"{queue.name}/$DeadLetterQueue").peek()
    assert (sequence(letter), letter.properties["DeadLetterReason"], letter.lock_token) == (sequence(dead), "Bad", None)
    assert queue.counts() == before


def test_schedule_and_cancel(amqp, http, queue, node):
    first, second = schedule(node, 30, b"first", b"second")
    node("cancel-scheduled-message", sequence_numbers=longs(first))
    receiver = amqp.receiver(queue.name)
    assert receiver.drain() == []
    move_clock(http, 30)
    for number in (first, second, -1):  # a sender cannot remove a message that is due
        with pytest.raises(Refused, match="message-not-found"):
            node("cancel-scheduled-message", sequence_numbers=longs(number))
    assert [(r.body, sequence(r)) for r in receiver.drain()] == [(b"second", second)]


def test_a_cancellation_on_a_topic_reaches_its_copies_only(amqp, http, name):
    queues = [create_queue(http, f"{name}-{i}") for i in range(2)]
    for topic in (name, name + "-other"):
        assert http.put(f"/topics/{topic}", {"type": "fanout"}).status == 201
    for queue in queues:
        assert http.put(f"/topics/{name}/subscriptions/{queue.name}", {}).status in (200, 201)
    node = Management(amqp, name)
    first, _ = schedule(node, 30, b"first", b"second")
    for other in (name + "-other", queues[1].name):
        with pytest.raises(Refused, match="message-not-found"):
            Management(amqp, other)("cancel-scheduled-message", sequence_numbers=longs(first))
    node("cancel-scheduled-message", sequence_numbers=longs(first))
    assert [[r.body for r in Management(amqp, queue.name).peek()] for queue in queues] == [[b"second"]] * 2


def test_a_message_that_no_subscription_took_can_be_cancelled(amqp, http, name):
    assert http.put(f"/topics/{name}", {"type": "fanout"}).status == 201
    node = Management(amqp, name)
    numbers = schedule(node, 30, b"first", b"second")
    assert len(set(numbers)) == 2
    node("cancel-scheduled-message", sequence_numbers=longs(*numbers))


def test_a_deferred_message_is_listed_and_waits_for_its_parked_key(broker, amqp, http, queue, node):
    amqp.sender(queue.name).send(message(group_id="k"))
    received = amqp.receiver(queue.name).receive()
    received.defer()
    assert "pending (deferred)" in run("ls", queue.name, "-o", "table", "--server", f"http://127.0.0.1:{broker.port}").stdout
    assert http.post(f"{queue.path}/park", {"key": "k"}).status == 200
    with pytest.raises(Refused, match="entity-disabled.*parked"):
        node.receive_deferred(sequence(received))
    assert http.post(f"{queue.path}/unpark", {"key": "k"}).status == 200
    assert len(node.receive_deferred(sequence(received))) == 1


def test_a_deferred_message_comes_only_by_number(amqp, queue, node):
    amqp.sender(queue.name).send(message(b"one"), message(b"two"))
    receiver = amqp.receiver(queue.name)
    one, two = receiver.drain()
    one.defer(step=1)
    with pytest.raises(Refused, match="message-not-found"):
        node.receive_deferred(sequence(one), sequence(two))
    again, = node.receive_deferred(sequence(one))
    assert (again.body, again.properties, again.message.delivery_count) == (b"one", {"step": 1}, 1)
    node.settle(again, "abandoned", properties_to_modify={"step": 2})
    assert receiver.drain() == []
    last, = node.receive_deferred(sequence(one), mode=0)
    assert (last.properties, last.message.delivery_count, last.lock_token) == ({"step": 2}, 2, None)
    assert queue.counts()["succeeded"] == 1


def test_an_operator_recovers_a_deferred_message_after_a_crash(tmp_path):
    with Server(tmp_path / "data", amqp="127.0.0.1:0") as server:
        create_queue(Client(server, now=T0), "q")
        with Connection(server) as amqp:
            amqp.sender("q").send(message(b"one"), message(b"two"))
            amqp.receiver("q").receive().defer()
        server.restart(kill=True)
        http = Client(server, now=T0)
        found, = http.get("/queues/q/messages?status=pending&kind=deferred").json["messages"]
        assert found["deferred"] is True
        with Connection(server) as amqp:
            receiver = amqp.receiver("q")
            assert [r.body for r in receiver.drain()] == [b"two"]
            assert "deferred" not in http.queue("q").act(found["id"], "hurry", reason="forgotten")
            assert [r.body for r in receiver.drain()] == [b"one"]


def test_a_dead_letter_is_renewed_deferred_and_completed(amqp, http, queue, node):
    amqp.sender(queue.name).send(message())
    node.settle(amqp.receiver(queue.name).receive(), "suspended", deadletter_reason="Bad", deadletter_description="no price")
    letters = Management(amqp, f"{queue.name}/$DeadLetterQueue")
    receiver = amqp.receiver(f"{queue.name}/$DeadLetterQueue")
    letter = receiver.receive()
    move_clock(http, 50)
    letters("renew-lock", lock_tokens=uuids(letter.lock_token))
    move_clock(http, 100)
    refused = http.post(f"{queue.path}/messages/{sequence(letter)}/replay")
    assert refused.status == 409 and "consumer of dead letters" in refused.json["detail"]
    letters.settle(letter, "defered")
    assert receiver.drain() == []
    stored, = queue.letters()
    assert (stored["error_class"], stored["last_error"], stored["deferred"]) == ("Bad", "no price", True)
    letters.settle(letters.receive_deferred(sequence(letter))[0], "completed")
    assert (queue.counts()["dead"], queue.counts()["succeeded"]) == (0, 1)


@pytest.mark.parametrize("operation, arguments, condition", [
    ("renew-lock", {}, "argument-error"),
    ("renew-lock", {"lock_tokens": ["text"]}, "argument-error"),
    ("renew-lock", {"lock_tokens": uuids(uuid.UUID(int=7))}, "message-lock-lost"),
    ("update-disposition", {"lock_tokens": uuids(uuid.UUID(int=7)), "disposition_status": "lost"}, "argument-error"),
    ("peek-message", {"from_sequence_number": 1, "message_count": 0}, "argument-error"),
    ("schedule-message", {"messages": [{"message": b"\1"}]}, "decode-error"),
    ("cancel-scheduled-message", {"sequence_numbers": longs(*range(1001))}, "argument-out-of-range"),
    ("get-session-state", {"session_id": "a"}, "not-allowed"),
    ("unknown", {}, "not-implemented"),
])
def test_bad_requests(node, operation, arguments, condition):
    with pytest.raises(Refused, match=condition):
        node(operation, **arguments)
    assert node.peek() == []


def test_the_right_to_send_allows_only_scheduling(tmp_path):
    with Server(tmp_path / "data", "--token", SERVER_TOKEN, "--amqp-user", "shop:secret", "--amqp-permission", "shop / ^$ ^q$ ^$",
                "--servicebus-key", "Send:key:shop", amqp="127.0.0.1:0") as server:
        create_queue(Client(server, now=T0, token=SERVER_TOKEN), "q")
        with Connection(server) as amqp:
            with pytest.raises(Refused, match="unauthorized-access"):
                schedule(Management(amqp, "q"), 30, b"x")
            assert amqp.put_token("q", sas("Send", "key")) == 202
            node = Management(amqp, "q")
            node("cancel-scheduled-message", sequence_numbers=longs(*schedule(node, 30, b"x")))
            for operation in ("peek-message", "receive-by-sequence-number", "update-disposition", "renew-lock", "renew-session-lock",
                              "get-session-state", "set-session-state", "get-message-sessions"):
                with pytest.raises(Refused, match="unauthorized-access"):
                    node(operation)
