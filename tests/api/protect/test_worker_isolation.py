"""The suspects of a named worker are kept apart across its claims."""
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.client import Client
from lib.guards import fill, ids
from lib.observe import eventually

LEASE = 100
POLICY = {"lease_seconds": LEASE, "backoff": {"kind": "fixed", "base_seconds": 0}}


def suspects(world, count):
    queue = world.queue(max_retries=2, **POLICY)
    fill(queue, count)
    queue.claim_many(count, worker="crashed")
    world.wait(LEASE)
    return queue


@pytest.mark.parametrize("max_retries", [2, 3])
def test_only_the_poison_dies(world, max_retries):
    queue = world.queue(max_retries=max_retries, **POLICY)
    poison = set(fill(queue, 8)[2::5])
    for _ in range(12):
        running = list(iter(lambda: queue.claim(worker=queue.name), None))
        if not poison & set(ids(running)):
            for message in running:
                queue.succeed(message)
        world.wait(LEASE)
    assert set(ids(queue.letters())) == poison and queue.counts()["succeeded"] == 6
    [cause] = queue.groups()
    assert "the worker died" in cause["title"]


def test_a_long_poll_continues_after_the_suspect_also_after_a_restart(world):
    queue = suspects(world, 2)
    world.restart()
    first = queue.claim(worker=queue.name)
    client = Client(world.server)
    with ThreadPoolExecutor() as pool:
        poll = pool.submit(client.queue(queue.name).claim, worker=queue.name, wait_seconds=20)
        eventually(lambda: queue.info()["consumers"] == 1)
        queue.succeed(first)
        assert poll.result()
    client.close()
