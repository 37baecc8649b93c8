"""What a person saw is what happens: the fence of a plan, and the moment that its ages count from, go with the request."""
import datetime

import pytest

from lib.client import at
from lib.jobs import Jobs, bury, counts


@pytest.fixture
def jobs(client):
    j = Jobs(client)
    yield j
    j.cancel_all()


def in_ms(time):
    return int(datetime.datetime.fromisoformat(time + "+00:00").timestamp() * 1000)


def dead(queue):
    return [m["id"] for m in queue.list(status="dead")]


@pytest.mark.parametrize("act", ["redrive", "discard", "purge"])
def test_a_job_takes_what_its_plan_showed(queue, jobs, act):
    first = bury(queue, 3)
    who = queue if act == "purge" else None
    start = getattr(jobs, act)
    fields = {} if who else {"queue": queue.name}
    plan = start(*filter(None, [who]), expect=200, dry_run=True, **fields)
    assert counts(plan, "selected", "remaining") == (3, 3) and [m["id"] for m in plan["examples"]] == first
    late = bury(queue, 2)
    job = jobs.read(start(*filter(None, [who]), fence=plan["fence"], **fields))
    assert (job["selected"], job["fence"], job["new_since"]) == (3, plan["fence"], 2)
    assert dead(queue) == late


def test_without_a_fence_all_that_is_dead_is_meant(queue, jobs):
    bury(queue, 3)
    jobs.plan(queue=queue.name)
    bury(queue, 2)
    assert jobs.read(jobs.discard(queue=queue.name))["selected"] == 5


def test_a_fence_that_is_still_to_come_is_no_promise(queue, jobs):
    bury(queue, 1)
    job = jobs.discard(queue=queue.name, fence=2**60)
    late = bury(queue, 1)
    assert jobs.read(job)["selected"] == 1 and job["fence"] < 2**60 and dead(queue) == late


def test_a_fence_of_nothing(queue, jobs):
    left = bury(queue, 2)
    assert jobs.read(jobs.discard(queue=queue.name, fence=0))["selected"] == 0
    assert dead(queue) == left


def test_ages_are_those_of_the_plan(queue, jobs):
    old = bury(queue, 2, now=at(0))
    young = bury(queue, 3, now=at(50))
    plan = jobs.plan(queue=queue.name, filter="age:>1m", now=at(61))
    assert plan["selected"] == 2 and plan["ages_from_ms"] == in_ms(at(61))
    shown = {"fence": plan["fence"], "ages_from_ms": plan["ages_from_ms"]}
    again = jobs.plan(queue=queue.name, filter="age:>1m", now=at(200), **shown)
    assert (again["selected"], again["ages_from_ms"]) == (2, plan["ages_from_ms"])
    job = jobs.discard(queue=queue.name, filter="age:>1m", now=at(200), **shown)
    assert jobs.read(job, now=at(200))["selected"] == 2
    assert dead(queue) == young and all(queue.read(i)["status"] == "discarded" for i in old)


@pytest.mark.parametrize("fields, field, code", [
    ({"fence": -1}, "fence", "out_of_range"),
    ({"fence": "12"}, "fence", "wrong_type"),
    ({"ages_from_ms": 0}, "ages_from_ms", "out_of_range"),
    ({"ages_from_ms": "2026-06-01"}, "ages_from_ms", "wrong_type"),
])
def test_wrong_fences(queue, jobs, fields, field, code):
    bury(queue, 1)
    reply = jobs.discard(queue=queue.name, expect=422, **fields)
    assert [(e["field"], e["code"]) for e in reply.json["errors"]] == [(field, code)]


# -- a queue with what is in it --------------------------------------------------------------------------------------------


def test_a_queue_is_deleted_as_it_was_shown(queue):
    bury(queue, 1)
    queue.enqueue("a")
    fence = queue.info()["fence"]
    queue.enqueue("b")
    path = f"{queue.path}?discard=true&fence="
    reply = queue.client.call("DELETE", path + str(fence))
    assert reply.status == 409 and "messages have arrived" in reply.json["detail"]
    assert queue.counts()["pending"] == 2
    fence = queue.info()["fence"]
    queue.succeed(queue.claim())  # less is no surprise
    assert queue.client.call("DELETE", path + str(fence)).status == 204


def test_another_queue_of_the_name_is_not_the_one_that_was_shown(queue):
    queue.enqueue("a", now=at(0))
    fence = queue.info()["fence"]
    assert queue.client.call("DELETE", f"{queue.path}?discard=true").status == 204
    queue.enqueue("b", now=at(5))
    assert queue.client.call("DELETE", f"{queue.path}?discard=true&fence={fence}").status == 409
