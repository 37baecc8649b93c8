"""Hung handlers. The server's clock stands still, so only the worker can end an attempt."""
import pytest
from lib import python_library

WORKER = """
import asyncio, os, threading, time, nixie
nixie._runner.ABANDONED_THREADS_MAX = 2

def wait_for_lock(message):
    if message.text == "hang":
        threading.Event().wait()

def function(message):
    wait_for_lock(message)

async def wait_for_reply(message):
    try:
        await asyncio.sleep(600 if message.text == "hang" else 0)
    except asyncio.CancelledError:
        print("cancelled", flush=True)
        raise

async def coroutine(message):
    await wait_for_reply(message)

def wrapper(message):
    return coroutine(message)

async def blocking(message):
    if message.text == "waiting":
        await asyncio.sleep(0.01)
    while message.text == "hang" and not os.path.exists("finish"):
        time.sleep(0.5)

nixie.Worker(os.environ["QUEUE"], globals()[os.environ["HANDLER"]], concurrency=int(os.environ["SLOTS"])).run()
"""
SLOW_CHECK = """
import os, time, nixie

def check():
    while not os.path.exists("finish"):
        time.sleep(0.02)

async def check_in_loop(_):
    check()

def function(message):
    print("started", flush=True)

async def coroutine(message):
    function(message)

nixie._django.before_function, nixie._django.before_coroutine = check, check_in_loop
nixie.Worker(os.environ["QUEUE"], globals()[os.environ["HANDLER"]]).run()
"""


@pytest.fixture
def work(program, server, queue):
    def work(handler, *payloads, slots=1, **policy):
        queue.put(max_retries=1, **policy)
        queue.batch([{"payload": payload} for payload in payloads])
        return program(WORKER, server, QUEUE=queue.name, HANDLER=handler, SLOTS=str(slots))
    return work


def was_released(message):
    return message.get("deliveries", 0) > (1 if message["status"] == "processing" else 0)


def cause(function):
    return "attempt_timeout", "the attempt exceeded the time limit of 2 s", f"{function} (main.py)"


@pytest.mark.parametrize("handler, culprit", [("function", "wait_for_lock"), ("coroutine", "wait_for_reply"), ("wrapper", "wait_for_reply")])
def test_the_slot_is_freed_and_the_cause_names_the_function(work, queue, handler, culprit):
    worker = work(handler, "hang", "good", max_attempt_seconds=2)
    worker.until(lambda: queue.counts()["succeeded"] == 1, queue.counts)
    assert python_library.causes(queue) == [cause(culprit)]
    assert ("cancelled" in worker.output.read_text()) == (handler != "function")
    worker.process.terminate()
    assert worker.process.wait(60) == 0


def test_a_blocked_loop_costs_no_other_message(work, queue):
    worker = work("blocking", "finished", "waiting", "hang", "not started", "not claimed", slots=4, max_attempt_seconds=2)
    worker.until(lambda: queue.counts()["dead"], queue.counts)
    assert [message["status"] for message in queue.all()] == ["succeeded", "pending", "dead", "pending", "pending"]
    assert python_library.causes(queue) == [cause("blocking")]
    (worker.output.parent / "finish").touch()
    worker.until(lambda: queue.counts()["succeeded"] == 4, queue.counts)


def test_only_a_message_that_has_not_started_behind_a_blocked_loop_keeps_its_delivery(work, queue):
    worker = work("blocking", "waiting", "hang", "not started", slots=3, max_attempt_seconds=2, max_deliveries=1)
    worker.until(lambda: queue.counts()["dead"] and not queue.counts()["processing"], queue.counts)
    (worker.output.parent / "finish").touch()
    worker.until(lambda: queue.counts()["succeeded"] + queue.counts()["dead"] == 3, queue.counts)
    assert [message.get("reason") for message in queue.all()] == ["delivery_limit", "max_retries", None]


@pytest.mark.parametrize("handler", ["function", "coroutine"])
def test_a_handler_does_not_start_after_its_release(program, server, queue, handler):
    """The check of Django's connections precedes the handler, and outlasts the time limit."""
    queue.put(max_retries=1, max_deliveries=1, max_attempt_seconds=1)
    message = queue.enqueue()
    worker = program(SLOW_CHECK, server, QUEUE=queue.name, HANDLER=handler)
    worker.until(lambda: was_released(queue.read(message)), queue.counts)
    (worker.output.parent / "finish").touch()
    worker.until(lambda: queue.read(message)["status"] == "succeeded", queue.counts)
    assert worker.output.read_text().count("started") == 1


def test_too_many_abandoned_threads_end_the_worker(work, queue):
    worker = work("function", *["hang"] * 4, max_attempt_seconds=1)
    assert worker.process.wait(60) == 1 and "3 handler threads are hung" in worker.output.read_text()
    assert [(m["status"], m["retry_count"]) for m in queue.all()] == [("dead", 1)] * 3 + [("pending", 0)]
