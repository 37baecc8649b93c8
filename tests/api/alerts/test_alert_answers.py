"""The text and the Retry-After of an alert's receiver."""
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.client import Client, at
from lib.observe import eventually
from lib.webhooks import Endpoint

KEY = "0123456789abcdef0123456789abcdef"


@pytest.fixture
def client(start):
    return Client(start("--alerts-private"))


def test_retry_after_pauses_all_alerts_of_one_receiver(client):
    def raise_alert(name, endpoint):
        queue = client.queue(name)
        queue.put(alerts=[{"kind": "dead_letter", "after_seconds": 0, "format": "slack", "url": endpoint.url}])
        queue.enqueue("x", max_retries=1)
        queue.fail(queue.claim(), error="boom")

    def await_alerts(seconds, *statuses):
        def alerts():
            return client.get("/queues/nixie.alerts/messages", now=at(seconds)).json.get("messages", [])
        eventually(lambda: sorted(m["status"] for m in alerts()) == list(statuses))
        return alerts()

    with Endpoint() as slack, Endpoint(status=200) as other:
        await_alerts(0)
        for name in "ab":
            raise_alert(name, slack)
        await_alerts(2, "processing", "processing")
        first, slack.status = slack.take(), 200
        first.respond(429, b"rate_limited", {"Retry-After": 30})
        await_alerts(2, "pending", "pending")
        raise_alert("c", slack)
        raise_alert("d", other)
        alerts = await_alerts(31, "pending", "pending", "pending", "succeeded")
        assert len(slack.received) == 1
        assert [m["last_error"] for m in alerts if m["retry_count"]] == ["the receiver answered 429: rate_limited"]
        await_alerts(33, *["succeeded"] * 4)


@pytest.mark.parametrize(("body", "quote"), [
    (b"channel_not_found\nmore", ": channel_not_found"),
    (b"<html><body>Bad</body></html>", ""),
    (b"<html><head><title>Blocked by policy</title></head><body><hr></body></html>", ": Blocked by policy"),
    (b'{"message": "Invalid event", "errors": ["The key is too short"]}', ": Invalid event: The key is too short"),
    (b'{"errors": [{"message": "no such team"}]}', ": no such team"),
    (b'{"errorMessages": ["no such project"], "errors": {}}', ": no such project"),
    (b'{"ok": false, "description": "chat not found"}', ": chat not found"),
    (b'"quota exceeded"', ": quota exceeded"),
    (b"<Error><Code>400</Code><Detail>Bad</Detail></Error>", ": Bad"),
    (b'{"status": "invalid event", "message": "unknown %s"}' % KEY.encode(), ": invalid event: unknown " + "*" * len(KEY))])
def test_the_error_quotes_the_receiver_without_secrets(client, body, quote):
    with Endpoint() as endpoint, ThreadPoolExecutor() as pool:
        client.queue("orders").put(alerts=[{"kind": "dead_letter", "format": "pagerduty", "routing_key": KEY, "url": endpoint.url}])
        reply = pool.submit(client.post, "/queues/orders/alerts/test")
        endpoint.take().respond(400, body)
        assert reply.result().json["error"] == "the receiver answered 400" + quote
