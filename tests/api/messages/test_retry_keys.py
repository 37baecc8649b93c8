"""An idempotency key that names a short window frees its memory when that ends. Other keys keep the queue's window."""
import uuid

import pytest

from lib.client import Client, at
from lib.observe import metric


@pytest.mark.parametrize(("key", "window"), [
    ("nixie-retry:70:a", 70), ("nixie-retry:7200:a", 3600), ("nixie-retry:0:a", 3600), ("nixie-retry:70", 3600),
    ("nixie-retry:-1:a", 3600), (uuid.UUID(int=1, version=4).hex, 3600)])
def test_the_window_of_a_key(start, key, window):
    server = start()
    client = Client(server, now=at(0))
    client.put("/topics/t", {})
    client.put("/topics/t/subscriptions/s", {})

    def send(second):
        client = Client(server, now=at(second))
        return [client.post(f"{path}/messages", {"payload": "x", "idempotency_key": key}).json["id"] for path in ("/queues/q", "/topics/t")]

    first = send(0)
    server.restart(kill=True)
    assert send(window - 1) == first
    assert not set(send(window)) & set(first)


def test_memory_stays_flat_behind_a_key_with_a_long_window(start):
    client = Client(start("--memory-max", "4M"))
    queue = client.queue("q")
    queue.put(now=at(0), retention={"succeeded_seconds": 0})
    own = queue.enqueue(now=at(0), idempotency_key="order-1")
    queue.succeed(queue.claim(now=at(0)), now=at(0))
    used = set()
    for second in range(0, 1000, 100):
        now = at(second)
        queue.batch([{"payload": "x", "idempotency_key": f"nixie-retry:70:{second}-{i}"} for i in range(100)], now=now)
        queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(100, now=now)], now=now)
        queue.info(now=at(second + 99))
        used.add(metric(client, "nixie_memory_used_bytes"))
    assert len(used) == 1
    assert queue.enqueue(now=at(3599), idempotency_key="order-1", expect=200)["id"] == own["id"]
