"""Isolation of suspects among pollers from one address."""
import contextlib

import pytest

from lib.guards import World
from lib.sqs import Raw


@pytest.mark.parametrize("has_crashed", [True, False])
def test_healthy_messages_pass_and_only_crashes_keep_messages_apart(start, has_crashed):
    world = World(start())
    queue = world.queue(max_deliveries=2, lease_seconds=10, backoff={"kind": "fixed", "base_seconds": 0})
    for body in "ab":
        queue.enqueue(body)

    def receive(poller):
        return [m["Body"] for m in poller("ReceiveMessage", QueueUrl=f"/000000000000/{queue.name}", MaxNumberOfMessages=10).get("Messages", [])]

    with contextlib.closing(Raw(world.server, "json")) as first, contextlib.closing(Raw(world.server, "json")) as second:
        assert receive(first) == ["a", "b"]
        if has_crashed:
            first.close()
        assert receive(second) == []
        world.wait(10)
        queue.enqueue("healthy")
        received = [receive(second) for _ in range(3)]
        assert received == ([["a"], ["healthy"], []] if has_crashed else [["a"], ["b"], ["healthy"]])
    world.close()
