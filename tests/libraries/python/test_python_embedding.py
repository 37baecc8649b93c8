"""A worker shares the event loop and the signals of its application. Each program asserts its own expectations."""
import pytest

PRELUDE = """
import asyncio, os, signal, sys, time, nixie
nixie._session.POLL_SECONDS, nixie._session.RELEASE_SECONDS, nixie._runner.CLEANUP_SECONDS = 1, 120, 0.1
QUEUE, events = os.environ["QUEUE"], []
"""


@pytest.fixture
def run(program, server, queue):
    """Returns the exit code, and the status of each message."""
    def run(source, messages=1):
        queue.batch([{"payload": "x"}] * messages)
        app = program(PRELUDE + source, server, QUEUE=queue.name)
        code = app.process.wait(60)
        assert "Traceback" not in app.output.read_text()
        return code, *(message["status"] for message in queue.all())
    return run


def test_wrapped_coroutines_may_block_in_a_worker_without_a_loop(run):
    assert run("""
import threading
both = threading.Barrier(2, action=lambda: worker.stop(), timeout=30)
async def handle(message):
    both.wait()
worker = nixie.Worker(QUEUE, lambda message: handle(message), concurrency=2)
worker.run()
""", messages=2) == (0, "succeeded", "succeeded")


def test_wrapped_coroutines_run_on_the_loop_of_the_application(run):
    assert run("""
async def handle(message):
    events.append(message)
    loops.add(asyncio.get_running_loop())
    if len(events) == 2:
        worker.stop()
async def main():
    loops.add(asyncio.get_running_loop())
    await worker.run_async()
loops, worker = set(), nixie.Worker(QUEUE, lambda message: handle(message), concurrency=2)
asyncio.run(main())
assert len(loops) == 1
""", messages=2) == (0, "succeeded", "succeeded")


@pytest.mark.parametrize("install", ["signal.signal", "asyncio.get_running_loop().add_signal_handler"])
def test_a_host_that_cancels_on_sigterm_lets_the_job_finish(run, install):
    assert run(f"""
async def handle(message):
    signal.raise_signal(signal.SIGTERM)
    while not events:
        await asyncio.sleep(0.01)
    await asyncio.sleep(0.5)
async def main():
    {install}(signal.SIGTERM, lambda *_: events.append(task.cancel()))
    task = asyncio.create_task(nixie.Worker(QUEUE, handle).run_async())
    await asyncio.wait([task])
asyncio.run(main())
assert events == [True]
""") == (0, "succeeded")


@pytest.mark.parametrize("start", ["worker.run()", "asyncio.run(worker.run_async())"])
def test_a_host_that_exits_on_sigterm_lets_the_job_finish(run, start):
    assert run(f"""
async def handle(message):
    signal.raise_signal(signal.SIGTERM)
    await asyncio.sleep(0.1)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
worker = nixie.Worker(QUEUE, handle)
{start}
""") == (7, "succeeded")


def test_sigint_is_no_keyboard_interrupt(run):
    assert run("""
signal.signal(signal.SIGINT, signal.default_int_handler)
asyncio.run(nixie.Worker(QUEUE, lambda message: os.kill(os.getpid(), signal.SIGINT)).run_async())
""") == (0, "succeeded")


def test_a_handler_that_the_host_installs_later_stays(run):
    assert run("""
async def handle(message):
    events.append(signal.signal(signal.SIGTERM, print))
    worker.stop()
worker = nixie.Worker(QUEUE, handle)
worker.run()
assert signal.signal(signal.SIGTERM, events[0]) is print
signal.raise_signal(signal.SIGTERM)
""") == (-15, "succeeded")


@pytest.mark.parametrize("caught", ["asyncio.CancelledError", "BaseException"])
def test_the_shutdown_ends_although_a_handler_ignores_its_cancellation(run, caught):
    assert run(f"""
async def handle(message):
    worker.stop()
    while True:
        try:
            await asyncio.sleep(600)
        except {caught}:
            pass
sys.unraisablehook = lambda _: None
worker = nixie.Worker(QUEUE, handle, grace_seconds=0)
worker.run()
""") == (0, "pending")


@pytest.mark.parametrize("call", ["time.sleep(600)", "await asyncio.to_thread(time.sleep, 600)"])
def test_sigterm_ends_the_process_although_a_coroutine_blocks(run, call):
    assert run(f"""
nixie._worker.STUCK_SECONDS = 1
async def handle(message):
    signal.raise_signal(signal.SIGTERM)
    {call}
nixie.Worker(QUEUE, handle, grace_seconds=0).run()
""") == (-15, "pending")
