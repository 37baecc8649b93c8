"""Gives each attempt its own scope in Sentry, and reports a dead task as one event. Does nothing unless the application has imported the SDK.

By default, version 2 of the SDK makes an event of each logged error, and version 3 of none.
"""
import contextlib
import sys
from collections.abc import Iterator
from typing import Any

from .._message import Message

ATTEMPT_LOGGER = "django.tasks"  # logs each failed attempt as an error


def _sdk() -> Any:
    sdk = sys.modules.get("sentry_sdk")
    return sdk if hasattr(sdk, "isolation_scope") else None  # version 1 has no scopes of this kind


@contextlib.contextmanager
def attempt_scope(message: Message) -> Iterator[None]:
    if (sdk := _sdk()) is None:
        yield
        return
    with sdk.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.set_new_propagation_context()
        current = sdk.get_current_scope()

        @contextlib.contextmanager
        def report_death(error: BaseException | None) -> Iterator[None]:
            with sdk.scope.use_isolation_scope(scope), sdk.scope.use_scope(current), one_event(error):
                yield

        message._around_death_log = report_death
        yield


@contextlib.contextmanager
def without_attempt_event() -> Iterator[None]:
    """Uses an error processor, which runs before the SDK would note the exception and later drop it as a duplicate."""
    if (sdk := _sdk()) is None:
        yield
        return
    with sdk.new_scope() as scope:
        scope.add_error_processor(lambda event, _: None if event.get("logger") == ATTEMPT_LOGGER else event)
        yield


@contextlib.contextmanager
def one_event(error: BaseException | None) -> Iterator[None]:
    """Surrounds the logging of an error, and captures the error unless the log record has become an event."""
    if (sdk := _sdk()) is None:
        yield
        return
    events = []

    def note(event: object, _hint: object) -> object:
        events.append(event)
        return event

    with sdk.new_scope() as scope:
        scope.add_event_processor(note)
        yield
        if not events and error is not None:
            sdk.capture_exception(error)
