"""A queue with a time to live and a dead-letter exchange on which nobody works delays: what passes on there did not die."""
import time

import pika
import pytest


@pytest.fixture
def delay(channel, queue):
    """A queue whose messages come to `queue` after 50 ms."""
    name = queue + ".delay"
    channel.queue_declare(name, durable=True, arguments={
        "x-message-ttl": 50, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue})
    return name


def take(channel, queue, count=1):
    """So many messages of the queue, acknowledged."""
    got, deadline = [], time.monotonic() + 10
    while len(got) < count and time.monotonic() < deadline:
        method, properties, body = channel.basic_get(queue)
        if method is None:
            channel.connection.sleep(0.01)
        else:
            channel.basic_ack(method.delivery_tag)
            got.append((properties, body))
    assert len(got) == count, f"{len(got)} of {count} came to {queue}"
    return got


def deaths(broker, name):
    q = broker.counts(name)
    assert q["conservation"]["holds"], q
    return q["deaths_total"]


def groups(broker, name):
    return broker.request("GET", f'/groups?all=yes&q=queue:"{name}"')["groups"]


def test_a_delay_is_no_death(broker, channel, queue, delay):
    for i in range(20):
        channel.basic_publish("", delay, b"%d" % i)
    got = take(channel, queue, 20)
    assert [body for _, body in got] == [b"%d" % i for i in range(20)]
    assert all((d["reason"], d["queue"], d["count"]) == ("expired", delay, 1) for p, _ in got for d in p.headers["x-death"])
    assert deaths(broker, delay) == 0 == deaths(broker, queue) and groups(broker, delay) == []
    assert broker.counts(delay)["conservation"]["moved_out"] == 20 == broker.counts(queue)["conservation"]["moved_in"]


def test_it_is_none_through_several_queues(broker, channel, queue, delay):
    first = delay + ".first"
    channel.queue_declare(first, durable=True, arguments={
        "x-message-ttl": 20, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": delay})
    channel.basic_publish("", first, "x")
    [(properties, _)] = take(channel, queue)
    assert [d["queue"] for d in properties.headers["x-death"]] == [delay, first]
    assert deaths(broker, first) == deaths(broker, delay) == deaths(broker, queue) == 0


def test_a_look_at_it_changes_nothing(broker, channel, queue, delay):
    method = None
    while method is None:  # a busy machine may come too late
        channel.basic_publish("", delay, "x")
        method, _, _ = channel.basic_get(delay)
    channel.basic_reject(method.delivery_tag, requeue=True)
    take(channel, queue)
    assert deaths(broker, delay) == 0


def test_what_expires_where_somebody_works_is_dead(broker, channel, queue):
    name = queue + ".work"
    channel.queue_declare(name, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue})
    channel.basic_publish("", name, "in time")
    take(channel, name)
    channel.basic_publish("", name, "too late", pika.BasicProperties(expiration="20"))
    take(channel, queue)
    assert deaths(broker, name) == 1 and [g["reason"] for g in groups(broker, name)] == ["expired"]


def test_what_is_sent_again_into_a_delay_went_well(broker, channel, queue):
    exchange, name = queue + ".x", queue + ".early"
    channel.exchange_declare(exchange, "fanout", durable=True)
    channel.queue_declare(name, durable=True, arguments={"x-message-ttl": 20, "x-dead-letter-exchange": exchange})
    for _ in range(3):
        channel.basic_publish("", name, "x")
    deadline = time.monotonic() + 10
    while len(broker.letters(name)) < 3 and time.monotonic() < deadline:
        time.sleep(0.01)
    assert deaths(broker, name) == 3  # there was no way on
    plan = broker.request("POST", "/redrives", {"queue": name, "all": True, "dry_run": True})
    assert [w["code"] for w in plan["warnings"]] == []  # no worker is missed there
    channel.queue_bind(queue, exchange)
    job = broker.request("POST", "/redrives", {"queue": name, "all": True})
    take(channel, queue, 3)
    while job["state"] != "done" and time.monotonic() < deadline:
        job = broker.request("GET", f"/redrives/{job['id']}")
    assert (job["state"], job["succeeded"], job["died_again"]) == ("done", 3, 0), job
    assert deaths(broker, name) == 3
