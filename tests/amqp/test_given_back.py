"""What a worker had and gave back is no new message: a quorum queue that is full keeps it."""
import socket
import time

import pika
import pytest

LIMITS = [{"x-max-length": 2}, {"x-max-length-bytes": 2}]


@pytest.fixture
def declare(channel, queue):
    """Makes a queue with a limit; its name."""
    def factory(limit, kind="quorum"):
        channel.queue_declare(f"{queue}-limited", durable=True, arguments={"x-queue-type": kind, **limit})
        return f"{queue}-limited"
    return factory


def get(channel, queue):
    deadline = time.monotonic() + 5
    while (found := channel.basic_get(queue))[0] is None:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    return found


def fill_behind_held(channel, queue, held):
    """Takes those and has the queue full of others."""
    tags = []
    for body in held:
        channel.basic_publish("", queue, body)
        tags.append(get(channel, queue)[0].delivery_tag)
    for body in "xy":
        channel.basic_publish("", queue, body)
    return tags


def wait_until_ready(broker, queue, n):
    deadline = time.monotonic() + 10
    while (counts := broker.counts(queue)["counts"])["processing"] > 0 or counts["ready"] != n:
        assert time.monotonic() < deadline, counts
        time.sleep(0.01)


def left(channel, queue):
    bodies = []
    while (found := channel.basic_get(queue, auto_ack=True))[0] is not None:
        bodies.append(found[2].decode())
    return "".join(bodies)


@pytest.mark.parametrize("limit", LIMITS, ids=["length", "bytes"])
@pytest.mark.parametrize("kind, rest", [("quorum", "ay"), ("classic", "xy")])
def test_who_makes_way_for_what_comes_back(channel, declare, kind, rest, limit):
    queue = declare(limit, kind)
    tag, = fill_behind_held(channel, queue, "a")
    channel.basic_nack(tag, requeue=True)
    assert left(channel, queue) == rest


@pytest.mark.parametrize("limit", LIMITS, ids=["length", "bytes"])
def test_more_than_fit_come_back(channel, declare, limit):
    queue = declare(limit)
    fill_behind_held(channel, queue, "abcd")
    channel.basic_recover(requeue=True)
    channel.basic_publish("", queue, "z")  # a new one finds no room
    assert left(channel, queue) == "abcd"


def nack(broker, channel, queue):
    channel.basic_nack(0, multiple=True, requeue=True)


def close_channel(broker, channel, queue):
    channel.close()


def close_connection(broker, channel, queue):
    channel.connection.close()


def lose_connection(broker, channel, queue):
    channel.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)
    with pytest.raises(pika.exceptions.AMQPError):
        channel.connection.process_data_events(5)


@pytest.mark.parametrize("give_back", [nack, close_channel, close_connection, lose_connection])
def test_nobody_is_free_and_the_queue_is_full(broker, connect, channel, declare, give_back):
    queue = declare(LIMITS[0])
    worker = connect().channel()
    fill_behind_held(worker, queue, "abcd")
    give_back(broker, worker, queue)
    wait_until_ready(broker, queue, 4)
    assert left(channel, queue) == "abcd"


@pytest.mark.parametrize("way", ["release", "fail", "lease"])
def test_a_worker_over_http_gives_back(broker, channel, declare, way):
    queue = declare(LIMITS[0])
    broker.request("PUT", f"/queues/{queue}", {"backoff": {"base_seconds": 0}})
    channel.basic_publish("", queue, "a")
    m = broker.request("POST", f"/queues/{queue}/claim", {"lease_seconds": 1 if way == "lease" else 60})["message"]
    for body in "xy":
        channel.basic_publish("", queue, body)
    if way != "lease":
        broker.request("POST", f"/queues/{queue}/messages/{m['id']}/{way}", {"lease": m["lease"]})
    wait_until_ready(broker, queue, 2)
    assert left(channel, queue) == "ay"


@pytest.mark.parametrize("way", ["replay", "edit"])
@pytest.mark.parametrize("kind", ["quorum", "classic"])
def test_what_died_and_is_sent_again_is_kept(broker, channel, declare, kind, way):
    """Though its priority is the lowest, which otherwise goes first."""
    queue = declare({**LIMITS[0], "x-max-priority": 5}, kind)
    channel.basic_publish("", queue, "a")
    channel.basic_reject(get(channel, queue)[0].delivery_tag, requeue=False)
    for body in "xy":
        channel.basic_publish("", queue, body, pika.BasicProperties(priority=5))
    letter, = broker.letters(queue)
    broker.request("POST", f"/queues/{queue}/messages/{letter['id']}/{way}", {"headers": {"edited": True}} if way == "edit" else {})
    assert left(channel, queue) == "xya"
