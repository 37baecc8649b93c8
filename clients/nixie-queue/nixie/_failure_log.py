"""Logs final failures in a thread of its own, because an application's handler for errors may be slow, such as one that sends mail."""
import contextlib
import logging
import threading
from queue import Queue

from ._message import Message

log = logging.getLogger("nixie")

BACKLOG_MAX = 1000  # each exception keeps its frames alive


class FailureLog:
    """Only one thread may use it."""

    def __init__(self) -> None:
        self._backlog: Queue[tuple[BaseException | None, str, Message, str] | None] = Queue(BACKLOG_MAX)
        self._thread = threading.Thread(target=self._run, name="nixie-logger", daemon=True)

    def add(self, exception: BaseException | None, template: str, message: Message, detail: str) -> None:
        if self._thread.ident is None:
            self._thread.start()
        self._backlog.put((exception, template, message, detail))

    def close(self) -> None:
        """Waits until the backlog has been logged."""
        if self._thread.is_alive():
            self._backlog.put(None)
            self._thread.join()

    def _run(self) -> None:
        while self._log_next():
            pass

    def _log_next(self) -> bool:
        if (entry := self._backlog.get()) is None:
            return False
        exception, template, message, detail = entry
        around = message._around_death_log or contextlib.nullcontext
        with contextlib.suppress(BaseException), around(exception):  # the exception may be unprintable
            log.error(template, message, detail, exc_info=exception)
        return True
