"""Enqueues Django's tasks."""
import bisect
import dataclasses
import functools
import math
import time
from collections.abc import Mapping, Sequence
from typing import Any

from asgiref.sync import sync_to_async
from django.core.exceptions import ImproperlyConfigured
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.signals import task_enqueued
from django.utils import timezone

from .._client import Client

OPTIONS = ("server", "token", "cacert", "enqueue_seconds")
ENQUEUE_SECONDS_DEFAULT = 5
# The lowest of Django's priorities for each of the server's priorities 1 to 9.
PRIORITY_THRESHOLDS = (-49, -9, 0, 1, 2, 5, 10, 50, 100)


@functools.cache
def shared_producer(server: str | None, token: str | None, cacert: str | None, retry_seconds: float) -> Client:
    """Django creates a backend for each thread or async request, so a client of its own would not reuse connections."""
    return Client(server, token=token, cacert=cacert, retry_seconds=retry_seconds)


class NixieBackend(BaseTaskBackend):
    supports_defer = True
    supports_async_task = True
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        if unknown := sorted(self.options.keys() - set(OPTIONS)):
            raise ImproperlyConfigured(f"TASKS[{alias!r}] has the unknown option {unknown[0]!r}; the options are {', '.join(OPTIONS)}")
        self._enqueue_seconds = self.options.get("enqueue_seconds", ENQUEUE_SECONDS_DEFAULT)
        if not isinstance(self._enqueue_seconds, int | float) or not self._enqueue_seconds >= 1:
            raise ImproperlyConfigured(f"enqueue_seconds of TASKS[{alias!r}] must be a number of at least 1")
        server = self.options.get("server")
        self._connection = {"server": ",".join(server) if isinstance(server, list | tuple) else server,
                            "token": self.options.get("token"), "cacert": self.options.get("cacert")}

    def worker_client(self) -> Client:
        return Client(**self._connection)

    def enqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        result = self._store(task, args, kwargs, time.monotonic() + self._enqueue_seconds)
        task_enqueued.send(type(self), task_result=result)
        return result

    async def aenqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        """Django's own version would occupy the thread that runs the queries."""
        deadline = time.monotonic() + self._enqueue_seconds
        result = await sync_to_async(self._store, thread_sensitive=False)(task, args, kwargs, deadline)
        await task_enqueued.asend(type(self), task_result=result)
        return result

    def _store(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any], deadline: float) -> TaskResult:
        self.validate_task(task)
        # The constructor converts the arguments to JSON values, or raises a TypeError.
        result = TaskResult(task=task, id="", status=TaskResultStatus.READY, enqueued_at=timezone.now(), started_at=None, finished_at=None,
                            last_attempted_at=None, args=args, kwargs=kwargs, backend=self.alias, errors=[], worker_ids=[])
        fields = {"key": task.module_path, "priority": bisect.bisect(PRIORITY_THRESHOLDS, task.priority)}
        if task.run_after is not None:
            fields["delay_seconds"] = max(0, math.ceil(task.run_after.timestamp() - time.time()))
        payload = {"task": task.module_path, "args": result.args, "kwargs": result.kwargs}
        client = shared_producer(**self._connection, retry_seconds=self._enqueue_seconds)
        return dataclasses.replace(result, id=str(client._enqueue_until(deadline, task.queue_name, payload, fields)))
