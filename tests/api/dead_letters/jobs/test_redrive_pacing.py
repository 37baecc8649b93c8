"""Adaptive redrives: the sample, the window, stopped jobs, and probes for a deployment."""
import collections

import pytest

from lib.redrive_scene import Scene


@pytest.fixture
def scene(start):
    return Scene(start(), adaptive=True)


def test_the_window_doubles_and_a_relapse_stops_the_job(scene):
    scene.letters(500)
    scene.redrive()
    assert [len(scene.work()) for _ in range(2)] == [10, 20]
    scene.advance(100)
    assert scene.job("window", "open", "waiting_for") == (40, 40, "a destination has no active consumer")
    scene.work("Boom")
    assert scene.job("state", "open") == ("sampling", 10)
    scene.restart()
    scene.work("Boom")
    assert scene.job("state", "window", "remaining") == ("stopped", 10, 420)


def test_after_too_many_failures_the_job_visibly_waits_for_its_open_letters(scene):
    scene.letters(500)
    scene.redrive()
    scene.work()
    scene.work("Boom", count=15)
    assert scene.job("sent", "waiting_for") == (30, "the consumers have not finished the letters that were sent")


def test_the_stop_reason_gets_the_final_figures(scene):
    scene.letters(200)
    scene.redrive()
    scene.drain(error="Boom", count=4)
    assert scene.job("stop_reason")[0].startswith("10 of 10 died again")


def test_the_estimate_follows_the_consumer(scene):
    scene.letters(500)
    scene.redrive()
    for _ in range(20):
        scene.advance(1)
        scene.work(count=5)
    assert 60 <= scene.job("estimated_seconds")[0] <= 100


def test_the_estimate_ignores_growth_that_gains_no_speed(scene):
    scene.queue.put(order="block")
    scene.letters(200, key="a")
    scene.letters(1, key="b")
    scene.redrive()
    for _ in range(35):
        scene.advance(1)
        scene.work()
    assert 140 <= scene.job("estimated_seconds")[0] <= 190


def test_a_job_that_waits_for_retries_says_so_and_has_no_estimate(scene):
    scene.queue.put(backoff={"kind": "fixed", "base_seconds": 600})
    scene.letters(200)
    scene.redrive()
    scene.advance(1)
    scene.work()
    scene.queue.settle([{"id": m["id"], "action": "fail", "error": "x"} for m in scene.queue.claim_many(100)])
    scene.advance(30)
    assert scene.job("waiting_for", "estimated_seconds") == ("letters that were sent are waiting for a retry or a delay", None)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("error, result", [(None, ("done", 200, 0)), ("Boom", ("stopped", 100, 35))])
def test_a_destination_without_a_consumer_is_reported_and_set_aside(scene, error, result, restarts):
    scene.client.queue("dlq").put()
    for name in ("abandoned", "orders"):
        scene.queue = scene.client.queue(name)
        scene.queue.put(dead_target={"queue": "dlq"})
        scene.letters(100)
    scene.redrive(queue="dlq")
    scene.advance(100)
    scene.work()
    assert scene.job("open", "waiting_for") == (5, "a destination has no active consumer")
    scene.advance(60)
    assert len(scene.drain()) == 95
    if restarts:
        scene.restart()
        scene.advance(61)
    assert scene.job("open", "waiting_for") == (5, "a destination has no active consumer")
    scene.drain(error=error, queue=scene.client.queue("abandoned"))
    assert scene.job("state", "succeeded", "died_again") == result


def test_the_window_stops_growing_when_every_key_is_busy(scene):
    scene.queue.put(order="block")
    scene.queue.batch([{"payload": "x", "key": key} for key in "abc" * 100])
    scene.drain(error="Boom")
    scene.redrive()
    assert [len(scene.work()) for _ in range(60)][10:] == [3] * 50
    assert scene.job("open")[0] < 50


def test_the_window_grows_to_reach_an_idle_key(scene):
    scene.queue.put(order="block")
    scene.queue.batch([{"payload": "x", "key": key} for key in "a" * 80 + "b" * 80])
    scene.drain(error="Boom")
    scene.redrive()
    assert [len(scene.work()) for _ in range(45)][-1] == 2


@pytest.mark.parametrize("target", [None, {"queue": "dlq"}])
@pytest.mark.parametrize("cause", ["Boom", "Malformed"])
@pytest.mark.parametrize("older", [0, 1, 12])
def test_a_few_hopeless_old_letters_do_not_stop_the_rest(scene, cause, target, older):
    scene.client.queue("dlq").put()
    scene.queue.put(dead_target=target)
    if older:
        scene.letters(older)
    hopeless = scene.letters(30, cause)
    scene.letters(470 - older)
    scene.redrive()
    scene.drain_failing(hopeless)
    assert scene.job("state", "succeeded", "died_again") == ("done", 470, 30)


def test_the_sample_covers_causes_and_ages(scene):
    small, large, late = scene.letters(20, "Small"), scene.letters(600, "Large"), scene.letters(300, "Late")
    scene.redrive()
    sample = {m["id"] for m in scene.work()}
    assert [len(sample & set(ids)) for ids in (small, large[:300], large[300:], late)] == [1, 3, 3, 3]


def test_letters_that_were_redriven_before_go_last(scene):
    old = scene.letters(30)
    scene.redrive()
    scene.work("Boom")
    new = scene.letters(150)
    scene.redrive()
    assert {m["id"] for _ in range(4) for m in scene.work()} == set(new)
    assert [m["id"] for m in scene.drain()] == old


@pytest.mark.parametrize("target", [None, {"queue": "dlq"}])
def test_the_sample_keeps_the_order_of_each_key(scene, target):
    scene.client.queue("dlq").put()
    scene.queue.put(order="block", dead_target=target)
    expected, received = {key: scene.letters(8, key=key) for key in "abc"}, collections.defaultdict(list)
    scene.redrive(sample=6)
    for m in scene.drain():
        received[m["key"]].append(m["id"])
    assert received == expected


def test_the_sample_is_not_parked_behind_a_letter_of_its_own_job(scene):
    scene.client.queue("dlq").put()
    for name, order, count in (("ledger", "park", 1), ("orders", "none", 30)):
        scene.queue = scene.client.queue(name)
        scene.queue.put(order=order, dead_target={"queue": "dlq"})
        scene.letters(count, key="a")
    scene.redrive(queue="dlq", to="ledger", sample=2)
    assert len(scene.drain(queue=scene.client.queue("ledger"))) == 31


def test_a_later_job_takes_the_letters_of_a_stopped_one(scene):
    scene.letters(300, "First")
    scene.letters(300, "Second")
    scene.redrive()
    scene.work("Again")
    scene.redrive(all=False, filter="error:First")
    assert len(scene.drain()) == 295
    scene.restart()
    assert scene.job("state", "remaining", "skipped_by") == ("stopped", 295, {"other_job": 295})
    scene.resume()
    scene.drain(error="Again")
    scene.redrive()
    assert len(scene.drain()) == 305
    assert scene.job("state", "remaining") == ("done", 0)


def test_a_discard_leaves_the_unsent_letters_of_a_stopped_job(scene):
    scene.letters(300)
    scene.redrive()
    scene.work("Again")
    assert scene.client.post("/discards", {"queue": "orders", "all": True, "why": "obsolete"}).status == 202
    scene.advance(0)
    scene.resume()
    assert len(scene.drain()) == 290


def test_a_held_job_keeps_its_letters(scene):
    scene.letters(30)
    scene.redrive(hold=True)
    scene.work()
    assert scene.redrive(dry_run=True)["skipped_by"] == {"other_job": 20}


def test_after_a_failed_sample_it_continues_with_the_next_version(scene):
    scene.letters(50, worker_version="0")
    scene.redrive(stop_if=None)
    scene.work("Boom", worker_version="0")
    scene.redrive(when_deployed=True)
    for n, version in enumerate("123", start=1):
        scene.advance(100)
        failed = scene.work("Boom", worker_version=version) + scene.drain(error="Boom", worker_version=version)
        scene.restart()
        assert len(failed) == 10 and scene.job("state", "died_again", number=2) == ("stopped", 10 * n)
        assert scene.redrive(dry_run=True, all=False, filter="redrives:1")["remaining"] == 50
    scene.advance(100)
    for _ in range(3):
        scene.work(worker_version="4")
    assert scene.job("state", "succeeded", "stop_reason", number=2) == ("done", 20, None)


@pytest.mark.parametrize("options", [{}, {"sample": 0}, {"queue": "dlq"}, {"to": "other"},
                                     {"patch": [{"op": "remove", "path": "payload.Boom"}]}], ids=str)
def test_without_versions_it_probes_at_growing_intervals(scene, options):
    for name in ("dlq", "other"):
        scene.client.queue(name).put()
    scene.queue.put(dead_target={"queue": "dlq"})
    scene.letters(30)
    destination, probes = scene.client.queue(options.get("to", "orders")), set()
    assert scene.redrive(when_deployed=True, dry_run=True, **options)["probes"]
    scene.redrive(when_deployed=True, **options)
    for interval in (60, 120, 240):
        scene.advance(interval - 1)
        assert "due in 1 s" in scene.job("waiting_for")[0]
        scene.advance(1)
        probe, = scene.drain(error="Boom", queue=destination)
        probes.add(probe["id"])
        scene.restart()
    scene.advance(480)
    assert len(probes) == 3 and [m["redrive_count"] for m in scene.drain(queue=destination)] == [1] * 30
    assert scene.job("state", "succeeded") == ("done", 30)


def test_it_stops_after_the_stated_number_of_probes(scene):
    scene.letters(2)
    for _ in range(scene.redrive(when_deployed=True)["max_failed_samples"]):
        scene.advance(7200)
        assert len(scene.work("Boom")) == 1
    assert scene.job("state", "remaining") == ("stopped", 2)
    scene.resume()
    assert len(scene.drain()) == 2
