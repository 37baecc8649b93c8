"""Reports the exceptions of workers that receive their messages over another protocol."""
import contextlib
import copy
import logging
import os
import threading
import time
from collections.abc import Callable, Mapping
from queue import Full, Queue
from typing import Any, NamedTuple

from ._application import declare
from ._client import Client
from ._errors import ApiError, describe
from ._identity import PROCESS_PROPERTY, process_id, worker_name, worker_version
from ._transport import encode, queue_path

log = logging.getLogger("nixie")

BACKLOG_MAX = 256
LATE_SECONDS = 1
SOLE_DELIVERY: dict[str, object] = {"sole_delivery": True}

# Returns a message's queue, and the members of a report that identify it. It is a function so that its errors are caught too.
Locator = Callable[[], tuple[str, Mapping[str, object]]]


class Report(NamedTuple):
    path: str
    receipt: object
    keys: dict[str, object]
    fields: dict[str, object]
    failed_at: float
    done: threading.Event

    def body(self) -> bytes:
        """A timestamp selects the attempt. A prompt report needs none, so clock skew cannot mislead it."""
        is_late = time.time() - self.failed_at >= LATE_SECONDS
        return encode(self.keys | self.fields | ({"timestamp_ms": int(self.failed_at * 1000)} if is_late else {}))

    def post(self, client: Client) -> None:
        """A receipt is never ambiguous, but is refused once the delivery has ended."""
        if self.receipt:
            with contextlib.suppress(ApiError):
                client._transport.post(self.path, encode(self.fields | {"receipt": self.receipt}))
                return
        client._transport.post(self.path, self.body)


class Sender:
    """One process's background thread. All network calls, name resolution included, happen there, so callers can stop waiting."""

    def __init__(self, client: Client | None, timeout: float) -> None:
        self.pid = os.getpid()
        self._client, self._timeout = client, timeout
        self._backlog: Queue[Report] = Queue(BACKLOG_MAX)
        self._is_prompt = True
        threading.Thread(target=self._run, name="nixie-reporter", daemon=True).start()

    def send(self, report: Report) -> None:
        should_wait = self._is_prompt and self._timeout > 0
        if report.keys == SOLE_DELIVERY and not should_wait:
            raise ValueError("the message has no message ID, and the next one may be in flight when the report arrives")
        try:
            self._backlog.put_nowait(report)
        except Full:
            log.warning("dropped an error report: %d are already waiting for Nixie", BACKLOG_MAX)
            return
        if should_wait and not report.done.wait(self._timeout):
            self._is_prompt = False
            log.warning("Nixie did not answer within %g s; error reports continue in the background", self._timeout)

    def _run(self) -> None:
        while True:
            report = self._backlog.get()
            started_at = time.monotonic()
            try:
                self._client = self._client or Client()
                report.post(self._client)
                if self._backlog.empty() and time.monotonic() - started_at < self._timeout:
                    self._is_prompt = True
            except Exception as error:
                hint = " (the message has no message ID; pass its body to the hook)" if report.keys == SOLE_DELIVERY else ""
                log.warning("cannot report an error to Nixie: %s%s", error, hint)
            report.done.set()


class Reporter:
    """Sends exceptions to Nixie. It never raises, is safe to share between threads, and works after a fork.

    A call waits at most `timeout` seconds. Once such a wait has run out, calls do not wait until Nixie answers promptly again.
    """

    def __init__(self, client: Client | None = None, *, worker: str | None = None, version: str | None = None, timeout: float = 1) -> None:
        self._client, self._worker, self._version, self._timeout = client, worker, version, timeout
        self._sender: Sender | None = None

    def report(self, queue: str, message_id: str | int, error: BaseException) -> None:
        """Attaches the exception to the message with this protocol ID or task ID, before or after it is dead-lettered."""
        self._report(error, lambda: (queue, {"message_id": message_id}))

    def _amqp_properties(self, overrides: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """`overrides` may be inherited from a parent process, so they cannot replace the process ID."""
        version = worker_version(self._version)
        defaults = {"connection_name": worker_name(self._worker)} | ({"x-nixie-version": version} if version else {})
        return {**defaults, **(overrides or {}), PROCESS_PROPERTY: process_id()}

    def _renamed(self, worker: str) -> "Reporter":
        renamed = copy.copy(self)
        renamed._worker = worker
        return renamed

    def _report(self, error: BaseException, locate: Locator, package: str | None = None, /, **overrides: str) -> None:
        try:
            queue, found = locate()
            keys: dict[str, object] = {name: value.decode(errors="replace") if isinstance(value, bytes) else str(value)
                                       for name, value in found.items() if value}
            receipt = keys.pop("receipt", None)
            if found is SOLE_DELIVERY:
                keys = SOLE_DELIVERY
            elif not keys:
                raise ValueError(f"a message of {queue} has no message ID")
            failure = describe(error) | overrides
            fields: dict[str, object] = {"worker": worker_name(self._worker), **failure, "detail": declare(package, failure["detail"])}
            if version := worker_version(self._version):
                fields["version"] = version
            sender = self._sender
            if sender is None or sender.pid != os.getpid():  # threads do not survive a fork
                sender = self._sender = Sender(self._client, self._timeout)
            sender.send(Report(queue_path(queue, "errors"), receipt, keys, fields, time.time(), threading.Event()))
        except Exception as problem:
            log.warning("cannot report %s to Nixie: %r", type(error).__name__, problem)


def report_by_id(reporter: Reporter, queue: str, message_id: str, error: BaseException, package: str | None) -> None:
    """An application may have replaced `report`, which takes no package."""
    if getattr(reporter.report, "__func__", None) is ORIGINAL_REPORT:
        reporter._report(error, lambda: (queue, {"message_id": message_id}), package)
    else:
        reporter.report(queue, message_id, error)


ORIGINAL_REPORT = Reporter.report
