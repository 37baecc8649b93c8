"""Finds the task that a message names, and decides how long an unknown one waits for a newer worker."""
import sys
from collections.abc import Iterator
from types import ModuleType

from django.tasks import Task

from .._message import Message, seconds_between

FIRST_WAITS_SECONDS = (5, 10, 20, 40)
LATER_WAIT_SECONDS = 60


class UnknownTask(Exception):
    """This process has no task of that name. The message is retried, because a newer worker may have it."""


def tasks_in(module_name: str) -> dict[str, Task]:
    """Avoids `isinstance` and attribute access, which would evaluate Django's lazy objects and load a lazy module."""
    module = sys.modules.get(module_name)
    members = object.__getattribute__(module, "__dict__") if issubclass(type(module), ModuleType) else {}
    return {name: value for name, value in list(members.items()) if issubclass(type(value), Task)}


def candidates(name: str) -> Iterator[Task]:
    module_name, _, attribute = name.rpartition(".")
    tasks = tasks_in(module_name)
    yield from (task for task in tasks.values() if task.module_path == name)
    if attribute in tasks:  # renamed or moved
        yield tasks[attribute]
    for other in list(sys.modules):  # `task(function)` for a function of another module
        if "tasks" in other.split("."):
            yield from (task for task in tasks_in(other).values() if task.module_path == name)


def find_task(name: str) -> Task:
    """Searches only modules that are already imported, so a message cannot make the worker import or call anything else."""
    if (task := next(candidates(name), None)) is None:
        raise UnknownTask(f"{name} is not declared with @task in an application's tasks module, or in a module that one imports")
    return task


def remaining_wait(message: Message, deploy_seconds: float) -> float:
    """Returns the next delay of an unknown task, or 0 once it has waited for `deploy_seconds`.

    The message's age would include its delay and the backlog, so the time that it has waited follows from its earlier deliveries.
    """
    if message._is_drained or "created_at" not in message.raw:
        return 0
    waits = max(0, message.attempt - 1 - message.retry_count)
    waited = sum(FIRST_WAITS_SECONDS[:waits]) + max(0, waits - len(FIRST_WAITS_SECONDS)) * LATER_WAIT_SECONDS
    waited = min(waited, seconds_between(message.raw["created_at"], message.raw["updated_at"]))
    delay = FIRST_WAITS_SECONDS[waits] if waits < len(FIRST_WAITS_SECONDS) else LATER_WAIT_SECONDS
    return max(0, min(delay, deploy_seconds - waited))
