"""Letters that are sent again into a queue that is busy, full, or gone: they get their turn, and take nobody's place."""
import json

import pytest

from lib.client import at
from lib.jobs import Jobs, bury, counts, finish


@pytest.fixture
def jobs(client):
    j = Jobs(client)
    yield j
    j.cancel_all()


def warnings(job):
    return [w["code"] for w in job["warnings"]]


def test_one_in_ten_when_the_queue_never_runs_empty(queue, jobs):
    ids = bury(queue, 3)
    queue.batch([{"payload": "live"}] * 60)
    jobs.redrive(queue=queue.name)
    assert not set(finish(queue, n=20, now=at(0))) & set(ids)  # they wait for a second at first
    assert [i in ids for i in finish(queue, n=30, now=at(2))].count(True) == 3


def test_the_time_to_live_begins_when_a_worker_has_it(queue, jobs):
    queue.put(ttl_seconds=10)
    [mid] = bury(queue, 1)
    job = jobs.redrive(queue=queue.name)
    assert queue.read(mid, now=at(60))["status"] == "pending"
    m = queue.claim(now=at(60))
    assert m["id"] == mid
    queue.release(m, now=at(61))
    assert queue.read(mid, now=at(69))["status"] == "pending"
    assert queue.read(mid, now=at(71))["reason"] == "expired"
    assert counts(jobs.read(job, now=at(71)), "state", "died_again") == ("done", 1)


def test_a_full_queue_keeps_room_for_live_messages(queue, jobs):
    ids = bury(queue, 50)
    queue.put(max_messages=20)
    job = jobs.redrive(queue=queue.name, sample=0, stop_if=None)
    job = jobs.read(job)
    assert counts(job, "open", "remaining") == (2, 48) and warnings(job) == ["no_room"]
    assert queue.name in job["warnings"][0]["message"]
    queue.batch([{"payload": "live"}] * 18)  # nobody is refused for their sake
    queue.client.call("POST", queue.path + "/messages", {"payload": "one too many"})
    seconds, done = 1, []
    while len(done) < 68:
        done += finish(queue, now=at(seconds))
        seconds += 1
        jobs.read(job, now=at(seconds))
        assert seconds < 100, done
    job = jobs.read(job, now=at(seconds))
    assert counts(job, "state", "succeeded") == ("done", 50) and warnings(job) == [] and set(ids) < set(done)


def test_each_goes_home(queue, jobs):
    """One dead-letter queue for several: each letter knows where it came from."""
    graves = queue.client.queue(queue.name + ".failed")
    graves.put()
    homes = [queue.client.queue(f"{queue.name}.{n}") for n in "ab"]
    for home in homes:
        home.put(dead_target={"queue": graves.name})
        home.enqueue(home.name)
        home.fail(home.claim(), permanent=True)
        graves.fail(graves.claim(), permanent=True)
    [own] = bury(graves, 1)
    homes[1].client.call("DELETE", homes[1].path)
    job = jobs.read(jobs.redrive(queue=graves.name, home=True, sample=0))
    assert job["home"] is True and job["skipped_by"] == {"homeless": 1}
    assert homes[0].claim()["payload"] == homes[0].name
    assert graves.claim()["id"] == own
    assert [m["payload"] for m in graves.list(status="dead")] == [homes[1].name]
    assert jobs.redrive(queue=graves.name, home=True, to=homes[0].name, expect=422).json["errors"][0]["field"] == "home"


@pytest.mark.parametrize("patch, small, large", [
    (None, "sent", "too_large"),
    ({"op": "set", "path": "header.a", "value": 1}, "sent", "too_large"),
    ({"op": "remove", "path": "payload.text"}, "sent", "sent"),
    ({"op": "set", "path": "payload.more", "value": "x" * 100}, "too_large", "too_large"),
])
def test_what_never_fits_is_skipped(queue, jobs, patch, small, large):
    """It would wait for ever, and those behind it. What counts is what is sent: a patch may cut it, or have it grow."""
    fates = {"x" * 100: large, "x": small}
    for text in fates:
        queue.enqueue(json.dumps({"text": text}))
        queue.fail(queue.claim(), permanent=True)
    queue.put(max_bytes=100)
    job = jobs.redrive(queue=queue.name, sample=0, **({"patch": [patch]} if patch else {}))
    for _ in range(list(fates.values()).count("sent")):
        jobs.read(job)
        queue.succeed(queue.claim())
    job = jobs.read(job)
    skipped = list(fates.values()).count("too_large")
    assert job["skipped_by"] == ({"too_large": skipped} if skipped else {}) and warnings(job) == []
    assert counts(job, "state", "succeeded") == ("done", 2 - skipped)
