"""Sending, receiving and settling, with Qpid Proton as the client."""
import calendar
import time

import pytest
from proton import Condition, Delivery, symbol, timestamp

from lib.client import FORM, T0, Client, at
from lib.servicebus import Connection, Refused, create_queue, message

T0_MS = calendar.timegm(time.strptime(T0, FORM)) * 1000
LOCK_LOST = "com.microsoft:message-lock-lost"


def move_clock(http, seconds):
    http.now = at(seconds)
    http.get("/queues")


def bodies(received):
    return [r.body for r in received]


def test_peek_lock_and_complete(amqp, queue):
    amqp.sender(queue.name).send(message(b"one"), message(b"two", id="mine"))
    one, two = amqp.receiver(queue.name).drain()
    assert (one.body, two.body, two.message.id, len(one.message.id)) == (b"one", b"two", "mine", 32)
    assert one.annotations == {"x-opt-sequence-number": two.annotations["x-opt-sequence-number"] - 1, "x-opt-enqueued-time": T0_MS,
                               "x-opt-locked-until": T0_MS + 60000, "x-opt-message-state": 0}
    one.complete()
    assert (queue.counts()["succeeded"], queue.counts()["processing"]) == (1, 1)


def test_settlements_without_an_answer(amqp, queue):
    amqp.sender(queue.name).send(*[message(b"%d" % i) for i in range(1200)])
    receiver = amqp.receiver(queue.name, confirm=False)
    received = receiver.drain(2000)
    assert bodies(received) == [b"%d" % i for i in range(1200)]
    for r in received[1:]:
        r.complete()
    received[0].abandon()
    assert bodies(receiver.drain()) == [b"0"]
    assert queue.counts()["succeeded"] == 1199


def test_receive_and_delete(amqp, queue):
    receiver = amqp.receiver(queue.name, delete=True)
    receiver.link.flow(1)
    amqp.sender(queue.name).send(message())
    received = receiver.receive()
    assert received.delivery.settled and received.lock_token is None and "x-opt-locked-until" not in received.annotations
    assert queue.counts()["succeeded"] == 1


def test_waiting_receivers_take_turns(amqp, queue):
    receivers = [amqp.receiver(queue.name) for _ in range(2)]
    for receiver in receivers:
        receiver.link.flow(5)
    sender = amqp.sender(queue.name)
    for i in range(4):
        sender.send(message(b"%d" % i))
    assert sorted([r.receive().body for _ in range(2)] for r in receivers) == [[b"0", b"2"], [b"1", b"3"]]


def test_abandon_counts_and_release_does_not(amqp, http, name):
    create_queue(http, name, max_deliveries=3)
    amqp.sender(name).send(message(properties={"kept": 1, "step": 0}))
    receiver, counts = amqp.receiver(name), []
    for step in range(1, 4):
        receiver.receive().release()
        received = receiver.receive()
        counts.append((received.message.delivery_count, received.properties))
        received.abandon(step=step)
    assert counts == [(i, {"kept": 1, "step": i}) for i in range(3)]
    assert receiver.drain() == []
    letter = amqp.receiver(f"{name}/$DeadLetterQueue").receive()
    assert (letter.properties["DeadLetterReason"], letter.message.delivery_count) == ("MaxDeliveryCountExceeded", 3)


def test_an_expired_lock_counts_and_cannot_settle(amqp, http, queue):
    amqp.sender(queue.name).send(message())
    receiver = amqp.receiver(queue.name)
    first = receiver.receive()
    move_clock(http, 61)
    second = receiver.receive()
    with pytest.raises(Refused, match=LOCK_LOST):
        first.complete()
    assert second.message.delivery_count == 1 and second.lock_token != first.lock_token
    second.complete()


def test_a_lock_outlives_its_connection(broker, amqp, queue):
    amqp.sender(queue.name).send(message())
    with Connection(broker) as other:
        other.receiver(queue.name).receive()
        other.close()
    assert amqp.receiver(queue.name).drain() == [] and queue.counts()["processing"] == 1


def test_a_deferred_message_is_not_delivered(amqp, queue):
    amqp.sender(queue.name).send(message())
    receiver = amqp.receiver(queue.name)
    receiver.receive().defer()
    assert receiver.drain() == [] and (queue.counts()["pending"], queue.counts()["ready"]) == (1, 0)


def test_dead_letters_are_received_and_redriven(amqp, http, queue):
    letters = amqp.receiver(f"{queue.name}/$deadletterqueue")
    letters.link.flow(1)
    amqp.sender(queue.name).send(message(b"bad"), message(b"worse"))
    receiver = amqp.receiver(queue.name)
    bad, worse = receiver.drain()
    bad.dead_letter("Invalid", "no such customer", customer=7)
    letter = letters.receive()
    assert letter.properties == {"customer": 7, "DeadLetterReason": "Invalid", "DeadLetterErrorDescription": "no such customer"}
    assert letter.annotations["x-opt-sequence-number"] == bad.annotations["x-opt-sequence-number"]
    with pytest.raises(Refused, match="amqp:not-allowed"):
        letter.dead_letter()
    worse.dead_letter()
    letter = letters.receive()
    assert (letter.body, letter.properties) == (b"worse", {})
    letter.complete()

    move_clock(http, 61)
    dead, = queue.list(status="dead")
    assert (dead["error_class"], dead["headers"]) == ("Invalid", {"customer": 7})
    queue.replay(dead)
    again = receiver.receive()
    assert (again.body, again.properties, again.message.delivery_count) == (b"bad", {"customer": 7}, 0)


def test_a_plain_rejection_names_its_condition(amqp, queue):
    amqp.sender(queue.name).send(message())
    received = amqp.receiver(queue.name).receive()
    received.delivery.local.condition = Condition("app:invalid", "why")
    received.settle(Delivery.REJECTED)
    assert amqp.receiver(f"{queue.name}/$DeadLetterQueue").receive().properties == {"DeadLetterReason": "app:invalid",
                                                                                    "DeadLetterErrorDescription": "why"}


@pytest.mark.parametrize("keeps", [False, True])
def test_time_to_live(amqp, http, name, keeps):
    create_queue(http, name, {"dead_letter_expired": keeps}, ttl_seconds=100)
    amqp.sender(name).send(message(b"short", ttl=10), message(b"capped", ttl=1000, creation_time=5, expiry_time=1005))
    move_clock(http, 11)
    capped, = amqp.receiver(name).drain()
    assert (capped.message.ttl, capped.message.creation_time * 1000, capped.message.expiry_time * 1000) == (100, T0_MS, T0_MS + 100000)
    letters = amqp.receiver(f"{name}/$DeadLetterQueue").drain()
    assert [r.properties["DeadLetterReason"] for r in letters] == ["TTLExpiredException"] * keeps


def test_scheduling_by_annotation(amqp, http, queue):
    def scheduled(seconds):
        return message(annotations={symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + seconds * 1000)})
    sender, receiver = amqp.sender(queue.name), amqp.receiver(queue.name)
    sender.send(scheduled(30))
    with pytest.raises(Refused, match="argument-out-of-range"):
        sender.send(scheduled(366 * 86400))
    assert receiver.drain() == []
    move_clock(http, 30)
    assert receiver.receive().annotations["x-opt-scheduled-enqueue-time"] == T0_MS + 30000


@pytest.mark.parametrize("detects", [False, True])
def test_duplicate_detection(amqp, http, name, detects):
    create_queue(http, name, {"duplicate_detection": detects})
    amqp.sender(name).send(message(b"first", id="a"), message(b"second", id="a"), message(b"no id"), message(b"no id"))
    assert bodies(amqp.receiver(name).drain()) == [b"first", *[b"second"] * (not detects), b"no id", b"no id"]


def test_a_cancellation_does_not_free_the_message_id(amqp, http, name):
    queue = create_queue(http, name, {"duplicate_detection": True})
    amqp.sender(name).send(message(b"first", id="a"))
    assert http.delete(f"/queues/{name}/messages/{queue.all()[0]['id']}").status == 200
    amqp.sender(name).send(message(b"second", id="a"))
    assert queue.counts()["pending"] == 0


@pytest.mark.parametrize("form", ["{}", "/{}", "amqps://localhost:5671/{}", "sb://host/{}/", "/queues/{}"])
def test_address_forms(amqp, http, name, form):
    queue = create_queue(http, f"Team/{name}")
    amqp.sender(form.format(f"tEAM{'%2F' if 'queues' in form else '/'}{name.upper()}")).send(message())
    assert queue.counts()["pending"] == 1


def test_topics_and_subscriptions(amqp, http, name):
    assert http.put(f"/topics/{name}", {"type": "fanout"}).status == 201
    for subscription in (f"{name}%2FSubscriptions%2Faudit", f"{name}-mail"):
        assert http.put(f"/topics/{name}/subscriptions/{subscription}", {}).status == 201
    amqp.sender(name.upper()).send(message(b"news", subject="s"))
    for subscription in ("AUDIT", f"{name}-mail"):
        received = amqp.receiver(f"{name}/subscriptions/{subscription}").receive()
        assert (received.body, received.message.subject) == (b"news", "s")
    for attach, address in [(amqp.receiver, name), (amqp.sender, f"{name}/Subscriptions/audit")]:
        with pytest.raises(Refused, match="amqp:not-allowed"):
            attach(address)


def test_refused_links(amqp, http, queue):
    create_queue(http, f"{queue.name}-s", {"requires_session": True}, order="batch")
    for attach, condition in [
        (lambda: amqp.sender("missing"), "amqp:not-found: The messaging entity 'missing' could not be found"),
        (lambda: amqp.receiver("missing/$DeadLetterQueue"), "amqp:not-found"),
        (lambda: amqp.sender(f"{queue.name}/$DeadLetterQueue"), "amqp:not-allowed"),
        (lambda: amqp.sender(None), "amqp:not-implemented"),
        (lambda: amqp.sender("x" * 900), "argument-error"),
        (lambda: amqp.receiver(queue.name, filters={"selector": "a = 1"}), "amqp:not-implemented"),
        (lambda: amqp.receiver(queue.name, filters={"com.microsoft:session-filter": "s"}), "amqp:not-allowed"),
        (lambda: amqp.receiver(f"{queue.name}-s"), "amqp:not-allowed"),
        (lambda: amqp.sender(f"{queue.name}-s").send(message()), "amqp:not-allowed"),
    ]:
        with pytest.raises(Refused, match=condition):
            attach()
    assert http.get("/queues/missing").status == 404


def test_refused_messages(amqp, http, name):
    queue = create_queue(http, name, {"max_message_kib": 100}, max_messages=1)
    sender = amqp.sender(name)
    assert sender.link.remote_max_message_size == 100 * 1024
    sender.send(message())
    for refused, condition in [(message(), "amqp:resource-limit-exceeded"), (b"\x00\x53\x75\xa0\x09cut", "amqp:decode-error"),
                               (message(group_id="k" * 256), "argument-error"),
                               (message(properties={str(i): i for i in range(1025)}), "argument-error"),
                               (message(bytes(101 * 1024)), "message-size-exceeded"), (message(bytes(300 * 1024)), "message-size-exceeded")]:
        with pytest.raises(Refused, match=condition):
            sender.send(refused)
    assert queue.counts()["pending"] == 1


def test_a_deleted_queue_ends_its_links_and_stays_deleted(amqp, http, queue):
    sender, receiver = amqp.sender(queue.name), amqp.receiver(queue.name)
    receiver.link.flow(1)
    amqp.sender(queue.name).close()
    assert http.delete(queue.path).status == 204
    assert receiver.wait_for_detach() == "amqp:not-found"
    with pytest.raises(Refused, match="amqp:not-found"):
        sender.send(message())
    assert http.get(queue.path).status == 404


def test_receivers_are_listed(amqp, http, queue):
    amqp.receiver(queue.name, properties={"com.microsoft:receiver-name": "billing"})
    assert [(w["worker"], w["protocol"]) for w in http.get(f"/workers?queue={queue.name}").json["workers"]] == [("billing", "servicebus")]
    assert "AMQP 1.0" in [c["protocol"] for c in http.get("/api/connections").json]
    assert queue.name in [c["queue"]["name"] for c in http.get("/api/consumers").json]
    assert http.get(f"/api/queues/%2F/{queue.name}").json["consumers"] == 1


def test_answers_survive_a_kill_and_a_stop_says_why(start):
    server = start(amqp="127.0.0.1:0")
    create_queue(Client(server, now=T0), "q")
    with Connection(server) as amqp:
        amqp.sender("q").send(message(b"done"), message(b"dead"), message(b"waiting"))
        done, dead = amqp.receiver("q").drain(2)
        done.complete()
        dead.dead_letter("Why")
        server.restart(kill=True)
    Client(server, now=T0).get("/queues")
    with Connection(server) as amqp:
        assert bodies(amqp.receiver("q").drain()) == [b"waiting"]
        assert bodies(amqp.receiver("q/$DeadLetterQueue").drain()) == [b"dead"]
        server.terminate()
        with pytest.raises(Refused, match="amqp:connection:forced"):
            amqp.until(lambda: False)
    assert server.wait() == 0
