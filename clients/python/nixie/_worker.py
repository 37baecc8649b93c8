"""The worker: runs a handler in threads or asyncio tasks, and turns its result into an outcome."""
import asyncio
import contextlib
import inspect
import logging
import threading
from collections.abc import Awaitable, Callable, Iterator
from queue import SimpleQueue
from typing import Any

from . import _signals
from ._client import Client
from ._errors import PermanentError, describe
from ._identity import worker_name, worker_version
from ._message import Message
from ._session import Session

log = logging.getLogger("nixie")

SUCCEED = {"action": "succeed"}
RELEASE = {"action": "release"}
ExceptionTypes = type[BaseException] | tuple[type[BaseException], ...]


async def wait_for(awaitable: Awaitable[object]) -> None:
    await awaitable


class Worker:
    """Calls `handler` for each message of a queue, for up to `concurrency` messages at once.

    The message succeeds if the handler returns, and the attempt fails if it raises. PermanentError and the types in `permanent`
    dead-letter the message at once. The lease, by default the queue's, is extended while the handler runs. A shutdown waits for running
    handlers for `grace_seconds`, by default without a limit, and then releases their messages.
    """

    def __init__(self, queue: str, handler: Callable[[Message], object], *, concurrency: int = 1, client: Client | None = None,
                 name: str | None = None, version: str | None = None, lease_seconds: int | None = None,
                 grace_seconds: float | None = None, permanent: ExceptionTypes = ()) -> None:
        if not callable(handler) or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
            raise TypeError("the handler must be a function, and not a generator")
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError("concurrency must be a whole number of at least 1")
        self._permanent = permanent if isinstance(permanent, tuple) else (permanent,)
        if not all(isinstance(kind, type) for kind in self._permanent):
            raise TypeError("permanent must be an exception type or a tuple of them")
        self._handler, self._concurrency = handler, concurrency
        self._is_async = inspect.iscoroutinefunction(handler) or inspect.iscoroutinefunction(type(handler).__call__)
        claim = {"worker": worker_name(name), "worker_version": worker_version(version), "lease_seconds": lease_seconds}
        self._session = Session((client or Client())._transport, queue, concurrency, claim, grace_seconds)
        self._has_run = False

    def run(self, *, signals: bool = True) -> None:
        """Works until `stop` is called or, in the main thread with `signals`, until SIGTERM or SIGINT. A worker runs only once.

        An error that retries cannot cure, such as a refused token, is raised after the running handlers have returned.
        """
        if self._is_async:
            return asyncio.run(self.run_async(signals=signals))
        with self._running(signals):
            thread = threading.Thread(target=self._run_threads, name="nixie-settler", daemon=True)
            thread.start()
            try:
                while thread.is_alive():
                    thread.join(1)  # a signal that another thread receives does not interrupt the wait
            finally:
                self.stop()

    async def run_async(self, *, signals: bool = True) -> None:
        """Like `run`, in the current event loop. Cancelling it has the effect of a signal."""
        loop = asyncio.get_running_loop()
        done = asyncio.Event()
        tasks: set[asyncio.Task[dict[str, Any]]] = set()

        def start_task(message: Message) -> None:
            task = loop.create_task(self._process_async(message))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            task.add_done_callback(lambda _: self._session.finish(message, RELEASE if task.cancelled() else task.result()))

        def run_session() -> None:
            try:
                if self._is_async:
                    self._session.run(lambda message: loop.call_soon_threadsafe(start_task, message))
                else:
                    self._run_threads()
            finally:
                loop.call_soon_threadsafe(done.set)

        with self._running(signals):
            threading.Thread(target=run_session, name="nixie-settler", daemon=True).start()
            cancellation = None
            while not done.is_set():
                try:
                    await done.wait()
                except asyncio.CancelledError as error:
                    cancellation = error
                    self._interrupt()
            for task in tasks:  # abandoned
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            if cancellation is not None:
                raise cancellation

    def stop(self) -> None:
        """Begins a graceful shutdown and returns at once. Any thread or handler may call it."""
        self._session.stop()

    def _interrupt(self) -> None:
        self._session.stop(abandon=self._session.is_stopping)

    @contextlib.contextmanager
    def _running(self, signals: bool) -> Iterator[None]:
        if self._has_run:
            raise RuntimeError("a worker runs only once")
        self._has_run = True
        is_main_thread = threading.current_thread() is threading.main_thread()
        with _signals.listening(self._interrupt) if signals and is_main_thread else contextlib.nullcontext():
            yield
        if self._session.error is not None:
            raise self._session.error

    def _run_threads(self) -> None:
        inbox: SimpleQueue[Message | None] = SimpleQueue()

        def work() -> None:
            while (message := inbox.get()) is not None:
                self._session.finish(message, self._process(message))

        try:
            for number in range(self._concurrency):  # daemons, so that an abandoned handler does not keep the process alive
                threading.Thread(target=work, name=f"nixie-handler-{number}", daemon=True).start()
            self._session.run(inbox.put)
        except RuntimeError as error:  # too many threads
            self._session.error = error
        for _ in range(self._concurrency):
            inbox.put(None)

    def _process(self, message: Message) -> dict[str, Any]:
        if self._session.is_stopping:
            return RELEASE
        try:
            result = self._handler(message)
            if result is not None and inspect.isawaitable(result):  # an ordinary function that wraps a coroutine function
                asyncio.run(wait_for(result))
        except BaseException as error:
            return self._failure(message, error)
        return SUCCEED

    async def _process_async(self, message: Message) -> dict[str, Any]:
        if self._session.is_stopping:
            return RELEASE
        try:
            result: Any = self._handler(message)
            await result
        except BaseException as error:
            is_shutdown = isinstance(error, asyncio.CancelledError) and self._session.is_stopping
            return RELEASE if is_shutdown else self._failure(message, error)
        return SUCCEED

    def _failure(self, message: Message, error: BaseException) -> dict[str, Any]:
        if error.__traceback__ is not None:
            error.__traceback__ = error.__traceback__.tb_next  # the trace starts in the handler
        with contextlib.suppress(BaseException):  # an exception that cannot be printed must not cost the slot
            log.warning("%r failed", message, exc_info=error)
        return {"action": "fail", "permanent": isinstance(error, (PermanentError, self._permanent)), **describe(error)}
