"""The retention of a dead-letter queue removes the letters that it stores."""
import random

import pytest

from lib.guards import ids

RETENTION = {"retention": {"dead_seconds": 100}}


@pytest.fixture
def dlq(world):
    return world.queue(**RETENTION)


@pytest.fixture
def orders(world, dlq):
    return world.queue(dead_target={"queue": dlq.name}, order="park")


def fail_one(queue, **fields):
    queue.enqueue("x", **fields)
    return queue.fail(queue.claim(), permanent=True)["id"]


@pytest.mark.parametrize("restarts", [False, True])
def test_letters_expire_when_announced(world, orders, dlq, restarts):
    fail_one(orders, key="a")
    dlq.enqueue("no dead letter")
    world.wait(99)
    newer = fail_one(orders)
    if restarts:
        world.restart()
    [letter] = orders.letters("expires:<10s")
    assert letter["death"]["expires_at"] == orders.info()["soonest_expiry"] == dlq.info()["soonest_expiry"] == world.time(1)
    world.wait(1)
    assert ids(orders.letters()) == [newer] and orders.info()["parked_keys"] == 0
    world.wait(99)
    assert [m["payload"] for m in dlq.all()] == ["no dead letter"] and dlq.info()["expired_total"] == 2


def test_a_letter_in_flight_expires_when_it_returns(world, orders, dlq):
    fail_one(orders)
    held = dlq.claim(lease_seconds=600)
    world.wait(200)
    dlq.release(held)
    world.wait(1)
    assert dlq.all() == []


def test_a_resent_letter_does_not_expire(world, orders):
    letter = fail_one(orders)
    orders.replay(letter)
    world.wait(200)
    assert orders.claim()["id"] == letter


def test_a_new_retention_covers_stored_letters(world, orders, dlq):
    dlq.put()
    fail_one(orders)
    world.wait(200)
    assert world.client.patch(dlq.path + "?dry_run=true", RETENTION).json["discards"] == len(dlq.letters()) == 1
    dlq.put(**RETENTION)
    assert orders.letters() == []


@pytest.mark.parametrize("route", ["none", "exchange", "target", "missing target"])
def test_the_ttl_of_a_dlq_is_an_expiry_unless_the_letter_moves_on(world, orders, dlq, route):
    lot = world.queue(max_retries=3)
    exchange = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": lot.name} if route == "exchange" else {}
    dlq.put(protocols={"amqp": {"arguments": {"x-message-ttl": 60_000, **exchange}}},
            dead_target={"queue": lot.name} if "target" in route else None)
    if route == "missing target":
        lot.delete()
    fail_one(orders)
    assert orders.info()["soonest_expiry"] == (world.time(60) if route == "none" else None)
    world.wait(60)
    assert len(orders.letters()) == (route != "none")


@pytest.mark.parametrize("age, left", [(60, 40), (200, 100)])
@pytest.mark.parametrize("retention_of", ["queue", "dlq", "source"])
def test_an_undo_restarts_a_retention_that_has_ended(world, orders, dlq, retention_of, age, left):
    if retention_of == "queue":
        orders = dlq
    elif retention_of == "source":
        orders = world.queue(dead_target={"queue": world.queue(max_retries=3).name}, expire_moved=True, **RETENTION)
    letter = fail_one(orders)
    orders.discard(letter)
    world.wait(age)
    orders.undiscard(letter)
    world.wait(left - 1)
    assert ids(orders.letters()) == [letter]
    world.wait(1)
    assert orders.letters() == []


def test_a_letter_stays_if_the_exchange_of_its_dlq_leads_nowhere(world, orders, dlq):
    dlq.put(protocols={"servicebus": {}})
    definition = {"message-ttl": 60_000, "dead-letter-exchange": "unbound"}
    world.client.put(f"/policies/{dlq.name}", {"pattern": f"^{dlq.name}$", "apply-to": "queues", "definition": definition})
    letter = fail_one(orders)
    assert orders.info()["soonest_expiry"] is None
    world.wait(60)
    assert [(m["id"], m["status"]) for m in orders.letters()] == [(letter, "dead")]


def set_ttl(world, queue, seconds):
    queue.put(protocols={"servicebus": {}}, max_retries=100)
    policy = {"pattern": f"^{queue.name}$", "apply-to": "queues", "definition": {"message-ttl": seconds * 1000}}
    world.client.put(f"/policies/{queue.name}", policy)


@pytest.mark.parametrize("oldest", ["without a TTL", "with a longer TTL", "restored"])
def test_an_older_letter_does_not_hide_an_expiry(world, orders, dlq, oldest):
    if oldest != "without a TTL":
        set_ttl(world, dlq, 90)
    first = fail_one(orders)
    if oldest == "restored":
        orders.discard(first)
        dlq.undiscard(first)
    set_ttl(world, dlq, 60)
    fail_one(orders)
    assert orders.info()["soonest_expiry"] == dlq.info()["soonest_expiry"] == world.time(60)
    world.wait(60)
    assert ids(orders.letters()) == [first]


def test_the_soonest_expiry_is_the_minimum_of_all_letters(world, orders, dlq):
    rng = random.Random(1)
    letters = []
    for step in range(200):
        match rng.choice(["fail"] * 5 + ["discard", "restore", "inspect", "wait"]) if letters else "fail":
            case "fail":
                set_ttl(world, dlq, rng.randrange(10, 90))
                fail_one(orders)
            case "discard":
                orders.discard(rng.choice(letters)["id"])
            case "restore":
                dlq.undiscard(orders.discard(rng.choice(letters)["id"])["id"])
            case "inspect":
                dlq.release(dlq.claim())
            case "wait":
                world.wait(8)
        if step == 100:
            world.restart()
        letters = orders.letters()
        assert orders.info()["soonest_expiry"] == min(filter(None, (m["death"]["expires_at"] for m in letters)), default=None)
