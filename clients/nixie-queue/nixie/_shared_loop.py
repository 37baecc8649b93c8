"""The event loop that the async tasks of a framework share, so that they can share clients. Each task's handler thread waits for it.

1. The loop starts on demand in a thread of its own, and lasts until the process exits.
2. Each job has its own executor, for which its thread waits. A hung call therefore counts as a hung handler, and delays no other job.
3. If the loop stays blocked by anything but a job within its time limit, a new loop replaces it, and its other jobs are released.
4. The time limit counts from the claim. A job that has spent a tenth of it waiting for the loop is released, and starts anew with all of it.
"""
import asyncio
import atexit
import contextlib
import contextvars
import os
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ._completion import complete
from ._errors import PostponeUnstarted
from ._message import Message
from ._runner import BLOCKED_LOOP_SECONDS, CLEANUP_SECONDS, cancel

_current_job: contextvars.ContextVar["LoopJob | None"] = contextvars.ContextVar("nixie.job", default=None)


class LoopJob:
    """The coroutine of one attempt."""

    def __init__(self, message: Message, shared: "SharedLoop") -> None:
        self.message, self.shared = message, shared
        self.executor = ThreadPoolExecutor(thread_name_prefix="asyncio")
        self.task: asyncio.Task[Any] | None = None  # from its start to its end
        self._created_at = time.monotonic()

    def _may_start(self) -> bool:
        message = self.message
        is_late = time.monotonic() - self._created_at > max(message._lease.limit_seconds / 10, BLOCKED_LOOP_SECONDS)
        return message._runner is None or ((message._has_started or not is_late) and message._runner.begin(message))

    async def run(self, start: Callable[[], Awaitable[Any]]) -> Any:
        self.task = asyncio.current_task()
        _current_job.set(self)
        try:
            if not self._may_start():
                raise PostponeUnstarted(0)
            return await complete(start())
        finally:
            self.message._loop_job = self.task = None

    def cancel(self) -> None:
        """Any thread may call it."""
        if (task := self.task) is not None:
            self.shared.loop.call_soon_threadsafe(cancel, task)


class JobExecutor(ThreadPoolExecutor):
    """Applies rule 2. Its own threads serve the background tasks that outlive their job."""

    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        if (job := _current_job.get()) is not None and job.task is not None:
            return job.executor.submit(function, *args, **kwargs)
        return super().submit(function, *args, **kwargs)


class SharedLoop:
    _lock = threading.Lock()  # guards `_current` and `_jobs`
    _current: "SharedLoop | None" = None

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self.loop.set_default_executor(JobExecutor(thread_name_prefix="asyncio"))
        self._jobs: set[LoopJob] = set()
        threading.Thread(target=self._run, name="nixie-loop", daemon=True).start()

    @classmethod
    @contextlib.contextmanager
    def job_for(cls, message: Message) -> Iterator[LoopJob]:
        """The caller schedules the job's `run` on its loop, and waits for it."""
        with cls._lock:
            shared = cls._current = cls._current or cls()
            job = message._loop_job = LoopJob(message, shared)
            shared._jobs.add(job)
        try:
            yield job
        finally:
            with cls._lock:
                shared._jobs.remove(job)
            job.executor.shutdown()

    def running_job(self) -> LoopJob | None:
        """Returns the job that occupies the loop now, perhaps through an asyncio task that it has created."""
        task: Any = asyncio.current_task(self.loop)  # `get_context` is in Python 3.12, which Django 6 needs
        return None if task is None else task.get_context().get(_current_job)

    def wait_until_responsive(self, check_seconds: float) -> bool:
        """Applies rule 3. Returns False if the loop has been replaced."""
        responded = self._ping()
        while self is SharedLoop._current:
            if responded.wait(check_seconds):
                return True
            blocker = self.running_job()
            if blocker is None or blocker.task is None or blocker.message._lease.has_ended:
                self._replace()
        return False

    def _ping(self) -> threading.Event:
        responded = threading.Event()
        self.loop.call_soon_threadsafe(responded.set)
        return responded

    def _run(self) -> None:
        while True:
            with contextlib.suppress(SystemExit, KeyboardInterrupt):  # asyncio also passes these to whoever awaits the task
                self.loop.run_forever()

    def _replace(self) -> None:
        with self._lock:
            if self is SharedLoop._current:
                SharedLoop._current = None
            jobs = list(self._jobs)
        for job in jobs:
            if job.message._runner is not None:
                job.message._runner.release_job(job)

    @classmethod
    def _end_background_tasks(cls) -> None:
        """Lets them clean up, as asyncio.run does."""
        async def cancel_others() -> None:
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await asyncio.get_running_loop().shutdown_asyncgens()

        if (shared := cls._current) is not None and shared._ping().wait(BLOCKED_LOOP_SECONDS):
            with contextlib.suppress(TimeoutError):
                asyncio.run_coroutine_threadsafe(cancel_others(), shared.loop).result(CLEANUP_SECONDS)

    @classmethod
    def _forget(cls) -> None:
        """A child process lacks the loop's thread."""
        cls._lock, cls._current = threading.Lock(), None


atexit.register(SharedLoop._end_background_tasks)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=SharedLoop._forget)
