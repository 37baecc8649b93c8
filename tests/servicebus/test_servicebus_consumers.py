"""Browsing, the end of a link, and idle entities."""
import pytest
from proton import uint

from lib import servicebus as sb
from lib.client import T0, Client, at
from lib.servicebus import Connection, Raw, create_queue, described, message

MODIFIED = 0x27


@pytest.mark.parametrize("is_settled", [True, False])
def test_a_browser_takes_nothing(amqp, queue, is_settled):
    sender = amqp.sender(queue.name)
    sender.send(message(b"a"), message(b"b"))
    browser = amqp.receiver(queue.name, delete=is_settled, browse=True)
    seen = browser.drain()
    assert [r.body for r in seen] == [b"a", b"b"] and browser.drain() == []
    if not is_settled:
        seen[0].complete()
    browser.link.flow(1)
    sender.send(message(b"c"))
    assert browser.receive().body == b"c"
    assert (queue.counts()["ready"], queue.info()["consumers"]) == (3, 0)
    first = amqp.receiver(queue.name).receive()
    assert first.message.delivery_count == 0
    first.dead_letter()
    assert [r.body for r in amqp.receiver(f"{queue.name}/$DeadLetterQueue", delete=True, browse=True).drain()] == [b"a"]
    assert queue.counts()["dead"] == 1


def prefetch_as_jms(raw, queue, count):
    source = [queue.name, *[None] * 7, described(MODIFIED, [True])]
    raw.send(sb.ATTACH, "jms", uint(0), True, None, None, described(sb.SOURCE, source), described(sb.TARGET, []))
    raw.expect(sb.ATTACH)
    raw.flow(handle=0, credit=count)
    for _ in range(count):
        raw.expect(sb.TRANSFER)


@pytest.mark.parametrize("end, fields", [(sb.DETACH, [uint(0), True]), (sb.END, []), (sb.CLOSE, [])])
def test_a_link_with_a_default_outcome_returns_its_prefetched_messages(broker, amqp, queue, end, fields):
    amqp.sender(queue.name).send(*[message(b"%d" % i) for i in range(3)])
    with Raw(broker) as raw:
        prefetch_as_jms(raw, queue, 3)
        raw.send(sb.DISPOSITION, True, uint(1), None, True, described(sb.ACCEPTED, []))
        raw.send(end, *fields)
        raw.expect(end)
    receiver = amqp.receiver(queue.name)
    assert [(r.body, r.message.delivery_count) for r in (receiver.receive(), receiver.receive())] == [(b"0", 0), (b"2", 0)]


def test_a_broken_connection_counts_against_the_only_message_of_such_a_link(broker, amqp, queue):
    amqp.sender(queue.name).send(message())
    with Raw(broker) as raw:
        prefetch_as_jms(raw, queue, 1)
    assert amqp.receiver(queue.name).receive().message.delivery_count == 1


def test_disabling_receives_ends_open_receivers(amqp, http, queue):
    receiver, letters = amqp.receiver(queue.name), amqp.receiver(f"{queue.name}/$DeadLetterQueue")
    create_queue(http, queue.name, {"status": "ReceiveDisabled"})
    assert receiver.wait_for_detach() == "com.microsoft:entity-disabled"
    assert letters.drain() == []


@pytest.mark.parametrize("protocols", [{"servicebus": {"auto_delete_idle_seconds": 300}}, {"pubsub": {"expiration_seconds": 300}}])
def test_an_idle_queue_is_deleted_only_if_it_is_empty(start, protocols):
    server = start(amqp="127.0.0.1:0")
    http = Client(server, now=T0)
    queues = {name: create_queue(http, name, protocols=protocols) for name in ("empty", "pending", "dead", "attached", "expired")}

    def remaining_at(seconds):
        http.now = at(seconds)
        http.get("/queues")
        return {q["queue"] for q in http.get("/queues").json["queues"]}

    with Connection(server) as amqp:
        amqp.sender("pending").send(message())
        amqp.sender("dead").send(message())
        receiver = amqp.receiver("dead")
        receiver.receive().dead_letter()
        receiver.close()
        create_queue(http, "expired", protocols={"servicebus": {}, **protocols})
        amqp.sender("expired").send(message(ttl=100))
        amqp.receiver("attached")
        assert remaining_at(299) == set(queues)
        assert remaining_at(301) == set(queues) - {"empty"}
        assert remaining_at(1000) == {"pending", "dead", "attached"}
        assert http.get("/queues/dead").json["protocols"].keys() >= protocols.keys()
    http.close()
