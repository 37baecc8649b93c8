"""Isolation of suspects in a fleet: which workers wait, for how long, and which messages pass."""
import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.client import Client
from lib.guards import fill, ids
from lib.observe import eventually

LEASE, APART, WAIT, WAIT_PERIOD, SURVIVORS, DOUBLINGS = 100, 30, 10, 60, 8, 5
POLICY = {"lease_seconds": LEASE, "backoff": {"kind": "fixed", "base_seconds": 0}}
LONG = {"lease_seconds": 3600}
numbers = itertools.count(1)


class Worker:
    """A worker with a process id. Without one, it is like those of the released libraries."""

    def __init__(self, has_id=True, name=None):
        number = next(numbers)
        self.name, self.headers = name or f"worker-{number}", {"Nixie-Process": f"{number:032x}"} if has_id else {}

    def claim(self, queue, count=100, **fields):
        reply = queue.client.post(queue.path + "/claim", {"count": count, "worker": self.name, **fields}, headers=self.headers)
        assert reply.status == 200, reply
        return ids(reply.json["messages"])

    def claim_all(self, queue, **fields):
        return list(itertools.chain.from_iterable(iter(lambda: self.claim(queue, **fields), [])))


def lost_batch(world, count, limit="max_retries", fields=None, **policy):
    """Returns a queue, and its messages whose worker has died with one attempt left."""
    queue = world.queue(**{limit: 2, **POLICY, **policy})
    suspects = fill(queue, count, **(fields or {}))
    assert len(Worker().claim_all(queue, count=1000)) == count
    world.wait(LEASE)
    return queue, suspects


def busy(world, worker):
    """Returns another queue with a backlog, and the id of the long job that the worker has from it."""
    other = world.queue(**LONG)
    fill(other, 50)
    [running] = worker.claim(other, 1)
    return other, running


def test_a_known_process_gets_a_suspect_alone(world):
    queue, [suspect] = lost_batch(world, 1)
    worker = Worker(name="same")
    other, running = busy(world, worker)
    healthy = fill(queue, 2)
    assert not worker.claim(queue) and not worker.claim(other)
    other.succeed(running)
    assert not worker.claim(other), "a busy queue must not starve the suspect"
    assert worker.claim(queue) == [suspect]
    assert not worker.claim(queue) and not worker.claim(other)
    assert Worker(name="same").claim(queue) == healthy
    queue.succeed(suspect)
    assert worker.claim(other)


def test_only_one_process_waits(world):
    queue, suspects = lost_batch(world, 3)
    workers = [Worker() for _ in range(6)]
    others = [busy(world, worker)[0] for worker in workers]
    healthy = fill(queue, 5)
    assert [worker.claim(queue, 1) for worker in workers] == [[], *([m] for m in healthy)]
    assert [bool(worker.claim(other, 1)) for worker, other in zip(workers, others, strict=True)] == [False, *[True] * 5]
    assert Worker().claim(queue) == suspects[:1], "an idle process replaces the one that drains"
    assert workers[0].claim(others[0], 1)


def test_one_wait_in_vain_is_enough(world):
    queue, [suspect] = lost_batch(world, 1)
    first, second = Worker(), Worker()
    other, _ = busy(world, first)
    assert second.claim(other, 1) and not first.claim(queue)
    world.wait(WAIT)
    assert first.claim(other, 1) and second.claim(queue) == [suspect] and second.claim(other, 1)


@pytest.mark.parametrize("job_seconds", [1, 4, 600])
def test_a_single_worker_spends_most_of_its_time_on_healthy_messages(world, job_seconds):
    """Each suspect is of another batch, so none is cleared."""
    worker, running, paused = Worker(), {}, 0
    other = world.queue()
    queues = [lost_batch(world, 1)[0] for _ in range(12)]
    for second in range(WAIT_PERIOD):
        for (queue, message) in [job for job, end in running.items() if end == second]:
            queue.succeed(message)
        for queue in [queue for queue in queues if not any(queue is job[0] for job in running)][:1]:
            running.update(((queue, message), second + job_seconds) for message in worker.claim(queue, **LONG))
        other.enqueue()
        healthy = worker.claim(other)
        paused += not healthy
        for message in healthy:
            other.succeed(message)
        world.wait(1)
    assert paused == WAIT


def test_a_long_poll_gets_healthy_messages_past_a_suspect_and_then_the_suspect(world):
    queue, suspects = lost_batch(world, 2)
    worker, client = Worker(has_id=False), Client(world.server)
    assert worker.claim(queue) == suspects[:1]
    with ThreadPoolExecutor() as pool:
        for release, expected in (lambda: fill(queue, 1), None), (lambda: queue.succeed(suspects[0]), suspects[1:]):
            poll = pool.submit(worker.claim, client.queue(queue.name), wait_seconds=20)
            eventually(lambda: queue.info()["consumers"] == 1)
            made = release()
            assert poll.result() == (expected or made)
    client.close()


def test_a_name_keeps_only_the_suspects_apart(world):
    queue, suspects = lost_batch(world, 2)
    worker = Worker(has_id=False)
    other, _ = busy(world, worker)
    healthy = fill(queue, 3)
    assert [worker.claim(queue, **LONG) for _ in range(3)] == [suspects[:1], healthy, []]
    assert worker.claim(other)
    world.wait(APART)
    assert worker.claim(queue) == suspects[1:], "a long suspect does not keep the others waiting"


@pytest.mark.parametrize("policy, fields", [({}, {}), ({}, {"priority": 5}), ({"fair": True}, {"key": "busy"})])
def test_healthy_messages_pass_any_number_of_suspects(world, policy, fields):
    queue, suspects = lost_batch(world, 1500, fields=fields, **policy)
    worker = Worker(has_id=False)
    assert worker.claim(queue) == suspects[:1]
    healthy = fill(queue, 3, **fields)
    assert worker.claim(queue) + worker.claim(queue) == healthy
    queue.release(healthy[1])
    urgent = fill(queue, 1, **{**fields, "priority": 9})
    assert worker.claim(queue) + worker.claim(queue) + worker.claim(queue) == [*urgent, healthy[1]]


def test_a_busy_key_keeps_its_share_while_suspects_are_skipped(world):
    queue, suspects = lost_batch(world, 2, fair=True)
    worker = Worker(has_id=False)
    assert worker.claim(queue) == suspects[:1]
    deferred = fill(queue, 20, key="busy")[10:]
    fill(queue, 50)
    world.wait(2)
    assert set(worker.claim(queue, 30)) & set(deferred)


@pytest.mark.parametrize("order", ["block", "batch"])
def test_other_keys_pass_a_suspect_and_its_own_key_does_not(world, order):
    queue = world.queue(max_retries=2, order=order, **POLICY)
    suspects = [queue.enqueue(key=key)["id"] for key in "ab"]
    Worker().claim_all(queue)
    world.wait(LEASE)
    queue.enqueue(key="b")
    healthy = queue.enqueue(key="c")["id"]
    worker = Worker(has_id=False)
    assert worker.claim_all(queue) == [suspects[0], healthy]
    queue.succeed(suspects[0])
    assert worker.claim(queue) == suspects[1:]


@pytest.mark.parametrize("has_id", [True, False])
def test_the_suspicion_of_a_batch_ends_as_its_members_succeed(world, has_id):
    queue, suspects = lost_batch(world, 20)
    worker = Worker(has_id)
    for suspect in suspects[:SURVIVORS]:
        assert worker.claim_all(queue) == [suspect]
        queue.succeed(suspect)
    assert worker.claim_all(queue) == suspects[SURVIVORS:]
    for suspect in suspects[SURVIVORS:]:
        queue.succeed(suspect)

    later = fill(queue, 2)
    Worker().claim(queue)
    world.wait(LEASE)
    assert worker.claim_all(queue) == later[:1], "another batch is under suspicion again"


def test_long_jobs_end_the_suspicion_too(world):
    queue, suspects = lost_batch(world, 20)
    worker, running = Worker(has_id=False), []
    for _ in range(3):
        running += worker.claim_all(queue, **LONG)
        world.wait(APART)
    assert running == suspects


@pytest.mark.parametrize("has_id", [True, False])
@pytest.mark.parametrize("limit", ["max_retries", "max_deliveries"])
def test_poison_among_cleared_suspects_kills_no_other(world, limit, has_id):
    queue, suspects = lost_batch(world, 40, limit)
    poison = {suspects[12], suspects[30]}
    while queue.counts()["pending"]:
        running = Worker(has_id).claim_all(queue)
        if poison & set(running):
            world.wait(LEASE)
        else:
            queue.settle([{"id": message, "action": "succeed"} for message in running])
    assert set(ids(queue.letters())) == poison and queue.counts()["succeeded"] == 38


def test_poison_that_is_always_lost_together_dies_in_the_end(world):
    queue, suspects = lost_batch(world, 2)
    for doublings in range(DOUBLINGS + 1):
        assert not queue.letters()
        worker = Worker(has_id=False)
        assert worker.claim_all(queue, **LONG) == suspects[:1]
        world.wait((APART << doublings) - 1)
        assert not worker.claim(queue)
        world.wait(1)
        assert worker.claim(queue, **LONG) == suspects[1:]
        world.wait(3600)
    assert sorted(ids(queue.letters())) == suspects


def test_a_suspect_is_guilty_if_the_one_beside_it_succeeded(world):
    queue, [poison, innocent] = lost_batch(world, 2)
    restarted = Worker(has_id=False)
    assert restarted.claim(queue) == [poison]
    world.wait(APART)
    queue.succeed(*restarted.claim(queue))
    world.wait(LEASE)
    assert [queue.read(m)["status"] for m in (poison, innocent)] == ["dead", "succeeded"]


@pytest.mark.parametrize("limit", ["max_retries", "max_deliveries"])
def test_a_suspect_that_is_lost_beside_healthy_messages_is_spared_twice(world, limit):
    queue, [suspect] = lost_batch(world, 1, limit)
    while queue.read(suspect)["status"] == "pending":
        worker = Worker(has_id=False)
        busy(world, worker)
        assert worker.claim(queue) == [suspect]
        world.wait(LEASE)
    assert queue.read(suspect)["deliveries"] == (4 if limit == "max_retries" else 2)


def test_a_last_delivery_is_kept_apart_for_one_minute_also_after_poison(world):
    queue, [poison, slow, innocent] = lost_batch(world, 3, "max_deliveries")
    worker = Worker(has_id=False)
    assert worker.claim_all(queue) == [poison]
    world.wait(59)
    assert not worker.claim(queue)
    world.wait(LEASE - 59)
    assert worker.claim_all(queue, **LONG) == [slow]
    world.wait(59)
    assert not worker.claim(queue)
    world.wait(1)
    assert worker.claim(queue) == [innocent]


@pytest.mark.parametrize("has_id", [True, False])
@pytest.mark.parametrize("job_seconds", [2, 9, 600])
@pytest.mark.parametrize(("limit", "crashes"), [("max_retries", 1), ("max_deliveries", 1), ("max_deliveries", 2), ("max_deliveries", 4)])
def test_a_healthy_backlog_is_released_a_minute_after_the_last_crash(world, limit, crashes, job_seconds, has_id):
    queue = world.queue(**{limit: crashes + 1, **POLICY})
    waiting = set(fill(queue, 50))
    for _ in range(crashes):
        killed = Worker(has_id)
        for _ in range(4):
            killed.claim_all(queue)
            world.wait(APART)
        world.wait(LEASE - APART)
    worker, ends = Worker(has_id), {}
    last_wait = WAIT if has_id and crashes > 1 else 0
    for second in range(60 + last_wait + 1):
        for message in ends.get(second, []):
            queue.succeed(message)
        ends[second + job_seconds] = worker.claim_all(queue, **LONG)
        waiting -= set(ends[second + job_seconds])
        world.wait(1)
    assert not waiting
