"""Runs the task that a message names."""
import dataclasses
import sys
import traceback
from datetime import datetime
from typing import Any

from django.conf import settings
from django.tasks import Task, TaskContext, TaskResult, TaskResultStatus
from django.tasks.base import TaskError
from django.tasks.signals import task_finished, task_started
from django.utils import timezone

from .._errors import PermanentError, Postpone
from .._identity import worker_name
from .._message import Message
from ._backend import NixieBackend


class UnknownTask(Exception):
    """This process has no task of that name. The message is retried, because a newer worker may have it."""


def read_call(message: Message) -> tuple[str, list[Any], dict[str, Any]]:
    try:
        call = message.json()
        name, args, kwargs = call["task"], call.get("args", []), call.get("kwargs", {})
    except (ValueError, LookupError, TypeError):
        name = args = kwargs = None
    if not (isinstance(name, str) and isinstance(args, list) and isinstance(kwargs, dict)):
        raise PermanentError('the payload must be a JSON object with "task", and optionally the list "args" and the object "kwargs"')
    return name, args, kwargs


def find_task(name: str) -> Task:
    """Searches only modules that are already imported, so a message cannot make the worker import or call anything else."""
    module = sys.modules.get(name.rpartition(".")[0])
    for value in list(vars(module).values()) if module is not None else ():
        # isinstance would evaluate Django's lazy objects.
        if issubclass(type(value), Task) and value.module_path == name:
            return value
    raise UnknownTask(f"{name} is not declared with @task in an application's tasks module, or in a module that one imports")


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


def run_task(message: Message) -> None:
    """The handler for the messages of NixieBackend. Each attempt sends `task_started` and `task_finished`."""
    name, args, kwargs = read_call(message)
    task = find_task(name)
    message._task_name = name
    now = timezone.now()
    # Django counts the attempts by the workers, of which the earlier ones are not known here.
    workers = [""] * (message.attempt - 1) + [worker_name(None)]
    result = TaskResult(task=task, id=str(message.id), status=TaskResultStatus.RUNNING, enqueued_at=enqueue_time(message), started_at=now,
                        finished_at=None, last_attempted_at=now, args=args, kwargs=kwargs, backend=task.backend, errors=[], worker_ids=workers)
    task_started.send_robust(NixieBackend, task_result=result)
    try:
        value = task.call(*([TaskContext(task_result=result)] if task.takes_context else []), *args, **kwargs)
    except Postpone:
        finish(result, TaskResultStatus.READY, errors=[])
        raise
    except BaseException as error:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        finish(result, TaskResultStatus.FAILED, errors=[TaskError(exception_class_path=path, traceback=traceback.format_exc())])
        raise
    finish(result, TaskResultStatus.SUCCESSFUL, errors=[], value=value)
