"""The limits: at most so many messages in processing and so many a second, whoever claims, changeable at any time."""
import time

import pytest

from lib.guards import Waiting, claim_ids, fill, ids


def until_claims_wait(queue, n=1):
    deadline = time.monotonic() + 5
    while queue.info()["consumers"] != n:
        assert time.monotonic() < deadline, f"there are not {n} claims that wait"
        time.sleep(0.01)


def limited(world, n, **policy):
    queue = world.queue(**policy)
    return queue, fill(queue, n)


# -- at once --------------------------------------------------------------------------------------------------------------------


def test_no_more_at_once_than_allowed(world):
    queue, sent = limited(world, 10, max_processing=3)
    first = queue.claim_many(2)
    assert len(first) == 2
    assert claim_ids(queue, 10) == sent[2:3]
    assert queue.claim() is None
    queue.succeed(first[0])
    assert claim_ids(queue, 10) == sent[3:4]
    assert queue.counts()["processing"] == 3


@pytest.mark.parametrize("end", ["succeed", "release", "fail", "lease"])
def test_a_waiting_claim_has_the_next_when_one_ends(world, end):
    queue, sent = limited(world, 5, max_processing=1, lease_seconds=10)
    m = queue.claim()
    waiting = Waiting(world, queue, count=5)
    until_claims_wait(queue)
    if end == "lease":
        world.wait(11)
        queue.info()
    else:
        getattr(queue, end)(m)
    assert len(waiting.ends()) == 1
    assert queue.counts()["processing"] == 1


def test_a_settle_that_claims_has_the_place_it_made(world):
    queue, sent = limited(world, 3, max_processing=1)
    m = queue.claim()
    reply = queue.client.post(queue.path + "/settle", {
        "items": [{"id": m["id"], "lease": m["lease"], "action": "succeed"}], "claim": {"count": 3}})
    assert reply.status == 200 and ids(reply.json["messages"]) == sent[1:2], reply


def test_the_number_changes_while_they_work(world):
    queue, sent = limited(world, 10, max_processing=4)
    working = queue.claim_many(10)
    queue.put(max_processing=2)
    queue.succeed(working[0])
    queue.succeed(working[1])
    assert queue.claim() is None, "two are still in processing"
    waiting = Waiting(world, queue, count=10)
    until_claims_wait(queue)
    queue.put(max_processing=5)
    assert waiting.ends() == sent[4:7]
    waiting = Waiting(world, queue, count=10)
    until_claims_wait(queue)
    queue.put()
    assert waiting.ends() == sent[7:]


def test_a_restart_knows_what_is_in_processing(world):
    queue, _ = limited(world, 5, max_processing=2, max_rate=1000)
    assert len(queue.claim_many(5)) == 2
    world.restart()
    assert queue.claim() is None
    policy = queue.info()["policy"]
    assert (policy["max_processing"], policy["max_rate"]) == (2, 1000)


# -- a second -------------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("rate, most", [(5, [5] * 12), (300, [300] * 12), (0.25, [1, 0, 0, 0] * 3)])
def test_so_many_a_second(world, rate, most):
    queue, _ = limited(world, int(rate * 13) + 5, max_rate=rate)
    got = []
    for _ in most:
        got.append(len(queue.claim_many(100)) + len(queue.claim_many(100)) + len(queue.claim_many(1000)))
        world.wait(1)
    assert got == most


def test_after_a_pause_it_is_a_second_worth(world):
    queue, _ = limited(world, 100, max_rate=10)
    assert len(queue.claim_many(100)) == 10
    world.wait(60)
    assert len(queue.claim_many(100)) == 10


def test_a_slow_rate(world):
    queue, sent = limited(world, 3, max_rate=0.001)
    assert claim_ids(queue) == sent[:1]
    world.wait(999)
    assert queue.claim() is None
    world.wait(1)
    assert claim_ids(queue) == sent[1:2]


def test_retries_count_for_the_rate(world):
    queue, _ = limited(world, 1, max_rate=1, backoff={"kind": "fixed", "base_seconds": 0})
    queue.fail(queue.claim())
    assert queue.claim() is None
    world.wait(1)
    assert queue.claim()["retry_count"] == 1


def test_a_waiting_claim_has_the_next_when_it_is_due(world):
    queue, sent = limited(world, 3, max_rate=0.1)
    assert claim_ids(queue) == sent[:1]
    first, second = Waiting(world, queue), Waiting(world, queue)
    until_claims_wait(queue, 2)
    world.wait(10)
    until_claims_wait(queue, 1)
    world.wait(10)
    until_claims_wait(queue, 0)
    assert sorted(first.ends() + second.ends()) == sent[1:]


def test_the_rate_changes_while_they_wait(world):
    queue, sent = limited(world, 40, max_rate=0.001)
    queue.claim()
    waiting = Waiting(world, queue, count=5)
    until_claims_wait(queue)
    world.wait(1)
    queue.put(max_rate=2)
    assert waiting.ends() == sent[1:3]
    queue.put(max_rate=0.5)
    assert queue.claim() is None
    world.wait(2)
    assert claim_ids(queue) == sent[3:4]
    queue.put()
    assert claim_ids(queue) == sent[4:]


def test_both_hold(world):
    queue, sent = limited(world, 10, max_processing=2, max_rate=1)
    first = queue.claim_many(10)
    assert ids(first) == sent[:1]
    world.wait(1)
    assert claim_ids(queue) == sent[1:2]
    world.wait(5)
    assert queue.claim() is None
    queue.succeed(first[0])
    assert claim_ids(queue) == sent[2:3]


@pytest.mark.parametrize("field, value", [
    ("max_processing", 0), ("max_processing", 1.5), ("max_processing", "3"), ("max_rate", 0), ("max_rate", 0.0001), ("max_rate", 1000001),
    ("max_rate", "50/s"), ("max_rate", False)])
def test_they_are_checked(world, field, value):
    reply = world.client.put("/queues/checked", {field: value})
    assert reply.status == 422 and reply.error()[0] == field
