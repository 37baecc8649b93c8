"""The option `awaiting_approval` of the alert `redrive_stopped`."""
import json
import re

import pytest

from lib.alert_delivery import advance, alert, delivered, endpoint, fail, raised, restart, serve, take  # noqa: F401


# ruff: noqa: F811


def approving(client, endpoint, form):
    queue = client.queue("orders")
    queue.put(alerts=[alert(endpoint, form, "redrive_stopped", awaiting_approval=True)])
    return queue


def sample(queue, error_class, second, passes=True):
    """A redrive of one of three letters, which stops at `second`."""
    for _ in range(3):
        fail(queue, error_class=error_class, payload=error_class)
    advance(queue.client, second - 1)
    job = queue.client.post("/redrives", {"queue": queue.name, "filter": f"error:{error_class}", "sample": 1, "hold": True}).json
    (queue.succeed if passes else queue.fail)(queue.claim())
    advance(queue.client, second)
    return job["id"]


@pytest.mark.parametrize("form", ["json", "slack", "teams", "pagerduty"])
def test_no_format_suggests_a_failure(serve, endpoint, form):
    job = sample(approving(serve(), endpoint, form), "Fixed", 10)
    body = take(endpoint)
    if form == "json":
        assert body["awaiting_approval"] and [(c["redrive"], c["remaining"]) for c in body["causes"]] == [(job, 2)]
        body = [body["summary"], body["causes"][0]["title"]]
    elif form == "pagerduty":
        assert body["payload"]["severity"] == "info" and body["payload"].pop("custom_details")["awaiting_approval"]
    text = json.dumps(body)
    assert "orders: redrives awaiting approval: 1" in text and "the sample passed" in text
    assert not re.search("fail|stop|error|dead|died|not sent", text, re.IGNORECASE)


def test_a_request_delays_neither_a_failure_nor_another_request(serve, endpoint):
    client = serve()
    queue = approving(client, endpoint, "pagerduty")
    sample(queue, "Fixed", 10)
    failed = sample(queue, "Broken", 20, passes=False)
    sample(queue, "Other", 30)
    first, failure, second = (take(endpoint) for _ in range(3))
    assert [event["payload"]["severity"] for event in (first, failure, second)] == ["info", "error", "info"]
    assert first["dedup_key"] == second["dedup_key"] != failure["dedup_key"]
    assert [cause["redrive"] for cause in failure["payload"]["custom_details"]["causes"]] == [failed]
    advance(client, 1000)
    assert len(raised(client)) == 3


def test_a_request_repeats_until_the_approval_resolves_it(serve, endpoint):
    client = serve()
    job = sample(approving(client, endpoint, "pagerduty"), "Fixed", 10)
    key = take(endpoint)["dedup_key"]
    advance(client, 3700)
    assert take(endpoint)["dedup_key"] == key
    delivered(client)
    restart(client, 3710)
    assert take(endpoint)["dedup_key"] == key
    assert client.patch(f"/redrives/{job}", {"state": "running"}).status == 200
    advance(client, 3720)
    advance(client, 3790)
    event = take(endpoint)
    assert (event["event_action"], event["dedup_key"]) == ("resolve", key)
