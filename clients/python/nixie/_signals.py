"""SIGTERM and SIGINT. A process has one handler for each, so its workers share them."""
import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from typing import Any

DUPLICATE_SECONDS = 0.5  # a wrapper that forwards signals makes one that is sent to the process group arrive twice

_listeners: list[Callable[[], None]] = []
_previous_handlers: dict[int, Any] = {}
_ignored_until: dict[int, float] = {}


def _dispatch(number: int, _frame: object) -> None:
    now = time.monotonic()
    if now >= _ignored_until.get(number, now):
        _ignored_until[number] = now + DUPLICATE_SECONDS
        for listener in _listeners:
            listener()


def _restore() -> None:
    for number, handler in _previous_handlers.items():
        signal.signal(number, signal.SIG_DFL if handler is None else handler)
    _previous_handlers.clear()
    _ignored_until.clear()
    _listeners.clear()


@contextlib.contextmanager
def listening(listener: Callable[[], None]) -> Iterator[None]:
    """Calls the listener for each signal. Only for the main thread."""
    _listeners.append(listener)
    if not _previous_handlers:
        _previous_handlers.update({number: signal.signal(number, _dispatch) for number in (signal.SIGTERM, signal.SIGINT)})
    try:
        yield
    finally:
        _listeners[:] = [other for other in _listeners if other is not listener]
        if not _listeners:
            _restore()


if hasattr(os, "register_at_fork"):  # otherwise multiprocessing could not terminate the children that a handler forks
    os.register_at_fork(after_in_child=_restore)
