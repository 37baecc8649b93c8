"""When a redrive stops, waits or continues: late outages, runs of bad letters, pauses, and samples with open letters."""
import random

import pytest

from lib.redrive_scene import Scene

FAILURE = {"action": "fail", "permanent": True, "error": "x"}
KINDS = [{}, {"adaptive": True}, {"sample": 0, "rate": 100}]


@pytest.fixture
def scene(start):
    return Scene(start())


def letters(scene, count=2000):
    return [number for _ in range(count // 1000) for number in scene.letters(1000)]


def consume(scene, fails):
    """Works until the job has come to rest. `fails` gets a letter's id and the number of letters before it. Returns the ids."""
    ids = []
    while (messages := scene.queue.claim_many(25)) or scene.job("state")[0] not in ("stopped", "done"):
        if messages:
            scene.queue.settle([{"id": m["id"], **(FAILURE if fails(m["id"], len(ids) + i) else {"action": "succeed"})}
                                for i, m in enumerate(messages)])
            ids += [m["id"] for m in messages]
        else:
            scene.advance(1)
    return ids


@pytest.mark.parametrize("options", KINDS, ids=str)
def test_a_late_outage_stops_the_job(scene, options):
    letters(scene)
    scene.redrive(**options)
    consume(scene, lambda _, before: before >= 1620)
    state, died, reason = scene.job("state", "died_again", "stop_reason")
    assert state == "stopped" and died <= 250 and reason.startswith("recent letters failed")
    scene.restart()
    scene.resume()
    consume(scene, lambda *_: False)
    assert scene.job("state", "died_again") == ("done", died)


@pytest.mark.parametrize("order", ["block", "park"])
def test_a_late_outage_stops_the_job_of_an_ordered_queue(scene, order):
    scene.queue.put(order=order)
    for first in (0, 1000):
        scene.queue.batch([{"payload": "x", "key": str(first + i)} for i in range(1000)])
    scene.drain(error="Boom")
    scene.redrive()
    consume(scene, lambda _, before: before >= 1620)
    assert scene.job("state") == ("stopped",)


def test_a_late_partial_outage_stops_the_job(scene):
    letters(scene)
    scene.redrive()
    consume(scene, lambda _, before: before >= 1500 and before % 5 < 3)
    assert scene.job("state") == ("stopped",)


@pytest.mark.parametrize("options, first, end", [({}, 1000, 1200), *((kind, 1600, 1900) for kind in KINDS)], ids=str)
def test_a_late_run_of_bad_letters_does_not_stop_the_job(scene, options, first, end):
    bad = set(letters(scene)[first:end])
    scene.redrive(**options)
    consume(scene, lambda number, _: number in bad)
    assert scene.job("state", "died_again") == ("done", len(bad))


def test_scattered_failures_within_the_share_change_nothing(scene):
    ids = letters(scene)
    bad = set(random.Random(1).sample(ids[200:], 340))
    scene.redrive()
    assert consume(scene, lambda number, _: number in bad) == ids


def test_hopeless_letters_that_the_job_has_put_last_are_no_outage(scene):
    hopeless = set(scene.letters(300))
    scene.redrive(sample=0)
    scene.work("Boom")
    letters(scene)
    scene.redrive(adaptive=True)
    consume(scene, lambda number, _: number in hopeless)
    assert scene.job("state", "succeeded", number=2) == ("done", 2000)


@pytest.mark.parametrize("options", [*KINDS, {"queue": "dlq"}], ids=str)
def test_a_pause_that_begins_during_a_job_holds_it(scene, options):
    scene.client.queue("dlq").put()
    scene.queue.put(dead_target={"queue": "dlq"})
    scene.letters(500)
    scene.redrive(**options)
    scene.advance(1)
    scene.work(count=10)
    sent, = scene.job("sent")
    scene.queue.pause()
    scene.advance(100)
    scene.restart()
    scene.advance(100)
    assert sent < 500 and scene.job("sent", "waiting_for") == (sent, "a destination is paused")
    scene.queue.resume()
    consume(scene, lambda *_: False)
    assert scene.job("state", "succeeded") == ("done", 500)


def test_a_pause_in_the_millisecond_of_the_start_holds_the_job_and_its_workers_may_return_late(scene):
    scene.letters(500)
    scene.redrive()
    scene.work()
    scene.queue.pause()
    scene.advance(600)
    scene.queue.resume()
    scene.advance(30)
    assert scene.job("open") == (100,)


def test_pausing_the_dead_letter_queue_does_not_hold_a_job_that_empties_it(scene):
    scene.client.queue("dlq").put()
    scene.queue.put(dead_target={"queue": "dlq"})
    scene.letters(200)
    scene.redrive(queue="dlq")
    scene.client.queue("dlq").pause()
    assert len(scene.drain()) == 200


def test_a_sample_bypasses_a_later_pause_too(scene):
    scene.letters(200)
    scene.redrive(bypass_pause=True, rate=1)
    scene.queue.pause()
    for _ in range(15):
        scene.advance(1)
        scene.work()
    assert scene.job("succeeded", "open") == (10, 0)


@pytest.mark.parametrize("failed, succeeded, state", [(0, 7, "sampling"), (0, 8, "running"), (1, 7, "sampling"), (1, 8, "running")])
def test_a_sample_passes_once_its_open_letters_cannot_fail_it(scene, failed, succeeded, state):
    scene.letters(200)
    scene.redrive()
    if failed:
        scene.work("Boom", count=failed)
    scene.work(count=succeeded)
    assert scene.job("state") == (state,)


@pytest.mark.parametrize("option", ["hold", "bypass_pause"])
def test_a_sample_for_an_operator_waits_for_every_outcome(scene, option):
    scene.letters(200)
    if option == "bypass_pause":
        scene.queue.pause()
    scene.redrive(**{option: True})
    scene.work(count=9)
    assert scene.job("state") == ("sampling",) and len(scene.work()) == 1


def test_a_plan_counts_on_one_delivery_in_ten_behind_a_backlog(scene):
    scene.letters(300)
    scene.queue.batch([{"payload": "live"}] * 1000)
    for _ in range(50):
        messages = scene.queue.claim_many(6)
        scene.advance(1)
        scene.queue.settle([{"id": m["id"], "action": "succeed"} for m in messages])
    scene.queue.claim_many(6)
    assert 500 / 3 < scene.redrive(dry_run=True)["estimated_seconds"] < 500 * 3
    scene.drain()
    assert "estimated_seconds" not in scene.redrive(dry_run=True), "the consumers' capacity is unknown"
    assert 300 <= scene.redrive(dry_run=True, rate=1)["estimated_seconds"] < 330


@pytest.mark.parametrize("live, min_seconds", [(0, None), (50, 150), (900, None)])
def test_a_plan_gives_a_range_if_the_backlog_could_end_first(scene, live, min_seconds):
    scene.letters(100)
    assert scene.client.patch("/queues/orders", {"max_rate": 1}).status == 200
    if live:
        scene.queue.batch([{"payload": "live"}] * live)
    plan = scene.redrive(dry_run=True)
    assert (plan.get("estimated_min_seconds"), plan.get("estimated_seconds")) == (min_seconds, 1000 if live else None)
