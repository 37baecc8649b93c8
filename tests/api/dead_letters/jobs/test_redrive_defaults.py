"""A redrive without `adaptive`, as scripts written for release 0.4 expect it."""
import pytest

from lib.redrive_scene import Scene


@pytest.fixture
def scene(start):
    return Scene(start())


def test_letters_go_from_the_oldest_whatever_their_cause_or_history(scene):
    ids = scene.letters(30)
    scene.redrive()
    scene.work("Boom")
    ids += scene.letters(300, "Other")
    scene.redrive()
    assert [m["id"] for m in scene.work("Boom", count=1) + scene.drain()] == ids


def test_a_relapse_stops_the_job(scene):
    scene.letters(500)
    scene.redrive()
    scene.work()
    scene.restart()
    scene.work("Boom")
    assert scene.job("state", "died_again") == ("stopped", 100)


def test_an_early_run_of_bad_letters_does_not_stop_the_job(scene):
    bad = set((scene.letters(1000) + scene.letters(1000))[10:170])
    scene.redrive()
    scene.drain_failing(bad)
    assert scene.job("state", "succeeded") == ("done", 1840)


def test_a_job_that_never_stops_has_no_window(scene):
    scene.letters(500)
    scene.redrive(stop_if=None)
    assert [len(scene.work()) for _ in range(2)] == [10, 490]


def test_the_rest_is_sent_to_a_paused_queue(scene):
    scene.letters(500)
    scene.queue.pause()
    scene.redrive(bypass_pause=True)
    scene.work()
    assert scene.job("open", "remaining") == (490, 0)


def test_the_rest_is_sent_when_the_consumer_has_left(scene):
    scene.letters(500)
    scene.redrive()
    scene.work()
    scene.advance(61)
    assert scene.job("open", "remaining") == (490, 0)


@pytest.mark.parametrize("successes, sent", [(0, 20), (5, 50)])
def test_resuming_overrules_the_failed_sample_of_a_deployment(scene, successes, sent):
    scene.letters(50, worker_version="1")
    scene.redrive(when_deployed=True)
    scene.advance(100)
    scene.work(worker_version="2")
    scene.work("Boom", count=10 - successes, worker_version="2")
    scene.work(worker_version="2")
    assert scene.job("state") == ("stopped",)
    scene.resume()
    scene.advance(2)
    assert scene.job("sent") == (sent,)
    scene.drain(worker_version="2")
    assert scene.job("state", "succeeded") == ("done", 40 + successes)
