"""The worker. Leases run on the server's test clock, so they end only when a test says so."""
import asyncio
import concurrent.futures
import contextlib
import os
import signal
import subprocess
import threading

import pytest
from lib import python_library
from lib.client import T0, Client, at
from lib.observe import eventually
from lib.server import ROOT


def as_coroutine(handler):
    async def run(message):
        await asyncio.to_thread(handler, message)
    return run


both_kinds = pytest.mark.parametrize("kind", [lambda handler: handler, as_coroutine], ids=["threads", "asyncio"])


@pytest.fixture
def gate():
    """Holds handlers until it is set."""
    event = threading.Event()
    yield event
    event.set()


@pytest.fixture
def work(nixie, server, queue, monkeypatch):
    """Runs a worker of `queue` in a thread. `worker.done` is the future of its `run`."""
    monkeypatch.setattr(nixie._session, "POLL_SECONDS", 1)
    monkeypatch.setattr(nixie._session, "RELEASE_SECONDS", 120)
    nixie._identity._process_ids.clear()  # the shared server would blame an expiry on what this process held in earlier tests
    workers = []

    def start(handler, address=f"127.0.0.1:{server.port}", **options):
        worker = nixie.Worker(queue.name, handler, **{"client": nixie.Client(address, timeout=120), **options})
        worker.done = concurrent.futures.ThreadPoolExecutor(1).submit(worker.run)
        workers.append(worker)
        return worker

    yield start
    for worker in workers:
        worker.stop()


def wait_for_counts(queue, **counts):
    eventually(lambda: counts.items() <= queue.counts().items())


class Unprintable(Exception):
    def __str__(self):
        raise SystemExit


@pytest.mark.parametrize("style", ["function", "coroutine", "wrapped coroutine"])
def test_outcomes(nixie, work, queue, caplog, style):
    caplog.set_level("CRITICAL", "nixie")  # pytest-xdist cannot transfer a log with an unpaired surrogate

    def lookup():
        return {}["price"]

    def handle(message):
        if message.text in ("chain", "permanent cause"):
            try:
                lookup()
            except KeyError as error:
                raise (RuntimeError("no invoice") if message.text == "chain" else nixie.PermanentError()) from error
        if message.text in errors:
            raise errors[message.text]

    async def handle_async(message):
        handle(message)

    errors = {"permanent": nixie.PermanentError("no"), "listed": ZeroDivisionError("zero"), "exit": SystemExit(3),
              "interrupt": KeyboardInterrupt(), "cancelled": asyncio.CancelledError(), "unprintable": Unprintable(),
              "huge": RuntimeError("\udc80\0" + "é" * 9_000_000)}
    queue.put(max_retries=1)
    ids = {text: queue.enqueue(text)["id"] for text in ["chain", "permanent cause", *errors, "good"]}
    handler = {"function": handle, "coroutine": handle_async, "wrapped coroutine": lambda message: handle_async(message)}[style]
    work(handler, concurrency=2, name="mailer", version="1.4", permanent=ZeroDivisionError)
    wait_for_counts(queue, succeeded=1, dead=len(ids) - 1)

    found = {text: queue.read(id) for text, id in ids.items() if text != "good"}
    assert {text: (m["reason"], m["error_class"], m["last_error"][:12]) for text, m in found.items()} == {
        "chain": ("max_retries", "RuntimeError", "no invoice"),
        "permanent cause": ("permanent", "KeyError", "'price'"),
        "permanent": ("permanent", "PermanentError", "no"),
        "listed": ("permanent", "ZeroDivisionError", "zero"),
        "exit": ("max_retries", "SystemExit", "3"),
        "interrupt": ("max_retries", "KeyboardInterrupt", "KeyboardInte"),
        "cancelled": ("max_retries", "CancelledError", "CancelledErr"),
        "unprintable": ("max_retries", "Unprintable", "Unprintable"),
        "huge": ("max_retries", "RuntimeError", "?\0" + "é" * 10)}
    assert "KeyError: 'price'" in found["chain"]["detail"] and "in handle" in found["huge"]["detail"]
    death = found["chain"]["death"]
    assert (death["worker"], death["worker_version"]) == ("mailer", "1.4")
    assert queue.client.group(death["group"])["culprit"].startswith("lookup ")


@both_kinds
def test_only_startable_messages_are_claimed(work, queue, kind):
    permits, started = threading.Semaphore(0), []
    queue.batch([{"payload": "x"}] * 10)
    work(kind(lambda message: (started.append(message), permits.acquire(timeout=120))), concurrency=3)
    for finished in range(11):
        running = min(3, 10 - finished)
        eventually(lambda expected=finished + running: len(started) == expected)
        wait_for_counts(queue, succeeded=finished, processing=running)
        permits.release()


def test_more_slots_than_a_batch(work, queue):
    everyone = asyncio.Barrier(1100)

    async def handle(_message):
        await everyone.wait()

    for _ in range(2):
        queue.batch([{"payload": "x"}] * 550)
    work(handle, concurrency=1100)
    wait_for_counts(queue, succeeded=1100)


def outlast_lease(queue, id):
    """Moves the clock past the end of the first lease, which is 3 seconds, in steps that each wait for an extension."""
    for second in 2, 4:
        eventually(lambda now=second: queue.read(id, now=at(now)).get("lease_expires_at") == at(now + 3))


def test_a_job_outlasts_its_lease_even_if_it_blocks_the_event_loop(work, queue, gate):
    async def handle(_message):
        gate.wait()

    queue.put(lease_seconds=3)
    id = queue.enqueue()["id"]
    work(handle)
    wait_for_counts(queue, processing=1)
    outlast_lease(queue, id)
    gate.set()
    eventually(lambda: queue.read(id, now=at(4))["status"] == "succeeded")
    assert queue.read(id)["deliveries"] == 1


@pytest.mark.parametrize("name", ["worker.py", "worker.sh"])
def test_example_finishes_a_long_job_once(name, server, queue):
    """The job lasts until its output is read."""
    queue.put(lease_seconds=3)
    id = queue.enqueue('{"to": "Ada", "text": "%s"}' % ("x" * 200_000))["id"]
    command = [ROOT / "examples/workers" / name, f"http://127.0.0.1:{server.port}", queue.name]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, start_new_session=True) as worker:
        try:
            assert worker.stdout.read(1) == b"t"
            outlast_lease(queue, id)
            worker.stdout.readline()
            eventually(lambda: queue.read(id, now=at(4))["status"] == "succeeded")
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
    assert queue.read(id)["deliveries"] == 1


def test_outcomes_fit_a_small_body_limit(nixie, start, caplog):
    caplog.set_level("ERROR", "nixie")

    async def handle(message):
        raise nixie.PermanentError("x" * 4000) from (chain if message.text == "oversized" else None)

    chain = None
    for _ in range(20):
        cause, chain = chain, ValueError("x" * 8000)
        chain.__cause__ = cause
    server = start("--payload-max", "1K", "--body-max", "64K")
    with contextlib.closing(Client(server, now=T0)) as client:
        queue = client.queue("jobs")
        queue.batch([{"payload": "oversized"}] + [{"payload": "x"}] * 30)
        worker = nixie.Worker("jobs", handle, concurrency=20, client=nixie.Client(f"127.0.0.1:{server.port}", timeout=60))
        done = concurrent.futures.ThreadPoolExecutor(1).submit(worker.run)
        try:
            wait_for_counts(queue, dead=30)
        finally:
            worker.stop()
        done.result(120)


def test_a_lost_lease_keeps_its_slot_and_drops_its_outcome(work, queue, gate, caplog):
    seen = []
    queue.put(max_retries=1)
    lost, following = queue.enqueue()["id"], queue.enqueue()["id"]
    work(lambda message: (seen.append(message), gate.wait()), lease_seconds=1)
    eventually(lambda: seen)
    queue.client.now = at(10)
    wait_for_counts(queue, dead=1)
    eventually(lambda: "lost its lease" in caplog.text)
    assert seen[0].lease_lost and queue.read(following)["status"] == "pending"
    gate.set()
    wait_for_counts(queue, succeeded=1)
    assert queue.read(lost)["reason"] == "lease_expired"


@both_kinds
def test_a_message_that_arrives_during_the_shutdown_is_released(work, queue, proxy, gate, kind):
    def delay_claims(path, forward):
        reply = forward()
        if path.endswith("/claim"):
            gate.wait()
        return reply

    seen, proxy.intercept = [], delay_claims
    id = queue.enqueue()["id"]
    worker = work(kind(seen.append), proxy.address)
    wait_for_counts(queue, processing=1)
    worker.stop()
    gate.set()
    worker.done.result(120)
    assert (seen, queue.read(id)["status"], queue.read(id)["retry_count"]) == ([], "pending", 0)


def test_the_end_of_the_grace_period_cancels_and_releases(work, queue):
    events = []

    async def handle(_message):
        try:
            events.append("started")
            await asyncio.Event().wait()
        finally:
            events.append("cancelled")

    id = queue.enqueue()["id"]
    worker = work(handle, grace_seconds=0.1)
    eventually(lambda: events)
    worker.stop()
    worker.done.result(120)
    assert (events, queue.read(id)["status"], queue.read(id)["retry_count"]) == (["started", "cancelled"], "pending", 0)


def with_rollback(style, rollback):
    """The handler waits for its cancellation, awaits `rollback()`, and returns."""
    async def handle(_message):
        try:
            started.set()
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            await rollback()

    started = threading.Event()
    return handle if style == "coroutine" else lambda message: handle(message), started


@pytest.mark.parametrize("style", ["coroutine", "wrapped coroutine"])
@pytest.mark.parametrize("limit, status", [(2, "dead"), (None, "pending")], ids=["time limit", "grace period"])
def test_a_cancelled_coroutine_keeps_its_message_during_the_rollback(work, queue, style, limit, status):
    async def rollback():
        await asyncio.sleep(0.2)
        seen.append(queue.read(id)["status"])

    queue.put(max_retries=1 if limit else 2, max_attempt_seconds=limit)
    seen, id, (handler, started) = [], queue.enqueue()["id"], with_rollback(style, rollback)
    worker = work(handler, grace_seconds=None if limit else 0)
    assert started.wait(120)
    worker.stop()
    worker.done.result(120)
    assert (seen, queue.read(id)["status"]) == (["processing"], status)


def test_a_rollback_that_outlasts_the_wait_is_not_cancelled_again(nixie, work, queue, monkeypatch):
    async def rollback():
        while queue.read(id)["status"] == "processing":
            await asyncio.sleep(0.02)
        await asyncio.sleep(0.5)
        seen.append("rolled back")

    monkeypatch.setattr(nixie._runner, "CLEANUP_SECONDS", 120)
    seen, id, (handler, started) = [], queue.enqueue()["id"], with_rollback("coroutine", rollback)
    worker = work(handler, grace_seconds=0)
    assert started.wait(120)
    worker.stop()
    worker.done.result(120)
    assert seen == ["rolled back"]


@pytest.mark.parametrize("limit, status", [(2, "dead"), (None, "succeeded")], ids=["time limit", "grace period"])
def test_a_function_that_never_saw_its_cancellation_succeeds_unless_it_timed_out(nixie, work, queue, monkeypatch, limit, status):
    def handle(message):
        started.set()
        eventually(lambda: message._lease.is_cancelled, 120)

    monkeypatch.setattr(nixie._runner, "CANCEL_WAIT_SECONDS", 120)
    queue.put(max_retries=1, max_attempt_seconds=limit)
    started, id = threading.Event(), queue.enqueue()["id"]
    worker = work(handle, grace_seconds=None if limit else 0)
    assert started.wait(120)
    worker.stop()
    worker.done.result(120)
    assert queue.read(id)["status"] == status


def test_a_forced_shutdown_does_not_claim_the_released_message_again(nixie, work, queue, proxy, gate, monkeypatch):
    def poll_after_the_next_settlement(path, forward):
        if path.endswith("/claim") and len(proxy.requests) > 1:
            is_polling.set()
            has_settled.wait(120)
            return queue.client.post(path, {"count": 1}).status, b'{"messages": []}'
        reply = forward()
        if path.endswith("/settle"):
            has_settled.set()
        return reply

    monkeypatch.setattr(nixie._session, "POLL_SECONDS", 20)
    is_polling, has_settled, proxy.intercept = threading.Event(), threading.Event(), poll_after_the_next_settlement
    id = queue.enqueue()["id"]
    started = []
    worker = work(lambda message: (started.append(message), gate.wait()), proxy.address, concurrency=2, grace_seconds=0)
    eventually(lambda: started and is_polling.is_set())
    worker.stop()
    worker.done.result(120)
    assert (queue.read(id)["status"], queue.read(id)["deliveries"]) == ("pending", 1)


def test_the_grace_period_limits_the_wait_for_a_server_that_hangs(nixie, work, queue, proxy, gate, monkeypatch):
    monkeypatch.setattr(nixie._session, "RELEASE_SECONDS", 0.05)
    proxy.intercept = lambda path, forward: forward() if path.endswith("/claim") else gate.wait() and None
    queue.enqueue()
    worker = work(lambda _message: gate.wait(), proxy.address, grace_seconds=0)
    wait_for_counts(queue, processing=1)
    worker.stop()
    assert isinstance(worker.done.exception(60), nixie.UnavailableError)


def test_cancelling_run_async_lets_handlers_finish(nixie, server, queue):
    async def main():
        async def handle(_message):
            task.cancel()
            await asyncio.sleep(0.01)

        task = asyncio.create_task(nixie.Worker(queue.name, handle, client=nixie.Client(f"127.0.0.1:{server.port}")).run_async())
        with pytest.raises(asyncio.CancelledError):
            await task

    id, handler = queue.enqueue()["id"], signal.getsignal(signal.SIGTERM)
    asyncio.run(main())
    assert queue.read(id)["status"] == "succeeded" and signal.getsignal(signal.SIGTERM) == handler


def test_errors_that_end_the_worker(nixie, work, queue, proxy):
    with pytest.raises(nixie.ApiError, match="lease_seconds"):
        work(print, lease_seconds=10**6).done.result(120)

    queue.enqueue()
    refusal = b'{"type":"about:blank","title":"forbidden","status":403,"detail":""}'
    proxy.intercept = lambda path, forward: (403, refusal) if path.endswith("/settle") else forward()
    with pytest.raises(nixie.ApiError, match="403"):
        work(lambda _message: None, proxy.address).done.result(120)

    queue.enqueue()
    proxy.intercept = lambda path, forward: (522, b"") if path.endswith("/settle") else forward()
    proxy.requests.clear()
    worker = work(lambda _message: None, client=nixie.Client(proxy.address, timeout=120, retry_seconds=0))
    eventually(lambda: sum(path.endswith("/settle") for _, path, _ in proxy.requests) > 3)  # a running worker never gives up
    worker.stop()
    with pytest.raises(nixie.UnavailableError):
        worker.done.result(120)


WAITING_WORKER = """
import os, time, nixie

nixie._session.RELEASE_SECONDS = 120

{prefix}def handle(message):
    open("started", "w").close()
    while not os.path.exists("finish"):
        {sleep}(0.02)

nixie.Worker(os.environ["QUEUE"], handle).run()
"""


@pytest.mark.parametrize("ending, status", [("finish", "succeeded"), ("SIGINT", "pending"), ("SIGKILL", "pending")])
@pytest.mark.parametrize("prefix, sleep", [("", "time.sleep"), ("import asyncio\nasync ", "await asyncio.sleep")], ids=["threads", "asyncio"])
def test_sigterm_costs_no_attempt(program, server, queue, prefix, sleep, ending, status):
    queue.put(lease_seconds=30000)
    id, unstarted = queue.enqueue()["id"], queue.enqueue()["id"]
    worker = program(WAITING_WORKER.format(prefix=prefix, sleep=sleep), server, QUEUE=queue.name)
    worker.until((worker.output.parent / "started").exists, lambda: "not started")
    queue.read(id, now=at(1))
    worker.process.terminate()
    eventually(lambda: queue.read(id, now=at(1))["lease_expires_at"] == at(30001))  # the worker has announced its shutdown

    if ending == "finish":
        (worker.output.parent / "finish").touch()
    else:
        worker.process.send_signal(signal.Signals[ending])
    assert worker.process.wait(120) == (-signal.SIGKILL if ending == "SIGKILL" else 0), worker.output.read_text()
    message = queue.read(id, now=at(40000 if ending == "SIGKILL" else 1))
    assert (message["status"], message["retry_count"], queue.read(unstarted).get("deliveries", 0)) == (status, 0, 0)


TWO_WORKERS = """
import asyncio, multiprocessing, os, signal, nixie

nixie._signals.DUPLICATE_SECONDS = 600
fork = multiprocessing.get_context("fork")

async def handle(message):
    is_ready = fork.Event()
    child = fork.Process(target=lambda: (is_ready.set(), signal.pause()))
    child.start()
    is_ready.wait()
    child.terminate()
    child.join()
    assert child.exitcode == -signal.SIGTERM
    signal.raise_signal(signal.SIGTERM)
    signal.raise_signal(signal.SIGTERM)
    await asyncio.sleep(0.1)

async def main():
    await asyncio.gather(*(nixie.Worker(os.environ["QUEUE"], handle).run_async() for _ in range(2)))
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL

asyncio.run(main())
"""


def test_signals_with_two_workers_a_forked_child_and_a_duplicate(program, server, queue):
    id = queue.enqueue()["id"]
    worker = program(TWO_WORKERS, server, QUEUE=queue.name)
    assert worker.process.wait(60) == 0, worker.output.read_text()
    assert queue.read(id)["status"] == "succeeded", worker.output.read_text()


def test_guides(program, live):
    produce, threads, coroutines = python_library.samples("python.md")
    for sample in threads, coroutines:
        assert len(sample.splitlines()) <= 10
        assert program(produce, live).process.wait(120) == 0
        worker = program(sample, live)
        worker.until(lambda worker=worker: worker.output.read_text().count("sending to") == 3, lambda: "no output")
        worker.process.terminate()
        assert worker.process.wait(120) == 0
    with contextlib.closing(Client(live)) as client:
        assert client.queue("emails").counts()["succeeded"] == 6
