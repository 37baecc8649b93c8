"""Keeps healthy tasks from waiting behind a hung one in Celery's pool, where their own time limit would pass."""
import contextlib
import logging
import re
import time
from typing import Any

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


def restore_busy_processes(pool: Any) -> None:
    """After a lost connection, the prefork pool of older versions assumes that all its processes are idle."""
    processes: Any = getattr(pool, "_pool", None)
    if hasattr(processes, "_busy_workers"):
        pids = {request.worker_pid for request in state.active_requests.copy()}
        processes._busy_workers.update(process.inqW_fd for process in processes._pool if process.pid in pids)
