"""Parking a key by hand: nobody gets its messages, all others flow, and nothing is lost."""
import pytest

from lib.client import at
from lib.guards import Waiting, brakes, claim_ids, dies_alone, fail_next

ORDERS = ("none", "block", "park", "batch")


@pytest.fixture(params=ORDERS)
def queue(request, world):
    return world.queue(order=request.param, backoff={"kind": "fixed", "base_seconds": 0})


def send(queue, keys):
    return queue.batch([{"payload": k, "key": k} for k in keys])["ids"]


def run_through(queue):
    went = []
    while (m := queue.claim()) is not None:
        queue.succeed(m)
        went.append(m["id"])
    return went


def test_the_others_flow_and_it_goes_on_in_order(world, queue):
    a1, b1, a2 = send(queue, "ABA")
    world.client.actor = "ann"
    [k] = queue.park("A", reason="ticket 812")
    assert k == {"key": "A", "since": world.time(), "by": "ann", "reason": "ticket 812", "messages": 2}
    a3, b2 = send(queue, "AB")
    world.restart()
    assert queue.parked() == [{**k, "messages": 3}] and queue.info()["keys_parked_by_hand"] == 1
    counts = queue.counts()
    assert (counts["parked"], counts["held"] + counts["ready"]) == (3, 2) and queue.info()["parked_keys"] == 0
    assert [queue.read(m)["status"] for m in (a1, a2, a3, b1)] == ["parked"] * 3 + ["pending"]
    assert [m["id"] for m in queue.list(status="parked")] == [a1, a2, a3]
    assert run_through(queue) == [b1, b2]
    assert queue.unpark("A") == [] and "keys_parked_by_hand" not in queue.info()
    world.restart()
    assert run_through(queue) == [a1, a2, a3]


def test_what_is_in_work_is_finished_or_comes_back_parked(queue):
    a, b = send(queue, "AB")
    [first, second] = claim_ids(queue, 2)
    queue.park("A")
    queue.park("B")
    queue.succeed(first)
    queue.fail(second, error="boom")
    assert (first, second) == (a, b) and queue.read(b)["status"] == "parked"
    assert run_through(queue) == []
    queue.unpark("B")
    assert run_through(queue) == [b]


def test_who_waits_gets_it_when_it_is_unparked(live_queue):
    """Not before: the enqueue wakes nobody."""
    live_queue.put()
    live_queue.park("A")
    m = live_queue.enqueue("x", key="A")
    assert "claimed" in brakes(live_queue)

    class World:
        server = live_queue.client.server
    waiting = Waiting(World, live_queue)
    live_queue.client.get("/healthz")
    live_queue.unpark("A")
    assert waiting.ends() == [m["id"]]


def test_a_dead_letter_and_a_person_hold_it_each(world):
    queue = world.queue(order="park", max_retries=1)
    a1, a2 = send(queue, "AA")
    dies_alone(queue)
    queue.park("A")
    queue.replay({"id": a1})
    assert queue.info()["parked_keys"] == 0 and queue.counts()["parked"] == 2
    queue.unpark("A")
    dies_alone(queue)
    assert queue.info()["parked_keys"] == 1 and queue.counts()["parked"] == 1
    queue.park("A")
    queue.unpark("A")
    assert queue.claim() is None
    queue.replay({"id": a1})
    assert run_through(queue) == [a1, a2]


def test_letters_that_are_redriven_wait(world):
    queue = world.queue(max_retries=1)
    send(queue, "AAB")
    fail_next(queue, 3)
    queue.park("A")
    job = world.client.post("/redrives", {"queue": queue.name, "all": True}).json
    world.client.get("/queues")
    assert queue.counts()["parked"] == 2 and len(run_through(queue)) == 1
    queue.unpark("A")
    assert len(run_through(queue)) == 2
    assert world.client.get(f"/redrives/{job['id']}").json["succeeded"] == 3


def test_parked_ones_can_be_taken_back_and_expire(world, queue):
    a, b = queue.batch([{"payload": "x", "key": "A", "ttl_seconds": 60}, {"payload": "y", "key": "A"}])["ids"]
    queue.park("A")
    world.wait(61)
    assert queue.read(a)["reason"] == "expired"
    assert queue.client.call("DELETE", f"{queue.path}/messages/{b}").status == 200
    assert queue.parked()[0]["messages"] == 0


def test_parking_again_takes_the_new_actor_and_reason(world, queue):
    world.client.actor = "ann"
    since = queue.park("A", reason="one")[0]["since"]
    world.client.actor = "bob"
    world.wait(5)
    assert queue.park("A")[0] == {"key": "A", "since": since, "by": "bob", "reason": None, "messages": 0}
    queue.park("B")
    assert [k["key"] for k in queue.parked()] == ["A", "B"]
    queue.unpark("A")
    assert [k["key"] for k in queue.unpark("A")] == ["B"], "unparking what is not parked is fine"


def test_both_are_on_the_audit(client, queue):
    queue.client.actor = "ann"
    queue.park("cust/7", reason="why")
    queue.unpark("cust/7", reason="because")
    entries = queue.client.audit(queue=queue.name)[-2:]
    assert [(e["action"], e["actor"], e["reason"], e["result"]) for e in entries] == [
        ("key_parked", "ann", "why", "cust/7"), ("key_unparked", "ann", "because", "cust/7")]


def test_it_ends_with_its_queue(queue):
    queue.park("A")
    queue.delete()
    m = queue.enqueue("x", key="A")
    assert queue.parked() == [] and queue.claim()["id"] == m["id"]


@pytest.mark.parametrize("verb", ["park", "unpark"])
def test_bad_requests(client, verb):
    queue = client.queue("bad-parking-" + verb)
    path = f"{queue.path}/{verb}"
    assert client.post(path, {"key": "A"}).status == 404 and client.get(queue.path + "/parked").status == 404
    queue.put()
    for body, field in (({}, "key"), ({"key": ""}, "key"), ({"key": 7}, "key"), ({"key": "x" * 256}, "key"), ([], "body"),
                        ({"key": "A", "reason": "x" * 1025}, "reason"), ({"key": "A", "nope": 1}, "nope")):
        reply = client.post(path, body)
        assert reply.status == 422 and reply.error()[0] == field, (body, reply)
    assert client.get(queue.path + "/parked?nope=1").status == 422
    assert queue.parked() == []


def test_the_metric(client):
    queue = client.queue("parked-metric")
    queue.put()
    queue.park("A")
    assert 'nixie_keys_parked_by_hand{queue="parked-metric"} 1' in client.get("/metrics").body.decode()


def test_there_is_a_limit(client):
    queue = client.queue("many-parked")
    queue.put()
    for i in range(100):
        queue.park(f"k{i}", now=at(0))
    reply = client.post(queue.path + "/park", {"key": "one more"})
    assert reply.status == 409 and "too many parked keys" in reply.json["title"]
    queue.unpark("k0")
    queue.park("one more")
