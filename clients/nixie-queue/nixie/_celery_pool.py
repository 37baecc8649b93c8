"""Keeps a lost connection, or one hung or failed task, from holding up the healthy ones in Celery's pool."""
import contextlib
import logging
import re
import time
import weakref
from typing import Any

from amqp.exceptions import PreconditionFailed, RecoverableConnectionError  # type: ignore[import]
from billiard.einfo import ExceptionInfo  # type: ignore[import]
from celery.concurrency import solo, thread  # type: ignore[import]
from celery.worker import state  # type: ignore[import]

from ._celery_settings import acks_on

log = logging.getLogger("nixie")


def reconnect_after_ack_timeout(consumer: Any, *, is_time_limit: bool) -> None:
    """Celery would exit when the broker closes the channel of an overdue delivery.

    With `is_time_limit`, the connection has waived all timeouts but the queue's time limit. The tasks that were running have lost their
    deliveries, so the broker will not object to them again: each is killed when it reaches the limit.
    """
    original_loop = consumer.loop
    deadlines: weakref.WeakKeyDictionary[Any, float] = weakref.WeakKeyDictionary()

    def enforce_deadlines() -> None:
        for request, deadline in list(deadlines.items()):
            if deadline > time.time():
                consumer.timer.call_after(deadline - time.time(), enforce_deadline, (request,))
            else:
                enforce_deadline(request)

    def enforce_deadline(request: Any) -> None:
        if deadlines.pop(request, None) and request in state.active_requests:
            log.warning("task %s has exceeded the queue's time limit", request.id)
            with contextlib.suppress(NotImplementedError):  # threads cannot be killed
                request.cancel(consumer.pool, "KILL")

    def loop(*args: Any, **kwargs: Any) -> Any:
        enforce_deadlines()  # reconnecting clears the timers
        try:
            return original_loop(*args, **kwargs)
        except PreconditionFailed as error:
            if "delivery acknowledgement" not in str(error):
                raise
            if is_time_limit and (match := re.search(r"(\d+) ms\b.*max_attempt_seconds", str(error))):
                deadlines.update({request: request.time_start + int(match[1]) / 1000
                                  for request in state.active_requests.copy() if request.time_start and not request.acknowledged})
                enforce_deadlines()
            raise RecoverableConnectionError(str(error)) from error

    consumer.loop = loop


def settle_fatal_errors(request: Any) -> None:
    """Celery leaves a task unsettled after a `MemoryError`, or after a `BaseException` outside the prefork pool. The task would then keep
    its prefetch slot forever, or shut down each worker that receives it."""
    original_on_success, original_on_failure = request.on_success, request.on_failure

    def on_failure(*args: Any, **kwargs: Any) -> None:
        try:
            original_on_failure(*args, **kwargs)
        except MemoryError:
            if acks_on(request.task, "failure"):
                request.acknowledge()
            else:
                request.reject(requeue=False)

    def on_success(result: Any, **kwargs: Any) -> None:
        was_interrupted = state.should_terminate is not None or request._already_cancelled or request._already_revoked
        if isinstance(result, ExceptionInfo) and not was_interrupted:  # these pools pass a WorkerLostError as the result
            on_failure(result)
        else:
            original_on_success(result, **kwargs)

    request.on_success, request.on_failure = on_success, on_failure


def keep_running_jobs(consumer: Any) -> None:
    """After a lost connection, the prefork pool before 5.7 takes all its processes for idle, and queues new tasks behind long ones.
    From 5.3 to 5.6.2 it also drops their jobs, whose requests then count as active forever."""
    original_on_close = consumer.on_close

    def on_close() -> None:
        pool: Any = getattr(consumer.pool, "_pool", None)
        jobs = dict(pool._cache) if hasattr(pool, "_busy_workers") else {}
        original_on_close()
        for key, job in jobs.items():
            if job.accepted() and not job.ready():
                pool._cache[key] = job
                pool._busy_workers.update(process.inqW_fd for process in pool._pool if process.pid in job.worker_pids())

    consumer.on_close = on_close


def disable_solo_heartbeats(consumer: Any) -> None:
    """The solo pool sends no heartbeats during a task. A long task would lose its connection, and be redelivered, after every run."""
    def check_connection() -> None:
        if not consumer.connection.connected:  # Celery ignores an error of its first read, which can come after a whole task
            raise RecoverableConnectionError("the broker has closed the connection")

    if isinstance(consumer.pool, solo.TaskPool) and consumer.hub:
        consumer.amqheartbeat = 0
        consumer.hub.on_tick.add(check_connection)


def restore_prefetch_in_loop(consumer: Any) -> None:
    """Since 5.3, each settlement after a reconnection raises the prefetch count again. The thread pool would do that in the task's thread,
    whose use of the socket races with the event loop and can stall the worker."""
    restore = getattr(consumer, "_restore_prefetch_count_after_connection_restart", None)
    if restore and isinstance(consumer.pool, thread.TaskPool):
        consumer._restore_prefetch_count_after_connection_restart = lambda *args: consumer.call_soon(restore, *args)
