"""Filters of subscriptions."""
import json

import pytest

from lib.client import Client, at
from lib.server import run

EU = 'attributes.region = "eu"'


def subscribe(client, topic, queue, expect=201, **body):
    reply = client.put(f"/topics/{topic}/subscriptions/{queue}", body)
    assert reply.status == expect, reply
    return reply.json


def publish(client, topic, **headers):
    return client.post(f"/topics/{topic}/messages", {"payload": "x", "headers": headers}).json["copies"]


@pytest.mark.parametrize("kind", ["topic", "direct", "fanout", "headers"])
def test_a_filter_applies_to_every_type_of_topic(client, queue, kind):
    client.put(f"/topics/{queue.name}", {"type": kind})
    headers = {"x-match": "all-with-x", "n": 1} if kind == "headers" else {}
    made = subscribe(client, queue.name, queue.name, filter=EU, headers=headers)
    assert (made["filter"], made["headers"]) == (EU, headers)
    assert [publish(client, queue.name, region=region, n=1) for region in ("eu", "us")] == [1, 0]
    assert "filter" not in subscribe(client, queue.name, queue.name, 200, headers=headers)
    assert publish(client, queue.name, region="us", n=1) == 1


@pytest.mark.parametrize("body, text", [
    ({"filter": "attributes.a == 1"}, '"position": 14'),
    ({"filter": "attributes:" + "a" * 246}, "256"),
    ({"headers": {"x-nixie-filter": EU}}, "reserved")])
def test_an_invalid_filter_is_refused(client, queue, body, text):
    client.put(f"/topics/{queue.name}", {"type": "headers"})
    assert text in json.dumps(subscribe(client, queue.name, queue.name, 422, **body))


def test_a_filter_survives_a_crash_and_an_export(start):
    server = start()
    client = Client(server, now=at(0))
    client.put("/topics/orders", {})
    assert run("subscribe", "orders", "eu", "--filter", EU, "--server", f"http://127.0.0.1:{server.port}").returncode == 0
    server.restart(kill=True)
    client, other = Client(server, now=at(0)), Client(start(), now=at(0))
    definitions = client.get("/definitions").json
    assert definitions["bindings"] == []  # RabbitMQ would ignore the filter
    assert other.post("/definitions", definitions).status == 200
    for c in client, other:
        assert [s["filter"] for s in c.get("/topics/orders/subscriptions").json["subscriptions"]] == [EU]
        assert [publish(c, "orders", region=region) for region in ("eu", "us")] == [1, 0]
    assert "attributes.region" in run("topics", "orders", "--server", f"http://127.0.0.1:{server.port}").stdout


def test_dead_letters_are_filtered_and_stay_if_nothing_matches(start):
    client = Client(start(), now=at(0))
    client.put("/topics/failed", {"type": "fanout"})
    subscribe(client, "failed", "from-a", filter=EU + ' AND attributes.CloudPubSubDeadLetterSourceSubscription = "a"')
    queues = [{"name": name, "vhost": "/", "arguments": {"x-dead-letter-exchange": "failed"}} for name in "ab"]
    assert client.post("/definitions", {"queues": queues}).status == 200
    for name, region in ("a", "eu"), ("a", "us"), ("b", "eu"):
        queue = client.queue(name)
        queue.enqueue(name + region, headers={"region": region})
        queue.fail(queue.claim(), permanent=True)
    assert [[m["payload"] for m in client.queue(name).all()] for name in ("from-a", "a", "b")] == [["aeu"], ["aus"], ["beu"]]
