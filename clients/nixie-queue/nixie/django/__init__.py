"""A backend for the Tasks framework of Django 6, and the application that provides `manage.py nixie_worker`."""
from ._backend import NixieBackend
from ._handler import current_message, run_task
from ._names import UnknownTask
from ._result import TaskDiscarded, TaskFailed

__all__ = ["NixieBackend", "TaskDiscarded", "TaskFailed", "UnknownTask", "current_message", "run_task"]
