"""Makes a Celery app acknowledge a task only when it succeeds, whatever the style of its configuration."""
import logging
from typing import Any

from celery.app.annotations import resolve_all  # type: ignore[import]

log = logging.getLogger("nixie")

# The last two exist since Celery 5.7. None makes them follow `acks_on_failure_or_timeout`.
OPTIONS = {"acks_late": True, "acks_on_failure_or_timeout": False, "acks_on_failure": None, "acks_on_timeout": None}


def override_settings(app: Any) -> None:
    """Replaces the earlier settings and any that the app loads. A later assignment to `app.conf` is deliberate, and stays.

    It waits until the app loads its configuration, because Celery refuses to load a mix of new and old setting names.
    """
    def write_settings(source: Any, **_: Any) -> None:
        for name, value in OPTIONS.items():
            key = f"task_{name}"
            if app._preconf.get(key, value) == value:
                source[key] = value
                if source[key] != value:
                    source[source._to_keys(key)[0]] = value  # the name with the namespace's prefix takes precedence

    for name in OPTIONS:
        app._preconf.pop(f"task_{name}", None)
    app.on_after_configure.connect(write_settings, weak=False)
    if app.configured:
        write_settings(app.conf)


def override_tasks(app: Any) -> None:
    """Call it when the worker starts. A task that was bound before the hook has copied the earlier settings."""
    for task in app.tasks.values():
        annotated = {name for annotation in resolve_all(app.annotations, task) for name in annotation}
        for name in OPTIONS:
            if is_copied_from_settings(task, name) and name not in annotated:
                value = app.conf.get(f"task_{name}")
                setattr(type(task), name, task.acks_on_failure_or_timeout if value is None else value)
    if exempt := sorted(name for name, task in app.tasks.items() if not task.acks_late or acks_on(task, "failure")):
        log.warning("these tasks leave no dead letter, because of their acks_late or acks_on_failure* settings: %s", ", ".join(exempt))


def is_copied_from_settings(task: Any, name: str) -> bool:
    """Binding a task to its app adds `__bound__` to its class, and then the options that the class lacks."""
    attributes: list[str] = next((list(vars(base)) for base in type(task).__mro__ if name in vars(base)), [])
    return "__bound__" in attributes and attributes.index(name) > attributes.index("__bound__")


def acks_on(task: Any, outcome: str) -> bool:
    """`outcome` is "failure" or "timeout"."""
    return bool(getattr(task, f"acks_on_{outcome}", task.acks_on_failure_or_timeout))
