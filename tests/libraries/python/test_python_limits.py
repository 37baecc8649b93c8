"""`max_jobs` and `max_abandoned`."""
import json

import pytest

WORKER = """
import asyncio, concurrent.futures, json, os, threading, time, nixie

def function(message):
    if message.text == "hang":
        threading.Event().wait()
    if message.text == "executor":
        concurrent.futures.ThreadPoolExecutor().submit(threading.Event().wait).result()
    while message.text == "gate" and not os.path.exists("gate"):
        time.sleep(0.02)
    assert message.text != "fail"

async def coroutine(message):
    function(message)

nixie.Worker(os.environ["QUEUE"], globals()[os.environ["HANDLER"]], **json.loads(os.environ["OPTIONS"])).run()
"""


@pytest.fixture
def work(program, server, queue):
    def start(payloads, handler="function", address=f"127.0.0.1:{server.port}", **options):
        queue.batch([{"payload": payload, "max_retries": 1} for payload in payloads])
        return program(WORKER, server, QUEUE=queue.name, HANDLER=handler, OPTIONS=json.dumps(options), NIXIE_SERVER=address)
    return start


def outcomes(queue):
    return [(message["status"], message.get("deliveries", 0)) for message in queue.all()]


@pytest.mark.parametrize("handler", ["function", "coroutine"])
@pytest.mark.parametrize("concurrency", [1, 8, 100])
def test_max_jobs_claims_no_further_message(work, queue, handler, concurrency):
    worker = work(["fail", *["good"] * 59], handler, concurrency=concurrency, max_jobs=37)
    assert worker.process.wait(60) == 0
    assert outcomes(queue) == [("dead", 1), *[("succeeded", 1)] * 36, *[("pending", 0)] * 23]


def test_the_grace_period_does_not_apply_to_the_last_jobs(work, queue):
    worker = work(["gate", "good"], concurrency=4, max_jobs=3, grace_seconds=0)
    worker.until(lambda: queue.counts()["succeeded"] == 1, queue.counts)
    queue.batch([{"payload": "good"}] * 3)
    worker.until(lambda: queue.counts()["succeeded"] == 2, queue.counts)
    (worker.output.parent / "gate").touch()
    assert worker.process.wait(60) == 0
    assert outcomes(queue) == [("succeeded", 1)] * 3 + [("pending", 0)] * 2


def test_max_abandoned_lets_the_other_jobs_finish(work, queue, proxy):
    def limit_only_hung_jobs(_path, forward):
        status, body = forward()
        reply = json.loads(body or b"{}")
        for message in reply.get("messages", ()):
            if message["payload"] == "hang":
                message["max_attempt_seconds"] = 2
        return status, json.dumps(reply).encode()

    proxy.intercept = limit_only_hung_jobs
    worker = work(["hang", "gate", "hang", "good"], address=proxy.address, concurrency=2, max_abandoned=1)
    worker.until(lambda: "2 handler threads are hung" in worker.output.read_text(), queue.counts)
    (worker.output.parent / "gate").touch()
    assert worker.process.wait(60) == 1
    assert outcomes(queue) == [("dead", 1), ("succeeded", 1), ("dead", 1), ("pending", 0)]


@pytest.mark.parametrize("handler, payload, options, status", [
    ("function", "executor", {"max_abandoned": 0}, 1),
    ("function", "executor", {"max_jobs": 1}, 0),
    ("coroutine", "hang", {"max_abandoned": 5}, 1),
], ids=["an executor's thread", "the last job", "a blocked loop"])
def test_the_process_ends_although_python_would_wait_for_a_thread(work, queue, handler, payload, options, status):
    queue.put(max_attempt_seconds=1)
    assert work([payload], handler, **options).process.wait(60) == status
    assert outcomes(queue) == [("dead", 1)]


@pytest.mark.parametrize("name, value", [("max_jobs", 0), ("max_jobs", 1.5), ("max_abandoned", -1), ("max_abandoned", True)])
def test_a_wrong_limit_is_named(nixie, name, value):
    with pytest.raises(ValueError, match=name):
        nixie.Worker("jobs", print, **{name: value})
