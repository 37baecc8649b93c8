"""The exchange type x-delayed-message."""
import pika
import pytest

from lib.client import Client, seconds


@pytest.fixture
def delayed(channel, queue):
    """A delayed exchange with the queue's name, which routes `a.*` to it."""
    channel.exchange_declare(queue, "x-delayed-message", durable=True, arguments={"x-delayed-type": "topic"})
    channel.queue_bind(queue, queue, "a.*")
    return queue


def publish(channel, exchange, delay, body="x", key="a.b", **properties):
    channel.basic_publish(exchange, key, body, pika.BasicProperties(headers={"x-delay": delay}, **properties))


def time_until(broker, queue, member):
    [message] = Client(broker).queue(queue).all()
    return seconds(message.get(member, message["created_at"])) - seconds(message["created_at"])


def test_short_delay_overtakes_a_long_one(channel, delayed):
    publish(channel, delayed, 3_600_000, "late")
    publish(channel, delayed, 0, "unrouted", key="b.b")
    publish(channel, delayed, 50, "soon")
    method, properties, body = next(channel.consume(delayed, inactivity_timeout=30))
    assert (body, method.exchange, method.routing_key, properties.headers) == (b"soon", delayed, "a.b", {"x-delay": 50})


@pytest.mark.parametrize(("header", "expected"), [(600_000, 600), ("600000", 600), (2**63 - 1, 365 * 86400), (-5, 0), ("x", 0), (None, 0)])
def test_header_values(broker, channel, delayed, header, expected):
    publish(channel, delayed, header)
    assert time_until(broker, delayed, "available_at") == pytest.approx(expected, abs=1)


def test_ttl_starts_after_the_delay(broker, channel, delayed):
    publish(channel, delayed, 600_000, expiration="700000")
    assert time_until(broker, delayed, "expires_at") == pytest.approx(1300, abs=1)


def test_only_queues_behind_the_exchange_are_delayed(channel, delayed):
    for name in (f"{delayed}-before", f"{delayed}-behind"):
        channel.exchange_declare(name, "fanout")
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, name)
    channel.exchange_bind(delayed, f"{delayed}-before")
    channel.exchange_bind(f"{delayed}-behind", delayed, "#")
    publish(channel, f"{delayed}-before", 600_000, "late")
    publish(channel, f"{delayed}-before", 0, "now")
    assert [channel.basic_get(delayed + suffix)[2] for suffix in ("-before", "", "-behind")] == [b"late", b"now", b"now"]


@pytest.mark.parametrize(("kind", "routing", "error"), [
    ("topic", "topic", "inequivalent arg 'type'"),
    ("x-delayed-message", "direct", "inequivalent arg 'x-delayed-type'"),
    ("x-delayed-message", "x-delayed-message", "x-delayed-type must be"),
    ("x-delayed-message", None, "x-delayed-type must be"),
])
def test_conflicting_declaration(channel, delayed, kind, routing, error):
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=f"406.*{error}"):
        channel.exchange_declare(delayed, kind, durable=True, arguments={"x-delayed-type": routing})


def test_definitions_round_trip(broker, delayed, start):
    [exported] = [x for x in broker.request("GET", "/definitions")["exchanges"] if x["name"] == delayed]
    assert (exported["type"], exported["arguments"]) == ("x-delayed-message", {"x-delayed-type": "topic"})
    other = start()
    assert Client(other).post("/definitions", {"exchanges": [exported, exported]}).json["not_carried"] == []
    other.restart(kill=True)
    assert Client(other).get("/definitions").json["exchanges"] == [exported]
    assert len(Client(other).post("/definitions", {"exchanges": [{**exported, "type": "topic"}]}).json["not_carried"]) == 1
