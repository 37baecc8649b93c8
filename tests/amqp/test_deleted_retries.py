"""A rejected message that `protect` is still retrying survives a queue that deletes itself, as its dead letter would without `protect`."""
import pika
import pytest

from lib.client import Client, at
from lib.observe import eventually

TEMPORARY = {"exclusive": {"exclusive": True}, "auto-delete": {"durable": True, "auto_delete": True}, "transient": {}}


@pytest.fixture
def server(start):
    return start("--default.protect", "true", "--default.retry_rejected", "true", amqp="127.0.0.1:0")


def connect(server):
    Client(server, now=at(0)).get("/queues")
    return pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port, heartbeat=0))


def fail_all(connection, count, requeue, **declaration):
    """Also leaves a message that has never failed. Returns the channel."""
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare("jobs", **declaration)
    for _ in range(count):
        channel.basic_publish("", "jobs", b"failed")
    for tag in [channel.basic_get("jobs")[0].delivery_tag for _ in range(count)]:
        channel.basic_reject(tag, requeue=requeue)
    channel.basic_publish("", "jobs", b"untried")
    return channel


def end_queue(server, connection, channel, kind):
    """Returns the dead letters. Only a consumer makes a queue auto-delete."""
    if kind == "auto-delete":
        channel.basic_consume("jobs", lambda *_: None, auto_ack=True)
    connection.close()
    if kind == "transient":
        server.restart()
    client = Client(server, now=at(0))
    eventually(lambda: not any(q["counts"]["pending"] for q in client.get("/queues").json["queues"] if q["queue"] == "jobs"))
    return client.get("/dead?queue=jobs&limit=1000").json["letters"]


@pytest.mark.parametrize("kind", TEMPORARY)
def test_rejected_messages_become_dead_letters(server, kind):
    connection = connect(server)
    channel = fail_all(connection, 3, requeue=False, **TEMPORARY[kind])
    assert Client(server, now=at(0)).get("/dead").json["letters"] == []
    assert [(m["payload"], m["reason"]) for m in end_queue(server, connection, channel, kind)] == [("failed", "rejected")] * 3


@pytest.mark.parametrize("kind", ["exclusive", "auto-delete"])
def test_requeued_messages_are_deleted_with_the_queue(server, kind):
    connection = connect(server)
    assert end_queue(server, connection, fail_all(connection, 3, requeue=True, **TEMPORARY[kind]), kind) == []


def test_a_rejection_keeps_no_requeued_message_beside_it(server):
    connection = connect(server)
    channel = fail_all(connection, 1, requeue=False, **TEMPORARY["exclusive"])
    channel.basic_reject(channel.basic_get("jobs")[0].delivery_tag, requeue=True)
    assert [m["payload"] for m in end_queue(server, connection, channel, "exclusive")] == ["failed"]


@pytest.mark.parametrize("kind", TEMPORARY)
def test_more_retries_than_one_step_takes_reach_the_dead_letter_exchange(server, kind):
    connection = connect(server)
    connection.channel().queue_declare("dlq", durable=True)
    arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dlq"}
    channel = fail_all(connection, 1200, requeue=False, arguments=arguments, **TEMPORARY[kind])
    end_queue(server, connection, channel, kind)
    eventually(lambda: Client(server, now=at(0)).get("/queues/dlq").json["counts"]["pending"] == 1200)
    with connect(server) as reader:
        assert reader.channel().basic_get("dlq")[1].headers["x-death"][0]["reason"] == "rejected"


def test_a_retry_in_flight_is_kept(server):
    with connect(server) as connection:
        channel = fail_all(connection, 1, requeue=False, **TEMPORARY["auto-delete"])
        client = Client(server, now=at(10))
        client.get("/queues")
        assert sorted(channel.basic_get("jobs")[2] for _ in range(2)) == [b"failed", b"untried"]
        channel.basic_cancel(channel.basic_consume("jobs", lambda *_: None))
        channel.basic_ack(0, multiple=True)
        channel.basic_qos()
        assert [m["payload"] for m in client.get("/dead?queue=jobs").json["letters"]] == ["failed"]
