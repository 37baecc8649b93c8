"""The message of a task. Workers ignore members of the payload that they do not know."""
import bisect
import contextlib
import json
import math
import time
from datetime import datetime
from typing import Any

from django.conf import settings
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, Task, TaskResult

from .._errors import PermanentError
from .._message import Message

# The lowest of Django's priorities for each of the server's priorities 1 to 9.
PRIORITY_THRESHOLDS = (-49, -9, 0, 1, 2, 5, 10, 50, 100)
ID_MEMBER = "nixie_task_id"  # a payload that an application writes itself may use `id` for another purpose
TIME_MEMBER = "nixie_enqueued_at"  # the server's time is in whole seconds, and for a row of the outbox it is that of the reading


def server_priority(priority: int) -> int:
    return bisect.bisect(PRIORITY_THRESHOLDS, priority)


def encode_call(result: TaskResult, task_id: str | None = None, *, with_time: bool = False) -> str:
    """Without `task_id`, the task has the ID of its message."""
    task = result.task
    optional = {ID_MEMBER: task_id, "priority": task.priority, "run_after": task.run_after and task.run_after.isoformat(),
                "backend": task.backend != DEFAULT_TASK_BACKEND_ALIAS and task.backend,
                TIME_MEMBER: with_time and result.enqueued_at.isoformat()}
    call = {"task": task.module_path, "args": result.args, "kwargs": result.kwargs}
    return json.dumps(call | {name: value for name, value in optional.items() if value}, allow_nan=False)


def message_fields(task: Task, task_id: str | None = None) -> dict[str, Any]:
    """The options of `Client.enqueue`. The delay counts from this call."""
    fields: dict[str, Any] = {"key": task.module_path, "priority": server_priority(task.priority)}
    if task.run_after is not None:
        fields["delay_seconds"] = max(0, math.ceil(task.run_after.timestamp() - time.time()))
    if (max_retries := getattr(task, "max_retries", None)) is not None:
        fields["max_retries"] = max_retries
    if task_id is not None:
        fields["uid"] = task_id
        fields["properties"] = {"message_id": task_id}
    return fields


def django_time(text: str) -> datetime:
    """Converts a time of the HTTP API."""
    moment = datetime.fromisoformat(text + "+00:00")
    return moment if settings.USE_TZ else moment.astimezone().replace(tzinfo=None)


def read_call(message: Message) -> dict[str, Any]:
    """The result always has `task`, `args`, `kwargs` and `id`."""
    try:
        call: dict[str, Any] = {"args": [], "kwargs": {}} | message.json()
    except (ValueError, TypeError):
        call = {}
    if not (isinstance(call.get("task"), str) and isinstance(call["args"], list) and isinstance(call["kwargs"], dict)):
        raise PermanentError('the payload must be a JSON object with "task", and optionally the list "args" and the object "kwargs"')
    return call | {"id": str(call.get(ID_MEMBER, message.id))}


def as_enqueued(task: Task, call: dict[str, Any], message: Message) -> Task:
    """Repeats the producer's `using`. The declared task remains if the backend refuses that, as in a queue outside its QUEUES."""
    with contextlib.suppress(Exception):
        task = task.using(queue_name=message.queue, backend=call.get("backend"),
                          priority=call.get("priority", 0 if message.raw.get("priority") == server_priority(0) else None),
                          run_after=datetime.fromisoformat(call["run_after"]) if "run_after" in call else None)
    return task
