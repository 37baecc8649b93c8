"""SIGTERM and SIGINT. A process has one handler for each, so its workers share them with each other and with the application."""
import contextlib
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

SIGNALS = (signal.SIGTERM, signal.SIGINT)
DUPLICATE_SECONDS = 0.5  # a wrapper that forwards signals makes one that is sent to the process group arrive twice

_listeners: list[Callable[[int], None]] = []
_deferred = contextlib.ExitStack()  # runs when the last worker has stopped


def _is_application_handler(handler: object) -> bool:
    """The handlers that Python and asyncio.run install would only turn a graceful shutdown into a KeyboardInterrupt."""
    module = getattr(getattr(handler, "func", None), "__module__", None)
    return handler is not signal.default_int_handler and callable(handler) and module != "asyncio.runners"


def _raise(error: BaseException) -> None:
    raise error


class _Handler:
    def __init__(self, previous: Any, defer: bool) -> None:
        self.previous = signal.SIG_DFL if previous is None else previous
        self._defer = defer
        self._ignored_until = 0.0

    def __call__(self, number: int, frame: object) -> None:
        if not _listeners:  # the application saved this handler, and restored it after the workers had stopped
            _restore()
            if signal.getsignal(number) == self.previous:
                signal.raise_signal(number)
        elif (now := time.monotonic()) >= self._ignored_until:
            self._ignored_until = now + DUPLICATE_SECONDS
            for listener in _listeners:
                listener(number)
            if _is_application_handler(self.previous):
                self._forward(number, frame)

    def _forward(self, number: int, frame: object) -> None:
        if self._defer:
            _deferred.callback(self.previous, number, frame)
            return
        try:
            self.previous(number, frame)
        except BaseException as error:  # a SystemExit would otherwise be raised inside a running job
            _deferred.callback(_raise, error)


def _restore() -> None:
    """Keeps a handler that the application has installed in the meantime."""
    for number in SIGNALS:
        if isinstance(handler := signal.getsignal(number), _Handler):
            signal.signal(number, handler.previous)


@contextlib.contextmanager
def listening(listener: Callable[[int], None], *, defer: bool) -> Iterator[None]:
    """Calls the listener for each signal, and then the application's handler: at once, or with `defer` at the end. Main thread only."""
    _listeners.append(listener)
    if len(_listeners) == 1:
        _restore()
        for number in SIGNALS:
            signal.signal(number, _Handler(signal.getsignal(number), defer))
    try:
        yield
    finally:
        _listeners.remove(listener)
        if not _listeners:
            _restore()
            _deferred.close()


def resend(number: int) -> None:
    """Interrupts a blocking call of the main thread. Any thread may call it."""
    if hasattr(signal, "pthread_kill"):
        signal.pthread_kill(threading.main_thread().ident or 0, number)


def terminate(number: int) -> None:
    signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)
    os._exit(128 + number)  # process 1 of a container has no default action


def _reset_in_child() -> None:
    _listeners.clear()
    _deferred.pop_all()
    _restore()


if hasattr(os, "register_at_fork"):  # otherwise multiprocessing could not terminate the children that a handler forks
    os.register_at_fork(after_in_child=_reset_in_child)
