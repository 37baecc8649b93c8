"""Messages that wait are taken back, by id or by filter, on record; and hurried."""
import pytest

from lib.client import at
from lib.jobs import Jobs, bury, counts, finish


@pytest.fixture
def jobs(client):
    j = Jobs(client)
    yield j
    j.cancel_all()


def delete(queue, mid, expect=200, query="", **more):
    reply = queue.client.call("DELETE", f"{queue.path}/messages/{mid}{query}", **more)
    assert reply.status == expect, reply
    return reply.json


def cancel(jobs, of, expect=202, now=at(0), **fields):
    return jobs._start("discards", of.path + "/cancel", expect, fields, now, None)


def waiting(queue):
    """One of each kind: scheduled, ready, between retries, behind the head of its key."""
    a = queue.enqueue("scheduled", delay_seconds=86400)["id"]
    b = queue.enqueue("retry")["id"]
    queue.fail(queue.claim(), error="boom", error_class="Boom")
    return [a, b, queue.enqueue("ready")["id"]]


def test_each_that_waits(queue):
    for mid in waiting(queue):
        m = delete(queue, mid, query="?why=duplicate&reason=order+cancelled", headers={"Nixie-Actor": "ann"})
        assert (m["status"], m["reason"], m["discarded"]["reason"]) == ("discarded", "manual", "duplicate")
        line = queue.client.call("GET", f"{queue.path}/messages/{mid}/attempts").json["attempts"][-1]
        assert (line["event"], line["actor"], line["error"]) == ("discarded", "ann", "order cancelled")
    assert queue.claim(now=at(100000)) is None
    q = queue.info()
    assert (q["counts"]["pending"], q["conservation"]["discarded_total"], q["deaths_total"]) == (0, 3, 0)
    entries = queue.client.call("GET", "/audit?order=newest&limit=3&action=cancel").json["entries"]
    assert [(e["actor"], e["reason"], e["result"]) for e in entries] == [("ann", "order cancelled", "duplicate")] * 3


def test_what_does_not_wait(queue):
    queue.enqueue("x")
    m = queue.claim()
    assert "only a waiting message" in delete(queue, m["id"], 409)["detail"]
    queue.fail(m, permanent=True)
    assert "is dead" in delete(queue, m["id"], 409)["detail"]
    delete(queue, 999999999, 404)
    delete(queue, m["id"], 422, "?why=because")


def test_the_next_of_a_key_goes_when_its_head_is_taken_back(queue):
    queue.put(order="park")
    a, b = (queue.enqueue(p, key="k")["id"] for p in "ab")
    delete(queue, a)
    assert queue.claim()["id"] == b


def test_taken_back_is_not_lost(queue):
    [a, b, _] = waiting(queue)
    for mid in (a, b):
        delete(queue, mid)
        assert queue.act(mid, "undiscard")["status"] == "dead"  # nothing happens by itself
    found = queue.client.call("GET", f"/dead?q=reason:manual&queue={queue.name}").json
    assert found["count"] == 2
    assert queue.replay(a)["status"] == "pending" and queue.claim()["id"] == a


def test_hurry(queue):
    [a, b, c] = waiting(queue)
    queue.succeed(queue.claim())
    assert queue.claim() is None
    for mid in (a, b):
        assert queue.act(mid, "hurry")["status"] == "pending"
        assert queue.claim()["id"] == mid
    queue.act(a, "hurry", expect=409)
    assert queue.client.call("GET", "/audit?order=newest&limit=1").json["entries"][0]["action"] == "hurry"


def test_many_by_a_filter(queue, jobs):
    items = [{"payload": f'{{"order": {n % 3}}}', "delay_seconds": n % 2} for n in range(3000)]
    ids = sum((queue.batch(items[n:n + 1000])["ids"] for n in range(0, 3000, 1000)), [])
    held = queue.claim()
    plan = cancel(jobs, queue, 200, filter="payload.order:1", dry_run=True)
    assert plan["kind"] == "cancel" and plan["remaining"] == plan["selected"] > 0 and len(plan["examples"]) == 3
    queue.enqueue('{"order": 1}')  # after the plan
    job = cancel(jobs, queue, filter="payload.order:1", fence=plan["fence"], reason="shop closed")
    assert counts(jobs.read(job), "state", "discarded", "why") == ("done", 1000, "obsolete")
    assert queue.counts()["pending"] == 2000 and held["id"] == ids[0]
    assert job["id"] in [j["id"] for j in jobs.list("discards")]
    assert queue.read(ids[1])["job"] == job["id"]


def test_all_that_waits(queue, jobs):
    bury(queue, 2)
    ids = sum((queue.batch([{"payload": "x"}] * 500)["ids"] for _ in range(5)), [])
    plan = cancel(jobs, queue, 200, all=True, dry_run=True)
    assert (plan["selected"], plan["complete"]) == (2500, True)
    job = jobs.read(cancel(jobs, queue, all=True))
    assert counts(job, "state", "selected", "discarded") == ("done", 2500, 2500)
    assert queue.counts()["dead"] == 2 and queue.read(ids[-1])["status"] == "discarded"


@pytest.mark.parametrize("way", ["replay", "redrive", "given back since"])
def test_letters_that_are_sent_again_after_the_plan_stay(queue, jobs, way):
    """They are older than what the plan showed, and keep their ids."""
    [letter] = bury(queue, 1)
    shown = queue.enqueue("shown")["id"]
    plan = cancel(jobs, queue, 200, all=True, dry_run=True)
    assert plan["selected"] == 1
    if way == "redrive":
        jobs.read(jobs.redrive(queue=queue.name, now=at(60)))
    else:
        queue.act({"id": letter}, "replay", now=at(60))
    if way == "given back since":
        queue.release(queue.claim(now=at(60)), now=at(61))
    fields = {"all": True, "fence": plan["fence"], "ages_from_ms": plan["ages_from_ms"], "now": at(90)}
    again = cancel(jobs, queue, 200, dry_run=True, **fields)
    job = jobs.read(cancel(jobs, queue, **fields))
    assert (again["selected"], job["discarded"]) == (1, 1)
    assert queue.read(shown)["status"] == "discarded" and queue.read(letter)["status"] == "pending"


def test_one_that_a_redrive_sent(queue, jobs):
    bury(queue, 2)
    redrive = jobs.redrive(queue=queue.name)
    jobs.read(redrive)
    jobs.read(cancel(jobs, queue, all=True))
    assert counts(jobs.read(redrive), "state", "discarded") == ("done", 2)
    assert finish(queue) == []


@pytest.mark.parametrize("body, field, code", [
    ({}, "filter", "required"),
    ({"filter": ""}, "filter", "bad_filter"),
    ({"filter": "reason:expired"}, "filter", "bad_filter"),
    ({"all": True, "why": "because"}, "why", "out_of_range"),
    ({"all": True, "queue": "q"}, "queue", "unknown_field"),
])
def test_wrong_requests(queue, jobs, body, field, code):
    queue.enqueue("x")
    reply = cancel(jobs, queue, 422, **body)
    assert [(e["field"], e["code"]) for e in reply.json["errors"]] == [(field, code)]
