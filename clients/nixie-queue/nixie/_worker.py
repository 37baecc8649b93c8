"""The worker's public interface: its arguments, start and shutdown."""
import asyncio
import contextlib
import inspect
import logging
import math
import threading
from collections.abc import Callable, Iterator

from . import _exit, _signals
from ._application import package_of_handler
from ._arguments import Duration, round_up, seconds
from ._client import Client
from ._identity import worker_name, worker_version
from ._limits import Limits
from ._message import Message
from ._middleware import Middleware, combine
from ._runner import CLEANUP_SECONDS, Runner
from ._session import Session

STUCK_SECONDS = CLEANUP_SECONDS + 2

ExceptionTypes = type[BaseException] | tuple[type[BaseException], ...]


def check_handler(handler: Callable[[Message], object]) -> None:
    """Such mistakes would otherwise fail every message of the queue or, for a generator, let it succeed without running."""
    if not callable(handler) or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise TypeError("the handler must be a function, and not a generator")
    is_decorated = hasattr(handler, "__signature__") or hasattr(handler, "__wrapped__")  # a decorator may supply further arguments
    if (inspect.isfunction(handler) or inspect.ismethod(handler)) and not is_decorated:
        try:
            inspect.signature(handler).bind(None)
        except TypeError as error:
            raise TypeError(f"the handler must take one argument, the message: {error}") from None


class Worker:
    """Calls `handler` for each message of a queue, for up to `concurrency` messages at once.

    The message succeeds if the handler returns, and the attempt fails if it raises. PermanentError and the types in `permanent`
    dead-letter the message at once. The lease, by default the queue's, is extended while the handler runs, up to the queue's
    `max_attempt_seconds`. A shutdown waits for running handlers for `grace_seconds`, by default without a limit, and then cancels them.
    Their messages return to the queue when they end, or after two more seconds.

    `middleware(message, handler)` runs instead of the handler, and calls it. It must be async if the handler is.

    With `results`, a success stores what the handler returns, for `Client.outcome`: text as it is, and other values as JSON.

    For a process under a supervisor, the worker ends after `max_jobs` attempts. It ends with an error when more than `max_abandoned`
    threads have passed the time limit and still run.
    """

    def __init__(self, queue: str, handler: Callable[[Message], object], *, concurrency: int = 1, client: Client | None = None,
                 name: str | None = None, version: str | None = None, lease_seconds: Duration | None = None,
                 grace_seconds: Duration | None = None, permanent: ExceptionTypes = (), middleware: Middleware | None = None,
                 max_abandoned: int | None = None, max_jobs: int | None = None, results: bool = False) -> None:
        check_handler(handler)
        package = package_of_handler(handler)
        if middleware is not None:
            handler = combine(middleware, handler)
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError("concurrency must be a whole number of at least 1")
        permanent = permanent if isinstance(permanent, tuple) else (permanent,)
        if not all(isinstance(kind, type) for kind in permanent):
            raise TypeError("permanent must be an exception type or a tuple of them")
        if client and not hasattr(client, "_transport"):
            raise TypeError(f"client must be a nixie.Client, not {type(client).__name__}")
        if not isinstance(name or "", str) or not isinstance(version or "", str):
            raise TypeError("name and version must be strings")
        claim = {"worker": worker_name(name), "worker_version": worker_version(version),
                 "lease_seconds": round_up("lease_seconds", lease_seconds)}
        grace = math.inf if grace_seconds is None else seconds("grace_seconds", grace_seconds)
        self._session = Session((client or Client())._transport, queue, concurrency, claim, grace, Limits(max_jobs, max_abandoned))
        self._runner = Runner(self._session, handler, concurrency, permanent, results, package)
        self._has_run = self._is_stop_requested = self._is_stuck = False
        self._signal: int | None = None
        self._returned = threading.Event()

    def run(self, *, signals: bool = True) -> None:
        """Works until `stop` is called or, in the main thread with `signals`, until SIGTERM or SIGINT. A worker runs only once.

        An error that retries cannot cure, such as a refused token, is raised after the running handlers have returned.
        """
        with self._running(signals, is_blocking=True):
            if self._runner.is_async:
                return asyncio.run(self._serve(owns_loop=True))
            thread = threading.Thread(target=self._runner.run, args=(None,), name="nixie-settler", daemon=True)
            thread.start()
            try:
                while thread.is_alive():
                    thread.join(1)  # a signal that another thread receives does not interrupt the wait
            finally:
                self.stop()

    async def run_async(self, *, signals: bool = True) -> None:
        """Like `run`, in the current event loop. Cancelling it has the effect of `stop`, or ends the grace period after a `stop`."""
        with self._running(signals, is_blocking=False):
            await self._serve(owns_loop=False)

    def stop(self) -> None:
        """Begins a graceful shutdown and returns at once. Any thread or handler may call it."""
        self._is_stop_requested = True
        self._session.stop()

    def wait(self, timeout: Duration | None = None) -> bool:
        """Waits until `run` or `run_async` has ended in another thread. Returns False after the timeout."""
        if self._is_stop_requested and not self._has_run:
            return True
        return self._returned.wait(None if timeout is None else seconds("timeout", timeout))

    def _on_signal(self, number: int) -> None:
        if self._is_stuck:
            _signals.terminate(number)
        self._signal = number
        self._session.stop(end_grace=self._session.is_stopping)

    def _watch_shutdown(self) -> None:
        """An abandoned handler that blocks the loop or its executor keeps asyncio.run from returning.

        A signal then ends the process, and so does a declared limit.
        """
        if self._session.has_cancelled and not self._returned.wait(STUCK_SECONDS):
            logging.getLogger("nixie").error("an abandoned handler blocks the shutdown")
            self._is_stuck = True
            if self._signal is not None:
                _signals.resend(self._signal)
            elif self._session.limits.is_declared:
                _exit.exit_now(int(self._session.error is not None))

    async def _serve(self, owns_loop: bool) -> None:
        loop = asyncio.get_running_loop()
        done = asyncio.Event()

        def run() -> None:
            try:
                self._runner.run(loop)
            finally:
                loop.call_soon_threadsafe(done.set)
            if owns_loop:
                self._watch_shutdown()

        threading.Thread(target=run, name="nixie-settler", daemon=True).start()
        cancellation = None
        while not done.is_set():
            try:
                await done.wait()
            except asyncio.CancelledError as error:
                cancellation = error
                # An earlier signal does not count, because the application may be cancelling in response to it.
                self._session.stop(end_grace=self._is_stop_requested)
                self._is_stop_requested = True
        await self._runner.cancel_tasks()
        if cancellation is not None:
            raise cancellation

    @contextlib.contextmanager
    def _running(self, signals: bool, is_blocking: bool) -> Iterator[None]:
        if self._has_run:
            raise RuntimeError("a worker runs only once")
        self._has_run = True
        is_main_thread = threading.current_thread() is threading.main_thread()
        with _signals.listening(self._on_signal, defer=is_blocking) if signals and is_main_thread else contextlib.nullcontext():
            try:
                yield
            finally:
                self._returned.set()
                if self._session.has_cancelled and self._session.limits.is_declared:
                    _exit.limit_wait_for_threads(int(self._session.error is not None))
        if self._session.error is not None:
            raise self._session.error


async def run_together(workers: list[Worker]) -> None:
    """Runs the workers of a process, whose limits apply to their sum. When one ends, the others stop, so that no queue is left unserved."""
    if (limits := workers[0]._session.limits).is_declared:
        for worker in workers:
            worker._session.limits = limits
    runs = [asyncio.create_task(worker.run_async()) for worker in workers]
    await asyncio.wait(runs, return_when=asyncio.FIRST_COMPLETED)
    for worker in workers:
        worker.stop()
    await asyncio.wait(runs)
    if any(worker._session.has_cancelled for worker in workers):
        _exit.limit_wait_for_threads(int(any(worker._session.error is not None for worker in workers)))
    await asyncio.gather(*runs)
