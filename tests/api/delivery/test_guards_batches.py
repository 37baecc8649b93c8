"""Order in batches: one claim may take several messages with one key, in order; the next waits until none of them is in work."""
import pytest

from lib.guards import ids


def batches(world, keys, **policy):
    """A queue with one message for each letter (a space: without a key); their ids."""
    queue = world.queue(order="batch", **{"max_retries": 9, **policy})
    return queue, queue.batch([{"payload": k, **({"key": k} if k != " " else {})} for k in keys])["ids"]


def claim(queue, count=10, **more):
    """The ids of one claim."""
    return ids(queue.claim_many(count, **more))


def test_one_claim_takes_a_key_up_to_its_count_and_then_the_next(world):
    queue, (a1, b1, b2, c1, a2) = batches(world, "ABBCA")
    assert claim(queue, 3) == [a1, a2, b1]
    assert claim(queue) == [c1]
    assert claim(queue) == []
    counts = queue.counts()
    assert (counts["pending"], counts["ready"], counts["held"], counts["processing"]) == (1, 0, 1, 4)
    queue.succeed(b1)
    assert claim(queue) == [b2]


def test_keys_take_turns(world):
    queue, (a1, b1, b2, c1, a2) = batches(world, "ABBCA")
    for m in claim(queue, 3):
        queue.release(m)
    assert claim(queue) == [c1, a1, a2, b1, b2]


def test_a_long_line_does_not_keep_the_others_waiting(world):
    queue, made = batches(world, "A" * 20 + "BC")
    went = []
    for _ in range(6):
        went += claim(queue, 1)
        queue.succeed(went[-1])
    assert went == [made[0], made[20], made[21], *made[1:4]]


def test_what_is_behind_one_in_work_waits(world):
    queue, (a1, a2, a3, a4) = batches(world, "AAAA")
    assert claim(queue, 3) == [a1, a2, a3]
    queue.succeed(a1)
    assert claim(queue) == []
    queue.release(a3)
    assert claim(queue) == []  # a2 is still in work
    queue.succeed(a2)
    assert claim(queue) == [a3, a4]


def test_only_what_stands_before_one_in_work_may_go(world):
    queue, (a1, a2, a3) = batches(world, "AAA")
    assert claim(queue, 2) == [a1, a2]
    queue.release(a1)
    assert claim(queue) == [a1]
    queue.succeed(a1)
    assert claim(queue) == []
    queue.succeed(a2)
    assert claim(queue) == [a3]


def test_one_that_waits_for_its_time_ends_the_batch(world):
    queue = world.queue(order="batch")
    a, b, c = queue.batch([{"payload": "1", "key": "K"}, {"payload": "2", "key": "K", "delay_seconds": 10}, {"payload": "3", "key": "K"}])["ids"]
    counts = queue.counts()
    assert (counts["ready"], counts["held"], counts["pending"]) == (1, 1, 3)
    assert claim(queue) == [a]
    queue.succeed(a)
    assert claim(queue) == []
    world.wait(10)
    assert claim(queue) == [b, c]


def test_a_dead_one_lets_the_others_go_on(world):
    queue, (a1, a2) = batches(world, "AA", max_retries=1)
    assert claim(queue, 1) == [a1]
    queue.fail(a1, permanent=True)
    assert claim(queue) == [a2]
    queue.replay(a1)
    assert claim(queue) == []
    queue.release(a2)
    assert claim(queue) == [a1, a2]


def test_messages_without_a_key_take_turns_with_the_keys(world):
    queue, (a1, a2, n1, n2, b1) = batches(world, "AA  B")
    assert claim(queue, 1) == [a1]
    assert claim(queue, 2) == [n1, n2]
    queue.succeed(a1)
    assert claim(queue) == [b1, a2]


@pytest.mark.parametrize("kill", [True, False])
def test_after_a_restart_the_same_may_go(world, kill):
    queue, (a1, a2, a3, b1, b2, c1) = batches(world, "AAABBC")
    queue.enqueue("later", key="C", delay_seconds=50)
    assert claim(queue, 4) == [a1, a2, a3, b1]
    queue.release(a1)
    queue.succeed(b1)
    world.restart(kill=kill)
    assert sorted(claim(queue)) == [a1, b2, c1]
    assert claim(queue) == []
    queue.succeed(a2)
    queue.succeed(a1)
    assert claim(queue) == []
    queue.succeed(a3)
    queue.enqueue("new", key="A")
    assert len(claim(queue)) == 1


def test_a_lease_that_ends_gives_the_whole_batch_back_in_order(world):
    queue, made = batches(world, "AAA", backoff={"kind": "fixed", "base_seconds": 0})
    assert claim(queue, lease_seconds=10) == made
    world.wait(10)
    assert claim(queue, 1) == made[:1]
    queue.succeed(made[0])
    assert claim(queue) == made[1:]
