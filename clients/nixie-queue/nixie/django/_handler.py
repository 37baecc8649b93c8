"""Runs the task that a message names."""
import contextlib
import contextvars
import dataclasses
import functools
import inspect
import logging
import os
import traceback
from collections.abc import Callable
from datetime import datetime
from typing import Any

from asgiref.sync import SyncToAsync, async_to_sync
from django.core.cache import caches
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, Task, TaskContext, TaskResult, TaskResultStatus, task_backends
from django.tasks.base import TaskError
from django.tasks.signals import task_finished, task_started
from django.utils import timezone

from .. import _django
from .._application import package_of_module
from .._completion import complete, wait_for
from .._errors import Postpone, PostponeUnstarted
from .._identity import worker_name
from .._message import Message
from .._shared_loop import SharedLoop
from . import _sentry
from ._backend import NixieBackend
from ._names import UnknownTask, find_task, remaining_wait
from ._payload import as_enqueued, django_time, read_call
from ._result import NixieTaskResult, keep_return_value

log = logging.getLogger("nixie")

_current_message: contextvars.ContextVar[Message | None] = contextvars.ContextVar("nixie.django.message", default=None)


def current_message() -> Message | None:
    """The message of the running task. None if no worker of this library runs the task, as with another backend."""
    return _current_message.get()


def enqueue_time(message: Message) -> datetime | None:
    return django_time(message.raw["created_at"]) if "created_at" in message.raw else None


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


def stores_results(alias: str) -> bool:
    backend = task_backends[alias] if alias in task_backends else None
    return isinstance(backend, NixieBackend) and backend.supports_get_result


def run_on_loop(start: Callable[[], Any], message: Message, *, has_started: bool) -> object:
    """Awaits `start()` on the shared loop. Its queries run in this thread, so that it shares no connection with another task."""
    target = SyncToAsync.threadlocal  # asgiref has no public way to choose the loop of `async_to_sync`
    previous = getattr(target, "main_event_loop", None)
    if previous is not None and previous.is_running():  # the caller has its own, and came through `sync_to_async`
        return async_to_sync(complete)(start())
    message._has_started = has_started  # otherwise the task starts when the loop gets to it
    with SharedLoop.job_for(message) as job:
        target.main_event_loop, target.main_event_loop_pid = job.shared.loop, os.getpid()
        try:
            return async_to_sync(job.run)(start)
        finally:
            target.main_event_loop = target.task_context = None


def call_task(result: TaskResult, message: Message) -> object:
    task = result.task
    args = [*([TaskContext(task_result=result)] if task.takes_context else []), *result.args]
    if inspect.iscoroutinefunction(task.func):
        value = run_on_loop(functools.partial(task.acall, *args, **result.kwargs), message, has_started=False)
    elif inspect.isawaitable(value := wait_for(task.call(*args, **result.kwargs))):
        value = run_on_loop(lambda: value, message, has_started=True)
    return value


def run_attempt(message: Message, backend: str) -> None:
    call = read_call(message)
    task = as_enqueued(find_or_postpone(call["task"], message, backend), call, message)
    message._task_name, message._task_package = call["task"], package_of_module(task.func.__module__)
    now = timezone.now()
    # Django counts the attempts by the workers, of which the earlier ones are not known here.
    workers = [""] * (message.attempt - 1) + [worker_name(None)]
    has_results = stores_results(backend)
    result_class = NixieTaskResult if has_results else TaskResult
    result = result_class(task=task, id=call["id"], status=TaskResultStatus.RUNNING, enqueued_at=enqueue_time(message), started_at=now,
                          finished_at=None, last_attempted_at=now, args=call["args"], kwargs=call["kwargs"], backend=task.backend,
                          errors=[], worker_ids=workers)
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
    if has_results:
        keep_return_value(message, value)
    finish(result, TaskResultStatus.SUCCESSFUL, errors=[], value=value)


def open_caches() -> None:
    """Creates the caches' clients outside the task's context, so that the next task reuses their connections."""
    for alias in caches:
        with contextlib.suppress(Exception):  # only a task that uses this cache should fail
            caches[alias]


def run_task(message: Message, *, backend: str = DEFAULT_TASK_BACKEND_ALIAS) -> None:
    """The handler for the messages of NixieBackend. Each attempt sends `task_started` and `task_finished`.

    The task gets a copy of the context variables, and a worker replaces the thread afterwards. `backend` is the entry in TASKS whose
    `deploy_seconds` and `results` apply.
    """
    def run() -> None:
        _current_message.set(message)
        with _sentry.attempt_scope(message):
            run_attempt(message, backend)

    message._retires_thread = True
    open_caches()
    contextvars.copy_context().run(run)


def run_task_and_keep_thread(message: Message, *, backend: str) -> None:
    """The next task sees this one's thread-local values. The active language, the time zone and Sentry's scopes are context variables."""
    try:
        run_task(message, backend=backend)
    finally:
        message._retires_thread = False
        _django.after_function()
        _django.keep_only_persistent_connections()
