"""The two exceptions to an idempotency key: a cancellation, and a retry that the original's consumer publishes."""
import pika
import pytest

from lib.client import Client

ROUTES = pytest.mark.parametrize("exchange", ["", "amq.direct"])


@pytest.fixture
def send(channel, queue):
    channel.queue_bind(queue, "amq.direct")

    def publish(on, exchange, body="job", to=queue, **headers):
        on.basic_publish(exchange, to, body, pika.BasicProperties(headers={"x-nixie-idempotency-key": queue, **headers}))

    return publish


@pytest.fixture
def other(connect):
    channel = connect("other").channel()
    channel.confirm_delivery()
    return channel


def waiting(channel, *queues):
    return [channel.queue_declare(name, passive=True).method.message_count for name in queues]


@ROUTES
@pytest.mark.parametrize("body", ["job", "job, again"])
def test_the_holder_retries_as_often_as_it_likes(channel, other, queue, send, exchange, body):
    send(other, exchange)
    for _ in range(3):
        tag = channel.basic_get(queue)[0].delivery_tag
        send(channel, exchange, body)
        send(channel, exchange, body)  # the copy has the key now
        channel.basic_ack(tag)
        assert waiting(channel, queue) == [1]


@ROUTES
def test_a_producer_that_shares_the_connection_still_sends_duplicates(channel, queue, send, exchange):
    producer = channel.connection.channel()
    producer.confirm_delivery()
    send(producer, exchange)
    channel.basic_get(queue)
    send(producer, exchange)
    assert waiting(channel, queue) == [0]


@ROUTES
@pytest.mark.parametrize("acknowledges_first", [False, True])
def test_a_copy_of_the_headers_is_a_retry_on_any_connection(channel, other, queue, send, exchange, acknowledges_first):
    send(other, exchange)
    for _ in range(3):
        _, properties, body = channel.basic_get(queue, auto_ack=acknowledges_first)
        for _ in range(2):  # as after a lost confirmation
            other.basic_publish(exchange, queue, body, properties)
        assert waiting(channel, queue) == [1]


def test_subscribers_share_a_retry_exchange(channel, other, queue, send):
    names = [f"{queue}.{n}" for n in range(2)]
    for name in names:
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, "amq.topic", queue)
        channel.queue_bind(name, "amq.direct")
    send(other, "amq.topic")
    for name in names * 2:
        _, properties, body = channel.basic_get(name, auto_ack=True)
        other.basic_publish("amq.direct", name, body, properties)
    assert waiting(channel, *names) == [1, 1]


def test_the_next_stage_gets_a_redelivered_message_once(channel, queue, send):
    channel.queue_declare(f"{queue}.next", durable=True)
    send(channel, "")
    for _ in range(2):
        method, properties, body = next(item for item in iter(lambda: channel.basic_get(queue), None) if item[0] is not None)
        channel.basic_publish("", f"{queue}.next", body, properties)
        channel.basic_nack(method.delivery_tag)
    assert waiting(channel, f"{queue}.next") == [1]


def test_only_a_delivery_with_a_key_names_itself(channel, queue, send):
    channel.basic_publish("", queue, "plain", pika.BasicProperties(headers={"a": 1}))
    send(channel, "")
    assert [set(channel.basic_get(queue)[1].headers) for _ in range(2)] == [{"a"}, {"x-nixie-idempotency-key", "x-nixie-original"}]


@ROUTES
def test_a_transaction_that_acknowledges_first(connect, channel, queue, send, exchange):
    send(channel, exchange)
    consumer = connect().channel()
    consumer.tx_select()
    consumer.basic_ack(consumer.basic_get(queue)[0].delivery_tag)
    send(consumer, exchange)
    consumer.tx_commit()
    assert waiting(channel, queue) == [1]


@ROUTES
def test_retries_through_a_delay_queue(channel, other, queue, send, exchange):
    delay = f"{queue}.delay"
    channel.queue_declare(delay, arguments={"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue})
    channel.queue_bind(delay, "amq.direct")
    send(other, "")
    for attempt, (method, _, _) in enumerate(channel.consume(queue, inactivity_timeout=30)):
        assert method is not None
        if attempt == 3:
            break
        send(channel, exchange, to=delay)
        channel.basic_ack(method.delivery_tag)


@ROUTES
@pytest.mark.parametrize("acknowledges_first", [False, True])
@pytest.mark.parametrize("headers, stored", [({}, 0), ({"sent-at": 2}, 0), ({"x-retry-count": 1}, 1), ({"x-error": "down"}, 1)])
def test_another_connection_must_show_a_failure(channel, other, queue, send, exchange, acknowledges_first, headers, stored):
    send(other, exchange)
    channel.basic_get(queue, auto_ack=acknowledges_first)
    send(other, exchange, **headers)
    assert waiting(channel, queue) == [stored]


@ROUTES
def test_a_message_that_nobody_has_received_has_no_retry(channel, queue, send, exchange):
    send(channel, exchange)
    send(channel, exchange, **{"x-retry-count": 1})
    assert waiting(channel, queue) == [1]


@ROUTES
def test_the_consumer_gets_no_exception_once_it_has_settled(channel, queue, send, exchange):
    send(channel, exchange)
    channel.basic_ack(channel.basic_get(queue)[0].delivery_tag)
    send(channel, exchange)
    assert waiting(channel, queue) == [0]


@pytest.mark.parametrize("rounds", [[[]], [[0]], [[1], [0], [1], [2]], [[0, 2], [0, 1, 2], [1]], [[0, 1, 2], [0, 1, 2]]], ids=str)
def test_a_topic_replaces_only_the_cancelled_copies(broker, channel, queue, send, rounds):
    api, names = Client(broker), [f"{queue}.{n}" for n in range(3)]
    for name in names:
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, "amq.topic", queue)
    send(channel, "amq.topic")
    for cancelled in rounds:
        for n in cancelled:
            [copy] = api.queue(names[n]).all(status="pending")
            assert api.delete(f"/queues/{names[n]}/messages/{copy['id']}").status == 200
        for _ in range(2):
            send(channel, "amq.topic")
            assert waiting(channel, *names) == [1, 1, 1]
