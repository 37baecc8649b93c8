"""A succeeded message that is kept for its idempotency key alone says that its payload made way."""
from lib.client import Client, T0

MIB = 1024 * 1024


def test_a_payload_that_made_way_is_not_an_empty_one(start):
    server = start("--segment-bytes", MIB, "--data-max-bytes", 12 * MIB, "--payload-max", 100000)
    queue = Client(server, now=T0).queue("q")

    def work(payload, **fields):
        m = queue.enqueue(payload, **fields)
        queue.succeed(queue.claim())
        return m

    empty = work("", idempotency_key="empty")
    first = work("x" * 1000, idempotency_key="k", headers={"a": "b"})
    assert "payload_gone" not in queue.read(first)
    for _ in range(300):
        work("y" * 90000)
        seen = queue.read(first)
        if "payload_gone" in seen:
            break
    assert (seen["payload"], seen["payload_gone"], seen["status"]) == (None, True, "succeeded")
    assert "headers" not in seen
    gone = queue.client.get(f"{queue.path}/messages/{first['id']}/payload")
    assert (gone.status, gone.json["title"]) == (404, "payload gone")
    assert queue.read(queue.enqueue("x", idempotency_key="k", expect=200)) == seen, "its key is still known"
    assert work("")["payload"] == "" and empty["payload"] == ""
