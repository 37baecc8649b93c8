"""Runs the handler for each claimed message, and turns its result into an outcome.

1. An ordinary function runs in one of `concurrency` threads. They are daemons, so an abandoned one does not keep the process alive.
2. All coroutines run on the worker's event loop. If it has none, a coroutine that a function returns gets its own, in the same thread.
3. A handler that reaches the time limit or the end of the grace period is cancelled: `lease_lost` becomes true, and its task is cancelled.
   If it outlasts the wait after the time limit, its thread is abandoned and replaced, and finds its message missing from `_threads`.
4. The loop times out its own tasks, unless it is blocked. If a handler blocks it, only that attempt fails, and the others are released.
5. The thread of a Django task waits for its coroutine on the shared loop, to which rule 4 applies too. After a task that retires its
   thread, a new one takes over the slot.
"""
import asyncio
import contextlib
import functools
import inspect
import logging
import threading
import time
from collections.abc import Callable
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from . import _django, _stacks
from ._application import declare
from ._completion import complete, wait_for
from ._errors import NixieError, PermanentError, Postpone, PostponeUnstarted, describe
from ._message import Message
from ._middleware import is_async
from ._results import result_members
from ._session import RELEASE, SUCCEED, Outcome, Session

if TYPE_CHECKING:
    from ._shared_loop import LoopJob

log = logging.getLogger("nixie")

ABANDONED_THREADS_MAX = 32  # or the concurrency, if that is higher
CANCEL_WAIT_SECONDS = 2  # the time that a cancelled handler keeps its message
CLEANUP_SECONDS = 5  # the time that a cancelled task has to end
BLOCKED_LOOP_SECONDS = 0.5  # well within the wait after the time limit


def cancel(task: asyncio.Task[Any]) -> None:
    """Also ends a task that suppresses the cancellation, for which asyncio.run would wait forever."""
    def close() -> None:
        if task.cancel():
            discard(task.get_coro())

    task.cancel()
    task.get_loop().call_later(CLEANUP_SECONDS, close)


def discard(result: object) -> None:
    """Closes a coroutine, which raises GeneratorExit in it if it has started."""
    if inspect.iscoroutine(result):
        result.close()


def outcome_of(task: asyncio.Task[Outcome]) -> Outcome:
    return RELEASE if task.cancelled() or task.exception() else task.result()


def with_task_name(message: Message, fields: dict[str, str]) -> dict[str, str]:
    """The server takes this first line of a trace into the cause's title."""
    if message._task_name is None:
        return fields
    return fields | {"detail": f"nixie-task {message._task_name}\n{fields['detail']}"}


class Runner:
    def __init__(self, session: Session, handler: Callable[[Message], Any], concurrency: int,
                 permanent: tuple[type[BaseException], ...], stores_results: bool, package: str | None) -> None:
        self.is_async = is_async(handler)
        self._stores_results, self._package = stores_results, package
        self._session, self._handler, self._concurrency, self._permanent = session, handler, concurrency, permanent
        self._inbox: SimpleQueue[Message | None] = SimpleQueue()
        self._threads: dict[Message, threading.Thread] = {}
        self._tasks: dict[Message, asyncio.Task[Outcome]] = {}

    def run(self, loop: asyncio.AbstractEventLoop | None) -> None:
        """Returns after the session. The owner of `loop` must then await `cancel_tasks`."""
        self._loop = loop
        threads = 0 if self.is_async else self._concurrency
        try:
            for number in range(threads):
                self._start_thread(f"nixie-handler-{number}")
            self._session.run(self._dispatch, self._time_out, self._release)
        except BaseException as error:  # such as too many threads
            self._session.fail(error)
        for _ in range(threads):
            self._inbox.put(None)
        self._cancel_jobs()

    async def cancel_tasks(self) -> None:
        for message, task in self._tasks.items():
            if not message._lease.is_cancelled:  # a second cancellation would interrupt its cleanup
                cancel(task)
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def _dispatch(self, messages: list[Message]) -> None:
        if self._loop is not None and self.is_async:
            self._submit(self._loop, dict.fromkeys(messages))
        else:
            for message in messages:
                self._inbox.put(message)

    def _success(self, message: Message, value: object) -> Outcome:
        members = result_members(message, value if self._stores_results else None)
        return SUCCEED | members if members else SUCCEED

    def _with_preamble(self, message: Message, fields: dict[str, str]) -> dict[str, str]:
        package = self._package if message._task_name is None else message._task_package
        return with_task_name(message, fields | {"detail": declare(package, fields["detail"])})

    def _failure(self, message: Message, error: BaseException) -> Outcome:
        if isinstance(error, PostponeUnstarted):
            return RELEASE | {"delay_seconds": error.delay_seconds, "unstarted": True}
        if isinstance(error, Postpone):
            return RELEASE | {"delay_seconds": error.delay_seconds}
        if error.__traceback__ is not None:
            error.__traceback__ = error.__traceback__.tb_next  # the trace starts in the handler
        with contextlib.suppress(BaseException):  # an exception that cannot be printed must not cost the slot
            log.warning("%r failed", message, exc_info=error)
        fields = self._with_preamble(message, describe(error))
        return {"action": "fail", "permanent": isinstance(error, (PermanentError, self._permanent)), "exception": error, **fields}

    # Cancellation

    def _job_of(self, message: Message) -> "LoopJob | None":
        return message._loop_job if message in self._threads else None

    def _time_out(self, message: Message) -> None:
        """Applies rule 4."""
        def cancel_in_loop(_: Message) -> None:
            if self._job_of(message) is job:  # otherwise it has just ended
                self._cancel_overdue(message)

        job = self._job_of(message)
        if message in self._threads:
            loop = None if job is None else job.shared.loop
        else:
            loop = self._loop
        if loop is None or message._lease.overtime:
            self._cancel_overdue(message)
        else:
            message._lease.add_overtime(BLOCKED_LOOP_SECONDS)
            loop.call_soon_threadsafe(self._session.if_cancellable, message, cancel_in_loop)

    def _cancel_overdue(self, message: Message) -> None:
        job, task = self._job_of(message), self._tasks.get(message)
        outcome, wait_seconds = RELEASE, CANCEL_WAIT_SECONDS
        if task is not None and task.done():  # its result has not been collected
            outcome, wait_seconds = outcome_of(task), 0
        elif (stack := self._hung_stack(message)) is not None:
            fields = _stacks.describe_timeout(message._lease.limit_seconds, stack)
            logged = with_task_name(message, fields)["detail"]
            log.warning("%r timed out\n%s", message, logged)
            outcome = {"action": "fail", "exception": TimeoutError(logged), **self._with_preamble(message, fields)}
        self._cancel(message, outcome, wait_seconds, lambda: self._abandon(message, job, had_task=task is not None))

    def _hung_stack(self, message: Message) -> _stacks.Stack | None:
        """Returns None if the handler is not at fault, because it has not started or another one blocks its loop."""
        if not message._has_started:
            return None
        if (job := self._job_of(message)) is not None:
            if (task := job.task) is None or job.shared.running_job() not in (None, job):
                return None
            return _stacks.of_coroutine(task.get_coro()) or []
        if (task := self._tasks.get(message)) is not None:
            running = asyncio.current_task(task.get_loop())
            is_bystander = running is not task and running in list(self._tasks.values())
            return None if is_bystander else _stacks.of_coroutine(task.get_coro())
        thread = self._threads.get(message)
        return None if thread is None else _stacks.of_thread(thread, below=Runner._work.__code__)

    def _release(self, message: Message) -> None:
        self._cancel(message, RELEASE, CANCEL_WAIT_SECONDS)

    def _cancel(self, message: Message, outcome: Outcome, wait_seconds: float, on_abandon: Callable[[], None] | None = None) -> None:
        self._session.cancel(message, outcome, wait_seconds, on_abandon)  # first, so that no task starts after the check below
        job = self._job_of(message)
        task = self._tasks.get(message) if job is None else job.task
        if task is not None:
            message._was_told_to_stop = True
            with contextlib.suppress(RuntimeError):  # a thread has just closed its loop
                task.get_loop().call_soon_threadsafe(cancel, task)

    def _abandon(self, message: Message, job: "LoopJob | None", *, had_task: bool) -> None:
        """Replaces the thread of a handler that has outlasted the wait, or holds its slot while the loop is blocked."""
        if (thread := self._threads.pop(message, None)) is not None:
            if job is not None:
                self._watch_job(job, thread)
            elif had_task:
                self._count_after_cleanup(thread)
            else:
                self._count_abandoned(thread)
            self._start_thread(thread.name)
        elif self._loop is not None:
            self._loop.call_soon_threadsafe(self._session.hold_slot())  # a blocked loop could not start another message
            if self._session.limits.max_abandoned is not None:
                self._fail_unless_responsive(self._loop)

    def _fail_unless_responsive(self, loop: asyncio.AbstractEventLoop) -> None:
        """The loop's thread cannot be replaced, so its loss exceeds any `max_abandoned`."""
        timer = threading.Timer(CLEANUP_SECONDS, self._session.fail, [NixieError("a hung handler blocks the event loop; restart the process")])
        timer.daemon = True
        timer.start()
        loop.call_soon_threadsafe(timer.cancel)

    # Threads

    def _start_thread(self, name: str, prepare: Callable[[], None] | None = None) -> None:
        threading.Thread(target=self._serve_inbox, args=(prepare,), name=name, daemon=True).start()

    def _serve_inbox(self, prepare: Callable[[], None] | None) -> None:
        if prepare is not None:
            prepare()
        while (message := self._inbox.get()) is not None:
            try:
                if not self._work(message):
                    return
            except BaseException as error:
                self._session.drop(error, message)

    def _work(self, message: Message) -> bool:
        """Returns False if this thread has been abandoned or replaced."""
        if self._session.is_stopping or message._lease.is_revoked:
            self._session.finish(message, RELEASE)
            return True
        self._threads[message], message._runner = threading.current_thread(), self
        try:
            _django.before_function()
            result, outcome = (wait_for(self._handler(message)), SUCCEED) if self._session.begin(message) else (None, RELEASE)
            if outcome is SUCCEED and (result is None or not inspect.isawaitable(result)):
                outcome = self._success(message, result)
            elif result is not None and self._loop is None:
                result, outcome = None, asyncio.run(self._await_alone(message, result))
        except BaseException as error:
            result, outcome = None, self._failure(message, error)
        _django.after_function()
        if self._threads.pop(message, None) is None:
            discard(result)
            return False
        if message._retires_thread:
            self._start_thread(threading.current_thread().name, _django.hand_over_connections())
        if result is not None and self._loop is not None and inspect.isawaitable(result):
            self._submit(self._loop, {message: result})
        else:
            self._session.finish(message, outcome)
        return not message._retires_thread

    def _count_abandoned(self, thread: threading.Thread) -> None:
        limits = self._session.limits
        count = limits.add_abandoned(thread)
        if count > (max(ABANDONED_THREADS_MAX, self._concurrency) if limits.max_abandoned is None else limits.max_abandoned):
            subject = "1 handler thread is" if count == 1 else f"{count} handler threads are"
            self._session.fail(NixieError(f"{subject} hung; restart the process to free {'it' if count == 1 else 'them'}"))

    def _count_after_cleanup(self, thread: threading.Thread) -> None:
        """The thread of a cancelled coroutine normally ends by itself."""
        def count_if_alive() -> None:
            thread.join(CLEANUP_SECONDS + 1)
            if thread.is_alive() and not self._session.is_stopping:
                self._count_abandoned(thread)

        threading.Thread(target=count_if_alive, name="nixie-cleanup", daemon=True).start()

    # Jobs on the shared loop

    def begin(self, message: Message) -> bool:
        return self._session.begin(message)

    def release_job(self, job: "LoopJob") -> None:
        """Its loop is blocked and has been replaced, so no wait would help."""
        def release(message: Message) -> None:
            if self._job_of(message) is job:  # otherwise it has just ended
                self._cancel(message, RELEASE, 0, lambda: self._abandon(message, job, had_task=True))

        self._session.if_cancellable(job.message, release)

    def _watch_job(self, job: "LoopJob", thread: threading.Thread) -> None:
        def watch() -> None:
            if job.shared.wait_until_responsive(CLEANUP_SECONDS + 1):
                self._count_after_cleanup(thread)
            elif not self._session.is_stopping:
                self._count_abandoned(thread)
            free_slot()

        free_slot = self._session.hold_slot()  # a blocked loop could not start another job
        threading.Thread(target=watch, name="nixie-cleanup", daemon=True).start()

    def _cancel_jobs(self) -> None:
        """After the grace period, gives them the same time to clean up as the tasks on the worker's loop."""
        deadline, threads = time.monotonic() + CLEANUP_SECONDS, []
        for message, thread in self._threads.copy().items():
            if (job := message._loop_job) is not None:
                if not message._lease.is_cancelled:
                    job.cancel()
                threads.append(thread)
        for thread in threads:
            thread.join(max(0, deadline - time.monotonic()))

    # Tasks

    def _submit(self, loop: asyncio.AbstractEventLoop, awaitables: dict[Message, Any]) -> None:
        """Schedules the awaitable that the handler has returned for each message or, for None, the handler itself."""
        try:
            loop.call_soon_threadsafe(self._start_tasks, awaitables)
        except RuntimeError as error:  # the loop is closed
            self._session.fail(error)
            for message, awaitable in awaitables.items():
                discard(awaitable)
                self._session.finish(message, RELEASE)

    def _start_tasks(self, awaitables: dict[Message, Any]) -> None:
        loop = asyncio.get_running_loop()
        for message, awaitable in awaitables.items():
            try:
                task = self._tasks[message] = loop.create_task(self._await(message, awaitable))
                task.add_done_callback(functools.partial(self._finish_task, message))
            except Exception as error:
                self._session.drop(error, message)

    async def _await(self, message: Message, awaitable: Any) -> Outcome:
        if message._lease.is_revoked or (awaitable is None and self._session.is_stopping):
            discard(awaitable)
            return RELEASE
        outcome = RELEASE
        try:
            await _django.before_coroutine(message)
            if awaitable is not None or self._session.begin(message):
                outcome = self._success(message, await complete(self._handler(message) if awaitable is None else awaitable))
        except BaseException as error:
            if not message._lease.is_revoked:
                if is_cancelled := isinstance(error, asyncio.CancelledError):
                    await asyncio.sleep(0)  # if all tasks were cancelled, this lets `run_async` begin the shutdown first
                if not (is_cancelled and self._session.is_stopping):
                    outcome = self._failure(message, error)
            elif isinstance(error, GeneratorExit):  # a closed coroutine cannot wait
                return RELEASE
        finally:
            _django.running_coroutines.discard(message)
        with contextlib.suppress(asyncio.CancelledError):  # the outcome stands
            await _django.after_coroutine(has_failed=outcome["action"] != "succeed")
        return outcome

    def _finish_task(self, message: Message, task: asyncio.Task[Outcome]) -> None:
        try:
            self._session.finish(message, outcome_of(task))
        except Exception as error:
            self._session.drop(error, message)
        del self._tasks[message]

    async def _await_alone(self, message: Message, awaitable: Any) -> Outcome:
        task = self._tasks[message] = asyncio.create_task(self._await(message, awaitable))
        await asyncio.wait([task])
        del self._tasks[message]
        return outcome_of(task)
