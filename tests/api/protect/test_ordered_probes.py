"""In a queue with batches, only the first message of a key is a probe."""
import pytest

NO_BACKOFF = {"kind": "fixed", "base_seconds": 0}


def in_outage(world, **sizes):
    """Each key has a batch of that size, which has failed as a whole."""
    queue = world.queue(protect=True, order="batch", backoff=NO_BACKOFF)
    for key, size in sizes.items():
        queue.batch([{"payload": f"{key}{number}", "key": key} for number in range(size)])
    for _ in range(2):  # the first two failures precede the evidence, and are retried at once
        for message in queue.claim_many(1000):
            queue.fail(message)
        world.wait(1)
    assert queue.info()["suspended"] == sum(sizes.values())
    return queue


def next_claim(world, queue):
    for _ in range(15):
        world.wait(1)
        if messages := queue.claim_many(1000):
            return messages
    raise AssertionError("the queue stands still")


def test_a_probe_is_the_first_of_its_key(world):
    queue = in_outage(world, a=5, b=5, c=5)
    for _ in range(3):
        [probe] = next_claim(world, queue)
        assert probe["payload"] in ("a0", "b0", "c0")
        queue.fail(probe)


def test_a_parked_key_supplies_no_probe(world):
    queue = in_outage(world, a=1, b=1, c=1, d=1)
    for key in "abc":
        assert world.client.post(f"{queue.path}/park", {"key": key}).status == 200
    world.wait(4)
    assert [message["payload"] for message in queue.claim_many(10)] == ["d0"]


def test_a_key_continues_after_each_success_although_a_review_cannot_examine_its_whole_batch(world):
    queue = in_outage(world, a=300)
    [message] = next_claim(world, queue)
    for number in range(1, 20):
        queue.succeed(message)
        world.wait(1)
        message = queue.claim()
        assert message["payload"] == f"a{number}"


@pytest.mark.parametrize("policy, batch", [({"protect": True, "max_deliveries": 5}, ["a0"]), ({"protect": True}, ["a0", "a1"]),
                                           ({"max_deliveries": 5}, ["a0", "a1"])])
def test_under_a_delivery_limit_a_retry_is_delivered_without_its_batch(world, policy, batch):
    queue = world.queue(order="batch", backoff=NO_BACKOFF, **policy)
    queue.batch([{"payload": payload, "key": "a"} for payload in ("a0", "a1")])
    queue.fail(queue.claim())
    assert [message["payload"] for message in next_claim(world, queue)] == batch
