"""Resent messages regain their positions ahead of a key's backlog."""
import random

import pytest

from lib.guards import World, claim_ids


@pytest.mark.parametrize("run_length", [1, 10, 60])
def test_replays_in_any_order_between_cancellations(start, run_length):
    world = World(start())
    queue = world.queue("orders", order="batch")
    expected = queue.batch([{"payload": "x", "key": "k"}] * 90)["ids"]
    queue.settle([{"id": mid, "action": "fail", "permanent": True} for mid in claim_ids(queue, 60)])
    runs = [expected[i:i + run_length] for i in range(0, 60, run_length)]
    random.Random(1).shuffle(runs)
    for run in runs:
        for mid in run:
            queue.act(mid, "replay")
            if mid % 7 == 0:
                assert world.client.delete(f"{queue.path}/messages/{mid}").status == 200
                expected.remove(mid)
    assert claim_ids(queue) == expected
