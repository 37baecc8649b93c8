"""Makes a Celery app acknowledge a task only when it succeeds, however and whenever the app is configured."""
import logging
from typing import Any

from celery.app.annotations import resolve_all  # type: ignore[import]

log = logging.getLogger("nixie")

# The last two exist since Celery 5.7. None makes them follow `acks_on_failure_or_timeout`.
OPTIONS = {"acks_late": True, "acks_on_failure_or_timeout": False, "acks_on_failure": None, "acks_on_timeout": None}


def override_settings(app: Any) -> None:
    """Waits until the app loads its configuration: Celery refuses to load a mix of new and old setting names."""
    app.on_after_configure.connect(lambda source, **_: write_settings(source), weak=False)
    if app.configured:
        write_settings(app.conf)


def write_settings(conf: Any) -> None:
    """Uses the name that Celery looks up first, which has the namespace's prefix."""
    conf.update({conf._to_keys(f"task_{name}")[0]: value for name, value in OPTIONS.items()})


def override_tasks(app: Any) -> None:
    """Call it when the worker starts. The app may have changed the settings again, and its tasks have copied them."""
    write_settings(app.conf)
    for task in app.tasks.values():
        annotated = {name for annotation in resolve_all(app.annotations, task) for name in annotation}
        for name, value in OPTIONS.items():
            if is_copied_from_settings(task, name) and name not in annotated:
                setattr(type(task), name, task.acks_on_failure_or_timeout if value is None else value)
    if exempt := sorted(name for name, task in app.tasks.items() if not task.acks_late or acks_on(task, "failure")):
        log.warning("these tasks leave no dead letter, because their options or task_annotations set acks_late or acks_on_failure*: %s",
                    ", ".join(exempt))


def is_copied_from_settings(task: Any, name: str) -> bool:
    """Binding a task to its app adds `__bound__` to its class, and then the options that the class lacks."""
    attributes: list[str] = next((list(vars(base)) for base in type(task).__mro__ if name in vars(base)), [])
    return "__bound__" in attributes and attributes.index(name) > attributes.index("__bound__")


def acks_on(task: Any, outcome: str) -> bool:
    """`outcome` is "failure" or "timeout"."""
    return bool(getattr(task, f"acks_on_{outcome}", task.acks_on_failure_or_timeout))
