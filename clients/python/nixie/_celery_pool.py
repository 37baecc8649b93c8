"""Keeps one hung or failed task from holding up the healthy ones in Celery's pool."""
import contextlib
import logging
import re
import time
from typing import Any

from billiard.einfo import ExceptionInfo  # type: ignore[import]
from celery.worker import state  # type: ignore[import]

log = logging.getLogger("nixie")


def kill_overdue_tasks(pool: Any, close_reason: str) -> None:
    """Nixie states the queue's time limit when it closes a channel. The connection must have waived all other timeouts."""
    if not (match := re.search(r"(\d+) ms\b.*max_attempt_seconds", close_reason)):
        return
    limit_seconds = int(match[1]) / 1000
    for request in state.active_requests.copy():
        if not request.acknowledged and request.time_start and time.time() - request.time_start >= limit_seconds:
            log.warning("task %s has exceeded the queue's time limit", request.id)
            with contextlib.suppress(NotImplementedError):  # threads cannot be killed
                request.cancel(pool, "KILL")


def settle_fatal_errors(request: Any) -> None:
    """Celery leaves a task unsettled after a `MemoryError`, or after a `BaseException` outside the prefork pool. The task would then keep
    its prefetch slot forever, or shut down each worker that receives it."""
    original_on_success, original_on_failure = request.on_success, request.on_failure

    def on_failure(*args: Any, **kwargs: Any) -> None:
        try:
            original_on_failure(*args, **kwargs)
        except MemoryError:
            if getattr(request.task, "acks_on_failure", request.task.acks_on_failure_or_timeout):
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


def restore_busy_processes(pool: Any) -> None:
    """After a lost connection, the prefork pool of older versions assumes that all its processes are idle."""
    processes: Any = getattr(pool, "_pool", None)
    if hasattr(processes, "_busy_workers"):
        pids = {request.worker_pid for request in state.active_requests.copy()}
        processes._busy_workers.update(process.inqW_fd for process in processes._pool if process.pid in pids)
