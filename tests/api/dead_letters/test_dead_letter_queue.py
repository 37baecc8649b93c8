"""What people do with letters that their queue sent on to another one, where they lie."""
import pytest

from lib.jobs import Jobs


@pytest.fixture
def shop(world):
    """A queue with a dead-letter queue, and how its messages die."""
    class Shop:
        dlq = world.queue()
        orders = world.queue()
        jobs = Jobs(world.client)

        def die(self, payload="x", error="late", **fields):
            self.orders.enqueue(payload)
            return self.orders.fail(self.orders.claim(worker="w", worker_version="7"), error=error, permanent=True, **fields)["id"]

    s = Shop()
    s.dlq.put()
    s.orders.put(dead_target={"queue": s.dlq.name})
    yield s
    s.jobs.cancel_all()


def test_it_is_listed_and_grouped_where_it_lies(shop, world):
    ids = [shop.die(error=f"took {n} ms", error_class="Timeout") for n in (5, 7)] + [shop.die(error_class="Refused")]
    world.restart()
    assert [m["id"] for m in shop.dlq.letters("error:Timeout", order="oldest")] == ids[:2] and shop.orders.letters() == shop.dlq.letters()
    m = shop.dlq.letters("error:Refused")[0]
    assert (m["status"], m["reason"], m["origin_queue"]) == ("pending", "permanent", shop.orders.name)
    assert m["death"]["origin"]["queue"] == shop.orders.name and m["death"]["worker_version"] == "7"
    assert sorted((g["count"], g["error_class"], g["total"]) for g in shop.dlq.groups()) == [(1, "Refused", 1), (2, "Timeout", 2)]
    assert shop.orders.groups() == shop.dlq.groups()
    info = shop.dlq.info()
    assert (info["moved_letters"], info["groups"], info["deaths_total"], info["counts"]["ready"]) == (3, 2, 0, 3)


def test_a_worker_has_it_alone(shop):
    mid = shop.die()
    c = shop.dlq.claim()
    assert c["id"] == mid and shop.dlq.letters() == []
    [g] = shop.dlq.groups()
    assert (g["count"], g["open"]) == (0, 1)
    for verb, fields in ((shop.dlq.replay, {}), (shop.dlq.discard, {}), (shop.dlq.edit, {"payload": "y"})):
        assert "only a dead letter" in verb(mid, expect=409, **fields)["detail"]
    assert shop.jobs.redrive(queue=shop.dlq.name)["selected"] == 0
    shop.dlq.release(c)
    assert [m["id"] for m in shop.dlq.letters()] == [mid]
    shop.dlq.succeed(shop.dlq.claim())
    assert shop.dlq.groups() == [] and shop.dlq.info()["moved_letters"] == 0


def test_a_worker_is_faster_than_the_job(shop, world):
    first, second = shop.die(), shop.die()
    job = shop.jobs.redrive(queue=shop.dlq.name, rate=0.001, sample=0)
    c = shop.dlq.claim()
    assert {first, second} == {c["id"], shop.orders.claim()["id"]}
    job = shop.jobs.read(job)
    assert (job["sent"], job["remaining"], job["skipped_by"], job["home"]) == (1, 0, {"taken": 1}, True)
    assert shop.dlq.claim_many(5) == []


def test_each_goes_home_or_to_a_queue(shop, world):
    other = world.queue(dead_target={"queue": shop.dlq.name})
    here = shop.die()
    there = other.enqueue("y")["id"]
    other.fail(other.claim(), permanent=True)
    shop.jobs.read_sent(shop.jobs.redrive(queue=shop.dlq.name))
    assert (shop.orders.claim()["id"], other.claim()["id"]) == (here, there)
    named, third = shop.die(), world.queue()
    third.put()
    shop.jobs.read_sent(shop.jobs.redrive(queue=shop.dlq.name, to=third.name))
    assert third.claim()["id"] == named


def test_its_first_queue_is_gone(shop):
    mid = shop.die()
    shop.orders.delete()
    assert shop.dlq.replay(mid, expect=409)["title"] == "origin gone"
    assert shop.jobs.read_sent(shop.jobs.redrive(queue=shop.dlq.name))["skipped_by"] == {"homeless": 1}
    assert [m["id"] for m in shop.dlq.letters()] == [mid]


def test_one_by_one(shop, world):
    replayed, edited, discarded = shop.die("1"), shop.die("2"), shop.die("3")
    assert shop.dlq.replay(replayed)["queue"] == shop.orders.name
    copy = shop.dlq.edit(edited, payload="two")
    assert (copy["queue"], copy["payload"], copy["parent_id"]) == (shop.orders.name, "two", edited)
    assert shop.dlq.read(edited)["edited_to"] == copy["id"]
    assert shop.dlq.discard(discarded)["status"] == "discarded"
    assert [m["id"] for m in shop.dlq.letters()] == [edited]
    world.restart()
    assert shop.dlq.undiscard(discarded)["status"] == "pending" and len(shop.dlq.letters()) == 2
    shop.jobs.purge(shop.dlq, reason="test")
    assert shop.dlq.letters() == [] and shop.dlq.counts()["pending"] == 0


def test_how_long_it_has_been_dead(shop, world):
    shop.die()
    world.wait(60)
    info = shop.dlq.info()
    assert info["oldest_death"] == world.time(-60) and info["soonest_expiry"] is None


def test_it_can_be_taken_to_another_queue(shop, world):
    shop.die("x", error_class="Timeout")
    [m] = shop.dlq.letters(attempts="yes", exact="yes")
    there = world.queue()
    assert world.client.take_in(there.name, [{**m, "id": 2**40}]) == {"imported": 1, "known": 0}
    assert there.read(2**40)["status"] == "dead" and there.read(2**40)["origin_queue"] == shop.orders.name
