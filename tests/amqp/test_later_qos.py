"""A `basic.qos` without `global` that follows `basic.consume`. It reaches the running consumers only on py-amqp's connections."""
import uuid

import amqp
import pika
import pytest

MESSAGES = 10


@pytest.fixture
def py_amqp(broker):
    with amqp.Connection(f"127.0.0.1:{broker.amqp_port}", confirm_publish=True, read_timeout=30) as connection:
        yield connection.channel()


def filled_queue(channel, queue_type="classic", headers=None):
    name = f"qos-{uuid.uuid4()}"
    channel.queue_declare(name, durable=True, arguments={"x-queue-type": queue_type})
    for _ in range(MESSAGES):
        channel.basic_publish("", name, b"task", pika.BasicProperties(headers=headers))
    return name


def consume(py_amqp, queue):
    received = []
    py_amqp.basic_consume(queue, callback=received.append)
    return received


def ready(consumer, queue):
    """The first round trip ends the loop iteration in which the server delivers."""
    consumer.queue_declare(queue, passive=True)
    reply = consumer.queue_declare(queue, passive=True)
    return getattr(reply, "method", reply).message_count


@pytest.mark.parametrize("queue_type", ["classic", "quorum"])
def test_the_count_rises_falls_and_ends(py_amqp, channel, queue_type):
    queue = filled_queue(channel, queue_type)
    py_amqp.basic_qos(0, 2, False)
    received = consume(py_amqp, queue)
    assert ready(py_amqp, queue) == MESSAGES - 2
    py_amqp.basic_qos(0, 4, False)
    assert ready(py_amqp, queue) == MESSAGES - 4

    py_amqp.basic_qos(0, 1, False)
    py_amqp.basic_ack(received[2].delivery_tag, multiple=True)
    assert ready(py_amqp, queue) == MESSAGES - 4
    py_amqp.basic_ack(received[3].delivery_tag)
    assert ready(py_amqp, queue) == MESSAGES - 5

    py_amqp.basic_qos(0, 0, False)
    assert ready(py_amqp, queue) == 0


def test_it_reaches_each_consumer_of_its_channel_and_no_other(py_amqp, channel):
    queues = [filled_queue(channel) for _ in range(3)]
    other = py_amqp.connection.channel()
    for consumer, queue in zip([py_amqp, py_amqp, other], queues, strict=True):
        consumer.basic_qos(0, 1, False)
        consume(consumer, queue)
    py_amqp.basic_qos(0, 3, False)
    assert [MESSAGES - ready(py_amqp, queue) for queue in queues] == [3, 3, 1]


def test_the_queues_of_a_celery_worker_share_it(py_amqp, channel):
    queues = [filled_queue(channel, headers={"task": "shop.bill", "id": "1"}) for _ in range(2)]
    py_amqp.basic_qos(0, 2, False)
    for queue in queues:
        consume(py_amqp, queue)
    assert [MESSAGES - ready(py_amqp, queue) for queue in queues] == [2, 2]
    py_amqp.basic_qos(0, 7, False)
    assert sum(MESSAGES - ready(py_amqp, queue) for queue in queues) == 7


def test_another_client_changes_only_its_later_consumers(channel):
    first, second = filled_queue(channel), filled_queue(channel)
    for count, queue in (2, first), (4, second):
        channel.basic_qos(prefetch_count=count)
        channel.basic_consume(queue, lambda *_: None)
    assert [MESSAGES - ready(channel, queue) for queue in (first, second)] == [2, 4]
