"""A queue that nobody reads passes expired messages to its `dead_target`. They are active work in a work queue, and dead letters in a DLQ."""
import pytest


def expire(world, queue, count=1):
    queue.batch([{"payload": "later", "ttl_seconds": 10}] * count)
    world.wait(11)


def work_on(queue):
    queue.enqueue("x")
    queue.succeed(queue.claim())


def idle_source(world, target):
    return world.queue(dead_target={"queue": target.name})


@pytest.mark.parametrize("has_succeeded", [False, True])
@pytest.mark.parametrize("count", [2, 150])
def test_a_discard_leaves_the_delayed_messages_of_a_little_used_queue(world, count, has_succeeded):
    work = world.queue(max_retries=3)
    short, long = idle_source(world, work), idle_source(world, work)
    if has_succeeded:
        work_on(work)
    else:
        work.dead("poison")
    expire(world, short, count)
    expire(world, long)
    world.restart()
    assert [letter["payload"] for letter in work.letters()] == ([] if has_succeeded else ["poison"])
    assert short.letters() == long.letters() == []
    assert world.client.post("/discards", {"queue": work.name, "all": True, "why": "other"}).status < 300
    world.wait(1)
    assert (work.letters(), work.counts()["pending"]) == ([], count + 1)


def test_a_delayed_message_dies_of_its_own_failure(world):
    work = world.queue(max_retries=1)
    work_on(work)
    expire(world, idle_source(world, work))
    assert work.claim(lease_seconds=30)
    world.wait(60)
    assert [letter["reason"] for letter in work.letters()] == ["lease_expired"]


@pytest.mark.parametrize("use", ["none", "sent to", "read", "shared and tested"])
def test_messages_that_expire_before_the_first_worker_are_letters_in_a_dlq(world, use):
    dlq = world.queue(max_retries=3)
    orders = idle_source(world, dlq)
    if use == "sent to":
        dlq.enqueue("x")
    elif use == "read":
        expire(world, orders)
        dlq.succeed(dlq.claim())
    elif use == "shared and tested":
        work_on(dlq)
        work_on(idle_source(world, dlq))
    expire(world, orders, 2)
    assert [letter["reason"] for letter in orders.letters()] == ["expired"] * 2


def test_messages_that_expire_in_a_work_queue_are_letters_in_a_tested_dlq(world):
    dlq = world.queue(max_retries=3)
    orders = idle_source(world, dlq)
    work_on(dlq)
    work_on(orders)
    expire(world, orders)
    assert [letter["reason"] for letter in orders.letters()] == ["expired"]


def test_a_failed_message_stays_a_letter_on_its_way_to_a_tested_parking_lot(world):
    lot = world.queue(max_retries=3)
    dlq = world.queue(dead_target={"queue": lot.name}, protocols={"amqp": {"arguments": {"x-message-ttl": 10_000}}})
    orders = idle_source(world, dlq)
    work_on(lot)
    orders.enqueue("x")
    orders.fail(orders.claim(), permanent=True)
    for holder in dlq, lot:
        assert [letter["reason"] for letter in orders.letters()] == ["permanent"] and holder.counts()["pending"] == 1
        world.wait(11)
