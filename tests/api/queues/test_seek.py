"""Seeking over HTTP and with the command line."""
import json

import pytest

from lib.client import Client, at
from lib.server import run


def seek(client, queue, time, now):
    reply = client.post(queue.path + "/seek", {"time": time}, now=now)
    assert reply.status == 200, reply
    return reply.json["discarded"], reply.json["restored"]


def test_seek_back_and_forward(client, queue):
    for second in range(3):
        queue.enqueue(str(second), now=at(second), idempotency_key=f"key{second}")
    first = queue.claim_many(2, now=at(3))
    queue.succeed(first[1], now=at(3))
    assert seek(client, queue, at(1), at(3)) == (1, 1)
    again = queue.claim_many(9, now=at(3))
    assert [(m["payload"], m["created_at"]) for m in again] == [("2", at(2)), ("1", at(1))]
    assert again[1]["publish_id"] == first[1]["id"]
    assert queue.enqueue(now=at(3), idempotency_key="key1", expect=200)["id"] == again[1]["id"]
    assert seek(client, queue, "now", at(3)) == (2, 0)


def test_an_archive_retains_a_topic_and_delivers_nothing(start):
    server = start()
    client = Client(server, now=at(0))
    client.put("/topics/orders", {})
    archive = client.queue("history")
    assert archive.put(archive={}, ttl_seconds=60)["policy"]["archive"] == {}
    client.put("/topics/orders/subscriptions/history", {})
    client.post("/topics/orders/messages", [{"payload": str(i), "routing_key": "eu" if i % 2 else "us"} for i in range(1000)])
    client.post("/topics/orders/messages", {"payload": "last", "routing_key": "eu"})
    assert archive.claim() is None
    client.put("/topics/orders/subscriptions/new", {"routing_keys": ["eu"]})
    command = ["seek", "new", at(0), "--server", f"http://127.0.0.1:{server.port}", "--json"]
    assert "--yes" in run(*command).stderr and client.queue("new").claim() is None
    assert json.loads(run(*command, "--yes").stdout) == {"discarded": 0, "restored": 501, "retention_reaches": True,
                                                         "retained_from": at(0)}
    assert archive.all(now=at(60)) == []


@pytest.mark.parametrize("last", ["mask", "archive", "orders/subscriptions/billing", "orders/subscriptions/history"])
def test_an_archive_inherits_and_keeps_the_masks_of_subscriptions(start, last):
    client = Client(start())
    client.put("/topics/orders", {})
    steps = {"mask": ("/queues/billing", {"mask": ["payload.card"]}), "archive": ("/queues/history", {"archive": {}}),
             **{path: (f"/topics/{path}", {}) for path in ("orders/subscriptions/billing", "orders/subscriptions/history")}}
    for name in sorted(steps, key=lambda name: name == last):
        assert client.put(*steps[name]).status < 300
    client.post("/topics/orders/messages", {"payload": '{"card":"4111","sum":5}'})
    client.queue("billing").delete(discard=True)
    assert [m["payload"] for m in client.queue("history").all()] == ['{"card":"[masked]","sum":5}']


def test_too_many_inherited_masks_hide_everything(start):
    client = Client(start())
    client.put("/topics/orders", {})
    masks = []
    for name, policy in [("history", {"archive": {}}), *((q, {"mask": [f"payload.{q}{i}" for i in range(16)]}) for q in "abcd")]:
        client.queue(name).put(**policy)
        client.put(f"/topics/orders/subscriptions/{name}", {})
        masks.append(client.queue("history").info()["policy"].get("mask", []))
    assert [len(mask) for mask in masks[:3]] == [0, 16, 32] and masks[3:] == [["payload", "header.*"]] * 2


@pytest.mark.parametrize("body", [{}, {"time": "yesterday"}, {"time": 5}, {"time": "now", "to": 1}])
def test_invalid_request(client, queue, body):
    queue.enqueue()
    assert client.post(queue.path + "/seek", body).status == 422
