"""A claimed message and its lease."""
import base64
import functools
import json
import math
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from datetime import datetime
from typing import TYPE_CHECKING, Any

from ._arguments import Payload, message_fields

if TYPE_CHECKING:
    from ._runner import Runner
    from ._shared_loop import LoopJob

TIME_LIMIT_WAIT_SECONDS = 1  # ends the wait for a cancelled handler after the time limit, within the server's grace of 2 seconds


@functools.lru_cache(maxsize=16)  # the messages of one claim have the same times
def seconds_between(start: str, end: str) -> int:
    return max(1, int((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds()))


class Lease:
    """Deadlines are on the monotonic clock, so the worker's wall clock need not agree with the server's."""

    def __init__(self, raw: dict[str, Any], now: float) -> None:
        self.message_id, self.token = raw["id"], raw.get("lease")
        # A message of a unit test has no lease.
        self.seconds = seconds_between(raw["updated_at"], raw["lease_expires_at"]) if "lease_expires_at" in raw else math.inf
        self._claimed_at = now
        self.overtime = 0.0
        self.has_ended = self.is_cancelled = False
        self.set_limit(raw)
        self.renew(now)

    def set_limit(self, reply: dict[str, Any]) -> None:
        """The replies to a claim and to each extension have the queue's current time limit."""
        if not self.is_cancelled:
            self.limit_seconds: float = reply.get("max_attempt_seconds", math.inf)
            self.deadline = self._claimed_at + self.limit_seconds + self.overtime

    def cancel(self, wait_seconds: float) -> None:
        """The lease is still extended, and the deadline becomes the end of the wait for the handler."""
        self.is_cancelled = True
        self.deadline = min(time.monotonic() + wait_seconds, self._claimed_at + self.limit_seconds + TIME_LIMIT_WAIT_SECONDS)

    @property
    def is_revoked(self) -> bool:
        """True if the handler must not start or go on."""
        return self.has_ended or self.is_cancelled

    def add_overtime(self, seconds: float) -> None:
        """Counts from now, because a new limit can put the deadline far in the past."""
        self.overtime = time.monotonic() + seconds - self.deadline
        self.deadline += self.overtime

    def renew(self, now: float) -> None:
        self.extend_at = now + self.seconds / 3
        self.expires_at = now + self.seconds


class Message:
    """One delivery of a message. `raw` is the message object of the HTTP API.

    `max_retries` is its limit of attempts, and `retry_count` the number that it has used before this one.
    """

    # The handler of a task framework sets these.
    _task_name: str | None = None
    _task_package: str | None = None  # if the task is installed
    _result: str | None = None  # stored with the success, whatever the worker's option `results`
    _loop_job: "LoopJob | None" = None  # the handler's thread waits for it, so cancelling it interrupts the handler
    _retires_thread = False  # no further job may see the thread's local variables
    _around_death_log: Callable[[BaseException | None], AbstractContextManager[None]] | None = None

    _runner: "Runner | None" = None  # set if one of its threads calls the handler
    _has_started = False  # its handler has been called; the session's lock guards it
    _was_told_to_stop = False  # so a handler that returns may not have finished
    _is_drained = False  # a test runs it, and skips all waits

    def __init__(self, raw: dict[str, Any]) -> None:
        self.raw = raw
        self.id: int = raw["id"]
        self.queue: str = raw["queue"]
        self.attempt: int = raw.get("attempt", 1)
        self.retry_count: int = raw.get("retry_count", 0)
        self.max_retries: int = raw.get("max_retries", 3)
        self.key: str | None = raw.get("key")
        self.headers: dict[str, Any] = raw.get("headers") or {}
        self._lease = Lease(raw, time.monotonic())

    @classmethod
    def create(cls, payload: Payload, *, id: int = 1, queue: str = "test", attempt: int = 1, key: str | int | None = None,
               headers: Mapping[str, Any] | None = None, lease_lost: bool = False, retry_count: int = 0, max_retries: int = 3) -> "Message":
        """Builds a message for a unit test of a handler. The payload is encoded as by `Client.enqueue`."""
        message = cls(message_fields(payload, {"id": id, "queue": queue, "attempt": attempt, "key": key, "headers": headers,
                                               "retry_count": retry_count, "max_retries": max_retries}))
        message._lease.has_ended = lease_lost
        return message

    @property
    def payload(self) -> bytes:
        """A null payload is empty."""
        if "payload_base64" in self.raw:
            return base64.b64decode(self.raw["payload_base64"])
        text: str = self.raw["payload"] or ""
        return text.encode()

    @property
    def text(self) -> str:
        """The payload as UTF-8. Raises UnicodeDecodeError, which is a ValueError."""
        return self.payload.decode()

    def json(self) -> Any:
        """The payload as JSON. Raises a ValueError if it is not."""
        return json.loads(self.payload)

    @property
    def lease_lost(self) -> bool:
        """True after the time limit or the grace period, and if the lease has ended or could not be extended in time.

        The handler should then return, because another worker may have the message, or will get it soon.
        """
        if is_lost := self._lease.is_revoked or time.monotonic() > self._lease.expires_at:
            self._was_told_to_stop = True
        return is_lost

    def __repr__(self) -> str:
        return f"<nixie.Message {self.id} of {self.queue!r}, attempt {self.attempt}>"
