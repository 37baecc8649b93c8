"""The rules of a queue hold for the consumers of every streaming protocol, and between them."""
import itertools

import pika
import pytest

from matrix.adapters import Amqp
from matrix.cell import numbers
from matrix.streams import STREAMS, Excluded

each_protocol = pytest.mark.parametrize("kind", STREAMS)
each_pair = pytest.mark.parametrize("first, second", list(itertools.product(STREAMS, STREAMS)))


class Queue:
    def __init__(self, node):
        self.node, self.name, self.streams = node, f"consumers-{next(numbers)}", []
        self.path = f"/queues/{self.name}"
        self.channel = node.adapter(Amqp).connection.channel()

    def declare(self, auto_delete=False, **arguments):
        self.channel.queue_declare(self.name, durable=True, auto_delete=auto_delete,
                                   arguments={"x-" + name.replace("_", "-"): value for name, value in arguments.items()})

    def attach(self, kind, credit=10):
        self.streams.append(kind(self.node, self.name, credit))
        return self.streams[-1]

    def send(self, bodies):
        self.node.call("POST", self.path + "/messages", [{"payload": body} for body in bodies])

    def exists(self):
        self.node.advance(0)  # the server has finished the previous iteration of its loop
        return "counts" in self.node.call("GET", self.path, expect=(200, 404))


@pytest.fixture
def queue(node):
    q = Queue(node)
    yield q
    for stream in q.streams:
        stream.close()
    if q.channel.is_open:
        q.channel.close()


def bodies(stream):
    return "".join(body for body, _ in stream.receive())


@each_protocol
def test_a_consumer_without_credit_keeps_an_expiring_queue(node, queue, kind):
    queue.declare(expires=5000)
    queue.send("ab")
    stream = queue.attach(kind, credit=1)
    assert bodies(stream) == "a"
    node.advance(10)
    assert queue.exists()
    stream.close()
    node.advance(4)
    assert queue.exists()
    node.advance(2)
    assert not queue.exists()


@each_protocol
def test_isolated_messages_are_delivered_one_at_a_time(node, queue, kind):
    node.call("PUT", queue.path, {"lease_seconds": 5, "max_retries": 2, "backoff": {"kind": "fixed", "base_seconds": 0}})
    queue.send("abc")
    node.call("POST", queue.path + "/claim", {"count": 3})
    node.advance(6)
    stream = queue.attach(kind)
    for expected in "abc":
        [(body, receipt)] = stream.receive()
        assert body == expected
        stream.ack(receipt)


@each_pair
def test_auto_delete_waits_for_the_last_consumer(queue, first, second):
    queue.declare(auto_delete=True)
    streams = queue.attach(first), queue.attach(second)
    streams[0].close()
    assert queue.exists()
    streams[1].close()
    assert not queue.exists()


@each_protocol
def test_a_queue_with_a_consumer_is_not_unused(node, queue, kind):
    queue.declare()
    queue.attach(kind)
    node.call("DELETE", f"/api/queues/%2F/{queue.name}?if-unused=true", expect=(400,))
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="in use"):
        queue.channel.queue_delete(queue.name, if_unused=True)


@each_pair
def test_only_the_single_active_consumer_receives(node, queue, first, second):
    queue.declare(single_active_consumer=True)
    active, standby = queue.attach(first), queue.attach(second)
    queue.send("abcd")
    assert (bodies(active), bodies(standby)) == ("abcd", "")
    listed = [c["active"] for c in node.call("GET", "/api/consumers") if c["queue"]["name"] == queue.name]
    assert sorted(listed) == [False, True]
    active.close()
    queue.send("e")
    assert bodies(standby).endswith("e")


@each_protocol
def test_an_exclusive_consumer_is_the_only_one(queue, kind):
    queue.declare()
    tag = queue.channel.basic_consume(queue.name, print, exclusive=True)
    with pytest.raises(Excluded):
        queue.attach(kind)
    queue.channel.basic_cancel(tag)
    queue.attach(kind)
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="exclusive use"):
        queue.channel.basic_consume(queue.name, print, exclusive=True)


def test_all_protocols_share_the_messages_and_every_count_agrees(node, queue):
    queue.declare()
    streams = [queue.attach(kind) for kind in STREAMS * 2]
    assert [bodies(stream) for stream in streams] == [""] * 6
    queue.send("abcdef")
    assert [len(bodies(stream)) for stream in streams] == [1] * 6
    assert queue.channel.queue_declare(queue.name, passive=True).method.consumer_count == 6
    assert [node.call("GET", path)["consumers"] for path in (queue.path, f"/api/queues/%2F/{queue.name}")] == [6, 6]


def test_all_protocols_get_equal_parts_of_a_batch(queue):
    queue.declare()
    streams = [queue.attach(kind) for kind in STREAMS]
    assert [bodies(stream) for stream in streams] == [""] * 3
    queue.send("x" * 12)
    assert [len(bodies(stream)) for stream in streams] == [4] * 3


def test_a_forwarding_queue_does_not_expire(node, queue):
    queue.declare(expires=5000)
    node.call("PUT", queue.path + "-target", {})
    node.call("PATCH", queue.path, {"forward_to": queue.name + "-target"})
    node.advance(10)
    assert queue.exists()
