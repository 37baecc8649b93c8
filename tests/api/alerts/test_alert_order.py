"""A recovery follows its alert, and a chat gets one message for queues that fail or recover together."""
import json

import pytest

from lib.alerting import Timeline, bodies
from lib.observe import eventually
from lib.webhooks import Endpoint


@pytest.fixture
def endpoint():
    with Endpoint(200) as mock:
        yield mock


def serve(start, endpoint, form="json", setting="--chat"):
    return Timeline(start(setting, f"{form}:{endpoint.url}"))


def stall(line):
    line.client.queue("orders").enqueue()
    line.wait(901)


def recover(line):
    queue = line.client.queue("orders")
    queue.succeed(queue.claim())
    line.wait(1, 60)


def await_statuses(line, *expected):
    eventually(lambda: tuple(m["status"] for m in line.alerts()) == expected)


def await_failure(line, endpoint):
    """The newest alert fails once, and the receiver is then back."""
    eventually(lambda: line.alerts()[-1]["retry_count"] == 1)
    endpoint.received.clear()
    endpoint.status = 200


def reports(endpoint):
    return ["recovery" if b"orders has recovered" in request.body else "alert" for request in endpoint.received]


def retry_after_an_hour(line):
    line.client.queue("nixie.alerts").put(backoff={"kind": "fixed", "base_seconds": 3600, "jitter": "none"})


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("form", ["json", "slack", "teams"])
def test_a_recovery_waits_for_the_retry_of_its_alert(start, endpoint, form, restarts):
    line = serve(start, endpoint, form)
    retry_after_an_hour(line)
    endpoint.status = 500
    stall(line)
    await_failure(line, endpoint)
    if restarts:
        line.restart()
    recover(line)
    line.wait(300, 60)
    await_statuses(line, "pending", "pending")
    line.wait(3600)
    line.await_delivery()
    assert reports(endpoint) == ["alert", "recovery"]


def test_a_restart_keeps_an_undelivered_recovery_under_the_default(start, endpoint):
    line = serve(start, endpoint)
    retry_after_an_hour(line)
    stall(line)
    line.await_delivery()
    endpoint.status = 500
    recover(line)
    line.wait(300, 60)
    await_failure(line, endpoint)
    line.restart()
    line.wait(3600)
    eventually(lambda: line.alerts()[-1]["status"] in ("succeeded", "dead"))
    assert reports(endpoint) == ["recovery"]


def test_a_delayed_recovery_neither_delays_nor_follows_the_next_alert(start, endpoint):
    line = serve(start, endpoint)
    retry_after_an_hour(line)
    stall(line)
    line.await_delivery()
    endpoint.status = 500
    recover(line)
    await_failure(line, endpoint)
    stall(line)
    await_statuses(line, "succeeded", "pending", "succeeded")
    line.wait(3600)
    line.await_delivery()
    assert reports(endpoint) == ["alert"]


def test_a_dead_alert_neither_blocks_nor_follows_its_recovery(start, endpoint):
    line = serve(start, endpoint)
    line.client.queue("nixie.alerts").put(max_retries=1)
    endpoint.status = 500
    stall(line)
    await_failure(line, endpoint)
    recover(line)
    await_statuses(line, "dead", "succeeded")
    line.client.queue("nixie.alerts").replay(line.alerts()[0])
    line.await_delivery()
    assert reports(endpoint) == ["recovery"]


@pytest.mark.parametrize("form", ["slack", "teams"])
def test_a_chat_gets_one_message_for_queues_that_fail_or_recover_together(start, endpoint, form):
    line = serve(start, endpoint, form)
    queues = [line.client.queue(name) for name in "abc"]
    for queue in queues:
        queue.enqueue()
    line.wait(901, 10)
    line.await_delivery()
    for queue in queues:
        queue.succeed(queue.claim())
    line.wait(1, 60, 10)
    line.await_delivery()
    alert, recovery = map(json.dumps, bodies(endpoint))
    assert "3 queues are stalled: a, b, c" in alert and "3 queues have recovered: a, b, c" in recovery


def test_a_wave_spans_several_checks_and_delays_no_other_alert(start, endpoint):
    line = serve(start, endpoint, "slack")
    line.client.queue("nixie.alerts").put()
    line.client.queue("nixie.alerts").pause()
    for name in "ab":
        line.client.queue(name).enqueue()
        line.wait(5)
    line.client.queue("other").dead()
    line.wait(891, 5)
    assert [m["headers"]["queue"] for m in line.alerts()] == ["a", "other", "b"]
    line.client.queue("nixie.alerts").resume()
    line.await_delivery()
    assert [body["text"].partition(":")[0] for body in bodies(endpoint)] == ["other", "2 queues are stalled"]


@pytest.mark.parametrize("form", ["slack", "teams"])
def test_a_chat_gets_one_message_for_incidents_that_open_or_end_together(start, endpoint, form):
    line = serve(start, endpoint, form, setting="--pager")
    queues = [line.client.queue(name) for name in "ab"]
    for queue in queues:
        queue.put(objectives={"finish_seconds": 60})
        queue.enqueue()
    line.wait(60, 10)
    line.await_delivery()
    for queue in queues:
        queue.succeed(queue.claim())
    line.wait(2, 10)
    line.await_delivery()
    alert, recovery = map(json.dumps, bodies(endpoint))
    assert "2 incidents have opened: a: a message has been due for 1m00s (objective: 1m00s)" in alert and "| b: a message" in alert
    assert "2 incidents have ended: a has recovered from late messages; no dead letters remain | b has" in recovery


def test_the_recovery_of_an_incident_waits_for_its_page_but_not_for_another_incident(start, endpoint):
    line = serve(start, endpoint, setting="--pager")
    queue = line.client.queue("orders")
    queue.put(objectives={"finish_seconds": 900, "dead_share": 0})
    queue.dead()
    line.wait(60)
    line.await_delivery()
    retry_after_an_hour(line)
    endpoint.status = 500
    stall(line)
    await_failure(line, endpoint)
    recover(line)
    line.restart()
    await_statuses(line, "succeeded", "pending", "pending")
    line.wait(3600)
    line.await_delivery()
    assert reports(endpoint) == ["alert", "recovery"]
