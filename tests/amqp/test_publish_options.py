"""The x-nixie-* headers of AMQP publishers."""
import pika
import pytest

from lib.client import Client, seconds


def publish(channel, queue, body, headers):
    channel.basic_publish("", queue, body, pika.BasicProperties(headers=headers), mandatory=True)


def test_ordering_key_holds_back_later_messages(broker, channel, queue):
    Client(broker).queue(queue).put(order="block")
    for body in ("a1", "a2", "b1"):
        publish(channel, queue, body, {"x-nixie-key": body[0]})
    first, properties, body = channel.basic_get(queue)
    assert (body, properties.headers) == (b"a1", {"x-nixie-key": "a"})
    assert [channel.basic_get(queue)[2] for _ in range(2)] == [b"b1", None]
    channel.basic_ack(first.delivery_tag)
    assert channel.basic_get(queue)[2] == b"a2"


def test_consumer_sees_the_route_and_id_of_an_http_publish(broker, channel, queue):
    channel.queue_bind(queue, "amq.topic", queue)
    done = broker.request("POST", "/topics/amq.topic/messages", {"payload": "x", "routing_key": queue, "headers": {"h": 1}, "priority": 3})
    method, properties, _ = next(channel.consume(queue, arguments={"x-nixie-ids": True}, inactivity_timeout=30))
    assert (method.exchange, method.routing_key) == ("amq.topic", queue)
    assert (properties.headers["h"], properties.headers["x-nixie-publish-id"]) == (1, done["id"])
    assert (properties.delivery_mode, properties.priority) == (2, 3)


def test_delay(broker, channel, queue):
    publish(channel, queue, "later", {"x-nixie-delay": 3_600_000})
    assert channel.basic_get(queue)[2] is None
    [message] = Client(broker).queue(queue).all()
    assert seconds(message["available_at"]) - seconds(message["created_at"]) == pytest.approx(3600, abs=1)


@pytest.mark.parametrize(("name", "value"), [
    ("x-nixie-key", 7), ("x-nixie-key", "k" * 256),
    ("x-nixie-delay", -1), ("x-nixie-delay", "soon"), ("x-nixie-delay", 2**63 - 1),
])
def test_invalid_option_closes_the_channel(channel, queue, name, value):
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=f"406.*{name} must be"):
        publish(channel, queue, "x", {name: value})


@pytest.mark.parametrize("exchange", ["", "amq.direct"])
def test_duplicate_is_confirmed_and_dropped(channel, queue, exchange):
    channel.queue_bind(queue, "amq.direct")
    for body, key in (("first", "a"), ("retry", "a"), ("other", "b")):
        channel.basic_publish(exchange, queue, body, pika.BasicProperties(headers={"x-nixie-idempotency-key": queue + key}), mandatory=True)
    assert [channel.basic_get(queue, auto_ack=True)[2] for _ in range(3)] == [b"first", b"other", None]


def test_idempotent_publish_reaches_all_queues_or_none(channel, queue):
    small = f"{queue}-small"
    channel.queue_declare(small, durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    publish(channel, small, "filler", None)
    for name in (queue, small):
        channel.queue_bind(name, "amq.direct", queue)
    properties = pika.BasicProperties(headers={"x-nixie-idempotency-key": queue})
    with pytest.raises(pika.exceptions.NackError):
        channel.basic_publish("amq.direct", queue, "x", properties)
    channel.queue_purge(small)
    channel.basic_publish("amq.direct", queue, "x", properties)
    assert [channel.queue_declare(name, passive=True).method.message_count for name in (queue, small)] == [1, 1]


@pytest.mark.parametrize("atomic, copies", [(True, 0), (False, 1)])
def test_an_atomic_publish_reaches_all_queues_or_none(channel, queue, atomic, copies):
    full = channel.queue_declare("", exclusive=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"}).method.queue
    channel.confirm_delivery()
    publish(channel, full, "first", {"x-nixie-atomic": atomic})
    with pytest.raises(pika.exceptions.NackError):
        publish(channel, queue, "second", {"x-nixie-atomic": atomic, "CC": [full]})
    assert channel.queue_declare(queue, passive=True).method.message_count == copies
