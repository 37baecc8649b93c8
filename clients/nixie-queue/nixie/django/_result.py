"""Stores a task's return value, and converts its message to Django's TaskResult."""
import builtins
import contextlib
import contextvars
import json
import re
from collections.abc import Iterator
from datetime import datetime
from typing import Any, NamedTuple

from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.base import TaskError
from django.tasks.exceptions import TaskResultDoesNotExist, TaskResultMismatch
from django.utils.json import normalize_json

from .._errors import NixieError
from .._lookup import Document
from .._message import Message
from .._results import json_text, log_unencodable
from .._uids import state_of
from ._names import UnknownTask, find_task
from ._payload import TIME_MEMBER, as_enqueued, django_time
from ._tracker import Found

STATUSES = {"pending": TaskResultStatus.READY, "processing": TaskResultStatus.RUNNING, "succeeded": TaskResultStatus.SUCCESSFUL,
            "dead": TaskResultStatus.FAILED, "discarded": TaskResultStatus.FAILED}
MASKED = "[masked]"

# Django passes only an ID to the backend. The caller's task also tells the likely queue, and stands in for a name that is masked.
expected_task: contextvars.ContextVar[Task | None] = contextvars.ContextVar("nixie.django.expected_task", default=None)


class TaskFailed(Exception):
    """In `TaskResult.errors`, a failure that names no exception class, such as an expired lease or the time limit."""


class TaskDiscarded(Exception):
    """The last of `TaskResult.errors` if the task was cancelled, or its dead letter was discarded."""


class MissingValue(NamedTuple):
    reason: str


@contextlib.contextmanager
def expecting(task: Task) -> Iterator[None]:
    token = expected_task.set(task)
    try:
        yield
    finally:
        expected_task.reset(token)


class NixieTaskResult(TaskResult):
    __slots__ = ()

    @property
    def return_value(self) -> Any:
        """Also raises a ValueError if the value is not available, so that it is not taken for None."""
        if isinstance(value := super().return_value, MissingValue):
            raise ValueError(f"Task succeeded, but its return value is not available: {value.reason}")
        return value

    def refresh(self) -> None:
        with expecting(self.task):
            super().refresh()

    async def arefresh(self) -> None:
        with expecting(self.task):
            await super().arefresh()


def keep_return_value(message: Message, value: object) -> None:
    """None is stored too, which tells it from a value that was not stored."""
    try:
        message._result = json_text(normalize_json(value))
    except Exception as error:
        log_unencodable(message, error)


def build_result(task_id: str, found: Found, backend: str, expected: Task | None) -> TaskResult:
    message, state = found.message, state_of(found.message)
    call = _visible_call(message)
    task = as_enqueued(_task_of(task_id, call, message, expected), call, Message(message | {"queue": found.queue}))
    enqueued_at = _enqueue_time(call, message)

    def moment(text: str) -> datetime:
        """The server rounds its times down to seconds, and has its own clock."""
        return max(django_time(text), enqueued_at or django_time(text))

    deliveries, death = message.get("deliveries", 0), message.get("death", {})
    worker = message.get("worker") or death.get("worker", "")
    is_finished = state not in ("pending", "processing")
    last_attempted_at = moment(death.get("last_failed_at") or message["updated_at"]) if deliveries else None
    result = NixieTaskResult(
        task=task, id=task_id, status=STATUSES[state], backend=backend, errors=_errors(message, state), enqueued_at=enqueued_at,
        args=call["args"] if isinstance(call.get("args"), list) else [], kwargs=call["kwargs"] if isinstance(call.get("kwargs"), dict) else {},
        started_at=moment(death["first_failed_at"]) if deliveries and death.get("first_failed_at") else last_attempted_at,
        last_attempted_at=last_attempted_at,
        finished_at=moment(message.get("died_at", message["updated_at"])) if is_finished else None,
        worker_ids=[""] * (deliveries - 1) + [worker] if deliveries else [])
    if state == "succeeded":
        object.__setattr__(result, "_return_value", _return_value(message))  # Django offers backends no other way
    return result


def _visible_call(message: Document) -> dict[str, Any]:
    """A mask can hide any member of the payload, or all of it."""
    try:
        call = json.loads(message["payload"])
    except (TypeError, ValueError):
        return {}
    return call if isinstance(call, dict) else {}


def _task_of(task_id: str, call: dict[str, Any], message: Document, expected: Task | None) -> Task:
    name = call.get("task")
    if not isinstance(name, str) or name == MASKED:
        if not (message.get("masked") or message.get("payload_gone")):
            raise TaskResultDoesNotExist(task_id)  # some other message
        if expected is None:
            raise NixieError(f"the server does not show the name of the task {task_id}; call get_result on the task instead of the backend")
        return expected
    if expected is not None and expected.module_path == name:
        return expected
    try:
        return find_task(name)
    except UnknownTask:
        if expected is None:
            raise
        raise TaskResultMismatch(f"Task does not match (received {name!r})") from None


def _enqueue_time(call: dict[str, Any], message: Document) -> datetime | None:
    with contextlib.suppress(KeyError, TypeError, ValueError):
        return datetime.fromisoformat(call[TIME_MEMBER])
    return django_time(message["created_at"]) if "created_at" in message else None


def _return_value(message: Document) -> object:
    if "result" not in message:
        return MissingValue(message.get("result_omitted", "it was not stored"))
    try:
        return json.loads(message["result"])
    except ValueError:  # from a worker that does not use this backend
        return message["result"]


def _errors(message: Document, state: str) -> list[TaskError]:
    """The message has only its newest error."""
    errors = []
    if message.get("last_error") is not None:
        trace = re.sub(r"\A(nixie-task .*\n)?(nixie-(application|host) .*\n)*", "", message.get("detail", ""))
        errors.append(TaskError(exception_class_path=_class_path(message.get("error_class", ""), trace),
                                traceback=trace or message["last_error"]))
    if state == "discarded":
        errors.append(TaskError(exception_class_path="nixie.django.TaskDiscarded", traceback="the task was cancelled or discarded"))
    elif state == "dead" and not errors:
        errors.append(TaskError(exception_class_path="nixie.django.TaskFailed", traceback=f"the task is dead: {message.get('reason')}"))
    return errors


def _class_path(name: str, trace: str) -> str:
    """The server has only the name of the class. Its module is in the trace, on the line after the last frame, unless it is built in."""
    prefixes = re.findall(rf"^  .*\n(?:  \| )?((?:[\w<>]+\.)*){re.escape(name)}(?::|$)", trace, re.MULTILINE) if name else []
    if prefixes and prefixes[-1]:
        return f"{prefixes[-1]}{name}"
    return f"builtins.{name}" if prefixes and hasattr(builtins, name) else "nixie.django.TaskFailed"
