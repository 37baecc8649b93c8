"""A backend for the Tasks framework of Django 6, and the application that provides `manage.py nixie_worker`."""
from ._backend import NixieBackend
from ._handler import UnknownTask, run_task

__all__ = ["NixieBackend", "UnknownTask", "run_task"]
