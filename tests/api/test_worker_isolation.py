"""Isolation covers all claims of a named worker."""
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.client import Client
from lib.guards import fill, ids
from lib.observe import eventually

LEASE, PATIENCE = 100, 30
POLICY = {"lease_seconds": LEASE, "backoff": {"kind": "fixed", "base_seconds": 0}}


def suspects(world, count):
    queue = world.queue(max_retries=2, **POLICY)
    fill(queue, count)
    queue.claim_many(count, worker="crashed")
    world.wait(LEASE)
    return queue


def backlog(world):
    queue = world.queue(lease_seconds=1000)
    fill(queue, 5)
    return queue


@pytest.mark.parametrize("max_retries", [1, 3])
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


def test_it_covers_the_other_queues_of_the_worker_and_no_other_worker(world):
    queue, other = suspects(world, 1), backlog(world)
    name = queue.name
    running = other.claim(worker=name)
    assert not queue.claim(worker=name)
    other.succeed(running)
    assert not other.claim(worker=name), "a busy queue must not starve the suspect"
    suspect = queue.claim(worker=name)
    assert not other.claim(worker=name) and other.claim(worker="another")
    queue.succeed(suspect)
    assert other.claim(worker=name)


def test_long_jobs_only_keep_the_suspects_apart(world):
    queue, other = suspects(world, 2), backlog(world)
    name = queue.name
    assert other.claim(worker=name) and not queue.claim(worker=name)
    world.wait(PATIENCE)
    first = queue.claim(worker=name)
    world.wait(PATIENCE)
    assert other.claim(worker=name) and not queue.claim(worker=name)
    queue.succeed(first)
    assert queue.claim(worker=name)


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


def test_a_long_suspect_does_not_meet_the_next_poison_of_its_queue(world):
    queue = suspects(world, 1)
    queue.enqueue("poison")
    queue.claim(worker=queue.name, lease_seconds=3600)
    world.wait(10 * PATIENCE)
    assert not queue.claim(worker=queue.name)
    world.wait(20 * PATIENCE)
    assert queue.claim(worker=queue.name), "a hung suspect must not stop the queue forever"
