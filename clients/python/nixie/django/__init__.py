"""A backend for the Tasks framework of Django 6, and the application that provides `manage.py nixie_worker`."""
from ._backend import NixieBackend
from ._handler import current_message, run_task
from ._names import UnknownTask

__all__ = ["NixieBackend", "UnknownTask", "current_message", "run_task"]
