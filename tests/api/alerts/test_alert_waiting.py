"""The alert `waiting`: absent and slow workers, and the backlogs that are no fault."""
import pytest

from lib.alert_delivery import actions, advance, alert, delivered, endpoint, fail, raised, restart, serve, take  # noqa: F401
from lib.client import at


# ruff: noqa: F811


def waiting(endpoint, form="json"):
    return alert(endpoint, form, "waiting", after_seconds=100)


def work(client, queue, start, end, count):
    """Completes `count` messages every 25 seconds."""
    for seconds in range(start, end, 25):
        advance(client, seconds)
        for m in queue.claim_many(count):
            queue.succeed(m)


def test_absent_workers(serve, endpoint):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[waiting(endpoint)])
    fail(queue)
    advance(client, 1)
    queue.enqueue()
    advance(client, 100)
    assert raised(client) == []
    advance(client, 101)
    advance(client, 125)
    body = take(endpoint)
    assert body["summary"].startswith("orders: waiting messages: 1, the oldest for 1")
    assert (body["ready"], body["oldest_ready"], body["causes"]) == (1, at(1), [])


@pytest.mark.parametrize("count, is_reported", [(1, True), (5, False)], ids=["slow worker", "batch"])
def test_a_backlog_is_reported_unless_it_clears_in_time(serve, endpoint, count, is_reported):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[waiting(endpoint)])
    advance(client, 1)
    queue.batch([{"payload": "x"}] * 100)
    work(client, queue, 25, 300, count)
    assert queue.counts()["pending"] > 0 and len(raised(client)) == is_reported


def test_expiry_is_no_progress(serve, endpoint):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[waiting(endpoint)])
    advance(client, 1)
    queue.batch([{"payload": "x", "ttl_seconds": ttl} for ttl in range(10, 200, 10)])
    for seconds in range(26, 102, 25):
        advance(client, seconds)
    assert take(endpoint)["kind"] == "waiting"


def test_queues_that_need_no_workers_are_silent(serve, endpoint):
    client = serve()
    policies = {"dlq": {}, "delay": {"role": "delay"}, "paused": {}, "source": {"dead_target": {"queue": "dlq"}}, "control": {}}
    for name, policy in policies.items():
        client.queue(name).put(**policy, alerts=[waiting(endpoint)])
    client.queue("paused").pause()
    advance(client, 1)
    fail(client.queue("source"))
    for name in ("delay", "paused", "control"):
        client.queue(name).enqueue()
    for seconds in (200, 400):
        advance(client, seconds)
    assert client.queue("dlq").counts()["pending"] == 1 and [m["headers"]["queue"] for m in raised(client)] == ["control"]


def test_a_resumed_queue_gets_time_to_catch_up(serve, endpoint):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[waiting(endpoint)])
    queue.batch([{"payload": "x"}] * 30)
    queue.pause()
    advance(client, 1000)
    assert queue.claim() is None
    queue.resume()
    work(client, queue, 1000, 1100, 5)
    assert raised(client) == []


@pytest.mark.parametrize("way", ["delay", "backoff", "replay", "redrive"])
def test_the_wait_begins_when_a_message_becomes_ready(serve, endpoint, way):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[waiting(endpoint)], backoff={"kind": "fixed", "base_seconds": 1000, "jitter": "none"})
    if way == "delay":
        queue.enqueue(delay_seconds=1000)
    elif way == "backoff":
        queue.enqueue()
        queue.fail(queue.claim(), error="boom")
    else:
        letter = fail(queue)
    advance(client, 1000)
    if way == "replay":
        queue.replay(letter)
    elif way == "redrive":
        assert client.post("/redrives", {"queue": "orders", "all": True}).status == 202
    for seconds in (1000, 1050, 1099):
        advance(client, seconds)
    assert raised(client) == []
    advance(client, 1100)
    assert take(endpoint)["oldest_ready"] == at(1000)


def test_the_incident_lasts_through_a_restart_until_the_backlog_is_gone(serve, endpoint):
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[waiting(endpoint, "pagerduty")])
    advance(client, 1)
    queue.enqueue()
    advance(client, 101)
    key = take(endpoint)["dedup_key"]
    delivered(client)
    restart(client, 110)
    advance(client, 200)
    assert take(endpoint)["dedup_key"] == key and "resolve" not in actions(client)
    queue.succeed(queue.claim())
    advance(client, 260)
    resolution = take(endpoint)
    assert (resolution["event_action"], resolution["dedup_key"]) == ("resolve", key)
