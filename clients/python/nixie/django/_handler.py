"""Runs the task that a message names."""
import asyncio
import contextlib
import contextvars
import dataclasses
import inspect
import logging
import traceback
from collections.abc import Awaitable
from datetime import datetime
from typing import Any

from asgiref.sync import async_to_sync
from django.conf import settings
from django.core.cache import caches
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, Task, TaskContext, TaskResult, TaskResultStatus, task_backends
from django.tasks.base import TaskError
from django.tasks.signals import task_finished, task_started
from django.utils import timezone

from .._errors import PermanentError, Postpone, PostponeUnstarted
from .._identity import worker_name
from .._message import Message
from .._runner import complete
from . import _sentry
from ._backend import NixieBackend
from ._names import UnknownTask, find_task, remaining_wait
from ._payload import as_enqueued, read_call

log = logging.getLogger("nixie")

_current_message: contextvars.ContextVar[Message | None] = contextvars.ContextVar("nixie.django.message", default=None)


def current_message() -> Message | None:
    """The message of the running task. None if no worker of this library runs the task, as with another backend."""
    return _current_message.get()


def enqueue_time(message: Message) -> datetime | None:
    if "created_at" not in message.raw:
        return None
    time = datetime.fromisoformat(message.raw["created_at"] + "+00:00")
    return time if settings.USE_TZ else time.astimezone().replace(tzinfo=None)


def finish(result: TaskResult, status: TaskResultStatus, *, errors: list[TaskError], value: object = None) -> None:
    """A receiver's error is only logged, because it must not repeat a task that has succeeded."""
    result = dataclasses.replace(result, status=status, errors=errors, finished_at=timezone.now())
    object.__setattr__(result, "_return_value", value)  # Django offers backends no other way
    task_finished.send_robust(NixieBackend, task_result=result)


def find_or_postpone(name: str, message: Message, backend: str) -> Task:
    try:
        return find_task(name)
    except UnknownTask:
        deploy_seconds = getattr(task_backends[backend], "deploy_seconds", 0) if backend in task_backends else 0
        if not (delay := remaining_wait(message, deploy_seconds)):
            raise
    log.warning("%r waits for a worker that has the task %s", message, name)
    raise PostponeUnstarted(delay)


async def await_interruptibly(awaitable: Awaitable[Any], message: Message) -> Any:
    message._asyncio_task = asyncio.current_task()
    try:
        return await complete(awaitable)
    finally:
        message._asyncio_task = None


def call_task(result: TaskResult, message: Message) -> object:
    """A coroutine gets its own event loop. Its queries run in this thread, so that it shares no connection with another task."""
    task = result.task
    call = task.acall if inspect.iscoroutinefunction(task.func) else task.call
    value = call(*([TaskContext(task_result=result)] if task.takes_context else []), *result.args, **result.kwargs)
    if inspect.isawaitable(value):
        value = async_to_sync(await_interruptibly)(value, message)
    if inspect.isgenerator(value) or inspect.isasyncgen(value):
        raise PermanentError("the task returned a generator, whose code would never run")
    return value


def run_attempt(message: Message, backend: str) -> None:
    call = read_call(message)
    task = as_enqueued(find_or_postpone(call["task"], message, backend), call, message)
    message._task_name = call["task"]
    now = timezone.now()
    # Django counts the attempts by the workers, of which the earlier ones are not known here.
    workers = [""] * (message.attempt - 1) + [worker_name(None)]
    result = TaskResult(task=task, id=call["id"], status=TaskResultStatus.RUNNING, enqueued_at=enqueue_time(message), started_at=now,
                        finished_at=None, last_attempted_at=now, args=call["args"], kwargs=call["kwargs"], backend=task.backend, errors=[],
                        worker_ids=workers)
    task_started.send_robust(NixieBackend, task_result=result)
    try:
        value = call_task(result, message)
    except Postpone:
        finish(result, TaskResultStatus.READY, errors=[])
        raise
    except BaseException as error:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        with _sentry.without_attempt_event():
            finish(result, TaskResultStatus.FAILED, errors=[TaskError(exception_class_path=path, traceback=traceback.format_exc())])
        raise
    finish(result, TaskResultStatus.SUCCESSFUL, errors=[], value=value)


def open_caches() -> None:
    """Creates the caches' clients outside the task's context, so that the next task reuses their connections."""
    for alias in caches:
        with contextlib.suppress(Exception):  # only a task that uses this cache should fail
            caches[alias]


def run_task(message: Message, *, backend: str = DEFAULT_TASK_BACKEND_ALIAS) -> None:
    """The handler for the messages of NixieBackend. Each attempt sends `task_started` and `task_finished`.

    The task gets a copy of the context variables, and a worker replaces the thread afterwards. `backend` is the entry in TASKS whose
    `deploy_seconds` applies.
    """
    def run() -> None:
        _current_message.set(message)
        with _sentry.attempt_scope(message):
            run_attempt(message, backend)

    message._retires_thread = True
    open_caches()
    contextvars.copy_context().run(run)
