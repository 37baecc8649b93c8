"""A worker gets the messages of a claim again when its reply was lost."""
import concurrent.futures
import contextlib

import pytest

from lib.client import T0, Client, at
from lib.observe import eventually
from lib.storage import SMALL, compact_past
from release.checkpoints import write_checkpoint


def post(queue, action, body, headers, **more):
    reply = queue.client.post(f"{queue.path}/{action}", body, headers=headers, **more)
    assert reply.status == 200, reply
    return reply.json


def claim(queue, claim_id, count=10, **fields):
    return post(queue, "claim", {"count": count, **fields}, {"Nixie-Claim": claim_id})["messages"]


def reclaim(queue, claim_id, **more):
    reply = post(queue, "settle", {"items": []}, {"Nixie-Reclaim": claim_id}, **more)
    assert reply["reclaimed"] is True
    return reply["messages"]


def deliveries(messages):
    return [(m["id"], m["attempt"], m["lease"], m["payload"]) for m in messages]


def fill(queue, count, **fields):
    queue.batch([{"payload": str(n), **fields} for n in range(count)])


def test_a_reclaim_returns_the_same_deliveries_and_uses_no_attempt(queue):
    queue.put(max_deliveries=1)
    fill(queue, 5)
    lost, other = claim(queue, "lost", 2), claim(queue, "other", 2)
    for _ in range(2):
        assert deliveries(reclaim(queue, "lost")) == deliveries(lost)
    assert deliveries(reclaim(queue, "other")) == deliveries(other)
    assert (queue.counts()["processing"], queue.counts()["pending"]) == (4, 1)
    done = queue.succeed(lost[0])
    assert (done["deliveries"], done["retry_count"]) == (1, 0)
    assert deliveries(reclaim(queue, "lost")) == deliveries(lost[1:])


@pytest.mark.parametrize("header", ["Nixie-Claim", "Nixie-Reclaim"])
@pytest.mark.parametrize(("action", "body"), [("claim", {}), ("claim", {"count": 1}), ("settle", {"items": [], "claim": {"count": 1}})])
def test_each_form_of_a_claim_can_be_repeated(queue, action, body, header):
    fill(queue, 2)
    first = post(queue, action, body, {"Nixie-Claim": "a"})
    assert "reclaimed" not in first
    assert post(queue, action, body, {header: "a"}) == {**first, "reclaimed": True}
    assert queue.counts()["processing"] == 1


def test_an_id_belongs_to_its_queue(client, queue):
    other = client.queue(queue.name + "-other")
    fill(queue, 1)
    assert claim(queue, "a")
    assert reclaim(other, "a") == []


def test_a_claim_that_arrives_after_its_reclaim_takes_nothing(queue):
    fill(queue, 1)
    assert reclaim(queue, "late") == []
    assert claim(queue, "late", wait_seconds=20) == []
    assert len(claim(queue, "next")) == 1


@pytest.mark.parametrize("repeat", [reclaim, lambda queue, claim_id: claim(queue, claim_id, wait_seconds=20)], ids=["reclaim", "claim"])
def test_a_repetition_ends_the_waiting_claim(live, live_queue, repeat):
    with contextlib.closing(Client(live)) as other, concurrent.futures.ThreadPoolExecutor() as pool:
        poll = pool.submit(claim, other.queue(live_queue.name), "a", wait_seconds=20)
        eventually(lambda: any(w["state"] == "waiting" and w["queue"] == live_queue.name
                               for w in live_queue.client.get("/workers").json["workers"]))
        assert repeat(live_queue, "a") == []
        fill(live_queue, 1)
        assert poll.result() == []
    assert live_queue.counts()["pending"] == 1


@pytest.mark.parametrize("is_retry", [False, True])
@pytest.mark.parametrize("policy", [{}, {"max_attempt_seconds": 40}])
def test_the_lease_and_the_time_limit_start_again(queue, policy, is_retry):
    queue.put(**policy)
    fill(queue, 1)
    if is_retry:
        queue.release(queue.claim())
    claim(queue, "a", lease_seconds=30)
    for seconds in 25, 50:
        [message] = reclaim(queue, "a", now=at(seconds))
        assert message["lease_expires_at"] == at(seconds + 30)
    history = str(queue.attempts(message, now=at(50)))
    assert history.count("'claimed'") == 1 + is_retry and "fingerprint" not in history


def test_a_worker_that_never_gets_the_reply_loses_the_lease(queue):
    fill(queue, 1)
    claim(queue, "a", lease_seconds=30)
    leases = [[m["lease_expires_at"] for m in reclaim(queue, "a", now=at(seconds))] for seconds in (10, 20, 30, 40, 61)]
    assert leases == [[at(40)], [at(50)], [at(60)], [at(60)], []]


def test_a_later_delivery_to_another_worker_is_not_reclaimed(queue):
    fill(queue, 1)
    claim(queue, "a", lease_seconds=30)
    assert reclaim(queue, "a", now=at(31)) == []
    assert queue.claim(now=at(600))["attempt"] == 2
    assert reclaim(queue, "a", now=at(600)) == []


def test_a_claim_outlasts_many_later_ones(queue):
    fill(queue, 42)
    first, last = claim(queue, "long", 2)
    queue.succeed(last)
    for n in range(40):
        queue.succeed(claim(queue, str(n), 1)[0])
    assert deliveries(reclaim(queue, "long")) == deliveries([first])


@pytest.mark.parametrize("stored_in", ["log", "compacted log", "checkpoint"])
def test_claims_survive_a_kill(start, stored_in):
    server = start(*SMALL, test_clock=False)
    with contextlib.closing(Client(server)) as client:
        queue = client.queue("orders")
        fill(queue, 400)
        queue.release(queue.claim())
        lost, resent = claim(queue, "lost", 300), claim(queue, "resent", 3)
        assert [m["attempt"] for m in lost[:2]] == [2, 1]
        if stored_in == "compacted log":
            compact_past(server, 1)
        elif stored_in == "checkpoint":
            write_checkpoint(server, client)
        client.close()
        server.restart(kill=True)
        assert stored_in != "checkpoint" or "and a checkpoint" in server.stderr()
        assert deliveries(claim(queue, "resent", 3)) == deliveries(resent)
        assert deliveries(reclaim(queue, "lost")) == deliveries(lost)
        assert queue.counts()["processing"] == 303


def test_a_batch_of_one_key_keeps_its_order_after_a_restart(start):
    server = start()
    with contextlib.closing(Client(server, now=T0)) as client:
        queue = client.queue("orders")
        queue.put(order="batch")
        fill(queue, 3, key="k")
        first = queue.claim()
        queue.fail(first, permanent=True)
        queue.replay(first)
        lost = claim(queue, "lost")
        assert len(lost) == 3
        client.close()
        server.restart()
        assert deliveries(reclaim(queue, "lost")) == deliveries(lost)
