"""Middleware with coroutines, errors in the library's own threads, and the presence connection after a fork."""
import asyncio
import concurrent.futures
import logging
import os
import signal

import pytest
from lib.observe import eventually, metric


@pytest.fixture
def run(nixie, server, queue):
    """run(handler, **options) starts a worker of `queue` in a thread, and returns the future of its `run`."""
    workers = []

    def start(handler, **options):
        workers.append(nixie.Worker(queue.name, handler, client=nixie.Client(f"127.0.0.1:{server.port}", timeout=120), **options))
        return concurrent.futures.ThreadPoolExecutor(1).submit(workers[-1].run)

    yield start
    for worker in workers:
        worker.stop()
        assert worker.wait(120)


def fail(_message):
    raise KeyError("zip")


async def fail_async(message):
    await asyncio.sleep(0)
    fail(message)


def test_an_async_middleware_sees_the_handlers_error(run, queue):
    async def middleware(message, handler):
        try:
            await handler(message)
        except KeyError as error:
            raise LookupError("seen") from error

    message = queue.enqueue(max_retries=1)
    run(fail_async, middleware=middleware)
    eventually(lambda: queue.counts()["dead"])
    assert queue.read(message)["last_error"] == "seen"


async def dispatch_without_await(message):
    return fail_async(message)


async def middleware_without_await(message, handler):
    return handler(message)


async def middleware_with_result(message, handler):
    return await handler(message)


@pytest.mark.parametrize("handler, middleware", [(dispatch_without_await, None), (fail_async, middleware_without_await),
                                                 (dispatch_without_await, middleware_with_result)])
def test_a_coroutine_that_is_returned_without_await_decides_the_outcome(run, queue, handler, middleware):
    message = queue.enqueue(max_retries=1)
    run(handler, middleware=middleware)
    eventually(lambda: queue.read(message)["status"] in ("dead", "succeeded"))
    assert queue.read(message)["last_error"] == "'zip'"


def fail_in_a_pool(message):
    return concurrent.futures.ThreadPoolExecutor(1).submit(fail, message)


async def fail_in_a_pool_async(message):
    return fail_in_a_pool(message)


async def fail_in_a_task(message):
    return asyncio.create_task(fail_async(message))


def drop_result(message, handler):
    handler(message)


@pytest.mark.parametrize("handler, middleware, error", [
    (fail_in_a_pool, None, "'zip'"), (fail_in_a_pool, drop_result, "'zip'"), (fail_in_a_pool_async, None, "'zip'"),
    (fail_in_a_task, None, "'zip'"), (lambda message: (fail(message) for _ in "x"), None, "generator")])
def test_other_returned_work_decides_the_outcome(run, queue, handler, middleware, error):
    message = queue.enqueue(max_retries=1)
    run(handler, middleware=middleware)
    eventually(lambda: queue.read(message)["status"] in ("dead", "succeeded"))
    assert error in queue.read(message)["last_error"]


def test_the_value_of_a_returned_future_is_the_result(run, queue):
    message = queue.enqueue()
    run(lambda _message: concurrent.futures.ThreadPoolExecutor(1).submit(str, 7), results=True)
    eventually(lambda: queue.counts()["succeeded"])
    assert queue.read(message)["result"] == "7"


def test_an_async_middleware_gets_the_handler_itself(run, queue):
    received = []

    async def middleware(message, handler):
        received.append(handler)

    queue.enqueue()
    run(fail_async, middleware=middleware)
    eventually(lambda: received)
    assert received == [fail_async]


def test_a_middleware_cannot_drop_a_coroutine(nixie, run, queue):
    def middleware(message, handler):
        handler(message)

    with pytest.raises(TypeError, match="async"):
        nixie.Worker("orders", fail_async, middleware=middleware)
    message = queue.enqueue(max_retries=1)
    run(lambda message: fail_async(message), middleware=middleware)
    eventually(lambda: queue.counts()["dead"])
    assert "coroutine" in queue.read(message)["last_error"]


@pytest.mark.parametrize("handler, function", [(fail, "_runner.describe"), (fail, "_session.make_item"), (fail_async, "_session.make_item")])
def test_a_lack_of_memory_after_a_handler_ends_the_worker(nixie, run, queue, monkeypatch, handler, function):
    def exhausted(*_):
        raise MemoryError

    monkeypatch.setattr(f"nixie.{function}", exhausted)
    monkeypatch.setattr(logging.getLogger("nixie"), "filters", [exhausted])
    queue.enqueue()
    with pytest.raises(MemoryError):
        run(handler).result(120)


def test_a_forked_child_does_not_keep_the_presence_connection_open(program, orders):
    queue = orders()
    worker = program("""
import os, time, nixie

def handle(message):
    if os.fork() == 0:
        print("child", os.getpid(), flush=True)
    time.sleep(600)

nixie.Worker("orders", handle).run()
""", queue.server)
    worker.until(lambda: metric(queue.client, "nixie_presence_connections") == 1, queue.counts)
    queue.enqueue()
    worker.until(lambda: "child" in worker.output.read_text() and worker.output.read_text().endswith("\n"), queue.counts)
    child = int(worker.output.read_text().split()[-1])
    try:
        worker.process.kill()
        eventually(lambda: metric(queue.client, "nixie_presence_connections") == 0)
        os.kill(child, 0)
    finally:
        os.kill(child, signal.SIGKILL)
