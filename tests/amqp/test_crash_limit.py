"""The client property `x-nixie-crash-limit`."""
import contextlib
import socket

import pika
import pytest

from lib.client import Client
from lib.observe import eventually

ROUNDS_MAX = 12


@pytest.fixture
def tasks(broker, queue):
    with contextlib.closing(Client(broker)) as client:
        yield client.queue(queue)


def open_channel(broker, has_limit=True):
    parameters = pika.ConnectionParameters("127.0.0.1", broker.amqp_port, client_properties={"x-nixie-crash-limit": has_limit})
    return pika.BlockingConnection(parameters).channel()


def crash(connection):
    connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)


def count_restarts(broker, tasks, end=crash, has_limit=True):
    """Runs a worker that takes all it can get. It ends if that includes the poison."""
    for restarts in range(ROUNDS_MAX):
        channel = open_channel(broker, has_limit)
        while b"poison" not in (held := take_all(channel, tasks.name)):
            if b"healthy" not in held:
                channel.connection.close()
                return restarts
            channel.basic_ack(held[b"healthy"])
        end(channel.connection)
        eventually(lambda: tasks.counts()["processing"] == 0)
    return ROUNDS_MAX


def take_all(channel, name):
    return {body: method.delivery_tag for method, _, body in iter(lambda: channel.basic_get(name), (None, None, None))}


@pytest.mark.parametrize("bodies", [["poison"], ["healthy", "poison"], ["poison", "healthy"]])
@pytest.mark.parametrize("policy, crashes", [({}, 5), ({"max_deliveries": 2}, 2), ({"max_deliveries": 8}, 8)])
def test_only_the_poison_dies(broker, tasks, bodies, policy, crashes):
    tasks.put(**policy)
    for body in bodies:
        tasks.enqueue(body)
    assert count_restarts(broker, tasks) == crashes
    assert [letter["payload"] for letter in tasks.letters()] == ["poison"]
    assert [(group["reason"], group["error_class"]) for group in tasks.groups()] == [("delivery_limit", "connection_lost")]
    assert tasks.counts()["succeeded"] == len(bodies) - 1


@pytest.mark.parametrize("has_limit, policy, dead", [(False, {}, 0), (True, {}, 1), (False, {"max_deliveries": 8}, 1)])
def test_a_crash_loop_has_a_cause_before_any_death(broker, tasks, has_limit, policy, dead):
    tasks.put(**policy)
    tasks.enqueue("poison")
    causes = []
    for _ in range(3):
        channel = open_channel(broker, has_limit)
        assert take_all(channel, tasks.name)
        crash(channel.connection)
        eventually(lambda: tasks.counts()["processing"] == 0)
        causes.append(tasks.groups(retrying="yes"))
    assert [[(cause["error_class"], cause["retrying"]["count"]) for cause in listed] for listed in causes] == [
        [], [("connection_lost", 1)], [("connection_lost", 1)]]
    count_restarts(broker, tasks, has_limit=has_limit)
    assert [(cause["key"], cause["count"]) for cause in tasks.groups(retrying="yes")] == [(causes[-1][0]["key"], dead)]


def test_a_consumer_that_requeues_has_no_cause(broker, tasks):
    tasks.enqueue("not yet")
    channel = open_channel(broker)
    for _ in range(5):
        channel.basic_nack(channel.basic_get(tasks.name)[0].delivery_tag)
        eventually(lambda: tasks.counts()["processing"] == 0)
    assert tasks.groups(retrying="yes") == []
    channel.connection.close()


def test_a_scheduled_task_is_no_suspect(broker, tasks):
    tasks.enqueue("scheduled", headers={"eta": "2999-01-01T00:00:00.250000+01:00"})
    tasks.enqueue("poison", headers={"eta": "2001-01-01T00:00:00+00:00"})
    assert count_restarts(broker, tasks) == 5
    assert [letter["payload"] for letter in tasks.letters()] == ["poison"]


@pytest.mark.parametrize("options", [{"has_limit": False}, {"end": pika.BlockingConnection.close}])
def test_other_clients_and_clean_shutdowns_have_no_limit(broker, tasks, options):
    tasks.enqueue("poison")
    assert count_restarts(broker, tasks, **options) == ROUNDS_MAX


def test_a_message_that_is_requeued_without_end_does_not_stay_isolated(broker, tasks):
    tasks.enqueue("requeued")
    for _ in range(4):
        channel = open_channel(broker)
        take_all(channel, tasks.name)
        crash(channel.connection)
        eventually(lambda: tasks.counts()["processing"] == 0)
    tasks.enqueue("healthy")
    channel = open_channel(broker)
    [tag] = take_all(channel, tasks.name).values()
    channel.basic_reject(tag, requeue=True)
    assert len(take_all(channel, tasks.name)) == 2
    channel.connection.close()


@pytest.mark.parametrize("payload, headers, retry_count", [
    ('{"actor_name": "remind", "options": {"eta": 32472144000000}}', {}, 0),
    ("[]", {"task": "remind", "eta": "2999-01-01T00:00:00+00:00"}, 0),
    ('{"actor_name": "remind", "options": {"eta": 1000}}', {}, 1)], ids=["dramatiq", "celery", "due"])
def test_a_channel_error_uses_no_attempt_of_a_task_that_is_not_due(broker, tasks, payload, headers, retry_count):
    tasks.put(retry_rejected=True)
    tasks.enqueue(payload, headers=headers)
    channel = open_channel(broker, has_limit=False)
    assert take_all(channel, tasks.name)
    with pytest.raises(pika.exceptions.ChannelClosedByBroker):  # like an acknowledgement timeout
        channel.queue_declare(tasks.name + ".missing", passive=True)
    eventually(lambda: tasks.counts()["processing"] == 0)
    assert [message["retry_count"] for message in tasks.all()] == [retry_count]
    channel.connection.close()
