"""No task holds up a Celery worker forever, however it fails."""
import pytest

from lib import celery_workers as fixtures
from lib.observe import eventually

broker, celery_packages, celery_worker, tasks = fixtures.broker, fixtures.celery_packages, fixtures.celery_worker, fixtures.tasks

ERRORS = ["MemoryError", "SystemExit", "CancelledError"]
FATAL_TASKS = """
from asyncio import CancelledError

@app.task
def fail(error):
    raise eval(error)()

@app.task
def crash():
    note("crash")
    os.kill(os.getpid(), 9)
"""


@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_a_fatal_exception_makes_a_dead_letter(celery_worker, tasks, pool):
    worker = celery_worker(f"{FATAL_TASKS}\napp.conf.worker_lost_wait = 1\n[*map(fail.delay, {ERRORS}), bill.delay('good')]", pool=pool)
    worker.wait_for(lambda: (tasks.counts()["dead"], tasks.counts()["succeeded"]) == (3, 1))
    titles = str([group["title"] for group in tasks.groups()])
    assert "MemoryError" in titles and all(group["error_class"] in (*ERRORS, "WorkerLostError") for group in tasks.groups()), titles


def test_a_task_that_kills_the_whole_worker_makes_a_dead_letter(celery_worker, tasks):
    send = 'bill.apply_async(["good"], countdown=3600), crash.delay(), bill.delay("good")'
    for code in [send, "", "", "", ""]:
        worker = celery_worker(FATAL_TASKS + code, pool="solo")
        worker.process.wait(120)
        assert worker.notes() == ["crash"]
    eventually(lambda: tasks.counts()["dead"])
    celery_worker(FATAL_TASKS, pool="solo").wait_for(lambda: tasks.counts()["succeeded"])
    assert [message["status"] for message in tasks.all()] == ["pending", "dead", "succeeded"]
    assert "the worker died" in tasks.groups()[0]["title"]
